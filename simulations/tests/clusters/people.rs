//! Grants are given and taken on both sides of partitions, and all nodes accept the same writes in the end. Quotas hold back the
//! same slots on all nodes.

use std::{collections::BTreeMap, time::Duration};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::json;
use shoal_membership::{Profile, SecretKey};
use shoal_scheduler::{
    access::{Grant, GrantId, PersonKey, Purpose, Quota, rules_of_role},
    order::{Order, OrderError},
    registry::{Registry, may},
};
use shoal_sim::{Outcome, World};

use crate::{
    ordering::ordered,
    volume_moves::{SECOND, update},
};

const NODES: usize = 5;

/// In seed 136, a lock counted only while the node held a removal that the lock made it drop.
const ONCE_FAILED: [u64; 1] = [136];

fn secret(person: u8) -> SecretKey {
    SecretKey::from_seed(&[100 + person; 32])
}

/// The first three people are admins.
pub(super) fn add(person: u8) -> Order {
    let (role, namespace) = if person < 3 {
        ("admin", "")
    } else {
        ("deployer", "blog")
    };
    Order::AddPerson(Box::new(Grant {
        name: format!("p{person}"),
        key: PersonKey::of_secret(&secret(person)),
        namespace: namespace.into(),
        role: role.into(),
        rules: rules_of_role(role).unwrap_or_default(),
        permits: ["processes", "host-network", "capabilities"]
            .map(String::from)
            .into(),
        ..Grant::default()
    }))
}

fn registry(world: &World, node: usize) -> &Registry {
    world.machines[node]
        .peer
        .as_ref()
        .expect("the agent runs")
        .registry()
}

fn grant_of(world: &World, node: usize, person: u8) -> Option<GrantId> {
    let mut live = registry(world, node).grants().live();
    live.find(|(_, grant, _)| grant.name == format!("p{person}"))
        .map(|(id, _, _)| id)
}

/// Gives an order as `shoal connect` does. Returns whether it was carried out.
pub(super) fn signed(world: &mut World, node: usize, person: Option<u8>, mut order: Order) -> bool {
    if let Some(person) = person {
        let Some(grant) = grant_of(world, node, person) else {
            return false;
        };
        order = Order::By(grant, Box::new(order));
    }
    loop {
        let ticket = world.order(node, order);
        match (world.outcome(node, ticket), person) {
            (Some(Outcome::Ordered(Err(OrderError::NeedsSignature(drafted)))), Some(person)) => {
                let signature = Purpose::Order.sign(&secret(person), &drafted.writes.message());
                order = Order::Signed(drafted, signature);
            }
            (outcome, _) => return matches!(outcome, Some(Outcome::Ordered(Ok(_)))),
        }
    }
}

fn spec(name: &str, replicas: u64) -> serde_json::Value {
    json!({"Name": name, "Mode": {"Replicated": {"Replicas": replicas}}, "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["serve"]}}})
}

fn create(name: &str, replicas: u64) -> Order {
    Order::CreateService {
        spec_json: spec(name, replicas).to_string(),
    }
}

fn random_order(world: &mut World, node: usize, rng: &mut ChaCha8Rng) -> (&'static str, Order) {
    let (person, name) = (
        rng.random_range(0..5),
        format!("blog--s{}", rng.random_range(0..3)),
    );
    let view = world.machines[node]
        .peer
        .as_mut()
        .expect("the agent runs")
        .view();
    let service = view
        .services
        .values()
        .find(|one| one.spec.name == name)
        .map(|one| one.id);
    match (rng.random_range(0..12), service) {
        (0..3, _) => ("add", add(person)),
        (3..6, _) => ("remove", Order::RemovePerson(format!("p{person}"))),
        (6, _) => ("lock", Order::SetLock(!view.people.grants.is_locked())),
        (7, Some(service)) => ("service", Order::RemoveService { service }),
        (_, Some(_)) => (
            "service",
            update(world, node, &spec(&name, rng.random_range(1..4))),
        ),
        (_, None) => ("service", create(&name, 1)),
    }
}

/// Returns how many orders of each sort were carried out, and how many nodes have dropped one.
fn run(seed: u64, counts: &mut BTreeMap<&'static str, usize>) {
    let (mut world, mut rng) = (
        World::cluster(NODES, Profile::Lan, seed),
        ChaCha8Rng::seed_from_u64(seed),
    );
    for person in [0, 1, 3] {
        ordered(&mut world, 0, add(person));
    }
    for _ in 0..3 {
        assert!(
            world.run_until(SECOND * 300, World::registries_agree),
            "seed {seed}"
        );
        let (all, cut) = (Vec::from_iter(0..NODES), rng.random_range(1..NODES));
        world.links.partition(&all[..cut], &all[cut..]);
        world.run_for(SECOND * rng.random_range(0..15));
        for _ in 0..12 {
            let (node, by) = (rng.random_range(0..NODES), rng.random_range(0..6));
            let (sort, order) = random_order(&mut world, node, &mut rng);
            *counts.entry(sort).or_default() +=
                usize::from(signed(&mut world, node, (by < 5).then_some(by), order));
        }
        world.links.mend();
    }
    assert!(
        world.run_until(SECOND * 300, World::registries_agree),
        "seed {seed}"
    );
    *counts.entry("dropped").or_default() += (0..NODES)
        .filter(|node| !registry(&world, *node).dropped_orders().is_empty())
        .count();
    let restarted = rng.random_range(0..NODES);
    world.cut_power(restarted);
    world.boot(restarted);
    assert!(
        world.run_until(SECOND * 300, World::registries_agree),
        "seed {seed}"
    );
    let verdict = |node| {
        let grants = registry(&world, node).grants();
        (
            grants.is_locked(),
            Vec::from_iter(grants.live().map(|(id, _, _)| id)),
        )
    };
    for node in 0..NODES {
        let held = registry(&world, node);
        assert_eq!(verdict(node), verdict(0), "seed {seed}");
        assert!(
            !held.grants().is_locked()
                || held.grants().live().any(|(_, grant, _)| grant.is_admin()),
            "seed {seed}"
        );
        for signed in held.entries().flat_map(|(_, entry)| entry.siblings()) {
            assert_eq!(
                may(&signed.write, held.grants()),
                Ok(()),
                "seed {seed}: {}",
                signed.write.key
            );
        }
    }
}

/// `SHOAL_PEOPLE_SEEDS=2000` runs more seeds.
#[test]
fn all_nodes_accept_the_same_writes_after_grants_were_given_and_taken_on_both_sides() {
    let seeds = std::env::var("SHOAL_PEOPLE_SEEDS")
        .ok()
        .and_then(|count| count.parse().ok());
    let mut counts = BTreeMap::new();
    for seed in (0..seeds.unwrap_or(20)).chain(ONCE_FAILED) {
        run(seed, &mut counts);
    }
    assert!(
        counts.len() == 5 && counts.values().all(|count| *count > 0),
        "{counts:?}"
    );
}

#[test]
fn a_grant_and_its_end_reach_all_nodes_within_a_second() {
    let mut world = World::cluster(10, Profile::Lan, 1);
    for (order, is_granted) in [(add(3), true), (Order::RemovePerson("p3".into()), false)] {
        world.order(0, order);
        assert!(world.run_until(SECOND, |world| {
            (0..10).all(|node| grant_of(world, node, 3).is_some() == is_granted)
        }));
    }
}

#[test]
fn what_two_sides_have_started_beyond_a_quota_becomes_pending_on_all_nodes() {
    let mut world = World::cluster(4, Profile::Lan, 1);
    let quota = Quota {
        replicas: Some(4),
        ..Quota::default()
    };
    ordered(&mut world, 0, Order::SetQuota("blog".into(), Some(quota)));
    assert!(world.run_until(SECOND * 10, World::registries_agree));
    world.links.partition(&[0, 1], &[2, 3]);
    world.run_for(SECOND * 30);
    ordered(&mut world, 0, create("blog--a", 3));
    world.run_for(SECOND * 30);
    ordered(&mut world, 2, create("blog--b", 3));
    let runs = |a, b| {
        move |world: &World| world.runs_exactly("blog--a", a) && world.runs_exactly("blog--b", b)
    };
    assert!(world.run_until(SECOND * 60, runs(3, 3)));
    world.links.mend();
    assert!(world.run_until(SECOND * 120, runs(3, 1)));
    for machine in &mut world.machines {
        let view = machine.peer.as_mut().expect("the agent runs").view();
        let pending = view.pending.iter().map(|slot| {
            format!(
                "{}.{}: {}",
                view.services[&slot.service].spec.name, slot.slot, slot.reason
            )
        });
        assert_eq!(
            Vec::from_iter(pending),
            [2, 3]
                .map(|slot| format!("blog--b.{slot}: beyond the namespace's quota of 4 replicas"))
        );
    }
    let smaller = update(&mut world, 0, &spec("blog--a", 1));
    ordered(&mut world, 0, smaller);
    assert!(world.run_until(SECOND * 60, runs(1, 3)));
    let larger = update(&mut world, 0, &spec("blog--a", 5));
    ordered(&mut world, 0, larger);
    assert!(
        !world.run_until(Duration::from_secs(60), |world| !runs(1, 3)(world)),
        "the service that grows waits"
    );
    // Now blog--a is last in the queue, and has waiting slots. They must not get the places of running tasks.
    let larger = update(&mut world, 0, &spec("blog--b", 4));
    ordered(&mut world, 0, larger);
    assert!(
        !world.run_until(SECOND * 60, |world| world.runs_exactly("blog--b", 0)
            || world.runs_exactly("blog--a", 4))
    );
}
