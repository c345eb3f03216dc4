//! Containers that people run by hand on attachable networks: guests. Each node reports its own.
//!
//! In the service directory, a guest looks like a service with one task. So containers of all machines reach it by its
//! name and address.

use std::{collections::BTreeMap, sync::Arc};

use shoal_net::directory::{AddressOwner, Backend, Directory, LocalNetworks, Service, Task};
use shoal_scheduler::{
    observed::Guest,
    task::{NetworkId, ServiceId, TaskId},
    view::ClusterView,
};
use tokio::sync::watch;

/// Reports the guests of this machine.
pub(crate) struct Guests {
    /// `None` on a node without a container engine.
    networks: Option<watch::Receiver<Arc<LocalNetworks>>>,
    last: Vec<Guest>,
}

impl Guests {
    pub(crate) fn of(networks: Option<watch::Receiver<Arc<LocalNetworks>>>) -> Self {
        Self {
            networks,
            last: Vec::new(),
        }
    }

    /// Waits for a change, and returns all guests. Returns `None` if there is no engine. No change is lost if this is
    /// cancelled.
    pub(crate) async fn changed(&mut self) -> Option<Vec<Guest>> {
        let networks = self.networks.as_mut()?;
        loop {
            networks.changed().await.ok()?;
            let guests = guests(&networks.borrow_and_update());
            if guests != self.last {
                self.last.clone_from(&guests);
                return Some(guests);
            }
        }
    }
}

fn guests(local: &LocalNetworks) -> Vec<Guest> {
    let guests = local.guests.iter().flat_map(|(id, name)| {
        let addresses = local.tasks.get(id).into_iter().flatten();
        addresses.map(move |(network, address)| {
            let known = local.networks.get(network);
            let is_shared = known.is_some_and(|known| known.is_shared);
            Guest {
                id: *id,
                network: *network,
                name: name.clone(),
                address: is_shared.then_some(*address),
            }
        })
    });
    guests.collect()
}

/// Adds the guests of all nodes to the service directory.
pub(super) fn add(view: &ClusterView, directory: &mut Directory) {
    for node in view.nodes.values() {
        let mut guests = BTreeMap::<TaskId, Vec<&Guest>>::new();
        for guest in &node.guests {
            let network = view.networks.get(&guest.network);
            if network.is_some_and(|network| network.spec.attachable) {
                guests.entry(guest.id).or_default().push(guest);
            } else if let Some(network) = directory.networks.get_mut(&guest.network)
                && let Some(address) = guest.address
                && !network.closed_to.contains(&node.id)
            {
                // Whoever controls an engine can attach a container to any network. It gets answers, but no name.
                let key = Backend {
                    task: guest.id,
                    node: node.id,
                };
                if !directory.tasks.contains_key(&key) {
                    network
                        .addresses
                        .entry(address)
                        .or_insert(AddressOwner::Task(key));
                }
            }
        }
        for (task, guests) in guests {
            let node = node.id;
            add_one(Backend { task, node }, &guests, directory);
        }
    }
}

/// Adds a guest that is on one or more networks.
fn add_one(key: Backend, guests: &[&Guest], directory: &mut Directory) {
    // A hostile node could use the id of one of its tasks.
    if directory.tasks.contains_key(&key) {
        return;
    }
    let service = service_of(key);
    // The name must not lead clients of a service, a task or an external server to the guest.
    let name = guests.first().map(|guest| &guest.name);
    let name = name.filter(|name| !name.is_empty() && !name.contains('.'));
    let name = name.filter(|name| {
        let mut networks = guests.iter().map(|guest| guest.network);
        !networks.any(|network| has_name(directory, network, name))
    });
    let known = Service {
        name: name.cloned().unwrap_or_else(|| key.task.to_string()),
        is_round_robin: true,
        is_guest: true,
        ..Service::default()
    };
    let task = Task {
        service,
        slot: None,
        is_running: true,
        node_is_alive: true,
        takes_connections: true,
        serves: true,
        has_address: true,
        host_ports: BTreeMap::new(),
    };
    directory.services.insert(service, known);
    directory.tasks.insert(key, task);
    for guest in guests {
        if let Some(network) = directory.networks.get_mut(&guest.network) {
            network.services.insert(service, Vec::new());
            if let Some(address) = guest.address {
                let owner = network.addresses.entry(address);
                owner.or_insert(AddressOwner::Task(key));
            }
        }
    }
}

/// Whether a service on a network has this name.
fn has_name(directory: &Directory, network: NetworkId, name: &str) -> bool {
    let network = directory.networks.get(&network);
    let mut services = network.into_iter().flat_map(|network| &network.services);
    services.any(|(id, aliases)| {
        let service = directory.services.get(id).map(|service| &service.name);
        let mut names = service.into_iter().chain(aliases);
        names.any(|known| known.eq_ignore_ascii_case(name))
    })
}

/// An id that no real service has.
fn service_of(key: Backend) -> ServiceId {
    let mut hash = blake3::Hasher::new_derive_key("shoal 2026 a guest of a network");
    hash.update(key.node.as_bytes())
        .update(&key.task.0.to_le_bytes());
    let mut bytes = [0; 16];
    hash.finalize_xof().fill(&mut bytes);
    ServiceId(u128::from_le_bytes(bytes))
}

#[cfg(test)]
mod tests {
    use shoal_net::directory::{LocalNetwork, Range};
    use shoal_samples as samples;

    use super::*;

    const NETWORK: NetworkId = NetworkId(1);

    #[tokio::test]
    async fn the_guests_of_this_machine_are_reported_when_they_change() {
        let network = LocalNetwork {
            id: NETWORK,
            name: "back.1".into(),
            engine_id: String::new(),
            bridge: "sh0".into(),
            range: Range::of("10.5.0.0/16".parse().unwrap()),
            is_shared: true,
            trouble: String::new(),
            range6: None,
            is_internal: false,
        };
        let mut local = LocalNetworks {
            networks: [(NETWORK, network)].into(),
            tasks: [(TaskId(1), [(NETWORK, [10, 5, 3, 2].into())].into())].into(),
            ..LocalNetworks::default()
        };
        let (sender, networks) = watch::channel(Arc::default());
        let mut guests = Guests::of(Some(networks));
        sender.send_replace(Arc::new(local.clone()));
        local.guests.insert(TaskId(1), "shell".into());
        sender.send_replace(Arc::new(local));
        let guest = Guest {
            id: TaskId(1),
            network: NETWORK,
            name: "shell".into(),
            address: Some([10, 5, 3, 2].into()),
        };
        assert_eq!(guests.changed().await, Some(vec![guest]));
        drop(sender);
        assert_eq!(guests.changed().await, None);
        assert_eq!(Guests::of(None).changed().await, None);
    }

    #[test]
    fn a_guest_has_its_name_unless_a_service_has_it() {
        let spec =
            r#"{"Name":"app_db","TaskTemplate":{"Networks":[{"Target":"back","Aliases":["db"]}]}}"#;
        let mut view = samples::view("back", &[samples::service(1, spec)]);
        let guest = |id: u8, name: &str| Guest {
            id: TaskId(id.into()),
            network: NETWORK,
            name: name.into(),
            address: Some([10, 5, 3, id].into()),
        };
        let mut node = samples::node(2);
        node.guests = vec![guest(1, "shell"), guest(2, "DB"), guest(3, "example.org")];
        view.nodes.insert(node.id, node.clone());
        let names = |view: &ClusterView| {
            let mut directory = Directory::empty(view.this_node);
            let network = shoal_net::directory::Network {
                services: [(ServiceId(1), vec!["db".into()])].into(),
                ..Default::default()
            };
            directory.networks.insert(NETWORK, network);
            add(view, &mut directory);
            let network = &directory.networks[&NETWORK];
            assert_eq!(
                network.addresses.len(),
                3,
                "a guest gets answers on any network"
            );
            let named = [1, 2, 3].map(|id| {
                let key = Backend {
                    task: TaskId(id),
                    node: node.id,
                };
                let service = directory.services.get(&service_of(key));
                service.map(|service| service.name.clone())
            });
            named.map(Option::unwrap_or_default)
        };
        assert_eq!(names(&view), ["", "", ""], "the network is not attachable");
        view.networks.get_mut(&NETWORK).unwrap().spec.attachable = true;
        let [second, third] = [TaskId(2), TaskId(3)].map(|id| id.to_string());
        assert_eq!(names(&view), ["shell".to_owned(), second, third]);
    }
}
