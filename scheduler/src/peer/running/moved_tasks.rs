//! What a move of data (`moves.rs`) means for this node's tasks: they run on during the copy, and stop for its end.
//! Also says when the tasks are in a state for a snapshot (`copying/`).

use std::{collections::BTreeMap, sync::Arc};

use shoal_membership::NodeId;

use super::{Running, copying::Writers, missing::Missing};
use crate::{
    peer::{
        Knowledge, Outbox,
        knowledge::Tasks,
        orders::volume::{copies, group::Group},
    },
    reconcile::{LocalTask, SlotKey},
    spec::ServiceSpec,
    task::{TaskId, TaskState},
};

impl Running {
    /// Takes the next steps of the moves and copies, and stops the tasks whose data is about to leave.
    pub(super) fn poll_data(&mut self, known: &mut Knowledge, out: &mut Outbox) {
        let specs = &self.specs;
        let writers = |known: &Knowledge, group: &Group| {
            let writers = known.tasks.own.live().filter_map(|task| {
                let spec = specs.get(&task.report.id)?;
                group.mounted_by(spec, task.report.slot, true)?;
                Some((task.slot_key(), spec.name.clone()))
            });
            writers.collect()
        };
        self.moves.poll(known, out, &writers, &self.copying);
        self.poll_mirrors(known, out);
        let frozen = self.copying.frozen().count();
        self.poll_copying(known, out);
        if frozen != self.copying.frozen().count() {
            self.poll_mirrors(known, out);
        }
        let tasks = known
            .tasks
            .own
            .live()
            .filter(|task| self.is_frozen(&task.slot_key()));
        let tasks: Vec<TaskId> = tasks.map(|task| task.report.id).collect();
        for id in tasks {
            self.stop_in_order(known, out, id, "its data moves to another node");
        }
        let restored = known.tasks.own.live().filter(|task| {
            known
                .desired
                .stopping_operation(task.report.service)
                .is_some()
        });
        for id in Vec::from_iter(restored.map(|task| task.report.id)) {
            self.stop_in_order(known, out, id, "its app's data is being restored");
        }
    }

    /// Takes the next steps with the copies of volumes.
    fn poll_copying(&mut self, known: &mut Knowledge, out: &mut Outbox) {
        let mut copying = std::mem::take(&mut self.copying);
        let stopped = self.moves.stopped(known);
        copying.poll(known, out, &self.mirroring, stopped, |known, group| {
            self.writers_of(known, group)
        });
        self.copying = copying;
    }

    /// `None`: the group must not be copied now.
    fn writers_of(&self, known: &Knowledge, group: &Group) -> Option<Writers> {
        let (services, own) = (known.desired.catalog.services(), &known.tasks.own);
        let tasks = || {
            own.live()
                .filter(|task| group.slots.contains(&task.slot_key()))
        };
        // A task of an earlier version may lack the lease. It would go on writing after a restore on another node. But if
        // there are copies already, holding back the next ones only makes that restore lose more.
        let lacks_lease = |task: &LocalTask| {
            let service = services.get(&task.report.service);
            service.is_some_and(|one| one.spec.needs_lease())
                && !self.singletons.contains_key(&task.report.id)
        };
        let was_healthy = |task: &LocalTask| {
            own.all()
                .any(|other| other.slot_key() == task.slot_key() && other.report.ran_at.is_some())
        };
        let has_copies = || !copies::copies_of_group(&known.desired, group).is_empty();
        if self.moves.frozen() == Some(group) || (tasks().any(lacks_lease) && !has_copies()) {
            None
        } else if tasks().all(|task| self.has_ended(known, task)) {
            Some(Writers::Stopped)
        } else if tasks().all(was_healthy) {
            Some(Writers::Running)
        } else {
            Some(Writers::SettingUp)
        }
    }

    /// Whether a task has ended, although a lost engine reports no end. Without a fence, the driver finds out whether files
    /// still change.
    pub(super) fn has_ended(&self, known: &Knowledge, task: &LocalTask) -> bool {
        task.is_stopping()
            && match self.singletons.get(&task.report.id) {
                Some(singleton) => singleton.is_fenced(known.clock.now.boot),
                None => known.config.facts.has_lost_engine(),
            }
    }

    /// The groups whose last changes are being copied.
    fn frozen(&self) -> impl Iterator<Item = &Group> {
        self.moves.frozen().into_iter().chain(self.copying.frozen())
    }

    /// Whether a slot must have no task, because the last changes of its data are being copied.
    pub(super) fn is_frozen(&self, slot: &SlotKey) -> bool {
        self.frozen().any(|group| group.slots.contains(slot))
    }

    /// Checks that a new task writes to no volume whose last changes are being copied. Its writes would be lost.
    pub(super) fn check_no_volume_is_frozen(
        &self,
        tasks: &Tasks,
        id: TaskId,
        spec: &ServiceSpec,
    ) -> Result<(), Missing> {
        let slot = tasks.own.get(&id).map(|task| task.report.slot);
        match self
            .frozen()
            .find_map(|group| group.mounted_by(spec, slot?, true))
        {
            Some(volume) => Err(Missing::anywhere(format!(
                "preparing; waits because volume {volume} moves to another node"
            ))),
            None => Ok(()),
        }
    }

    /// The slots that this node owns or runs, with their owners. Unlike in the plan, this node owns the slots that it keeps
    /// until their data has moved.
    pub(super) fn owners(&mut self, known: &Knowledge) -> BTreeMap<SlotKey, Option<NodeId>> {
        let (all, me) = (&known.placing.slots, Some(known.me()));
        if !Arc::ptr_eq(&self.owned_based_on, all) {
            let owned = all.iter().filter(|(_, owner)| **owner == me);
            self.owned = owned.map(|(slot, _)| *slot).collect();
            self.owned_based_on = all.clone();
        }
        let mut owners = BTreeMap::from_iter(self.owned.iter().map(|slot| (*slot, me)));
        let running = known.tasks.own.live().map(LocalTask::slot_key);
        owners.extend(running.filter_map(|slot| all.get_key_value(&slot)));
        for slot in self.moves.kept() {
            let mut tasks = known
                .tasks
                .own
                .live()
                .filter(|task| task.slot_key() == *slot);
            // Without a drain, a running task keeps running even if its slot has no owner. Don't claim such a slot: as
            // its owner, this node would update the task to a version that is meant for other nodes.
            let runs_without_owner = self.drained_since.is_none()
                && tasks.any(|task| task.report.state == TaskState::Running);
            if all.get(slot) == Some(&None) && !runs_without_owner {
                owners.insert(*slot, me);
            }
        }
        owners
    }
}
