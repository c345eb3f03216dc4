//! An idle cluster does little. It writes nothing, because each write wears out SD cards. Nodes that don't vote on
//! leases poll only their membership protocol.

use std::time::Duration;

use serde_json::json;
use shoal_membership::Profile;
use shoal_scheduler::order::Order;
use shoal_sim::{Outcome, World};

const MACHINES: usize = 5;
const SERVICES: usize = 10;
const MINUTE: Duration = Duration::from_secs(60);

/// Whether all machines vote on leases, and each disk has recorded that.
fn all_vote(world: &World) -> bool {
    let mut disks = world.machines.iter().map(|machine| &machine.disk);
    disks.all(|disk| {
        let voters = disk.voter().voters.as_ref();
        voters.is_some_and(|voters| voters.members.len() == MACHINES && voters.votes_alone())
    })
}

/// A new cluster has a single voter for leases. The other machines become voters later, and that is written to all
/// disks.
#[test]
fn an_idle_cluster_writes_nothing_to_its_disks_after_its_voters_are_chosen() {
    let mut world = World::cluster(MACHINES, Profile::Lan, 21);
    for number in 0..SERVICES {
        let spec = json!({
            "Name": format!("s{number}"),
            "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["serve"]}},
        });
        let spec_json = spec.to_string();
        let ticket = world.order(0, Order::CreateService { spec_json });
        let outcome = world.outcome(0, ticket);
        let is_created = matches!(outcome, Some(Outcome::Ordered(Ok(_))));
        assert!(is_created, "{outcome:?}");
    }
    assert!(world.run_until(MINUTE * 3, all_vote));
    world.run_for(MINUTE);
    let writes = |world: &World| -> Vec<u64> {
        let machines = world.machines.iter();
        machines.map(|machine| machine.disk.writes).collect()
    };
    let before = writes(&world);
    world.run_for(MINUTE * 60);
    assert_eq!(writes(&world), before);
}

/// The hash of a run with a service, a singleton, a death and a partition, and with quiet times between them.
fn trace_of_troubles(may_be_idle: bool) -> u64 {
    let mut world = World::cluster(10, Profile::Lan, 22);
    let pass = |world: &mut World| {
        let until = world.now() + MINUTE * 2;
        while let Some(machine) = world.next_event(until) {
            if !may_be_idle && let Some(peer) = &mut world.machines[machine].peer {
                // After a dry run, the node polls all its parts again.
                let _ = peer.dry_run(Vec::new());
            }
        }
    };
    for (name, replicas) in [("web", 9), ("bot", 1)] {
        let spec = json!({
            "Name": name,
            "Labels": {"shoal.singleton": (replicas == 1).to_string()},
            "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["serve"]}},
            "Mode": {"Replicated": {"Replicas": replicas}},
        });
        let spec_json = spec.to_string();
        world.order(0, Order::CreateService { spec_json });
        pass(&mut world);
        assert_eq!(world.running_tasks(name).len(), replicas);
    }
    world.cut_power(3);
    pass(&mut world);
    world.boot(3);
    pass(&mut world);
    world.links.partition(&[0, 1, 2], &[3, 4, 5, 6, 7, 8, 9]);
    pass(&mut world);
    world.links.mend();
    pass(&mut world);
    let mut peers = world.machines.iter().filter_map(|one| one.peer.as_ref());
    assert_eq!(peers.any(|peer| peer.is_idle()), may_be_idle);
    world.trace
}

#[test]
fn idle_nodes_do_the_same_as_nodes_that_always_poll_all_their_parts() {
    assert_eq!(trace_of_troubles(true), trace_of_troubles(false));
}
