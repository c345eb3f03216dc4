//! Snapshots of volumes, with restic.
//!
//! A keeper has one repository for each slot, below `copies/` in its data directory. It has the history of the standby.
//! restic on another node reaches it through the cluster's connections (`restic.rs`, `rest.rs`).

pub(super) mod before_updates;
pub(super) mod capturing;
pub(super) mod checking;
mod forwarding;
mod frozen;
pub(super) mod keeping;
pub(crate) mod keys;
pub(super) mod locks;
pub(super) mod meeting;
pub(super) mod pausing;
pub(super) mod raw_links;
pub(super) mod repairing;
mod rest;
pub(super) mod restic;
mod restic_cache;
pub(super) mod restic_errors;
pub(super) mod salvage;
mod standstill;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use shoal_api_types::repository::Folder;
use shoal_net::{RecvStream, SendStream};
use shoal_scheduler::volume::CopyFailure;
use tokio::sync::OwnedMutexGuard;

use crate::{locked, machine::Machine, mirrors::Mirrors, wire};

/// This machine's work with restic, and with the pauses of tasks.
pub(crate) struct Snapshots {
    pub(crate) machine: Arc<Machine>,
    pub(crate) mirrors: Arc<Mirrors>,
    creating_key: keys::Creation,
    lasting: keeping::Lasting,
    commanded: pausing::Commanded,
    /// By the names of volumes. A pass that was given up holds its lock until it has ended.
    shadow_locks: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>,
    pub(crate) meetings: meeting::Meetings,
}

impl Snapshots {
    pub(crate) fn new(mirrors: &Arc<Mirrors>) -> Self {
        Self {
            machine: mirrors.machine.clone(),
            mirrors: mirrors.clone(),
            creating_key: Default::default(),
            lasting: Default::default(),
            commanded: Default::default(),
            shadow_locks: Default::default(),
            meetings: Default::default(),
        }
    }

    pub(crate) async fn lock_shadow(&self, volume: &str) -> OwnedMutexGuard<()> {
        let lock = locked(&self.shadow_locks)
            .entry(volume.to_owned())
            .or_default()
            .clone();
        lock.lock_owned().await
    }
}

/// The passwords of all keys for copies, by their ids.
pub(super) fn passwords(machine: &Machine) -> Result<BTreeMap<String, String>, CopyFailure> {
    let view = machine.view.borrow().clone();
    let passwords = keys::keys(&view)
        .filter(|(_, key)| {
            shoal_scheduler::volume::zone_of_key(&key.spec).is_none() || key.own_key.is_some()
        })
        .map(|(id, _)| machine.password(&id).map(|password| (id, password)));
    passwords.collect()
}

/// Serves a repository of this machine to restic on another node.
pub(super) async fn serve(
    machine: &Machine,
    folder: &Folder,
    authorization: &str,
    rate: Option<u64>,
    send: &mut SendStream,
    recv: &mut RecvStream,
) {
    let path = folder.path(&machine.copies_folder());
    wire::answer(send, &path.clone().map(drop)).await;
    send.yield_and_limit(rate.and_then(std::num::NonZeroU64::new));
    if let Ok(path) = path {
        rest::serve(tokio::io::join(recv, send), &path, authorization).await;
    }
}
