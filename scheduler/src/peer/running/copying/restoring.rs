//! Restores the newest copy of volumes on this node, when the [rule for recovery](crate::recovery) says so.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::NodeId;

use super::{Jobs, keeping::Keeping, record_set_aside, record_trouble};
use crate::{
    marks::mark,
    payload::Restore,
    peer::{
        Knowledge, Outbox, Ticket,
        members::uplinks::SILENCE_MAX,
        orders::volume::{
            assessment::{Assessment, Available, LazyPlan, leases_of},
            copies,
            group::Group,
        },
        outbox::write_requests::{Takeover, WriteRequest},
    },
    reconcile::SlotKey,
    recovery::{Home, Step},
    spec::Copies,
    task::ServiceId,
    volume::{CopyFailure, SnapshotWork},
};

/// Each node that could run the slot waits this much longer than the one before it. If one fails, the next tries.
const TURN: Duration = Duration::from_secs(20);
/// After a failure, this node leaves the lease to the others for this long.
const AGAIN_AFTER: Duration = Duration::from_secs(60);
/// After a failure, a sick home keeps its tasks for this long. Each attempt stops them.
const SICK_HOME_AGAIN_AFTER: Duration = Duration::from_secs(300);
/// How often this node checks whether it has got the leases.
const PACE: Duration = Duration::from_millis(500);
/// After a restore, this node keeps the leases for this long, until its tasks need them. Otherwise the old home could
/// get them before it hears of the restore.
const HELD_FOR: Duration = Duration::from_secs(15);

/// The slots whose homes have failed.
#[derive(Debug, Default)]
pub(super) struct Restoring {
    slots: BTreeMap<SlotKey, Orphan>,
    /// The leases of finished restores, and until when this node keeps them (monotonic).
    held: BTreeMap<ServiceId, Duration>,
}

/// A slot whose home has failed.
#[derive(Debug)]
struct Orphan {
    group: Group,
    /// Since when a restore has been due (monotonic).
    due_since: Option<Duration>,
    /// This node does not try before this time (monotonic).
    not_before: Duration,
    /// The leases that this node needs now.
    leases: BTreeSet<ServiceId>,
    job: Option<(Ticket, Available)>,
    /// Snapshots whose restore has failed. The others are tried first.
    failed: BTreeSet<String>,
    /// The nodes whose turn has been before that of this one.
    ahead: BTreeSet<NodeId>,
}

impl Restoring {
    pub(super) fn leases(&self) -> impl Iterator<Item = ServiceId> + '_ {
        let wanted = self.slots.values().flat_map(|orphan| &orphan.leases);
        wanted.chain(self.held.keys()).copied()
    }

    pub(super) fn has_orphans(&self) -> bool {
        !self.slots.is_empty()
    }

    /// Whether this node is restoring the volumes of a slot, or is about to.
    pub(super) fn is_busy_with(&self, slot: &SlotKey) -> bool {
        let mut orphans = self.slots.values();
        orphans.any(|orphan| orphan.group.slots.contains(slot))
    }

    pub(super) fn poll(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        jobs: &mut Jobs,
        keeping: &Keeping,
        others: &[(SlotKey, Group, Copies)],
    ) {
        let now = known.clock.now.monotonic;
        let mut before = std::mem::take(&mut self.slots);
        let plan = LazyPlan::default();
        for copied @ (slot, group, _) in others {
            let assessment = Assessment::with(known, copied, &plan);
            if assessment.situation.home == Home::Healthy {
                continue;
            }
            if !assessment.situation.is_readable() {
                keeping.record_newest(known, out, group);
            }
            let is_same = before
                .get(slot)
                .is_some_and(|orphan| orphan.group == *group);
            let orphan = is_same.then(|| before.remove(slot)).flatten();
            let mut orphan = orphan.unwrap_or_else(|| Orphan::new(group.clone(), now));
            if orphan.advance(known, out, jobs, slot, &assessment) {
                let leases = orphan.leases.iter();
                self.held
                    .extend(leases.map(|lease| (*lease, now + HELD_FOR)));
            }
            self.slots.insert(*slot, orphan);
        }
        for (slot, orphan) in before {
            orphan
                .job
                .into_iter()
                .for_each(|(ticket, _)| jobs.cancel(out, ticket));
            record_trouble(&known.desired, out, &slot, None);
        }
        self.held.retain(|_, until| !jobs.is_due(*until, now));
    }
}

impl Orphan {
    const fn new(group: Group, now: Duration) -> Self {
        Self {
            group,
            due_since: None,
            not_before: now,
            leases: BTreeSet::new(),
            job: None,
            failed: BTreeSet::new(),
            ahead: BTreeSet::new(),
        }
    }

    /// Takes the next steps. Returns whether the restore has just ended well.
    fn advance(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        jobs: &mut Jobs,
        slot: &SlotKey,
        assessment: &Assessment,
    ) -> bool {
        let (now, situation) = (known.clock.now.monotonic, &assessment.situation);
        let is_due = situation.step() == Step::Restore;
        self.due_since = self.due_since.or(Some(now)).filter(|_| is_due);
        let may_restore =
            |copy: &Available| is_due && usable(known, assessment).any(|other| other == copy);
        if let Some((ticket, _)) = self.job.take_if(|(_, copy)| !may_restore(copy)) {
            jobs.cancel(out, ticket);
        }
        if self.job.is_some() {
            let failures = self.failed.len();
            let is_done = self.finish(known, out, jobs, slot);
            // If one copy is bad, the next may be good.
            if self.failed.len() > failures
                && usable(known, assessment)
                    .any(|copy| !self.failed.contains(&copy.record.snapshot))
            {
                self.not_before = now + PACE;
                jobs.is_due(self.not_before, now);
            }
            return is_done;
        }
        self.leases.clear();
        if let Home::Silent { missed_for, .. } = situation.home
            && situation.step() == Step::AwaitReturn
        {
            jobs.is_due(now + situation.wait().saturating_sub(missed_for), now);
        }
        if situation.is_readable() && jobs.is_due(self.not_before + SICK_HOME_AGAIN_AFTER, now) {
            record_trouble(&known.desired, out, slot, None);
        }
        self.begin(known, out, jobs, slot, assessment);
        false
    }

    /// Handles the result of the job, if there is one. Returns whether this node takes the data over.
    fn finish(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        jobs: &mut Jobs,
        slot: &SlotKey,
    ) -> bool {
        let now = known.clock.now.monotonic;
        let result = self
            .job
            .as_ref()
            .and_then(|(ticket, _)| jobs.finish(*ticket));
        let Some((result, (_, copy))) = result.and_then(|result| Some((result, self.job.take()?)))
        else {
            return false;
        };
        self.not_before = now + AGAIN_AFTER;
        jobs.is_due(self.not_before, now);
        let aside = result.as_ref().ok().cloned().flatten();
        aside
            .into_iter()
            .for_each(|snapshot| record_set_aside(known, out, slot, snapshot));
        let result = result.and_then(|_| self.take_over(known, out, slot, &copy));
        if let Err(failure) = &result {
            let me = known.desired.name_for_people(&known.me());
            let trouble = format!("{me} can't restore a copy: {}", failure.reason);
            record_trouble(&known.desired, out, slot, Some(trouble));
            self.failed
                .extend((!failure.is_interruption).then_some(copy.record.snapshot));
            self.leases.clear();
        }
        result.is_ok()
    }

    /// Starts the job if it is this node's turn, and the node has got the leases.
    fn begin(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        jobs: &mut Jobs,
        slot: &SlotKey,
        assessment: &Assessment,
    ) {
        let (now, me) = (known.clock.now.monotonic, known.me());
        let turn = assessment.standbys.iter().position(|node| *node == me);
        let copy = usable(known, assessment).min_by_key(|copy| {
            (
                self.failed.contains(&copy.record.snapshot),
                copy.rank(),
                copy.keeper != me,
            )
        });

        let (Some(since), Some(turn), Some(copy)) = (self.due_since, turn, copy) else {
            return;
        };
        let earlier = &assessment.standbys[..turn];
        self.ahead.extend(earlier);
        // The loss of a node in another zone shows only after a long silence.
        let turn_of = |node| TURN + SILENCE_MAX * u32::from(known.desired.is_distant(node));
        let turns: Duration = earlier.iter().map(turn_of).sum();
        let own_turn = self.not_before.max(since + assessment.delay + turns);
        let awaited = self.awaits_restorer_until(known, assessment);
        mark!("restorer-is-awaited", (own_turn..awaited).contains(&now));
        if !jobs.is_due(own_turn.max(awaited), now) {
            return;
        }
        self.leases = leases_of(known, &self.group).unwrap_or_default();
        known.leased.keep_order(&mut self.leases);
        if self.lease_number(known).is_none() {
            jobs.is_due(now + PACE, now);
            return;
        }
        mark!(
            "left-files-are-restored",
            assessment.left_behind.as_ref() == Some(copy)
        );
        let (keeper, snapshot) = (copy.keeper, copy.record.snapshot.clone());
        let mut job = copies::job(
            &known.desired,
            slot,
            &self.group,
            SnapshotWork::Restore { keeper, snapshot },
        );
        job.volumes
            .retain(|one| copy.record.volumes.contains(&one.volume.name));
        tracing::warn!(slot = %job.slot, home = %known.desired.name_for_people(&self.group.from), "the node with the data of a slot has failed: restoring the newest copy on this node");
        self.job = Some((jobs.start(out, job), copy.clone()));
    }

    /// A node that has vanished during its turn may have restored the data, and run the tasks. So it gets the wait of a home.
    fn awaits_restorer_until(&self, known: &Knowledge, assessment: &Assessment) -> Duration {
        let presence = &known.nodes.presence;
        let gone = self.ahead.iter().filter(|node| !presence.is_alive(node));
        let lost_at = gone.filter_map(|node| presence.changed_at(node)).max();
        let wait = assessment.situation.restore_after.unwrap_or_default();
        lost_at.map_or(Duration::ZERO, |at| at.saturating_add(wait))
    }

    /// The highest number of the leases. `None`: this node lacks one of them.
    fn lease_number(&self, known: &Knowledge) -> Option<u64> {
        let holds = self
            .leases
            .iter()
            .map(|lease| known.leased.lasting(lease, known.clock.now.boot));
        let holds: Vec<_> = holds.collect::<Option<_>>()?;
        holds.iter().map(|hold| hold.number).max()
    }

    /// Records this node as the home, if it still has the leases.
    fn take_over(
        &self,
        known: &Knowledge,
        out: &mut Outbox,
        slot: &SlotKey,
        copy: &Available,
    ) -> Result<(), CopyFailure> {
        let lost =
            || CopyFailure::interruption("it has lost the connection to most machines".to_owned());
        let number = self.lease_number(known).ok_or_else(lost)?;
        let former = self.group.generation(&known.desired);
        let restored_at = copies::millis(known.clock.now.wall);
        let restore = known
            .desired
            .catalog
            .home(slot)
            .and_then(|home| home.restore.as_ref());
        // The numbers of leases grow. So if two nodes restore the slot without knowing of each other, the later one wins.
        let restore = Restore {
            generation: number.max(former.max(copy.record.generation).saturating_add(1)),
            first_generation: restore.map_or(0, |restore| restore.first_generation),
            taken_at: if copy.is_last {
                restored_at
            } else {
                copy.record.taken_at
            },
            restored_at,
        };
        let takeover = Takeover {
            homes: self.group.homes.iter().copied().collect(),
            from: self.group.from,
            volumes: copy.record.volumes.clone(),
            restore,
        };
        out.request_write(&known.desired, WriteRequest::Takeover(Box::new(takeover)));
        record_trouble(&known.desired, out, slot, None);
        Ok(())
    }
}

/// The versions with which this node may replace the data.
fn usable<'a>(
    known: &'a Knowledge,
    assessment: &'a Assessment,
) -> impl Iterator<Item = &'a Available> {
    let own = assessment
        .left_behind
        .iter()
        .filter(|files| files.keeper == known.me());
    let all = own.chain(&assessment.copies);
    all.filter(|copy| copy.is_last || !assessment.situation.is_readable())
}
