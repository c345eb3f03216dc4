//! Says why the websites of a service can't be reached, or not over HTTPS.

use std::collections::BTreeSet;

use super::{Issuer, certificate};
use crate::view::NodeStatus;
use crate::{
    observed::PortTrouble,
    phrases,
    spec::{Protocol, SITE_PORTS, ServiceSpec},
    view::{ClusterView, NodeView, ServiceView},
};

/// Describes what is wrong with the sites of a service, one sentence each.
#[must_use]
pub fn troubles(view: &ClusterView, service: &ServiceView) -> Vec<String> {
    let sites = service.spec.sites();
    if sites.is_empty() {
        return Vec::new();
    }
    let taken = SITE_PORTS
        .into_iter()
        .filter_map(|port| published(view, port));
    // All nodes report a certificate that a user gave and that can't be used.
    let mut uncertified = BTreeSet::new();
    for node in view.nodes.values() {
        let troubles = node.port_troubles.iter();
        let own = troubles.filter(|trouble| sites.iter().any(|site| site.host == trouble.site));
        uncertified.extend(own.map(|trouble| refused(view, &service.spec, node, trouble)));
    }
    taken.chain(uncertified).collect()
}

/// Says which hosts of a service wait for their first certificate, one sentence each. [`troubles()`] names those for which
/// a node could not get one.
#[must_use]
pub fn awaited(view: &ClusterView, service: &ServiceView) -> Vec<String> {
    let name = &service.spec.name;
    let sites = service.spec.sites().into_iter();
    let hosts: BTreeSet<String> = sites.map(|site| site.host).collect();
    let waiting = hosts.into_iter().filter(|host| {
        let issuer = Issuer::of(host, &service.spec);
        // The cluster's own authority can't certify a name without a dot.
        let can_have_one = issuer != Issuer::Own || host.contains('.');
        let mut reports = view.nodes.values().flat_map(|node| &node.port_troubles);
        let has_failed = reports.any(|trouble| trouble.site == *host);
        can_have_one && !has_failed && certificate(view, host, &issuer).is_none()
    });
    let told = waiting.map(|host| {
        format!(
            "https://{host} has no certificate yet. That usually takes half a minute. To see whether it has worked: \
             shoal service ps {name}"
        )
    });
    told.collect()
}

/// Says that a site gets no certificate, and what users can do.
fn refused(
    view: &ClusterView,
    spec: &ServiceSpec,
    node: &NodeView,
    trouble: &PortTrouble,
) -> String {
    let (site, words) = (&trouble.site, trouble.words.trim_end_matches('.'));
    let issuer = Issuer::of(site, spec);
    if phrases::is_about_certificate_in_use(words) {
        return format!("warning: https://{site}: {words}");
    }
    if matches!(issuer, Issuer::Given(_)) {
        return format!("https://{site} has no certificate: {words}");
    }
    let what = match certificate(view, site, &issuer) {
        Some(_) => "can't get a new certificate",
        None => "has no certificate",
    };
    if issuer == Issuer::Own && !site.contains('.') {
        // No later try can succeed.
        return format!("https://{site} {what}: {words}");
    }
    format!(
        "https://{site} {what}: {words}. {} tries again later, or at once if you restart its agent",
        node.hostname
    )
}

/// Says that a service publishes a port that websites need.
pub(crate) fn port_taken(port: u16, publisher: &str) -> String {
    format!(
        "sites can't be served on port {port}, because service {publisher} publishes this port: let it publish another port"
    )
}

fn published(view: &ClusterView, port: u16) -> Option<String> {
    let publisher = view.services.values().find(|other| {
        other
            .ports
            .iter()
            .any(|one| (one.published_port, one.protocol) == (port, Protocol::Tcp))
    })?;
    Some(port_taken(port, &publisher.spec.name))
}

/// Whether a port of sites is closed on all machines, and why. `None`: it is open on all.
pub(super) fn closed(view: &ClusterView, port: u16) -> Option<(bool, String)> {
    if let Some(words) = published(view, port) {
        return Some((true, words));
    }
    let ready = view
        .nodes
        .values()
        .filter(|node| node.status == NodeStatus::Ready);
    let reports = Vec::from_iter(ready.map(|node| {
        let mut troubles = node.port_troubles.iter();
        let found = troubles
            .find(|one| one.is_of_port() && (one.port, one.protocol) == (port, Protocol::Tcp))?;
        Some(format!("{}: {:.300}", node.hostname, found.words))
    }));
    let (first, is_everywhere) = (reports.iter().flatten().next()?, !reports.contains(&None));
    let all = if is_everywhere {
        "all machines, such as "
    } else {
        ""
    };
    Some((
        is_everywhere,
        format!("port {port} is closed on {all}{first}"),
    ))
}

/// Why a node could not get or open the certificate of a host.
pub(super) fn uncertified<'a>(view: &'a ClusterView, host: &str) -> Option<&'a str> {
    let mut reports = view
        .nodes
        .values()
        .filter(|node| !node.is_demoted)
        .flat_map(|node| &node.port_troubles);
    reports
        .find(|one| one.site == host && !phrases::is_about_certificate_in_use(&one.words))
        .map(|one| one.words.as_str())
}

/// Why the tasks of a service on a node don't answer its sites.
#[must_use]
pub fn unanswered<'a>(node: &'a NodeView, service: &ServiceView) -> Option<&'a str> {
    node.port_troubles
        .iter()
        .find(|trouble| trouble.site == service.id.to_string())
        .map(|trouble| trouble.words.as_str())
}
