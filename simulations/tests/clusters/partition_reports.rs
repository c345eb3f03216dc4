//! Reports about partitions: what each node tells its users after it has met others again.

use std::{sync::Arc, time::Duration};

use serde_json::json;
use shoal_membership::Profile;
use shoal_scheduler::{order::Order, view::PartitionReport};
use shoal_sim::World;

use crate::ordering::ordered;

const SECOND: Duration = Duration::from_secs(1);
const MACHINES: usize = 3;

fn with_service(replicas: usize, seed: u64) -> World {
    let mut world = World::cluster(MACHINES, Profile::Lan, seed);
    let spec_json = json!({
        "Name": "web",
        "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["serve"]}},
        "Mode": {"Replicated": {"Replicas": replicas}},
    })
    .to_string();
    ordered(&mut world, 0, Order::CreateService { spec_json });
    let runs = |world: &World| world.runs_exactly("web", replicas);
    assert!(world.run_until(SECOND * 5, runs));
    // The agents have run for a while, so they were not just started.
    world.run_for(SECOND * 90);
    world
}

/// Changes a label of the service through this machine.
fn relabel(world: &mut World, index: usize) {
    let peer = world.machines[index].peer.as_mut().expect("an agent");
    let view = peer.view();
    let (service, known) = view.services.first_key_value().expect("a service");
    let mut spec: serde_json::Value = serde_json::from_str(&known.spec_json).expect("a spec");
    spec["Labels"] = json!({"by": index.to_string()});
    let order = Order::UpdateService {
        service: *service,
        version: known.version,
        spec_json: Some(spec.to_string()),
    };
    ordered(world, index, order);
}

fn reports(world: &mut World) -> Vec<Vec<Arc<PartitionReport>>> {
    let machines = world.machines.iter_mut();
    let peers = machines.map(|machine| machine.peer.as_mut().expect("an agent"));
    peers.map(|peer| peer.view().partitions.clone()).collect()
}

#[test]
fn each_node_makes_one_report_about_a_partition() {
    for seed in 0..5 {
        let mut world = with_service(4, seed);
        world.links.partition(&[0, 1], &[2]);
        world.run_for(SECOND * 60);
        relabel(&mut world, 0);
        relabel(&mut world, 2);
        world.run_for(SECOND * 30);
        world.links.mend();
        world.run_for(SECOND * 240);
        assert!(world.runs_exactly("web", 4), "seed {seed}");
        for (index, reports) in reports(&mut world).into_iter().enumerate() {
            let [report] = &reports[..] else {
                panic!("seed {seed}, machine {index}: {reports:#?}");
            };
            let told = format!("seed {seed}, machine {index}: {report}");
            let mut met: Vec<&str> = report.nodes.iter().map(|node| node.name.as_str()).collect();
            met.sort_unstable();
            let others: &[&str] = if index == 2 { &["n1", "n2"] } else { &["n3"] };
            assert_eq!(met, others, "{told}");
            let is_right = |time: Duration| (SECOND * 80..SECOND * 180).contains(&time);
            assert!(report.nodes.iter().all(|one| is_right(one.after)), "{told}");
            assert_eq!(report.ran_twice.len(), 4, "{told}");
            let mut twice = report.ran_twice.iter();
            assert!(
                twice.all(|one| is_right(one.lasted) && !one.goes_on),
                "{told}"
            );
            assert!(report.stopped.len() >= 4, "{told}");
            let [conflict] = &report.conflicts[..] else {
                panic!("{told}");
            };
            assert_eq!((&*conflict.kind, &*conflict.name), ("service", "web"));
            let mut authors = [conflict.kept.as_str(), conflict.lost[0].as_str()];
            authors.sort_unstable();
            assert_eq!(authors, ["n1", "n3"], "{told}");
        }
    }
}

#[test]
fn a_restart_is_no_partition() {
    let mut world = with_service(4, 1);
    world.cut_power(2);
    world.run_for(SECOND * 90);
    world.boot(2);
    world.run_for(SECOND * 90);
    // The tasks run on while the agent is gone.
    world.kill_agent(1);
    world.run_for(SECOND * 90);
    world.boot(1);
    world.run_for(SECOND * 360);
    let reports = reports(&mut world);
    assert!(reports.iter().all(Vec::is_empty), "{reports:#?}");
}

#[test]
fn a_report_has_a_limited_size() {
    let mut world = with_service(50, 1);
    world.links.partition(&[0, 1], &[2]);
    world.run_for(SECOND * 60);
    world.links.mend();
    world.run_for(SECOND * 400);
    for reports in reports(&mut world) {
        let [report] = &reports[..] else {
            panic!("{reports:#?}");
        };
        assert_eq!(report.ran_twice.len(), 20, "{report}");
        assert!(report.left_out >= 30, "{report}");
    }
}
