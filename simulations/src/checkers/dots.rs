//! No two writes have the same dot. The dot of a write is its author and the author's number for the write. The rule
//! ignores writes of a hostile member, and writes that were lost with a disk before another node had seen them.
//!
//! Why: a version vector says "I have all writes of this author up to here". If an author uses a dot twice,
//! every node that has the first write ignores the second one for ever.

use std::collections::{BTreeMap, BTreeSet};

use shoal_scheduler::registry::Actor;

use super::{Checker, Happening};
use crate::World;

/// The hash of every write that was seen, and the machines that have seen it, by dot.
#[derive(Debug, Default)]
pub(super) struct Dots {
    writes: BTreeMap<(Actor, u64), (u128, BTreeSet<usize>)>,
    roots: BTreeMap<usize, u64>,
}

impl Checker for Dots {
    fn name(&self) -> &'static str {
        "a dot is never used twice"
    }

    fn heard(&mut self, _world: &World, happening: &Happening) {
        if let Happening::DiskLost { machine } = happening {
            self.writes
                .values_mut()
                .for_each(|(_, seen_by)| seen_by.retain(|one| one != machine));
            self.roots.remove(machine);
        }
        if let Happening::DiskSetBack { machine } = happening {
            self.writes
                .retain(|_, (_, seen_by)| seen_by.iter().any(|one| one != machine));
            // The writes on the old disk count again.
            self.roots.remove(machine);
        }
    }

    fn after_event(&mut self, world: &World, machine: usize) -> Result<(), String> {
        let Some(peer) = &world.machines[machine].peer else {
            return Ok(());
        };
        let root = peer.registry().digests().root();
        if self.roots.insert(machine, root) == Some(root) {
            return Ok(());
        }
        for (key, entry) in peer.registry().entries() {
            for signed in entry.siblings() {
                if Some(signed.write.author.node) == world.hacked_node() {
                    continue;
                }
                let dot = (signed.write.author, signed.write.dot());
                let (known, seen_by) = self
                    .writes
                    .entry(dot)
                    .or_insert((signed.hash, BTreeSet::new()));
                seen_by.insert(machine);
                if *known != signed.hash {
                    return Err(format!(
                        "dot {} of {} belongs to two writes, one of them of {key}",
                        dot.1, dot.0.node
                    ));
                }
            }
        }
        Ok(())
    }
}
