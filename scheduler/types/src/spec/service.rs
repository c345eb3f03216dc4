//! A service: Swarm's `ServiceSpec` and `TaskSpec`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{
    ContainerSpec, DriverConfig, EndpointSpec, Mount, Placement, Resources, RestartCondition,
    RestartPolicy, UpdateConfig, UpdateOrder, json::null_default,
};

/// The spec of a service: what users ask for.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ServiceSpec {
    /// Name, unique in the cluster: at most 63 letters, digits, `-`, `_` or `.`.
    #[serde(deserialize_with = "null_default")]
    pub name: String,
    /// Labels. The label `com.docker.stack.namespace` names the stack that the service belongs to.
    #[serde(deserialize_with = "null_default")]
    pub labels: BTreeMap<String, String>,
    /// The template for its tasks.
    #[serde(deserialize_with = "null_default")]
    pub task_template: TaskSpec,
    /// How many tasks it has, and on which nodes.
    #[serde(deserialize_with = "null_default")]
    pub mode: Mode,
    /// How an update replaces its tasks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub update_config: Option<UpdateConfig>,
    /// How a rollback replaces its tasks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollback_config: Option<UpdateConfig>,
    /// How clients reach it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint_spec: Option<EndpointSpec>,
}

/// Whether a slot may start on another node without its local volume.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DataPolicy {
    /// The slot waits for the node that holds the volume.
    #[default]
    Home,
    /// The slot starts on another node with an empty volume, as on Swarm.
    Move,
}

/// The version of the PROXY protocol, which tells a task the address of each client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyProtocol {
    /// Version 1: a line of text.
    V1,
    /// Version 2: a binary header.
    V2,
}

impl ServiceSpec {
    /// When a task that ended is started again. A job's task that succeeded is never started again.
    #[must_use]
    pub fn restart_policy(&self) -> RestartPolicy {
        let mut policy = self.task_template.restart_policy.clone();
        if self.mode.is_job() && policy.condition == RestartCondition::Any {
            policy.condition = RestartCondition::OnFailure;
        }
        policy
    }

    /// The label that marks everything that belongs to a stack.
    pub const STACK_LABEL: &'static str = "com.docker.stack.namespace";
    /// The label for Compose's `x-shoal.priority`.
    pub const PRIORITY_LABEL: &'static str = "shoal.priority";
    /// The label for Compose's `x-shoal.data`.
    pub const DATA_LABEL: &'static str = "shoal.data";

    /// The label for Compose's `x-shoal.proxy-protocol`. Its value is `v1` or `v2`.
    pub const PROXY_LABEL: &'static str = "shoal.proxy-protocol";

    /// The label for Compose's `x-shoal.singleton`. Its value is `true` or `false`.
    pub const SINGLETON_LABEL: &'static str = "shoal.singleton";

    /// The full name of a stack's service: `stack_name`. If that is too long, a hash replaces its end.
    #[must_use]
    pub fn name_in_stack(stack: &str, name: &str) -> String {
        let full = format!("{stack}_{name}");
        match full.len() > 63 {
            true => format!(
                "{full:.54}-{:.8}",
                blake3::hash(full.as_bytes()).to_hex().as_str()
            ),
            false => full,
        }
    }

    /// The stack that this service belongs to, if any.
    #[must_use]
    pub fn stack(&self) -> Option<&str> {
        self.labels.get(Self::STACK_LABEL).map(String::as_str)
    }

    /// The service's priority, 0 by default. Services with a higher priority choose their nodes first.
    #[must_use]
    pub fn priority(&self) -> i32 {
        self.labels
            .get(Self::PRIORITY_LABEL)
            .and_then(|text| text.parse().ok())
            .unwrap_or(0)
    }

    /// Whether a slot may start on another node without its local volume.
    #[must_use]
    pub fn data_policy(&self) -> DataPolicy {
        match self.labels.get(Self::DATA_LABEL).map(String::as_str) {
            Some("move") => DataPolicy::Move,
            _ => DataPolicy::Home,
        }
    }

    /// Whether no two tasks of this service may ever run at the same time. Then a task needs a lease.
    #[must_use]
    pub fn is_singleton(&self) -> bool {
        let label = self.labels.get(Self::SINGLETON_LABEL);
        label.is_some_and(|value| value == "true")
    }

    /// Whether the old task of a slot stops before the next one starts when the slot moves to another node. A singleton
    /// always stops first. Otherwise, the spec's order for updates decides. If the spec has none, a single replica and
    /// tasks with local data stop first, because two copies of a bot or a database may do harm.
    #[must_use]
    pub fn moves_stop_first(&self) -> bool {
        if self.is_singleton() {
            return true;
        }
        let config = self.update_config.as_ref();
        match config.map_or(UpdateOrder::Unset, |config| config.order) {
            UpdateOrder::StopFirst => true,
            UpdateOrder::StartFirst => false,
            UpdateOrder::Unset => {
                self.mode.slots() == 1 || self.container().mounts.iter().any(Mount::is_local_data)
            }
        }
    }

    /// The version of the PROXY protocol header that starts each connection to its tasks. `None`: no header.
    #[must_use]
    pub fn proxy_protocol(&self) -> Option<ProxyProtocol> {
        match self.labels.get(Self::PROXY_LABEL)?.as_str() {
            "v1" => Some(ProxyProtocol::V1),
            "v2" => Some(ProxyProtocol::V2),
            _ => None,
        }
    }

    /// The container of its tasks. It is empty if the spec has none.
    #[must_use]
    pub fn container(&self) -> &ContainerSpec {
        &self.task_template.container_spec
    }

    /// Published ports.
    #[must_use]
    pub fn ports(&self) -> &[super::PortConfig] {
        self.endpoint_spec
            .as_ref()
            .map_or(&[], |endpoint| &endpoint.ports)
    }
}

/// The template for the tasks of a service.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TaskSpec {
    /// The container to run.
    #[serde(deserialize_with = "null_default")]
    pub container_spec: ContainerSpec,
    /// Resources that it may use and that are reserved for it.
    #[serde(deserialize_with = "null_default")]
    pub resources: Resources,
    /// When it is started again.
    #[serde(deserialize_with = "null_default")]
    pub restart_policy: RestartPolicy,
    /// Rules for the nodes that may run it.
    #[serde(deserialize_with = "null_default")]
    pub placement: Placement,
    /// A number without a meaning. A change of it replaces the tasks.
    #[serde(deserialize_with = "null_default")]
    pub force_update: u64,
    /// Networks that the task is attached to.
    #[serde(deserialize_with = "null_default")]
    pub networks: Vec<NetworkAttachment>,
    /// The log driver. `None`: the engine's own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_driver: Option<DriverConfig>,
    /// `container`. Empty means the same. Plugins and attachments are not supported.
    #[serde(
        skip_serializing_if = "String::is_empty",
        deserialize_with = "null_default"
    )]
    pub runtime: String,
}

/// A network that a task is attached to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkAttachment {
    /// Name or id of the network.
    #[serde(deserialize_with = "null_default")]
    pub target: String,
    /// More names of the service on this network.
    #[serde(deserialize_with = "null_default")]
    pub aliases: Vec<String>,
}

/// How many tasks a service has. At most one field may be set. If none is, the service has one replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Mode {
    /// A fixed number of replicas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicated: Option<Replicated>,
    /// One task on each node that qualifies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub global: Option<BTreeMap<String, String>>,
    /// A job: a fixed number of tasks that run to completion.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicated_job: Option<JobMode>,
    /// A global job: on each node that qualifies, one task that runs to completion.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub global_job: Option<BTreeMap<String, String>>,
}

impl Mode {
    /// A replicated service with this number of replicas.
    #[must_use]
    pub fn replicas(number: u64) -> Self {
        Self {
            replicated: Some(Replicated {
                replicas: Some(number),
            }),
            ..Self::default()
        }
    }

    /// A global service.
    #[must_use]
    pub fn everywhere() -> Self {
        Self {
            global: Some(BTreeMap::new()),
            ..Self::default()
        }
    }

    /// Whether the service has one task on each node that qualifies.
    #[must_use]
    pub fn is_global(&self) -> bool {
        self.global.is_some() || self.global_job.is_some()
    }

    /// Whether the service is a job, replicated or global.
    #[must_use]
    pub fn is_job(&self) -> bool {
        self.replicated_job.is_some() || self.global_job.is_some()
    }

    /// The number of slots of a replicated service. For a replicated job: the number of tasks that run at the same
    /// time. 0 for a global service or job.
    #[must_use]
    pub fn slots(&self) -> u64 {
        match (&self.replicated, &self.replicated_job) {
            (Some(replicated), _) => replicated.replicas.unwrap_or(1),
            (None, Some(job)) => job.max_concurrent().min(self.completions()),
            (None, None) if self.is_global() => 0,
            (None, None) => 1,
        }
    }

    /// The total number of runs of a replicated job. For a global job: 1, since each node runs it once.
    /// 0 if the service is not a job.
    #[must_use]
    pub fn completions(&self) -> u64 {
        match (&self.replicated_job, &self.global_job) {
            (Some(job), _) => job.total_completions.unwrap_or(job.max_concurrent()),
            (None, Some(_)) => 1,
            (None, None) => 0,
        }
    }

    /// Whether an update can change a service from one mode to the other.
    #[must_use]
    pub fn is_of_the_kind_of(&self, other: &Self) -> bool {
        (self.is_global(), self.is_job()) == (other.is_global(), other.is_job())
    }
}

/// A fixed number of replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Replicated {
    /// The number of replicas. `None`: 1.
    pub replicas: Option<u64>,
}

/// The numbers of a replicated job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct JobMode {
    /// The maximum number of tasks that run at the same time. `None`: 1.
    pub max_concurrent: Option<u64>,
    /// The total number of runs. `None`: the same number as `max_concurrent`.
    pub total_completions: Option<u64>,
}

impl JobMode {
    /// The maximum number of tasks that run at the same time. The default of 1 is Swarm's. 0 also counts as 1, or
    /// the job would never finish.
    #[must_use]
    pub fn max_concurrent(&self) -> u64 {
        self.max_concurrent.unwrap_or(1).max(1)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_single_replica_and_a_task_with_data_stop_before_they_move_unless_the_spec_has_an_order() {
        let volume = json!([{"Type": "volume", "Source": "data", "Target": "/data"}]);
        let stops_first = |replicas: u64, mounts: &Value, config: Value| {
            let spec = json!({
                "TaskTemplate": {"ContainerSpec": {"Mounts": mounts}},
                "Mode": {"Replicated": {"Replicas": replicas}},
                "UpdateConfig": config,
            });
            let spec: ServiceSpec = serde_json::from_value(spec).unwrap();
            spec.moves_stop_first()
        };
        // `docker stack deploy` sends an empty order if the file has none.
        for config in [Value::Null, json!({}), json!({"Order": ""})] {
            assert!(stops_first(1, &json!([]), config.clone()));
            assert!(!stops_first(2, &json!([]), config.clone()));
            assert!(stops_first(2, &volume, config));
        }
        let singleton = ServiceSpec {
            labels: [(ServiceSpec::SINGLETON_LABEL.into(), "true".into())].into(),
            update_config: serde_json::from_str(r#"{"Order": "start-first"}"#).unwrap(),
            ..ServiceSpec::default()
        };
        assert!(singleton.moves_stop_first());
        assert!(stops_first(2, &json!([]), json!({"Order": "stop-first"})));
        assert!(!stops_first(1, &volume, json!({"Order": "start-first"})));
    }
}
