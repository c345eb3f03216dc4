//! The networks of a task in Docker's format, with the task's address on each of them. Proxies such as Traefik read these
//! addresses, and so does Prometheus.

use bollard::models::ObjectVersion;
use serde_json::{Value, json};
use shoal_api_types::objects::TaskNetwork;
use shoal_scheduler::view::{ClusterView, NetworkView, TaskView};

use super::addresses::Addresses;
use crate::http::date::rfc3339;

/// The networks on which a task has an address.
pub(crate) fn of_task(
    view: &ClusterView,
    addresses: &Addresses<'_>,
    task: &TaskView,
) -> Vec<TaskNetwork> {
    let known = addresses.of_task(task).into_iter();
    let attached = known.filter_map(|(network, address)| {
        Some(TaskNetwork {
            network: object(view.networks.get(&network)?, addresses),
            addresses: vec![address.to_string()],
        })
    });
    attached.collect()
}

/// A network as swarmkit describes it, which differs from Docker's `Network`.
fn object(network: &NetworkView, addresses: &Addresses<'_>) -> Value {
    let spec = &network.spec;
    let created_at = rfc3339(network.created_at);
    // A network never changes after it was created.
    let version = ObjectVersion { index: Some(1) };
    json!({
        "ID": network.id,
        "Version": version,
        "CreatedAt": created_at,
        "UpdatedAt": created_at,
        "Spec": {
            "Name": spec.name,
            "Labels": spec.labels,
            "DriverConfiguration": { "Name": spec.driver, "Options": spec.options },
            "IPv6Enabled": spec.enable_ipv6,
            "Internal": spec.internal,
            "Attachable": spec.attachable,
            "Ingress": spec.ingress,
            "IPAMOptions": { "Driver": { "Name": "default" } },
            "Scope": "swarm",
        },
        "DriverState": { "Name": spec.driver, "Options": spec.options },
        "IPAMOptions": { "Driver": { "Name": "default" }, "Configs": addresses.subnets(network) },
    })
}
