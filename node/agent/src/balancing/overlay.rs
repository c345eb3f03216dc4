//! Finds the nodes that have the tunnel, the host names of containers, and who may visit websites.

use shoal_net::directory::{Backend, Overlay};
use shoal_runtime::template;
use shoal_scheduler::{
    spec::ServiceSpec,
    view::{Clients, ClusterView, NodeFacts},
};

/// A node with the tunnel reports this among its plugins.
const TUNNEL: &str = "Network/tunnel";
/// The length of a container's short id, which is also its default host name.
const SHORT_ID: usize = 12;

/// Adds the tunnel to this machine's facts, if it can have one.
pub(crate) async fn offer_tunnel(facts: &mut NodeFacts) {
    match shoal_net::tunnel::check().await {
        Ok(()) => facts.plugins.push(TUNNEL.to_owned()),
        Err(error) => {
            tracing::info!(%error, "no tunnel: the proxy carries the traffic between containers")
        }
    }
}

pub(crate) fn has_tunnel(facts: &NodeFacts) -> bool {
    facts.plugins.iter().any(|plugin| plugin == TUNNEL)
}

pub(super) fn of(view: &ClusterView) -> Overlay {
    let mut overlay = Overlay::default();
    overlay.visitors = view
        .services
        .values()
        .filter_map(|service| Some((service.id, service.spec.allowed_visitors()?)))
        .collect();
    let mut add = |name: &str, task, node| {
        overlay
            .host_names
            .entry(name.to_ascii_lowercase())
            .or_default()
            .push(Backend { task, node })
    };
    for task in view.tasks.values().filter(|task| {
        task.node_is_alive && task.clients != Clients::None && !task.report.state.is_terminal()
    }) {
        let report = &task.report;
        let (Some(service), Some(node)) = (
            view.services.get(&report.service),
            view.nodes.get(&task.node),
        ) else {
            continue;
        };
        let id = report
            .container
            .get(..SHORT_ID)
            .filter(|id| id.bytes().all(|byte| byte.is_ascii_hexdigit()));
        // A worker chooses its own name, and must not take that of a server outside.
        let chosen = template::host_name(&service.spec, report, node).filter(|name| {
            !(node.is_demoted && name.contains('.') && name.ends_with(&node.hostname))
        });
        id.into_iter()
            .chain(chosen.as_deref())
            .for_each(|name| add(name, report.id, task.node));
    }
    for node in view.nodes.values() {
        for id in std::collections::BTreeSet::from_iter(node.guests.iter().map(|guest| guest.id)) {
            add(&format!("{:032x}", id.0)[..SHORT_ID], id, node.id);
        }
        overlay
            .tunnels
            .extend(has_tunnel(&node.facts).then_some(node.id));
        overlay
            .relays
            .extend((node.facts.feature_level >= ServiceSpec::EXTRAS_LEVEL).then_some(node.id));
    }
    overlay
}
