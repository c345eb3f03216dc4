//! Finds out what happened on the two sides of a partition: which slots ran twice, which tasks were stopped, and which
//! changes conflict.
//!
//! This needs no records of the partition itself. Nodes report when their tasks ran, and keep reporting some ended
//! tasks. The registry keeps all concurrent writes.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    slice,
    time::Duration,
};

use shoal_membership::NodeId;

use super::partitions::Met;
use crate::{
    peer::{Knowledge, knowledge::Desired},
    reconcile::SlotKey,
    registry::kind,
    task::{Slot, TaskReport, TaskState},
    view::{MetAgain, PartitionReport, RanTwice, SettledConflict, StoppedTask, harmless},
};

/// The maximum length of each list in a report.
const ITEMS_MAX: usize = 20;
/// If a slot ran twice for a shorter time, this is not reported: the clocks of two nodes are never quite equal.
const TWICE_MIN: Duration = Duration::from_secs(1);
/// A node may take this long to notice that others are out of reach.
const NOTICED_IN: Duration = Duration::from_secs(60);
/// The kinds of entries in which only one of several concurrent changes counts.
const KINDS: [&str; 4] = [kind::SERVICE, kind::NETWORK, kind::NODE, kind::CLUSTER];

/// When a partition began and ended (wall time).
#[derive(Clone, Copy)]
struct Span {
    from: Duration,
    to: Duration,
}

/// The time in which a node ran a task.
struct Run {
    node: NodeId,
    from: Duration,
    to: Duration,
    goes_on: bool,
    was_stopped: bool,
}

/// The runs of a slot: those on this node's side, and those on the other side.
type Sides = [Vec<Run>; 2];

impl Knowledge {
    /// Makes the report about a partition. `met`: the nodes that were out of reach.
    pub(super) fn what_happened(&self, met: &BTreeMap<NodeId, Met>) -> PartitionReport {
        let now = self.clock.now.monotonic;
        let began = met.values().map(|met| met.lost.at).min();
        let ended = met.values().map(|met| met.at).max();
        let span = Span {
            from: self.clock.wall_at(began.unwrap_or(now)),
            to: self.clock.wall_at(ended.unwrap_or(now)),
        };
        let nodes = met.iter().map(|(id, met)| MetAgain {
            id: *id,
            name: self.desired.name_for_people(id),
            after: met.after(),
        });
        let mut report = PartitionReport {
            made_at: self.clock.now.wall,
            nodes: nodes.collect(),
            ran_twice: Vec::new(),
            stopped: Vec::new(),
            conflicts: self.conflicts_since(span.from),
            left_out: 0,
        };
        // A node that was alone may have stopped tasks by itself.
        let alone = [
            self.nodes.living.iter().all(|node| met.contains_key(&node)),
            met.len() == 1,
        ];
        for (slot, sides) in self.runs_in(span, met) {
            report_slot(&self.desired, &mut report, &slot, &sides, span, alone);
        }
        report.ran_twice.sort_by_key(|one| Reverse(one.lasted));
        report.left_out = shorten(&mut report.nodes)
            + shorten(&mut report.ran_twice)
            + shorten(&mut report.stopped)
            + shorten(&mut report.conflicts);
        report
    }

    /// The tasks that ran during a partition, by slot.
    fn runs_in(&self, span: Span, met: &BTreeMap<NodeId, Met>) -> BTreeMap<SlotKey, Sides> {
        let mut slots: BTreeMap<SlotKey, Sides> = BTreeMap::new();
        let mut add = |node: NodeId, task: &TaskReport| {
            let has_ended = task.state.is_terminal();
            // While a container engine is off, nobody knows when its containers ended.
            if !has_ended && !task.container.is_empty() && lacks_engine(&self.desired, &node) {
                return;
            }
            // The clock of the other node may be ahead.
            let to = match has_ended {
                true => task.state_at.min(self.clock.now.wall),
                false => self.clock.now.wall,
            };
            // A task that started later is no copy from the partition.
            let started = task.ran_at.filter(|from| *from <= span.to);
            let Some(from) = started.filter(|_| to >= span.from) else {
                return;
            };
            if matches!(task.slot, Slot::Node(_)) {
                return;
            }
            let sides = slots.entry((task.service, task.slot)).or_default();
            sides[usize::from(met.contains_key(&node))].push(Run {
                node,
                from: from.max(span.from),
                to,
                goes_on: !has_ended,
                was_stopped: task.state == TaskState::Shutdown,
            });
        };
        for task in self.tasks.own.all() {
            add(self.me(), &task.report);
        }
        for (node, reports) in &self.tasks.reports {
            if self.holds(node, reports) {
                for task in reports.tasks.iter() {
                    let seen = reports.running_since(task);
                    add(*node, &self.clock.shown_task(task, seen));
                }
            }
        }
        slots
    }

    /// Objects with concurrent changes, at least one of them since this time (wall time). Conflicts of earlier reports
    /// are left out.
    fn conflicts_since(&self, since: Duration) -> Vec<SettledConflict> {
        let since = since.saturating_sub(NOTICED_IN);
        let entries = KINDS.map(|kind| self.desired.registry.of_kind("default", kind));
        let mut conflicts = Vec::new();
        for (key, entry, winner) in entries.into_iter().flatten() {
            let siblings = entry.siblings();
            let changed_at = siblings.iter().map(|one| one.write.stamp.as_wall()).max();
            let Some(changed_at) = changed_at.filter(|at| siblings.len() > 1 && *at >= since)
            else {
                continue;
            };
            // Both sides may have written the same, for example by deploying the same file.
            let others = siblings.iter();
            let others: Vec<_> = others
                .filter(|one| one.write.payload != winner.write.payload)
                .collect();
            if others.is_empty() {
                continue;
            }
            let by = |node: &NodeId| self.desired.name_for_people(node);
            let name = match key.name.parse::<NodeId>() {
                Ok(node) if key.kind == kind::NODE => by(&node),
                _ => harmless(&key.name),
            };
            let conflict = SettledConflict {
                kind: key.kind.clone(),
                name,
                kept: by(&winner.write.author.node),
                lost: others
                    .iter()
                    .take(ITEMS_MAX)
                    .map(|one| by(&one.write.author.node))
                    .collect(),
            };
            if !self.contact.partitions.has_reported(&conflict, changed_at) {
                conflicts.push(conflict);
            }
        }
        conflicts
    }
}

/// Whether a node has reported that its container engine can't be used.
fn lacks_engine(desired: &Desired, node: &NodeId) -> bool {
    let known = desired.catalog.roster().get(node);
    known.is_some_and(|known| !known.facts.engine_trouble.is_empty())
}

/// Adds what happened to a slot. `alone`: for each side, whether it was a single node.
fn report_slot(
    desired: &Desired,
    report: &mut PartitionReport,
    slot: &SlotKey,
    sides: &Sides,
    span: Span,
    alone: [bool; 2],
) {
    let Some(service) = desired.catalog.services().get(&slot.0) else {
        return;
    };
    let name = format!("{}.{}", service.spec.name, slot.1);
    let [ours, theirs] = sides;
    let lasted = both_ran(ours, theirs);
    // Such a task is frozen before another one gets the lease, but its report still calls it running.
    let ran_twice = lasted >= TWICE_MIN && !service.spec.freezes_without_lease();
    if ran_twice {
        let nodes = ran_beside(ours, theirs);
        let mut nodes: Vec<String> = nodes.iter().map(|id| desired.name_for_people(id)).collect();
        nodes.sort();
        report.ran_twice.push(RanTwice {
            slot: name.clone(),
            nodes,
            lasted,
            goes_on: [ours, theirs]
                .iter()
                .all(|runs| runs.iter().any(|run| run.goes_on)),
        });
    }
    let stops_alone = service.spec.stop_after().is_some();
    for (runs, was_alone) in sides.iter().zip(alone) {
        // If a task still runs on this side, the earlier ones were only replaced.
        if runs.iter().any(|run| run.goes_on) {
            continue;
        }
        let Some(last) = runs.iter().max_by_key(|run| run.to) else {
            continue;
        };
        // A singleton stops on each side without a majority of the voters.
        let must_stop = (stops_alone && was_alone) || service.spec.is_singleton();
        if last.was_stopped && (ran_twice || (must_stop && last.to <= span.to)) {
            report.stopped.push(StoppedTask {
                slot: name.clone(),
                node: desired.name_for_people(&last.node),
            });
        }
    }
}

/// The nodes that ran a task while the other side ran one, too.
fn ran_beside(ours: &[Run], theirs: &[Run]) -> BTreeSet<NodeId> {
    let has_met = |run: &Run, others: &[Run]| !both_ran(slice::from_ref(run), others).is_zero();
    let ours_beside = ours.iter().filter(|run| has_met(run, theirs));
    let theirs_beside = theirs.iter().filter(|run| has_met(run, ours));
    let beside = ours_beside.chain(theirs_beside);
    beside.map(|run| run.node).collect()
}

/// For how long at least one task ran on each side at the same time.
fn both_ran(ours: &[Run], theirs: &[Run]) -> Duration {
    let pairs = ours
        .iter()
        .flat_map(|one| theirs.iter().map(move |other| (one, other)));
    let common = pairs.map(|(one, other)| (one.from.max(other.from), one.to.min(other.to)));
    let mut common: Vec<(Duration, Duration)> = common.collect();
    common.sort();
    let (mut total, mut counted_to) = (Duration::ZERO, Duration::ZERO);
    for (from, to) in common {
        total += to.saturating_sub(from.max(counted_to));
        counted_to = counted_to.max(to);
    }
    total
}

/// Shortens a list. Returns how many items were removed.
fn shorten<T>(items: &mut Vec<T>) -> usize {
    let surplus = items.len().saturating_sub(ITEMS_MAX);
    items.truncate(ITEMS_MAX);
    surplus
}

#[cfg(test)]
mod tests {
    use super::*;

    fn runs(all: &[(u64, u64)]) -> Vec<Run> {
        let run = |(from, to): &(u64, u64)| Run {
            node: NodeId::from_bytes([1; 16]),
            from: Duration::from_secs(*from),
            to: Duration::from_secs(*to),
            goes_on: false,
            was_stopped: true,
        };
        all.iter().map(run).collect()
    }

    /// Seen by a user: a report named a machine that had run the task before, but not at the same time as the others.
    #[test]
    fn only_nodes_that_ran_a_slot_at_the_same_time_are_named() {
        let run = |number: u8, times| Run {
            node: NodeId::from_bytes([number; 16]),
            ..runs(&[times]).remove(0)
        };
        let ours = [run(1, (0, 10)), run(2, (20, 60))];
        let theirs = [run(3, (30, 50))];
        let named = [2, 3].map(|number| NodeId::from_bytes([number; 16]));
        assert_eq!(ran_beside(&ours, &theirs), named.into());
    }

    /// The first and the last second of each run.
    type Times = &'static [(u64, u64)];

    #[test]
    fn time_on_both_sides_counts_once() {
        let cases: [(Times, Times, u64); 4] = [
            (&[(0, 10)], &[], 0),
            (&[(0, 10)], &[(10, 20)], 0),
            (&[(0, 100)], &[(10, 20), (30, 50)], 30),
            // Two tasks of one side overlap.
            (&[(0, 30), (20, 60)], &[(10, 50)], 40),
        ];
        for (ours, theirs, seconds) in cases {
            let both = both_ran(&runs(ours), &runs(theirs));
            assert_eq!(both, Duration::from_secs(seconds), "{ours:?} {theirs:?}");
        }
    }
}
