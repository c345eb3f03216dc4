//! Makes a backup: asks each node for the snapshots of its volumes and images, and then stores the cluster's objects.

use std::collections::{BTreeMap, BTreeSet};

use shoal_api_types::{
    contents::{Contents, SavedImage, Summary},
    protection::{Saved, left_out},
    repository::Repository,
};
use shoal_host::entropy;
use shoal_scheduler::{
    view::ClusterView,
    volume::{self, CopyFailure},
};

use super::{FILE, TAG, images, objects, volumes};
use crate::{
    Shared, schedule,
    snapshots::{
        keeping::DRAFT,
        restic::{Restic, Run},
    },
    wire,
    wire::Request,
};

/// Makes a backup for a user. Creates the repository if needed, but not in place of the schedule's.
pub(crate) async fn create(
    shared: &Shared,
    repository: &Repository,
) -> Result<Summary, CopyFailure> {
    if shared.is_locked() {
        return Err(CopyFailure::lasting(crate::LOCKED.to_owned()));
    }
    let restic = Restic(shared, repository);
    let scheduled = schedule::current(shared)
        .map(|(_, one)| one)
        .filter(|one| one.repository.location == repository.location);
    let (id, is_new) = match &scheduled {
        Some(_) => (restic.id().await?.ok_or_else(schedule::missing)?, false),
        None => restic.create().await?,
    };
    let seals = scheduled.is_some_and(|one| one.sealing_key.is_some() && one.repository_id == id);
    Ok(Summary {
        is_in_new_repository: is_new,
        ..store(restic, &id, &[], seals).await?
    })
}

/// Makes a backup in the repository with this id. If something can't be stored, the backup has all the rest. `tags`:
/// further tags for it. `seals`: see `secrets.rs`.
pub(super) async fn store(
    restic: Restic<'_>,
    id: &str,
    tags: &[String],
    seals: bool,
) -> Result<Summary, CopyFailure> {
    let (shared, view) = (restic.0, restic.0.view.borrow().clone());
    shared
        .check_sender(shared.me())
        .map_err(|_| CopyFailure::lasting("only managers make backups".to_owned()))?;
    let own: [u8; 8] = entropy::bytes().map_err(|error| CopyFailure::lasting(error.to_string()))?;
    let own = format!("backup={}", hex::encode(own));
    let mut contents = objects::collect(shared, &view, seals).await;
    add_volumes(restic, &view, &own, &mut contents).await;
    add_images(restic, &view, &own, &mut contents).await;
    name_the_rest(shared, &view, &mut contents).await;
    let (services, volumes) = (
        contents.services.len(),
        contents.parts.iter().map(|part| part.volumes.len()).sum(),
    );
    let (is_complete, left_out_count) = (contents.missing.is_empty(), contents.left_out.len());
    let all = format!(
        "{TAG},{own},services={services},volumes={volumes},left-out={left_out_count},complete={is_complete}"
    );
    let all = [&[all], tags].concat().join(",");
    // This can't fail: the contents are plain data with string keys.
    let input = zeroize::Zeroizing::new(serde_json::to_vec_pretty(&contents).unwrap_or_default());
    let backup = restic
        .back_up(Run {
            input: &input,
            ..Run::of(["--stdin", "--stdin-filename", FILE, "--tag", &all])
        })
        .await?;
    note_saved(
        shared,
        &contents,
        id,
        &volumes::on_same_disk(shared, restic.1).await,
    );
    // If this fails, the drafts stay in the repository. They need little space, and no backup refers to them.
    let _ = forget_drafts(restic, &own).await;
    Ok(Summary {
        id: backup,
        services,
        volumes,
        is_complete,
        left_out_count: Some(left_out_count),
        missing: contents.missing,
        left_out: contents.left_out,
        ..Summary::default()
    })
}

async fn add_volumes(
    Restic(shared, repository): Restic<'_>,
    view: &ClusterView,
    tag: &str,
    contents: &mut Contents,
) {
    let mut results = Vec::new();
    for app in volumes::by_app(view, volumes::parts(view, &mut contents.left_out)) {
        let storing = shared
            .meetings
            .hold(shared.me().to_string(), app.len(), |index, seat| {
                volumes::back_up(shared, repository, &app[index], tag.to_owned(), seat)
            });
        results.extend(storing.await.into_iter().zip(app));
    }
    for (stored, (_, mut part, _)) in results {
        match stored {
            Ok(id) => {
                part.snapshot = id;
                contents.parts.push(part);
            }
            Err(failure) => {
                contents.missing.push(format!(
                    "volume {} on {}: {}",
                    part.names().join(", "),
                    part.node,
                    failure.reason
                ));
                contents
                    .without_data
                    .extend(part.slots.into_iter().map(|(service, _)| service));
            }
        }
    }
}

async fn add_images(
    Restic(shared, repository): Restic<'_>,
    view: &ClusterView,
    tag: &str,
    contents: &mut Contents,
) {
    let specs = view
        .services
        .values()
        .map(|one| &one.spec)
        .filter(|spec| spec.served_volume().is_none() && !spec.container().is_process());
    for image in BTreeSet::from_iter(specs.map(|spec| &spec.container().image)) {
        let Some(holders) = shared.images.holders_of_build(image).await else {
            continue;
        };
        let name = image.split('@').next().unwrap_or(image);
        // This node comes last, and so is chosen for its architecture.
        let holders = BTreeMap::from_iter(
            holders
                .iter()
                .filter_map(|node| view.nodes.get(node))
                .map(|node| (&node.facts.architecture, node)),
        );
        contents.left_out.extend(holders.is_empty().then(|| {
            format!("image {name}: no manager that is up has it, so a restore needs its registry")
        }));
        for (architecture, node) in holders {
            let stored = match node.id == view.this_node {
                true => images::back_up_here(shared, repository, image, tag).await,
                false => {
                    wire::ask(
                        shared,
                        node.id,
                        &Request::BackUpImage {
                            repository: repository.clone(),
                            image: image.clone(),
                            tag: tag.to_owned(),
                        },
                    )
                    .await
                }
            };
            match stored {
                Ok(snapshot) => contents.images.push(SavedImage {
                    image: image.clone(),
                    architecture: architecture.clone(),
                    snapshot,
                }),
                Err(_)
                    if node
                        .facts
                        .lacks_level(shoal_scheduler::spec::ServiceSpec::EXTRAS_LEVEL) =>
                {
                    contents
                        .left_out
                        .push(format!("image {name}: upgrade Shoal on {}", node.hostname))
                }
                Err(failure) => contents
                    .missing
                    .push(format!("image {name}: {}", failure.reason)),
            }
        }
    }
}

/// Names the data that no backup has.
async fn name_the_rest(shared: &Shared, view: &ClusterView, contents: &mut Contents) {
    for spec in view
        .services
        .values()
        .map(|one| &one.spec)
        .filter(|spec| !spec.container().is_process())
    {
        let declared = shared
            .images
            .volumes_of(&spec.container().image, None)
            .await
            .unwrap_or_default();
        contents.left_out.extend(
            left_out(view, spec, &declared)
                .iter()
                .map(ToString::to_string),
        );
    }
    for service in view.services.values().filter(|one| {
        one.spec.is_per_zone()
            && one
                .spec
                .container()
                .mounts
                .iter()
                .any(|mount| mount.is_local_data())
    }) {
        let is_elsewhere = !service.spec.mode.is_global()
            && view
                .tasks
                .values()
                .any(|task| task.report.service == service.id && view.is_distant(task.node));
        contents.left_out.extend(is_elsewhere.then(|| {
            format!(
                "the volumes of service {} in other zones: make a backup on a manager of each",
                service.spec.name
            )
        }));
    }
    let data = shared.data.borrow().clone();
    for one in &data.volumes {
        if one.is_left
            || view
                .services
                .get(&one.service_id)
                .is_none_or(|service| !volume::is_mounted(&service.spec, &one.name))
        {
            let node = shared.name_of(one.node);
            let name =
                volume::name_on_engine(&one.name, &one.service, &one.slot.to_string(), &node);
            contents.left_out.push(format!(
                "volume {name} on {node}: {}.{} no longer uses it, or was removed",
                one.service, one.slot
            ));
        }
    }
}

/// `beside`: the volumes of this machine that the backup does not protect, because it is on their disk.
fn note_saved(shared: &Shared, contents: &Contents, repository: &str, beside: &[String]) {
    let me = shared.own_name();
    shared.update_report(|report| {
        let earlier = report.saved.clone();
        report.saved.retain(|key, _| {
            contents
                .without_data
                .iter()
                .any(|service| key.starts_with(&format!("{service}/")))
        });
        for part in &contents.parts {
            for (service, slot) in &part.slots {
                let slot = slot.map_or_else(|| part.node.clone(), |slot| slot.to_string());
                let saved = Saved {
                    at: contents.taken_at,
                    repository: repository.to_owned(),
                };
                for name in part.names() {
                    let key = Saved::key(service, &slot, &name);
                    let protecting = match part.node == me && beside.contains(&name) {
                        true => earlier
                            .get(&key)
                            .filter(|other| other.repository != repository),
                        false => Some(&saved),
                    };
                    report
                        .saved
                        .extend(protecting.map(|saved| (key, saved.clone())));
                }
            }
        }
    });
}

async fn forget_drafts(restic: Restic<'_>, own: &str) -> Result<(), CopyFailure> {
    let listed = restic.list().await?;
    let drafts = listed.iter().filter(|one| {
        [own, DRAFT]
            .iter()
            .all(|tag| one.tags.iter().any(|it| it == tag))
    });
    let ids: Vec<&str> = drafts.map(|one| one.short_id.as_str()).collect();
    if ids.is_empty() {
        return Ok(());
    }
    restic
        .run(Run::of(["forget", "--quiet"].into_iter().chain(ids)))
        .await
        .map(drop)
}
