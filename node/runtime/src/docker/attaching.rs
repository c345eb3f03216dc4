//! Gives a container its fixed addresses, or the namespaces of other services.

use std::{collections::HashMap, net::IpAddr};

use bollard::{
    Docker,
    models::{ContainerCreateBody, EndpointSettings},
    query_parameters::ListContainersOptionsBuilder,
};
use shoal_net::directory::LocalNetwork;
use shoal_scheduler::spec::KernelNamespace;

use super::lan_networks::is_lan;
use super::{error::EngineError, labels, networks, watcher::Watcher};

impl Watcher {
    /// The task's addresses on a network.
    pub(super) fn endpoint_on(
        &self,
        network: &LocalNetwork,
        all: &[LocalNetwork],
    ) -> EndpointSettings {
        let (mut fixed, mut fixed6) = (None, None);
        for address in self.launch.spec.extras().addresses {
            match address {
                IpAddr::V4(address) if network.range.subnet.contains(&address) => {
                    fixed = Some(address)
                }
                IpAddr::V6(address)
                    if network
                        .range6
                        .is_some_and(|range| range.subnet.contains(&address)) =>
                {
                    fixed6 = Some(address)
                }
                _ => {}
            }
        }
        let mut endpoint = networks::endpoint(network, fixed.or_else(|| self.address_on(network)));
        if is_lan(network) {
            endpoint.aliases = Some(self.names_on(network));
        }
        // A chosen MAC address matters on the LAN.
        if all
            .iter()
            .find(|one| is_lan(one))
            .or(all.first())
            .is_some_and(|first| first.id == network.id)
        {
            endpoint.mac_address =
                Some(self.launch.spec.extras().mac_address).filter(|mac| !mac.is_empty());
        }
        if let Some(address) = fixed6 {
            endpoint.ipam_config.get_or_insert_default().ipv6_address = Some(address.to_string());
        }
        endpoint
    }

    /// The names of the task's service on a network.
    fn names_on(&self, network: &LocalNetwork) -> Vec<String> {
        let targets = [
            network.name.rsplit_once('.').unwrap_or_default().0,
            &network.id.to_string(),
        ];
        let attached = self
            .launch
            .spec
            .task_template
            .networks
            .iter()
            .filter(|one| targets.contains(&one.target.as_str()));
        attached
            .flat_map(|one| &one.aliases)
            .chain([&self.launch.service_name])
            .cloned()
            .collect()
    }

    /// A fixed address of the task whose subnet this machine could not have.
    pub(super) fn impossible_address(&self, networks: &[LocalNetwork]) -> Option<IpAddr> {
        self.launch.spec.extras().addresses.into_iter().find(|address| {
            matches!(address, IpAddr::V4(address) if !networks.iter().any(|one| one.range.subnet.contains(address)))
        })
    }

    /// Puts the container into the namespaces of other services.
    pub(super) async fn join_namespaces(
        &self,
        docker: &Docker,
        body: &mut ContainerCreateBody,
    ) -> Result<(), EngineError> {
        let host = body.host_config.get_or_insert_default();
        for (kind, service) in self.launch.spec.joined_services() {
            let wanted = vec![
                format!("{}={}", labels::OWNER, self.shared.owner),
                format!("com.docker.swarm.service.name={service}"),
            ];
            let options = ListContainersOptionsBuilder::default()
                .filters(&HashMap::from([("label", wanted)]));
            let found = docker
                .list_containers(Some(options.build()))
                .await
                .map_err(|error| EngineError::of(&error))?;
            let id = found.into_iter().find_map(|one| one.id);
            let id = id.ok_or_else(|| {
                EngineError::Refused(format!(
                    "service {service} has no running container on this node"
                ))
            })?;
            let mode = match kind {
                KernelNamespace::Network => &mut host.network_mode,
                KernelNamespace::Pid => &mut host.pid_mode,
                KernelNamespace::Ipc => &mut host.ipc_mode,
            };
            *mode = Some(format!("container:{id}"));
        }
        Ok(())
    }
}
