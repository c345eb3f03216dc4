//! Saves the data that this node had before another node restored the slot.
//!
//! Only the driver knows whether this node has such data. So each node asks its driver once after each restore.

use std::{collections::BTreeMap, time::Duration};

use super::{Jobs, record_set_aside, record_trouble};
use crate::{
    peer::{
        Knowledge, Outbox, Ticket,
        orders::volume::{copies, group::Group},
    },
    reconcile::{LocalTask, SlotKey},
    volume::SnapshotWork,
};

/// The time until the driver is asked. If this node has just moved the data away, the driver first marks its volumes.
const FIRST_AFTER: Duration = Duration::from_secs(3);
const AGAIN_AFTER: Duration = Duration::from_secs(60);

/// The restored slots whose homes are other nodes, each with the generation and the node of its home.
#[derive(Debug, Default)]
pub(super) struct SettingAside(BTreeMap<SlotKey, ((u64, String), Step)>);

#[derive(Clone, Copy, Debug)]
enum Step {
    /// The driver is asked at this time (monotonic).
    Due(Duration),
    Asked(Ticket),
    Done,
}

impl SettingAside {
    /// Whether this node may still have to save data of a slot.
    pub(super) fn is_busy_with(&self, slot: &SlotKey) -> bool {
        self.0
            .get(slot)
            .is_some_and(|(_, step)| !matches!(step, Step::Done))
    }

    /// `is_restored_here`: whether this node may be about to restore a slot. The restore then saves the data itself.
    pub(super) fn poll(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        jobs: &mut Jobs,
        is_restored_here: impl Fn(&SlotKey) -> bool,
    ) {
        let (desired, now, me) = (
            &known.desired,
            known.clock.now.monotonic,
            known.me().to_string(),
        );
        let mut before = std::mem::take(&mut self.0);
        let homes = desired.catalog.homes();
        for (slot, home) in homes.filter(|(_, home)| home.restore.is_some() && home.node != me) {
            let state = (home.generation(), home.node.clone());
            let is_same = before.get(&slot).is_some_and(|(known, _)| *known == state);
            let step = is_same.then(|| before.remove(&slot)).flatten();
            let mut step = step.map_or(Step::Due(now + FIRST_AFTER), |(_, step)| step);
            if let Step::Asked(ticket) = step
                && let Some(result) = jobs.finish(ticket)
            {
                // For example, the container engine has not started yet.
                let is_passing = result
                    .as_ref()
                    .is_err_and(|failure| failure.is_interruption);
                step = if result.is_ok() {
                    Step::Done
                } else {
                    Step::Due(
                        now + if is_passing {
                            AGAIN_AFTER / 6
                        } else {
                            AGAIN_AFTER
                        },
                    )
                };
                let trouble = result
                    .as_ref()
                    .err()
                    .filter(|_| !is_passing)
                    .map(|failure| {
                        let me = desired.name_for_people(&known.me());
                        format!(
                            "{me} can't save the data that it had before the restore: {}",
                            failure.reason
                        )
                    });
                record_trouble(desired, out, &slot, trouble);
                result
                    .into_iter()
                    .flatten()
                    .for_each(|snapshot| record_set_aside(known, out, &slot, snapshot));
            }
            if let Step::Due(at) = step
                && jobs.is_due(at, now)
                && !is_restored_here(&slot)
                && let Ok(group) = Group::on_any_node(desired, &slot)
                && !known
                    .tasks
                    .own
                    .live()
                    .any(|task: &LocalTask| group.slots.contains(&task.slot_key()))
            {
                step = match group.slots.first() == Some(&slot) {
                    true => Step::Asked(jobs.start(out, job(known, &slot, &group))),
                    false => Step::Done,
                };
            }
            self.0.insert(slot, (state, step));
        }
        for (_, step) in before.into_values() {
            if let Step::Asked(ticket) = step {
                jobs.cancel(out, ticket);
            }
        }
    }
}

/// The job for the volumes of a group. Leaves out those whose names other slots use on this node.
fn job(known: &Knowledge, slot: &SlotKey, group: &Group) -> crate::volume::SnapshotJob {
    let mut job = copies::job(&known.desired, slot, group, SnapshotWork::SetAside);
    let used = Group::names_on(&known.desired, &known.me());
    job.volumes.retain(|one| !used.contains(&one.volume.name));
    job
}
