//! Makes the random cluster of a run before the first fault.

use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use shoal_membership::Profile;
use shoal_scheduler::spec::zone;

use super::features::{Feature, Features};
use crate::{
    World,
    links::{Latency, Link, Loss, Nat},
    streams,
};

/// How long nodes keep tombstones at least. It is short, so that a run sees many purges.
const TOMBSTONE_AGE: Duration = Duration::from_secs(60);
/// How long a member must be silent to be evicted, in runs with evictions. Real clusters wait 30 days.
const FORGET_AFTER: Duration = Duration::from_secs(60);

/// Makes a cluster of this many machines. Some machines may not have joined yet, and some may be behind NATs. Power
/// cuts may damage disks, images may take long to pull, and tasks may fail.
pub(super) fn world(
    machines: usize,
    profile: Profile,
    seed: u64,
    features: &Features,
    rng: &mut ChaCha8Rng,
) -> World {
    let mut world = World::new(machines, profile, seed);
    let outside = match rng.random_bool(0.3) && machines > 2 && !features.contains(&Feature::Zones)
    {
        true => rng.random_range(1..=machines / 3),
        false => 0,
    };
    (0..machines).for_each(|machine| world.set_engine(machine, true));
    if features.contains(&Feature::Zones) {
        open_shops(&mut world, rng);
    } else if features.contains(&Feature::Nat) {
        for machine in rng.random_range(1..=2)..machines {
            world.add_site(machine..machine + 1, any_nat(rng), None);
        }
    } else if rng.random_bool(0.2) {
        put_behind_nats(&mut world, rng);
    }
    if rng.random_bool(0.3) {
        for machine in &mut world.machines {
            machine.disk.torn_share = 0.3;
        }
    }
    for machine in &mut world.machines {
        machine.tombstone_age = Some(TOMBSTONE_AGE);
        machine.forget_after = features
            .contains(&Feature::Evictions)
            .then_some(FORGET_AFTER);
    }
    world.found_with(machines - outside);
    if rng.random_bool(0.3) {
        let millis = Duration::from_millis;
        world.runtime.start = millis(5)..=millis(rng.random_range(50..2_000));
        world.runtime.pull = millis(500)..=millis(rng.random_range(1_000..30_000));
        world.runtime.stop = millis(0)..=millis(rng.random_range(10..5_000));
    }
    if rng.random_bool(0.2) {
        world.runtime.crash_share = 0.1;
        world.runtime.reject_share = 0.05;
    }
    slow_planning(&mut world, seed);
    world
}

/// Makes planning slow in some clusters, so that nodes act before the latest plan is ready.
fn slow_planning(world: &mut World, seed: u64) {
    let mut rng = ChaCha8Rng::seed_from_u64(streams::planning(seed));
    if rng.random_bool(0.3) {
        for machine in &mut world.machines {
            machine.planning = Duration::from_millis(rng.random_range(1..500));
        }
    }
}

/// Puts random machines behind NATs. The first machine stays reachable, because all others join through it.
fn put_behind_nats(world: &mut World, rng: &mut ChaCha8Rng) {
    for _ in 0..rng.random_range(1..world.machines.len()) {
        let index = rng.random_range(1..world.machines.len());
        world.put_behind_nat(index);
    }
}

fn any_nat(rng: &mut ChaCha8Rng) -> Nat {
    if rng.random_bool(0.3) {
        Nat::Cone
    } else {
        Nat::Symmetric
    }
}

/// Puts the last machines into shops. One or two machines remain as the head office.
pub(super) fn open_shops(world: &mut World, rng: &mut ChaCha8Rng) {
    let uplink = Link {
        latency: Latency::between(Duration::from_millis(40), Duration::from_millis(150)),
        loss: Loss::Independent(0.02),
        ..Link::default()
    };
    world.links.models_quic = true;
    let mut end = world.machines.len();
    while end > 2 {
        let start = (end - rng.random_range(2..=3)).max(1);
        world.add_site(start..end, any_nat(rng), Some(uplink.clone()));
        let has_workers = rng.random_bool(0.5);
        for machine in &mut world.machines[start..end] {
            machine.joins_as_worker = has_workers;
            machine
                .labels
                .insert(zone::LABEL.to_owned(), format!("shop-{}", start + 1));
        }
        end = start;
    }
}
