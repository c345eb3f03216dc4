//! Finds the tasks that other nodes report in a few slots.
//!
//! For each decision, this node looks for other tasks in its own slots. A search in all reports would take milliseconds
//! in a large cluster. So this node watches its slots: it remembers which nodes report tasks in them.

use std::{collections::BTreeSet, hash::BuildHasher, sync::Arc};

use rustc_hash::FxBuildHasher;
use shoal_membership::NodeId;

use super::{Tasks, reports::Reports};
use crate::{reconcile::SlotKey, task::TaskReport};

/// Some slots, and the nodes that may have tasks in them.
#[derive(Debug)]
pub(super) struct Watched {
    slots: BTreeSet<SlotKey>,
    /// A bit for each hash of a slot. Most tasks are ruled out by their bit, which is faster than a search in `slots`.
    bits: Box<[u64; 64]>,
    nodes: BTreeSet<NodeId>,
}

impl Watched {
    /// Looks for these slots in these reports.
    pub(super) fn new<'a>(
        slots: BTreeSet<SlotKey>,
        all: impl IntoIterator<Item = (&'a NodeId, &'a Reports)>,
    ) -> Self {
        let mut bits = Box::new([0; 64]);
        for (word, bit) in slots.iter().map(word_and_bit) {
            bits[word] |= bit;
        }
        let mut watched = Self {
            slots,
            bits,
            nodes: BTreeSet::new(),
        };
        if !watched.slots.is_empty() {
            all.into_iter()
                .for_each(|(node, reports)| watched.update(*node, reports));
        }
        watched
    }

    fn update(&mut self, node: NodeId, reports: &Reports) {
        let has_task = reports.tasks.iter().any(|task| {
            let slot = (task.service, task.slot);
            let (word, bit) = word_and_bit(&slot);
            self.bits[word] & bit != 0 && self.slots.contains(&slot)
        });
        match has_task {
            true => self.nodes.insert(node),
            false => self.nodes.remove(&node),
        };
    }
}

fn word_and_bit(slot: &SlotKey) -> (usize, u64) {
    let [word, bit, ..] = FxBuildHasher.hash_one(slot).to_le_bytes();
    (usize::from(word % 64), 1 << (bit % 64))
}

impl Tasks {
    /// Makes searches for these slots fast. This changes no result.
    pub(crate) fn watch(&mut self, slots: &BTreeSet<SlotKey>) {
        if *slots != self.watched.slots {
            self.watched = Watched::new(slots.clone(), &self.reports);
        }
    }

    /// Replaces the tasks of another node.
    pub(crate) fn set_reports(&mut self, node: NodeId, reports: Reports) {
        self.watched.update(node, &reports);
        self.reports.insert(node, reports);
    }

    /// The reports that may have tasks in these slots, in the order of their nodes.
    pub(super) fn reports_about(
        &self,
        slots: &BTreeSet<SlotKey>,
    ) -> impl Iterator<Item = (&NodeId, &Reports)> + use<'_> {
        let nodes = match slots.is_subset(&self.watched.slots) {
            true => self.watched.nodes.clone(),
            false => Watched::new(slots.clone(), &self.reports).nodes,
        };
        nodes
            .into_iter()
            .filter_map(|node| self.reports.get_key_value(&node))
    }
}

impl Reports {
    /// The tasks in these slots.
    pub(super) fn tasks_in(
        &self,
        slots: &BTreeSet<SlotKey>,
    ) -> impl Iterator<Item = &Arc<TaskReport>> {
        self.tasks
            .iter()
            .filter(|task| slots.contains(&(task.service, task.slot)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::task::{ServiceId, Slot, TaskId};

    #[test]
    fn reports_are_found_whether_they_arrive_before_or_after_a_slot_is_watched() {
        let node = |number: u8| NodeId::from_bytes([number; 16]);
        let slots = |number| BTreeSet::from([(ServiceId(1), Slot::Number(number))]);
        let running = |number| {
            let task = TaskReport::running(TaskId(1), ServiceId(1), Slot::Number(number));
            Reports {
                tasks: vec![Arc::new(task)].into(),
                ..Reports::default()
            }
        };
        let found = |tasks: &Tasks, number| {
            Vec::from_iter(tasks.reports_about(&slots(number)).map(|(node, _)| *node))
        };
        let mut tasks = Tasks::new(node(0));
        tasks.set_reports(node(1), running(1));
        tasks.watch(&slots(1));
        tasks.set_reports(node(2), running(1));
        assert_eq!(found(&tasks, 1), [node(1), node(2)]);
        tasks.set_reports(node(1), running(2));
        assert_eq!(found(&tasks, 1), [node(2)]);
        assert_eq!(found(&tasks, 2), [node(1)], "a slot that is not watched");
    }
}
