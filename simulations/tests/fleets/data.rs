//! Secrets, leases and copies in a shop of workers that is cut off.

use rand::{RngExt, SeedableRng};
use shoal_scheduler::{
    order::NewFile,
    spec::{Availability, FileKind, FileSpec},
    task::FileId,
};

use super::*;

const DECADES: Duration = Duration::from_secs(50 * 365 * 86_400);

pub(super) fn workers_with(spec: &Value, seed: u64) -> World {
    let mut world = fleet(2, seed);
    world
        .machines
        .iter_mut()
        .for_each(|machine| machine.clock.ahead = DECADES);
    demote_all(&mut world);
    let secret = NewFile {
        kind: FileKind::Secret,
        id: FileId(7),
        spec: FileSpec {
            name: "pin".into(),
            ..FileSpec::default()
        },
        contents: vec![1].into(),
        digest: String::new(),
        sealed: vec![(world.machines[0].id(), vec![1])],
    };
    order(&mut world, Order::CreateFile(Box::new(secret))).unwrap();
    deploy(&mut world, spec).unwrap();
    world.run_for(MINUTE * 2);
    assert_eq!(tills(&world, 1).len(), 1, "seed {seed}");
    world
}

/// The boxes have no batteries, so their clocks are decades behind afterwards.
fn reboot_cut_off(world: &mut World) {
    cut(world, 1);
    for machine in boxes(1) {
        world.cut_power(machine);
        world.machines[machine].clock.ahead = Duration::ZERO;
    }
    world.run_for(MINUTE);
    for machine in boxes(1) {
        world.boot(machine);
    }
    world.run_for(MINUTE);
}

pub(super) fn with_copies() -> Value {
    let (mut spec, labels) = (
        till(),
        json!({"shoal.copies": "1", "shoal.every": "10s", "shoal.restore_after": "20s"}),
    );
    spec["TaskTemplate"]["ContainerSpec"]["Mounts"] = json!([{"Type": "volume", "Source": "data", "Target": "/data", "VolumeOptions": {"Labels": labels}}]);
    spec
}

#[test]
fn a_neighbour_has_the_secret_at_once_and_a_lying_worker_never() {
    for seed in 0..2 {
        let mut spec = till();
        spec["TaskTemplate"]["ContainerSpec"]["Secrets"] =
            json!([{"SecretID": FileId(7).to_string(), "SecretName": "pin"}]);
        spec["TaskTemplate"]["Placement"]["Constraints"] =
            json!(["node.labels.shoal.zone==shop-1"]);
        let mut world = workers_with(&spec, seed);
        change_node(&mut world, 4, |spec| spec.labels.clear()).unwrap();
        world.run_for(MINUTE);
        world.machines[4].labels = world.machines[1].labels.clone();
        world.kill_agent(4);
        world.boot(4);
        reboot_cut_off(&mut world);
        assert_eq!(
            view(&mut world, 0).secrets[&FileId(7)].readers,
            [0, 1, 2, 3]
                .map(|machine| world.machines[machine].id())
                .into()
        );
        for _ in 0..2 {
            world.cut_power(tills(&world, 1)[0].0);
            assert!(
                world.run_until(SECOND * 4, |world| tills(world, 1).len() == 1),
                "seed {seed}"
            );
        }
    }
}

#[test]
fn a_singleton_never_runs_twice_in_its_shop_and_its_lease_numbers_grow() {
    for seed in 0..setting("SHOAL_SEEDS", 3) {
        let (mut spec, mut rng, mut last) =
            (till(), rand_xoshiro::SplitMix64::seed_from_u64(seed), 0);
        spec["Labels"]["shoal.singleton"] = "true".into();
        let mut world = workers_with(&spec, seed);
        reboot_cut_off(&mut world);
        for _ in 0..6 {
            let (holder, task) = tills(&world, 1)[0];
            let lease = world.machines[holder].tasks[&task].report.lease;
            assert!(std::mem::replace(&mut last, lease) < lease, "seed {seed}");
            match rng.random_range(0..3) {
                0 => {
                    world.cut_power(holder);
                }
                1 => world.kill_agent(holder),
                _ => world.links.partition(&[holder], &boxes(1)),
            }
            for _ in 0..2 {
                assert!(
                    !world.run_until(SECOND * rng.random_range(30..90), |world| tills(world, 1)
                        .len()
                        > 1),
                    "seed {seed}"
                );
                assert!(
                    world.run_until(SECOND * 15, |world| tills(world, 1).len() == 1),
                    "seed {seed}"
                );
                world.links.mend();
                if rng.random() {
                    cut(&mut world, 1);
                }
                if !world.machines[holder].has_agent() {
                    world.boot(holder);
                }
            }
        }
    }
}

#[test]
fn a_zone_gets_new_voters_only_after_a_user_has_removed_the_lost_ones() {
    let mut spec = till();
    spec["Labels"]["shoal.singleton"] = "true".into();
    let mut world = workers_with(&spec, 1);
    let voters = |world: &World| {
        world.machines[0].peer.as_ref().unwrap().zones()[1]
            .voters
            .len()
    };
    assert_eq!(voters(&world), 3);
    world.cut_power(1);
    world.cut_power(2);
    world.run_for(MINUTE * 5);
    assert_eq!(tills(&world, 1), []);
    for node in [1, 2].map(|machine| world.machines[machine].id()) {
        order(&mut world, Order::RemoveNode { node, force: true }).unwrap();
    }
    assert!(world.run_until(MINUTE * 2, |world| tills(world, 1).len() == 1));
    assert_eq!(voters(&world), 1);
}

#[test]
fn a_copy_stays_in_the_shop_and_is_restored_there() {
    for seed in 0..2 {
        let mut world = workers_with(&with_copies(), seed);
        reboot_cut_off(&mut world);
        let (home, other) = (tills(&world, 1)[0].0, tills(&world, 2));
        let written = world.machines[home].contents["data"].writes.clone();
        assert!(world.machines[0].snapshots.is_empty());
        world.cut_power(home);
        world.run_for(MINUTE * 2);
        let new = tills(&world, 1);
        assert!(
            world.machines[new[0].0].contents["data"]
                .writes
                .starts_with(&written),
            "seed {seed}"
        );
        world.boot(home);
        world.links.mend();
        world.run_for(MINUTE * 3);
        assert_eq!(
            (tills(&world, 1), tills(&world, 2)),
            (new, other),
            "seed {seed}"
        );
    }
}

#[test]
fn data_leaves_a_drained_box_and_serves_a_new_service_of_the_same_name() {
    let mut world = workers_with(&with_copies(), 1);
    let (home, first) = tills(&world, 1)[0];
    assert!(
        move_to(&mut world, home, "shop-2")
            .unwrap_err()
            .contains("drain the node first")
    );
    change_node(&mut world, home, |spec| {
        spec.availability = Availability::Drain
    })
    .unwrap();
    world.run_for(MINUTE * 2);
    move_to(&mut world, home, "store").unwrap();
    let service = *view(&mut world, 0).services.keys().next().unwrap();
    order(&mut world, Order::RemoveService { service }).unwrap();
    world.run_for(MINUTE);
    deploy(&mut world, &with_copies()).unwrap();
    world.run_for(MINUTE);
    let new = tills(&world, 1)[0].0;
    assert!(new != home && world.machines[new].contents["data"].writes.contains(&first));
}

#[test]
fn a_cut_off_shop_restores_a_copy_if_the_home_does_not_boot_after_a_blackout() {
    let mut world = workers_with(&with_copies(), 1);
    let (home, first) = tills(&world, 1)[0];
    cut(&mut world, 1);
    for machine in boxes(1) {
        world.cut_power(machine);
    }
    for machine in boxes(1).into_iter().filter(|machine| *machine != home) {
        world.boot(machine);
    }
    world.run_for(MINUTE * 4);
    assert_eq!(tills(&world, 1), []);
    world.run_for(MINUTE * 2);
    let new = tills(&world, 1)[0].0;
    assert!(world.machines[new].contents["data"].writes.contains(&first));
}

#[test]
fn a_worker_carries_out_the_move_that_a_neighbour_orders() {
    let mut world = workers_with(&with_copies(), 1);
    let home = tills(&world, 1)[0].0;
    let to = home % 3 + 1;
    change_node(&mut world, to, |spec| spec.role = NodeSpec::MANAGER.into()).unwrap();
    world.run_for(SECOND * 10);
    let (service, node) = (
        *view(&mut world, to).services.keys().next().unwrap(),
        Some(world.machines[to].id()),
    );
    world.order(
        to,
        Order::MoveVolume {
            service,
            slot: shoal_scheduler::task::Slot::Number(1),
            node,
            rate_max: 0,
        },
    );
    world.run_for(MINUTE);
    assert_eq!(
        Vec::from_iter(tills(&world, 1).iter().map(|till| till.0)),
        [to]
    );
}

/// The box that has handed the data over has a later clock than the one that hands it back.
#[test]
fn data_moves_between_workers_whatever_their_clocks_say() {
    let mut world = workers_with(&with_copies(), 1);
    let first = tills(&world, 1)[0].0;
    world.machines[first].clock.ahead += DECADES;
    let mut home = first;
    for _ in 0..2 {
        change_node(&mut world, home, |spec| {
            spec.availability = Availability::Drain
        })
        .unwrap();
        world.run_for(MINUTE);
        let now = Vec::from_iter(tills(&world, 1).iter().map(|till| till.0));
        assert!(now.len() == 1 && now[0] != home, "from {home} to {now:?}");
        home = now[0];
    }
}

#[test]
fn the_wait_for_a_home_in_another_zone_begins_when_it_goes_out_of_sight() {
    let (mut world, mut spec) = (fleet(1, 0), with_copies());
    spec["Labels"] = json!({});
    spec["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["VolumeOptions"]["Labels"] =
        json!({"shoal.copies": "3", "shoal.every": "10s", "shoal.restore_after": "2m"});
    for shunned in [&[0, 2, 3][..], &[2, 3]] {
        let ids = shunned.iter().map(|one| world.machines[*one].id());
        spec["TaskTemplate"]["Placement"]["Constraints"] =
            ids.map(|id| format!("node.id!={id}")).collect();
        deploy(&mut world, &spec).unwrap();
        world.run_for(MINUTE * 5);
    }
    let places =
        |world: &World| Vec::from_iter(world.running_tasks("till").iter().map(|one| one.0));
    assert_eq!(places(&world), [1]);
    cut(&mut world, 1);
    world.cut_power(1);
    world.run_for(MINUTE);
    world.links.mend();
    world.run_for(SECOND * 55);
    assert_eq!(places(&world), [0; 0]);
    world.run_for(MINUTE * 6);
    assert_eq!(places(&world), [0]);
}
