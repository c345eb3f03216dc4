//! How far this node has come since its start: what it has learned so far, and whether it stops.
//!
//! `knowledge/knowing.rs` decides when the node has settled, and `members/stopping.rs` stops it.

mod steady;
pub(in crate::peer) mod stopping;

use std::time::Duration;

use shoal_membership::Now;
use stopping::Stopping;

use crate::peer::{Memory, Timing};

/// The stages of this node's life that it has reached.
#[derive(Debug)]
pub(crate) struct Life {
    /// From when on this node draws its share of the running tasks (monotonic). See `steady.rs`.
    pub(crate) steady_at: Duration,
    /// At this time (monotonic), this node settles even if it has not synced with another node.
    pub(crate) boot_ends: Duration,
    /// Whether this node has stood still before it settled.
    pub(crate) has_stood_still: bool,
    /// Whether the disk had more than admissions when this node started: facts about another node, or services.
    pub(crate) remembers_cluster: bool,
    /// Whether this node has learned enough about its cluster to answer clients.
    pub(crate) knows_cluster: bool,
    /// Whether this node has completed a sync with a settled peer since it started.
    pub(crate) has_synced: bool,
    /// Whether this node has completed an exchange with any peer since it started. That peer may have just started
    /// too.
    pub(crate) has_traded: bool,
    /// Whether this node may act on what it knows, and other nodes may rely on it. See `knowledge/knowing.rs`.
    pub(crate) is_settled: bool,
    /// Set while this node stops, with or without its tasks.
    pub(crate) stopping: Option<Stopping>,
    /// Whether this node leaves the cluster for good when it stops.
    pub(crate) leaves_cluster: bool,
    /// Whether this node has data that needs a last copy before the node stops.
    pub(crate) owes_last_copy: bool,
    /// Whether the driver has asked for the jobs of operations.
    pub(crate) does_app_jobs: bool,
    /// While this node is idle: the next deadline of all parts except membership (monotonic). See `polling.rs`.
    pub(crate) idle_until: Option<Duration>,
}

impl Life {
    /// The life of a node that starts now. `knows_cluster`: whether it starts with the state of another node.
    pub(crate) fn new(timing: &Timing, memory: &Memory, knows_cluster: bool, now: Now) -> Self {
        Self {
            steady_at: steady::steady_at(memory.reboots, now),
            boot_ends: now.monotonic.saturating_add(timing.boot_grace),
            has_stood_still: false,
            remembers_cluster: false,
            knows_cluster,
            has_synced: false,
            has_traded: false,
            is_settled: false,
            stopping: None,
            leaves_cluster: false,
            owes_last_copy: false,
            does_app_jobs: false,
            idle_until: None,
        }
    }
}
