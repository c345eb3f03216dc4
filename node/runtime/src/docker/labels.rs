//! The labels of a task's container.
//!
//! Swarm's labels let tools recognise a task. Shoal's own labels let an agent recognise its containers. Containers
//! without Shoal's labels are never changed or removed.
//!
//! The engine repeats all labels in each event, and monitoring tools pass them on. So they have no setting that may contain a
//! password. The whole task is in a file (`holders.rs`).

use std::{collections::HashMap, sync::Arc};

use shoal_api_types::apps;
use shoal_membership::NodeId;
use shoal_scheduler::{
    spec::{ContainerSpec, ServiceSpec},
    task::{Slot, TaskId},
};

use crate::Assignment;

/// The label with the agent's name: see [`installation`](crate::installation).
pub(super) const OWNER: &str = "shoal.owner";
/// The label with the [place](crate::data_dir_place) of the agent's data directory. Some directories have no
/// place.
pub(super) const PLACE: &str = "shoal.place";
/// The label with the [`Assignment`] as JSON, without variables, commands and other free text. Earlier releases stored all of it.
pub const LAUNCH: &str = "shoal.launch";
/// The label with the task's id. The engine's events contain it.
pub(super) const TASK: &str = "com.docker.swarm.task.id";
/// The label by which a later task knows whether it can inherit the container.
pub(super) const FINGERPRINT: &str = "shoal.fingerprint";
/// Compose's label with the number of the replica.
pub(super) const NUMBER: &str = "com.docker.compose.container-number";
/// The label of a volume in a spec with the command that runs before a copy. The engine never gets it.
pub(super) const BEFORE_COPY: &str = "shoal.before";

/// What identifies a task, and is enough to watch and stop it if its file is lost. Older agents can read it.
fn outline(launch: &Assignment) -> Assignment {
    let mut spec = ServiceSpec::clone(&launch.spec);
    let mut extras = spec.extras();
    (extras.post_start, extras.pre_stop) = Default::default();
    spec.labels.retain(|label, _| {
        ["shoal.", "com.docker.stack."]
            .iter()
            .any(|own| label.starts_with(own))
    });
    if let Some(label) = spec.labels.get_mut(ServiceSpec::EXTRAS_LABEL) {
        *label = extras.to_label().unwrap_or_else(|| "{}".to_owned());
    }
    let task = &mut spec.task_template;
    let mut whole = std::mem::take(&mut task.container_spec);
    for options in whole
        .mounts
        .iter_mut()
        .flat_map(|one| &mut one.volume_options)
    {
        options.labels.remove(BEFORE_COPY);
        // A volume without driver options would pass for a local one.
        let of_driver = options.driver_config.iter_mut();
        of_driver.for_each(|driver| driver.options.values_mut().for_each(String::clear));
    }
    if let Some(check) = &mut whole.healthcheck {
        check.test.truncate(1);
    }
    task.container_spec = ContainerSpec {
        image: whole.image,
        mounts: whole.mounts,
        stop_signal: whole.stop_signal,
        stop_grace_period: whole.stop_grace_period,
        healthcheck: whole.healthcheck,
        secrets: whole.secrets,
        configs: whole.configs,
        ..ContainerSpec::default()
    };
    task.log_driver = None;
    let mut outline = launch.clone();
    outline.spec = Arc::new(spec);
    outline
}

/// The labels of a new container, except [`PLACE`]. Labels of the spec can't replace Shoal's or Swarm's.
pub(super) fn of(launch: &Assignment, owner: &str) -> HashMap<String, String> {
    let own = [
        (OWNER, owner.to_owned()),
        // The launch has only plain data with string keys, which always serializes.
        (
            LAUNCH,
            serde_json::to_string(&outline(launch)).unwrap_or_default(),
        ),
        ("com.docker.swarm.task", String::new()),
        (TASK, launch.task.to_string()),
        ("com.docker.swarm.task.name", launch.task_name()),
        ("com.docker.swarm.node.id", launch.node.to_string()),
        ("com.docker.swarm.service.id", launch.service.to_string()),
        ("com.docker.swarm.service.name", launch.service_name.clone()),
    ];
    let spec = launch.spec.container().labels.clone();
    let own = own.map(|(name, value)| (name.to_owned(), value));
    of_compose(launch).chain(spec).chain(own).collect()
}

/// The labels by which tools find the containers of a project. Docker Compose itself leaves them alone, because they lack the
/// hash of its configuration.
fn of_compose(launch: &Assignment) -> impl Iterator<Item = (String, String)> {
    let (spec, number) = (
        &launch.spec,
        match launch.slot {
            Slot::Number(number) => number,
            Slot::Node(_) => 1,
        },
    );
    let labels = spec.project().map(|project| {
        [
            (apps::PROJECT_LABEL, project.to_owned()),
            (apps::SERVICE_LABEL, spec.short_name().to_owned()),
            (NUMBER, number.to_string()),
            (
                "com.docker.compose.oneoff",
                if spec.is_one_off() { "True" } else { "False" }.to_owned(),
            ),
        ]
    });
    labels
        .into_iter()
        .flatten()
        .map(|(name, value)| (name.to_owned(), value))
}

/// The labels of a container that is no task. They hide those of its image, with which it could pass for a task.
pub(super) fn of_no_task() -> HashMap<String, String> {
    [OWNER, PLACE, LAUNCH, TASK]
        .map(|name| (name.to_owned(), String::new()))
        .into()
}

/// To whom a container belongs.
#[derive(Debug, PartialEq)]
pub(super) enum ContainerOwner {
    /// Another program or another agent created it.
    NotOurs,
    /// It is a task of this node.
    Ours(Box<Assignment>),
    /// This agent created it, but the machine was another node then, or the label [`LAUNCH`] can't be read.
    Leftover,
}

/// Finds the owner of a container by its labels.
pub(super) fn read(labels: &HashMap<String, String>, owner: &str, me: NodeId) -> ContainerOwner {
    let is_ours = labels.get(OWNER).is_some_and(|known| known == owner);
    let Some(launch) = labels.get(LAUNCH).filter(|_| is_ours) else {
        return ContainerOwner::NotOurs;
    };
    match Assignment::from_json(launch) {
        Ok(launch) if launch.node == me => ContainerOwner::Ours(Box::new(launch)),
        _ => ContainerOwner::Leftover,
    }
}

/// The task's id in these labels. The container need not belong to this agent.
pub(super) fn task(labels: &HashMap<String, String>) -> Option<TaskId> {
    labels.get(TASK)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::{
        super::samples::{launch, launch_of},
        *,
    };

    #[test]
    fn only_the_agent_that_created_a_container_recognises_it() {
        let launch = launch("{}");
        let (owner, me) = ("o1", launch.node);
        let labels = of(&launch, owner);
        assert_eq!(task(&labels), Some(launch.task));
        assert_eq!(
            read(&labels, owner, me),
            ContainerOwner::Ours(Box::new(launch))
        );
        assert_eq!(read(&labels, "o2", me), ContainerOwner::NotOurs);
        let another = NodeId::from_bytes([9; 16]);
        assert_eq!(read(&labels, owner, another), ContainerOwner::Leftover);
        let mut damaged = labels.clone();
        damaged.insert(LAUNCH.into(), "{".into());
        assert_eq!(read(&damaged, owner, me), ContainerOwner::Leftover);
        let mut swarm = labels;
        swarm.remove(OWNER);
        assert_eq!(read(&swarm, owner, me), ContainerOwner::NotOurs);
    }

    #[test]
    fn the_labels_of_the_node_are_read_in_both_stored_forms() {
        let mut task = launch("{}");
        task.node_labels.insert("room".into(), "back".into());
        let released = serde_json::to_string(&crate::Launch::from(task.clone())).unwrap();
        for text in [&released, &of(&task, "o1")[LAUNCH]] {
            assert_eq!(
                Assignment::from_json(text).unwrap().node_labels,
                task.node_labels
            );
        }
    }

    #[test]
    fn a_spec_can_not_replace_shoals_labels() {
        let text = r#"{"Labels":{"a":"b","shoal.owner":"o9"}}"#;
        let labels = of(&launch(text), "o1");
        assert_eq!(labels["a"], "b");
        assert_eq!(labels[OWNER], "o1");
        assert_eq!(labels["com.docker.swarm.service.name"], "web");
        assert_eq!(labels["com.docker.swarm.task"], "");
    }

    #[test]
    fn no_label_has_a_password_and_the_labels_of_earlier_releases_are_read() {
        let extras = r#"{"RunsUnhealthy":true,"PreStop":[{"Command":["hunter2"]}],"PostStart":[{"Env":["A=hunter2"]}]}"#;
        let volume = serde_json::json!({"Labels": {BEFORE_COPY: "dump -phunter2"}, "DriverConfig": {"Options": {"o": "password=hunter2"}}});
        let spec = serde_json::json!({
            "Name": "shop_db",
            "Labels": {
                ServiceSpec::STACK_LABEL: "shop", ServiceSpec::CONTAINER_NAME_LABEL: "db", ServiceSpec::SINGLETON_LABEL: "true",
                ServiceSpec::EXTRAS_LABEL: extras, "proxy.login": "hunter2",
            },
            "TaskTemplate": {
                "LogDriver": {"Name": "splunk", "Options": {"splunk-token": "hunter2"}},
                "ContainerSpec": {
                    "Image": "db", "Env": ["A=hunter2"], "Command": ["hunter2"], "Args": ["hunter2"],
                    "Healthcheck": {"Test": ["CMD", "ping", "-phunter2"]},
                    "Mounts": [{"Type": "volume", "Source": "data", "Target": "/data", "VolumeOptions": volume}],
                },
            },
        });
        let task = launch_of(&spec.to_string());
        let mut labels = of(&task, "o1");
        assert!(!format!("{labels:?}").contains("hunter2"), "{labels:?}");
        let mounts = super::super::mounts::of(task.spec.container()).unwrap();
        assert_eq!(
            mounts[0].volume_options.as_ref().unwrap().labels,
            Some(HashMap::new())
        );
        let ContainerOwner::Ours(found) = read(&labels, "o1", task.node) else {
            panic!("the container is not recognised");
        };
        assert_eq!((found.task, found.template), (task.task, task.template));
        let spec = &found.spec;
        assert!(spec.keeps_containers() && spec.is_singleton() && spec.extras().runs_unhealthy);
        assert!(!spec.container().mounts[0].is_local_volume());
        labels.insert(LAUNCH.into(), serde_json::to_string(&task).unwrap());
        assert_eq!(
            read(&labels, "o1", task.node),
            ContainerOwner::Ours(Box::new(task))
        );
    }
}
