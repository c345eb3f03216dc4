//! Compares Shoal with Docker Swarm for nodes that are not in a cluster, are joining or are leaving. They must give
//! the same statuses, the same error messages and the same fields.
//!
//! `recordings/membership.jsonl` contains the requests that the docker client 28.2.2 sent to dockerd 20.10.24 on two
//! nodes, in order, and the answers. From the answers to `/info`, only the part about the Swarm was kept. Intended
//! differences are in `recordings/membership-differences.txt`, one on each line with its reason.

use std::{collections::BTreeSet, time::Duration};

use serde_json::{Value, json};
use shoal_tests::{Cluster, Differences, missing, within};

const SOON: Duration = Duration::from_secs(30);
const EXCHANGES: &str = include_str!("../../recordings/membership.jsonl");
const DIFFERENCES: &str = include_str!("../../recordings/membership-differences.txt");

/// Waits until a node is in this state.
fn wait_for_state(cluster: &Cluster, at: usize, state: &str) {
    within(SOON, state, || {
        let info = cluster[at].get("/info")?;
        match info["Swarm"]["LocalNodeState"] == state {
            true => Ok(()),
            false => Err(info["Swarm"].to_string()),
        }
    });
}

#[test]
fn nodes_without_a_cluster_and_nodes_that_join_or_leave_answer_as_in_swarm() {
    // Two nodes that are in no cluster: each leaves the cluster that it founded.
    let cluster = [Cluster::of(1), Cluster::of(1)];
    for one in &cluster {
        one[0].shoal(&["swarm", "leave", "--force"]).ok();
        wait_for_state(one, 0, "inactive");
    }
    let mut differences = Differences::read(DIFFERENCES);
    for line in EXCHANGES.lines() {
        let exchange: Value = serde_json::from_str(line).expect("a recording");
        let text = |key: &str| exchange[key].as_str().unwrap_or_default();
        let at = usize::from(exchange["who"] == "b");
        let node = &cluster[at][0];
        let (path, query) = (text("path"), text("query"));
        let path = match path.strip_prefix("/v1.41/nodes/") {
            Some(_) => format!("/v1.41/nodes/{}", node.id()),
            None => path.to_owned(),
        };
        let target = match query {
            "" => path.clone(),
            query => format!("{path}?{query}"),
        };
        let mut request = exchange.get("request").cloned();
        if let Some(request) = &mut request {
            request["AdvertiseAddr"] = json!("");
            if request["RemoteAddrs"].is_array() {
                request["RemoteAddrs"] = json!([cluster[0][0].listen.to_string()]);
            }
            if request["JoinToken"]
                .as_str()
                .is_some_and(|token| token != "SWMTKN-1-bad")
            {
                let swarm = cluster[0][0].get("/swarm").expect("a cluster");
                request["JoinToken"] = swarm["JoinTokens"]["Manager"].clone();
            }
        }
        let (status, body) = node
            .request(text("method"), &target, request.as_ref())
            .expect("an answer");
        let wanted = exchange["status"].as_u64().unwrap_or_default();
        let mut found = BTreeSet::new();
        let (theirs, ours) = (&exchange["body"]["message"], &body["message"]);
        if u64::from(status) != wanted {
            found.insert(format!("status {status}, not {wanted}: {body}"));
        } else if theirs != ours {
            found.insert(format!("{ours}, not {theirs}"));
        } else {
            found = missing(&exchange["body"], &body);
        }
        differences.add(&exchange, found);
        // In the recording, a person typed the next command only after the previous one had taken effect.
        if wanted == 200 && target.contains("/swarm/leave") {
            wait_for_state(&cluster[at], 0, "inactive");
        }
        if wanted == 200 && target.contains("/swarm/join") {
            wait_for_state(&cluster[at], 0, "active");
        }
    }
    differences.assert_as_listed();
}
