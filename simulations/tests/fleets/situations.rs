//! Rare situations in fleets. See `../clusters/situations.rs`.

use shoal_scheduler::{order::WriteConcern, spec::Availability, task::Slot};
use shoal_sim::marks;

use super::*;

fn demote(world: &mut World, by: usize, machine: usize) {
    let known = view(world, by).nodes[&world.machines[machine].id()].clone();
    let (node, version, mut spec) = (known.id, known.version, known.spec);
    spec.role = NodeSpec::WORKER.into();
    let order = Order::UpdateNode {
        node,
        version,
        spec,
    };
    world.order_with(by, order, WriteConcern::Local);
    world.run_for(SECOND * 10);
}

/// A singleton of the whole cluster.
fn with_singleton(constraint: &str) -> World {
    let (mut world, mut spec) = (fleet(2, 1), till());
    spec["Labels"] = json!({"shoal.singleton": "true"});
    spec["TaskTemplate"]["Placement"]["Constraints"] = json!([constraint]);
    deploy(&mut world, &spec).unwrap();
    world.run_for(MINUTE * 2);
    world
}

/// The head office loses its only manager, and all shops are behind NAT.
#[test]
fn voters_outside_of_the_centre_reach_each_other() {
    let mut world = with_singleton("node.labels.shoal.zone!=default");
    marks::expect("voters-outside-of-the-centre", || {
        demote(&mut world, 1, 0);
        world.run_for(MINUTE * 5);
    });
    let voters = world.machines[1].peer.as_ref().unwrap().voters().unwrap();
    let known = view(&mut world, 0);
    let zones = voters.members.iter().map(|one| known.zone_of(one.node));
    assert_eq!(std::collections::BTreeSet::from_iter(zones).len(), 1);
    assert!(world.runs_exactly("till", 1));
}

/// One end of a link starts the syncs. The other one learns only in a sync of its own that its writes are refused.
#[test]
fn either_end_of_an_uplink_drops_the_orders_that_it_took_after_its_demotion() {
    marks::expect("syncs-of-a-zone-are-stuck", || {
        for (manager, workers) in [(1, &[0][..]), (0, &boxes(1))] {
            let mut world = fleet(1, 1);
            cut(&mut world, 1);
            for worker in workers {
                demote(&mut world, manager, *worker);
            }
            let spec_json = till().to_string();
            let late = Order::CreateService { spec_json };
            world.order_with(workers[0], late, WriteConcern::Local);
            world.run_for(MINUTE);
            world.links.mend();
            world.run_for(MINUTE * 10);
            assert!(world.registries_agree());
        }
    });
}

/// The worker has chosen its zone while it was a manager.
#[test]
fn a_worker_without_its_store_learns_its_zone_again() {
    let mut world = fleet(1, 1);
    demote_all(&mut world);
    world.run_for(MINUTE);
    world.kill_agent(1);
    world.machines[1].disk.lose_entries();
    marks::expect("zone-rests-on-an-endorsement", || {
        world.boot(1);
        world.run_for(MINUTE * 3);
    });
    let known = view(&mut world, 1);
    assert_eq!(known.zone_of(known.this_node), "shop-1");
    assert!(world.registries_agree());
}

/// The target goes to another zone while the shop can't hear the order to move. Then the data's node is drained.
#[test]
fn an_order_to_leave_the_zone_blocks_no_drain() {
    let mut world = data::workers_with(&data::with_copies(), 1);
    let home = tills(&world, 1)[0].0;
    let (target, third) = (home % 3 + 1, (home + 1) % 3 + 1);
    let known = view(&mut world, 0);
    let service = *known.services.keys().next().unwrap();
    let peer = world.machines[home].peer.as_ref().unwrap();
    let slot: Slot = peer.local_tasks().next().unwrap().report.slot;
    cut(&mut world, 1);
    let node = Some(world.machines[target].id());
    let moving = Order::MoveVolume {
        service,
        slot,
        node,
        rate_max: 0,
    };
    order(&mut world, moving).unwrap();
    move_to(&mut world, target, "default").unwrap();
    world.links.mend();
    marks::expect("move-would-leave-zone", || world.run_for(MINUTE * 3));
    change_node(&mut world, home, |spec| {
        spec.availability = Availability::Drain
    })
    .unwrap();
    world.run_for(MINUTE * 5);
    assert_eq!(
        Vec::from_iter(tills(&world, 1).iter().map(|one| one.0)),
        [third]
    );
}
