//! Copies a group of volumes to its keepers, once. The jobs of such a round begin together, so that the driver
//! can pause the tasks once for all of them. Further keepers are asked only in place of those that have failed.

use std::{cmp::Reverse, time::Duration};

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

#[derive(Debug)]
pub(super) struct Round {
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
        let numbers = copies.iter().map(|(_, record)| record.number);
        Self {
            waiting: keepers(known, slot, group, &copies),
            served: Vec::new(),
            jobs: Vec::new(),
            number: numbers.max().unwrap_or(0).saturating_add(1),
            has_run_command: false,
            trouble: None,
        }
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
            // This stays if nothing has changed.
            snapshot: previous
                .map(|(_, record)| record.snapshot.clone())
                .unwrap_or_default(),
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
