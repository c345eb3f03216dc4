//! The addresses of networks, services and tasks that the API shows.
//!
//! Clients read each address with the prefix length of its network, such as `10.5.3.7/16`.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
};

use ipnet::IpNet;
use serde_json::{Value, json};
use shoal_net::{
    directory::{LocalNetworks, Range, Range6},
    virtual_addresses::VirtualAddresses,
};
use shoal_scheduler::{
    spec::IpamConfig,
    task::NetworkId,
    view::{ClusterView, NetworkView, ServiceView, TaskView},
};

use crate::backend::handle::AgentHandle;

/// The addresses that this node knows.
pub(crate) struct Addresses<'a> {
    view: &'a ClusterView,
    virtual_addresses: &'a VirtualAddresses,
    /// The networks of this node's engine.
    local: Arc<LocalNetworks>,
}

impl<'a> Addresses<'a> {
    pub(crate) fn of(handle: &'a AgentHandle, view: &'a ClusterView) -> Self {
        Self {
            view,
            virtual_addresses: &handle.virtual_addresses,
            local: handle.engine.networks(),
        }
    }

    /// The subnets of a network with their gateways, in Docker's format. Empty: they are not known here.
    pub(crate) fn subnets(&self, network: &NetworkView) -> Vec<Value> {
        if network.spec.is_lan() {
            return network
                .spec
                .ipam
                .config
                .iter()
                .map(|pool| json!(pool))
                .collect();
        }
        let subnets = self.with_gateways(network).into_iter();
        let shown = subnets
            .map(|(subnet, gateway)| json!({ "Subnet": subnet.to_string(), "Gateway": gateway }));
        shown.collect()
    }

    fn with_gateways(&self, network: &NetworkView) -> Vec<(IpNet, IpAddr)> {
        let configs = network.spec.ipam.config.iter();
        let chosen: Vec<_> = configs.filter_map(subnet_of_spec).collect();
        let local = self.local.networks.get(&network.id);
        let v4 = match (network.subnet, local) {
            (Some(subnet), _) => Some(Range::of(subnet)),
            (None, local) => local.map(|local| local.range),
        };
        let v6 = match (network.subnet6, local) {
            (Some(subnet), _) => Some(Range6::of(subnet)),
            (None, local) => local.and_then(|local| local.range6),
        };
        let v4 = v4.map(|range| (IpNet::V4(range.subnet), IpAddr::V4(range.gateway)));
        let v6 = v6.map(|range| (IpNet::V6(range.subnet), IpAddr::V6(range.gateway)));
        // A user may have chosen the subnet of only one IP version.
        let is_chosen = |subnet: &IpNet| {
            let mut chosen = chosen.iter().map(|(subnet, _)| subnet.addr());
            chosen.any(|address| address.is_ipv4() == subnet.addr().is_ipv4())
        };
        let others = v4.into_iter().chain(v6);
        let others: Vec<_> = others.filter(|(subnet, _)| !is_chosen(subnet)).collect();
        chosen.into_iter().chain(others).collect()
    }

    /// The virtual addresses of a service, at most one for each network. On a network without a common subnet, each
    /// node has its own.
    pub(crate) fn of_service(&self, service: &ServiceView) -> Vec<(NetworkId, IpNet)> {
        let local = self.virtual_addresses.of_service(service.id).into_iter();
        let local = local.map(|(network, address)| (network, IpNet::V4(address)));
        let mut addresses: BTreeMap<NetworkId, IpNet> = local.collect();
        let common = service.virtual_ips.iter();
        addresses
            .extend(common.filter_map(|(network, address)| self.with_prefix(*network, *address)));
        addresses.into_iter().collect()
    }

    /// The addresses of a task, at most one for each network. On a network without a common subnet, only the addresses
    /// of this node's tasks are known.
    pub(crate) fn of_task(&self, task: &TaskView) -> Vec<(NetworkId, IpNet)> {
        if task.report.state.is_terminal() {
            return Vec::new();
        }
        let local = self.local.tasks.get(&task.report.id);
        let local = local.filter(|_| task.node == self.view.this_node);
        let local = local
            .into_iter()
            .flatten()
            .filter_map(|(network, address)| {
                let subnet = self.local.networks.get(network)?.range.subnet;
                let address = IpNet::new(IpAddr::V4(*address), subnet.prefix_len());
                Some((*network, address.ok()?))
            });
        let mut addresses: BTreeMap<NetworkId, IpNet> = local.collect();
        let common = task.report.addresses.iter();
        addresses.extend(common.filter_map(|one| self.with_prefix(one.network, one.address)));
        addresses.into_iter().collect()
    }

    /// An address with the prefix length of its network's common subnet.
    fn with_prefix(&self, network: NetworkId, address: Ipv4Addr) -> Option<(NetworkId, IpNet)> {
        let subnet = self.view.networks.get(&network)?.subnet?;
        let address = IpNet::new(IpAddr::V4(address), subnet.prefix_len()).ok()?;
        Some((network, address))
    }
}

/// The subnet that a user has chosen, with its gateway. `None`: the user has chosen none.
fn subnet_of_spec(config: &IpamConfig) -> Option<(IpNet, IpAddr)> {
    let subnet: IpNet = config.subnet.parse().ok()?;
    let first = match subnet {
        IpNet::V4(subnet) => IpAddr::V4(Range::of(subnet).gateway),
        IpNet::V6(subnet) => IpAddr::V6(Range6::of(subnet).gateway),
    };
    Some((subnet, config.gateway.parse().unwrap_or(first)))
}

#[cfg(test)]
mod tests {
    use shoal_samples as samples;

    use super::*;

    #[test]
    fn a_network_also_has_the_ipv6_subnet_if_a_user_chose_only_the_ipv4_subnet() {
        let mut view = samples::view("back", &[]);
        let network = view.networks.values_mut().next().unwrap();
        network.subnet = Some("10.1.0.0/24".parse().unwrap());
        network.subnet6 = Some("fd00::/64".parse().unwrap());
        network.spec.ipam.config.push(IpamConfig {
            subnet: "10.1.0.0/24".into(),
            gateway: "10.1.0.9".into(),
            ..IpamConfig::default()
        });
        let network = network.clone();
        let addresses = Addresses {
            view: &view,
            virtual_addresses: &VirtualAddresses::default(),
            local: Arc::default(),
        };
        let expected = [
            json!({ "Subnet": "10.1.0.0/24", "Gateway": "10.1.0.9" }),
            json!({ "Subnet": "fd00::/64", "Gateway": "fd00::1" }),
        ];
        assert_eq!(addresses.subnets(&network), expected);
    }

    #[test]
    fn the_gateway_of_a_subnet_has_its_first_address_unless_a_user_chose_another() {
        let of = |subnet: &str, gateway: &str| {
            let config = IpamConfig {
                subnet: subnet.into(),
                gateway: gateway.into(),
                ..IpamConfig::default()
            };
            subnet_of_spec(&config).map(|(_, gateway)| gateway.to_string())
        };
        assert_eq!(of("10.1.0.0/24", "").as_deref(), Some("10.1.0.1"));
        assert_eq!(of("10.1.0.0/24", "10.1.0.9").as_deref(), Some("10.1.0.9"));
        assert_eq!(of("fd00::/64", "").as_deref(), Some("fd00::1"));
        assert_eq!(of("", ""), None);
    }
}
