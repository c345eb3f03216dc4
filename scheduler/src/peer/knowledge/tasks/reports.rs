//! The tasks that other nodes report, and since when this node has seen them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use shoal_membership::NodeId;

use super::{Tasks, times::Times};
use crate::observed::ZoneReport;
use crate::{
    observed::{
        Phase, Record, Topic,
        kept::{Content, ReportedTasks},
    },
    peer::{Knowledge, knowledge::Desired},
    placement::{RunningSlot, RunningSlots},
    reconcile::{Elsewhere, SETTLED_AFTER, SlotKey},
    spec::Availability,
    task::{TaskReport, TaskState, running_slots},
};

/// The tasks of another node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reports {
    pub(crate) incarnation: u64,
    pub(crate) tasks: Arc<Vec<Arc<TaskReport>>>,
    /// The tasks that the node runs for another zone. Their slots are not the slots of this zone, so they are kept apart.
    pub(crate) foreign: Vec<Arc<TaskReport>>,
    /// The slots of the tasks that have not ended. The list is only replaced if it has changed.
    pub(crate) slots: RunningSlots,
    /// When this node first heard of each task (monotonic).
    pub(crate) heard_at: Times,
    /// When this node first saw each running task run (monotonic).
    pub(crate) seen_running_at: Times,
}

impl Reports {
    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<TaskReport>> {
        self.tasks.iter().chain(&self.foreign)
    }

    pub(crate) fn sort_by_zone(&mut self, desired: &Desired, node: &NodeId) {
        let is_distant = desired.is_distant(node);
        if !is_distant && self.foreign.is_empty() {
            return;
        }
        let (foreign, tasks): (Vec<_>, Vec<_>) = self
            .all()
            .cloned()
            .partition(|task| is_distant && desired.catalog.per_zone().contains(&task.service));
        self.slots = running_slots(tasks.iter().map(|task| &**task));
        (self.foreign, self.tasks) = (foreign, Arc::new(tasks));
    }

    /// When this node first saw a task of this report run (monotonic). `None`: the task does not run.
    pub(crate) fn running_since(&self, task: &TaskReport) -> Option<Duration> {
        (task.state == TaskState::Running).then(|| self.seen_running_at.of(task.id))
    }

    /// Copies the times of the tasks that the previous report also had.
    fn keep_times_of(&mut self, before: &Self, now: Duration) {
        let known = BTreeMap::from_iter(before.all().map(|task| (task.id, task)));
        let (mut heard, mut running) = (Vec::new(), Vec::new());
        for task in self.tasks.iter() {
            let known = known.get(&task.id);
            heard.push((task.id, known.map_or(now, |_| before.heard_at.of(task.id))));
            if task.state == TaskState::Running {
                let since = known.and_then(|known| before.running_since(known));
                running.push((task.id, since.unwrap_or(now)));
            }
        }
        self.heard_at = Times::from_iter(heard);
        self.seen_running_at = Times::from_iter(running);
    }
}

impl Knowledge {
    /// Stores a record of another node, or one that this node made in an earlier run. Returns whether it was news.
    pub(crate) fn keep_record(&mut self, record: &Record) -> bool {
        let kept = self.config.verifier.keep(record);
        if let Content::Zone(report) = kept.content() {
            self.zone_reported(record, report);
        }
        if !self.nodes.observed.apply(kept.clone()) {
            return false;
        }
        match record.topic {
            Topic::TASKS | Topic::ZONE_TASKS => {
                if let Content::UnreadableTasks(error) = kept.content() {
                    tracing::warn!(node = %record.node, %error, "ignoring a report of tasks that can't be read");
                }
                self.read_tasks_of(&record.node);
                self.revisions.tasks_changed_on(&self.desired, &record.node);
            }
            Topic::REFUSALS | Topic::ZONE_REFUSALS | Topic::STATUS => self.revisions.nodes += 1,
            Topic::CONFIRMED => {
                self.tasks.running_now.has_memory |= record.node == self.me();
                self.confirmations_changed(record.node);
            }
            _ => {}
        }
        self.revisions.records += 1;
        true
    }

    fn read_tasks_of(&mut self, node: &NodeId) {
        if let Some(kept) = self
            .record_of(node, [Topic::TASKS, Topic::ZONE_TASKS])
            .cloned()
            && let Content::Tasks(tasks) = kept.content()
        {
            self.tasks_reported(kept.record(), tasks);
        }
    }

    /// Stores the tasks that a node reports.
    fn tasks_reported(&mut self, record: &Record, reported: &ReportedTasks) {
        let now = self.clock.now.monotonic;
        let mut reports = Reports {
            incarnation: record.incarnation,
            tasks: reported.tasks.clone(),
            foreign: Vec::new(),
            slots: reported.slots.clone(),
            heard_at: Times::all(now),
            seen_running_at: Times::all(now),
        };
        let before = self
            .tasks
            .reports
            .get(&record.node)
            .cloned()
            .unwrap_or_default();
        if before.all().next().is_some() {
            reports.keep_times_of(&before, now);
        }
        reports.sort_by_zone(&self.desired, &record.node);
        self.leased.must_ask |= self.leased.has_freed_lease(&before.tasks, &reports.tasks);
        match reports.slots == before.slots {
            true => reports.slots = before.slots,
            false => self.running_slots_changed(record.node),
        }
        self.tasks.set_reports(record.node, reports);
    }

    /// The slots for which a node has a task, according to its own report. Tasks that have ended or are being stopped
    /// don't count.
    pub(crate) fn live_slots_of(&self, node: &NodeId) -> Vec<SlotKey> {
        let is_live = |report: &TaskReport| {
            !report.state.is_terminal() && report.desired < TaskState::Shutdown
        };
        if *node == self.me() {
            let local = self.tasks.own.live().filter(|task| is_live(&task.report));
            return local.map(|task| task.slot_key()).collect();
        }
        let Some(reports) = self
            .tasks
            .reports
            .get(node)
            .filter(|one| self.holds(node, one))
        else {
            return Vec::new();
        };
        let live = reports.tasks.iter().filter(|task| is_live(task));
        live.map(|task| (task.service, task.slot)).collect()
    }

    /// The tasks of this node and of all whose reports count, each with its node.
    pub(crate) fn all_tasks(&self) -> impl Iterator<Item = (NodeId, &TaskReport)> {
        let others = self
            .tasks
            .reports
            .iter()
            .filter(|(node, reports)| self.holds(node, reports));
        let others = others.flat_map(|(node, reports)| reports.all().map(|task| (*node, &**task)));
        self.tasks
            .own
            .all()
            .map(|task| (self.me(), &task.report))
            .chain(others)
    }

    /// Whether a node's report of its tasks still counts.
    pub(crate) fn holds(&self, node: &NodeId, reports: &Reports) -> bool {
        let now = self.clock.now.monotonic;
        let is_member = self.desired.catalog.roster().contains_key(node);
        let is_away = self
            .nodes
            .presence
            .status(node, self.nodes.phase_of(&self.clock, node), now)
            == crate::view::NodeStatus::Away;
        is_member
            && (is_away
                || self
                    .nodes
                    .presence
                    .speaks_for(node, reports.incarnation, now))
    }

    /// The tasks in these slots that other nodes report.
    pub(crate) fn elsewhere(&self, slots: &BTreeSet<SlotKey>) -> BTreeMap<SlotKey, Vec<Elsewhere>> {
        let mut elsewhere: BTreeMap<SlotKey, Vec<Elsewhere>> = BTreeMap::new();
        for (node, reports) in self.tasks.reports_about(slots) {
            let mut tasks = reports.tasks_in(slots).peekable();
            if tasks.peek().is_none() || !self.holds(node, reports) {
                continue;
            }
            let (must_move, is_kept) = (self.must_move_from(node), self.desired.is_paused(node));
            let is_fresh = self.nodes.presence.is_current(node, reports.incarnation);
            for task in tasks {
                let slot = (task.service, task.slot);
                elsewhere.entry(slot).or_default().push(Elsewhere {
                    node: *node,
                    template: task.template,
                    state: task.state,
                    is_wanted: task.desired < TaskState::Shutdown,
                    has_settled: settles_at(&self.desired, reports, task)
                        <= Some(self.clock.now.monotonic)
                        && task.state == TaskState::Running,
                    must_move,
                    is_kept,
                    is_fresh,
                });
            }
        }
        elsewhere
    }

    fn zone_reported(&mut self, record: &Record, report: &ZoneReport) {
        let (before, uplinks) = (
            self.nodes.observed.zone_report(&record.node),
            &mut self.nodes.uplinks,
        );
        uplinks.is_stale |= before.is_none_or(|before| !before.has_links_of(report))
            || !self
                .nodes
                .presence
                .is_alive_in(&record.node, record.incarnation);
        let is_news = |node: &&NodeId| {
            before.is_none_or(|before| before.missing.binary_search(node).is_err())
        };
        let neighbours = self
            .desired
            .catalog
            .nodes_in(self.desired.catalog.zone_of(&record.node))
            .iter();
        uplinks.doubted.extend(
            neighbours
                .filter(|node| report.missing.binary_search(node).is_ok())
                .filter(is_news),
        );
    }

    /// Sorts the tasks of all nodes again, after a node or a service has changed its zones, or this node follows other ones.
    pub(crate) fn sort_reports_by_zone(&mut self) {
        let me = self.me();
        for node in self
            .desired
            .catalog
            .roster()
            .clone()
            .keys()
            .filter(|node| **node != me)
        {
            self.read_tasks_of(node);
        }
        self.revisions.records += 1;
        self.all_running_slots_changed();
    }

    fn must_move_from(&self, node: &NodeId) -> bool {
        let known = self.desired.catalog.roster().get(node);
        let is_drained = known.is_some_and(|one| one.spec.availability == Availability::Drain);
        is_drained || self.nodes.phase_of(&self.clock, node) == Phase::Leaving
    }

    /// When the next task of another node in these slots settles (monotonic).
    pub(crate) fn next_settling(&self, slots: &BTreeSet<SlotKey>) -> Option<Duration> {
        let now = self.clock.now.monotonic;
        self.tasks
            .reports_about(slots)
            .flat_map(|(_, reports)| reports.tasks_in(slots).map(move |task| (reports, task)))
            .filter_map(|(reports, task)| settles_at(&self.desired, reports, task))
            .filter(|at| *at > now)
            .min()
    }
}

impl Tasks {
    /// The slots in which a node has a task that has not ended, according to its last report. Tasks that are being
    /// stopped count, since an update may replace them.
    pub(crate) fn running_slots_of(&self, node: &NodeId) -> RunningSlots {
        if *node == self.me() {
            return running_slots(self.own.live().map(|task| &task.report));
        }
        let reports = self.reports.get(node);
        reports
            .map(|reports| reports.slots.clone())
            .unwrap_or_default()
    }

    /// How many times a slot had moved when this node started it. `None`: the node doesn't run the slot.
    pub(crate) fn moves_of(&self, slot: &SlotKey, node: &NodeId) -> Option<u64> {
        moves_in(&self.running_slots_of(node), slot)
    }

    /// How many times a slot has moved if this node starts it now. It has moved if another node ran it last.
    pub(crate) fn moves_with(&self, slot: &SlotKey) -> u64 {
        let others = self.reports_about(&[*slot].into());
        let others = others.filter_map(|(_, reports)| moves_in(&reports.slots, slot));
        if let Some(moves) = others.max() {
            return moves.saturating_add(1);
        }
        let own = self.own.all().filter(|task| task.slot_key() == *slot);
        let last = own.max_by_key(|task| (task.report.created_at, task.report.id));
        last.map_or(0, |task| task.report.moves)
    }
}

fn moves_in(slots: &RunningSlots, slot: &SlotKey) -> Option<u64> {
    let place = slots.binary_search_by_key(slot, RunningSlot::key).ok()?;
    slots.get(place).map(|running| running.moves)
}

/// When a running task counts as settled (monotonic). If its health is checked, that is at once.
fn settles_at(desired: &Desired, reports: &Reports, task: &TaskReport) -> Option<Duration> {
    let since = reports.running_since(task)?;
    let service = desired.catalog.services().get(&task.service);
    let is_checked = service
        .and_then(|service| service.spec.container().healthcheck.as_ref())
        .is_some_and(crate::spec::Healthcheck::is_active);
    Some(if is_checked {
        since
    } else {
        since.saturating_add(SETTLED_AFTER)
    })
}

#[cfg(test)]
mod tests {
    use shoal_membership::codec;

    use super::*;
    use crate::{
        observed::kept::ADDRESSES_OF_NODE_MAX,
        task::{ADDRESSES_MAX, Slot, TaskId},
    };
    use crate::{
        peer::samples::{at, knowledge, meet, secret},
        task::{NetworkId, ServiceId, TaskAddress},
    };

    #[test]
    fn after_a_node_has_restarted_its_tasks_are_fresh_only_when_it_has_reported_them_again() {
        let (mut known, _) = knowledge(1, &[1, 2], at(0, 0));
        let other = meet(&mut known, 2);
        let slot = (ServiceId(1), Slot::Number(1));
        let report = |known: &mut Knowledge, incarnation: u64| {
            let tasks = vec![TaskReport::running(TaskId(1), slot.0, slot.1)];
            let (cluster, body) = (known.desired.registry.cluster(), codec::encode(&tasks));
            let version = (incarnation, 1);
            let record = Record::sign(&secret(2), &cluster, Topic::TASKS, version, body);
            assert!(known.keep_record(&record));
        };
        let is_fresh = |known: &Knowledge| known.elsewhere(&[slot].into())[&slot][0].is_fresh;
        report(&mut known, 1);
        assert!(is_fresh(&known));
        known.nodes.presence.up(other, 2, Duration::ZERO);
        assert!(!is_fresh(&known));
        report(&mut known, 2);
        assert!(is_fresh(&known));
    }

    #[test]
    fn a_node_believes_only_the_first_addresses_of_a_too_long_report() {
        let (mut known, _) = knowledge(1, &[1, 2], at(0, 0));
        let other = meet(&mut known, 2);
        let address = |number: u32| TaskAddress {
            network: NetworkId(1),
            address: number.into(),
        };
        let tasks = (0..200).map(|id| TaskReport {
            addresses: (0..40).map(address).collect(),
            ..TaskReport::running(TaskId(id), ServiceId(1), Slot::Number(1))
        });
        let tasks: Vec<TaskReport> = tasks.collect();
        let (cluster, body) = (known.desired.registry.cluster(), codec::encode(&tasks));
        let record = Record::sign(&secret(2), &cluster, Topic::TASKS, (1, 1), body);
        assert!(known.keep_record(&record));
        let believed = known.tasks.reports[&other].tasks.iter();
        let numbers: Vec<usize> = believed.map(|task| task.addresses.len()).collect();
        assert_eq!((numbers[0], numbers[199]), (ADDRESSES_MAX, 0));
        assert_eq!(numbers.iter().sum::<usize>(), ADDRESSES_OF_NODE_MAX);
    }

    #[test]
    fn a_task_keeps_the_times_at_which_it_was_first_reported_and_first_ran() {
        let (mut known, _) = knowledge(1, &[1, 2], at(0, 0));
        let other = meet(&mut known, 2);
        let mut task = TaskReport::running(TaskId(1), ServiceId(1), Slot::Number(1));
        for (second, state) in
            (1..).zip([TaskState::Starting, TaskState::Running, TaskState::Running])
        {
            (known.clock.now, task.state) = (at(second, 0), state);
            let (cluster, body) = (
                known.desired.registry.cluster(),
                codec::encode(&vec![task.clone()]),
            );
            assert!(known.keep_record(&Record::sign(
                &secret(2),
                &cluster,
                Topic::TASKS,
                (1, second),
                body
            )));
        }
        let reports = &known.tasks.reports[&other];
        assert_eq!(reports.heard_at.of(task.id), Duration::from_secs(1));
        assert_eq!(reports.running_since(&task), Some(Duration::from_secs(2)));
    }
}
