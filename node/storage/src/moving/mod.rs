//! Moves of volumes: `sending.rs` has one side, and `receiving.rs` the other.
//!
//! The receiver of a move collects the files in a volume with a temporary name, so no task can start with a partial copy. Only
//! an exact copy gets the real name. A move never replaces data, except for a copy that an earlier move has left.

pub(crate) mod receiving;
pub(crate) mod sending;
mod turns;

use std::sync::Arc;

use self::{receiving::Flushes, sending::LastCopy, turns::Turns};
use crate::{machine::Machine, standbys::Standbys};

/// The moves from and to this machine.
pub(crate) struct Moving {
    pub(crate) machine: Arc<Machine>,
    pub(crate) standbys: Arc<Standbys>,
    copied: LastCopy,
    flushed: Flushes,
    pub(crate) turns: Turns,
}

impl Moving {
    pub(crate) fn new(standbys: &Arc<Standbys>) -> Self {
        Self {
            machine: standbys.machine.clone(),
            standbys: standbys.clone(),
            copied: Default::default(),
            flushed: Default::default(),
            turns: Default::default(),
        }
    }
}
