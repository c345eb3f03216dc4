//! Singletons: services that never run twice, even if a node's agent is dead.

use std::time::Duration;

use nix::sys::signal::Signal;
use shoal_tests::{Cluster, Node, always_for, within};

const SOON: Duration = Duration::from_secs(60);

/// Creates the singleton `bot` and waits until it runs. In a new cluster, only the first node votes.
fn create_bot(node: &Node, constraint: &str) {
    let create = ["service", "create", "-q", "--wait-timeout", "60s"];
    let what = ["--name", "bot", "--label", "shoal.singleton=true"];
    let constraint = ["--constraint", constraint];
    let command = ["scratch", "sleep", "100000"];
    let arguments = [&create[..], &what, &constraint, &command].concat();
    node.shoal(&arguments).ok();
}

#[test]
fn the_task_of_a_dead_agent_ends_before_another_node_runs_the_singleton() {
    let mut cluster = Cluster::of(3);
    create_bot(&cluster[0], "node.hostname!=n1");
    let before = cluster.runs_once("bot", 1).unwrap();
    let home = (1..3).find(|at| cluster[*at].id() == before[0].node);
    let home = home.expect("the constraint is met");
    cluster[home].kill_agent();
    let other = 3 - home;
    within(SOON, "the other node runs it", || {
        let running = cluster.processes_of("bot");
        assert!(running.len() < 2, "{running:#?}");
        match running.iter().any(|task| task.node != before[0].node) {
            true => Ok(()),
            false => Err(format!("{running:#?}")),
        }
    });
    let lease = format!("{} has lease ", cluster[other].hostname);
    let why = cluster[other].shoal(&["why", "bot.1"]);
    let listed = cluster[other].shoal(&["service", "ps", "bot"]);
    for said in [&why.out, &listed.err] {
        let tells_until_when = said.contains(&lease) && said.contains(" for another ");
        assert!(tells_until_when, "{why:?}\n{listed:?}");
    }
    cluster[home].start(&[]);
    cluster.wait_until_all_ready();
    cluster.wait_until_settled("bot", 1, SOON);
}

#[test]
fn a_restart_of_the_only_agent_does_not_stop_a_singleton() {
    let mut cluster = Cluster::of(1);
    create_bot(&cluster[0], "node.hostname==n1");
    let before = cluster.runs_once("bot", 1).unwrap();
    for crashes in [false, true] {
        if crashes {
            cluster[0].kill_agent();
        } else {
            cluster[0].signal(Signal::SIGTERM);
            assert_eq!(cluster[0].wait_end(SOON), 0);
        }
        cluster[0].start(&[]);
        cluster.wait_until_all_ready();
        // The lease of the last run ends within this time.
        always_for(
            Duration::from_secs(12),
            "the task goes on",
            || match cluster.processes_of("bot") {
                now if now == before => Ok(()),
                now => Err(format!("{now:#?}")),
            },
        );
    }
}

#[test]
fn the_first_node_may_fail_as_soon_as_three_voters_are_listed_without_a_warning() {
    let mut cluster = Cluster::of(3);
    within(2 * SOON, "three voters", || {
        let listed = cluster[1].shoal(&["voters", "ls", "--quiet"]);
        match listed.checked()?.lines().count() == 3 && listed.err.is_empty() {
            true => Ok(()),
            false => Err(format!("{listed:?}")),
        }
    });
    cluster[0].kill_agent();
    create_bot(&cluster[1], "node.hostname==n2");
    assert_eq!(cluster.processes_of("bot").len(), 1);
}

#[test]
fn the_list_warns_until_new_voters_have_taken_over() {
    let cluster = Cluster::of(1);
    assert_eq!(cluster[0].shoal(&["voters", "ls"]).err, "");
    // This starts a change of voters that lasts for two minutes.
    cluster[0]
        .shoal(&["voters", "update", "--lease", "2m"])
        .ok();
    within(SOON, "the warning", || {
        let listed = cluster[0].shoal(&["voters", "ls"]);
        match listed.err.contains("change of the voters is not finished") {
            true => Ok(()),
            false => Err(format!("{listed:?}")),
        }
    });
}

#[test]
fn people_see_the_voters_and_can_change_how_long_leases_last() {
    let cluster = Cluster::of(1);
    let list = [
        "voters",
        "ls",
        "--format",
        "{{.Hostname}} {{.CanVote}} {{.Lease}}",
    ];
    assert_eq!(cluster[0].shoal(&list).ok(), "n1 yes 9s");
    let refused = cluster[0].shoal(&["voters", "start", "--force"]);
    assert!(refused.err.contains("has enough voters: n1"), "{refused:?}");
    cluster[0]
        .shoal(&["voters", "update", "--lease", "5s"])
        .ok();
    within(SOON, "the leases are shorter", || {
        let listed = cluster[0].shoal(&list);
        match listed.checked()? {
            "n1 yes 5s" => Ok(()),
            _ => Err(format!("{listed:?}")),
        }
    });
    let global = [
        "service",
        "create",
        "--name",
        "everywhere",
        "--mode",
        "global",
        "--label",
        "shoal.singleton=true",
    ];
    let refused = cluster[0].shoal(&[&global[..], &["scratch", "true"]].concat());
    assert!(refused.err.contains("it can't be global"), "{refused:?}");
}
