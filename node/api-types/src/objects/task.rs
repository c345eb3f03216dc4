//! Tasks.

use serde_json::Value;
use shoal_scheduler::spec::{PortConfig, TaskSpec};

use super::{Labels, Spec, Version, is_default};

objects! {
    pub struct Task<S = Spec<TaskSpec>> {
        #[serde(rename = "ID")]
        id: String,
        version: Version,
        created_at: String,
        updated_at: String,
        labels: Labels,
        spec: S,
        #[serde(rename = "ServiceID")]
        service_id: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        slot: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        job_iteration: Option<Version>,
        #[serde(rename = "NodeID", skip_serializing_if = "is_default")]
        node_id: String,
        status: TaskStatus,
        desired_state: String,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        networks_attachments: Vec<TaskNetwork>,
        #[serde(skip_serializing_if = "is_default")]
        generic_resources: Value,
    }

    pub struct TaskStatus {
        timestamp: String,
        state: String,
        message: String,
        #[serde(skip_serializing_if = "is_default")]
        err: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        container_status: Option<ContainerStatus>,
        port_status: PortStatus,
    }

    pub struct ContainerStatus {
        #[serde(rename = "ContainerID")]
        container_id: String,
        #[serde(rename = "PID")]
        pid: i64,
        exit_code: i64,
    }

    pub struct PortStatus {
        #[serde(skip_serializing_if = "Vec::is_empty")]
        ports: Vec<PortConfig>,
    }

    /// A network of a task, with the task's addresses in it.
    pub struct TaskNetwork {
        network: Value,
        addresses: Vec<String>,
    }
}

impl Task {
    /// Empty if the task has no container.
    pub fn container_id(&self) -> &str {
        self.status
            .container_status
            .as_ref()
            .map_or("", |status| &status.container_id)
    }
}
