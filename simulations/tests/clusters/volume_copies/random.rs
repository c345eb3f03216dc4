//! Random orders and faults while volumes are copied and restored. `SHOAL_SEEDS=2000` runs more seeds than usual.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use shoal_scheduler::spec::Availability;

use super::{set_full, *};
use crate::volume_moves::{mend, move_to, run_seeds, set_availability};

const STEPS: usize = 16;

/// Gives a random order, or causes or ends a random fault. Most faults hit the machine that runs `db`.
fn strike(world: &mut World, rng: &mut ChaCha8Rng) {
    let count = world.machines.len();
    let [by, any] = [(); 2].map(|()| rng.random_range(0..count));
    let home = places(world).pop().filter(|_| rng.random_bool(0.6));
    let machine = home.unwrap_or(any);
    let others: Vec<usize> = (0..count).filter(|other| *other != machine).collect();
    let fault = rng.random_range(0..23);
    tracing::info!(
        fault,
        machine = machine + 1,
        by = by + 1,
        any = any + 1,
        "the test strikes"
    );
    let order = match fault {
        0..3 if world.machines[by].peer.is_none() => return world.boot(by),
        0 => move_to(world, by, Some(any)),
        1 => {
            let availability = [Availability::Drain, Availability::Active][rng.random_range(0..2)];
            set_availability(world, by, machine, availability)
        }
        2 => {
            let mut spec = spec(DB, &[]);
            spec["TaskTemplate"]["ForceUpdate"] = rng.random::<u16>().into();
            update(world, by, &spec)
        }
        3 | 4 => return world.kill_agent(machine),
        5..8 => {
            world.cut_power(machine);
            return;
        }
        8 if world.machines[machine].peer.is_some() => return world.leave(machine),
        9 => return world.freeze(machine, SECOND * rng.random_range(1..40)),
        10..13 => return world.links.partition(&[machine], &others),
        13 => return world.links.cut_one_way(machine, others[0]),
        14 => return world.machines[any].disk.is_full = true,
        15..18 => return set_full(world, machine, true),
        _ => return heal(world),
    };
    // The order may be refused.
    world.order(by, order);
}

fn heal(world: &mut World) {
    mend(world);
    (0..world.machines.len()).for_each(|machine| set_full(world, machine, false));
}

/// Runs a seed. Returns how often the data has changed its machine.
fn run(seed: u64) -> usize {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let services = &[DB, "backup"][..rng.random_range(1..=2)];
    let mut world = with(services, &[], rng.random_range(3..=5), seed);
    world.runtime.stop = SECOND / 100..=SECOND;
    let (mut visited, mut versions) = (vec![0], Vec::new());
    for _ in 0..STEPS {
        strike(&mut world, &mut rng);
        // Many faults should hit the moments in which the data changes.
        let all = |world: &World| -> Vec<_> {
            (0..world.machines.len())
                .map(|at| writes(world, at))
                .collect()
        };
        let end = world.now() + SECOND * rng.random_range(0..45);
        loop {
            let (before, left) = (all(&world), end.saturating_sub(world.now()));
            versions.extend(before.clone());
            if !until(&mut world, left, |world| all(world) != before) || rng.random_bool(0.2) {
                break;
            }
        }
        pass(&mut world, Duration::from_millis(rng.random_range(0..300)));
        visited.extend(places(&world));
    }
    // A machine that was told to stop may need this long.
    for _ in 0..2 {
        heal(&mut world);
        pass(&mut world, SECOND * 70);
    }
    for machine in 0..world.machines.len() {
        let order = set_availability(&mut world, 0, machine, Availability::Active);
        ordered(&mut world, 0, order);
    }
    pass(&mut world, SECOND * 80);
    assert!(
        services.iter().all(|name| world.runs_exactly(name, 1)),
        "{:?}",
        view(&mut world, 0).pending
    );
    check_reports(&mut world, &versions);
    visited.dedup();
    visited.len() - 1
}

/// Checks that each version which the data ever had is part of the present data, or is kept on a machine that has told
/// users about it. Also checks that the present data has its copies.
fn check_reports(world: &mut World, versions: &[Vec<TaskId>]) {
    let (present, copies) = (
        writes(world, places(world)[0]),
        view(world, 0).copies.clone(),
    );
    let aside = copies.iter().flat_map(|copies| &copies.set_aside);
    let reporting: Vec<_> = aside.map(|snapshot| snapshot.node).collect();
    let machines = world.machines.iter();
    let machines = machines.filter(|machine| reporting.contains(&machine.id()));
    let kept: Vec<_> = machines.flat_map(|one| one.snapshots.values()).collect();
    for version in versions.iter().filter(|one| !present.starts_with(one)) {
        let is_kept = kept
            .iter()
            .any(|one| one["data"].writes.starts_with(version));
        assert!(is_kept, "{version:?} is lost without a report: {copies:?}");
    }
    let has_it = |machine: &&shoal_sim::Machine| {
        machine
            .snapshots
            .values()
            .any(|one| one["data"].writes == present)
    };
    assert!(
        world.machines.iter().filter(has_it).count() >= 1,
        "{copies:?}"
    );
}

#[test]
fn no_volume_has_two_writers_and_no_data_is_replaced_without_a_report() {
    run_seeds(10, run);
}
