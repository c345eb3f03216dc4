//! Machines whose disk was set back to an earlier state, for example by a copied SD card, a snapshot or a restored
//! backup.

use std::time::Duration;

use serde_json::json;
use shoal_membership::Profile;
use shoal_scheduler::order::{Order, WriteConcern};
use shoal_sim::{Outcome, World};

use crate::demoting::demote;

const SECOND: Duration = Duration::from_secs(1);

/// A cluster that purges removals soon, so that an old disk is soon outdated.
fn cluster(machines: usize, seed: u64) -> World {
    let mut world = World::new(machines, Profile::Lan, seed);
    for machine in &mut world.machines {
        machine.tombstone_age = Some(SECOND);
    }
    world.found();
    world.run_for(SECOND * 5);
    world
}

fn ordered(world: &mut World, index: usize, order: Order) {
    let ticket = world.order_with(index, order, WriteConcern::One);
    let asked = world.now();
    let outcome = world.outcome(index, ticket);
    assert!(
        matches!(outcome, Some(Outcome::Ordered(Ok(_)))),
        "{outcome:?}"
    );
    let took = world.now() - asked;
    assert!(took < SECOND * 6, "the answer took {took:?}");
}

fn create(world: &mut World, index: usize, name: &str) {
    let spec_json = json!({
        "Name": name,
        "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["serve"]}},
        "Mode": {"Replicated": {"Replicas": 2}},
    })
    .to_string();
    ordered(world, index, Order::CreateService { spec_json });
}

fn remove(world: &mut World, index: usize, name: &str) {
    let view = world.machines[index]
        .peer
        .as_mut()
        .expect("an agent")
        .view();
    let mut services = view.services.values();
    let service = services.find(|one| one.spec.name == name).expect(name).id;
    ordered(world, index, Order::RemoveService { service });
}

/// The names of the services that each machine knows.
fn services(world: &mut World) -> Vec<Vec<String>> {
    let machines = world.machines.iter_mut();
    let views = machines.filter_map(|machine| Some(machine.peer.as_mut()?.view()));
    let names = views.map(|view| {
        let services = view.services.values();
        let mut names: Vec<String> = services.map(|one| one.spec.name.clone()).collect();
        names.sort();
        names
    });
    names.collect()
}

fn forgets_all_removals(world: &mut World) {
    let has_none = |world: &World| {
        let mut peers = world.machines.iter().filter_map(|one| one.peer.as_ref());
        world.registries_agree() && peers.all(|peer| peer.registry().tombstones().next().is_none())
    };
    assert!(world.run_until(SECOND * 600, has_none));
}

fn agree(world: &mut World, limit: Duration) {
    let is_whole = |world: &World| {
        let mut peers = world.machines.iter().filter_map(|one| one.peer.as_ref());
        let first = peers.next().map(|peer| peer.observed().digests().root());
        world.registries_agree()
            && peers.all(|peer| Some(peer.observed().digests().root()) == first)
    };
    assert!(world.run_until(limit, is_whole), "the nodes disagree");
}

#[test]
fn a_purged_removal_is_not_undone_by_an_old_disk() {
    for seed in 0..10 {
        let mut world = cluster(3, seed);
        create(&mut world, 0, "old");
        create(&mut world, 1, "stays");
        world.run_for(SECOND * 5);
        world.back_up();
        remove(&mut world, (seed % 3) as usize, "old");
        create(&mut world, 0, "new");
        forgets_all_removals(&mut world);
        assert!(world.set_back(1, 0));
        // With every second seed, the machine is alone at first and believes its old disk.
        let is_alone = seed % 2 == 1;
        if is_alone {
            world.links.partition(&[1], &[0, 2]);
        }
        world.boot(1);
        world.run_for(SECOND * 60);
        world.links.mend();
        agree(&mut world, SECOND * 60);
        let expected = vec![vec!["new".to_owned(), "stays".to_owned()]; 3];
        assert_eq!(services(&mut world), expected, "seed {seed}");
        // The returning machine draws its share after 20 s. For 10 s more, such a slot runs twice by design.
        world.run_for(SECOND * 40);
        assert!(world.running_tasks("old").is_empty(), "seed {seed}");
        assert!(
            world.runs_exactly("stays", 2) && world.runs_exactly("new", 2),
            "seed {seed}: {:?}",
            ["stays", "new"].map(|name| world.running_tasks(name))
        );
    }
}

#[test]
fn a_purged_removal_outlives_the_node_that_has_purged_it() {
    for creator in 0..3 {
        let mut world = cluster(3, 1);
        create(&mut world, creator, "old");
        create(&mut world, creator, "stays");
        world.run_for(SECOND * 5);
        world.back_up();
        remove(&mut world, 0, "old");
        forgets_all_removals(&mut world);
        let node = world.machines[0].id();
        world.cut_power(0);
        ordered(&mut world, 1, Order::RemoveNode { node, force: true });
        world.run_for(SECOND * 120);
        assert!(world.set_back(2, 0));
        world.boot(2);
        world.run_for(SECOND * 120);
        assert_eq!(services(&mut world), [["stays"]; 2], "by {creator}");
    }
}

/// The purger gives its purge up before the other manager has endorsed it, and takes the removed service from the old disk.
#[test]
fn registries_agree_after_a_node_with_an_old_disk_has_demoted_the_purger() {
    for seed in 0..5 {
        let mut world = cluster(3, seed);
        create(&mut world, 1, "old");
        create(&mut world, 1, "stays");
        world.run_for(SECOND * 5);
        world.back_up();
        remove(&mut world, 0, "old");
        forgets_all_removals(&mut world);
        assert!(world.set_back(2, 0));
        world.links.partition(&[2], &[0, 1]);
        world.boot(2);
        world.run_for(SECOND * 20);
        demote(&mut world, 2, 0).unwrap();
        world.links.mend();
        world.links.partition(&[1], &[0, 2]);
        world.run_for(SECOND * 60);
        assert_eq!(services(&mut world)[0], ["old", "stays"], "seed {seed}");
        world.links.mend();
        agree(&mut world, SECOND * 300);
        assert_eq!(services(&mut world), [["stays"]; 3], "seed {seed}");
    }
}

#[test]
fn orders_from_before_and_after_the_restore_all_count() {
    for seed in 20..30 {
        let mut world = cluster(3, seed);
        create(&mut world, 1, "before");
        world.run_for(SECOND * 5);
        world.back_up();
        for name in ["lost-1", "lost-2", "lost-3"] {
            create(&mut world, 1, name);
        }
        world.run_for(SECOND * 5);
        assert!(world.set_back(1, 0));
        world.boot(1);
        // No other node has told the machine anything yet.
        create(&mut world, 1, "first");
        create(&mut world, 1, "second");
        agree(&mut world, SECOND * 10);
        let expected = ["before", "first", "lost-1", "lost-2", "lost-3", "second"];
        let expected = vec![expected.map(str::to_owned).to_vec(); 3];
        assert_eq!(services(&mut world), expected, "seed {seed}");
    }
}

#[test]
fn a_restored_node_that_is_alone_works_with_its_own_disk() {
    let mut world = cluster(3, 40);
    create(&mut world, 1, "before");
    world.run_for(SECOND * 5);
    world.back_up();
    create(&mut world, 1, "lost");
    world.run_for(SECOND * 5);
    for other in [0, 2] {
        world.cut_power(other);
    }
    assert!(world.set_back(1, 0));
    world.boot(1);
    create(&mut world, 1, "alone");
    let runs = |world: &World| world.runs_exactly("before", 2) && world.runs_exactly("alone", 2);
    assert!(world.run_until(SECOND * 10, runs));
    for other in [0, 2] {
        world.boot(other);
    }
    agree(&mut world, SECOND * 30);
    let expected = ["alone", "before", "lost"].map(str::to_owned).to_vec();
    assert_eq!(services(&mut world), vec![expected; 3]);
}

#[test]
fn the_reports_of_a_restored_node_count_again_at_once() {
    for seed in 50..60 {
        let mut world = cluster(3, seed);
        world.back_up();
        // This run of the agent has the same incarnation as the one after the restore, but reports more.
        world.kill_agent(1);
        world.boot(1);
        world.run_for(SECOND * 5);
        for number in 0..5 {
            create(&mut world, 0, &format!("s{number}"));
        }
        world.run_for(SECOND * 20);
        assert!(world.set_back(1, 0));
        // With every second seed, the others don't notice that the machine is off.
        if seed % 2 == 1 {
            world.run_for(SECOND * 20);
        }
        world.boot(1);
        agree(&mut world, SECOND * 3);
    }
}
