//! Rare states that the fuzzer has reached, built by hand. The fuzzer's rules must hold in them.

use std::time::Duration;

use serde_json::json;
use shoal_membership::Profile;
use shoal_scheduler::spec::Availability;
use shoal_sim::{
    World,
    checkers::{self, Checker, Happening},
};

use crate::{
    demoting::demote,
    secrets,
    singletons::{change_node, with_bot},
    updates,
};

const MINUTE: Duration = Duration::from_secs(60);

fn rule(name: &str) -> Box<dyn Checker + Send> {
    checkers::all()
        .into_iter()
        .find(|rule| rule.name() == name)
        .expect("a rule with this name")
}

fn stays_quiet(world: &mut World, periods: usize) {
    let mut quiet = rule("a cluster at rest is quiet");
    for _ in 0..periods {
        quiet.heard(world, &Happening::Still);
        world.run_for(MINUTE * 2);
        assert_eq!(quiet.at_rest(world), Ok(()));
    }
}

#[test]
fn an_agent_that_starts_twice_on_a_full_disk_finds_a_new_incarnation_and_keeps_its_tasks() {
    let mut world = World::cluster(3, Profile::Lan, 1);
    updates::deploy(&mut world, 3, &json!({}));
    let (tasks, mut lives) = (
        world.running_tasks("web"),
        rule("no node starts a new incarnation without a reason"),
    );
    world.machines[1].disk.is_full = true;
    for _ in 0..2 {
        world.kill_agent(1);
        world.boot(1);
        let end = world.now() + MINUTE;
        while let Some(machine) = world.next_event(end) {
            assert_eq!(lives.after_event(&world, machine), Ok(()));
        }
    }
    assert!(world.reports_agree());
    assert_eq!(world.running_tasks("web"), tasks);
}

#[test]
fn an_old_task_stays_if_only_a_demoted_node_can_open_the_secret_of_an_update() {
    let mut world = World::cluster(2, Profile::Lan, 1);
    change_node(&mut world, 0, 1, |spec| {
        spec.availability = Availability::Drain
    });
    demote(&mut world, 0, 1).unwrap();
    updates::deploy(&mut world, 1, &json!({}));
    // As after the loss of all managers that had the key.
    let demoted = world.machines[1].id();
    secrets::make_secret_for(&mut world, 0, &[demoted]);
    let mut changed: serde_json::Value = updates::spec("serve", 1, &json!({})).parse().unwrap();
    changed["TaskTemplate"]["ContainerSpec"]["Command"] = json!(["other"]);
    changed["TaskTemplate"]["ContainerSpec"]["Secrets"] =
        json!([{"SecretID": secrets::SECRET.to_string(), "SecretName": "db"}]);
    updates::update(&mut world, 0, Some(changed.to_string()));
    world.run_for(MINUTE * 3);
    assert_eq!(updates::running(&world), updates::of("serve", 1));
    assert_eq!(rule("every slot runs once").at_rest(&world), Ok(()));
}

#[test]
fn voters_that_can_not_reach_each_other_rarely_ask_for_a_change() {
    let mut world = World::new(5, Profile::Lan, 1);
    world.found_with(3);
    world.run_for(MINUTE * 2);
    for index in [3, 4] {
        assert_eq!(world.join(index, 0), None);
    }
    world.run_for(MINUTE / 6);
    for index in 0..3 {
        world.put_behind_nat(index);
    }
    world.run_for(MINUTE * 5);
    stays_quiet(&mut world, 1);
}

#[test]
fn a_singleton_runs_on_if_its_machine_reaches_most_voters_only_through_another_one() {
    let (mut world, _) = with_bot(5, 1);
    change_node(&mut world, 0, 0, |spec| {
        spec.availability = Availability::Drain
    });
    world.run_for(MINUTE);
    let before = world.running_tasks("bot");
    assert_eq!(before.len(), 1);
    for index in 1..5 {
        world.put_behind_nat(index);
    }
    world.run_for(MINUTE * 5);
    stays_quiet(&mut world, 4);
    assert_eq!(world.running_tasks("bot"), before);
}

#[test]
fn a_founder_answers_users_only_when_it_has_its_name() {
    let mut world = World::new(1, Profile::Lan, 1);
    world.machines[0].disk.delay = MINUTE / 60..=MINUTE / 60;
    world.boot(0);
    assert!(world.run_until(MINUTE, |world| {
        world.machines[0].peer.as_ref().unwrap().knows_cluster()
    }));
    let view = world.machines[0].peer.as_mut().unwrap().view();
    assert_eq!(view.nodes[&view.this_node].hostname, "n1");
}
