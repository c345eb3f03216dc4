//! No acknowledged write is lost. In the end, every running node knows the write. This holds as long as one of the
//! machines that held the write when it was acknowledged still has its disk.
//!
//! Why: the acknowledgement is the only promise that the cluster makes about orders.
//!
//! A write counts as known if a later write replaced it (its dot is then in the entry's clock), or if it was removed
//! and the removal was purged. The rule also holds for writes of removed members, if another member held them.
//! If only a removed member held a write, its machine must keep the write in a file for the machine's owner.
//!
//! The rule ignores writes that may be void. A node may have made a write before it heard of its own demotion, so all
//! writes of nodes that were ever demoted are ignored, as are those of a node whose admission was such a
//! write. If the cluster has demoted nodes, the writes of removed members
//! are ignored, too, because perhaps only demoted nodes held them. A demoted node can't endorse such a write, so it
//! drops the write. A promotion does not bring it back. So a removed member's write is also ignored if each of its
//! holders was ever demoted, even if all of them are managers again.

use std::{collections::BTreeSet, time::Duration};

use shoal_membership::NodeId;
use shoal_scheduler::registry::{Actor, Key, Registry, Signed, kind};

use super::{Checker, Happening, forgotten::Forgotten};
use crate::{World, audit::Exemption};

/// An acknowledged write, and the machines that held it at that moment.
#[derive(Debug)]
struct Promise {
    key: Key,
    actor: Actor,
    dot: u64,
    at: Duration,
    holders: BTreeSet<usize>,
}

impl Promise {
    /// Whether a running machine knows the write, or a write that replaced it.
    fn is_known(&self, world: &World) -> bool {
        let peers = world.machines.iter().filter_map(|one| one.peer.as_ref());
        let mut entries = peers.filter_map(|peer| peer.registry().entry(&self.key));
        entries.any(|entry| entry.clock().get(&self.actor) >= self.dot)
    }

    /// Whether nodes may have refused the write.
    fn may_be_void(&self, world: &World, registry: &Registry) -> bool {
        let trust = registry.trust();
        let was_demoted = |node: &NodeId| trust.changes_of_authority(node) > 0;
        let mut holders = self.holders.iter().map(|at| world.machines[*at].id());
        // Without other holders, the removed machine must keep the write for its owner.
        let only_demoted_held_it =
            !self.holders.is_empty() && holders.all(|holder| was_demoted(&holder));
        let author = &self.actor.node;
        let is_unendorsed = trust.has_demoted() || only_demoted_held_it;
        // A node may have admitted the author before it heard of its own demotion.
        let is_refused =
            trust.key_of(author).is_none() && trust.ever_admitted().keys().any(was_demoted);
        is_refused || was_demoted(author) || (trust.is_revoked(author) && is_unendorsed)
    }

    /// Whether a removed machine has kept the write, or a write that replaced it. Always true for orders about nodes,
    /// because the machine need not keep them.
    fn is_left_behind(&self, world: &World, machine: usize) -> bool {
        let mut kept = world.machines[machine].left_behind.iter();
        let replaces = |signed: &Signed| {
            let known = signed.write.clock.get(&self.actor);
            signed.write.key == self.key && known.is_some_and(|known| *known >= self.dot)
        };
        self.key.kind == kind::NODE || kept.any(|signed| replaces(signed))
    }
}

/// All acknowledged writes that must still be known.
#[derive(Debug, Default)]
pub(super) struct Acknowledged {
    promises: Vec<Promise>,
    /// Writes that only a removed machine held, each with that machine.
    left: Vec<(usize, Promise)>,
    removed: BTreeSet<NodeId>,
    /// The nodes that have heard of their own demotion. All disks with that write may be lost or set back later.
    demoted: BTreeSet<NodeId>,
    forgotten: Forgotten,
}

impl Acknowledged {
    /// Whether only nodes that were demoted held a write, and a later write of such a node has replaced it. If they drop that one,
    /// they have neither.
    fn was_replaced_by_void(&self, promise: &Promise, world: &World, registry: &Registry) -> bool {
        let was_demoted = |node: NodeId| registry.trust().changes_of_authority(&node) > 0;
        promise
            .holders
            .iter()
            .all(|at| was_demoted(world.machines[*at].id()))
            && self.promises.iter().any(|later| {
                later.key == promise.key && later.at > promise.at && was_demoted(later.actor.node)
            })
    }

    /// The same for a write that only this removed machine held, which has then replaced it.
    fn was_left_for_void(&self, machine: usize, promise: &Promise) -> bool {
        self.left.iter().any(|(holder, later)| {
            *holder == machine
                && later.key == promise.key
                && later.at > promise.at
                && self.demoted.contains(&later.actor.node)
        })
    }

    fn lost(&mut self, machine: usize) {
        for promise in &mut self.promises {
            promise.holders.remove(&machine);
        }
        self.promises.retain(|promise| !promise.holders.is_empty());
    }

    /// A machine's disk was set back to an earlier state. It may no longer hold some writes.
    fn set_back(&mut self, world: &World, machine: usize) {
        let disk = &world.machines[machine].disk;
        for promise in &mut self.promises {
            if !disk.holds(&promise.key, promise.actor, promise.dot) {
                promise.holders.remove(&machine);
            }
        }
        self.promises.retain(|promise| !promise.holders.is_empty());
    }

    /// A machine was removed. If only this machine holds a write, it must keep the write for its owner.
    fn removed(&mut self, world: &World, machine: usize) {
        for mut promise in std::mem::take(&mut self.promises) {
            if promise.holders.remove(&machine) && promise.holders.is_empty() {
                promise.holders = self.holders(world, &promise.key, promise.actor, promise.dot);
            }
            self.expect(machine, promise);
        }
    }

    /// Records a promise. If no member holds the write, this machine must keep it for its owner.
    fn expect(&mut self, machine: usize, promise: Promise) {
        match promise.holders.is_empty() {
            true => self.left.push((machine, promise)),
            false => self.promises.push(promise),
        }
    }

    /// The members that have a write on a sound disk.
    fn holders(&self, world: &World, key: &Key, actor: Actor, dot: u64) -> BTreeSet<usize> {
        let has_it = |at: &usize| {
            let machine = &world.machines[*at];
            let is_safe = !machine.disk.is_damaged && !self.removed.contains(&machine.id());
            is_safe && machine.disk.holds(key, actor, dot)
        };
        (0..world.machines.len()).filter(has_it).collect()
    }

    fn promised(&mut self, world: &World, machine: usize, key: &Key) {
        let Some(peer) = &world.machines[machine].peer else {
            return;
        };
        let actor = peer.registry().author();
        let Some(entry) = peer.registry().entry(key) else {
            return;
        };
        let dot = entry.clock().get(&actor);
        // The node has begun a new generation since the write, so the dot is not known here.
        if dot == 0 {
            return;
        }
        let holders = self.holders(world, key, actor, dot);
        let promise = Promise {
            key: key.clone(),
            actor,
            dot,
            at: world.now(),
            holders,
        };
        self.expect(machine, promise);
    }
}

impl Checker for Acknowledged {
    fn name(&self) -> &'static str {
        "no acknowledged write is lost"
    }

    fn heard(&mut self, world: &World, happening: &Happening) {
        match happening {
            Happening::Acknowledged { machine, key } => self.promised(world, *machine, key),
            Happening::DiskLost { machine } => {
                self.lost(*machine);
                self.left.retain(|(at, _)| at != machine);
            }
            Happening::DiskSetBack { machine } => {
                self.set_back(world, *machine);
                self.left.retain(|(at, _)| at != machine);
            }
            Happening::Removed { machine, node } => {
                self.removed.insert(*node);
                self.removed(world, *machine);
            }
            Happening::Quiet | Happening::Still => {}
        }
    }

    fn after_event(&mut self, world: &World, machine: usize) -> Result<(), String> {
        self.forgotten.look(world, machine);
        let peer = world.machines[machine].peer.as_ref();
        let demoted = peer.filter(|peer| peer.registry().trust().is_demoted(&peer.me()));
        self.demoted.extend(demoted.map(|peer| peer.me()));
        Ok(())
    }

    fn at_rest(&self, world: &World) -> Result<(), String> {
        for (machine, promise) in &self.left {
            let is_forgotten = self
                .forgotten
                .covers(&promise.key, promise.actor, promise.dot);
            let is_safe = promise.is_known(world) || promise.is_left_behind(world, *machine);
            let mut peers = world.machines.iter().filter_map(|one| one.peer.as_ref());
            let is_void = self.demoted.contains(&promise.actor.node)
                || peers.any(|peer| promise.may_be_void(world, peer.registry()))
                || self.was_left_for_void(*machine, promise);
            if !is_safe && !is_forgotten && !world.audit.exempts(Exemption::VoidWrite, is_void) {
                return Err(format!(
                    "{} was acknowledged at {:.3} s by n{}, which was removed; no node has it, and the removed machine \
                     did not keep it for its owner",
                    promise.key,
                    promise.at.as_secs_f64(),
                    machine + 1
                ));
            }
        }
        for (index, machine) in world.machines.iter().enumerate() {
            let Some(peer) = &machine.peer else { continue };
            for promise in &self.promises {
                let entry = peer.registry().entry(&promise.key);
                let known = entry.map_or(0, |entry| entry.clock().get(&promise.actor));
                let Promise {
                    key, actor, dot, ..
                } = promise;
                let is_void = promise.may_be_void(world, peer.registry())
                    || self.was_replaced_by_void(promise, world, peer.registry());
                if known < *dot
                    && !self.forgotten.covers(key, *actor, *dot)
                    && !world.audit.exempts(Exemption::VoidWrite, is_void)
                {
                    return Err(format!(
                        "n{} knows {key} of {} only up to write {known}; write {dot} was acknowledged at {:.3} s, and \
                         machines {:?} hold it",
                        index + 1,
                        actor.node,
                        promise.at.as_secs_f64(),
                        promise.holders.iter().map(|at| at + 1).collect::<Vec<_>>(),
                    ));
                }
            }
        }
        Ok(())
    }
}
