//! Join tokens as people use them: how many machines a token admits, who can read it, and when it ends.

use std::{
    fs::{self, File},
    io::Write,
    os::unix::net::UnixListener,
    process::{Command, Stdio},
    time::Duration,
};

use serde_json::Value;
use shoal_tests::{Cluster, Node, shoal_binary, within};

const SOON: Duration = Duration::from_secs(20);

/// The ids of the tokens that a node lists. `true` marks a standing token: see [`standing`].
fn listed(node: &Node) -> Vec<(String, bool)> {
    let rows = node.shoal(&["token", "ls", "--format", "json"]).rows();
    let token = |row: &Value| {
        let id = row["ID"].as_str().expect("an id").to_owned();
        (id, row["Standing"] == "yes")
    };
    rows.expect("a list").iter().map(token).collect()
}

/// The token that `docker swarm join-token` shows.
fn standing(node: &Node) -> String {
    let swarm = node.get("/swarm").expect("a member");
    let token = swarm["JoinTokens"]["Worker"].as_str();
    token.expect("a token").to_owned()
}

#[test]
fn a_token_with_two_uses_admits_two_machines() {
    let mut cluster = Cluster::of(1);
    let token = cluster.create_token(&["--uses", "2"]);
    for _ in 0..2 {
        let at = cluster.add_node();
        cluster[at].start(&["--join", &token]);
    }
    cluster.wait_until_all_ready();
    let at = cluster.add_node();
    let said = cluster[at].run_to_end(SOON, &["--join", &token]);
    said.refused(&["used up"]);
}

#[test]
fn standing_tokens_are_listed_and_end_when_people_remove_them_or_a_node() {
    let mut cluster = Cluster::of(3);
    let first = standing(&cluster[0]);
    let tokens = listed(&cluster[0]);
    let standing_ones: Vec<&String> = tokens
        .iter()
        .filter(|one| one.1)
        .map(|one| &one.0)
        .collect();
    assert_eq!(standing_ones.len(), 2, "{tokens:?}");
    for id in standing_ones {
        cluster[0].shoal(&["token", "rm", id]).ok();
    }
    within(SOON, "another standing token", || {
        let next = standing(&cluster[0]);
        (next != first).then_some(()).ok_or(next)
    });

    let of_first = standing(&cluster[0]);
    cluster[1].shoal(&["token", "create"]).ok();
    let of_third = cluster[2].shoal(&["token", "create", "--ttl", "never"]);
    let of_third = of_third.ok().to_owned();
    cluster.wait_until_in_sync(SOON);
    let before = listed(&cluster[0]).len();
    cluster[2].cut_power();
    within(SOON, "n3 is down", || {
        let removed = cluster[0].shoal(&["node", "rm", "n3"]);
        removed.checked().map(drop)
    });
    let left = listed(&cluster[0]);
    // Four tokens are gone: both standing tokens, the one that n3 created, and the one with which n3 joined.
    assert_eq!(left.len(), before - 4, "{left:?}");
    assert!(left.iter().all(|(_, is_standing)| !is_standing), "{left:?}");
    for token in [&of_first, &of_third] {
        let at = cluster.add_node();
        cluster[at].launch(&["--join", token]);
        within(SOON, "the machine is refused", || {
            let log = cluster[at].log();
            let is_refused = log.contains("the token is not known");
            is_refused.then_some(()).ok_or(log)
        });
        cluster[at].kill_agent();
    }
    assert_eq!(cluster[0].roster().unwrap().len(), 2);
    assert_ne!(standing(&cluster[0]), of_first);
}

#[test]
fn a_token_can_come_from_a_file_or_stdin_and_a_member_no_longer_needs_the_file() {
    let mut cluster = Cluster::of(1);
    let (token, file) = (cluster.create_token(&[]), cluster.folder().join("token"));
    let name = file.display().to_string();
    let at = cluster.add_node();
    let said = cluster[at].run_to_end(SOON, &["--join-file", &name]);
    said.refused(&["can't read a join token from", &name]);
    fs::write(&file, format!("{token}\n")).unwrap();
    cluster[at].start(&["--join-file", &name]);
    cluster.wait_until_all_ready();
    cluster[at].kill_agent();
    fs::remove_file(&file).unwrap();
    cluster[at].start(&["--join-file", &name]);
    cluster.wait_until_all_ready();

    let (token, at) = (cluster.create_token(&[]), cluster.add_node());
    let log = File::create(cluster.folder().join("by-stdin.log")).unwrap();
    let mut command = cluster[at].command(&["--join-file", "-"]);
    let mut agent = command.stdin(Stdio::piped()).stderr(log).spawn().unwrap();
    let mut stdin = agent.stdin.take().unwrap();
    stdin.write_all(format!("{token}\n").as_bytes()).unwrap();
    let hostname = cluster[at].hostname.clone();
    let seen = within(SOON, "the node is in the cluster", || {
        cluster[0].status_of(&hostname)
    });
    drop((stdin, seen));
    agent.kill().unwrap();
    agent.wait().unwrap();
}

/// The arguments of a process, which every user of the machine can read.
fn arguments(pid: impl std::fmt::Display) -> Result<String, String> {
    let bytes = fs::read(format!("/proc/{pid}/cmdline")).map_err(|error| error.to_string())?;
    Ok(String::from_utf8_lossy(&bytes).replace('\0', " "))
}

#[test]
fn no_token_is_among_the_arguments_of_a_process() {
    let mut cluster = Cluster::of(1);
    let (token, at) = (cluster.create_token(&[]), cluster.add_node());
    cluster[at].start(&["--join", &token]);
    cluster.wait_until_all_ready();
    let shown = arguments(cluster[at].pid().unwrap()).unwrap();
    assert!(shown.contains("--join -"), "{shown}");
    assert!(!shown.contains("SHOAL-"), "{shown}");

    // An agent that never answers keeps the command waiting.
    let socket = cluster.folder().join("silent.sock");
    let silent = UnixListener::bind(&socket).unwrap();
    let host = format!("unix:{}", socket.display());
    let mut join = Command::new(shoal_binary())
        .args(["--host", &host, "join", &token])
        .spawn()
        .unwrap();
    let asked = silent.accept().unwrap();
    let shown = arguments(join.id());
    join.kill().unwrap();
    join.wait().unwrap();
    drop(asked);
    let shown = shown.unwrap();
    assert!(shown.trim_end().ends_with("join -"), "{shown}");
}
