//! A cluster with nodes of two versions, as during an upgrade. `tests/earlier` builds the earlier version.

use std::{path::PathBuf, time::Duration};

use nix::sys::signal::Signal;
use shoal_tests::{Cluster, earlier_binary, latest_binary, released_binary, shoal_binary, within};

const HEALED: Duration = Duration::from_secs(30);
const REPLICAS: usize = 6;

/// Starts three nodes. The second has another version than the others. Each further node joins with a token of the
/// node before it, so through a node of the other version.
fn mixed(versions: [&PathBuf; 2]) -> Cluster {
    let mut cluster = Cluster::empty();
    for number in 0..3 {
        let at = cluster.add_node();
        cluster[at].binary = versions[number % 2].clone();
        match number {
            0 => cluster.found_or_join(at),
            _ => {
                let token = cluster[at - 1].shoal(&["token", "create"]);
                cluster[at].start(&["--join", token.ok()]);
            }
        }
    }
    cluster.wait_until_all_ready();
    cluster
}

/// Checks that every node could read all messages of the other version.
fn understood_all(cluster: &Cluster) {
    for at in 0..cluster.count() {
        let log = cluster[at].log();
        let bad = log.lines().find(|line| {
            let complaints = ["can't be read", "can't be understood", "malformed"];
            complaints.iter().any(|words| line.contains(words))
        });
        assert_eq!(bad, None, "{}", cluster[at].name);
    }
}

/// Updates a service and restarts a node while the cluster has two versions, and then upgrades one node.
fn lives_through_an_upgrade(versions: [&PathBuf; 2]) {
    let mut cluster = mixed(versions);
    cluster[0].create_service("web", REPLICAS);
    cluster.wait_until_settled("web", REPLICAS, HEALED);
    // The node that updates the service has another version than the node that created it.
    let update = ["service", "update", "-q", "--env-add", "VERSION=2"];
    let speed = ["--update-parallelism", "3", "--update-monitor", "1s", "web"];
    cluster[1].shoal(&[&update[..], &speed].concat()).ok();
    cluster.wait_until_settled("web", REPLICAS, HEALED);
    cluster.wait_until_in_sync(HEALED);

    cluster[1].cut_power();
    cluster.wait_until_settled("web", REPLICAS, HEALED);
    cluster[1].start(&[]);
    cluster.wait_until_all_ready();
    cluster.wait_until_in_sync(HEALED);
    cluster.wait_until_settled("web", REPLICAS, HEALED);

    let current = shoal_binary();
    let mut all = 0..cluster.count();
    let old = all.find(|at| cluster[*at].binary != current);
    let old = old.expect("a node of the earlier version");
    let id = cluster[old].id();
    cluster[old].signal(Signal::SIGTERM);
    cluster[old].wait_end(HEALED);
    cluster[old].binary = current;
    cluster[old].start(&[]);
    cluster.wait_until_all_ready();
    cluster.wait_until_in_sync(HEALED);
    assert_eq!(cluster[old].id(), id);
    cluster.wait_until_settled("web", REPLICAS, HEALED);
    let services = within(HEALED, "the upgraded node knows the service", || {
        cluster[old].get("/services")
    });
    assert_eq!(services.as_array().map(Vec::len), Some(1));
    understood_all(&cluster);
}

/// The two clusters run one after the other. At the same time, they would overload a small machine.
#[test]
fn nodes_of_two_versions_are_one_cluster() {
    let current = shoal_binary();
    for earlier in [earlier_binary(), latest_binary()].iter().flatten() {
        lives_through_an_upgrade([earlier, &current]);
        lives_through_an_upgrade([&current, earlier]);
    }
}

#[test]
fn a_setting_that_an_earlier_version_would_ignore_and_that_version_exclude_each_other() {
    let Some(earlier) = earlier_binary() else {
        return;
    };
    let deploy = |cluster: &Cluster| {
        let file = cluster.folder().join("app.yml");
        std::fs::write(&file, "services: {db: {image: db, shm_size: 1g}}").unwrap();
        cluster[0].shoal(&[
            "stack",
            "deploy",
            "--resolve-image",
            "never",
            "-c",
            file.to_str().unwrap(),
            "app",
        ])
    };
    let mut both = mixed([&shoal_binary(), &earlier]);
    both.wait_until_in_sync(HEALED);
    deploy(&both).refused(&["upgrade n2 first"]);
    drop(both);

    let mut cluster = Cluster::of(1);
    deploy(&cluster).ok();
    let old = cluster.add_node();
    cluster[old].binary = earlier;
    cluster[old].start(&[]);
    let said = cluster[old].shoal(&["join", cluster[0].shoal(&["token", "create"]).ok()]);
    assert!(said.status != 0 && said.err.contains("too old"), "{said:?}");
}

#[test]
fn an_earlier_version_joins_with_dockers_tokens_only_as_a_manager() {
    let Some(earlier) = earlier_binary() else {
        return;
    };
    let mut cluster = Cluster::of(1);
    let swarm = cluster[0].get("/swarm").unwrap();
    let old = cluster.add_node();
    cluster[old].binary.clone_from(&earlier);
    let join_as = |role| ["--join", swarm["JoinTokens"][role].as_str().unwrap()];
    cluster[old]
        .run_to_end(std::time::Duration::from_secs(60), &join_as("Worker"))
        .refused(&["too old"]);
    cluster[old].start(&join_as("Manager"));
    cluster.wait_until_all_ready();
    cluster.wait_until_in_sync(std::time::Duration::from_secs(60));
    let swarm = cluster[0].get("/swarm").unwrap();
    let (token, next) = (
        swarm["JoinTokens"]["Worker"].as_str().unwrap(),
        cluster.add_node(),
    );
    assert!(token.contains("ThisTokenMakesAManager"), "{token}");
    cluster[next].binary = earlier;
    cluster[next].start(&["--join", token]);
    cluster.wait_until_all_ready();
}

#[test]
fn voters_of_a_release_and_of_this_version_grant_leases_together() {
    let releases = [released_binary("zones"), latest_binary()];
    releases.iter().flatten().for_each(grants_leases_with);
}

fn grants_leases_with(released: &PathBuf) {
    let mut cluster = mixed([&shoal_binary(), released]);
    let create = "service create -qd --name bot --label shoal.singleton=true scratch sleep 600";
    cluster[1].shoal(&Vec::from_iter(create.split(' '))).ok();
    within(HEALED * 2, "three voters", || {
        let voters = cluster[2].shoal(&["voters", "ls"]);
        (voters.ok().lines().count() == 4 && voters.err.is_empty())
            .then_some(())
            .ok_or(format!("{voters:?}"))
    });
    for at in [0, 1] {
        cluster[at].cut_power();
        cluster.wait_until_settled("bot", 1, HEALED);
        cluster[at].start(&[]);
        cluster.wait_until_all_ready();
    }
    understood_all(&cluster);
}
