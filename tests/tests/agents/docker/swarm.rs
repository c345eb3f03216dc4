//! The flags for the settings of a cluster, for its nodes, and for making and joining a cluster.

use shoal_tests::{Cluster, within};

use super::{SOON, check, check_errors, docker, is_skipped, run};

/// Flags of `swarm init` that ask for protection that Shoal does not have, or that are not valid, and what the error
/// says.
const NOT_FOR_SHOAL: &[(&str, &str)] = &[
    ("swarm init --autolock", "there is nothing to lock"),
    ("swarm init --listen-addr 10.9.9.9", "already listens on"),
    ("swarm init --advertise-addr nothing0", "nor an interface"),
];

#[test]
fn flags_apply_to_the_cluster_and_its_nodes() {
    if is_skipped() {
        return;
    }
    let cluster = Cluster::of(2);
    let run = |line: &str| run(&cluster, line);
    let token = run("swarm join-token -q worker");
    assert_ne!(token, run("swarm join-token -q manager"));
    let other = run("swarm join-token -q --rotate worker");
    assert!(other.starts_with("SHOAL-2-") && other != token, "{other}");
    run("swarm update --task-history-limit 2");
    check(
        &cluster,
        &[(
            "info --format {{.Swarm.Cluster.Spec.Orchestration.TaskHistoryRetentionLimit}}",
            &["2"],
            &[],
        )],
    );
    run("node update --availability drain n2");
    check(
        &cluster,
        &[(
            "node ls --format {{.Hostname}}={{.Availability}}",
            &["n2=Drain", "n1=Active"],
            &[],
        )],
    );
    run("node update --availability active n2");
    check_errors(
        &cluster,
        &[
            ("swarm update --autolock", "there is nothing to lock"),
            ("swarm ca --rotate -d", "there is no certificate authority"),
            ("node rm n2", "is not down"),
        ],
    );
}

/// After its installation, an agent runs as a cluster of one.
#[test]
fn new_agents_make_and_join_a_cluster_without_leaving_their_own_first() {
    if is_skipped() {
        return;
    }
    let mut cluster = Cluster::empty();
    for _ in 0..2 {
        let at = cluster.add_node();
        cluster[at].start(&[]);
    }
    let made = run(&cluster, "swarm init");
    let mut lines = made.lines().map(str::trim);
    let join = lines.find_map(|line| line.strip_prefix("docker "));
    docker(&cluster, 1, join.expect("a command for other machines")).ok();
    cluster.wait_until_all_ready();
}

#[test]
fn nodes_leave_a_cluster_and_make_and_join_a_new_one() {
    if is_skipped() {
        return;
    }
    let cluster = Cluster::of(2);
    let run = |at: usize, line: &str| docker(&cluster, at, line).ok().trim().to_owned();
    let shows = |what: &str, words: &'static str| {
        within(SOON, words, || {
            match docker(&cluster, 1, what).checked()?.trim() {
                found if found == words => Ok(()),
                other => Err(other.to_owned()),
            }
        });
    };
    for at in [0, 1] {
        run(at, "swarm leave --force");
        let left = || docker(&cluster, at, "info --format {{.Swarm.LocalNodeState}}");
        within(SOON, "the node is inactive", || {
            match left().checked()?.trim() {
                "inactive" => Ok(()),
                other => Err(other.to_owned()),
            }
        });
    }
    check_errors(&cluster, NOT_FOR_SHOAL);
    // Swarm's port 2377 is accepted, although the agent listens on another port.
    let address = format!("{}:2377", cluster[0].listen.ip());
    let made = run(
        0,
        &format!(
            "swarm init --advertise-addr {address} --availability drain --task-history-limit 3 --cert-expiry 24h \
             --snapshot-interval 9 --data-path-port 5000 --listen-addr 0.0.0.0:4500"
        ),
    );
    assert!(made.starts_with("Swarm initialized"), "{made}");
    // The new manager can be changed at once.
    run(0, "node update --label-add rack=1 n1");
    assert!(
        docker(&cluster, 0, "swarm init --force-new-cluster")
            .err
            .contains("no quorum to lose")
    );
    let token = run(0, "swarm join-token -q worker");
    let join = format!("docker swarm join --token {token} {}", cluster[0].listen);
    assert!(made.contains(&join), "{join} is not in {made}");
    run(
        1,
        &format!("swarm join --availability pause --token {token} {address}"),
    );
    shows(
        "node ls --filter name=n1 --format {{.Hostname}}={{.Availability}}",
        "n1=Drain",
    );
    shows(
        "node ls --filter name=n2 --format {{.Hostname}}={{.Availability}}",
        "n2=Pause",
    );
    // As with Swarm, `info` on a worker lacks the cluster's settings.
    shows("info --format {{.Swarm.ControlAvailable}}", "false");
    run(0, "node promote n2");
    shows(
        "info --format {{.Swarm.Cluster.Spec.Orchestration.TaskHistoryRetentionLimit}}",
        "3",
    );
    check_leader(&cluster);
    let warnings = run(1, "info --format {{.Warnings}}");
    let unused = "Raft.SnapshotInterval, CAConfig.NodeCertExpiry, DataPathPort";
    assert!(warnings.contains(unused), "{warnings}");
}

/// Both nodes name the same leader, and no second one.
fn check_leader(cluster: &Cluster) {
    let leaders = |at: usize| -> Result<Vec<String>, String> {
        let format = "node ls --format {{.Hostname}}={{.ManagerStatus}}";
        let listed = docker(cluster, at, format);
        let leaders = listed.checked()?.lines();
        let leaders = leaders.filter(|line| line.ends_with("=Leader"));
        Ok(leaders.map(str::to_owned).collect())
    };
    within(SOON, "both nodes name the same leader", || {
        match (leaders(0)?, leaders(1)?) {
            (one, other) if one.len() == 1 && one == other => Ok(()),
            different => Err(format!("{different:?}")),
        }
    });
}
