//! Repairs faults: some of them during a run, and all of them before the end.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::World;

/// Repairs some faults and starts some agents, so that faults don't pile up.
pub(super) fn mend_some(world: &mut World, rng: &mut ChaCha8Rng) {
    if rng.random_bool(0.25) {
        world.links.mend();
    }
    if rng.random_bool(0.2) {
        world.links.reset();
    }
    for index in 0..world.machines.len() {
        if rng.random_bool(0.3) {
            world.repair(index);
        }
        if world.machines[index].peer.is_none() && rng.random_bool(0.35) {
            world.boot(index);
        }
    }
}

/// Repairs links, disks, slow machines and failing tasks. Starts all members, and makes machines reachable under their
/// old addresses. Wrong clocks and NATs stay.
pub(super) fn mend_all(world: &mut World) {
    world.links.mend();
    world.links.reset();
    world.forward_old_addresses();
    world.runtime.crash_share = 0.0;
    world.runtime.reject_share = 0.0;
    for index in 0..world.machines.len() {
        world.repair(index);
        if world.machines[index].peer.is_none() {
            world.boot(index);
        }
    }
}
