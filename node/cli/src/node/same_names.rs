//! Warns about nodes with the same name. Fresh Raspberry Pis often have one.

use std::{collections::BTreeMap, time::Duration};

use shoal_api_types::objects::Node;
use shoal_client::error::CliError;
use tokio::time::Instant;

use crate::{format::words::harmless, session::Session};

/// How long to wait until the agent knows whether a node with the same name is up. Usually it takes less than a second,
/// or five if the node is down.
const NEWS_TIME_MAX: Duration = Duration::from_secs(10);
/// Pause between two requests.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// After this machine has joined a cluster, looks for nodes with the same name, and prints what to do. Prints nothing
/// if the agent does not answer.
pub(crate) async fn look(session: &mut Session) -> Result<(), CliError> {
    session.out.flush()?;
    let _step = session.out.step("Waiting for news of the other machines");
    let started = Instant::now();
    loop {
        let nodes = session.client.get::<Vec<Node>>("/nodes").await;
        let nodes = nodes.unwrap_or_default();
        let is_clear = shared(&nodes, &["ready", "unknown"]) == shared(&nodes, &["ready"]);
        if is_clear || started.elapsed() >= NEWS_TIME_MAX {
            return tell(session, &nodes);
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Prints the names that several of these nodes have, and what to do.
pub(super) fn tell(session: &mut Session, nodes: &[Node]) -> Result<(), CliError> {
    for (name, count) in shared(nodes, &["ready"]) {
        session.out.note(&format!(
            "{count} nodes have the name {}. To rename one, type there: sudo hostnamectl set-hostname NEW-NAME && \
             sudo systemctl restart shoal",
            harmless(name)
        ))?;
    }
    Ok(())
}

/// The names that several nodes have, each with the number of these nodes. Only nodes in these states count. People are
/// told only about nodes that are up: often a new machine has replaced a dead one under the same name.
fn shared<'a>(nodes: &'a [Node], states: &[&str]) -> BTreeMap<&'a str, usize> {
    let mut counts = BTreeMap::<&str, usize>::new();
    let is_there =
        |node: &&Node| node.shoal.is_some() && states.contains(&node.status.state.as_str());
    for node in nodes.iter().filter(is_there) {
        *counts.entry(&node.description.hostname).or_default() += 1;
    }
    counts.retain(|name, count| *count > 1 && !name.is_empty());
    counts
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use shoal_samples::typed;

    use super::*;

    fn node(name: &str, state: &str) -> Value {
        json!({"Description": {"Hostname": name}, "Status": {"State": state}, "Shoal": {}})
    }

    #[test]
    fn only_names_of_several_nodes_that_are_up_are_reported() {
        let nodes = [
            node("raspberrypi", "ready"),
            node("raspberrypi", "ready"),
            node("pi-3", "ready"),
            // A dead machine, right after this agent has started.
            node("pi-3", "unknown"),
        ];
        let nodes = nodes.map(typed);
        let up = shared(&nodes, &["ready"]);
        assert_eq!(up, BTreeMap::from([("raspberrypi", 2)]));
    }
}
