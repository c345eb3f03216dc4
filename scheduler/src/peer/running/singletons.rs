//! The tasks that run only while this node has a lease: those of singletons, and those whose volumes other nodes would
//! restore (`copying/`).
//!
//! `peer/leases/` gets the leases that the tasks here need. The task's fence, a part of the runtime, ends the task
//! before its lease ends, even if the agent is dead. This file tells the fence each renewal. If a renewal fails, it
//! stops the task earlier, so that the task has time to end properly. A task with data is frozen instead (`freezing.rs`).

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{
    Running,
    catching_up::LeaseGap,
    freezing::{Fate, Freezing},
    missing::Missing,
};
use crate::{
    lease::{GRACE_MAX, Hold, Voters, length},
    marks::mark,
    peer::{
        Effect, Knowledge, Outbox,
        knowledge::{Leased, leased::lease_of},
        orders::volume::{assessment::Assessment, copies::outwaits_removal, group::Group},
    },
    reconcile::{LocalTask, SlotKey},
    recovery::Step,
    spec::ServiceSpec,
    task::{ServiceId, Slot, TaskId},
};

/// After its grace period, a task may take this much longer to stop. One with a mirror is left to its fence at once,
/// because a replica may be waiting for its lease.
const STOP_MARGIN: Duration = Duration::from_secs(60);

/// Slots, each with the key of its lease.
type Companions = BTreeMap<SlotKey, ServiceId>;

/// A task of a singleton that has not ended.
#[derive(Clone, Debug)]
pub(super) struct Singleton {
    lease: ServiceId,
    /// The leases of the other slots that write to the task's volumes. The task needs these, too. Otherwise, each of two
    /// nodes could run one of the slots.
    companions: Companions,
    /// Whether it must not run beside another task with the same lease on this node.
    runs_alone: bool,
    /// Whether an earlier run of the agent has started it.
    is_adopted: bool,
    /// Until when its fence lets it run, as far as this run of the agent has told the fence (since boot).
    until: Option<Duration>,
    /// For an adopted task with data: until when an earlier run may have let it run.
    inherited_until: Option<Duration>,
    gap: LeaseGap,
    /// `None`: it is killed when its lease ends.
    freezing: Option<Freezing>,
    /// How long it may take to stop.
    grace: Duration,
    /// Since when it has been stopping (since boot).
    stopping_since: Option<Duration>,
    /// Whether it runs in a container.
    is_container: bool,
    /// Whether only its fence can end it: when it should have stopped, its container engine did not answer.
    is_left_to_fence: bool,
}

impl Singleton {
    /// The task's lease, which ends with the first of its companions. `None`: one of them does not last long enough.
    fn hold(&self, leased: &Leased, now: Duration) -> Option<Hold> {
        let mut hold = leased.with_grace(&self.lease, now)?;
        for companion in self.companions.values() {
            hold.until = hold.until.min(leased.with_grace(companion, now)?.until);
        }
        Some(hold)
    }

    /// The numbers of its leases, if they all last long enough.
    fn numbers(&self, leased: &Leased, now: Duration) -> Option<Vec<u64>> {
        let keys = [&self.lease].into_iter().chain(self.companions.values());
        keys.map(|key| Some(leased.lasting(key, now)?.number))
            .collect()
    }

    /// A slot whose data has gone to another node without that of the task needs its lease there.
    fn drop_departed(&mut self, known: &Knowledge, own: &SlotKey) {
        let home = |slot: &SlotKey| known.desired.catalog.home(slot).map(|home| &home.node);
        self.companions.retain(|slot, _| {
            let homes = home(own).zip(home(slot));
            homes.is_none_or(|(own, other)| own == other || *own != known.me().to_string())
        });
    }

    fn may_thaw(&self) -> bool {
        self.freezing.as_ref().is_some_and(|one| one.may_thaw)
    }

    /// Tells the fence about a renewal. Returns why the task must stop, if it must.
    fn renew(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        task: &LocalTask,
        spec: &ServiceSpec,
    ) -> Option<&'static str> {
        let (now, could_thaw) = (known.clock.now.boot, self.may_thaw());
        let mut until = self.hold(&known.leased, now).map(|hold| hold.until);
        let (numbers, is_fenced) = (self.numbers(&known.leased, now), self.is_fenced(now));
        match &mut self.freezing {
            // The fence kills it.
            Some(_) if task.is_stopping() && is_fenced => return None,
            Some(freezing) => match freezing.fate(known, (task.slot_key(), spec), numbers) {
                Fate::Replaced => return Some("a restore has replaced its data"),
                Fate::Waits if is_fenced => until = freezing.thawed_too_early(known),
                Fate::Waits | Fate::Runs => {}
            },
            // The fence of an adopted task knows how long the lease of the last run lasts.
            None if until.is_none() && self.until.is_some() => {
                return Some("this node can't renew the service's lease");
            }
            None => {}
        }
        if let Some(until) = until
            && (self.until < Some(until) || (self.may_thaw() && !could_thaw))
        {
            self.until = self.until.max(Some(until));
            out.effects.push_back(Effect::Extend {
                task: task.report.id,
                until,
            });
        }
        None
    }

    /// When its fence acts at the latest (since boot).
    fn ends_at(&self) -> Option<Duration> {
        self.until.max(self.inherited_until)
    }

    /// Whether a task should have stopped long ago, or can't be stopped. Then its end may never be reported.
    fn is_stuck(&mut self, task: &LocalTask, now: Duration, has_lost_engine: bool) -> bool {
        if !task.is_stopping() {
            return false;
        }
        let since = *self.stopping_since.get_or_insert(now);
        let is_late = now >= since.saturating_add(self.grace);
        self.is_left_to_fence |= has_lost_engine && self.is_container;
        is_late || self.is_left_to_fence
    }

    /// Whether its fence has ended or frozen it by now (since boot).
    pub(super) fn is_fenced(&self, now: Duration) -> bool {
        self.ends_at().is_some_and(|until| until <= now)
    }

    /// Whether a stuck task has had its time, so that its lease need not be renewed any more. `longest`: how long a
    /// lease lasts at most.
    fn has_had_its_time(&mut self, now: Duration, longest: Duration) -> bool {
        self.until.get_or_insert(now.saturating_add(longest));
        self.is_left_to_fence || self.is_fenced(now)
    }
}

impl Running {
    /// Whether each task that needs a lease, and that this run of the agent has started, has a fence.
    pub(crate) fn are_fenced(&self, known: &Knowledge) -> bool {
        let mut unfenced = self
            .singletons
            .iter()
            .filter(|(_, one)| !one.is_adopted && one.until.is_none());
        unfenced.all(|(id, _)| {
            known
                .tasks
                .own
                .get(id)
                .is_none_or(|task| task.report.ran_at.is_none())
        })
    }

    /// Whether the last renewal of a task also ends a freeze.
    pub(crate) fn may_thaw(&self, task: TaskId) -> bool {
        self.singletons.get(&task).is_some_and(Singleton::may_thaw)
    }

    /// Remembers a task if it needs a lease.
    pub(super) fn note_singleton(
        &mut self,
        task: TaskId,
        slot: Slot,
        spec: &ServiceSpec,
        is_adopted: bool,
    ) {
        if let Some(lease) = lease_of(spec, slot) {
            let singleton = Singleton {
                lease,
                companions: Companions::new(),
                runs_alone: spec.is_singleton(),
                is_adopted,
                until: None,
                inherited_until: None,
                gap: LeaseGap::default(),
                freezing: spec.freezes_without_lease().then(Freezing::default),
                grace: spec
                    .container()
                    .stop_grace()
                    .saturating_add(spec.mirror().map_or(STOP_MARGIN, |_| Duration::ZERO)),
                stopping_since: None,
                is_container: !spec.container().is_process(),
                is_left_to_fence: false,
            };
            self.singletons.insert(task, singleton);
        }
    }

    /// The lease with which a task can start now. `None`: it needs none.
    pub(super) fn lease_for(
        &mut self,
        known: &Knowledge,
        id: TaskId,
    ) -> Result<Option<Hold>, Missing> {
        let Some(key) = self.singletons.get(&id).map(|one| one.lease) else {
            return Ok(None);
        };
        // The lease only keeps other nodes from running the service. If the service was removed and created again, its
        // earlier task may still be stopping here.
        let mut others = self.singletons.iter().filter(|(other, _)| **other != id);
        let is_running = |id: &TaskId| known.tasks.own.get(id).is_some_and(is_with_runtime);
        if others.any(|(other, one)| one.lease == key && one.runs_alone && is_running(other)) {
            let words = "preparing; waits until the service's earlier task has ended";
            return Err(Missing::anywhere(words.to_owned()));
        }
        if let Some(words) = known.waits_for_unprotected(id) {
            return Err(Missing::anywhere(format!("preparing; {words}")));
        }
        let companions = self.companions_of(known, id)?;
        let Some(singleton) = self.singletons.get_mut(&id) else {
            return Ok(None);
        };
        singleton.companions = companions;
        let Some(hold) = singleton.hold(&known.leased, known.clock.now.boot) else {
            singleton.gap.extend(known, false);
            if let Some(advice) = advice_if_alone(known, id) {
                return Err(Missing::anywhere(format!("preparing; {advice}")));
            }
            let mut keys = [key]
                .into_iter()
                .chain(singleton.companions.values().copied());
            let lack = keys.find_map(|key| known.leased.lacks.get(&key));
            let waits = || Missing::anywhere("preparing; waits for the service's lease".to_owned());
            return Err(lack.map_or_else(waits, |lack| match lack.is_here_only {
                true => Missing::here(lack.words.clone()),
                false => Missing::anywhere(lack.words.clone()),
            }));
        };
        if self
            .specs
            .get(&id)
            .is_some_and(|spec| singleton.gap.needs_sync(known, spec))
        {
            mark!("returned-home-waits-for-a-sync");
            return Err(Missing::anywhere(
                "preparing; checks that no other node has restored its data".to_owned(),
            ));
        }
        if singleton.freezing.is_some() {
            singleton.freezing = singleton
                .numbers(&known.leased, known.clock.now.boot)
                .map(Freezing::starting);
        }
        singleton.until = Some(hold.until);
        Ok(Some(hold))
    }

    /// The leases of the slots that write to the same volumes as a task. Fails if another node has restored the volumes
    /// while the task waited.
    fn companions_of(&self, known: &Knowledge, id: TaskId) -> Result<Companions, Missing> {
        let gets_copies = self
            .specs
            .get(&id)
            .is_some_and(|spec| spec.copies().is_some());
        let task = known.tasks.own.get(&id).filter(|_| gets_copies);
        let Some(group) = task.and_then(|task| Group::of(&known.desired, &task.slot_key()).ok())
        else {
            return Ok(Companions::new());
        };
        if group.from != known.me() {
            // The data was on a node that was removed, and has never had a copy.
            let mut slots = group.slots.iter();
            if known.desired.catalog.member(&group.from).is_none()
                && !slots.any(|slot| outwaits_removal(&known.desired, slot))
            {
                return Ok(Companions::new());
            }
            let home = known.desired.name_for_people(&group.from);
            return Err(Missing::anywhere(format!(
                "preparing; waits because its data is on {home}"
            )));
        }
        let services = known.desired.catalog.services();
        let slots = group.slots.iter();
        Ok(slots
            .filter_map(|slot| Some((*slot, lease_of(&services.get(&slot.0)?.spec, slot.1)?)))
            .collect())
    }

    /// Says which leases the tasks need, tells the fences about renewed leases, and stops tasks whose lease ends soon.
    pub(crate) fn poll_singletons(&mut self, known: &mut Knowledge, out: &mut Outbox) {
        let restores = self
            .copying
            .leases()
            .chain(self.mirroring.leases())
            .map(|lease| (lease, false));
        let mut wanted: BTreeMap<ServiceId, bool> = restores.collect();
        if self.singletons.is_empty() && wanted.is_empty() && known.leased.wanted.is_empty() {
            return;
        }
        let (mut lapsing, mut frozen, mut unprotected) =
            (BTreeSet::new(), BTreeSet::new(), Vec::new());
        let now = known.clock.now.boot;
        let longest = known.leased.voters.as_ref().map(Voters::longest);
        let longest = longest.unwrap_or(length::MAX);
        let has_lost_engine = known.config.facts.has_lost_engine();
        self.singletons.retain(|id, singleton| {
            let task = known.tasks.own.get(id);
            let Some(task) = task.filter(|task| !task.report.state.is_terminal()) else {
                return false;
            };
            let Some(spec) = self.specs.get(id) else {
                return true;
            };
            if singleton.is_adopted && singleton.freezing.is_some() {
                let grace = || spec.mirror().map_or(GRACE_MAX, |_| Duration::ZERO);
                singleton
                    .inherited_until
                    .get_or_insert_with(|| now + longest + grace());
            }
            // A prepared task doesn't compete with the one that still runs on another node.
            if task.is_held() && !known.leased.held.contains_key(&singleton.lease) {
                return true;
            }
            // Nor does a task that waits for a mirror. If this node may mount it, the mirror asks for the leases.
            if !is_with_runtime(task) && self.mirroring.check(known, spec).is_err() {
                mark!("task-waits-for-its-mirror");
                return true;
            }
            // The fence hears of no further renewals, so it kills the task. But nobody knows whether that succeeds. So
            // the lease is not given back, and another node can get it only when it has ended.
            let is_stuck = singleton.is_stuck(task, now, has_lost_engine);
            if is_stuck && singleton.has_had_its_time(now, longest) {
                // A last copy may have renewed the lease beyond the task's end. Its restore need not wait for a further grace.
                if singleton.freezing.is_none() || !singleton.is_fenced(now) {
                    lapsing.insert(singleton.lease);
                    lapsing.extend(singleton.companions.values());
                }
                return true;
            }
            singleton.drop_departed(known, &task.slot_key());
            *wanted.entry(singleton.lease).or_default() |= singleton.is_adopted;
            for companion in singleton.companions.values() {
                wanted.entry(*companion).or_default();
            }
            if is_stuck || !is_with_runtime(task) {
                return true;
            }
            unprotected.extend(
                singleton
                    .renew(known, out, task, spec)
                    .map(|why| (*id, why)),
            );
            if singleton.freezing.is_some() && singleton.is_fenced(now) && !task.is_stopping() {
                frozen.insert(task.slot_key());
            }
            true
        });
        (known.leased.wanted, known.leased.lapsing) = (wanted, lapsing);
        if frozen != known.leased.frozen {
            tracing::warn!(
                tasks = frozen.len(),
                "the number of tasks that are frozen for lack of a lease has changed"
            );
            known.leased.frozen = frozen;
            known.revisions.own += 1;
        }
        for (id, why) in unprotected {
            self.stop_task(known, out, id, why);
        }
    }
}

/// What users can do if a task has its data on this node, but most voters are missing.
fn advice_if_alone(known: &Knowledge, id: TaskId) -> Option<String> {
    let slot = known.tasks.own.get(&id)?.slot_key();
    let spec = &known.desired.catalog.services().get(&slot.0)?.spec;
    let settings = spec.copies().filter(|_| !spec.is_per_zone())?;
    let group = Group::of(&known.desired, &slot).ok()?;
    let situation = Assessment::of(known, &(slot, group, settings)).situation;
    (situation.step() == Step::Alone).then(|| situation.words())
}

/// Whether a task runs, or may do so soon.
pub(super) fn is_with_runtime(task: &LocalTask) -> bool {
    let has_ended = task.report.state.is_terminal();
    task.starts_at.is_none() && !task.is_held() && !has_ended
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        lease::VoterId,
        peer::{
            knowledge::leased::lease_key,
            samples::{at, knowledge, ran_since},
        },
        task::TaskState,
    };

    const BOT: TaskId = TaskId(1);

    fn spec() -> ServiceSpec {
        let label = (ServiceSpec::SINGLETON_LABEL.to_owned(), "true".to_owned());
        ServiceSpec {
            name: "bot".into(),
            labels: [label].into(),
            ..ServiceSpec::default()
        }
    }

    /// A node that runs the singleton `bot`, whose task an earlier run of the agent has started.
    fn with_bot() -> (Running, Knowledge, Outbox) {
        let (mut known, out) = knowledge(1, &[1], at(100, 100));
        let voter = VoterId {
            node: known.me(),
            store: 1,
        };
        known.leased.voters = Some(Voters::founded_by(voter));
        known.tasks.own.insert(ran_since(BOT.0, 0));
        let mut running = Running::new(Duration::ZERO);
        running.note_singleton(BOT, Slot::Number(1), &spec(), true);
        running.specs.insert(BOT, spec().into());
        (running, known, out)
    }

    fn hold_until(known: &mut Knowledge, seconds: u64) {
        let until = Duration::from_secs(seconds);
        known.leased.held = [(lease_key("bot"), Hold { number: 7, until })].into();
    }

    /// The ends of the lease that the fences were told since the last call, and whether a task was stopped.
    fn told(running: &mut Running, known: &mut Knowledge, out: &mut Outbox) -> (Vec<u64>, bool) {
        running.poll_singletons(known, out);
        let effects: Vec<Effect> = out.effects.drain(..).collect();
        let ends = effects.iter().filter_map(|effect| match effect {
            Effect::Extend { until, .. } => Some(until.as_secs()),
            _ => None,
        });
        let has_stopped = effects
            .iter()
            .any(|effect| matches!(effect, Effect::Stop(BOT)));
        (ends.collect(), has_stopped)
    }

    #[test]
    fn a_renewed_lease_lets_the_task_go_on_and_one_that_ends_soon_stops_it() {
        let (mut running, mut known, mut out) = with_bot();
        let nothing = (Vec::new(), false);
        assert_eq!(told(&mut running, &mut known, &mut out), nothing);
        assert_eq!(known.leased.wanted, [(lease_key("bot"), true)].into());
        hold_until(&mut known, 107);
        assert_eq!(told(&mut running, &mut known, &mut out), (vec![107], false));
        assert_eq!(told(&mut running, &mut known, &mut out), nothing);
        known.clock.now = at(105, 105);
        assert_eq!(told(&mut running, &mut known, &mut out), (vec![], true));
    }

    #[test]
    fn a_task_starts_with_the_lease_and_after_the_services_earlier_task() {
        let (mut running, mut known, _) = with_bot();
        let mut next = ran_since(2, 0);
        next.starts_at = Some(Duration::ZERO);
        known.tasks.own.insert(next);
        running.note_singleton(TaskId(2), Slot::Number(1), &spec(), false);
        hold_until(&mut known, 200);
        let mut lease = |known: &Knowledge, id| running.lease_for(known, TaskId(id)).ok();
        assert_eq!(lease(&known, 2), None, "the earlier task still runs");
        known.tasks.own.get_mut(&BOT).unwrap().report.state = TaskState::Complete;
        let hold = lease(&known, 2).flatten().unwrap();
        assert_eq!(hold.number, 7);
        known.leased.held.clear();
        assert_eq!(lease(&known, 2), None);
        assert_eq!(lease(&known, 3), Some(None), "other tasks need no lease");
    }

    #[test]
    fn the_lease_of_a_task_that_never_stops_is_not_renewed() {
        let (mut running, mut known, mut out) = with_bot();
        known.tasks.own.get_mut(&BOT).unwrap().report.desired = TaskState::Shutdown;
        hold_until(&mut known, 107);
        assert_eq!(told(&mut running, &mut known, &mut out), (vec![107], false));
        assert!(!known.leased.wanted.is_empty());
        known.clock.now = at(200, 200);
        hold_until(&mut known, 207);
        let nothing = (Vec::new(), false);
        assert_eq!(told(&mut running, &mut known, &mut out), nothing);
        assert!(known.leased.wanted.is_empty());
        assert_eq!(known.leased.lapsing, [lease_key("bot")].into());
    }

    /// Seen by a user: a singleton started on another machine only three minutes after its engine had hung.
    #[test]
    fn the_lease_of_a_container_that_can_not_be_stopped_is_not_renewed() {
        for (image, lapses) in [("bot:1", true), ("", false)] {
            let (mut running, mut known, mut out) = with_bot();
            let mut spec = spec();
            spec.task_template.container_spec.image = image.into();
            running.note_singleton(BOT, Slot::Number(1), &spec, true);
            hold_until(&mut known, 107);
            known.config.facts.engine_trouble = "it does not answer".into();
            told(&mut running, &mut known, &mut out);
            assert!(known.leased.lapsing.is_empty(), "it runs");
            known.tasks.own.get_mut(&BOT).unwrap().report.desired = TaskState::Shutdown;
            told(&mut running, &mut known, &mut out);
            assert_eq!(known.leased.lapsing.len(), usize::from(lapses));
            // The engine answers again, but the fence may have killed the container by now.
            known.config.facts.engine_trouble.clear();
            told(&mut running, &mut known, &mut out);
            assert_eq!(known.leased.lapsing.len(), usize::from(lapses));
        }
    }
}
