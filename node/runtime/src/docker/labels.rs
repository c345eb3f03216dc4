//! The labels of a task's container.
//!
//! Swarm's labels let tools recognise a task. Shoal's own labels let an agent recognise its containers. Containers
//! without Shoal's labels are never changed or removed.

use std::collections::HashMap;

use shoal_api_types::apps;
use shoal_membership::NodeId;
use shoal_scheduler::task::{Slot, TaskId};

use crate::Assignment;

/// The label with the agent's name: see [`installation`](crate::installation).
pub(super) const OWNER: &str = "shoal.owner";
/// The label with the [place](crate::data_dir_place) of the agent's data directory. Some directories have no
/// place.
pub(super) const PLACE: &str = "shoal.place";
/// The label with the [`Assignment`] as JSON.
pub const LAUNCH: &str = "shoal.launch";
/// The label with the task's id. The engine's events contain it.
pub(super) const TASK: &str = "com.docker.swarm.task.id";
/// The label by which a later task knows whether it can inherit the container.
pub(super) const FINGERPRINT: &str = "shoal.fingerprint";
/// Compose's label with the number of the replica.
pub(super) const NUMBER: &str = "com.docker.compose.container-number";

/// The labels of a new container, except [`PLACE`]. Labels of the spec can't replace Shoal's or Swarm's.
pub(super) fn of(launch: &Assignment, owner: &str) -> HashMap<String, String> {
    let own = [
        (OWNER, owner.to_owned()),
        // The launch has only plain data with string keys, which always serializes.
        (LAUNCH, serde_json::to_string(launch).unwrap_or_default()),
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
    use super::{super::samples::launch, *};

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
}
