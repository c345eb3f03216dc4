//! The networks of services on this engine, with one bridge for each.
//!
//! A bridge is created when a container needs it (`new_network.rs`). It is removed when no task needs it and nothing else
//! is attached. The bridges of different machines are not connected: on each bridge, the node's proxy answers for all
//! other addresses of the network, and forwards connections to the other machines. Only networks with Shoal's labels are
//! ever removed.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    net::{Ipv4Addr, Ipv6Addr},
    str::FromStr,
    sync::Arc,
};

use bollard::{
    Docker,
    models::{
        ContainerInspectResponse, EndpointIpamConfig, EndpointSettings, IpamConfig,
        NetworkConnectRequest, NetworkDisconnectRequest,
    },
    query_parameters::{InspectNetworkOptions, ListNetworksOptionsBuilder},
};
use ipnet::{Ipv4Net, Ipv6Net};
use shoal_net::directory::{LocalNetwork, LocalNetworks, Range, Range6};
use shoal_scheduler::spec::NetworkSpec;
use shoal_scheduler::task::{ServiceId, Slot};
use shoal_scheduler::{
    addressing::overlap,
    task::{NetworkId, TaskAddress, TaskId},
    view::NetworkView,
};
use tokio::sync::{Mutex, watch};

use super::lan_networks::{self, is_lan};
use super::{
    container_addresses,
    error::EngineError,
    given_addresses::GivenAddresses,
    labels,
    new_network::{self, BRIDGE_NAME, NETWORK, SHARE, TROUBLE},
    other_containers::{FoundGuest, Promises, other_containers},
    ranges, used_ranges,
};
use crate::BoxFuture;

/// Looks up the cluster's networks.
pub trait NetworkSource: Send + Sync {
    /// The network with this name or id. If this node does not know it yet, waits a moment for it.
    fn find<'a>(&'a self, target: &'a str) -> BoxFuture<'a, Option<NetworkView>>;

    /// The addresses on a network that containers in the whole cluster have, as far as this node knows.
    fn taken(&self, network: NetworkId) -> BTreeSet<Ipv4Addr>;

    /// The address for a new task of a slot on a macvlan network. None: the engine chooses it.
    fn lan_address(&self, _network: NetworkId, _slot: (ServiceId, Slot)) -> Option<Ipv4Addr> {
        None
    }
}

/// Creates and removes networks, one at a time.
#[derive(Default)]
pub(super) struct Networks {
    turn: Mutex<()>,
    /// Networks that are kept because a container will soon need them.
    pub(super) promised: Promises,
    pub(super) given: GivenAddresses,
    known: watch::Sender<Arc<LocalNetworks>>,
    /// The networks without a bridge. The data path does not know them.
    pub(super) lans: watch::Sender<BTreeMap<NetworkId, LocalNetwork>>,
    pub(super) late_guests: watch::Sender<BTreeSet<TaskId>>,
}

impl Networks {
    pub(super) fn watch(&self) -> watch::Receiver<Arc<LocalNetworks>> {
        self.known.subscribe()
    }

    fn set_lans_aside(
        &self,
        all: BTreeMap<NetworkId, LocalNetwork>,
    ) -> BTreeMap<NetworkId, LocalNetwork> {
        let (lans, bridges) = all.into_iter().partition(|(_, one)| is_lan(one));
        self.lans.send_replace(lans);
        bridges
    }

    fn change(&self, change: impl FnOnce(&mut LocalNetworks)) {
        self.known.send_if_modified(|known| {
            let mut new = LocalNetworks::clone(known);
            change(&mut new);
            let is_other = new != **known;
            *known = Arc::new(new);
            is_other
        });
    }

    /// Reads the networks that exist on the engine.
    pub(super) async fn learn(&self, docker: &Docker, owner: &str) -> Result<(), EngineError> {
        let _turn = self.turn.lock().await;
        let there = list(docker, owner, None).await?;
        let routes = used_ranges::routed_otherwise();
        let mut warnings = Vec::new();
        self.change(|known| {
            known.networks = self.set_lans_aside(there);
            known.engine_starts += 1;
            warnings = used_ranges::give_way(known, &routes);
        });
        log(&warnings);
        Ok(())
    }

    /// Reads the routes of this machine that don't lead to networks of services. They have priority over these.
    pub(super) fn look_at_routes(&self) -> Vec<Ipv4Net> {
        let routes = used_ranges::routed_otherwise();
        let mut warnings = Vec::new();
        self.change(|known| warnings = used_ranges::give_way(known, &routes));
        log(&warnings);
        routes
    }

    /// Removes the networks that nothing needs.
    pub(super) async fn clear(
        &self,
        docker: &Docker,
        owner: &str,
        needed: impl FnOnce() -> BTreeSet<NetworkId>,
    ) -> Result<(), EngineError> {
        let _turn = self.turn.lock().await;
        let mut there = list(docker, owner, None).await?;
        let mut needed = needed();
        needed.extend(self.promised.all());
        let mut result = Ok(());
        for id in Vec::from_iter(there.keys().copied().filter(|id| !needed.contains(id))) {
            match try_to_remove(docker, owner, &there[&id].name).await {
                Ok(true) => {
                    tracing::info!(network = %there[&id].name, "removed a network that no task on this node needs");
                    there.remove(&id);
                }
                Ok(false) => {}
                Err(trouble) => result = Err(trouble),
            }
        }
        self.change(|known| known.networks = self.set_lans_aside(there));
        result
    }

    /// Removes one network now, unless a container is on it.
    pub(super) async fn free(&self, docker: &Docker, owner: &str, id: NetworkId) {
        let _turn = self.turn.lock().await;
        let name = self
            .known
            .borrow()
            .networks
            .get(&id)
            .map(|one| one.name.clone());
        if let Some(name) = name
            && remove_unused(docker, owner, &name).await
        {
            self.change(|known| drop(known.networks.remove(&id)));
        }
    }

    /// Removes the networks whose range the cluster has given to a new one. Returns false while containers are still on them.
    /// With another range than on other machines, the new network would have the proxy in place of the tunnel for good.
    pub(super) async fn free_range(
        &self,
        docker: &Docker,
        owner: &str,
        wanted: &NetworkView,
    ) -> bool {
        let in_the_way = || {
            let known = self.known.borrow();
            let subnet = wanted
                .subnet
                .filter(|_| !known.networks.contains_key(&wanted.id));
            let old = known.networks.values().filter(|one| {
                one.is_shared && subnet.is_some_and(|subnet| overlap(&subnet, &one.range.subnet))
            });
            Vec::from_iter(old.map(|one| one.id))
        };
        for id in in_the_way() {
            self.free(docker, owner, id).await;
        }
        in_the_way().is_empty()
    }

    /// The networks to which a container is attached, even if it does not run.
    pub(super) fn attached_to(&self, found: &ContainerInspectResponse) -> Vec<NetworkId> {
        let there = found
            .network_settings
            .as_ref()
            .and_then(|all| all.networks.as_ref());
        let (known, lans) = (self.known.borrow().clone(), self.lans.borrow().clone());
        let all = known.networks.values().chain(lans.values());
        all.filter(|one| there.is_some_and(|there| there.contains_key(&one.name)))
            .map(|one| one.id)
            .collect()
    }

    /// Records the addresses with which a task's container is about to start.
    pub(super) fn announce(&self, task: TaskId, addresses: BTreeMap<NetworkId, Ipv4Addr>) {
        self.change(|known| set(&mut known.tasks, task, addresses));
    }

    /// Finds the network on this engine, or creates it.
    pub(super) async fn ensure(
        &self,
        docker: &Docker,
        owner: &str,
        wanted: &NetworkView,
    ) -> Result<LocalNetwork, EngineError> {
        let _turn = self.turn.lock().await;
        let found = list(docker, owner, Some(wanted.id)).await?;
        let network = match found.into_values().next() {
            Some(network) => network,
            None if wanted.spec.is_lan() => {
                if lan_networks::create(docker, owner, wanted).await.is_err() {
                    // A network that was removed a moment ago may still hold the interface or the subnet.
                    for other in list(docker, owner, None)
                        .await?
                        .into_values()
                        .filter(is_lan)
                    {
                        remove_unused(docker, owner, &other.name).await;
                    }
                    lan_networks::create(docker, owner, wanted).await?;
                }
                let made = list(docker, owner, Some(wanted.id))
                    .await?
                    .into_values()
                    .next();
                made.ok_or_else(|| {
                    EngineError::Refused(format!("network {} has no IPv4 subnet", wanted.spec.name))
                })?
            }
            None => new_network::create(docker, owner, wanted).await?,
        };
        if is_lan(&network) {
            self.lans
                .send_modify(|lans| drop(lans.insert(network.id, network.clone())));
            return Ok(network);
        }
        self.change(|known| {
            known.networks.insert(network.id, network.clone());
        });
        Ok(network)
    }

    /// The addresses of a container that are the same on all machines.
    pub(super) fn shared_addresses(&self, found: &ContainerInspectResponse) -> Vec<TaskAddress> {
        let known = self.known.borrow().clone();
        let addresses = container_addresses::addresses(&known.networks, Some(found)).into_iter();
        addresses
            .filter(|(network, _)| known.networks[network].is_shared)
            .chain(container_addresses::addresses(
                &self.lans.borrow(),
                Some(found),
            ))
            .map(|(network, address)| TaskAddress { network, address })
            .collect()
    }

    /// Replaces the list of guests.
    pub(super) fn set_guests(&self, guests: Vec<FoundGuest>) {
        self.change(|known| {
            for gone in std::mem::take(&mut known.guests).into_keys() {
                known.tasks.remove(&gone);
                known.tasks6.remove(&gone);
            }
            for guest in guests {
                known.tasks.insert(guest.id, guest.addresses);
                set(&mut known.tasks6, guest.id, guest.addresses6);
                known.guests.insert(guest.id, guest.name);
            }
        });
    }

    /// Records the addresses of a task's container. `found` is `None` if the container has ended or is gone.
    pub(super) fn set_addresses(&self, task: TaskId, found: Option<&ContainerInspectResponse>) {
        if found.is_none() {
            self.given.free(task);
        }
        self.change(|known| {
            let addresses = container_addresses::addresses(&known.networks, found);
            set(&mut known.tasks, task, addresses);
            let addresses = container_addresses::addresses6(&known.networks, found);
            set(&mut known.tasks6, task, addresses);
            match found.and_then(container_addresses::routed) {
                Some(address) => known.routed.insert(task, address),
                None => known.routed.remove(&task),
            };
        });
    }
}

fn log(warnings: &[String]) {
    for warning in warnings {
        tracing::warn!("{warning}");
    }
}

/// How a container is attached to a network. Without an address, the engine chooses one.
pub(super) fn endpoint(network: &LocalNetwork, address: Option<Ipv4Addr>) -> EndpointSettings {
    let address6 = address.and_then(|address| network.v6_for(address));
    EndpointSettings {
        ipam_config: address.map(|address| EndpointIpamConfig {
            ipv4_address: Some(address.to_string()),
            ipv6_address: address6.map(|address| address.to_string()),
            ..EndpointIpamConfig::default()
        }),
        ..EndpointSettings::default()
    }
}

/// Detaches a container from a network. The container must not run. Does nothing if it is not attached.
pub(super) async fn disconnect(docker: &Docker, network: &LocalNetwork, container: &str) {
    let request = NetworkDisconnectRequest {
        container: container.to_owned(),
        force: Some(true),
    };
    // An error means that the container is not attached, or that the next request fails, too.
    let _ = docker.disconnect_network(&network.name, request).await;
}

/// Attaches a container to a network. It is no error if the container is attached already.
pub(super) async fn connect(
    docker: &Docker,
    network: &LocalNetwork,
    container: &str,
    endpoint: EndpointSettings,
) -> Result<(), EngineError> {
    let request = NetworkConnectRequest {
        container: container.to_owned(),
        endpoint_config: Some(endpoint),
    };
    match docker.connect_network(&network.name, request).await {
        Ok(()) => Ok(()),
        Err(error) => match EngineError::of(&error) {
            trouble if trouble.is_connected_already() => Ok(()),
            trouble => Err(trouble),
        },
    }
}

fn set<A>(
    known: &mut BTreeMap<TaskId, BTreeMap<NetworkId, A>>,
    task: TaskId,
    addresses: BTreeMap<NetworkId, A>,
) {
    match addresses.is_empty() {
        true => known.remove(&task),
        false => known.insert(task, addresses),
    };
}

/// This agent's networks on the engine: all, or the one with this id.
async fn list(
    docker: &Docker,
    owner: &str,
    id: Option<NetworkId>,
) -> Result<BTreeMap<NetworkId, LocalNetwork>, EngineError> {
    let network = id.map_or_else(|| NETWORK.to_owned(), |id| format!("{NETWORK}={id}"));
    let labels = vec![format!("{}={owner}", labels::OWNER), network];
    let options = ListNetworksOptionsBuilder::default()
        .filters(&HashMap::from([("label", labels)]))
        .build();
    let listed = docker.list_networks(Some(options)).await;
    let listed = listed.map_err(|error| EngineError::of(&error))?;
    let local = listed.into_iter().filter_map(|network| {
        let labels = network.labels.as_ref()?;
        let label = labels.get(NETWORK)?;
        let configs = network.ipam?.config?;
        let is_lan =
            NetworkSpec::LAN_DRIVERS.contains(&network.driver.as_deref().unwrap_or_default());
        let (subnet, gateway) = configs
            .iter()
            .find_map(|pool| parsed::<Ipv4Net, _>(pool, is_lan.then_some(Ipv4Addr::UNSPECIFIED)))?;
        let six = configs
            .iter()
            .find_map(|pool| parsed::<Ipv6Net, _>(pool, is_lan.then_some(Ipv6Addr::UNSPECIFIED)));
        let six = six.filter(|_| network.enable_ipv6 == Some(true));
        let share = labels.get(SHARE);
        let share = share.and_then(|share| ranges::shared(subnet, gateway, share.parse().ok()?));
        let alone = Range {
            gateway,
            ..Range::of(subnet)
        };
        let network = LocalNetwork {
            id: label.parse().ok()?,
            name: network.name?,
            engine_id: network.id?,
            bridge: if is_lan {
                String::new()
            } else {
                network.options?.get(BRIDGE_NAME)?.clone()
            },
            range: share.unwrap_or(alone),
            is_shared: share.is_some(),
            trouble: labels.get(TROUBLE).cloned().unwrap_or_default(),
            range6: six.map(|(subnet, gateway)| Range6 { subnet, gateway }),
            is_internal: network.internal == Some(true),
        };
        Some((network.id, network))
    });
    Ok(local.collect())
}

/// Parses a subnet and its gateway. `None` if one of them is missing, or has another IP version than `S` and `G`.
fn parsed<S: FromStr, G: FromStr>(config: &IpamConfig, default: Option<G>) -> Option<(S, G)> {
    let subnet = config.subnet.as_ref()?.parse().ok()?;
    // Some engines append the length of the prefix.
    let gateway = config
        .gateway
        .as_deref()
        .unwrap_or_default()
        .split('/')
        .next()?;
    Some((subnet, gateway.parse().ok().or(default)?))
}

/// Removes a network if nothing is attached to it. Returns whether it is gone.
async fn remove_unused(docker: &Docker, owner: &str, name: &str) -> bool {
    try_to_remove(docker, owner, name).await.unwrap_or(false)
}

/// The same. After an error, a later attempt may succeed although no container has left.
async fn try_to_remove(docker: &Docker, owner: &str, name: &str) -> Result<bool, EngineError> {
    let gone = |error| match EngineError::of(&error) {
        EngineError::NotFound(_) => Ok(true),
        trouble => Err(trouble),
    };
    let found = match docker
        .inspect_network(name, None::<InspectNetworkOptions>)
        .await
    {
        Ok(found) => found,
        Err(error) => return gone(error),
    };
    for (container, endpoint) in found.containers.unwrap_or_default() {
        // After a power cut, an engine may keep the endpoint of a container that no longer exists.
        let container = endpoint.name.unwrap_or(container);
        match docker.inspect_container(&container, None).await {
            Ok(_) => return Ok(false),
            Err(error) => gone(error)?,
        };
        let request = NetworkDisconnectRequest {
            container,
            force: Some(true),
        };
        docker
            .disconnect_network(name, request)
            .await
            .map_err(|error| EngineError::of(&error))?;
    }
    // A stopped container could not start again without the network.
    match other_containers(docker, owner, name, true)
        .await
        .ok_or(EngineError::Unreachable)?
        .is_empty()
    {
        true => docker
            .remove_network(name)
            .await
            .map_or_else(gone, |()| Ok(true)),
        false => Ok(false),
    }
}

/// Removes the networks of an agent that is gone, except those that other containers use.
pub(super) async fn remove_of(docker: &Docker, owner: &str) -> Result<(), EngineError> {
    for network in list(docker, owner, None).await?.into_values() {
        remove_unused(docker, owner, &network.name).await;
    }
    Ok(())
}
