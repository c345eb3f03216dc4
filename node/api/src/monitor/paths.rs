//! What keeps clients from running tasks: closed ports, and a firewall in the way of containers.

use std::collections::{BTreeMap, BTreeSet};

use shoal_scheduler::{
    condition::Cause,
    phrases,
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
            let port = one.is_of_port().then_some((one.protocol, one.port));
            all.entry((port, &one.words))
                .or_default()
                .insert(&node.hostname);
        }
    }
    // The ports of a range have the same advice.
    let mut ranges = Vec::<(_, _, _, u16)>::new();
    for ((port, words), nodes) in all {
        match (ranges.last_mut(), port) {
            (Some((Some(_), same, on, last)), Some((_, number)))
                if (*same, &*on) == (words, &nodes) && number - 1 == *last =>
            {
                *last = number
            }
            _ => ranges.push((port, words, nodes, port.map_or(0, |(_, number)| number))),
        }
    }
    let sentences = ranges.into_iter().map(|(port, words, nodes, last)| {
        let what = match port {
            Some((protocol, first)) if first < last => {
                format!("ports {first}-{last}/{protocol} are closed on ")
            }
            Some((protocol, port)) => format!("port {port}/{protocol} is closed on "),
            None => String::new(),
        };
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

/// Whether a service has a task behind such a firewall, or a port that is closed on all machines.
pub(super) fn obstacle(view: &ClusterView, service: &ServiceView) -> Option<Cause> {
    let name = &service.spec.name;
    let blocked = ready(view).find_map(|node| {
        let words =
            range_troubles(view, node, service).find(|words| phrases::is_about_firewall(words))?;
        let has_task = view
            .tasks
            .values()
            .any(|task| task.node == node.id && task.report.service == service.id && task.serves());
        has_task.then(|| Cause::CutOff {
            service: name.clone(),
            machine: node.hostname.clone(),
            words,
        })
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
            is_closed.then(|| Cause::PortClosed {
                service: name.clone(),
                port: number,
                protocol,
            })
        })
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_words_about_a_firewall_are_recognised() {
        let words = shoal_net::balancer::Blockage::START;
        assert!(shoal_scheduler::phrases::is_about_firewall(words));
    }
}
