//! Plans for deaths and rebalances, in small and in random clusters.

use rand::{RngExt, SeedableRng, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;

use super::*;

fn node(number: u8) -> NodeId {
    shoal_membership::SecretKey::from_seed(&[number; 32]).node_id()
}

/// Sizes are in MiB. All apps have copies, and run on the first machine.
fn cluster(machines: &[u64], apps: &[u64]) -> Cluster {
    let machines = BTreeMap::from_iter((0..).zip(machines).map(|(at, size)| {
        (
            node(at),
            Machine {
                memory: size << 20,
                disk: 1 << 30,
            },
        )
    }));
    let parts = (0..).zip(apps).map(|(at, size)| Part {
        app: format!("app{at:02}"),
        slots: vec![(ServiceId(at), Slot::Number(1))],
        kind: Kind::Copied(Duration::ZERO),
        at: Some(node(0)),
        footprint: Footprint {
            memory: size << 20,
            start: 2,
            ..Footprint::default()
        },
        targets: machines.keys().copied().collect(),
        keepers: machines.keys().copied().collect(),
        ..Part::default()
    });
    Cluster {
        parts: parts.collect(),
        machines,
    }
}

fn fates(cluster: &Cluster) -> Vec<Fate> {
    let plan = cluster.failover(Some(node(0)));
    cluster
        .parts
        .iter()
        .map(|part| plan.fate_of(part).unwrap().clone())
        .collect()
}

fn heirs(cluster: &Cluster) -> Vec<Option<NodeId>> {
    fates(cluster).iter().map(|fate| fate.heir).collect()
}

#[test]
fn apps_are_spread_by_the_sizes_of_the_machines() {
    let heirs = heirs(&cluster(&[4_000, 2_000, 1_000], &[100; 12]));
    assert_eq!(
        [1, 2].map(|at| heirs.iter().filter(|heir| **heir == Some(node(at))).count()),
        [8, 4]
    );
}

#[test]
fn without_room_for_all_the_priority_decides_and_then_the_number_of_apps() {
    let mut cluster = cluster(&[4_000, 1_000], &[900, 300, 300, 50]);
    let other = Some(node(1));
    assert_eq!(heirs(&cluster), [None, other, other, other]);
    cluster.parts[0].priority = 1;
    assert_eq!(heirs(&cluster), [other, None, None, other]);
}

#[test]
fn a_machine_starts_three_apps_at_a_time_by_priority_and_then_the_quickest() {
    let mut cluster = cluster(&[4_000, 4_000], &[100; 6]);
    cluster.parts[0].footprint.start = 30;
    (cluster.parts[5].priority, cluster.parts[5].footprint.start) = (1, 60);
    assert_eq!(
        Vec::from_iter(fates(&cluster).iter().map(|fate| fate.delay.as_secs())),
        [4, 0, 0, 2, 2, 0]
    );
}

#[test]
fn data_stays_with_its_keeper_while_it_fits_and_needs_space_elsewhere() {
    let mut cluster = cluster(&[4_000, 4_000, 500], &[400]);
    cluster.parts[0].keepers = [node(2)].into();
    assert_eq!(heirs(&cluster), [Some(node(2))]);
    cluster.parts[0].footprint.memory *= 2;
    assert_eq!(heirs(&cluster), [Some(node(1))]);
    cluster.parts[0].footprint.data = 2 << 30;
    assert_eq!(heirs(&cluster), [None]);
}

#[test]
fn an_app_is_split_only_if_no_machine_has_room_for_all_of_it() {
    for (size, is_split) in [(1_000, false), (600, true)] {
        let mut cluster = cluster(&[4_000, size, size], &[400, 400]);
        (cluster.parts[1].app, cluster.parts[1].kind) = ("app00".to_owned(), Kind::Stateless);
        let heirs = heirs(&cluster);
        assert_eq!(heirs[0].unwrap() != heirs[1].unwrap(), is_split);
    }
}

#[test]
fn an_app_whose_data_stays_behind_takes_no_room_from_another() {
    let mut cluster = cluster(&[4_000, 1_000], &[10, 800, 600]);
    cluster.parts[0].kind = Kind::Unprotected;
    (cluster.parts[1].app, cluster.parts[1].kind) = ("app00".to_owned(), Kind::Stateless);
    assert_eq!(
        cluster
            .failover(Some(node(0)))
            .fate_of(&cluster.parts[2])
            .unwrap()
            .heir,
        Some(node(1))
    );
}

#[test]
fn a_service_follows_its_app_unless_it_has_completed() {
    for (state, place) in [(State::Settled, 0), (State::Completed, 1)] {
        let mut cluster = cluster(&[4_000, 1_000], &[10, 10]);
        let own = &mut cluster.parts[1];
        (own.app, own.kind, own.state, own.at, own.keepers) = (
            "app00".to_owned(),
            Kind::MayComplete,
            state,
            None,
            [node(1)].into(),
        );
        assert_eq!(cluster.steer(None)[0].1, Some(node(place)));
    }
}

fn any_cluster(rng: &mut ChaCha8Rng) -> Cluster {
    let machines =
        Vec::from_iter((0..rng.random_range(2..6)).map(|_| rng.random_range(200..3_000)));
    cluster(
        &machines,
        &Vec::from_iter((0..12).map(|_| rng.random_range(8..600))),
    )
}

#[test]
fn a_plan_stays_the_same_while_its_apps_arrive_in_any_order_and_overfills_no_machine() {
    for seed in 0..50 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut cluster = any_cluster(&mut rng);
        let (planned, mut order) = (heirs(&cluster), Vec::from_iter(0..12));
        order.shuffle(&mut rng);
        for at in order.into_iter().filter(|at| planned[*at].is_some()) {
            (cluster.parts[at].at, cluster.parts[at].state) = (planned[at], State::Arrived);
            assert_eq!(heirs(&cluster), planned, "seed {seed}");
        }
        for (id, machine) in cluster.machines.iter().filter(|(id, _)| **id != node(0)) {
            assert!(cluster.used_on(*id) <= machine.memory, "seed {seed}");
            let mut waiting = cluster
                .parts
                .iter()
                .filter(|part| part.state == State::Settled);
            assert!(
                waiting.all(|part| part.footprint.memory > cluster.room_on(*id)),
                "seed {seed}"
            );
        }
    }
}

#[test]
fn a_rebalance_uses_all_machines_and_a_second_one_moves_nothing() {
    let mut cluster = cluster(&[4_000, 2_000, 1_000], &[140; 14]);
    assert_eq!(cluster.rebalance().len(), 5);
    assert!([1, 2].iter().all(|at| cluster.used_on(node(*at)) > 0));
    assert_eq!(cluster.rebalance(), []);
}

#[test]
fn a_rebalance_stops_no_app_for_a_trifle() {
    assert_eq!(cluster(&[1_600, 800], &[384, 24, 8]).rebalance(), []);
    assert_eq!(cluster(&[1_600, 800], &[1_400, 100]).rebalance().len(), 1);
}
