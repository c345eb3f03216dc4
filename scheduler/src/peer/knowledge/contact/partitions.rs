//! Notices when this node loses contact with other nodes, and when it meets them again. After each partition, it makes
//! one report for users.
//!
//! Each node makes its reports from what it knows itself, keeps the last few in memory, and sends them to nobody.
//! `shoal events` shows the reports of the node that it asks, so a partition is listed there only once.
//!
//! A node that has only restarted causes no report. `both_sides.rs` finds out what happened on the two sides.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use shoal_membership::{NodeId, codec};

use super::Contact;
use crate::{
    observed::{Status, Topic},
    peer::{
        Knowledge,
        knowledge::{Clock, Nodes},
    },
    view::{PartitionReport, SettledConflict},
};

/// The maximum number of reports that are kept.
const REPORTS_MAX: usize = 8;
/// How long to wait for further nodes to come back, and for the second tasks of slots to stop. This is also the time
/// between two checks.
const SETTLES_IN: Duration = Duration::from_secs(15);
/// After this time, the report is made even if slots still run twice.
const PATIENCE: Duration = Duration::from_secs(300);
/// If a node was out of reach for a shorter time, there is only a report if that had effects.
const WORTH_A_REPORT: Duration = Duration::from_secs(10);
/// If an agent had run for this long before this node met it again, the two were apart. Otherwise, it has restarted.
const RAN_APART: Duration = Duration::from_secs(60);

/// When this node lost contact with another one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lost {
    /// Monotonic.
    pub(super) at: Duration,
    /// When the other agent had started, by its own clock. `None`: this node never heard from it.
    agent_began: Option<Duration>,
}

/// A node that this node has met again.
#[derive(Clone, Copy, Debug)]
pub(super) struct Met {
    pub(super) lost: Lost,
    /// Monotonic.
    pub(super) at: Duration,
}

impl Met {
    /// How long the node was out of reach.
    pub(super) fn after(&self) -> Duration {
        self.at.saturating_sub(self.lost.at)
    }
}

/// The nodes that this node has lost and met again, and its reports.
#[derive(Debug, Default)]
pub(crate) struct Partitions {
    lost: BTreeMap<NodeId, Lost>,
    /// Nodes that came back since the last report.
    met: BTreeMap<NodeId, Met>,
    /// When the first of them came back (monotonic).
    met_since: Duration,
    /// When to make the next report (monotonic).
    due: Option<Duration>,
    reports: VecDeque<Arc<PartitionReport>>,
}

impl Partitions {
    /// The last reports, the oldest first.
    pub(crate) fn reports(&self) -> Vec<Arc<PartitionReport>> {
        self.reports.iter().cloned().collect()
    }

    /// Whether a report already has this conflict. `changed_at`: the time of its last write (wall time).
    pub(super) fn has_reported(&self, conflict: &SettledConflict, changed_at: Duration) -> bool {
        let mut later = self.reports.iter().filter(|one| one.made_at >= changed_at);
        later.any(|report| report.conflicts.contains(conflict))
    }

    /// Forgets nodes that are no longer members.
    pub(crate) fn keep_only(&mut self, is_member: impl Fn(&NodeId) -> bool) {
        self.lost.retain(|node, _| is_member(node));
        self.met.retain(|node, _| is_member(node));
    }
}

impl Knowledge {
    /// Records that a node looks dead from now on. Must be called before its presence changes.
    pub(crate) fn note_lost(&mut self, node: NodeId) {
        let lost = Lost {
            at: self.clock.now.monotonic,
            agent_began: agent_began(&self.nodes, &self.clock, &node),
        };
        // If this node had met the other one only for a moment, it is still the same partition.
        let met = self.contact.partitions.met.remove(&node);
        let lost = met.map_or(lost, |met| met.lost);
        self.contact.partitions.lost.insert(node, lost);
    }

    /// Makes the report about the last partition when it is time.
    pub(crate) fn poll_partitions(&mut self) {
        let now = self.clock.now.monotonic;
        if self.contact.partitions.due.is_some_and(|at| at <= now) {
            self.contact.partitions.due = None;
            self.report_partition();
        }
    }

    fn report_partition(&mut self) {
        let now = self.clock.now.monotonic;
        let mut met = std::mem::take(&mut self.contact.partitions.met);
        met.retain(|node, met| {
            has_run_on(&self.nodes, &self.clock, node, met)
                || has_run_apart(&self.nodes, &self.clock, node, met)
        });
        if met.is_empty() {
            return;
        }
        let report = self.what_happened(&met);
        let is_settled = !report.ran_twice.iter().any(|slot| slot.goes_on);
        if !is_settled && now < self.contact.partitions.met_since.saturating_add(PATIENCE) {
            self.contact.partitions.met = met;
            self.contact.partitions.due = Some(now.saturating_add(SETTLES_IN));
            return;
        }
        let had_effects = !report.ran_twice.is_empty()
            || !report.stopped.is_empty()
            || !report.conflicts.is_empty();
        let is_long = |(node, met): (&NodeId, &Met)| {
            met.after() >= WORTH_A_REPORT && has_run_on(&self.nodes, &self.clock, node, met)
        };
        if !had_effects && !met.iter().any(is_long) {
            return;
        }
        tracing::warn!(%report, "this node has met other nodes again after a partition");
        let reports = &mut self.contact.partitions.reports;
        if reports.len() >= REPORTS_MAX {
            reports.pop_front();
        }
        reports.push_back(Arc::new(report));
        self.revisions.shown += 1;
    }
}

impl Contact {
    /// Records that a node that looked dead is back.
    pub(crate) fn note_met(&mut self, clock: &Clock, node: NodeId) {
        let now = clock.now.monotonic;
        let lost = self.partitions.lost.remove(&node).or_else(|| {
            // This agent has run for a while, but never heard from the other node. Its side may have been cut off from
            // the start.
            let is_new = now < clock.started_at_monotonic.saturating_add(RAN_APART);
            (!is_new).then_some(Lost {
                at: clock.started_at_monotonic,
                agent_began: None,
            })
        });
        let Some(lost) = lost else { return };
        let partitions = &mut self.partitions;
        if partitions.met.is_empty() {
            partitions.met_since = now;
        }
        partitions.met.insert(node, Met { lost, at: now });
        let latest = partitions.met_since.saturating_add(PATIENCE);
        partitions.due = Some(now.saturating_add(SETTLES_IN).min(latest));
    }

    /// When to call `Knowledge::poll_partitions` next (monotonic).
    pub(crate) fn partitions_deadline(&self) -> Option<Duration> {
        self.partitions.due
    }
}

/// Whether the agent of a node is still the one that this node had lost.
fn has_run_on(nodes: &Nodes, clock: &Clock, node: &NodeId, met: &Met) -> bool {
    met.lost.agent_began.is_some() && met.lost.agent_began == agent_began(nodes, clock, node)
}

/// Whether the agent of a node had already run for a while when this node met it.
fn has_run_apart(nodes: &Nodes, clock: &Clock, node: &NodeId, met: &Met) -> bool {
    let began = agent_began(nodes, clock, node).filter(|at| !clock.is_nonsense(*at));
    began.is_some_and(|at| at.saturating_add(RAN_APART) <= clock.wall_at(met.at))
}

/// When the agent of a living node started, by its own clock. `None`: it has not reported that.
fn agent_began(nodes: &Nodes, clock: &Clock, node: &NodeId) -> Option<Duration> {
    let record = nodes.observed.get(node, Topic::STATUS)?;
    let (incarnation, now) = (record.incarnation, clock.now.monotonic);
    let is_current = nodes.presence.speaks_for(node, incarnation, now);
    let status = codec::decode::<Status>(&record.body).ok();
    status
        .filter(|_| is_current)
        .map(|status| status.started_at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_conflict_is_reported_again_only_after_another_change() {
        let conflict = SettledConflict {
            kind: "service".into(),
            name: "web".into(),
            kept: "n3".into(),
            lost: vec!["n1".into()],
        };
        let mut partitions = Partitions::default();
        let second = Duration::from_secs;
        assert!(!partitions.has_reported(&conflict, second(90)));
        partitions.reports.push_back(Arc::new(PartitionReport {
            made_at: second(100),
            nodes: Vec::new(),
            ran_twice: Vec::new(),
            stopped: Vec::new(),
            conflicts: vec![conflict.clone()],
            left_out: 0,
        }));
        assert!(partitions.has_reported(&conflict, second(90)));
        assert!(!partitions.has_reported(&conflict, second(110)));
    }
}
