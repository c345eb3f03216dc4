//! Which running slots count for placement (version 2 of the function).
//!
//! A node keeps the slots that it runs. But its report alone is not enough: a hostile member could report tasks in all
//! slots, and would get each slot whose node fails. So a slot counts only if a manager confirms it. The managers that
//! follow the node in the order of ids do so. They confirm a slot if their own plans have given it to the node, and as
//! long as the node reports the slot.
//!
//! Confirmations are signed reports, which all nodes hold. So all nodes count the same slots and make the same plan. A
//! manager that restarts has forgotten its plans, but it gets its own last report back from the others.
//!
//! If all nodes restart together, these reports are lost, but the tasks may still run. So for some seconds after such a
//! start, a manager also confirms slots that only one node reports. Demoted nodes are left out, since they may be in
//! other hands.
//!
//! A slot without a confirmation is placed as if nobody ran it. This does no harm for a few seconds, since a new owner
//! waits before it takes a running slot over.
//!
//! If all other managers are down, nobody can confirm the slots of the last one, so these need no confirmation.
//! Otherwise its new tasks would count as not running until another manager returns, and that may never happen.

use std::{collections::BTreeSet, ops::Bound};

use imbl::OrdMap;
use shoal_membership::NodeId;

use super::Tasks;
use crate::{
    observed::Confirmation,
    peer::{Knowledge, knowledge::Desired},
    placement::{RunningSlot, RunningSlots},
    reconcile::SlotKey,
};

/// The number of managers that confirm the slots of a node. If one of them restarts, lies or is cut off, the others
/// still do.
const CONFIRMING: usize = 5;

/// The running slots that count for placement.
#[derive(Debug, Default)]
pub(crate) struct RunningNow {
    /// The slots that count, by node. Nodes without such slots are left out.
    counted: OrdMap<NodeId, RunningSlots>,
    /// Nodes whose slots have to be counted again.
    outdated: BTreeSet<NodeId>,
    /// The only manager that was up when this node last counted.
    only_manager: Option<NodeId>,
    /// Whether this node got back what it had confirmed in an earlier run.
    pub(crate) has_memory: bool,
}

impl RunningNow {
    pub(crate) fn counted(&self) -> &OrdMap<NodeId, RunningSlots> {
        &self.counted
    }
}

fn confirmation(node: NodeId, running: &RunningSlot) -> Confirmation {
    Confirmation {
        node,
        service: running.service,
        slot: running.slot,
    }
}

impl Knowledge {
    /// Counts the slots of a node again soon.
    pub(crate) fn running_slots_changed(&mut self, node: NodeId) {
        self.tasks.running_now.outdated.insert(node);
        self.placing.count_soon(&self.config, &self.clock);
    }

    /// Counts the slots of all nodes again soon. Needed if other managers may confirm them now.
    pub(crate) fn all_running_slots_changed(&mut self) {
        let nodes = self
            .tasks
            .reports
            .keys()
            .chain(self.tasks.running_now.counted.keys());
        let nodes: BTreeSet<NodeId> = nodes.copied().chain([self.me()]).collect();
        self.tasks.running_now.outdated = nodes;
        self.placing.count_soon(&self.config, &self.clock);
    }

    /// Handles a new report of a manager about the slots that it confirms.
    pub(crate) fn confirmations_changed(&mut self, by: NodeId) {
        for node in confirmed_by(&self.desired, by) {
            self.running_slots_changed(node);
        }
    }

    /// The slots that this node has to confirm now.
    pub(crate) fn confirmations(&self) -> BTreeSet<Confirmation> {
        let mut confirmed = BTreeSet::new();
        if self.desired.is_demoted() || !self.placing.input.version.keeps_running_slots() {
            return confirmed;
        }
        let before = self.nodes.observed.confirmations_of(&self.me());
        let undisputed = match self.has_forgotten() {
            true => self.tasks.undisputed_slots(),
            false => BTreeSet::new(),
        };
        let is_right = |one: &Confirmation| {
            let slot = (one.service, one.slot);
            let is_undisputed =
                undisputed.contains(&slot) && !self.desired.registry.trust().is_demoted(&one.node);
            before.binary_search(one).is_ok() || self.placing.gave(&slot, one.node) || is_undisputed
        };
        for node in confirmed_by(&self.desired, self.me()) {
            let running = self.tasks.running_slots_of(&node);
            let running = running.iter().map(|running| confirmation(node, running));
            confirmed.extend(
                running
                    .filter(|one| !self.desired.catalog.per_zone().contains(&one.service))
                    .filter(is_right),
            );
        }
        confirmed
    }

    /// Whether this node has just restarted, and no other node remembers what it had confirmed before. This is false
    /// after a hold-down, since other nodes may have taken running slots over by then. It is also false if this node
    /// reaches no majority, since the others may run all slots.
    fn has_forgotten(&self) -> bool {
        let timing = &self.config.timing;
        let until = self.life.boot_ends.saturating_add(timing.hold_down);
        let reaches_most = (self.nodes.living.len() + 1) * 2 > self.desired.catalog.roster().len();
        let is_new = self.life.remembers_cluster && !self.tasks.running_now.has_memory;
        is_new && reaches_most && self.clock.now.monotonic < until
    }

    /// Whether a node's own report that it runs a slot counts. A demoted node may be in other hands, so a manager must
    /// confirm that a plan has given it the slot.
    pub(crate) fn is_believed_to_run(&self, node: &NodeId, slot: &SlotKey) -> bool {
        let counted = self.tasks.running_now.counted.get(node);
        let is_confirmed = |slots: &RunningSlots| {
            let found = slots.binary_search_by_key(slot, RunningSlot::key);
            found.is_ok()
        };
        !self.desired.registry.trust().is_demoted(node) || counted.is_some_and(is_confirmed)
    }

    /// Whether a node runs a slot, and a manager confirms that a plan has given it the slot. This uses the latest
    /// reports, also those that came after the slots were last counted.
    pub(crate) fn is_confirmed_to_run(&self, slot: &SlotKey, node: &NodeId) -> bool {
        let slots = self.slots_that_count(*node);
        slots.binary_search_by_key(slot, RunningSlot::key).is_ok()
    }

    /// Whether a manager within reach has yet to confirm a slot of this node.
    pub(crate) fn awaits_confirmation(&self, slot: &SlotKey) -> bool {
        let is_near =
            |node: NodeId| self.nodes.presence.is_alive(&node) && !self.desired.is_distant(&node);
        self.placing.input.version.keeps_running_slots()
            && managers_for(&self.desired, self.me()).any(is_near)
            && !self.is_confirmed_to_run(slot, &self.me())
    }

    /// Counts the running slots that may have changed. Returns whether other slots count now.
    pub(crate) fn count_running_slots(&mut self) -> bool {
        let mut has_changed = false;
        let only = self.only_manager();
        let before = std::mem::replace(&mut self.tasks.running_now.only_manager, only);
        if before != only {
            let concerned = before.into_iter().chain(only);
            self.tasks.running_now.outdated.extend(concerned);
        }
        for node in std::mem::take(&mut self.tasks.running_now.outdated) {
            let slots = self.slots_that_count(node);
            let counted = &mut self.tasks.running_now.counted;
            if counted
                .get(&node)
                .map_or(slots.is_empty(), |before| *before == slots)
            {
                continue;
            }
            match slots.is_empty() {
                true => counted.remove(&node),
                false => counted.insert(node, slots),
            };
            has_changed = true;
        }
        has_changed
    }

    /// The only manager that is not known to be down or leaving. `None`: there are several, or none.
    fn only_manager(&self) -> Option<NodeId> {
        let managers = self.desired.promoted();
        let mut managers = managers.filter(|node| self.is_eligible(node));
        managers.next().filter(|_| managers.next().is_none())
    }

    /// The slots that a node runs and a manager confirms.
    fn slots_that_count(&self, node: NodeId) -> RunningSlots {
        let reported = self.tasks.running_slots_of(&node);
        if reported.is_empty() || !self.desired.catalog.roster().contains_key(&node) {
            return RunningSlots::default();
        }
        if self.tasks.running_now.only_manager == Some(node) {
            return reported;
        }
        let mut unconfirmed = reported.to_vec();
        // A zone must work without managers, and all its nodes have the secrets of its services anyway.
        unconfirmed.retain(|running| !self.desired.catalog.per_zone().contains(&running.service));
        for manager in managers_for(&self.desired, node) {
            // Both lists are sorted.
            let all = self.nodes.observed.confirmations_of(&manager);
            let mut confirmed = all[all.partition_point(|one| one.node < node)..]
                .iter()
                .peekable();
            unconfirmed.retain(|running| {
                let needed = confirmation(node, running);
                while confirmed.next_if(|one| **one < needed).is_some() {}
                confirmed.peek() != Some(&&needed)
            });
            if unconfirmed.is_empty() {
                return reported;
            }
        }
        let counts = |running: &&RunningSlot| unconfirmed.binary_search(running).is_err();
        RunningSlots::new(reported.iter().filter(counts).copied().collect())
    }
}

impl Tasks {
    /// The slots that exactly one node reports.
    fn undisputed_slots(&self) -> BTreeSet<SlotKey> {
        let (mut all, mut disputed) = (BTreeSet::new(), BTreeSet::new());
        for node in self.reports.keys().copied().chain([self.me()]) {
            for running in self.running_slots_of(&node).iter() {
                if !all.insert(running.key()) {
                    disputed.insert(running.key());
                }
            }
        }
        all.retain(|slot| !disputed.contains(slot));
        all
    }
}

/// All other members in the order of ids, beginning after this one.
fn members_after(desired: &Desired, node: NodeId) -> impl DoubleEndedIterator<Item = NodeId> + '_ {
    let roster = desired.catalog.roster();
    let after = roster.range((Bound::Excluded(node), Bound::Unbounded));
    after.chain(roster.range(..node)).map(|(node, _)| *node)
}

/// The managers that confirm the slots of this node.
pub(crate) fn managers_for(desired: &Desired, node: NodeId) -> impl Iterator<Item = NodeId> + '_ {
    let trust = desired.registry.trust();
    let managers = members_after(desired, node);
    let managers = managers.filter(move |one| !trust.is_demoted(one));
    managers.take(CONFIRMING)
}

/// The nodes whose slots this manager confirms.
fn confirmed_by(desired: &Desired, manager: NodeId) -> Vec<NodeId> {
    let (trust, mut between) = (desired.registry.trust(), 0);
    let before = members_after(desired, manager).rev();
    let nodes = before.take_while(|node| {
        let is_near = between < CONFIRMING;
        between += usize::from(!trust.is_demoted(node));
        is_near
    });
    nodes.collect()
}

#[cfg(test)]
mod tests;
