//! The repositories for copies that this machine keeps: lists their snapshots, and deletes old ones.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    sync::Mutex,
    time::Duration,
};

use serde::{Deserialize, Serialize};
pub(crate) use shoal_api_types::jobs::FoundSnapshot;
use shoal_api_types::{
    jobs::{KeptCopy, Purpose, UNDO_STEPS},
    repository::Folder,
};
use shoal_scheduler::volume::CopyFailure;

use super::{
    Snapshots, raw_links,
    restic::{Listed, Restic},
};
use crate::{
    files, locked,
    machine::{Machine, reservation::Reservation},
    repository,
    repository::ASIDE,
};

/// The tag of a snapshot that may be inconsistent. It only shortens the pause for the next one.
pub(crate) const DRAFT: &str = "draft";
/// The tag of data that a restore has replaced. It is tagged as manual, too, so that no version of Shoal deletes it.
pub(crate) const SET_ASIDE: &str = "set-aside";
/// The tag of a snapshot in which only a dump is consistent.
pub(crate) const ONLY_DUMP: &str = "only-dump";
/// Stands for the id of a key in the names of the repositories of `backups/staging.rs`.
pub(crate) const STAGED: &str = "staged";
/// Keep the `NEWEST` latest snapshots, and one per day for `DAYS` days.
const NEWEST: usize = 3;
const DAYS: usize = 7;
/// The tag that identifies the data in a snapshot. A slot may start again with empty volumes. The last snapshots of this many
/// beginnings stay, too.
pub(crate) const DATA: &str = "data";
const BEGINNINGS: usize = 4;
/// Old snapshots are deleted when a repository has more than this many. Deleting reads the whole index.
const PRUNE_ABOVE: usize = 24;

/// For each repository on this node: how many snapshots were left when it was last tidied.
#[derive(Default)]
pub(crate) struct Lasting(Mutex<BTreeMap<String, usize>>);

/// What a keeper has in a repository.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Kept {
    pub(crate) exists: bool,
    /// The ids of the snapshots.
    pub(crate) ids: Vec<String>,
    pub(crate) free_bytes: u64,
    /// Whether the repository has lost data: see `repairing.rs`.
    pub(crate) is_damaged: bool,
}

pub(crate) fn kept(machine: &Machine, name: &str) -> Result<Kept, CopyFailure> {
    let path = Folder::Copies(name.to_owned()).path(&machine.copies_folder())?;
    // If the creation of a repository was interrupted, its key would be in the way.
    if !path.join("config").exists() && repository::ids_in(&path).is_empty() {
        let _ = fs::remove_dir_all(path.join("keys"));
    }

    Ok(Kept {
        exists: path.join("config").exists(),
        ids: repository::ids_in(&path),
        is_damaged: machine.is_damaged(name),
        free_bytes: free_bytes(machine),
    })
}

/// Waits until this machine does no other work in a repository.
pub(crate) async fn reserve<'a>(
    machine: &'a Machine,
    name: &str,
) -> Result<Reservation<'a>, CopyFailure> {
    Reservation::of(machine, &[name.to_owned()], Duration::from_secs(600)).await
}

/// Waits until this machine adds no other snapshot to a repository. A slow check may go on meanwhile.
pub(crate) async fn reserve_writing<'a>(
    machine: &'a Machine,
    name: &str,
) -> Result<Reservation<'a>, CopyFailure> {
    reserve(machine, &format!("{name}/snapshots")).await
}

/// The names of this machine's repositories.
pub(crate) fn names(machine: &Machine) -> Vec<String> {
    let folder = machine.copies_folder();
    let names = repository::entries(&folder)
        .into_iter()
        .filter(|key| key != STAGED)
        .flat_map(|key| {
            let slots = repository::entries(&folder.join(&key)).into_iter();
            slots.map(move |slot| format!("{key}/{slot}"))
        });
    names
        .filter(|name| folder.join(name).join("config").exists())
        .collect()
}

/// The names of all repositories, or of those of one service, each with the name of its slot.
pub(crate) fn of_service(machine: &Machine, service: Option<&str>) -> Vec<(String, String)> {
    let found = names(machine).into_iter().filter_map(|name| {
        let slot = name.rsplit('/').next()?.trim_end_matches(ASIDE).to_owned();
        is_of_service(machine, &slot, service).then_some((name, slot))
    });
    found.collect()
}

/// Whether a service or an app writes to the data that is named after a slot. `None` stands for any service.
pub(crate) fn is_of_service(machine: &Machine, slot: &str, service: Option<&str>) -> bool {
    let named_after = slot.rsplit_once('.').map(|parts| parts.0);
    if service.is_none() || named_after == service {
        return true;
    }
    let view = machine.view.borrow().clone();
    let services = || view.services.values();
    let is_service = services().any(|one| Some(one.spec.name.as_str()) == service);
    let mut meant = services().filter(|one| match is_service {
        true => Some(one.spec.name.as_str()) == service,
        false => one.spec.stack() == service,
    });
    let overview = machine.overview.borrow();
    let group = overview.copied.iter().find(|one| one.name == slot);
    meant.any(|one| {
        Some(one.spec.name.as_str()) == named_after
            || group.is_some_and(|group| group.services.contains(&one.id))
    })
}

/// The room for repositories.
pub(crate) fn free_bytes(machine: &Machine) -> u64 {
    machine
        .copies_folder()
        .ancestors()
        .find_map(|path| files::free_bytes(path).ok())
        .unwrap_or(0)
}

/// The snapshots on this machine, and why some repositories can't be read. `service`: only those of this service.
pub(crate) async fn list(machine: &Machine, service: Option<&str>) -> (Vec<KeptCopy>, Vec<String>) {
    let (mut found, mut warnings) = (Vec::new(), Vec::new());
    for (name, slot) in of_service(machine, service) {
        let listed = async {
            Restic(machine, &machine.copies_on(machine.me(), &name)?)
                .list()
                .await
        };
        let listed = listed.await.unwrap_or_else(|failure| {
            warnings.push(format!(
                "can't read {}: {}",
                machine.copies_folder().join(&name).display(),
                failure.reason
            ));
            Vec::new()
        });
        found.extend(listed.into_iter().filter(|one| !is_draft(one)).map(|one| {
            let (purpose, is_set_aside) = (
                purpose_of(&one),
                name.ends_with(ASIDE) || one.tags.iter().any(|tag| tag == SET_ASIDE),
            );
            KeptCopy::new(
                FoundSnapshot {
                    name: format!("{name}/{}", one.short_id),
                    slot: slot.clone(),
                    volumes: one
                        .paths
                        .iter()
                        .filter_map(|path| Some(path.rsplit('/').next()?.to_owned()))
                        .filter(|name| name != raw_links::LIST)
                        .collect(),
                    taken_at: one.time,
                    is_set_aside,
                    is_damaged: machine.is_damaged(&name),
                },
                purpose.filter(|_| !is_set_aside),
            )
        }));
    }
    (found, warnings)
}

pub(crate) fn tag_of(purpose: Purpose) -> String {
    match purpose {
        Purpose::Update => "before-update",
        Purpose::SetAside => return format!("manual,{SET_ASIDE}"),
        _ => "manual",
    }
    .to_owned()
}

pub(crate) fn purpose_of(snapshot: &Listed) -> Option<Purpose> {
    [Purpose::Manual, Purpose::Update]
        .into_iter()
        .find(|purpose| snapshot.tags.contains(&tag_of(*purpose)))
}

pub(super) fn is_draft(snapshot: &Listed) -> bool {
    snapshot.tags.iter().any(|tag| tag == DRAFT)
}

/// The ids of the snapshots that are no longer needed. `needed`: those that the cluster may have recorded. They stay
/// whatever their times are, because clocks may be wrong.
fn outdated(listed: &[Listed], needed: &[String]) -> Vec<String> {
    let (mut days, mut newest) = (BTreeSet::new(), 0..NEWEST);
    let mut beginnings = BTreeSet::new();
    // An update that was undone, or has failed, leaves a snapshot too.
    let mut updates = 0..UNDO_STEPS * 2;
    let outdated = listed.iter().rev().filter(|one| {
        let is_kept = !is_draft(one) && {
            let is_last_of_day = days.len() < DAYS && days.insert(one.time.get(..10));
            let is_last_of_data = beginnings.len() < BEGINNINGS && beginnings.insert(one.tag(DATA));
            let is_requested = purpose_of(one)
                .is_some_and(|purpose| purpose == Purpose::Manual || updates.next().is_some());
            newest.next().is_some() || is_requested || is_last_of_day || is_last_of_data
        };
        !is_kept && !needed.contains(&one.short_id)
    });
    outdated.map(|one| one.short_id.clone()).collect()
}

/// Deletes the old snapshots of a repository, if it has many or if `is_full`.
pub(crate) async fn tidy(
    snapshots: &Snapshots,
    name: &str,
    needed: &[String],
    is_full: bool,
) -> Result<(), CopyFailure> {
    let machine = &*snapshots.machine;
    // Snapshots that must stay would otherwise cause this work after each copy.
    let limit = locked(&snapshots.lasting.0)
        .get(name)
        .map_or(PRUNE_ABOVE, |count| {
            PRUNE_ABOVE.max(count + PRUNE_ABOVE / 2)
        });
    if name.ends_with(ASIDE)
        || machine.is_damaged(name)
        || (kept(machine, name)?.ids.len() <= limit && !is_full)
    {
        return Ok(());
    }
    let repository = machine.copies_on(machine.me(), name)?;
    let restic = Restic(machine, &repository);
    // During a check, this waits for a later round.
    let _alone = Reservation::of(machine, &[name.to_owned()], Duration::ZERO).await?;
    let listed = restic.list().await?;
    let apps = machine.apps();
    let of_versions = apps
        .values()
        .flat_map(|app| &app.versions)
        .flat_map(|version| &version.snapshots)
        .flat_map(|one| &one.ids);
    let ids = outdated(&listed, &Vec::from_iter(of_versions.chain(needed).cloned()));
    locked(&snapshots.lasting.0).insert(name.to_owned(), listed.len() - ids.len());
    match ids.as_slice() {
        [] => Ok(()),
        ids => restic.forget(ids).await,
    }
}

/// Deletes a snapshot. With the last snapshot, its repository is deleted.
pub(crate) async fn remove(machine: &Machine, snapshot: &str) -> Result<(), CopyFailure> {
    let (name, id) = repository::split(snapshot)?;
    let repository = machine.copies_on(machine.me(), name)?;
    let restic = Restic(machine, &repository);
    let _alone = reserve(machine, name).await?;
    let listed = restic.list().await?;
    if listed
        .iter()
        .any(|one| !is_draft(one) && one.short_id != id)
    {
        return restic.forget(&[id.to_owned()]).await;
    }
    let path = Folder::Copies(name.to_owned()).path(&machine.copies_folder())?;
    let removed = files::blocking(move || fs::remove_dir_all(path)).await;
    removed
        .map_err(|error| CopyFailure::lasting(format!("can't delete repository {name}: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_snapshot_from_before_a_start_with_empty_volumes_stays() {
        let listed = (0..8).map(|number| Listed {
            short_id: number.to_string(),
            time: "2026-12-26T10:00:00Z".to_owned(),
            tags: vec![format!("data={}", u8::from(number > 2))],
            ..Listed::default()
        });
        assert_eq!(
            outdated(&listed.collect::<Vec<_>>(), &[]),
            ["4", "3", "1", "0"]
        );
    }

    #[test]
    fn the_newest_snapshots_stay_and_the_last_of_each_day_and_those_that_are_needed() {
        let listed = ["01a", "01b", "01c", "02a", "02b", "02c", "02d", "02e"].map(|id| Listed {
            short_id: id.to_owned(),
            time: format!("2026-01-{id}"),
            tags: (id == "02e")
                .then(|| DRAFT.to_owned())
                .into_iter()
                .collect(),
            ..Listed::default()
        });
        assert_eq!(
            outdated(&listed, &["01a".to_owned()]),
            ["02e", "02a", "01b"]
        );
    }
}
