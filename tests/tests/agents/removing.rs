//! Machines that leave for good, that come back after their removal, or whose disk was copied or lost.

use std::{fs, time::Duration};

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use shoal_tests::{Cluster, within};

const SOON: Duration = Duration::from_secs(30);

/// Adds a machine with a copy of another node's data directory, without starting its agent. The copy contains no
/// tasks: their processes run on this same machine, so the copied agent would find them.
fn add_copy(cluster: &mut Cluster, of: usize) -> usize {
    let at = cluster.add_node();
    let to = cluster[at].data.clone();
    cluster[of].kill_agent();
    cluster[of].copy_disk(&to);
    fs::remove_dir_all(to.join("tasks")).expect("the copied tasks can be removed");
    cluster[of].start(&[]);
    cluster.wait_until_all_ready();
    at
}

/// Waits until the first node sees this node in this status.
fn expect_status(cluster: &Cluster, hostname: &str, status: &str) {
    within(
        SOON,
        &format!("{hostname} is seen {status}"),
        || match cluster[0].status_of(hostname)? {
            seen if seen == status => Ok(()),
            seen => Err(seen),
        },
    );
}

/// The warnings in a log about connections with a revoked key.
fn revoked_key_warnings(log: &str) -> Vec<&str> {
    let warnings = log.lines().filter(|line| line.contains(" WARN "));
    warnings
        .filter(|line| line.contains("its key is revoked"))
        .collect()
}

#[test]
fn a_removed_machine_that_comes_back_logs_its_removal_and_how_to_join_again() {
    let mut cluster = Cluster::of(3);
    cluster[0].create_service("web", 6);
    let id = cluster[2].id();
    // Its tasks keep running, like those of a machine behind a broken switch.
    cluster[2].kill_agent();
    expect_status(&cluster, "n3", "down");
    cluster[0].shoal(&["node", "rm", "n3"]).ok();
    cluster.wait_until_in_sync(SOON);
    let said = cluster[2].run_to_end(SOON, &[]);
    said.refused(&[
        "removed from its cluster",
        "shoal join",
        "shoal token create",
    ]);
    // Each side logs the reason at most once for each node on the other side.
    let told = revoked_key_warnings(&said.err);
    assert!((1..=2).contains(&told.len()), "{told:#?}");
    assert_eq!(
        said.err.matches("ERROR this node was removed").count(),
        1,
        "{said:?}"
    );
    let mut refused = 0;
    for member in 0..2 {
        let log = cluster[member].log();
        let refusals = revoked_key_warnings(&log);
        assert!(refusals.len() <= 1, "{refusals:#?}");
        assert!(refusals.iter().all(|line| line.contains(&id)));
        refused += refusals.len();
        let by = cluster[member].id();
        let told_by = told.iter().filter(|line| line.contains(&by)).count();
        assert!(told_by <= refusals.len(), "{told:#?}\n{refusals:#?}");
    }
    assert!(refused > 0, "no member logged that it refused {id}");
    assert!(cluster.processes().iter().all(|task| task.node != id));
    cluster.wait_until_settled("web", 6, SOON);
    assert_eq!(cluster[0].roster().unwrap().len(), 2);

    // With its old key, the machine is refused even if it has a valid token.
    let token = cluster.create_token(&[]);
    let said = cluster[2].run_to_end(SOON, &["--join", &token]);
    said.refused(&["removed from its cluster"]);
    // With a new key it can join.
    fs::rename(&cluster[2].data, cluster.folder().join("old")).unwrap();
    cluster.found_or_join(2);
    cluster.wait_until_all_ready();
    assert_ne!(cluster[2].id(), id);
    cluster.wait_until_in_sync(SOON);
}

#[test]
fn a_living_node_is_removed_only_by_force_and_then_stops_its_tasks() {
    let mut cluster = Cluster::of(3);
    cluster[0].create_service("web", 6);
    let id = cluster[2].id();
    let said = cluster[0].shoal(&["node", "rm", "n3"]);
    said.refused(&["is not down", "--force"]);
    cluster[0].shoal(&["node", "rm", "--force", "n3"]).ok();
    within(SOON, "n3 hears of its removal", || {
        let log = cluster[2].log();
        log.contains("it stops its tasks").then_some(()).ok_or(log)
    });
    // The agent stops its tasks before it ends.
    cluster[2].signal(Signal::SIGTERM);
    // Status 3 keeps systemd from starting it again.
    assert_eq!(cluster[2].wait_end(SOON), 3);
    assert!(cluster[2].log().contains("removed from its cluster"));
    cluster[2]
        .shoal(&["node", "ls"])
        .refused(&["removed from its cluster", "shoal token create"]);
    assert!(cluster.processes().iter().all(|task| task.node != id));
    cluster.wait_until_settled("web", 6, SOON);
}

#[test]
fn node_rm_with_the_name_of_a_replaced_machine_removes_the_dead_node() {
    let mut cluster = Cluster::of(3);
    let old = cluster[2].id();
    cluster[2].cut_power();
    fs::remove_dir_all(&cluster[2].data).unwrap();
    cluster.found_or_join(2);
    let new = cluster[2].id();
    assert_ne!(old, new);
    within(SOON, "both nodes are listed", || {
        let roster = cluster[0].roster()?;
        let status = |id: &str| roster.get(&("n3".to_owned(), id.to_owned())).cloned();
        match (status(&old).as_deref(), status(&new).as_deref()) {
            (Some("down"), Some("ready")) => Ok(()),
            _ => Err(format!("{roster:?}")),
        }
    });
    cluster[0].shoal(&["node", "rm", "n3"]).ok();
    cluster.wait_until_all_ready();
    let roster = cluster[0].roster().unwrap();
    assert!(roster.contains_key(&("n3".to_owned(), new)), "{roster:?}");
    cluster[0]
        .shoal(&["node", "rm", "n3"])
        .refused(&["is not down"]);
    cluster[1].create_service("web", 3);
    cluster.wait_until_in_sync(SOON);
}

#[test]
fn a_data_directory_in_use_is_refused() {
    let mut cluster = Cluster::of(1);
    cluster[0].create_service("web", 1);
    let before = cluster.processes();
    let at = cluster.add_node();
    cluster[at].data = cluster[0].data.clone();
    let said = cluster[at].run_to_end(SOON, &[]);
    said.refused(&["in use by another agent", "--data-dir"]);
    assert_eq!(cluster.processes(), before);
    cluster[0].create_service("next", 1);
}

#[test]
fn a_copied_data_directory_is_detected_and_both_machines_are_named() {
    let mut cluster = Cluster::of(3);
    cluster[0].create_service("web", 3);
    let at = add_copy(&mut cluster, 2);
    let said = cluster[at].run_to_end(SOON, &[]);
    said.refused(&["runs with the key of this node", "shoal join", "127."]);
    cluster.wait_until_all_ready();
    cluster[0].create_service("next", 3);
    cluster.wait_until_in_sync(SOON);
}

#[test]
fn a_copied_machine_with_a_token_gets_a_new_key_and_joins() {
    let mut cluster = Cluster::of(3);
    cluster[0].create_service("web", 6);
    let at = add_copy(&mut cluster, 2);
    let id = cluster[2].id();
    let token = cluster.create_token(&[]);
    cluster[at].start(&["--join", &token]);
    within(SOON, "four nodes are ready", || {
        let roster = cluster[0].roster()?;
        let ready = roster.values().filter(|status| *status == "ready");
        match ready.count() {
            4 => Ok(()),
            _ => Err(format!("{roster:?}")),
        }
    });
    cluster.wait_until_all_ready();
    assert_ne!(cluster[at].id(), id);
    assert_eq!(cluster[2].id(), id);
    assert!(cluster[at].log().contains("joins again with its token"));
    let why = fs::read_to_string(cluster[at].data.join("set-aside-1/why.txt")).unwrap();
    assert!(why.contains("runs with the key of this node"), "{why}");
    cluster.wait_until_settled("web", 6, SOON);
    cluster.wait_until_in_sync(SOON);
}

/// Waits until the agent runs without a cluster.
fn expect_inactive(cluster: &Cluster, at: usize) {
    within(SOON, "the node is inactive", || {
        let info = cluster[at].get("/info")?;
        match info["Swarm"]["LocalNodeState"].as_str() {
            Some("inactive") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
}

#[test]
fn a_node_that_leaves_hands_its_tasks_over_and_can_join_as_a_new_node() {
    let mut cluster = Cluster::of(3);
    cluster[0].create_service("web", 6);
    let old = cluster[2].id();
    let said = cluster[2].shoal(&["swarm", "leave"]);
    assert!(said.ok().starts_with("Node left the swarm. "), "{said:?}");
    expect_inactive(&cluster, 2);
    assert!(cluster.processes().iter().all(|task| task.node != old));
    cluster.wait_until_settled("web", 6, SOON);
    expect_status(&cluster, "n3", "down");
    within(SOON, "the list says that the node has left", || {
        let listed = cluster[0].shoal(&["node", "ls"]);
        match listed.err.contains("n3: it has left the cluster. ") {
            true => Ok(()),
            false => Err(listed.err),
        }
    });
    assert!(cluster[2].data.join("set-aside-1/node.key").exists());
    cluster[0].shoal(&["node", "rm", "n3"]).ok();

    // From now on, n3 is a new machine, which can join this cluster or any other. After a restart, it still waits for a
    // request to join.
    cluster[2].signal(Signal::SIGTERM);
    assert_eq!(cluster[2].wait_end(SOON), 0);
    cluster[2].launch(&[]);
    expect_inactive(&cluster, 2);
    let token = cluster[0].get("/swarm").unwrap()["JoinTokens"]["Manager"].clone();
    let join = json!({ "JoinToken": token, "RemoteAddrs": [cluster[1].listen.to_string()] });
    let joined = cluster[2].request("POST", "/swarm/join", Some(&join));
    assert_eq!(joined.unwrap(), (200, Value::Null));
    cluster.wait_until_all_ready();
    assert_ne!(cluster[2].id(), old);
    cluster.wait_until_settled("web", 6, Duration::from_secs(60));
}

#[test]
fn the_last_node_leaves_only_by_force() {
    let mut cluster = Cluster::of(2);
    cluster[0].create_service("web", 2);
    cluster[1].cut_power();
    expect_status(&cluster, "n2", "down");
    let said = cluster[0].shoal(&["swarm", "leave"]);
    said.refused(&["no other member of the cluster can be reached", "--force"]);
    cluster.wait_until_settled("web", 2, SOON);
    let before = cluster[0].id();
    cluster[0].shoal(&["swarm", "leave", "--force"]).ok();
    expect_inactive(&cluster, 0);
    assert!(cluster.processes().is_empty());
    let refused = cluster[0].request("GET", "/services", None).unwrap();
    assert_eq!(refused.0, 503, "{}", refused.1);
    let founded = cluster[0]
        .request("POST", "/swarm/init", Some(&json!({})))
        .unwrap();
    assert_eq!(founded, (200, json!(cluster[0].id())));
    assert_ne!(cluster[0].id(), before);
    cluster.wait_until_ready(&[0]);
    assert_eq!(cluster[0].services().unwrap().len(), 0);
}
