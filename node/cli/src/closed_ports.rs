//! Names the machines on which ports of services are closed, for example because another program uses them, and says
//! what is wrong with websites.

use std::time::Duration;

use shoal_api_types::objects::{Node, Service};
use shoal_client::error::CliError;
use shoal_scheduler::spec::{Protocol, PublishMode};
use shoal_scheduler::spec::{SITE_PORTS, ServiceSpec};

use super::{format::words::harmless, session::Session};

/// The machines open a port when its task runs, and report within this time if they can't.
const OPENING_TIME: Duration = Duration::from_millis(500);

/// Waits until the machines have tried to open the ports of services whose tasks have run for this long.
pub(super) async fn wait_for_reports(services: &[Service], running_for: Duration) {
    if services.iter().any(|service| !ports(service).is_empty()) {
        tokio::time::sleep(OPENING_TIME.saturating_sub(running_for)).await;
    }
}

/// Prints on which machines ports of these services are closed, and what is wrong with their websites. The list of tasks
/// is not enough: every machine opens the ports, also without a task of the service, and the list cuts long texts.
pub(super) async fn print(session: &mut Session, services: &[Service]) -> Result<(), CliError> {
    if services.iter().all(|service| ports(service).is_empty()) {
        return Ok(());
    }
    let nodes: Vec<Node> = session.client.get("/nodes").await?;
    for service in services {
        for line in closed_ports(service, &nodes) {
            session.out.note(&harmless(&line))?;
        }
        for trouble in service.shoal.iter().flat_map(|own| &own.site_troubles) {
            let line = format!("{}: {trouble}", service.spec.name);
            session.out.note(&harmless(&line))?;
        }
    }
    Ok(())
}

/// The ports that every machine opens for a service: those that it publishes, and those of its websites.
fn ports(service: &Service) -> Vec<(u16, Protocol)> {
    let published = service.endpoint.ports.iter();
    let published = published.filter(|port| port.publish_mode != PublishMode::Host);
    let of_sites = SITE_PORTS.into_iter().filter(|_| has_sites(service));
    let of_sites = of_sites.map(|port| (port, Protocol::Tcp));
    published
        .map(|port| (port.published_port, port.protocol))
        .chain(of_sites)
        .collect()
}

/// Whether a service has websites.
pub(super) fn has_sites(service: &Service) -> bool {
    service
        .spec
        .labels
        .get(ServiceSpec::HOST_LABEL)
        .is_some_and(|hosts| !hosts.is_empty())
}

fn closed_ports(service: &Service, nodes: &[Node]) -> Vec<String> {
    let name = service.spec.name.as_str();
    let ports = ports(service);
    let mut closed = Vec::new();
    for node in nodes {
        let host = node.description.hostname.as_str();
        for trouble in node.shoal.iter().flat_map(|own| &own.port_troubles) {
            let (port, protocol) = (trouble.published_port, trouble.protocol);
            if ports.contains(&(port, protocol)) {
                let error = trouble.error.as_str();
                closed.push(format!(
                    "{name}: port {port}/{protocol} is closed on {host}: {error}"
                ));
            }
        }
    }
    closed
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use shoal_samples::typed;

    use super::*;

    #[test]
    fn a_closed_port_is_named_with_its_machine() {
        let port = |number: u16, mode: &str| json!({"Protocol": "tcp", "PublishedPort": number, "PublishMode": mode});
        let service = json!({
            "Spec": {"Name": "app_web"},
            "Endpoint": {"Ports": [port(8090, "ingress"), port(22, "host")]},
        });
        let trouble = |number: u16| json!({"Protocol": "tcp", "PublishedPort": number, "Error": "it is in use"});
        let nodes = [
            json!({"Description": {"Hostname": "pi-1"}}),
            json!({
                "Description": {"Hostname": "pi-2"},
                "Shoal": {"PortTroubles": [trouble(22), trouble(80), trouble(8090)]},
            }),
        ];
        assert_eq!(
            closed_ports(&typed(&service), &typed::<Vec<_>>(&nodes)),
            ["app_web: port 8090/tcp is closed on pi-2: it is in use"]
        );
        let site = json!({"Spec": {"Name": "blog", "Labels": {"shoal.host": "a.org"}}});
        assert_eq!(
            closed_ports(&typed(&site), &typed::<Vec<_>>(&nodes)),
            ["blog: port 80/tcp is closed on pi-2: it is in use"]
        );
    }
}
