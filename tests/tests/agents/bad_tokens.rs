//! Join tokens that don't work. The agent says in one message why, and what to do.

use std::collections::BTreeSet;
use std::time::Duration;

use shoal_tests::{Cluster, Said, within};

const SOON: Duration = Duration::from_secs(20);
/// The time limit for an agent whose token is refused. The agent retries an unknown token for 10 s, because the member
/// that it asked may not know a new token yet.
const ANSWER: Duration = Duration::from_secs(40);

/// Starts a new machine with a token that must be refused, and checks that the cluster has the same nodes as before.
/// Returns the agent's status and log.
fn refused_join(cluster: &mut Cluster, token: &str) -> Said {
    let before = cluster[0].roster();
    let at = cluster.add_node();
    let said = cluster[at].run_to_end(ANSWER, &["--join", token]);
    assert_eq!(
        said.status, 3,
        "with status 3, systemd does not retry the token every second"
    );
    assert_eq!(cluster[0].roster(), before);
    said
}

/// The ids of the listed tokens that have not expired. Expired and used-up tokens disappear from the list after a while.
fn ids_of_valid_tokens(cluster: &Cluster) -> BTreeSet<String> {
    let rows = cluster[0]
        .shoal(&["token", "ls", "--format", "json"])
        .rows()
        .expect("the agent lists its tokens");
    let valid = rows.iter().filter(|row| row["Expires"] != "expired");
    valid.map(|row| row["ID"].to_string()).collect()
}

#[test]
fn an_expired_used_up_removed_or_garbled_token_is_refused_with_the_reason() {
    let mut cluster = Cluster::of(1);
    let once = cluster.create_token(&[]);
    let removed = cluster.create_token(&[]);

    let at = cluster.add_node();
    cluster[at].start(&["--join", &once]);
    cluster.wait_until_all_ready();
    let said = refused_join(&mut cluster, &once);
    said.refused(&["used up", "shoal token create", "--uses"]);

    let tokens_before = ids_of_valid_tokens(&cluster);
    let short = cluster.create_token(&["--ttl", "1s"]);
    within(SOON, "the token expires", || {
        let tokens = ids_of_valid_tokens(&cluster);
        let is_over = tokens.is_subset(&tokens_before);
        is_over.then_some(()).ok_or(format!("{tokens:?}"))
    });
    refused_join(&mut cluster, &short).refused(&["expired", "shoal token create"]);

    let rows = cluster[0]
        .shoal(&["token", "ls", "--format", "json"])
        .rows()
        .unwrap();
    let never_used = rows
        .iter()
        .find(|row| row["Used"] == 0 && row["Expires"] != "expired");
    let id = never_used
        .and_then(|row| row["ID"].as_str())
        .unwrap()
        .to_owned();
    cluster[0].shoal(&["token", "rm", &id]).ok();
    let said = refused_join(&mut cluster, &removed);
    said.refused(&["can't join", "token", "removed"]);
    assert!(said.err.contains("can't join yet"), "{said:?}");
    let log = cluster[0].log();
    let refusals = log.matches("refused to admit a node").count();
    assert_eq!(
        refusals, 3,
        "the log has one line for each of the three refused machines"
    );

    refused_join(&mut cluster, "shoal-nonsense").refused(&["--join"]);
    let torn = &once[..once.len() - 3];
    refused_join(&mut cluster, torn).refused(&["--join"]);
}

#[test]
fn a_member_ignores_join_tokens_and_logs_that() {
    let mut one = Cluster::of(2);
    one[0].create_service("web", 2);
    let tasks = one.wait_until_settled("web", 2, SOON);
    let mut other = Cluster::of(1);
    let (own, foreign) = (one.create_token(&[]), other.create_token(&[]));
    one[1].kill_agent();
    one[1].start(&["--join", &foreign]);
    one.wait_until_all_ready();
    within(SOON, "the log says that the token is ignored", || {
        let log = one[1].log();
        let says = log.contains("--join is ignored: this node stays in its cluster");
        says.then_some(()).ok_or(log)
    });
    one[1].kill_agent();
    one[1].start(&["--join", &own]);
    one.wait_until_all_ready();
    assert!(one[1].log().contains("this node is a member already"));
    one[1].kill_agent();
    one[1].start(&["--join", "shoal-nonsense"]);
    one.wait_until_all_ready();
    // While an agent is away, the other node may start a stand-in.
    assert_eq!(one.wait_until_settled("web", 2, SOON), tasks);
    assert_eq!(other[0].roster().unwrap().len(), 1);
}

#[test]
fn a_lone_machine_without_services_joins_with_the_token_of_its_next_start() {
    let mut cluster = Cluster::of(1);
    let at = cluster.add_node();
    cluster[at].start(&[]);
    cluster[at].kill_agent();
    let token = cluster.create_token(&[]);
    cluster[at].start(&["--join", &token]);
    cluster.wait_until_all_ready();
}

#[test]
fn a_machine_that_reaches_no_member_logs_it_and_joins_when_it_can() {
    let mut cluster = Cluster::of(1);
    let token = cluster.create_token(&[]);
    cluster[0].cut_power();
    let at = cluster.add_node();
    cluster[at].start(&["--join", &token]);
    within(SOON, "the log says that no member answered", || {
        let log = cluster[at].log();
        let says = log.contains("no member of the cluster answered") && log.contains("UDP");
        says.then_some(()).ok_or(log)
    });
    let order = cluster[at].shoal(&["service", "create", "-d", "--name", "x", "scratch", "true"]);
    order.refused(&["has not joined its cluster yet"]);
    cluster[0].start(&[]);
    cluster.wait_until_all_ready();
}

#[test]
fn a_joiner_retries_until_the_asked_member_knows_its_new_token() {
    let mut cluster = Cluster::of(2);
    // The second node creates a token while the first is down. The token contains the addresses of both.
    cluster[0].kill_agent();
    let token = cluster.create_token(&[]);
    cluster[1].kill_agent();
    cluster[0].start(&[]);
    let at = cluster.add_node();
    cluster[at].start(&["--join", &token]);
    within(SOON, "the first node does not know the token", || {
        let log = cluster[at].log();
        let says = log.contains("can't join yet") && log.contains("the token is not known");
        says.then_some(()).ok_or(log)
    });
    cluster[1].start(&[]);
    cluster.wait_until_all_ready();
}
