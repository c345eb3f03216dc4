//! Copies a group of volumes to its keepers, once. The jobs of such a round begin together, so that the driver
//! can pause the tasks once for all of them. Further keepers are asked only in place of those that have failed.
//!
//! An entry for each round would wear the disks of all nodes. So a quick round that reaches the same keepers as the last one is not recorded.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::NodeId;

use super::{Jobs, record};
use crate::{
    observed::LastCopy,
    peer::{
        Knowledge, Outbox, Ticket,
        orders::volume::{assessment::LazyPlan, copies, group::Group, survey},
    },
    placement,
    reconcile::SlotKey,
    spec::Copies,
    volume::{CopyRecord, CopyTopic, SnapshotJob, SnapshotResult, SnapshotWork},
};

/// The distance between the numbers of recorded rounds. Those in between are for rounds that keepers record: see `keeping.rs`.
pub(super) const STRIDE: u64 = 64;

/// What the keepers have got since the last recorded round.
#[derive(Clone, Debug, Default)]
pub(super) struct Unrecorded {
    /// The keepers of the last round.
    keepers: BTreeSet<NodeId>,
    /// The rounds that are newer than their keepers' records.
    newer: BTreeMap<NodeId, CopyRecord>,
}

impl Unrecorded {
    /// The keepers of the last round. After a restart, the records say which these are.
    pub(super) fn current_keepers(&self, known: &Knowledge, group: &Group) -> BTreeSet<NodeId> {
        if !self.keepers.is_empty() {
            return self.keepers.clone();
        }
        let copies = copies::copies_of_group(&known.desired, group);
        let newest = copies.iter().map(|(_, copy)| copy.age_key()).max();
        let current = (copies.iter()).filter(|(_, copy)| Some(copy.age_key()) == newest);
        current.map(|(keeper, _)| *keeper).collect()
    }
}

#[derive(Debug)]
pub(super) struct Round {
    /// The jobs differ from this one only in their work.
    pattern: SnapshotJob,
    /// Whether its copies are recorded at once.
    is_recorded: bool,
    /// Whether it has changed a record.
    pub(super) has_written: bool,
    pub(super) may_pause: bool,
    unrecorded: Unrecorded,
    /// The keepers that were not asked yet, the best last.
    waiting: Vec<NodeId>,
    /// The copies that have the data of this round.
    served: Vec<LastCopy>,
    /// The jobs that are under way, each with its keeper and the record that it gets.
    jobs: Vec<(Ticket, NodeId, CopyRecord)>,
    number: u64,
    /// Whether the command before the snapshots has run.
    has_run_command: bool,
    /// The first failure.
    trouble: Option<String>,
}

type Copied<'a> = (&'a SlotKey, &'a Group, &'a Copies);

impl Round {
    pub(super) fn new(known: &Knowledge, slot: &SlotKey, group: &Group) -> Self {
        let copies = copies::copies_of_group(&known.desired, group);
        let pattern = copies::job(&known.desired, slot, group, SnapshotWork::SetAside);
        Self::of(known, group, pattern, keepers(known, slot, group, &copies))
    }

    /// `waiting`: the keepers, the best last.
    pub(super) fn of(
        known: &Knowledge,
        group: &Group,
        pattern: SnapshotJob,
        waiting: Vec<NodeId>,
    ) -> Self {
        let copies = copies::copies_of_group(&known.desired, group);
        let numbers = copies.iter().map(|(_, record)| record.number);
        Self {
            pattern,
            is_recorded: true,
            has_written: false,
            may_pause: true,
            unrecorded: Unrecorded::default(),
            waiting,
            served: Vec::new(),
            jobs: Vec::new(),
            number: numbers.max().unwrap_or(0).saturating_add(STRIDE),
            has_run_command: false,
            trouble: None,
        }
    }

    /// Lets it go on from the last round. `is_recorded`: even if it reaches the same keepers.
    pub(super) fn after(self, unrecorded: Unrecorded, is_recorded: bool) -> Self {
        Self {
            is_recorded: is_recorded || unrecorded.keepers.is_empty(),
            unrecorded,
            ..self
        }
    }

    pub(super) const fn number(&self) -> u64 {
        self.number
    }

    pub(super) const fn has_failed(&self) -> bool {
        self.trouble.is_some()
    }

    /// Other keepers would fail in the same way.
    pub(super) fn ask_no_more(&mut self) {
        self.waiting.clear();
    }

    /// Those that have the data of this round.
    pub(super) fn keepers(&self) -> BTreeSet<NodeId> {
        self.served.iter().map(|copy| copy.keeper).collect()
    }

    /// Call this when its jobs have ended. Records its copies unless the same keepers have got them into their standbys. Returns
    /// whether they are recorded, and what the next round needs.
    pub(super) fn conclude(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        group: &Group,
        has_reached_standbys: bool,
    ) -> (bool, Unrecorded) {
        let keepers = self.keepers();
        self.is_recorded |= !has_reached_standbys || keepers != self.unrecorded.keepers;
        for keeper in keepers.iter().filter(|_| self.is_recorded) {
            if let Some(copy) = self.unrecorded.newer.remove(keeper) {
                record_copy(known, out, group, (*keeper, copy));
                self.has_written = true;
            }
        }
        let mut newer = std::mem::take(&mut self.unrecorded.newer);
        newer.retain(|keeper, _| keepers.contains(keeper));
        (self.is_recorded, Unrecorded { keepers, newer })
    }

    /// The settings for a round after the tasks have stopped. There is no task to pause, and every second counts.
    pub(super) fn settings_at_rest(settings: &Copies) -> Copies {
        Copies {
            before: None,
            pause_max: Duration::ZERO,
            rate_max: 0,
            ..settings.clone()
        }
    }

    pub(super) fn cancel(self, out: &mut Outbox, jobs: &mut Jobs) {
        for (ticket, ..) in self.jobs {
            jobs.cancel(out, ticket);
        }
    }

    /// Takes the next steps. Returns whether the round goes on.
    pub(super) fn advance(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        jobs: &mut Jobs,
        copied: Copied<'_>,
    ) -> bool {
        let (_, group, settings) = copied;
        for (ticket, keeper, copy) in std::mem::take(&mut self.jobs) {
            match jobs.finish(ticket) {
                Some(result) => self.note(known, out, group, (keeper, copy), result),
                None => self.jobs.push((ticket, keeper, copy)),
            }
        }
        if self.jobs.is_empty() && self.served.len() < settings.count && !self.waiting.is_empty() {
            // The tasks have written on, so a keeper that stands in gets newer data than the others.
            if !self.served.is_empty() {
                self.number = self.number.saturating_add(1);
            }
            while self.served.len() + self.jobs.len() < settings.count
                && let Some(keeper) = self.waiting.pop()
            {
                let (job, copy) = self.job_for(known, keeper, copied);
                self.jobs.push((jobs.start(out, job), keeper, copy));
            }
        }
        !self.jobs.is_empty()
    }

    /// The job for a keeper, and the record that it gets.
    fn job_for(
        &self,
        known: &Knowledge,
        keeper: NodeId,
        (_, group, settings): Copied<'_>,
    ) -> (SnapshotJob, CopyRecord) {
        let desired = &known.desired;
        let generation = group.generation(desired);
        let mut copies = copies::copies_of_group(desired, group).into_iter();
        let previous = copies.find(|(node, one)| *node == keeper && one.generation == generation);
        // A slot that has joined the group since needs a record, too, even if no file has changed.
        let has_record = |slot| {
            copies::copies_of(desired, slot)
                .iter()
                .any(|(node, _)| *node == keeper)
        };
        let previous = previous.filter(|_| group.slots.iter().all(has_record));
        let previous = previous.map(|(_, recorded)| {
            let newest = self.unrecorded.newer.get(&keeper).unwrap_or(recorded);
            newest.snapshot.clone()
        });
        let work = SnapshotWork::Take {
            keeper,
            previous: previous.clone(),
            settings: Copies {
                before: settings.before.clone().filter(|_| !self.has_run_command),
                pause_max: settings.pause_max * u32::from(self.may_pause),
                ..settings.clone()
            },
        };
        let job = SnapshotJob {
            work,
            ..self.pattern.clone()
        };
        let record = CopyRecord {
            // This stays if nothing has changed.
            snapshot: previous.unwrap_or_default(),
            taken_at: copies::millis(known.clock.now.wall),
            generation,
            number: self.number,
            volumes: job
                .volumes
                .iter()
                .map(|one| one.volume.name.clone())
                .collect(),
            ..CopyRecord::default()
        };
        (job, record)
    }

    /// Records the result of a job.
    fn note(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        group: &Group,
        (keeper, copy): (NodeId, CopyRecord),
        result: SnapshotResult,
    ) {
        let snapshot = match result {
            Ok(snapshot) => snapshot,
            Err(failure) => {
                let keeper = known.desired.name_for_people(&keeper);
                self.trouble
                    .get_or_insert(format!("no new copy: {} (for {keeper})", failure.reason));
                return;
            }
        };
        self.served.push(LastCopy {
            keeper,
            snapshot: snapshot.clone().unwrap_or_else(|| copy.snapshot.clone()),
            taken_at: copy.taken_at,
            generation: copy.generation,
            volumes: copy.volumes.clone(),
        });
        self.has_run_command |= snapshot.is_some();
        let earlier = self.unrecorded.newer.remove(&keeper);
        let Some(snapshot) = snapshot.or(earlier.map(|copy| copy.snapshot)) else {
            return;
        };
        let copy = CopyRecord { snapshot, ..copy };
        if self.is_recorded {
            record_copy(known, out, group, (keeper, copy));
            self.has_written = true;
        } else {
            self.unrecorded.newer.insert(keeper, copy);
        }
    }

    /// Ends the round. Returns its copies, and why they are too few.
    pub(super) fn finish(
        self,
        known: &Knowledge,
        out: &mut Outbox,
        (slot, group, settings): Copied<'_>,
    ) -> (Vec<LastCopy>, Option<String>) {
        let desired = &known.desired;
        // Further copies follow when more machines join.
        let mut others = desired
            .catalog
            .roster()
            .keys()
            .chain(desired.catalog.evicted().keys())
            .filter(|node| **node != known.me())
            .peekable();
        if others.peek().is_none() {
            return (self.served, self.trouble);
        }
        let keepers = others.filter(|node| desired.may_keep_data(node, slot.0));
        let wanted = keepers.take(settings.count).count().max(1);
        if self.served.len() < wanted {
            let missing = wanted - self.served.len();
            let keepers = if desired.catalog.per_zone().contains(&slot.0) {
                "machines in the zone"
            } else {
                "machines"
            };
            let few = || {
                format!(
                    "{missing} of {wanted} copies can't be made: too few other {keepers} are up and may keep copies"
                )
            };
            return (self.served, Some(self.trouble.unwrap_or_else(few)));
        }
        // Other nodes only have older copies now. Their snapshots stay until a user removes them.
        let kept = desired
            .catalog
            .copies()
            .of(&desired.catalog.data_slot(slot), CopyTopic::Kept);
        for (node, _) in
            kept.filter(|(node, _)| self.served.iter().all(|copy| copy.keeper != *node))
        {
            for slot in &group.slots {
                record(desired, out, slot, (node, CopyTopic::Kept), None);
            }
        }
        (self.served, None)
    }
}

fn record_copy(
    known: &Knowledge,
    out: &mut Outbox,
    group: &Group,
    (keeper, copy): (NodeId, CopyRecord),
) {
    for slot in &group.slots {
        let copy = CopyRecord {
            first_used_at: copies::first_used_at(&known.desired, slot),
            ..copy.clone()
        };
        record(
            &known.desired,
            out,
            slot,
            (keeper, CopyTopic::Kept),
            Some(&copy),
        );
    }
}

/// The living nodes that may keep copies of a slot, the best last. Best is the one that would take the slot over. Then come
/// those that have a copy, and so need only the changes, and then the nodes that could run the slot, by their rank for it.
fn keepers(
    known: &Knowledge,
    slot: &SlotKey,
    group: &Group,
    copies: &[(NodeId, &CopyRecord)],
) -> Vec<NodeId> {
    let spec = known
        .desired
        .catalog
        .services()
        .get(&slot.0)
        .map(|one| &one.spec);
    let nodes = known.placing.input.nodes.iter();
    let nodes = nodes.filter(|(id, _)| {
        known.desired.may_keep_data(id, slot.0)
            && **id != known.me()
            && known.nodes.presence.is_alive(id)
    });
    let mut nodes: Vec<_> = nodes.collect();
    let count = spec
        .and_then(|spec| spec.copies())
        .map(|settings| settings.count);
    let has_choice = count < Some(nodes.len()) && survey::has_footprints(known);
    let heir = has_choice
        .then(|| {
            LazyPlan::without(known, known.me())
                .fate(known, group)?
                .1
                .heir
        })
        .flatten();
    nodes.sort_by_cached_key(|(id, node)| {
        let copy = copies.iter().find(|(keeper, _)| keeper == *id);
        let may_run = spec.is_some_and(|spec| placement::may_run(spec, **id, node));
        let score = placement::score(slot.0, slot.1, **id, node.weight());
        Reverse((
            known.sickness_of(id).is_none(),
            heir == Some(**id),
            copy.map(|(_, record)| record.age_key()),
            may_run,
            score,
        ))
    });
    // If a few keepers fail, the cause is probably on this node.
    let tried = count.map_or(0, |count| count + 2);
    nodes
        .into_iter()
        .take(tried)
        .rev()
        .map(|(id, _)| *id)
        .collect()
}
