//! `down -v`: deletes the volumes of a project, and forgets the homes of its folders.
//!
//! As with Compose, only the user deletes the data of a folder. If that data is on another machine, the note beside the folder
//! records the `down -v`, and the next `up` deletes the data if the user has deleted the folder, too.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use nix::sys::statvfs::{FsFlags, statvfs};
use shoal_api_types::{apps::outdated, jobs::DataJob, objects::Volume};
use shoal_client::{error::CliError, query::Target};
use shoal_compose::is_anonymous_volume;
use shoal_scheduler::{spec::Folder, volume};

use super::{
    anonymous,
    cluster::{Cluster, Deployed},
    coverage::is_share,
    folders::anchors_of,
    homes::has_files,
    project::Project,
    takeover::Takeover,
    waiting::once_free,
};
use crate::{restoring::job, session::Session};

/// The last line of the note after `down -v`, in JSON. Data is deleted only if it is still where this says.
#[derive(serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Discard {
    volume: String,
    /// The id of the node with the data.
    node: String,
    /// Whether the folder had no files even before. Then only its absence is a sign.
    was_empty: bool,
}

/// The same for people.
fn note_of_discard(folder: &Path, anchor: &str, node: &str, was_empty: bool) -> String {
    let step = if was_empty {
        "delete"
    } else {
        "delete or empty"
    };
    format!(
        "the data of {} stays in volume {anchor} on {node}. If you {step} the folder, the next `up` deletes that data, and starts afresh. Otherwise it continues with it\n",
        folder.display()
    )
}

/// The paths that the files mount, by the names that their anchors could have.
fn anchors(project: &Project) -> BTreeMap<String, PathBuf> {
    project
        .bind_sources()
        .into_iter()
        .flat_map(|path| anchors_of(project, &path).map(|name| (name, path.clone())))
        .collect()
}

/// `services`: those that were removed just now.
pub(super) async fn delete_data(
    session: &mut Session,
    name: &str,
    project: Option<&Project>,
    services: &[Deployed],
    cluster: &Cluster,
) -> Result<(), CliError> {
    let (mut names, mut folders) = (BTreeSet::new(), project.map(anchors).unwrap_or_default());
    for declared in project.iter().map(|one| &one.loaded.project) {
        names.extend(
            declared
                .volumes
                .iter()
                .filter(|one| !one.is_external)
                .map(|one| one.name.clone()),
        );
        // The anonymous volumes that an earlier `down` or `up -V` has left.
        let left = cluster.homes.iter().filter(|home| {
            declared
                .services
                .iter()
                .any(|one| is_anonymous_volume(&one.name, anonymous::split(&home.name).0))
        });
        names.extend(left.map(|home| home.name.clone()));
    }
    // A command of `run` may have mounted the volume of another app.
    for service in services.iter().filter(|one| !one.spec.is_one_off()) {
        let owned = service
            .spec
            .container()
            .mounts
            .iter()
            .filter(|mount| volume::is_owned(&service.spec, mount));
        names.extend(
            owned
                .filter(|mount| !mount.target.starts_with(Folder::ANCHORS))
                .map(|mount| mount.source.clone()),
        );
        for (anchor, folder) in service.folders() {
            // Data that has returned stays in its anchor until a task starts.
            let is_empty = !folder.moves
                || (service.spec.mode.slots() > 0 && cluster.home_of(anchor) == Some(&folder.node));
            names.extend(is_empty.then(|| anchor.to_owned()));
            folders
                .entry(anchor.to_owned())
                .or_insert(folder.path.into());
        }
    }
    for (anchor, path, home) in folders
        .iter()
        .filter_map(|(anchor, path)| Some((anchor, path, cluster.home_of(anchor)?)))
    {
        let node = cluster.name_of(home);
        if names.contains(anchor)
            || job(
                session,
                Some(home),
                &DataJob::IsInFolder {
                    anchor: anchor.clone(),
                },
            )
            .await
            .unwrap_or(false)
        {
            session.out.line(&format!(
                "Keeping folder {} on {node}. The next `up` uses it only if you type it there",
                path.display()
            ))?;
            names.insert(anchor.clone());
        } else if cluster.is_local
            && path.exists()
            && let Ok(note) = mark_discarded(path, anchor, (home, &node)).await
        {
            session.out.raw_note(format!("warning: {note}"))?;
        } else {
            session.out.note(&format!("warning: the data of {} stays on {node}. To start afresh: shoal volume rm --node {node} {anchor}", path.display()))?;
        }
    }
    // Without services, the project may belong to Docker Compose alone.
    if !services.is_empty() {
        Takeover::find(session, name)
            .await
            .free(session, &names)
            .await?;
    }
    remove_volumes(session, &names, |volume, node| {
        folders.contains_key(volume) && cluster.home_of(volume) == Some(node)
    })
    .await
}

/// Writes the note, and returns its words. The agent then uncovers the folder. Until then, that shows the data, not its own files.
async fn mark_discarded(
    folder: &Path,
    anchor: &str,
    (home, home_name): (&str, &str),
) -> std::io::Result<String> {
    let write = |was_empty| {
        let discard = serde_json::json!(Discard {
            volume: anchor.to_owned(),
            node: home.to_owned(),
            was_empty,
        });
        let words = note_of_discard(folder, anchor, home_name, was_empty);
        outdated::set(folder, Some(&format!("{words}{discard}\n"))).map(|()| words)
    };
    let cautious = write(true)?;
    // For a moment, the mount with the live data only gives errors.
    let is_uncovered =
        || statvfs(folder).is_ok_and(|disk| !disk.flags().contains(FsFlags::ST_RDONLY));
    for _ in 0..100 {
        if is_uncovered() {
            return write(!has_files(&folder.to_string_lossy()));
        }
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    Ok(cautious)
}

/// Deletes the data of the folders that the user has deleted after `down -v`.
pub(super) async fn delete_discarded(
    session: &mut Session,
    project: &Project,
    is_plan: bool,
) -> Result<(), CliError> {
    for (anchor, path) in anchors(project) {
        // A share may hang.
        if is_share(&path) && (Cluster::fetch(&session.client).await?.home_of(&anchor)).is_none() {
            continue;
        }
        let discard = outdated::read(&path)
            .and_then(|note| serde_json::from_str::<Discard>(note.lines().last()?).ok());
        let Some(discard) = discard.filter(|one| one.volume == anchor) else {
            continue;
        };
        let cluster = Cluster::fetch(&session.client).await?;

        let is_left = cluster
            .homes
            .iter()
            .all(|home| home.name != anchor || home.is_left);
        let is_discarded = is_left
            && cluster.home_of(&anchor) == Some(&discard.node)
            && (!path.exists() || !(discard.was_empty || has_files(&path.to_string_lossy())));
        if is_discarded && is_plan {
            session.out.note(&format!("warning: volume {anchor} would be deleted, because you have deleted {} after `down -v`", path.display()))?;
        } else if !is_plan {
            outdated::set(&path, None).map_err(|error| {
                CliError::failed(format!(
                    "can't remove {}: {error}",
                    outdated::path(&path).display()
                ))
            })?;
            if is_discarded {
                remove_volumes(session, &[anchor].into(), |_, _| false).await?;
            }
        }
    }
    Ok(())
}

/// Deletes volumes on all machines. `is_silent` gets the name of each, and the id of its node.
pub(super) async fn remove_volumes(
    session: &mut Session,
    names: &BTreeSet<String>,
    is_silent: impl Fn(&str, &str) -> bool,
) -> Result<(), CliError> {
    let all: Vec<Volume> = session.client.get("/shoal/v1/volumes").await?;
    let found = all.iter().filter(|one| names.contains(&one.name));
    let found = found.map(|one| {
        (
            volume::name_on_engine(&one.name, &one.service, one.slot(), &one.node),
            &one.node,
            &one.node_id,
        )
    });
    for (name, node, id) in BTreeSet::from_iter(found) {
        if !is_silent(&name, id) {
            session
                .out
                .line(&format!("Removing volume {name} on {node}"))?;
        }
        once_free(async || {
            session
                .client
                .delete(Target::new("/volumes").segment(&name).with("node", id))
                .await
        })
        .await?;
    }
    Ok(())
}
