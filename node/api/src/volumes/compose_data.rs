//! Protects the data that Docker Compose has left on this machine.
//!
//! People often deploy an app for the first time on the machine where they ran it with `docker compose`. The cluster
//! doesn't know the volumes that Compose made there, so a database could start on another machine with an empty volume.

use std::collections::BTreeSet;

use serde_json::Value;
use shoal_scheduler::{order::OrderError, spec::ServiceSpec, volume::untied_volumes};

use crate::{
    backend::{handle::AgentHandle, requests::AgentRequest},
    containers::engine_proxy,
    http::{error::ApiError, version::ApiVersion},
};

/// The engine's list of the volumes that Docker Compose has created. The filter is
/// `{"label":["com.docker.compose.volume"]}`.
const OF_COMPOSE: &str =
    "/volumes?filters=%7B%22label%22%3A%5B%22com.docker.compose.volume%22%5D%7D";

/// Refuses a new service if Docker Compose has left its data on this machine, but the service may start on another one.
pub(crate) async fn check(handle: &AgentHandle, spec: &ServiceSpec) -> Result<(), ApiError> {
    let view = handle.view.borrow().clone();
    let has_others = view.nodes.len() > 1;
    let node = view.nodes.get(&view.this_node).filter(|_| has_others);
    let Some(node) = node.filter(|_| !untied_volumes(spec).is_empty()) else {
        return Ok(());
    };
    let here: Option<Value> = engine_proxy::ask(handle, ApiVersion::default(), OF_COMPOSE).await;
    let Some(volume) = volume_at_risk(spec, &here.unwrap_or_default()) else {
        return Ok(());
    };
    // If a service has used the volume already, the cluster knows where the data is.
    let known = handle.request(AgentRequest::Volumes).await?;
    if known.iter().any(|known| known.name == volume) {
        return Ok(());
    }
    let (service, node) = (&spec.name, &node.hostname);
    Err(ApiError::Order(OrderError::Volume(format!(
        "Docker Compose has left data in volume {volume} on {node}, but service {service} could start on another \
         machine, without this data. To use it, give {service} the constraint node.hostname=={node}. To start without \
         it, give the volume another name"
    ))))
}

/// A volume of the service that is among the engine's volumes, although the service may start on another machine.
fn volume_at_risk<'a>(spec: &'a ServiceSpec, here: &Value) -> Option<&'a str> {
    let volumes = here["Volumes"].as_array().into_iter().flatten();
    let names = volumes.filter_map(|volume| volume["Name"].as_str());
    let names: BTreeSet<&str> = names.collect();
    let mut wanted = untied_volumes(spec).into_iter();
    wanted.find(|name| names.contains(*name))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// A user deployed a Compose file where `docker compose` had run it, and the database started empty elsewhere.
    #[test]
    fn data_of_docker_compose_is_at_risk_unless_the_service_is_tied_to_its_machine() {
        let here = json!({"Volumes": [{"Name": "app_data"}]});
        let none = json!({"Volumes": []});
        for (constraint, volumes, expected) in [
            ("node.role==manager", &here, Some("app_data")),
            ("node.hostname==pi-1", &here, None),
            ("node.role==manager", &none, None),
        ] {
            let mount = json!({"Type": "volume", "Source": "app_data", "Target": "/data"});
            let spec = json!({
                "Name": "app_db",
                "TaskTemplate": {
                    "ContainerSpec": {"Mounts": [mount]},
                    "Placement": {"Constraints": [constraint]},
                },
            });
            let spec: ServiceSpec = serde_json::from_value(spec).unwrap();
            assert_eq!(volume_at_risk(&spec, volumes), expected, "{constraint}");
        }
    }
}
