//! A snapshot of the cluster, as one agent's API shows it: the parts of nodes, services and tasks that the demo
//! needs. Jobs are left out, because the demo waits for tasks that stay.

use std::collections::{BTreeMap, BTreeSet};

use shoal_api_types::objects::{Node, Service, Task};
use shoal_client::client::AgentClient;
use shoal_scheduler::spec::Protocol;

use super::{STACK, error::DemoError};
use crate::format::words::harmless;

/// The names of the services, and how many tasks they should have.
pub(super) struct Services {
    /// Names by service id, without the stack's prefix.
    names: BTreeMap<String, String>,
    /// Number of tasks that all services together should have.
    pub(super) wanted: usize,
}

impl Services {
    /// Asks an agent for the services.
    pub(super) async fn ask(client: &AgentClient) -> Result<Self, DemoError> {
        let services: Vec<Service> = client.get("/services").await?;
        let nodes: Vec<Node> = client.get("/nodes").await?;
        Ok(Self::of(&services, nodes.len()))
    }

    fn of(services: &[Service], nodes: usize) -> Self {
        let own_name = |service: &Service| {
            let name = harmless(&service.spec.name);
            let own = name
                .strip_prefix(STACK)
                .and_then(|rest| rest.strip_prefix('_'));
            own.unwrap_or(&name).to_owned()
        };
        let wanted = |service: &Service| match &service.spec.mode {
            mode if mode.is_job() => 0,
            mode if mode.is_global() => nodes,
            mode => usize::try_from(mode.slots()).unwrap_or(0),
        };
        Self {
            names: services
                .iter()
                .map(|service| (service.id.clone(), own_name(service)))
                .collect(),
            wanted: services.iter().map(wanted).sum(),
        }
    }
}

/// A node in the snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NodeShown {
    pub(super) name: String,
    /// The state as Docker names it, such as `ready` or `down`.
    pub(super) state: String,
}

impl NodeShown {
    pub(super) fn is_ready(&self) -> bool {
        self.state == "ready"
    }
}

/// A task in the snapshot, or a slot that waits for a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TaskShown {
    pub(super) id: String,
    /// Service and slot, such as `web.3`. For a global service the node's name follows instead of a number.
    pub(super) slot: String,
    /// Name of the task's node. Empty if the slot waits for a node.
    pub(super) node: String,
    pub(super) state: String,
    /// The task's error, or the reason why the slot waits.
    pub(super) reason: String,
    is_wanted: bool,
    /// The TCP port on which the task listens, if its service publishes one.
    pub(super) port: Option<u16>,
}

impl TaskShown {
    /// Whether the task runs and should run.
    pub(super) fn is_running(&self) -> bool {
        self.is_wanted && self.state == "running"
    }
}

/// The cluster at one moment, as one agent's API shows it.
#[derive(Clone, Debug, Default)]
pub(super) struct Snapshot {
    pub(super) nodes: Vec<NodeShown>,
    pub(super) tasks: Vec<TaskShown>,
}

impl Snapshot {
    /// Asks an agent for nodes and tasks.
    pub(super) async fn take(client: &AgentClient, services: &Services) -> Result<Self, DemoError> {
        let nodes: Vec<Node> = client.get("/nodes").await?;
        let tasks: Vec<Task> = client.get("/tasks").await?;
        Ok(Self::of(&nodes, &tasks, services))
    }

    fn of(nodes: &[Node], tasks: &[Task], services: &Services) -> Self {
        let by_id: BTreeMap<&str, String> = nodes
            .iter()
            .map(|node| (node.id.as_str(), harmless(&node.description.hostname)))
            .collect();
        let lasting = tasks.iter().filter(|task| task.job_iteration.is_none());
        let mut snapshot = Self {
            nodes: nodes_of(nodes),
            tasks: lasting
                .map(|task| task_of(task, &by_id, services))
                .collect(),
        };
        snapshot
            .tasks
            .sort_by(|a, b| order(&a.slot).cmp(&order(&b.slot)));
        snapshot
    }

    /// The running task of each slot. If a slot runs twice, the first task in the list.
    pub(super) fn running(&self) -> BTreeMap<&str, &TaskShown> {
        let mut running = BTreeMap::new();
        for task in self.tasks.iter().filter(|task| task.is_running()) {
            running.entry(task.slot.as_str()).or_insert(task);
        }
        running
    }

    /// The node of each running slot.
    pub(super) fn places(&self) -> BTreeMap<String, String> {
        let running = self.running().into_iter();
        running
            .map(|(slot, task)| (slot.to_owned(), task.node.clone()))
            .collect()
    }

    /// Slots with more than one running task.
    pub(super) fn duplicates(&self) -> BTreeSet<&str> {
        let mut seen = BTreeSet::new();
        let running = self.tasks.iter().filter(|task| task.is_running());
        running
            .map(|task| task.slot.as_str())
            .filter(|slot| !seen.insert(*slot))
            .collect()
    }

    /// The tasks that run on a node.
    pub(super) fn running_on<'a>(&'a self, node: &'a str) -> impl Iterator<Item = &'a TaskShown> {
        let tasks = self.tasks.iter();
        tasks.filter(move |task| task.is_running() && task.node == node)
    }

    /// The node with this name.
    pub(super) fn node(&self, name: &str) -> Option<&NodeShown> {
        self.nodes.iter().find(|node| node.name == name)
    }

    /// One sentence for each task whose slot does not run, without repetitions.
    pub(super) fn troubles(&self) -> BTreeSet<String> {
        let running = self.running();
        let waiting = self.tasks.iter();
        let waiting = waiting.filter(|task| !running.contains_key(task.slot.as_str()));
        waiting
            .map(|task| match task.reason.as_str() {
                "" => format!("{} is {}", task.slot, task.state),
                reason => format!("{} is {}: {reason}", task.slot, task.state),
            })
            .collect()
    }
}

/// The nodes in an answer of the API, in natural order: n2 before n10.
pub(super) fn nodes_of(nodes: &[Node]) -> Vec<NodeShown> {
    let mut nodes: Vec<NodeShown> = nodes
        .iter()
        .map(|node| NodeShown {
            name: harmless(&node.description.hostname),
            state: harmless(&node.status.state),
        })
        .collect();
    nodes.sort_by(|a, b| order(&a.name).cmp(&order(&b.name)));
    nodes
}

fn task_of(task: &Task, nodes: &BTreeMap<&str, String>, services: &Services) -> TaskShown {
    let node = nodes
        .get(task.node_id.as_str())
        .cloned()
        .unwrap_or_default();
    let service = services.names.get(&task.service_id);
    let service = service.map_or("?", String::as_str);
    let slot = match task.slot.unwrap_or(0) {
        0 => format!("{service}.{node}"),
        number => format!("{service}.{number}"),
    };
    let ports = task.status.port_status.ports.iter();
    let port = ports
        .filter(|port| port.protocol == Protocol::Tcp)
        .map(|port| port.published_port)
        .next()
        .filter(|port| *port != 0);
    TaskShown {
        id: task.id.clone(),
        slot,
        node,
        state: harmless(&task.status.state),
        reason: harmless(&task.status.err),
        is_wanted: task.desired_state == "running",
        port,
    }
}

/// A key for natural order: the name without its final digits, then their number.
pub(super) fn order(name: &str) -> (&str, u64) {
    let letters = name.trim_end_matches(|c: char| c.is_ascii_digit());
    (letters, name[letters.len()..].parse().unwrap_or(0))
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use shoal_samples::typed;

    use super::*;

    /// Five nodes, of which n4 is down. The running tasks are on n1 and n2.
    pub(in crate::demo) fn cluster() -> Snapshot {
        let nodes: Vec<_> = [1, 2, 3, 10, 4]
            .map(|number| {
                let state = if number == 4 { "down" } else { "ready" };
                json!({"ID": format!("id{number}"), "Status": {"State": state},
                       "Description": {"Hostname": format!("n{number}")}})
            })
            .to_vec();
        let task = |id: &str, slot: u64, node: &str, desired: &str| {
            json!({"ID": id, "ServiceID": "s", "Slot": slot, "NodeID": node,
                   "DesiredState": desired, "Status": {"State": "running", "PortStatus":
                   {"Ports": [{"Protocol": "tcp", "PublishedPort": 4000 + slot}]}}})
        };
        let tasks = [
            task("c", 10, "id1", "running"),
            task("a", 1, "id1", "running"),
            task("b", 1, "id2", "running"),
            task("old", 2, "id4", "shutdown"),
            json!({"ID": "d", "ServiceID": "s", "Slot": 2, "DesiredState": "running",
                   "Status": {"State": "pending", "Err": "no room"}}),
            json!({"ID": "e", "ServiceID": "j", "NodeID": "id1", "JobIteration": {"Index": 0},
                   "DesiredState": "complete", "Status": {"State": "complete"}}),
        ];
        Snapshot::of(&typed::<Vec<_>>(nodes), &tasks.map(typed), &services())
    }

    fn services() -> Services {
        let service = json!({"ID": "s", "Spec": {"Name": "demo_web",
                             "Mode": {"Replicated": {"Replicas": 6}}}});
        let global = json!({"ID": "g", "Spec": {"Name": "demo_log", "Mode": {"Global": {}}}});
        let single = json!({"ID": "o", "Spec": {"Name": "demo_one"}});
        let job = json!({"ID": "j", "Spec": {"Name": "demo_job", "Mode": {"ReplicatedJob": {}}}});
        Services::of(&[service, global, single, job].map(typed), 5)
    }

    #[test]
    fn tasks_of_dead_nodes_do_not_count_and_duplicates_are_found() {
        let snapshot = cluster();
        let places = snapshot.places();
        assert_eq!(places.keys().collect::<Vec<_>>(), ["web.1", "web.10"]);
        assert_eq!(
            snapshot.duplicates().into_iter().collect::<Vec<_>>(),
            ["web.1"]
        );
        assert_eq!(snapshot.running_on("n4").count(), 0);
        assert_eq!(snapshot.running_on("n1").next().unwrap().port, Some(4001));
        assert!(snapshot.troubles().contains("web.2 is pending: no room"));
        assert_eq!(services().wanted, 12);
    }

    #[test]
    fn a_job_is_left_out_because_its_tasks_end() {
        let is_of_job = |task: &TaskShown| task.slot.starts_with("job");
        assert!(!cluster().tasks.iter().any(is_of_job));
        let job = json!({"ID": "j", "Spec": {"Name": "demo_job", "Mode": {"ReplicatedJob": {}}}});
        assert_eq!(Services::of(&[job].map(typed), 5).wanted, 0);
    }

    #[test]
    fn nodes_and_slots_are_in_natural_order() {
        let snapshot = cluster();
        let names: Vec<_> = snapshot
            .nodes
            .iter()
            .map(|node| node.name.as_str())
            .collect();
        assert_eq!(names, ["n1", "n2", "n3", "n4", "n10"]);
        assert_eq!(snapshot.tasks.last().unwrap().slot, "web.10");
        for name in ["", "12", "n", "n99999999999999999999999", "é7"] {
            let _ = order(name);
        }
    }
}
