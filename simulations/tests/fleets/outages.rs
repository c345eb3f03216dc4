//! Uplinks and machines fail.

use rand::{RngExt, SeedableRng};
use shoal_scheduler::view::{Clients, NodeStatus};

use super::*;

fn status(world: &mut World, by: usize, of: usize) -> NodeStatus {
    view(world, by).nodes[&world.machines[of].id()].status
}

/// For a longer search, set `SHOAL_FIRST_SEED`, `SHOAL_SEEDS` and `SHOAL_OUTAGE_SECONDS`.
#[test]
fn outages_start_and_stop_no_task() {
    // With seed 348, the shops find each other while the head office is dead.
    for seed in (setting("SHOAL_FIRST_SEED", 0)..setting("SHOAL_SEEDS", 8)).chain([348]) {
        let (mut world, mut rng, mut spec) = (
            fleet(2, seed),
            rand_xoshiro::SplitMix64::seed_from_u64(seed),
            till(),
        );
        let replicas = rng.random_range(1..=4);
        spec["Mode"] = json!({"Replicated": {"Replicas": replicas}});
        spec["Labels"]["shoal.singleton"] = (replicas == 1).to_string().into();
        if rng.random() {
            demote_all(&mut world);
        }
        deploy(&mut world, &spec).unwrap();
        world.run_for(MINUTE);
        assert_eq!(
            [1, 2].map(|shop| tills(&world, shop).len()),
            [replicas; 2],
            "seed {seed}"
        );
        let before = all_tasks(&world);
        for seconds in [
            rng.random_range(5..60),
            rng.random_range(5..=setting("SHOAL_OUTAGE_SECONDS", 600)),
        ] {
            let shop = rng.random_range(0..=2);
            if shop == 0 {
                world.cut_power(0);
            } else {
                cut(&mut world, shop);
            }
            world.run_for(Duration::from_secs(seconds));
            if shop == 0 {
                world.boot(0);
            } else {
                world.links.mend();
            }
            world.run_for(SECOND * rng.random_range(1..30));
        }
        let all = world.running();
        assert!(
            (0..80).any(|_| {
                world.run_for(SECOND * 5);
                world.all_see(&all, &all) && world.registries_agree()
            }),
            "seed {seed}"
        );
        world.run_for(SECOND * 30);
        assert_eq!(all_tasks(&world), before, "seed {seed}");
    }
}

#[test]
fn a_dead_box_is_down_but_a_silent_shop_is_neither_down_nor_evicted() {
    let mut world = fleet(3, 1);
    world.machines[0].forget_after = Some(MINUTE * 5);
    world.kill_agent(0);
    world.boot(0);
    world.run_for(MINUTE);
    world.cut_power(4);
    cut(&mut world, 1);
    world.run_for(SECOND * 12);
    assert_eq!(
        [0, 7].map(|by| status(&mut world, by, 4)),
        [NodeStatus::Down; 2]
    );
    world.run_for(MINUTE * 10);
    assert_eq!(
        [(0, 1), (7, 2), (1, 0)].map(|(by, of)| status(&mut world, by, of)),
        [NodeStatus::Unknown; 3]
    );
    let zones = world.machines[7].peer.as_ref().unwrap().zones();
    assert_eq!(
        Vec::from_iter(zones.iter().map(|zone| (zone.alive, zone.nodes))),
        [(1, 1), (0, 3), (2, 2), (3, 3)]
    );
    assert!(zones[1].silent_for > Some(MINUTE * 9));
}

#[test]
fn ordinary_tasks_are_replaced_late_and_only_by_the_larger_side() {
    let (mut world, mut spec) = (fleet(3, 1), till());
    (spec["Labels"], spec["Mode"]) = (json!({}), json!({"Replicated": {"Replicas": 9}}));
    deploy(&mut world, &spec).unwrap();
    world.run_for(MINUTE);
    let (before, own) = (all_tasks(&world), tills(&world, 1));
    cut(&mut world, 1);
    world.run_for(MINUTE * 25);
    assert_eq!(all_tasks(&world), before);
    world.run_for(MINUTE * 10);
    assert_eq!(
        (
            tills(&world, 2).len() + tills(&world, 3).len(),
            tills(&world, 1)
        ),
        (9, own)
    );
    world.links.mend();
    world.run_for(MINUTE * 8);
    assert!(world.runs_exactly("till", 9));
}

#[test]
fn a_restart_of_the_head_office_moves_nothing() {
    for seed in 0..4 {
        let (mut world, mut spec) = (fleet(3, seed), till());
        (
            spec["Labels"],
            spec["TaskTemplate"]["Placement"],
            spec["Mode"],
        ) = (
            json!({}),
            json!({}),
            json!({"Replicated": {"Replicas": 20}}),
        );
        deploy(&mut world, &spec).unwrap();
        world.run_for(MINUTE);
        let before = all_tasks(&world);
        world.kill_agent(0);
        world.run_for(MINUTE * 2);
        world.boot(0);
        world.run_for(MINUTE * 3);
        assert_eq!(all_tasks(&world), before, "seed {seed}");
    }
}

#[test]
fn clients_stay_in_their_shop_and_a_box_in_the_wrong_zone_is_noticed() {
    let mut world = fleet(2, 1);
    deploy(&mut world, &till()).unwrap();
    world.run_for(MINUTE);
    for (machine, tasks) in [(0, 2), (1, 1)] {
        let seen = view(&mut world, machine);
        assert_eq!(seen.tasks.len(), tasks);
        assert!(
            seen.tasks
                .values()
                .all(|task| (task.clients == Clients::OfService) != seen.is_distant(task.node))
        );
    }
    assert!(
        move_to(&mut world, 1, "Shop 2")
            .unwrap_err()
            .contains("invalid label shoal.zone")
    );
    move_to(&mut world, 1, "shop-2").unwrap();
    world.run_for(MINUTE);
    assert!(
        view(&mut world, 0)
            .warnings
            .concat()
            .contains("zone shop-2 can't reach each other")
    );
    move_to(&mut world, 1, "shop-1").unwrap();
    world.run_for(MINUTE * 2);
    assert_eq!(view(&mut world, 0).warnings, [""; 0]);
    assert_eq!([1, 2].map(|shop| tills(&world, shop).len()), [1, 1]);
}

#[test]
fn zones_wait_for_older_nodes() {
    let mut world = World::cluster(3, Default::default(), 1);
    world.change_facts(2, |facts| facts.feature_level = 2);
    world.run_for(SECOND);
    assert!(
        move_to(&mut world, 1, "shop-1")
            .unwrap_err()
            .contains("upgrade n3")
    );
    assert!(
        deploy(&mut world, &till())
            .unwrap_err()
            .contains("upgrade n3")
    );
    world.machines[1]
        .labels
        .insert("shoal.zone".into(), "shop-1".into());
    world.kill_agent(1);
    world.boot(1);
    world.run_for(MINUTE);
    assert!(!view(&mut world, 0).uses_zones());
    world.change_facts(2, |_| {});
    world.run_for(MINUTE);
    assert!(view(&mut world, 0).uses_zones() && world.all_see(&[0, 1, 2], &[0, 1, 2]));
}

#[test]
fn a_tombstone_is_purged_only_after_an_offline_shop_has_held_it() {
    let mut world = fleet(2, 1);
    world.machines[4].tombstone_age = Some(MINUTE);
    world.kill_agent(4);
    world.boot(4);
    deploy(&mut world, &till()).unwrap();
    world.run_for(MINUTE);
    cut(&mut world, 1);
    let service = *view(&mut world, 4).services.keys().next().unwrap();
    world.order(4, Order::RemoveService { service });
    for tombstones in [1, 0] {
        world.run_for(MINUTE * 10);
        assert_eq!(
            world.machines[0]
                .peer
                .as_ref()
                .unwrap()
                .registry()
                .tombstones()
                .count(),
            tombstones
        );
        world.links.mend();
    }
    assert_eq!(world.running_tasks("till"), []);
}

#[test]
fn a_singleton_that_may_run_in_only_one_zone_goes_on_without_its_uplink() {
    shoal_sim::marks::expect("voter-behind-a-hub", || {
        for seed in 0..2 {
            let mut world = fleet(2, seed);
            let mut spec = till();
            spec["Labels"] = json!({"shoal.singleton": "true"});
            let zone = view(&mut world, 0).nodes[&world.machines[1].id()]
                .spec
                .zone()
                .to_owned();
            spec["TaskTemplate"]["Placement"]["Constraints"] =
                json!([format!("node.labels.shoal.zone=={zone}")]);
            deploy(&mut world, &spec).unwrap();
            world.run_for(MINUTE * 2);
            let before = tills(&world, 1);
            assert_eq!(before.len(), 1);
            cut(&mut world, 1);
            world.run_for(MINUTE * 5);
            assert_eq!(tills(&world, 1), before);
            world.links.mend();
            world.run_for(MINUTE * 3);
            assert_eq!(tills(&world, 1), before);
        }
    });
}
