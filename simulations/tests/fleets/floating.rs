//! Floating addresses, at home and in shops.

use shoal_scheduler::spec::Availability;
use shoal_sim::lan::Lan;

use super::*;

const ADDRESS: &str = "192.168.1.200";

fn list(world: &mut World, zone: &str, addresses: &str) -> Result<(), String> {
    let known = view(world, 0);
    let mut spec = known.spec.clone();
    spec.labels
        .insert(format!("shoal.addresses.{zone}"), addresses.into());
    order(
        world,
        Order::UpdateCluster {
            version: known.spec_version,
            spec,
        },
    )
}

struct Home {
    world: World,
    lan: Lan,
    seed: u64,
}

impl Home {
    fn of(machines: usize, seed: u64) -> Self {
        let mut world = World::cluster(machines, Default::default(), seed);
        list(&mut world, "default", ADDRESS).unwrap();
        Self {
            lan: Lan::new(&world, ADDRESS.parse().unwrap()),
            world,
            seed,
        }
    }

    #[track_caller]
    fn holders_after(&mut self, time: Duration) -> Vec<usize> {
        assert_eq!(
            self.lan.run_for(&mut self.world, time),
            Ok(()),
            "seed {}",
            self.seed
        );
        self.lan.holders(&self.world)
    }

    #[track_caller]
    fn holder_after(&mut self, seconds: u32) -> usize {
        let holders = self.holders_after(SECOND * seconds);
        assert_eq!(holders.len(), 1, "seed {}", self.seed);
        holders[0]
    }

    fn isolate(&mut self, machine: usize) {
        self.world.links.partition(
            &[machine],
            &Vec::from_iter((0..self.world.machines.len()).filter(|one| *one != machine)),
        );
    }
}

#[test]
fn the_last_machine_holds_the_address_and_those_that_return_leave_it_there() {
    for seed in 0..6 {
        let mut home = Home::of(3, seed);
        let dead = [(); 2].map(|()| {
            let holder = home.holder_after(4);
            home.world.cut_power(holder);
            holder
        });
        let last = home.holder_after(4);
        dead.into_iter()
            .for_each(|machine| home.world.boot(machine));
        assert_eq!(home.holder_after(45), last);
        // The one that was cut off gives way, whether or not it had the address first.
        for cut in [dead[0], last] {
            home.isolate(cut);
            let mut holders = home.holders_after(MINUTE);
            assert_eq!(holders.len(), 2);
            holders.retain(|one| *one != cut);
            home.world.links.mend();
            assert_eq!(
                [home.holder_after(3), home.holder_after(60)],
                [holders[0]; 2],
                "seed {seed}"
            );
        }
    }
}

#[test]
fn an_address_outlasts_a_restart_of_its_agent_but_not_a_long_freeze() {
    let mut home = Home::of(3, 1);
    let first = home.holder_after(4);
    home.world.kill_agent(first);
    assert_eq!(home.holder_after(8), first);
    home.world.boot(first);
    assert_eq!(home.holder_after(30), first);
    home.world.freeze(first, SECOND * 20);
    let second = home.holder_after(15);
    assert_ne!(second, first);
    assert_eq!(home.holder_after(20), second);
}

#[test]
fn a_drain_and_a_shutdown_hand_the_address_over_without_a_gap() {
    for seed in 0..6 {
        let mut home = Home::of(2, seed);
        let first = home.holder_after(4);
        change_node(&mut home.world, first, |spec| {
            spec.availability = Availability::Drain
        })
        .unwrap();
        assert!((0..100).all(|_| !home.holders_after(SECOND / 50).is_empty()));
        assert_eq!(home.holder_after(0), 1 - first);
        // A drained machine is better than none.
        home.world.leave(1 - first);
        assert!((0..100).all(|_| !home.holders_after(SECOND / 50).is_empty()));
        assert_eq!(home.holder_after(0), first);
    }
}

#[test]
fn each_shop_has_the_address_for_itself_also_without_an_uplink() {
    let mut world = fleet(2, 1);
    demote_all(&mut world);
    for zone in ["shop-1", "shop-2"] {
        list(&mut world, zone, ADDRESS).unwrap();
    }
    let mut home = Home {
        lan: Lan::new(&world, ADDRESS.parse().unwrap()),
        world,
        seed: 1,
    };
    let before = home.holders_after(SECOND * 20);
    let seen = home.world.machines[0]
        .peer
        .as_ref()
        .unwrap()
        .floating_addresses();
    assert_eq!(
        Vec::from_iter(seen.iter().flat_map(|one| one.holders.clone())),
        [0, 1].map(|shop| home.world.machines[before[shop]].id())
    );
    cut(&mut home.world, 1);
    home.world.cut_power(before[0]);
    let after = home.holders_after(SECOND * 4);
    assert!(boxes(1).contains(&after[0]) && after[1..] == before[1..]);
}

#[test]
fn wrong_addresses_and_older_nodes_are_refused() {
    let mut world = World::cluster(2, Default::default(), 1);
    for wrong in [
        "pi",
        "127.0.0.1",
        "::ffff:0.0.0.0",
        "224.0.0.1",
        "fe80::1",
        "10.0.0.1/8",
        "10.0.0.1,",
        &[ADDRESS; 17].join(","),
    ] {
        assert!(
            list(&mut world, "default", wrong)
                .unwrap_err()
                .contains("floating address"),
            "{wrong}"
        );
    }
    world.change_facts(1, |facts| facts.feature_level = 2);
    world.run_for(SECOND);
    assert!(
        list(&mut world, "default", ADDRESS)
            .unwrap_err()
            .contains("upgrade n2")
    );
    let mut spec = till();
    spec["Labels"] = json!({"shoal.host": "a.lan", "shoal.allow": "private"});
    assert!(
        deploy(&mut world, &spec)
            .unwrap_err()
            .contains("upgrade n2")
    );
}

#[test]
fn a_removed_node_lets_go_at_once() {
    let mut home = Home::of(3, 1);
    let first = home.holder_after(4);
    let node = home.world.machines[first].id();
    home.world
        .order((first + 1) % 3, Order::RemoveNode { node, force: true });
    assert_ne!(home.holder_after(5), first);
}

/// On slow links, SWIM needs longer than a keeper does, above all while it probes another missing node.
#[test]
fn the_address_is_taken_before_its_holder_is_suspected() {
    for (mark, missing, seconds) in [
        ("address-silent-while-all-seem-up", 0, 11),
        ("address-silent-while-a-node-is-missing", 1, 8),
    ] {
        shoal_sim::marks::expect(mark, || {
            for seed in 0..4 {
                let mut world = World::cluster(6, shoal_membership::Profile::Edge, seed);
                list(&mut world, "default", ADDRESS).unwrap();
                let lan = Lan::new(&world, ADDRESS.parse().unwrap());
                let mut home = Home { world, lan, seed };
                let holder = home.holder_after(60);
                for other in 1..=missing {
                    home.world.cut_power((holder + other) % 6);
                }
                assert_eq!(home.holder_after(120), holder);
                home.world.cut_power(holder);
                assert_ne!(home.holder_after(seconds), holder);
            }
        });
    }
}
