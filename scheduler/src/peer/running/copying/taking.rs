//! Copies the volumes of this node to their keepers, in rounds. The jobs of a round begin together, so that the driver
//! can pause the tasks once for all of them. Further keepers are asked only in place of those that have failed.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use shoal_membership::NodeId;

use super::{Jobs, record, record_trouble};
use crate::{
    peer::{
        Knowledge, Outbox, Ticket,
        orders::volume::{copies, group::Group},
    },
    placement,
    reconcile::SlotKey,
    spec::Copies,
    volume::{CopyRecord, CopyTopic, SnapshotJob, SnapshotResult, SnapshotWork},
};

/// The time from a slot's arrival on this node to its first round. A new task needs a moment to fill its volumes.
const FIRST_AFTER: Duration = Duration::from_secs(5);
/// After a failure, the next round begins at most this much later.
const AGAIN_AFTER: Duration = Duration::from_secs(60);

/// The rounds of this node's slots.
#[derive(Debug, Default)]
pub(super) struct Taking(BTreeMap<SlotKey, Rounds>);

#[derive(Debug, Default)]
struct Rounds {
    /// When the next round begins (monotonic).
    next_at: Duration,
    /// The generation of the data. After a restore, the keepers need the new data soon.
    generation: u64,
    current: Option<Round>,
}

#[derive(Debug)]
struct Round {
    /// The keepers that were not asked yet, the best last.
    waiting: Vec<NodeId>,
    /// The keepers that have the data of this round.
    served: Vec<NodeId>,
    /// The jobs that are under way, each with its keeper and the record that it gets.
    jobs: Vec<(Ticket, NodeId, CopyRecord)>,
    number: u64,
    /// Whether the command before the snapshots has run.
    has_run_command: bool,
    /// The first failure.
    trouble: Option<String>,
}

impl Taking {
    pub(super) fn poll(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        jobs: &mut Jobs,
        own: &[(SlotKey, Group, Copies)],
    ) {
        let now = known.clock.now.monotonic;
        let mut before = std::mem::take(&mut self.0);
        for (slot, group, settings) in own {
            let generation = known
                .desired
                .catalog
                .home(slot)
                .map_or(0, |home| home.generation());
            let is_same = before
                .get(slot)
                .is_some_and(|rounds| rounds.generation == generation);
            let mut rounds = is_same
                .then(|| before.remove(slot))
                .flatten()
                .unwrap_or(Rounds {
                    next_at: now + FIRST_AFTER,
                    generation,
                    current: None,
                });
            // A user may have shortened the interval.
            rounds.next_at = rounds.next_at.min(now + settings.every);
            if let Some(round) = rounds
                .current
                .take_if(|round| !round.advance(known, out, jobs, (slot, group, settings)))
            {
                let trouble = round.finish(known, out, (slot, group, settings));
                if trouble.is_some() {
                    rounds.next_at = rounds.next_at.min(now + AGAIN_AFTER);
                }
                record_trouble(&known.desired, out, slot, trouble);
            }
            if rounds.current.is_none() && jobs.is_due(rounds.next_at, now) {
                rounds.next_at = now + settings.every;
                rounds.current = Some(Round::new(known, slot));
                jobs.is_due(now + Duration::from_millis(1), now);
            }
            self.0.insert(*slot, rounds);
        }
        for (slot, rounds) in before {
            for (ticket, ..) in rounds.current.into_iter().flat_map(|round| round.jobs) {
                jobs.cancel(out, ticket);
            }
            let home = known.desired.catalog.home(&slot);
            if home.is_some_and(|home| home.node != known.me().to_string()) {
                record_trouble(&known.desired, out, &slot, None);
            }
        }
    }
}

type Copied<'a> = (&'a SlotKey, &'a Group, &'a Copies);

impl Round {
    fn new(known: &Knowledge, slot: &SlotKey) -> Self {
        let copies = copies::copies_of(&known.desired, slot);
        let numbers = copies.iter().map(|(_, record)| record.number);
        Self {
            waiting: keepers(known, slot),
            served: Vec::new(),
            jobs: Vec::new(),
            number: numbers.max().unwrap_or(0).saturating_add(1),
            has_run_command: false,
            trouble: None,
        }
    }

    /// Takes the next steps. Returns whether the round goes on.
    fn advance(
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
        if self.jobs.is_empty() {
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
        (slot, group, settings): Copied<'_>,
    ) -> (SnapshotJob, CopyRecord) {
        let desired = &known.desired;
        let generation = desired
            .catalog
            .home(slot)
            .map_or(0, |home| home.generation());
        let mut copies = copies::copies_of(desired, slot).into_iter();
        let previous = copies.find(|(node, one)| *node == keeper && one.generation == generation);
        // A slot that has joined the group since needs a record, too, even if no file has changed.
        let has_record = |slot| {
            copies::copies_of(desired, slot)
                .iter()
                .any(|(node, _)| *node == keeper)
        };
        let previous = previous.filter(|_| group.slots.iter().all(has_record));
        let work = SnapshotWork::Take {
            keeper,
            previous: previous.map(|(_, record)| record.snapshot.clone()),
            settings: Copies {
                before: settings.before.clone().filter(|_| !self.has_run_command),
                ..settings.clone()
            },
        };
        let job = copies::job(desired, slot, group, work);
        let record = CopyRecord {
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
        self.served.push(keeper);
        let Some(snapshot) = snapshot else {
            return;
        };
        self.has_run_command = true;
        for slot in &group.slots {
            let copy = CopyRecord {
                snapshot: snapshot.clone(),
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

    /// Ends the round. Returns why the slot has too few copies.
    fn finish(
        self,
        known: &Knowledge,
        out: &mut Outbox,
        (slot, group, settings): Copied<'_>,
    ) -> Option<String> {
        let desired = &known.desired;
        if self.served.len() < settings.count {
            let missing = settings.count - self.served.len();
            let keepers = if desired.catalog.per_zone().contains(&slot.0) {
                "nodes in the zone"
            } else {
                "managers"
            };
            let few = || {
                format!(
                    "{missing} of {} copies can't be made: there are too few other {keepers}, or some are down",
                    settings.count
                )
            };
            return Some(self.trouble.unwrap_or_else(few));
        }
        // Other nodes only have older copies now. Their snapshots stay until a user removes them.
        let kept = desired
            .catalog
            .copies()
            .of(&desired.catalog.data_slot(slot), CopyTopic::Kept);
        for (node, _) in kept.filter(|(node, _)| !self.served.contains(node)) {
            for slot in &group.slots {
                record(desired, out, slot, (node, CopyTopic::Kept), None);
            }
        }
        None
    }
}

/// The living nodes that may keep copies of a slot, the best last. Nodes that have a copy need only the changes, so they
/// are best. Then come the nodes that could run the slot, by their rank for it.
fn keepers(known: &Knowledge, slot: &SlotKey) -> Vec<NodeId> {
    let spec = known
        .desired
        .catalog
        .services()
        .get(&slot.0)
        .map(|one| &one.spec);
    let copies = copies::copies_of(&known.desired, slot);
    let nodes = known.placing.input.nodes.iter();
    let nodes = nodes.filter(|(id, _)| {
        known.desired.may_keep_data(id, slot.0)
            && **id != known.me()
            && known.nodes.presence.is_alive(id)
    });
    let mut nodes: Vec<_> = nodes.collect();
    nodes.sort_by_cached_key(|(id, node)| {
        let copy = copies.iter().find(|(keeper, _)| keeper == *id);
        let may_run = spec.is_some_and(|spec| placement::may_run(spec, **id, node));
        let score = placement::score(slot.0, slot.1, **id, node.weight());
        Reverse((copy.map(|(_, record)| record.age_key()), may_run, score))
    });
    // If a few keepers fail, the cause is probably on this node.
    let tried = spec
        .and_then(|spec| spec.copies())
        .map_or(0, |settings| settings.count + 2);
    nodes
        .into_iter()
        .take(tried)
        .rev()
        .map(|(id, _)| *id)
        .collect()
}
