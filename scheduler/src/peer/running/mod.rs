//! This node's tasks: carries out what `reconcile` decides.
//!
//! [`Running`] reads the plan and the reports of other nodes. It starts tasks (`starting.rs`) and stops them, prepares
//! those that have to wait for others to stop (`preparing.rs`), handles what the runtimes report (`changes.rs`), and
//! follows the updates of services (`updating.rs`). It also records the homes of volumes (`homes.rs`) and the finished
//! runs of jobs (`jobs.rs`). Tasks of singletons also need a lease (`singletons.rs`). If a slot leaves this node on
//! purpose, its data moves along (`moves.rs`). `copying/` keeps copies of the data on other nodes, and `mirroring/` replicas.
//!
//! It never chooses a node for a slot, and starts nothing before this node has settled.

mod adopting;
mod catching_up;
mod changes;
mod copying;
mod devices;
pub(super) mod files;
mod first_data;
mod freezing;
mod generic;
mod homes;
mod jobs;
mod joined;
mod measuring;
mod mirroring;
mod missing;
mod moved_tasks;
mod moves;
mod one_move;
mod preparing;
mod questions;
mod setbacks;
mod singletons;
mod start_order;
mod starting;
mod stop_order;
mod turns;
mod updating;
mod wishes;
mod zones;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

pub(super) use copying::Copying;
use moves::Moves;
use questions::{has_data_of, is_removed, may_decide, outranks_me};
use singletons::Singleton;
use updating::Updating;

use super::outbox::publishing;
use crate::{
    payload::JobRecord,
    peer::{
        Effect, Knowledge, Outbox,
        knowledge::{Clock, Desired},
    },
    placement::AllSlots,
    reconcile::{
        Action, Held, HoldDowns, LocalTask, Restarts, Situation, SlotKey, Wanted, Yields, reconcile,
    },
    spec::{Availability, ServiceSpec},
    task::{ServiceId, TaskId, TaskState},
};

/// The minimum time between two decisions. Changes in between are handled together.
const PACE: Duration = Duration::from_millis(20);

/// This node's tasks, and the state that decisions about them need.
#[derive(Debug)]
pub(crate) struct Running {
    /// The updates of services that this node follows.
    updating: Updating,
    /// The spec with which each of this node's tasks was started.
    specs: BTreeMap<TaskId, Arc<ServiceSpec>>,
    singletons: BTreeMap<TaskId, Singleton>,
    /// A cache of the slots that the plan gives to this node.
    owned: Vec<SlotKey>,
    /// The slots of the plan from which `owned` was taken.
    owned_based_on: AllSlots,
    restarts: Restarts,
    measuring: measuring::Measuring,
    hold_downs: HoldDowns,
    yields: Yields,
    stop_order: stop_order::StopOrder,
    drained_since: Option<Duration>,
    /// The epoch of each slot's home on this node, while a task with its data runs.
    home_epochs: BTreeMap<SlotKey, u64>,
    /// Tasks with local data that have started. Ended ones are forgotten when the slot's home is recorded.
    housed: BTreeSet<TaskId>,
    /// Adopted tasks whose home an earlier run of the agent may not have recorded. They are checked once.
    adopted: BTreeSet<TaskId>,
    /// Slots whose home this node is claiming back. Their tasks are not stopped.
    claimed: BTreeSet<SlotKey>,
    pub(super) moves: Moves,
    pub(super) copying: Copying,
    pub(super) mirroring: mirroring::Mirroring,
    /// Job runs that this node has finished, by service and the write that asked for the run.
    runs: BTreeMap<(ServiceId, u64), JobRecord>,
    /// Adopted tasks of jobs, the oldest first. Until its first sync, this node may not know their jobs.
    adopted_runs: Vec<TaskId>,
    /// The services that wait for others, and that this node has seen run since it started, each with its newest template.
    have_run: BTreeMap<ServiceId, u64>,
    /// Tasks that wait for something they need, and since when (monotonic).
    waiting: BTreeMap<TaskId, Duration>,
    /// The revision of the knowledge on which the last decisions are based. `None`: this node has to decide again.
    based_on: Option<u64>,
    /// The earliest time of the next decisions (monotonic).
    next_look: Duration,
    look_again_at: Option<Duration>,
}

impl Running {
    pub(crate) fn new(hold_down: Duration) -> Self {
        Self {
            updating: Updating::default(),
            specs: BTreeMap::new(),
            singletons: BTreeMap::new(),
            owned: Vec::new(),
            owned_based_on: AllSlots::default(),
            restarts: Restarts::default(),
            measuring: measuring::Measuring::default(),
            hold_downs: HoldDowns::new(hold_down),
            yields: Yields::new(hold_down),
            stop_order: stop_order::StopOrder::default(),
            drained_since: None,
            home_epochs: BTreeMap::new(),
            housed: BTreeSet::new(),
            adopted: BTreeSet::new(),
            claimed: BTreeSet::new(),
            moves: Moves::default(),
            copying: Copying::default(),
            mirroring: mirroring::Mirroring::default(),
            runs: BTreeMap::new(),
            adopted_runs: Vec::new(),
            have_run: BTreeMap::new(),
            waiting: BTreeMap::new(),
            based_on: None,
            next_look: Duration::ZERO,
            look_again_at: None,
        }
    }

    /// Starts tasks that are due, withdraws expired refusals, and reconciles if anything has changed.
    pub(crate) fn poll(&mut self, known: &mut Knowledge, out: &mut Outbox) {
        let now = known.clock.now.monotonic;
        self.start_due_tasks(known, out);
        changes::withdraw_refusals(known, out);
        if self.look_again_at.is_some_and(|at| at <= now) {
            self.based_on = None;
        }
        let revision = Some(known.revision_for_tasks());
        if self.based_on == revision || now < self.next_look || !may_decide(known) {
            return;
        }
        self.based_on = revision;
        self.next_look = now.saturating_add(PACE);
        self.note_drain(&known.desired, &known.clock);
        self.record_adopted_homes(known, out);
        self.claim_homes(known, out);
        homes::record_homes_of_demoted(known, out);
        self.note_adopted_runs(known, out);
        self.write_runs(&known.desired, out);
        self.updating.look_at_updates(known, out);
        let uplinks = &mut known.nodes.uplinks;
        uplinks.is_stale |= uplinks.turns != self.updating.turns;
        uplinks.turns.clone_from(&self.updating.turns);
        self.note_services_that_run(known);
        self.stop_tasks_without_devices(known, out);
        self.stop_tasks_without_namespaces(known, out);
        self.stop_misplaced_first_tasks(known, out);
        self.poll_data(known, out);
        let decision = self.decide(known);
        let again = decision
            .look_again_at
            .into_iter()
            .chain(self.updating.look_again_at())
            .chain(self.copying.look_again_at())
            .chain(self.mirroring.look_again_at(now))
            .chain(jobs::next_run_at(known))
            .chain(self.moves.look_again_at(now));
        self.look_again_at = again.min();
        self.yields.note(&decision.yielding, now);
        for action in decision.actions {
            self.act(known, out, action);
        }
        self.stop_due_tasks(known, out);
        self.tidy(known, out);
    }

    pub(crate) fn next_deadline(&self, known: &Knowledge) -> Option<Duration> {
        let start = known
            .tasks
            .own
            .live()
            .filter_map(|task| task.starts_at)
            .min();
        let refusal = known.tasks.refusals.values().map(|(_, until)| *until).min();
        let look = match self.based_on == Some(known.revision_for_tasks()) {
            true => self.look_again_at,
            false => Some(self.next_look),
        };
        let look = look.filter(|_| may_decide(known));
        [start, refusal, look].into_iter().flatten().min()
    }

    fn note_drain(&mut self, desired: &Desired, clock: &Clock) {
        let own = desired.catalog.roster().get(&desired.me());
        let is_drained = own.is_some_and(|node| node.spec.availability == Availability::Drain);
        self.drained_since = match (is_drained, self.drained_since) {
            (false, _) => None,
            (true, since) => since.or(Some(clock.now.monotonic)),
        };
    }

    fn decide(&mut self, known: &mut Knowledge) -> crate::reconcile::Decision {
        let services: BTreeMap<ServiceId, Wanted> = known
            .desired
            .catalog
            .services()
            .iter()
            .map(|(id, one)| {
                (
                    *id,
                    Wanted {
                        spec: one.spec.clone(),
                        template: one.template,
                        previous: one
                            .previous
                            .as_ref()
                            .map(|previous| (previous.spec.clone(), previous.template)),
                        open: self.updating.open_slots(&known.desired, id),
                        behind: self.updating.slots_behind(&known.desired, id),
                        order: one.update_order(),
                        job: one.job.clone(),
                        due: self.due(known, one),
                    },
                )
            })
            .collect();
        let me = known.me();
        let owners = self.owners(known);
        let running = known.tasks.own.live().map(LocalTask::slot_key);
        let concerning = BTreeSet::from_iter(owners.keys().copied().chain(running));
        known.tasks.watch(&concerning);
        let elsewhere = known.elsewhere(&concerning);
        let mut awaited = known.awaited();
        awaited.extend(zones::awaited(known, owners.keys()));
        let mut decision = reconcile(&Situation {
            now: known.clock.now.monotonic,
            me,
            is_paused: known.desired.is_paused(&me),
            drained_since: self.drained_since,
            leaves_at: known
                .life
                .stopping
                .as_ref()
                .and_then(|stopping| stopping.leaves_at),
            alone: known.contact.alone,
            starts_from: known.starts_from(),
            awaited: &awaited,
            slots: &owners,
            services: &services,
            lacks_engine: known.placing.lacks_engine,
            planned: &|service| known.placing.plan.services.contains_key(service),
            is_removed: &|service, name| is_removed(&known.desired, &known.life, service, name),
            local: &known.tasks.own,
            elsewhere: &elsewhere,
            restarts: &self.restarts,
            hold_downs: &self.hold_downs,
            yields: &self.yields,
            has_data_of: &|slot| has_data_of(&known.desired, slot),
            outranks_me: &|slot, other| outranks_me(&known.tasks, &known.placing, slot, other),
            is_confirmed: &|slot, other| known.is_confirmed_to_run(slot, other),
        });
        let settles_at = known.next_settling(&concerning);
        decision.look_again_at = [decision.look_again_at, settles_at]
            .into_iter()
            .flatten()
            .min();
        decision
    }

    fn act(&mut self, known: &mut Knowledge, out: &mut Outbox, action: Action) {
        let now = known.clock.now.monotonic;
        match action {
            Action::Hold { slot } => {
                tracing::debug!(service = %slot.0, slot = %slot.1, "waiting before taking over a slot");
                self.hold_downs.begin(slot, now);
                let again = self.hold_downs.over_at(&slot);
                let look = [self.look_again_at, again].into_iter().flatten().min();
                self.look_again_at = look;
            }
            Action::Stop { task, why } => {
                let slot = known.tasks.own.get(&task).map(LocalTask::slot_key);
                if slot.is_none_or(|slot| !self.claimed.contains(&slot)) {
                    self.stop_in_order(known, out, task, why);
                }
            }
            Action::Start { slot, .. }
                if self.is_frozen(&slot) || known.desired.withholds_tasks(slot.0) => {}
            Action::Start {
                slot,
                takes_over: true,
                ..
            } if stays_halted(known, &slot) => {}
            Action::Start {
                slot,
                at,
                takes_over,
                is_held,
            } => {
                if takes_over {
                    tracing::debug!(service = %slot.0, slot = %slot.1, "taking over a slot");
                    self.hold_downs.taken_over(slot, now);
                }
                let held = match is_held {
                    true => Held::Unready,
                    false => Held::No,
                };
                self.create_task(known, out, slot, at, held);
            }
            Action::Release { task } => self.release_task(known, out, task),
        }
    }

    pub(crate) fn stop_task(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        id: TaskId,
        why: &'static str,
    ) {
        let wall = known.clock.now.wall;
        let Some(task) = known.tasks.own.get_mut(&id) else {
            return;
        };
        if task.is_stopping() {
            return;
        }
        tracing::info!(task = %id, service = %task.report.service_name, why, "stopping a task");
        task.report.desired = TaskState::Shutdown;
        why.clone_into(&mut task.report.message);
        let held = std::mem::take(&mut task.held);
        let is_with_runtime = task.starts_at.take().is_none()
            && !matches!(held, Held::Ready { .. } | Held::Returning);
        if held != Held::No || !is_with_runtime {
            task.advance(TaskState::Shutdown, why, wall);
        }
        if is_with_runtime {
            out.effects.push_back(Effect::Stop(id));
        }
        publishing::own_tasks_changed(known, out);
    }

    /// Drops old tasks, and state of slots that no longer exist.
    fn tidy(&mut self, known: &mut Knowledge, out: &mut Outbox) {
        let services = known.desired.catalog.services();
        // Before the first sync, a service may only be missing because this node has not received it yet.
        let may_miss = !known.life.has_synced && known.desired.catalog.roster().len() > 1;
        let superseded = self.superseded_failures(known);
        let reports = known.tasks.own.all().map(|task| &task.report);
        let missed = BTreeSet::from_iter(
            reports
                .filter(|one| {
                    may_miss
                        && !is_removed(&known.desired, &known.life, &one.service, &one.service_name)
                })
                .map(|one| one.service),
        );
        let exists = |slot: &SlotKey| {
            (services.contains_key(&slot.0) || missed.contains(&slot.0))
                && !superseded.contains(slot)
        };
        let history = known.desired.catalog.cluster_spec().task_history();
        for id in known.tasks.own.take_forgotten(history, exists) {
            self.specs.remove(&id);
            self.waiting.remove(&id);
            out.effects.push_back(Effect::Remove(id));
            publishing::tell_own_tasks(known, out);
        }
        let (slots, me) = (&known.placing.slots, known.me());
        let now = known.clock.now.monotonic;
        let (services, plan) = (known.desired.catalog.services(), &known.placing.plan);
        let is_unplanned =
            |slot: &SlotKey| services.contains_key(&slot.0) && !plan.services.contains_key(&slot.0);
        self.restarts.tidy(|slot| {
            (slots.contains_key(slot) || is_unplanned(slot)) && !superseded.contains(slot)
        });
        self.hold_downs
            .tidy(now, |slot| slots.get(slot) == Some(&Some(me)));
        let before = known.tasks.refusals.len();
        known
            .tasks
            .refusals
            .retain(|slot, _| slots.contains_key(slot));
        if known.tasks.refusals.len() != before {
            publishing::refusals_changed(&mut known.revisions, out);
        }
    }
}

/// Whether another node can keep the stopped container of a slot. A takeover would start the service.
fn stays_halted(known: &Knowledge, slot: &SlotKey) -> bool {
    start_order::tasks_of(known, slot.0).any(|task| task.slot == slot.1 && task.is_halted())
        && !has_data_of(&known.desired, slot)
        && known
            .elsewhere(&[*slot].into())
            .values()
            .flatten()
            .all(|other| !other.must_move)
}

#[cfg(test)]
mod tests;
