//! Updates of services. Each node works out their progress from the reported tasks, and records when an update
//! ends or fails.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use shoal_membership::NodeId;

use super::turns;
use crate::update::has_failed;
use crate::{
    marks::mark,
    payload::{UpdateFinding, json},
    peer::{
        Knowledge, Outbox,
        knowledge::{
            Desired, Nodes, Placing, Tasks,
            desired::service::{Service, finding_key},
        },
    },
    placement::{self, Weight},
    reconcile::{LocalTask, Outcome, SlotKey},
    spec::{Availability, DataPolicy, FailureAction},
    task::{ServiceId, Slot, TaskId, TaskReport, TaskState},
    update::{Finding, Progress, Rollout, SlotSeen, Stage},
};

/// If a finding is not on this node's disk after this time, the node records it again.
const WRITTEN: Duration = Duration::from_secs(5);

/// The updates in progress, as this node sees them.
#[derive(Debug, Default)]
pub(super) struct Updating {
    progress: BTreeMap<ServiceId, Arc<Progress>>,
    /// When this node first saw each update (monotonic).
    heard: BTreeMap<(ServiceId, u64), Duration>,
    /// Until when each update waits, because it has gone back to an earlier slot (monotonic).
    held: BTreeMap<(ServiceId, u64), Duration>,
    /// When this node first saw each finding that no node has recorded yet (monotonic).
    seen: BTreeMap<(ServiceId, u64, Finding), Duration>,
    look_again_at: Option<Duration>,
    /// What the branches must be told.
    pub(super) turns: Vec<crate::observed::Turn>,
}

impl Updating {
    pub(super) fn look_again_at(&self) -> Option<Duration> {
        self.look_again_at
    }

    /// Slots in which a healthy task of an older spec may be replaced. `None`: all slots.
    fn open(&self, service: &ServiceId) -> Option<&BTreeSet<Slot>> {
        self.progress.get(service).map(|progress| &progress.open)
    }

    /// Checks all unfinished updates, and records the findings.
    pub(super) fn look_at_updates(&mut self, known: &Knowledge, out: &mut Outbox) {
        let services = known.desired.catalog.services().values();
        let unfinished = services.filter(|service| service.unfinished().is_some());
        let unfinished = unfinished.map(|one| one.record.id);
        let unfinished: BTreeSet<ServiceId> = unfinished
            .chain(left_behind(&known.desired, &known.tasks))
            .collect();
        let former = std::mem::take(self);
        if unfinished.is_empty() {
            return;
        }
        let mut tasks = tasks_of(known, &unfinished);
        for id in unfinished {
            self.look_at_update(
                known,
                out,
                id,
                tasks.remove(&id).unwrap_or_default(),
                &former,
            );
        }
    }

    fn look_at_update(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        id: ServiceId,
        tasks: SlotTasks,
        former: &Updating,
    ) {
        let now = known.clock.now.monotonic;
        let Some(service) = known.desired.catalog.services().get(&id) else {
            return;
        };
        let (update, mut config) = (service.update, service.update_config());
        // If the latest write changed no task, there is no update.
        let status = service.status.as_ref();
        let stage = status.map_or(Stage::Completed, |status| status.stage);
        if stage.is_over() {
            // Failures in a finished update are tolerated.
            config.failure_action = FailureAction::Continue;
        }
        let has_previous = service.record.previous_spec.is_some();
        let after_another = service.record.after_another;
        let heard = former.heard.get(&(id, update)).copied().unwrap_or(now);
        self.heard.insert((id, update), heard);
        let slots = slots_seen(known, id, &tasks);
        let rollout = Rollout {
            config: &config,
            goes_on: stage.goes_on() || stage.is_over(),
            after_another: after_another.then_some(heard),
            slots: &slots,
        };
        let mut progress = match known.desired.catalog.uses_zones() && !stage.is_over() {
            true => super::zones::progress(known, service, &rollout, &mut self.turns),
            false => rollout.look(now),
        };
        if let Some(until) = former.held_until((id, update), &progress, &slots, now) {
            mark!("update-goes-back");
            self.held.insert((id, update), until);
            progress.hold_until(until, &slots);
        }
        tracing::debug!(service = %id, update, ?stage, ?slots, ?progress, "checking a service update");
        let is_planned = known.placing.plan.services.contains_key(&id);
        let found = match progress.failed {
            Some(task) => failure(stage, config.failure_action, has_previous, task),
            None if progress.is_finished && is_planned => success(stage),
            None => None,
        };
        mark!(
            "finished-update-goes-on",
            stage.goes_on()
                && !progress.is_finished
                && former.heard.contains_key(&(id, update))
                && former
                    .progress
                    .get(&id)
                    .is_some_and(|one| one.is_finished && one.failed.is_none())
        );
        let due = found.filter(|_| stage.goes_on()).and_then(|found| {
            let wait = match service.spec.is_per_zone() {
                true => turns::in_fleet(known, id),
                false => turns::wait(
                    &known.placing,
                    known.me(),
                    id,
                    &slots,
                    progress.failed.is_none(),
                ),
            };
            // After a node has stood still, its tasks seem to have run all the time, until it reports their ends.
            let wait = match progress.failed {
                Some(_) => wait,
                None => wait.saturating_add(known.config.timing.wait_for_news()),
            };
            self.write_down(known, out, (id, update), found, wait, former)
        });
        let next = [self.look_again_at, progress.look_again_at, due];
        self.look_again_at = next.into_iter().flatten().min();
        self.progress.insert(id, Arc::new(progress));
    }

    /// Until when an update must wait, if it has come from this state to the progress `next`.
    fn held_until(
        &self,
        key: (ServiceId, u64),
        next: &Progress,
        slots: &[(Slot, SlotSeen)],
        now: Duration,
    ) -> Option<Duration> {
        let former = self
            .progress
            .get(&key.0)
            .filter(|_| self.heard.contains_key(&key))?;
        let earlier = self.held.get(&key).copied().filter(|until| *until > now);
        next.wait_after(former, slots, now).or(earlier)
    }

    /// Records a finding about an update if it is this node's turn. Otherwise returns the time of its turn
    /// (monotonic).
    fn write_down(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        (id, update): (ServiceId, u64),
        (finding, message): (Finding, String),
        wait: Duration,
        former: &Updating,
    ) -> Option<Duration> {
        if known.desired.is_demoted() {
            // The other nodes ignore findings of a demoted node.
            return None;
        }
        let now = known.clock.now.monotonic;
        let key = (id, update, finding);
        let since = former.seen.get(&key).copied().unwrap_or(now);
        self.seen.insert(key, since);
        let due = since.saturating_add(wait);
        if due > now {
            return Some(due);
        }
        let service = known.desired.catalog.services().get(&id);
        let name = service.map(|service| service.spec.name.as_str());
        tracing::info!(service = name, state = ?finding, %message, "service update changed state");
        // Record it again only if it does not reach the disk in time.
        self.seen.insert(key, now.saturating_add(WRITTEN));
        let found = UpdateFinding { message };
        let key = finding_key(id, update, finding);
        out.record_fact(&known.desired, key, json(&found));
        None
    }

    /// Slots in which this node may replace a healthy task of an older spec. `None`: all slots.
    pub(super) fn open_slots(
        &self,
        desired: &Desired,
        service: &ServiceId,
    ) -> Option<BTreeSet<Slot>> {
        if desired.is_paused(&desired.me()) {
            return Some(BTreeSet::new());
        }
        self.open(service).cloned()
    }

    /// Slots that keep the previous spec, because the update is paused and has not reached them. The slots that the
    /// update has added have no previous spec to keep. They get the new one, as on Swarm.
    pub(super) fn slots_behind(&self, desired: &Desired, service: &ServiceId) -> BTreeSet<Slot> {
        let known = desired.catalog.services().get(service);
        let stage = known.and_then(Service::unfinished);
        let progress = self.progress.get(service);
        let Some(progress) = progress.filter(|_| {
            stage == Some(Stage::Paused)
                || (stage == Some(Stage::Updating) && desired.catalog.per_zone().contains(service))
        }) else {
            return BTreeSet::new();
        };
        let previous = known.and_then(|service| service.previous.as_ref());
        let slots_before = previous.map_or(u64::MAX, |previous| previous.spec.mode.slots());
        let is_added = |slot: &Slot| matches!(slot, Slot::Number(number) if *number > slots_before);
        let behind = progress.behind.iter().copied();
        behind.filter(|slot| !is_added(slot)).collect()
    }
}

/// Services that have no update in progress, but of which this node still runs tasks with another spec. This
/// happens if the update ended while this node was cut off. This node's slots are still updated in batches.
fn left_behind(desired: &Desired, tasks: &Tasks) -> BTreeSet<ServiceId> {
    let services = desired.catalog.services();
    let is_left = |task: &&LocalTask| {
        let service = services.get(&task.report.service);
        service.is_some_and(|service| {
            let is_job = service.spec.mode.is_job();
            !is_job && service.unfinished().is_none() && task.report.template != service.template
        })
    };
    let tasks = tasks.own.live();
    let left = tasks.filter(|task| !task.is_stopping()).filter(is_left);
    left.map(|task| task.report.service).collect()
}

/// The known tasks of these services, by slot.
fn tasks_of(known: &Knowledge, services: &BTreeSet<ServiceId>) -> BTreeMap<ServiceId, SlotTasks> {
    let mut all: BTreeMap<ServiceId, SlotTasks> = BTreeMap::new();
    let mut newest: BTreeMap<SlotKey, (Duration, TaskId)> = BTreeMap::new();
    let mut note = |report: &TaskReport, since: Option<Duration>, holds: bool| {
        let Some(service) = known.desired.catalog.services().get(&report.service) else {
            return;
        };
        let slots = all.entry(report.service).or_default();
        let seen = slots.entry(report.slot).or_default();
        // Tasks of a dead node don't count here.
        let age = (report.created_at, report.id);
        let key = (report.service, report.slot);
        if holds && newest.get(&key).is_none_or(|other| *other < age) {
            newest.insert(key, age);
            let is_of_a_number = matches!(report.slot, Slot::Number(_));
            seen.is_between = is_of_a_number && report.template != service.template;
        }
        let is_wanted = report.desired < TaskState::Shutdown;
        if holds && is_wanted && report.state == TaskState::Running {
            seen.runs = true;
            if report.template == service.template {
                // If two copies run, the older one counts.
                let earlier = seen.updated_since.into_iter().chain(since);
                seen.updated_since = earlier.min();
            }
        }
        let previous = service.previous.as_ref();
        let is_previous = previous.is_some_and(|one| one.template == report.template);
        seen.ran_before |= is_previous && has_started(report);
        if report.update == service.update && report.template == service.template {
            seen.is_touched = true;
            seen.has_started |= has_started(report);
            if has_failed(report, service.update_config().monitor()) {
                if holds || !tries_again(service) {
                    seen.failed = Some(seen.failed.map_or(report.id, |id| id.min(report.id)));
                } else {
                    mark!("failure-on-a-dead-node");
                }
            }
        }
    };
    for task in known.tasks.own.all() {
        if services.contains(&task.report.service) {
            note(&task.report, task.running_since, true);
        }
    }
    for (node, reports) in &known.tasks.reports {
        let holds = known.holds(node, reports);
        for task in reports.tasks.iter() {
            if services.contains(&task.service) {
                note(task, reports.running_since(task), holds);
            }
        }
    }
    all
}

/// Whether an update goes on after a failure, and the slot always gets another task. If the failed task's node has died, the slot
/// must then wait for its turn again, because another node may still run its old task.
fn tries_again(service: &Service) -> bool {
    let policy = service.spec.restart_policy();
    service.update_config().failure_action == FailureAction::Continue
        && Outcome::Completed.is_followed(policy.condition)
        && policy.max_attempts.unwrap_or(0) == 0
}

/// Whether this node is the first living manager in the order for this service. The order differs by service.
pub(super) fn is_first_manager_for(desired: &Desired, nodes: &Nodes, service: ServiceId) -> bool {
    let rank =
        |node: &NodeId| placement::score(service, Slot::Node(*node), *node, Weight::default());
    let own = rank(&desired.me());
    let mut living = desired
        .promoted()
        .filter(|node| nodes.presence.is_alive(node));
    living.all(|node| rank(&node) <= own)
}

fn slots_seen(
    knowledge: &Knowledge,
    service: ServiceId,
    tasks: &SlotTasks,
) -> Vec<(Slot, SlotSeen)> {
    let (desired, nodes, placing) = (&knowledge.desired, &knowledge.nodes, &knowledge.placing);
    let Some(known) = desired.catalog.services().get(&service) else {
        return Vec::new();
    };
    let owners = &placing.slots;
    let is_global = known.spec.mode.is_global();
    // All members, dead or alive. Otherwise nodes that disagree about that would form different batches.
    let planned: Vec<Slot> = match is_global {
        true if known.spec.is_per_zone() => desired
            .neighbours()
            .iter()
            .copied()
            .map(Slot::Node)
            .collect(),
        true => desired
            .catalog
            .roster()
            .keys()
            .copied()
            .map(Slot::Node)
            .collect(),
        false => (1..=known.spec.mode.slots()).map(Slot::Number).collect(),
    };
    let see = |slot: Slot| {
        let mut seen = tasks.get(&slot).cloned().unwrap_or_default();
        let owner = owners.get(&(service, slot));
        // A numbered slot that the plan lacks will get an owner. So may a living node's slot, if a plan is being made.
        seen.has_owner = match owner {
            // A paused node keeps its tasks, so its slot must not delay the update.
            Some(Some(owner)) if seen.runs && desired.is_paused(owner) => {
                seen.updated_since.is_some()
            }
            Some(Some(owner)) if nodes.presence.unreachable_since(owner).is_some() => false,
            Some(owner) => owner.is_some(),
            None => match slot {
                Slot::Node(node) => {
                    let is_coming = placing.in_flight.is_some()
                        && seen.is_touched
                        && knowledge.is_eligible(&node);
                    mark!("update-meets-a-returned-node", is_coming && !seen.runs);
                    is_coming
                }
                Slot::Number(_) => true,
            },
        };
        // The old task has stopped because its node is drained, and no other node will start its successor.
        seen.is_between &= seen.has_owner || !waits_for_data(desired, placing, known, slot);
        (slot, seen)
    };
    planned.into_iter().map(see).collect()
}

/// Whether a slot without an owner waits until the node with its data takes tasks again.
fn waits_for_data(desired: &Desired, placing: &Placing, service: &Service, slot: Slot) -> bool {
    let home = desired.catalog.home(&(service.record.id, slot));
    let node = home.and_then(|home| home.node.parse::<NodeId>().ok());
    let is_away = node.is_some_and(|node| {
        let known = placing.input.nodes.get(&node);
        known.is_none_or(|node| node.availability != Availability::Active)
    });
    is_away && service.spec.data_policy() == DataPolicy::Home
}

/// The state of a service's tasks, by slot.
type SlotTasks = BTreeMap<Slot, SlotSeen>;

/// Whether the program of a task was started, as far as this node knows.
fn has_started(report: &TaskReport) -> bool {
    let has_begun = matches!(report.state, TaskState::Starting | TaskState::Running);
    has_begun || report.ran_at.is_some() || report.exit_code.is_some()
}

fn success(stage: Stage) -> Option<(Finding, String)> {
    match stage {
        Stage::Updating => Some((Finding::Completed, "update completed".to_owned())),
        Stage::RollbackStarted => {
            Some((Finding::RollbackCompleted, "rollback completed".to_owned()))
        }
        _ => None,
    }
}

/// The finding after too many failures. The messages are the same as Swarm's.
fn failure(
    stage: Stage,
    action: FailureAction,
    has_previous: bool,
    task: TaskId,
) -> Option<(Finding, String)> {
    let (finding, what) = match (stage, action) {
        (_, FailureAction::Continue) => return None,
        (Stage::Updating, FailureAction::Rollback) if has_previous => {
            (Finding::RolledBack, "update rolled back")
        }
        (Stage::Updating, _) => (Finding::Paused, "update paused"),
        // A failed rollback is not rolled back again.
        (Stage::RollbackStarted, _) => (Finding::RollbackPaused, "rollback paused"),
        _ => return None,
    };
    let message = format!("{what} due to failure or early termination of task {task}");
    Some((finding, message))
}
