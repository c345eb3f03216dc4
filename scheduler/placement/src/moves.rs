//! With version 2, a running task moves only if it must.

use std::sync::Arc;

use proptest::{collection::vec, prelude::*};
use shoal_scheduler_types::{
    spec::{Availability, MountType, ServiceSpec},
    task::Slot,
};

use super::{
    Input, Plan, plan,
    samples::{
        any_input, change_node, input, node, node_id, run, run_all, service, service_id,
        with_volume,
    },
};

/// A cluster in which services with these numbers of replicas run.
fn running(nodes: u64, replicas: &[u64]) -> Input {
    let mut cluster = input(nodes, replicas.iter().map(|replicas| service(*replicas)));
    let plan = plan(&cluster);
    run_all(&mut cluster, &plan);
    cluster
}

/// The running slots that the plan puts on another node.
fn moved(cluster: &Input, plan: &Plan) -> usize {
    let running = cluster.running.iter().flat_map(|(node, slots)| {
        let slots = slots.iter();
        slots.map(|running| (*node, running.service, running.slot))
    });
    let owners = running.filter_map(|(node, service, slot)| {
        let owner = plan.owner(service, slot)?;
        Some((node, owner))
    });
    owners.filter(|(node, owner)| node != owner).count()
}

/// The slots of the node with this number in this plan.
fn load(plan: &Plan, number: u64) -> usize {
    plan.slots_of(node_id(number)).count()
}

proptest! {
    #[test]
    fn nothing_moves_when_services_come_go_or_change_their_size(
        nodes in 1..12_u64,
        before in vec(0..20_u64, 1..12),
        after in vec(0..20_u64, 1..12),
    ) {
        let mut cluster = running(nodes, &before);
        cluster.services.clear();
        for (number, replicas) in (0..).zip(after) {
            cluster.services.insert(service_id(number), service(replicas).into());
        }
        let plan = plan(&cluster);
        prop_assert_eq!(moved(&cluster, &plan), 0);
        prop_assert!(plan.pending.is_empty());
    }

    #[test]
    fn when_a_node_dies_or_is_drained_only_its_own_slots_move(
        nodes in 2..12_u64,
        replicas in vec(0..20_u64, 1..12),
        is_drained: bool,
    ) {
        let mut cluster = running(nodes, &replicas);
        let lost = cluster.running.get(&node_id(0)).map_or(0, |slots| slots.len());
        if is_drained {
            change_node(&mut cluster, 0, |node| node.availability = Availability::Drain);
        } else {
            cluster.nodes.remove(&node_id(0));
        }
        prop_assert_eq!(moved(&cluster, &plan(&cluster)), lost);
    }

    #[test]
    fn newcomers_draw_at_most_their_share_and_keep_it(
        nodes in 1..12_u64,
        replicas in vec(0..20_u64, 1..12),
        newcomers in 1..4_u64,
    ) {
        let mut cluster = running(nodes, &replicas);
        let joined: Vec<u64> = (100..100 + newcomers).collect();
        for number in &joined {
            cluster.nodes.insert(node_id(*number), Arc::new(node(*number)));
            cluster.newcomers.insert(node_id(*number));
        }
        let drawn = plan(&cluster);
        let share = (replicas.iter().sum::<u64>() / (nodes + newcomers)).max(1);
        let mut all = 0;
        for number in &joined {
            prop_assert!(load(&drawn, *number) as u64 <= share);
            all += load(&drawn, *number);
        }
        prop_assert_eq!(moved(&cluster, &drawn), all);
        // Now the newcomers run what they have drawn, beside the old tasks.
        for number in &joined {
            for slot in drawn.slots_of(node_id(*number)) {
                run(&mut cluster, node_id(*number), slot);
            }
        }
        prop_assert_eq!(&plan(&cluster).services, &drawn.services);
        run_all(&mut cluster, &drawn);
        cluster.newcomers.clear();
        prop_assert_eq!(&plan(&cluster).services, &drawn.services);
    }

    #[test]
    fn a_plan_that_is_carried_out_does_not_change(input in any_input()) {
        let mut cluster = Input { newcomers: [].into(), version: Default::default(), ..input };
        // A paused node may run a slot for which it has no room. Then the slot waits until the task has ended.
        for number in 0..45 {
            if cluster.nodes.contains_key(&node_id(number)) {
                change_node(&mut cluster, number, |node| node.availability = Availability::Active);
            }
        }
        let before = plan(&cluster);
        run_all(&mut cluster, &before);
        prop_assert_eq!(plan(&cluster).services, before.services);
    }
}

#[test]
fn a_newcomer_gets_its_share() {
    for nodes in [2, 4, 9] {
        for services in [10, 20, 40, 80] {
            let mut cluster = running(nodes, &vec![3; services]);
            cluster.nodes.insert(node_id(99), Arc::new(node(99)));
            assert_eq!(load(&plan(&cluster), 99), 0);
            cluster.newcomers.insert(node_id(99));
            let share = services * 3 / cluster.nodes.len();
            assert_eq!(
                load(&plan(&cluster), 99),
                share,
                "{nodes} nodes, {services} services"
            );
        }
    }
}

/// This cluster, after the nodes with these numbers have joined or returned.
fn with_newcomers(mut cluster: Input, numbers: &[u64]) -> Input {
    for number in numbers {
        let id = node_id(*number);
        cluster.nodes.insert(id, Arc::new(node(*number)));
        cluster.newcomers.insert(id);
    }
    cluster
}

/// The last node has run everything, and the service has become smaller since.
#[test]
fn two_replicas_on_one_node_spread_even_if_there_are_more_nodes_than_slots() {
    for returned in [&[8][..], &[8, 9], &[6, 7, 8, 9]] {
        let cluster = with_newcomers(running(1, &[2]), returned);
        let spread = plan(&cluster);
        assert_eq!(moved(&cluster, &spread), 1, "{returned:?}");
        assert_eq!(load(&spread, 0), 1, "{returned:?}");
    }
}

#[test]
fn a_newcomer_first_draws_from_services_whose_replicas_are_all_on_one_node() {
    let replicas = [vec![2; 5], vec![1; 10]].concat();
    let cluster = with_newcomers(running(1, &replicas), &[9]);
    let spread = plan(&cluster);
    assert_eq!(moved(&cluster, &spread), 10);
    for number in 0..5 {
        let owner = |slot| spread.owner(service_id(number), Slot::Number(slot));
        assert_ne!(owner(1), owner(2), "service {number}");
    }
}

/// Seen by a user: a small site was away for a moment each time another machine came back.
#[test]
fn a_newcomer_draws_the_only_task_of_a_service_last() {
    let replicas = [vec![1; 6], vec![2; 6]].concat();
    let cluster = with_newcomers(running(2, &replicas), &[9]);
    let drawn = plan(&cluster);
    assert_eq!(load(&drawn, 9), 6);
    let mut services = drawn.slots_of(node_id(9)).map(|(id, _)| id);
    assert!(services.all(|id| cluster.services[&id].mode.slots() == 2));
    // Nothing else is left to draw.
    let cluster = with_newcomers(running(2, &[1; 6]), &[9]);
    assert_eq!(load(&plan(&cluster), 9), 2);
}

#[test]
fn a_newcomer_draws_no_singleton() {
    let mut cluster = running(2, &[1; 6]);
    let label = (ServiceSpec::SINGLETON_LABEL.to_owned(), "true".to_owned());
    let bot = ServiceSpec {
        labels: [label].into(),
        ..service(1)
    };
    let bots = [service_id(0), service_id(1), service_id(2)];
    for id in bots {
        cluster.services.insert(id, bot.clone().into());
    }
    let cluster = with_newcomers(cluster, &[9]);
    let drawn = plan(&cluster);
    let mut services = drawn.slots_of(node_id(9)).map(|(id, _)| id);
    assert!(services.all(|id| !bots.contains(&id)));
}

#[test]
fn newcomers_draw_nothing_from_each_other() {
    let mut cluster = running(3, &[3; 10]);
    cluster.nodes.insert(node_id(9), Arc::new(node(9)));
    cluster.newcomers = cluster.nodes.keys().copied().collect();
    assert_eq!(load(&plan(&cluster), 9), 0);
}

#[test]
fn a_newcomer_draws_no_slot_with_local_data_and_none_of_a_paused_node() {
    for kind in [MountType::Volume, MountType::Bind] {
        let mut spec = with_volume(service(2));
        spec.task_template.container_spec.mounts[0].kind = kind;
        let mut cluster = input(2, vec![spec; 20]);
        let plan_now = plan(&cluster);
        run_all(&mut cluster, &plan_now);
        cluster.nodes.insert(node_id(9), Arc::new(node(9)));
        cluster.newcomers.insert(node_id(9));
        assert_eq!(load(&plan(&cluster), 9), 0, "{kind:?}");
    }

    let mut cluster = running(2, &[2; 20]);
    for number in 0..2 {
        change_node(&mut cluster, number, |node| {
            node.availability = Availability::Pause
        });
    }
    cluster.nodes.insert(node_id(9), Arc::new(node(9)));
    cluster.newcomers.insert(node_id(9));
    assert_eq!(load(&plan(&cluster), 9), 0);
}

#[test]
fn a_node_without_room_for_a_running_slot_loses_it_to_an_important_service() {
    let mut cluster = running(1, &[1]);
    let reserve = |replicas, priority: &str| {
        let mut spec = service(replicas);
        spec.task_template.resources.reservations.nano_cpus = 3_000_000_000;
        let label = ServiceSpec::PRIORITY_LABEL.to_owned();
        spec.labels.insert(label, priority.into());
        Arc::new(spec)
    };
    let (old, new) = (service_id(0), service_id(1));
    cluster.services.insert(old, reserve(1, "0"));
    cluster.services.insert(new, reserve(1, "0"));
    assert!(plan(&cluster).owner(old, Slot::Number(1)).is_some());
    cluster.services.insert(new, reserve(1, "1"));
    assert!(plan(&cluster).owner(old, Slot::Number(1)).is_none());
}
