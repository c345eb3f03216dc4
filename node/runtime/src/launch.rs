//! Everything that a runtime needs to start a task.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use serde::{Deserialize, Serialize};
use shoal_membership::NodeId;
use shoal_scheduler::{
    generic::Assigned,
    spec::ServiceSpec,
    task::{ServiceId, Slot, TaskId},
};

use super::{Fence, files::PlacedFiles};

/// A task to start. The runtime stores it, so that the agent finds the same values after a restart.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Launch {
    /// The task's id.
    pub task: TaskId,
    /// Its service.
    pub service: ServiceId,
    /// Name of the service at the start.
    pub service_name: String,
    /// Its slot.
    #[serde(with = "slot")]
    pub slot: Slot,
    /// The node that runs it.
    pub node: NodeId,
    /// Name of that node.
    pub node_name: String,
    /// Hash of the service's task template.
    pub template: u64,
    /// Identifies the update that created the task, as in [`TaskReport::update`]. 0 if an older version stored this.
    ///
    /// [`TaskReport::update`]: shoal_scheduler::task::TaskReport::update
    #[serde(default)]
    pub update: u64,
    /// For a task of a job: the number of the run, from 1. Otherwise 0.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub run: u64,
    /// For a task of a job with a schedule: the time of the run, in seconds since 1970. Otherwise 0.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub scheduled_for: u64,
    /// How many times the slot had been restarted.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub restarts: u64,
    /// How many times the slot had moved to another node, as in [`TaskReport::moves`].
    ///
    /// [`TaskReport::moves`]: shoal_scheduler::task::TaskReport::moves
    #[serde(default, skip_serializing_if = "is_zero")]
    pub moves: u64,
    /// The generic resources that the task was given.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub generic: Vec<Assigned>,
    /// When the task was created, since 1970-01-01 UTC. Zero if an older version stored this.
    #[serde(default)]
    pub created_at: Duration,
    /// Says that the task may run only as long as this node has a lease. `None` for most tasks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<Fence>,
    /// Environment variables with the addresses of other services. Only plain processes get them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub neighbours: Vec<(String, String)>,
    /// Its secrets and configs. They are never stored, so they are empty after a restart of the agent.
    #[serde(skip)]
    pub files: PlacedFiles,
    /// The sources of the volumes on this machine that belong to its slot. Needed only until the task has a container.
    #[serde(skip)]
    pub volumes: BTreeSet<String>,
    /// The sources of other volumes, each with the service that wrote to the volume last. Needed only until the task
    /// has a container.
    #[serde(skip)]
    pub writers: BTreeMap<String, String>,
    /// The spec of its service.
    #[serde(with = "shared")]
    pub spec: Arc<ServiceSpec>,
}

const fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl Launch {
    /// The task's name as in Swarm: `service.slot.id`.
    #[must_use]
    pub fn task_name(&self) -> String {
        let (service, slot, task) = (&self.service_name, self.slot_name(), self.task);
        format!("{service}.{slot}.{task}")
    }

    /// Checks that all secrets and configs of the task are in place.
    ///
    /// # Errors
    /// The reason for people, if some are missing.
    pub fn check_files(&self) -> Result<(), String> {
        if let Some(trouble) = &self.files.trouble {
            return Err(trouble.clone());
        }
        let container = self.spec.container();
        // A config without a file is a credential spec for Windows.
        let configs = container.configs.iter().filter(|one| one.file.is_some());
        let wanted = container.secrets.len() + configs.count();
        match self.files.files.len() >= wanted {
            true => Ok(()),
            false => Err("some secrets or configs of the task are missing".to_owned()),
        }
    }

    /// The slot as Swarm writes it. For a replicated job it is the number of the run, which Swarm counts from 0.
    #[must_use]
    pub fn slot_name(&self) -> String {
        match self.slot {
            Slot::Number(_) if self.run > 0 => (self.run - 1).to_string(),
            slot => slot.to_string(),
        }
    }
}

/// Serializes the spec behind the `Arc`.
mod shared {
    use std::sync::Arc;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use shoal_scheduler::spec::ServiceSpec;

    pub(super) fn serialize<S: Serializer>(
        spec: &Arc<ServiceSpec>,
        output: S,
    ) -> Result<S::Ok, S::Error> {
        ServiceSpec::serialize(spec, output)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        input: D,
    ) -> Result<Arc<ServiceSpec>, D::Error> {
        ServiceSpec::deserialize(input).map(Arc::new)
    }
}

/// Serializes a slot as a number, or as a node's id (25 characters).
mod slot {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};
    use shoal_scheduler::task::Slot;

    pub(super) fn serialize<S: Serializer>(slot: &Slot, output: S) -> Result<S::Ok, S::Error> {
        match slot {
            Slot::Number(number) => output.serialize_u64(*number),
            Slot::Node(node) => output.collect_str(node),
        }
    }

    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Text {
        Number(u64),
        Node(String),
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(input: D) -> Result<Slot, D::Error> {
        match Text::deserialize(input)? {
            Text::Number(number) => Ok(Slot::Number(number)),
            Text::Node(id) => id.parse().map(Slot::Node).map_err(D::Error::custom),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_launch_is_read_back_unchanged() {
        let fence = Fence {
            lease: 8,
            until: Duration::from_millis(5_600),
        };
        for (slot, fence) in [
            (Slot::Number(7), None),
            (Slot::Node(NodeId::from_bytes([3; 16])), Some(fence)),
        ] {
            let launch = Launch {
                task: TaskId(1),
                service: ServiceId(2),
                service_name: "web".into(),
                slot,
                node: NodeId::from_bytes([3; 16]),
                node_name: "pi".into(),
                neighbours: Vec::new(),
                files: Default::default(),
                volumes: BTreeSet::new(),
                writers: BTreeMap::new(),
                template: u64::MAX,
                update: u64::MAX,
                run: 3,
                scheduled_for: 5,
                restarts: 0,
                moves: 4,
                generic: vec![Assigned {
                    kind: "GPU".into(),
                    count: 1,
                    names: vec!["a".into()],
                }],
                created_at: Duration::from_millis(1_234),
                fence,
                spec: Arc::default(),
            };
            let text = serde_json::to_string(&launch).unwrap();
            assert_eq!(serde_json::from_str::<Launch>(&text).unwrap(), launch);
        }
    }
}
