//! An entry stays removed once its removal was acknowledged. In the end, no node holds a write that the removal
//! replaced. This holds as long as one of the machines that held the removal when it was acknowledged still has its
//! disk. Removals that a removed or demoted member has signed may be void.
//!
//! Why: a service that comes back starts tasks that nobody ordered. Tombstones exist to prevent this. If a tombstone is
//! purged too early, this rule fails when a node that never heard of the removal returns.

use std::collections::{BTreeMap, BTreeSet};

use shoal_membership::NodeId;
use shoal_scheduler::registry::{Actor, Key, Signed};

use super::{Checker, Happening};
use crate::{World, audit::Exemption};

/// An acknowledged removal of an entry.
#[derive(Debug)]
struct Removal {
    key: Key,
    author: NodeId,
    /// The last write of each author to this entry that the removal knew.
    clock: BTreeMap<Actor, u64>,
    holders: BTreeSet<usize>,
}

impl Removal {
    /// Whether the write has a payload, and the removal replaced it.
    fn ends(&self, signed: &Signed) -> bool {
        let knows = |actor, dot| self.clock.get(actor).is_some_and(|known| known >= dot);
        let is_known = signed
            .write
            .clock
            .iter()
            .all(|(actor, dot)| knows(actor, dot));
        is_known && signed.write.payload.is_some()
    }
}

/// All removals that must still hold.
#[derive(Debug, Default)]
pub(super) struct Removed {
    removals: Vec<Removal>,
    outcasts: BTreeSet<NodeId>,
}

impl Removed {
    fn lost(&mut self, machine: usize) {
        for removal in &mut self.removals {
            removal.holders.remove(&machine);
        }
        self.removals.retain(|removal| !removal.holders.is_empty());
    }

    fn acknowledged(&mut self, world: &World, machine: usize, key: &Key) {
        let Some(peer) = &world.machines[machine].peer else {
            return;
        };
        let Some(entry) = peer.registry().entry(key) else {
            return;
        };
        for signed in entry.siblings() {
            let write = &signed.write;
            let is_own = write.author.node == peer.me() && !self.outcasts.contains(&peer.me());
            if write.payload.is_none() && is_own {
                let has_it = |at: &usize| {
                    world.machines[*at]
                        .disk
                        .holds(key, write.author, write.dot())
                };
                self.removals.push(Removal {
                    key: key.clone(),
                    author: peer.me(),
                    clock: write.clock.clone(),
                    holders: (0..world.machines.len()).filter(has_it).collect(),
                });
            }
        }
    }
}

impl Checker for Removed {
    fn name(&self) -> &'static str {
        "removed entries stay removed"
    }

    fn heard(&mut self, world: &World, happening: &Happening) {
        match happening {
            Happening::Acknowledged { machine, key } => self.acknowledged(world, *machine, key),
            // A disk that was set back counts as lost, even if it still holds the removal.
            Happening::DiskLost { machine } | Happening::DiskSetBack { machine } => {
                self.lost(*machine);
            }
            Happening::Removed { machine, node } => {
                self.outcasts.insert(*node);
                self.removals.retain(|removal| removal.author != *node);
                self.lost(*machine);
            }
            Happening::Quiet | Happening::Still => {}
        }
    }

    fn at_rest(&self, world: &World) -> Result<(), String> {
        for (index, machine) in world.machines.iter().enumerate() {
            let Some(peer) = &machine.peer else { continue };
            for removal in &self.removals {
                let registry = peer.registry();
                // A demoted node may have ordered the removal before it heard of its demotion.
                let may_be_void = registry.trust().changes_of_authority(&removal.author) > 0;
                let entry = registry.entry(&removal.key);
                let mut siblings = entry.into_iter().flat_map(|entry| entry.siblings());
                if siblings.any(|signed| removal.ends(&signed))
                    && !world.audit.exempts(Exemption::VoidWrite, may_be_void)
                {
                    return Err(format!(
                        "n{} holds a removed write of {}",
                        index + 1,
                        removal.key
                    ));
                }
            }
        }
        Ok(())
    }
}
