//! What keeps clients from running tasks: closed ports, and a firewall in the way of the tunnel.

use std::collections::{BTreeMap, BTreeSet};

use shoal_net::tunnel::BLOCKED;
use shoal_scheduler::{
    spec::PublishMode,
    view::{ClusterView, NodeStatus, NodeView, ServiceView, range_troubles},
};

/// The maximum number of machines that one sentence names.
const NAMED_MAX: usize = 5;

fn ready(view: &ClusterView) -> impl Iterator<Item = &NodeView> {
    view.nodes
        .values()
        .filter(|node| node.status == NodeStatus::Ready)
}

/// One sentence for each closed port and each trouble of a network.
pub(crate) fn warnings(view: &ClusterView) -> Vec<String> {
    let mut all = BTreeMap::<_, BTreeSet<&str>>::new();
    for node in ready(view) {
        for one in node
            .port_troubles
            .iter()
            .filter(|one| one.is_of_port() || one.network.is_some())
        {
            let what = match one.is_of_port() {
                true => format!("port {}/{} is closed on ", one.port, one.protocol),
                false => String::new(),
            };
            all.entry((what, &one.words))
                .or_default()
                .insert(&node.hostname);
        }
    }
    let sentences = all.into_iter().map(|((what, words), nodes)| {
        let more = match nodes.len().saturating_sub(NAMED_MAX) {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        format!(
            "{what}{}{more}: {words}",
            Vec::from_iter(nodes.into_iter().take(NAMED_MAX)).join(", ")
        )
    });
    sentences.collect()
}

/// The alarm of a service that has a task behind a blocked tunnel, or a port that is closed on all machines.
pub(super) fn alarm(view: &ClusterView, service: &ServiceView) -> Option<String> {
    let name = &service.spec.name;
    let blocked = ready(view).find_map(|node| {
        let words = range_troubles(view, node, service).find(|words| words.starts_with(BLOCKED))?;
        let has_task = view
            .tasks
            .values()
            .any(|task| task.node == node.id && task.report.service == service.id && task.serves());
        has_task.then(|| format!("{name} can't be reached on {}: {words:.300}", node.hostname))
    });
    let mut ports = service
        .ports
        .iter()
        .filter(|port| port.publish_mode == PublishMode::Ingress);
    blocked.or_else(|| {
        ports.find_map(|port| {
            let (number, protocol) = (port.published_port, port.protocol);
            let is_closed = ready(view).all(|node| {
                node.port_troubles
                    .iter()
                    .any(|one| one.is_of_port() && (one.port, one.protocol) == (number, protocol))
            });
            is_closed.then(|| {
                format!(
                    "{name} can't be reached: port {number}/{protocol} is closed on all machines"
                )
            })
        })
    })
}
