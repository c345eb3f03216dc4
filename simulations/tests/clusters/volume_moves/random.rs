//! Random orders and faults while data moves. `SHOAL_SEEDS=2000` runs more seeds than usual.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use tracing_subscriber::fmt::format::Writer;

use super::*;

const MACHINES: usize = 3;
const STEPS: usize = 25;
const SEEDS: u64 = 20;

/// Gives a random order, or causes or ends a random fault.
fn strike(world: &mut World, rng: &mut ChaCha8Rng) {
    let [by, machine] = [(); 2].map(|()| rng.random_range(0..MACHINES));
    let others: Vec<usize> = (0..MACHINES).filter(|other| *other != machine).collect();
    let runs = |at: usize| world.machines[at].peer.is_some();
    let order = match rng.random_range(0..20) {
        _ if !runs(by) => return world.boot(by),
        0..5 => move_to(world, by, Some(machine)),
        5 => move_to(world, by, None),
        6 => set_availability(world, by, machine, Availability::Drain),
        7 | 8 => set_availability(world, by, machine, Availability::Active),
        9 => {
            let mut spec = spec(DB, &[]);
            spec["TaskTemplate"]["ForceUpdate"] = rng.random::<u16>().into();
            update(world, by, &spec)
        }
        10 => {
            let constraint = format!("node.hostname!=n{}", machine + 1);
            update(world, by, &spec(DB, &[&constraint]))
        }
        11 => return world.kill_agent(machine),
        12 => {
            world.cut_power(machine);
            return;
        }
        13 if runs(machine) => return world.leave(machine),
        14 => return world.freeze(machine, SECOND * rng.random_range(1..10)),
        15 => return world.links.partition(&[machine], &others),
        16 => return world.links.cut_one_way(machine, others[0]),
        17 => return world.machines[machine].disk.is_full = true,
        _ => return mend(world),
    };
    // The order may be refused.
    world.order(by, order);
}

/// Ends all faults.
pub(crate) fn mend(world: &mut World) {
    world.links.mend();
    for machine in 0..world.machines.len() {
        world.machines[machine].disk.is_full = false;
        if world.machines[machine].peer.is_none() {
            world.boot(machine);
        }
    }
}

/// Runs a seed. Returns how often the data has moved.
fn run(seed: u64) -> usize {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let services = &[DB, "backup"][..rng.random_range(1..=2)];
    let mut world = with(services, MACHINES, seed);
    world.runtime.copy = SECOND / 10..=SECOND * 3;
    world.runtime.stop = SECOND / 100..=SECOND;
    let mut visited = vec![0];
    for _ in 0..STEPS {
        strike(&mut world, &mut rng);
        // Many faults should hit the short steps at the end of a move.
        let is_late = |world: &World| {
            let mut stages = (0..MACHINES).flat_map(|at| states(world, at));
            stages.any(|(stage, _)| matches!(stage, MoveStage::Stopping | MoveStage::Finishing))
        };
        until(&mut world, SECOND * rng.random_range(0..6), is_late);
        pass(
            &mut world,
            Duration::from_millis(rng.random_range(0..1_000)),
        );
        visited.extend(places(&world));
    }
    // A machine that was told to stop may need this long.
    for _ in 0..2 {
        mend(&mut world);
        pass(&mut world, SECOND * 100);
    }
    give(&mut world, |world, by| update(world, by, &spec(DB, &[])));
    for machine in 0..MACHINES {
        give(&mut world, |world, by| {
            set_availability(world, by, machine, Availability::Active)
        });
    }
    let all_run = |world: &World| services.iter().all(|name| world.runs_exactly(name, 1));
    assert!(
        until(&mut world, SECOND * 120, all_run).is_some(),
        "{:?}",
        view(&mut world, 0).pending
    );
    visited.dedup();
    visited.len() - 1
}

#[test]
fn no_write_is_lost_and_no_volume_has_two_writers_whatever_happens_during_moves() {
    run_seeds(SEEDS, run);
}

/// Runs the first seeds. `usual`: how many, unless `SHOAL_SEEDS` is set. `run` returns how often the data has moved. With
/// `SHOAL_SEED`, only that seed runs, and it prints the logs of all nodes.
#[expect(clippy::print_stdout, reason = "the test harness captures it")]
pub(crate) fn run_seeds(usual: u64, run: fn(u64) -> usize) {
    if let Ok(seed) = std::env::var("SHOAL_SEED") {
        let timer: fn(&mut Writer<'_>) -> std::fmt::Result = |line| {
            let (at, machine) = shoal_sim::moment();
            write!(line, "{at:.3?} n{}", machine + 1)
        };
        let log = tracing_subscriber::fmt()
            .with_timer(timer)
            .with_target(false)
            .with_ansi(false)
            .with_test_writer();
        tracing::subscriber::with_default(log.finish(), || run(seed.parse().expect("a number")));
        return;
    }
    let seeds =
        std::env::var("SHOAL_SEEDS").map_or(usual, |seeds| seeds.parse().expect("a number"));
    let runs = (0..seeds).map(|seed| (seed, std::panic::catch_unwind(|| run(seed))));
    let (mut failed, mut moves) = (Vec::new(), 0);
    for (seed, run) in runs {
        match run {
            Ok(count) => moves += count as u64,
            Err(_) => failed.push(seed),
        }
    }
    println!("{seeds} seeds, {moves} moves");
    assert_eq!(failed, [0; 0], "these seeds have failed");
    assert!(moves > seeds / 2, "too few moves to prove anything");
}
