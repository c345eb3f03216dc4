//! What the cluster has of a project, and the machines that could run it.

use std::collections::BTreeMap;

use serde::Deserialize;
use shoal_api_types::objects::{Info, Node, Service, Task, Volume};
use shoal_client::{
    client::AgentClient,
    error::CliError,
    query::{Filters, Target},
};
use shoal_scheduler::{
    placement,
    spec::{Folder, ServiceSpec},
    task::Slot,
    view::NodeFacts,
};

use super::project::Project;
use crate::{format::words::harmless, session::Session, stack::stack_services, tasks::recency};

/// The beginning of the error of a task whose program has failed.
const BAD_EXIT: &str = "task: non-zero exit";

/// A service of a project, as the cluster has it.
pub(super) struct Deployed {
    /// Its name in the file.
    pub(super) name: String,
    /// The service as the API shows it.
    pub(super) object: Service,
    pub(super) spec: ServiceSpec,
}

impl Deployed {
    pub(super) fn objects(all: &[Self]) -> Vec<Service> {
        all.iter().map(|one| one.object.clone()).collect()
    }

    /// The services with these names, sorted. Without names, all services of the project.
    pub(super) async fn named(
        session: &Session,
        project: &str,
        names: &[String],
    ) -> Result<Vec<Self>, CliError> {
        let mut all = Self::with_one_offs(session, project, names).await?;
        all.retain(|one| !one.spec.is_one_off());
        match names
            .iter()
            .find(|name| all.iter().all(|one| one.name != **name))
        {
            Some(name) => Err(CliError::failed(format!(
                "project {project} has no service {name} in the cluster"
            ))),
            None => Ok(all),
        }
    }

    /// The same with the commands of `run`. A name need not exist.
    pub(super) async fn with_one_offs(
        session: &Session,
        project: &str,
        names: &[String],
    ) -> Result<Vec<Self>, CliError> {
        let all = stack_services(session, project)
            .await?
            .into_iter()
            .filter_map(|object| {
                let spec = ServiceSpec::deserialize(object.spec.json()).ok()?;
                let name = spec.short_name().to_owned();
                Some(Self { name, object, spec })
            });
        let mut all =
            Vec::from_iter(all.filter(|one| names.is_empty() || names.contains(&one.name)));
        all.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(all)
    }

    pub(super) fn id(&self) -> &str {
        self.object.id.as_str()
    }

    /// Its folders, each with the name of its anchor.
    pub(super) fn folders(&self) -> Vec<(&str, Folder)> {
        let mounts = &self.spec.container().mounts;
        let folders = self.spec.extras().folders.into_iter();
        folders
            .filter_map(|folder| {
                Some((
                    mounts
                        .iter()
                        .find(|one| one.target == folder.anchor)?
                        .source
                        .as_str(),
                    folder,
                ))
            })
            .collect()
    }

    /// The newest task of each slot. Those of the agent's own zone come first.
    pub(super) async fn tasks(&self, client: &AgentClient) -> Result<Vec<Task>, CliError> {
        let mut all: Vec<Task> = client
            .get(Target::new("/tasks").filtered(&Filters::default().and("service", self.id())))
            .await?;
        all.sort_by_key(recency);
        let cluster = match self.spec.is_per_zone() {
            true => Some(Cluster::fetch(client).await?),
            false => None,
        };
        let slot = |task: &Task| {
            (
                cluster
                    .as_ref()
                    .and_then(|cluster| cluster.other_zone_of(&task.node_id)),
                task.slot.unwrap_or(0),
                self.spec.mode.is_global().then(|| task.node_id.clone()),
            )
        };
        Ok(
            BTreeMap::from_iter(all.into_iter().map(|task| (slot(&task), task)))
                .into_values()
                .collect(),
        )
    }

    /// Its tasks that have a running container. `index`: only that of this replica.
    pub(super) async fn running(
        &self,
        client: &AgentClient,
        index: Option<u64>,
    ) -> Result<Vec<Task>, CliError> {
        let mut tasks = self.tasks(client).await?;
        tasks.retain(|task| {
            !has_ended(task)
                && !task.container_id().is_empty()
                && index.is_none_or(|index| task.slot == Some(index))
        });
        Ok(tasks)
    }

    /// The name by which `docker` finds the container of a task.
    pub(super) fn container_name(&self, task: &Task) -> String {
        let slot = match task
            .node_id
            .parse()
            .ok()
            .filter(|_| self.spec.mode.is_global())
        {
            Some(node) => Slot::Node(node),
            None => Slot::Number(task.slot.unwrap_or(0).max(1)),
        };
        harmless(
            &self
                .spec
                .container_name(slot.number())
                .unwrap_or_else(|| format!("{}.{slot}", self.spec.name)),
        )
    }

    /// Whether it should have tasks, but all have ended.
    pub(super) async fn has_ended(&self, client: &AgentClient) -> Result<bool, CliError> {
        let tasks = self.tasks(client).await?;
        Ok(!tasks.is_empty() && tasks.iter().all(has_ended))
    }
}

pub(super) fn has_ended(task: &Task) -> bool {
    matches!(
        task.status.state.as_str(),
        "complete" | "failed" | "shutdown" | "rejected" | "orphaned" | "remove"
    )
}

/// The status with which the program of a task has ended by itself.
pub(super) fn exit_status(task: &Task) -> Option<i64> {
    let printed = || {
        status(task)
            .strip_prefix("Exited (")?
            .split(')')
            .next()?
            .parse()
            .ok()
    };
    matches!(task.status.state.as_str(), "complete" | "failed").then(|| printed().unwrap_or(1))
}

/// The state of a task in Compose's words, or why it does not run.
pub(super) fn status(task: &Task) -> String {
    let (message, error) = (task.status.message.as_str(), task.status.err.as_str());
    let has_container = !task.container_id().is_empty();
    harmless(&match task.status.state.as_str() {
        "starting" | "running" if shoal_scheduler::phrases::is_unhealthy(message) => {
            "Up (unhealthy)".to_owned()
        }
        "running" => "Up".to_owned(),
        "starting" if has_container => "Up (health: starting)".to_owned(),
        // A container that ends at once is reported without its id.
        "complete" => "Exited (0)".to_owned(),
        "failed" if error.starts_with(BAD_EXIT) => error.replacen(BAD_EXIT, "Exited", 1),
        "failed" if has_container => format!(
            "Exited ({})",
            task.status
                .container_status
                .as_ref()
                .map_or(0, |status| status.exit_code)
        ),
        "shutdown" | "remove" => "Stopped".to_owned(),
        _ if error.is_empty() => message.to_owned(),
        state => format!("{state}: {error}"),
    })
}

/// The machines, and the homes of data.
pub(super) struct Cluster {
    /// The id of the agent's node. For stored files, that of the node with their folder, while it is up.
    pub(super) me: String,
    /// Whether this command runs on that node's machine, and may look at the project's folder there.
    pub(super) is_local: bool,
    pub(super) nodes: Vec<Node>,
    /// Those in use come first.
    pub(super) homes: Vec<Volume>,
}

impl Cluster {
    pub(super) async fn fetch(client: &AgentClient) -> Result<Self, CliError> {
        let info: Info = client.get("/info").await?;
        Ok(Self {
            me: info.swarm.node_id.clone(),
            is_local: nix::unistd::gethostname().is_ok_and(|name| name == info.name.as_str()),
            nodes: client.get("/nodes").await?,
            homes: client.get("/shoal/v1/volumes?homes-only=true").await?,
        })
    }

    /// Stored files mean the same on whichever machine somebody deploys them.
    pub(super) fn seen_from(mut self, project: &Project) -> Self {
        let node = project.files.borrow().node.clone();
        if project.is_stored() && !node.is_empty() && node != self.me {
            self.is_local = false;
            if self
                .node(&node)
                .is_some_and(|one| one.status.state == "ready")
            {
                self.me = node;
            }
        }
        self
    }

    /// The id of the node that has the data of a volume.
    pub(super) fn home_of(&self, volume: &str) -> Option<&str> {
        self.homes
            .iter()
            .find(|home| home.name == volume && !home.is_released)
            .map(|home| home.node_id.as_str())
    }

    /// Whether it has exactly two managers. Neither takes over the other's data by itself.
    pub(super) fn is_pair(&self) -> bool {
        self.nodes
            .iter()
            .filter(|node| node.spec.role != "worker")
            .count()
            == 2
    }

    pub(super) fn node(&self, id: &str) -> Option<&Node> {
        self.nodes.iter().find(|node| node.id == id)
    }

    pub(super) fn name_of(&self, id: &str) -> String {
        harmless(self.node(id).map_or(id, |node| &node.description.hostname))
    }

    /// Whether a service's constraints and platform allow a node.
    pub(super) fn suits(&self, id: &str, spec: &ServiceSpec) -> bool {
        let node = self.node(id).cloned().unwrap_or_default();
        let node = placement::Node {
            hostname: node.description.hostname.clone(),
            addresses: node.status.addr.parse().into_iter().collect(),
            labels: node.spec.labels.clone(),
            is_demoted: node.spec.role == "worker",
            facts: NodeFacts {
                architecture: node.description.platform.architecture.clone(),
                os: node.description.platform.os.clone(),
                engine_labels: node.description.engine.labels,
                // The agent checks the versions, and nodes look for devices only when a service asks for them.
                feature_level: NodeFacts::FEATURE_LEVEL,
                devices: spec
                    .needed_equipment()
                    .map(|path| (path.to_owned(), true))
                    .collect(),
                ..NodeFacts::default()
            },
            ..placement::Node::default()
        };
        id.parse()
            .is_ok_and(|id| placement::may_run(spec, id, &node))
    }

    pub(super) fn zone_of(&self, id: &str) -> &str {
        self.node(id).map_or("", crate::zone::of)
    }

    /// `None` for a node of the agent's own zone.
    pub(super) fn other_zone_of(&self, id: &str) -> Option<&str> {
        Some(self.zone_of(id)).filter(|zone| *zone != self.zone_of(&self.me))
    }
}
