//! A former home begins its standby with its outdated volumes, so that the new home sends only what has changed.
//!
//! They are copied, and not moved. Until the standby has a whole round, they may be the only other consistent data.

use std::{collections::BTreeMap, fs, path::PathBuf};

use shoal_runtime::docker::CopyMark;
use shoal_standby::{Aliases, Pass};
use tokio::sync::OwnedMutexGuard;

use super::{Held, replacing, session::Session, slot_of};
use crate::{files, locked, machine::Machine, repository};

/// The file in the folder of a standby that is being filled.
const BEGUN: &str = "seeding";

/// The volumes of a slot that this machine still has. `None`: the engine does not answer.
async fn outdated_volumes(machine: &Machine, slot: &str) -> Option<BTreeMap<String, PathBuf>> {
    let names = machine
        .overview
        .borrow()
        .copied
        .iter()
        .find(|one| one.name == slot)?
        .volumes
        .clone();
    let mut all = BTreeMap::new();
    for name in names {
        let found = machine.volume(&name).await.ok()?.filter(|one| {
            (CopyMark::of(&one.data).is_some() || replacing::was_copied(&one.data))
                && one.mismatch().is_none()
        });
        // The image is not mounted here. The volume still has its files from before the mirror.
        let files = found.map(|one| match one.is_mirrored() {
            true => one.folder().unwrap_or(one.data),
            false => one.contents(),
        });
        all.extend(files.filter(|path| path.exists()).map(|path| (name, path)));
    }
    Some(all)
}

/// Fills an empty standby. That makes no round, so nothing ever starts from these files. `bytes`: the size of the present data.
pub(super) async fn seed(
    machine: &Machine,
    held: &Held,
    index: OwnedMutexGuard<()>,
    bytes: u64,
) -> OwnedMutexGuard<()> {
    let (note, is_failover) = (
        held.standby.folder().join(BEGUN),
        locked(&held.state).expected.is_some(),
    );
    let was_begun = fs::remove_file(&note).is_ok() && held.standby.newest_round().is_none();
    // In a failover, copying first would take longer than getting all from the other keeper.
    if is_failover || !(was_begun || repository::entries(&held.standby.files()).is_empty()) {
        return index;
    }
    let volumes = Vec::from_iter(
        outdated_volumes(machine, slot_of(&held.name))
            .await
            .unwrap_or_default(),
    );
    // The old files may have nothing in common with the new ones, and are deleted last.
    let room = files::free_bytes(held.standby.folder())
        .unwrap_or(0)
        .saturating_sub(bytes);
    if volumes.is_empty()
        || !Session::survey(machine, volumes.clone())
            .await
            .is_ok_and(|found| found.bytes + files::SPARE_BYTES < room)
    {
        return index;
    }
    // Without the note, the home sends the rest after a crash.
    let _ = fs::write(&note, "");
    let stop = locked(&held.state).readers.clone();
    let mut session = Session::new(machine, &held.name, volumes, Aliases::default());
    let copying = async {
        session.connect_here(held.standby.clone(), index).await?;
        // After a power cut, or on a failing disk, a file may have its old times and other contents.
        session.pass(Pass::Uncertain).await?;
        session.finish_one(None).await
    };
    if let Some(Err(failure)) = stop.run_until_cancelled(copying).await {
        tracing::warn!(standby = %held.name, error = %failure.reason, "can't begin a standby with this machine's outdated files: the home sends the rest");
    }
    if !machine.stop.is_cancelled() {
        let _ = fs::remove_file(note);
    }
    held.lock_index().await
}
