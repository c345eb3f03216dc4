//! Backups of a whole cluster in a restic repository: its objects, its volumes, and images that no registry has.
//!
//! Each backup is one snapshot for each group of volumes, and a last one that describes them and all other objects. A
//! backup that is interrupted lacks that last snapshot, so it is never listed. The command line restores backups.

pub(super) mod creating;
pub(super) mod images;
pub(super) mod objects;
mod retention;
pub(super) mod scheduled;
pub(super) mod secrets;
pub(super) mod staging;
mod storing;
pub(super) mod volumes;

use std::collections::BTreeMap;

use shoal_api_types::contents::{Contents, Summary};
use shoal_scheduler::volume::CopyFailure;

use super::snapshots::{
    checking::Extent,
    restic::{Restic, Run},
};
use crate::snapshots::restic::Listed;

/// The tag of the snapshots that describe a backup, and the name of their only file.
const TAG: &str = "shoal-backup";
const FILE: &str = "shoal.json";
/// A part has this tag with its zone, and a backup with each zone of which it has all parts.
const ZONE_TAG: &str = "zone=";
/// A backup has this tag with each zone of which it has only some parts.
const PARTLY_TAG: &str = "partly=";
/// A backup of a fleet has this tag with `ZONE/NODE` for each machine of which it has a part.
const MACHINE_TAG: &str = "machine=";

/// The backups in a repository, the oldest first.
pub(super) async fn list(restic: Restic<'_>) -> Result<Vec<Summary>, CopyFailure> {
    let listed = restic.list().await?.into_iter();
    let backups = listed.filter(|one| one.tags.iter().any(|tag| tag == TAG));
    let summaries = backups.map(|one| {
        let count = |name| {
            one.tag(name)
                .and_then(|text| text.parse().ok())
                .unwrap_or(0)
        };
        Summary {
            services: count("services"),
            volumes: count("volumes"),
            is_complete: one.tag("complete") == Some("true"),
            id: one.short_id.clone(),
            left_out_count: one.tag("left-out").map(|_| count("left-out")),
            taken_at: one.time.clone(),
            ..Summary::default()
        }
    });
    Ok(summaries.collect())
}

/// The zones in the tags of each snapshot.
pub(super) async fn zones(
    restic: Restic<'_>,
) -> Result<BTreeMap<String, Vec<String>>, CopyFailure> {
    let listed = restic.list().await?;
    Ok(listed
        .iter()
        .map(|one| {
            (
                one.short_id.clone(),
                zones_of(one).map(str::to_owned).collect(),
            )
        })
        .collect())
}

/// The id of the newest backup that is the last one with the data of a removed machine of this zone.
pub(super) async fn last_before_removal(
    restic: Restic<'_>,
    zone: &str,
) -> Result<Option<String>, CopyFailure> {
    let (listed, view) = (restic.list().await?, restic.0.view.borrow().clone());
    let mut all = retention::last_of_removed(listed.iter(), &view).into_iter();
    Ok(all
        .rfind(|(other, _)| *other == zone)
        .map(|(_, id)| id.to_owned()))
}

fn zones_of(snapshot: &Listed) -> impl Iterator<Item = &str> {
    snapshot
        .tags
        .iter()
        .filter_map(|tag| tag.strip_prefix(ZONE_TAG))
}

/// What the backup with this id has.
pub(super) async fn read(restic: Restic<'_>, id: &str) -> Result<Contents, CopyFailure> {
    let json = restic
        .run(Run::of([
            "dump",
            "--no-lock",
            &id.replace('-', ""),
            &format!("/{FILE}"),
        ]))
        .await?;
    let mut contents: Contents = serde_json::from_slice(&json).map_err(|_| {
        CopyFailure::lasting(format!(
            "backup {id} can't be read: its file {FILE} is not valid"
        ))
    })?;
    let values = contents
        .secrets
        .iter_mut()
        .chain(&mut contents.schedule)
        .filter_map(|secret| secret.get_mut("Data"));
    let sealed = Vec::from_iter(values.filter(|data| data.is_object()));
    if !sealed.is_empty() {
        let derived =
            secrets::Derived::of(&restic.1.password, &restic.id().await?.unwrap_or_default())
                .await?;
        sealed
            .into_iter()
            .try_for_each(|data| derived.unseal(data))?;
    }
    Ok(contents)
}

/// Reads a part of the repository with this id back, or all of it, and tells all nodes the result.
async fn read_back(restic: Restic<'_>, id: &str, extent: Extent) -> Result<(), CopyFailure> {
    let mut check = restic
        .0
        .data
        .borrow()
        .check_of_backups(id)
        .cloned()
        .unwrap_or_default();
    let read = restic
        .read_back(&mut check, extent)
        .await
        .map_err(CopyFailure::from);
    restic.0.update_report(|report| {
        report.backups.insert(id.to_owned(), check);
    });
    read
}

/// Checks that a repository has these snapshots, and reads all its data.
pub(super) async fn verify(restic: Restic<'_>, snapshots: &[String]) -> Result<(), CopyFailure> {
    read_back(restic, &restic.id().await?.unwrap_or_default(), Extent::All).await?;
    let listed = restic.list().await?;
    match snapshots
        .iter()
        .find(|id| listed.iter().all(|one| one.short_id != **id))
    {
        Some(id) => Err(CopyFailure::lasting(format!(
            "the backup needs snapshot {id}, which was deleted from the repository"
        ))),
        None => Ok(()),
    }
}
