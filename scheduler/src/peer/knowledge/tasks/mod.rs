//! The tasks of all nodes: those of this node, and those that the other nodes report (`reports.rs`).
//!
//! `running.rs` decides which of the reported slots count for placement.

pub(in crate::peer) mod reports;
pub(in crate::peer) mod running;
mod times;
mod watched;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use imbl::OrdMap;
use shoal_membership::NodeId;

use crate::{
    observed::Refusal,
    reconcile::{LocalTasks, SlotKey},
};
use reports::Reports;
use running::RunningNow;
use watched::Watched;

/// The tasks of all nodes, as far as this node knows.
#[derive(Debug)]
pub(crate) struct Tasks {
    /// The id of this node.
    me: NodeId,
    /// The tasks of this node.
    pub(crate) own: LocalTasks,
    /// Slots that this node refuses to run, with the reason and the time (monotonic) at which it withdraws the
    /// refusal.
    pub(crate) refusals: BTreeMap<SlotKey, (Refusal, Duration)>,
    /// The tasks that other nodes report. Add entries only with [`Self::set_reports`].
    pub(crate) reports: OrdMap<NodeId, Reports>,
    watched: Watched,
    /// The running slots that count for placement.
    pub(crate) running_now: RunningNow,
}

impl Tasks {
    /// The state of this node before its tasks are adopted.
    pub(crate) fn new(me: NodeId) -> Self {
        Self {
            me,
            own: LocalTasks::default(),
            refusals: BTreeMap::new(),
            reports: OrdMap::new(),
            watched: Watched::new(BTreeSet::new(), []),
            running_now: RunningNow::default(),
        }
    }

    /// The id of this node.
    pub(crate) fn me(&self) -> NodeId {
        self.me
    }

    /// The slots that this node refuses to run.
    pub(crate) fn own_refusals(&self) -> Vec<Refusal> {
        self.refusals
            .values()
            .map(|(refusal, _)| refusal.clone())
            .collect()
    }
}
