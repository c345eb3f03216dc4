//! Sample tasks for tests.

use std::{sync::Arc, time::Duration};

use shoal_membership::NodeId;
use shoal_scheduler::{
    spec::ServiceSpec,
    task::{ServiceId, Slot, TaskId},
};

use crate::Launch;

/// A task of the service `web`. `container` is its container spec in Docker's JSON.
pub(super) fn launch(container: &str) -> crate::Assignment {
    launch_of(&format!(
        r#"{{"Name":"web","TaskTemplate":{{"ContainerSpec":{container}}}}}"#
    ))
}

/// A task of a service with this spec in Docker's JSON.
pub(super) fn launch_of(spec: &str) -> crate::Assignment {
    let spec: ServiceSpec = serde_json::from_str(spec).unwrap();
    Launch {
        task: TaskId(7),
        service: ServiceId(2),
        service_name: spec.name.clone(),
        slot: Slot::Number(3),
        node: NodeId::from_bytes([3; 16]),
        node_name: "pi".into(),
        neighbours: Vec::new(),
        generic: Vec::new(),
        files: Default::default(),
        volumes: Default::default(),
        writers: Default::default(),
        template: 4,
        run: 0,
        scheduled_for: 0,
        restarts: 0,
        moves: 0,
        update: 5,
        created_at: Duration::from_secs(5),
        fence: None,
        spec: Arc::new(spec),
    }
    .into()
}
