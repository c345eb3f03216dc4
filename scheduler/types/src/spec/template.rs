//! Finds out whether a change of a spec must replace the service's tasks.

use std::time::Duration;

use super::{Placement, ServiceSpec};

impl ServiceSpec {
    /// The labels of a volume that only say how its copies are made. A running task does not depend on them.
    pub const SCHEDULE_LABELS: [&'static str; 6] = [
        "shoal.before",
        "shoal.copies",
        "shoal.every",
        "shoal.limit",
        "shoal.pause",
        "shoal.pause_share",
    ];

    /// Like [`Self::template_hash`], without the [`Self::SCHEDULE_LABELS`]. An update that keeps it replaces no task.
    #[must_use]
    pub fn task_hash(&self) -> u64 {
        self.without_volume_labels(&Self::SCHEDULE_LABELS)
            .template_hash()
            ^ u64::from(self.copies().is_some())
    }

    /// Whether two specs run the same program with the same settings. A restart makes no new version.
    #[must_use]
    pub fn is_same_version(&self, other: &Self) -> bool {
        let version = |spec: &Self| {
            let mut spec = spec.without_volume_labels(&["shoal.restore_after"]);
            (spec.task_template.force_update, spec.endpoint_spec) = Default::default();
            spec.task_template.runtime.clear();
            spec.task_hash()
        };
        self.name == other.name && version(self) == version(other)
    }

    fn without_volume_labels(&self, labels: &[&str]) -> Self {
        let mut spec = self.clone();
        for options in spec
            .task_template
            .container_spec
            .mounts
            .iter_mut()
            .flat_map(|mount| &mut mount.volume_options)
        {
            options
                .labels
                .retain(|label, _| !labels.contains(&label.as_str()));
        }
        spec
    }

    /// A fingerprint of the parts whose change replaces the tasks (Swarm's `IsTaskDirty`): the published ports, and the
    /// task template without its placement and restart policy. So a change of labels or replicas restarts no task.
    /// Neither does a change of constraints, if the tasks' nodes still meet them. The only labels that count are those
    /// that change the container, and the one that makes the service a singleton, whose tasks need a lease from the start.
    #[must_use]
    pub fn template_hash(&self) -> u64 {
        let mut template = self.task_template.clone();
        template.placement = Placement::default();
        // Any fixed policy would do, but another one would change all fingerprints.
        template.restart_policy = super::RestartPolicy {
            delay: Some(Duration::ZERO),
            ..super::RestartPolicy::default()
        };
        // Both are plain data with string keys, so serializing can't fail.
        let template = serde_json::to_vec(&template).unwrap_or_default();
        let ports = serde_json::to_vec(self.ports()).unwrap_or_default();
        let mut hasher = blake3::Hasher::new();
        hasher
            .update(&(template.len() as u64).to_le_bytes())
            .update(&template)
            .update(&ports);
        if self.is_singleton() {
            hasher.update(b"singleton");
        }
        for label in Self::HOST_ACCESS_LABELS
            .into_iter()
            .chain([Self::EXTRAS_LABEL])
        {
            if let Some(value) = self.labels.get(label) {
                hasher.update(format!("\0{label}={value}").as_bytes());
            }
        }
        let mut bytes = [0; 8];
        bytes.copy_from_slice(&hasher.finalize().as_bytes()[..8]);
        u64::from_le_bytes(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changes_that_affect_a_task_change_the_fingerprint() {
        let before = ServiceSpec {
            name: "web".into(),
            ..ServiceSpec::default()
        };
        let mut after = before.clone();
        after.labels.insert("a".into(), "b".into());
        after.mode = super::super::Mode::replicas(9);
        after
            .task_template
            .placement
            .constraints
            .push("node.role==worker".into());
        after.task_template.restart_policy.max_attempts = Some(3);
        assert_eq!(before.template_hash(), after.template_hash());
        after.task_template.container_spec.env.push("A=1".into());
        assert_ne!(before.template_hash(), after.template_hash());
        let mut singleton = before.clone();
        let label = ServiceSpec::SINGLETON_LABEL.to_owned();
        singleton.labels.insert(label, "true".into());
        assert_ne!(before.template_hash(), singleton.template_hash());
        let mut privileged = before.clone();
        privileged
            .labels
            .insert(ServiceSpec::PRIVILEGED_LABEL.into(), "true".into());
        assert_ne!(before.template_hash(), privileged.template_hash());
        let mut forced = before.clone();
        forced.task_template.force_update = 1;
        assert_ne!(before.template_hash(), forced.template_hash());
    }

    /// If this fails, an upgrade of Shoal replaces all tasks. Give the new field `skip_serializing_if`.
    #[test]
    fn the_fingerprint_is_the_same_in_all_versions() {
        let spec: ServiceSpec = serde_json::from_str(
            r#"{
                "Name": "web",
                "TaskTemplate": {
                    "ContainerSpec": {"Image": "nginx", "Env": ["A=1"], "Mounts": [{"Type": "volume", "Target": "/a"}]},
                    "Networks": [{"Target": "front"}]
                },
                "EndpointSpec": {"Ports": [{"TargetPort": 80, "PublishedPort": 8080}]}
            }"#,
        )
        .unwrap();
        assert_eq!(format!("{:016x}", spec.template_hash()), "dccc804d78d85e08");
    }
}
