//! All running nodes see one another and hold the same registry.
//!
//! Why: everything else depends on this. Two nodes that don't see each other would each run their own plan.

use std::collections::BTreeMap;

use super::Checker;
use crate::World;

/// The maximum number of entries that the error names.
const NAMED_MAX: usize = 5;

#[derive(Debug)]
pub(super) struct Agreement;

impl Checker for Agreement {
    fn name(&self) -> &'static str {
        "nodes agree on members and registry"
    }

    fn at_rest(&self, world: &World) -> Result<(), String> {
        let running = world.running();
        if !world.all_see(&running, &running) {
            let blind = running.iter().find_map(|one| {
                let unseen = running
                    .iter()
                    .find(|other| !world.all_see(&[*one], &[**other]));
                unseen.map(|other| (one + 1, other + 1))
            });
            let (one, other) = blind.unwrap_or_default();
            return Err(format!("n{one} does not see n{other}"));
        }
        match world.registries_agree() {
            true => Ok(()),
            false => Err(differing(world)),
        }
    }
}

/// The entries that differ between nodes, and which nodes hold the same version.
fn differing(world: &World) -> String {
    let mut held: BTreeMap<String, BTreeMap<u64, Vec<usize>>> = BTreeMap::new();
    let peers = || {
        world
            .machines
            .iter()
            .zip(1..)
            .filter_map(|(one, number)| Some((number, one.peer.as_ref()?)))
    };
    for key in std::collections::BTreeSet::from_iter(
        peers().flat_map(|(_, peer)| peer.registry().entries().map(|(key, _)| key)),
    ) {
        for (number, peer) in
            peers().filter(|(_, peer)| crate::world::observing::needs_entry(peer, key))
        {
            let state = peer
                .registry()
                .entry(key)
                .map_or(0, |entry| entry.leaf(key));
            held.entry(key.to_string())
                .or_default()
                .entry(state)
                .or_default()
                .push(number);
        }
    }
    held.retain(|_, states| states.len() > 1);
    let entries = held.iter().take(NAMED_MAX);
    let entries = entries.map(|(key, states)| {
        let groups: Vec<_> = states.values().collect();
        format!("{key} is the same within each of {groups:?}, but not between them")
    });
    let entries: Vec<String> = entries.collect();
    format!(
        "registries differ in {}: {}",
        held.len(),
        entries.join("; ")
    )
}
