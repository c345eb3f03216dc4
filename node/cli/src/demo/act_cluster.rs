//! The first act of the demo: the agents start and form a cluster.

use std::time::Duration;

use shoal_api_types::objects::Node;

use super::{
    command, error::DemoError, fleet::Fleet, output::Output, polling::until, snapshot::nodes_of,
};

/// Longest time until the first agent has formed a cluster.
const START_TIME_MAX: Duration = Duration::from_secs(20);
/// Longest time until every node sees all others.
const JOIN_TIME_MAX: Duration = Duration::from_secs(60);

/// Starts all agents. The first one forms the cluster, and the others join it with a token.
pub(super) async fn play(output: &mut Output, fleet: &mut Fleet) -> Result<(), DemoError> {
    let count = fleet.nodes().len();
    output.heading(&format!("{count} agents start and find each other"))?;
    let Some(first) = fleet.nodes_mut().first_mut() else {
        return Err(DemoError::failed("there are no nodes"));
    };
    first.start(None)?;
    let (name, listen) = (first.name().to_owned(), first.listen());
    output.step(&format!(
        "{name} starts alone on {listen}, as a cluster of one"
    ))?;
    wait_until_founded(fleet).await?;
    let uses = count.to_string();
    let create = ["token", "create", "--uses", &uses];
    let said = command::shoal(fleet.witness()?.socket(), &create).await?;
    let token = said.data.trim();
    for node in fleet.nodes_mut().iter_mut().skip(1) {
        node.start(Some(token))?;
    }
    output.step("the others join with a token from `shoal token create`")?;
    let seen = until(JOIN_TIME_MAX, async || match fleet.check() {
        Err(error) => Some(Err(error)),
        Ok(()) => all_see_all(fleet).await.then_some(Ok(())),
    });
    match seen.await {
        Some(result) => result?,
        None => {
            return Err(DemoError::failed(format!(
                "after {} s, some nodes still don't see all others",
                JOIN_TIME_MAX.as_secs()
            )));
        }
    }
    output.step(&format!("every node sees all {count} ready"))
}

/// Waits until the first node is ready and has an address that a join token can contain.
async fn wait_until_founded(fleet: &mut Fleet) -> Result<(), DemoError> {
    let client = fleet.witness()?.client();
    let founded = until(START_TIME_MAX, async || {
        if let Err(error) = fleet.check() {
            return Some(Err(error));
        }
        let nodes: Vec<Node> = client.get("/nodes").await.ok()?;
        let is_in = nodes.iter().any(|node| {
            node.status.state == "ready"
                && node
                    .manager_status
                    .as_ref()
                    .is_some_and(|status| !status.addr.is_empty())
        });
        is_in.then_some(Ok(()))
    });
    match founded.await {
        Some(result) => result,
        None => Err(DemoError::failed(format!(
            "the first agent did not form a cluster within {} s",
            START_TIME_MAX.as_secs()
        ))),
    }
}

async fn all_see_all(fleet: &Fleet) -> bool {
    let count = fleet.nodes().len();
    for node in fleet.nodes() {
        let Ok(nodes) = node.client().get::<Vec<_>>("/nodes").await else {
            return false;
        };
        let ready = nodes_of(&nodes)
            .iter()
            .filter(|node| node.is_ready())
            .count();
        if ready != count {
            return false;
        }
    }
    true
}
