//! A small cluster with one app, some of whose machines fail for good. A person then does what a machine that is left offers.

use std::time::Duration;

use rand::{RngExt, SeedableRng, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;
use shoal_membership::Profile;
use shoal_scheduler::{
    condition::{self, Remedy, Subject},
    order::{Command, WriteConcern},
    peer::{Input, Peer},
};

use super::Violation;
use crate::{World, project::Project};

const APP: Project = Project("shop");
const SERVICES: [&str; 2] = ["shop_db", "shop_web"];
/// Long enough for all voters, and for the first copies.
const GROWTH: Duration = Duration::from_secs(200);
/// Longer than the wait before a restore.
const PATIENCE: Duration = Duration::from_secs(720);
const LOOK_EVERY: Duration = Duration::from_secs(15);
/// The time in which a remedy must work.
const EFFECT: Duration = Duration::from_secs(120);

pub(super) fn run(seed: u64) -> Result<(), Violation> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut machines = Vec::from_iter(0..rng.random_range(2..=5));
    let mut world = World::new(machines.len(), Profile::Lan, seed);
    (0..machines.len()).for_each(|index| world.set_engine(index, true));
    world.found();
    world.run_for(LOOK_EVERY);
    machines.shuffle(&mut rng);
    let up = APP.up(peer(&mut world, machines[0]), 1, None);
    world.command(machines[0], up, WriteConcern::One);
    world.run_for(GROWTH);
    machines.shuffle(&mut rng);
    let (lost, left) = machines.split_at(rng.random_range(1..machines.len()));
    for &machine in lost {
        tracing::info!(machine = machine + 1, "drill: a machine fails for good");
        if rng.random_bool(0.3) {
            world.input(machine, Input::StopNode);
            world.run_for(LOOK_EVERY * rng.random_range(0..3));
        }
        world.cut_power(machine);
        world.run_for(LOOK_EVERY * rng.random_range(0..3));
    }
    world.run_for(LOOK_EVERY * rng.random_range(2..8));
    bring_back(&mut world, left).map_err(|what| Violation {
        rule: "a remedy ends its condition",
        what,
        at: world.now(),
    })
}

fn peer(world: &mut World, machine: usize) -> &mut Peer {
    let peer = world.machines[machine].peer.as_mut();
    peer.expect("the agent runs")
}

/// `left`: the machines that are up. The person is at the first one.
fn bring_back(world: &mut World, left: &[usize]) -> Result<(), String> {
    let (by, end) = (left[0], world.now() + PATIENCE);
    let runs = |world: &World| SERVICES.iter().all(|name| world.runs_exactly(name, 1));
    while world.now() < end {
        let peer = peer(world, by);
        if let Some(remedy) = condition::remedies(&peer.view(), &peer.data_overview()).first() {
            tracing::info!(machine = by + 1, %remedy, "a person follows a remedy");
            for command in commands_of(remedy, peer)? {
                world.command(by, command, WriteConcern::One);
            }
            world.run_for(EFFECT);
            let alarm = alarm_of_app(world, by);
            return match runs(world) && alarm.is_none() {
                true => Ok(()),
                false => Err(format!("the app is not well after `{remedy}`: {alarm:?}")),
            };
        }
        if runs(world) && alarm_of_app(world, by).is_none() {
            return Ok(());
        }
        world.run_for(LOOK_EVERY);
    }
    let has_data = |index: &usize| {
        let machine = &world.machines[*index];
        !machine.snapshots.is_empty() || machine.contents.contains_key(SERVICES[0])
    };
    match left.iter().any(has_data) {
        true => Err(format!("none is offered: {:?}", alarm_of_app(world, by))),
        false => Ok(()),
    }
}

fn commands_of(remedy: &Remedy, peer: &mut Peer) -> Result<Vec<Command>, String> {
    match remedy {
        Remedy::Recover { force, .. } => (APP.recover(peer, *force))
            .map_err(|refusal| format!("`{remedy}` is refused: {refusal:?}")),
        _ => Err(format!("`{remedy}` has nothing to do with a dead machine")),
    }
}

/// What a machine would say about the app's services if nothing changed.
fn alarm_of_app(world: &mut World, by: usize) -> Option<String> {
    let later = world.machines[by].now(world.now()).wall + PATIENCE;
    let peer = peer(world, by);
    let all = condition::of_cluster(&peer.view(), &peer.data_overview(), &[], later);
    let mut own = (all.iter()).filter(|one| matches!(one.subject, Subject::Service(_)));
    own.find_map(|one| one.cause.sentence())
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_remedies_of_forty_seeds_work() {
        let failed = (0..40).filter_map(|seed| Some((seed, super::run(seed).err()?)));
        assert_eq!(Vec::from_iter(failed), []);
    }
}
