//! The Docker Swarm, as this machine's engine shows it.

use std::{collections::BTreeMap, time::Duration};

use serde::de::DeserializeOwned;
use serde_json::Value;
use shoal_api_types::objects::{Info, Node, Service, Task};
use shoal_client::client::Written;
use shoal_client::{
    client::AgentClient,
    error::CliError,
    query::{Filters, Target},
};
use shoal_options::socket_address::SocketAddress;
use tokio::time::{Instant, sleep};

/// Time limit for tasks to start or to stop.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(600);
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// The host names of the machines with the tasks of a service, by slot. For a global service, the keys are the host names, too.
pub(super) type Places = BTreeMap<String, String>;

pub(super) struct Swarm {
    pub(super) address: SocketAddress,
    client: AgentClient,
    /// The Swarm's id of this machine.
    pub(super) this_node: String,
    pub(super) nodes: Vec<Node>,
}

/// An engine speaks the same API as an agent, but the errors must name it.
fn of_engine(error: CliError) -> CliError {
    CliError::failed(
        error
            .to_string()
            .replace("from shoal:", "from the Swarm:")
            .replace("the agent", "the engine"),
    )
}

impl Swarm {
    pub(super) async fn connect(address: SocketAddress) -> Result<Self, CliError> {
        let client = AgentClient::new(address.clone());
        let info: Info = client.get("/info").await.map_err(|_| {
            CliError::failed(format!("the container engine at {address} does not answer: run this command as root, on a manager of the Swarm"))
        })?;
        if !info.swarm.control_available {
            return Err(CliError::failed(format!(
                "the container engine at {address} is not a Swarm manager: run this command on a manager"
            )));
        }
        let nodes = client.get("/nodes").await.map_err(of_engine)?;
        Ok(Self {
            address,
            client,
            this_node: info.swarm.node_id.clone(),
            nodes,
        })
    }

    pub(super) async fn get<T: DeserializeOwned>(
        &self,
        path: impl AsRef<str>,
    ) -> Result<T, CliError> {
        self.client.get(path).await.map_err(of_engine)
    }

    pub(super) async fn post(
        &self,
        path: impl AsRef<str>,
        body: &Value,
    ) -> Result<Written, CliError> {
        self.client.post(path, Some(body)).await.map_err(of_engine)
    }

    /// Removes a service, if it exists.
    pub(super) async fn remove(&self, service: &str) -> Result<(), CliError> {
        self.client
            .try_delete(format!("/services/{service}"))
            .await
            .map(drop)
            .map_err(of_engine)
    }

    /// Gives a service a new spec. The Swarm itself changes a service's version, too, so this is tried several times.
    pub(super) async fn update(&self, id: &str, spec: &Value) -> Result<(), CliError> {
        let mut attempts = 0;
        loop {
            let version = self
                .get::<Service>(format!("/services/{id}"))
                .await?
                .version
                .index;
            match self
                .post(format!("/services/{id}/update?version={version}"), spec)
                .await
            {
                Err(error) if attempts < 5 && error.to_string().contains("out of sequence") => {
                    attempts += 1
                }
                other => return other.map(drop),
            }
        }
    }

    pub(super) async fn tasks(&self, service: &str) -> Result<Vec<Task>, CliError> {
        self.client.get(tasks_of(service)).await.map_err(of_engine)
    }

    /// Waits until the tasks of a service are as `is_done` wants them. `what` completes "the Swarm has not".
    pub(super) async fn wait(
        &self,
        service: &str,
        what: &str,
        is_done: impl Fn(&[Task]) -> bool,
    ) -> Result<Vec<Task>, CliError> {
        let end = Instant::now() + WAIT_MAX;
        loop {
            let tasks = self.tasks(service).await?;
            if is_done(&tasks) {
                return Ok(tasks);
            }
            let mut errors = tasks
                .iter()
                .map(|task| task.status.err.as_str())
                .filter(|error| !error.is_empty());
            if Instant::now() > end {
                return Err(CliError::failed(format!(
                    "the Swarm has not {what} within ten minutes. {}",
                    errors.next().unwrap_or_default()
                )));
            }
            sleep(LOOK_EVERY).await;
        }
    }
}

pub(super) fn tasks_of(service: &str) -> Target {
    Target::new("/tasks").filtered(&Filters::default().and("service", service))
}

pub(super) fn runs(task: &Task) -> bool {
    task.status.state == "running" && task.desired_state == "running"
}

/// Whether a task may still use its volumes and ports.
pub(super) fn may_run(task: &Task) -> bool {
    matches!(
        task.status.state.as_str(),
        "assigned" | "accepted" | "preparing" | "ready" | "starting" | "running"
    )
}

/// The host name of a node.
pub(super) fn hostname<'a>(nodes: &'a [Node], id: &str) -> &'a str {
    nodes
        .iter()
        .find(|node| node.id == id)
        .map_or("", |node| node.description.hostname.as_str())
}

/// Where the slots of a service run, or have last had a container.
pub(super) fn places(tasks: &[Task], nodes: &[Node]) -> Places {
    let mut tasks: Vec<&Task> = tasks
        .iter()
        .filter(|task| !task.container_id().is_empty())
        .collect();
    tasks.sort_by_key(|task| (runs(task), task.created_at.parse::<jiff::Timestamp>().ok()));
    let places = tasks.iter().map(|task| {
        match (
            task.slot.unwrap_or(0),
            hostname(nodes, &task.node_id).to_owned(),
        ) {
            (0, node) => (node.clone(), node),
            (slot, node) => (slot.to_string(), node),
        }
    });
    places.collect()
}
