//! Loads what earlier runs of the agent have saved: in the store, and in the file beside it.

use std::path::Path;

use shoal_host::wall_time;
use shoal_runtime::boot_id;
use shoal_scheduler::peer::{Batch, Memory, MoreVotes};
use shoal_storage::store::{
    Identity, REGISTRY_FILE, Store, StoreError, count_boots, load_more_votes, save_more_votes,
};

use crate::joining::enter::Entered;

/// The number of incarnations that each start reserves on the disk. Using one of these later needs no write.
const INCARNATIONS_RESERVED: u64 = 1_000;

/// Opens the store, and loads everything that this node remembers except its tasks.
///
/// # Errors
/// If the store can't be opened or written: see [`StoreError`]. A full disk is no error.
pub(crate) fn open_store(
    folder: &Path,
    identity: &Identity,
    entered: &Entered,
) -> Result<(Store, Memory, MoreVotes), String> {
    let path = folder.join(REGISTRY_FILE);
    let (mut store, opened) =
        Store::open(&path, entered.cluster).map_err(|error| error.to_string())?;
    if let Some(aside) = &opened.was_damaged {
        tracing::error!(set_aside = %aside.display(), "the store was damaged: it is refilled from the other nodes");
    }
    let known = identity.cluster.as_ref();
    let members = || known.into_iter().flat_map(|known| &known.members);
    let trust = known.into_iter().flat_map(|known| known.trust.iter());
    let mut writes = opened.writes;
    writes.extend(trust.cloned());
    let (voter, more_votes) = load_more_votes(folder).map_err(|error| error.to_string())?;
    let mut memory = Memory {
        author: opened.author,
        incarnation: opened.incarnation,
        writes,
        members: members()
            .map(|member| (member.id, member.addresses.clone()))
            .collect(),
        silences: members()
            .filter(|member| !member.silence.is_zero())
            .map(|member| (member.id, member.silence))
            .collect(),
        tasks: Vec::new(),
        voter: voter.next_run(),
        granted: None,
        reboots: reboots(folder),
    };
    match save_more_votes(folder, memory.voter.clone(), more_votes.clone()) {
        Err(error) if error.is_full() => {
            tracing::error!(%error, "this node runs its tasks, but makes no new promises as a voter until the disk has room");
            // The disk may lack earlier runs, too, so this one must wait for their leases. A number that is used twice does no
            // harm, as after a restored backup.
            memory.voter.run = memory.voter.run.max(2);
        }
        saved => saved.map_err(|error| error.to_string())?,
    }
    // Reserve incarnations before any of them is used.
    let batch = Batch {
        entries: Vec::new(),
        author: memory.author,
        incarnation: memory.incarnation.saturating_add(INCARNATIONS_RESERVED),
    };
    match store.persist(&batch) {
        // If the next run uses the same incarnation, the other nodes tell it.
        Err(StoreError::Disk(error)) if error.is_full() => {}
        reserved => reserved.map_err(|error| error.to_string())?,
    }
    Ok((store, memory, more_votes))
}

/// See [`Memory::reboots`]. If this can't be found out, the machine counts as steady.
fn reboots(folder: &Path) -> u32 {
    let Ok(boot_id) = boot_id() else {
        return 0;
    };
    let counted = count_boots(folder, &boot_id, wall_time::now());
    counted.unwrap_or_else(|error| {
        tracing::warn!(%error, "can't record this boot of the machine");
        0
    })
}
