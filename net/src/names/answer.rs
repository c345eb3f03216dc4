//! Looks up the addresses of a service, its tasks or one of them by name, in the service directory.

use std::net::{Ipv4Addr, Ipv6Addr};

use shoal_membership::{NetworkId, ServiceId, TaskId};

use crate::{
    directory::{Backend, Directory, LocalNetworks, Service, Task},
    virtual_addresses::{AddressOwner, VirtualAddresses},
};

/// The maximum number of addresses in one answer. Every resolver accepts 512 bytes, and more IPv4 addresses may not fit
/// into them.
const ADDRESSES_MAX: usize = 28;

/// What a name asks for: `web`, `tasks.web`, `web.2`, or `web.2.ID` with the id of a task.
enum Asked {
    Service,
    Tasks,
    Slot(u64),
    Task(TaskId),
}

/// The data in which names are looked up.
pub(super) struct Lookup<'a> {
    pub(super) directory: &'a Directory,
    pub(super) local: &'a LocalNetworks,
    pub(super) virtual_addresses: &'a VirtualAddresses,
}

/// The addresses of a service or task on one network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct AddressPair {
    pub(super) v4: Ipv4Addr,
    /// `None` if there is no IPv6 address.
    pub(super) v6: Option<Ipv6Addr>,
}

impl Lookup<'_> {
    /// Looks up a name in lower case. Returns its addresses on the first of these networks that knows the name, or an
    /// empty list if no task has an address there now. Returns `None` if no service on these networks has this name.
    /// The name of a network may follow, as on Docker: `web.back`.
    pub(super) fn find(&self, name: &str, networks: &[NetworkId]) -> Option<Vec<AddressPair>> {
        let found = |find: &dyn Fn(&str, NetworkId) -> Option<Vec<AddressPair>>| {
            let on_named = |network: &NetworkId| find(self.without(*network, name)?, *network);
            let found = networks.iter().find_map(|network| find(name, *network));
            found.or_else(|| networks.iter().find_map(on_named))
        };
        found(&|name, network| self.find_on(name, network, |_, one| !one.is_guest))
            .or_else(|| found(&|name, network| self.find_host(name, network)))
            .or_else(|| found(&|name, network| self.find_on(name, network, |_, one| one.is_guest)))
    }

    /// Like [`Self::find`], for a task of this node. The services of its own project come first.
    pub(super) fn find_for(
        &self,
        task: Option<TaskId>,
        name: &str,
        networks: &[NetworkId],
    ) -> Option<Vec<AddressPair>> {
        let overlay = self.virtual_addresses.overlay();
        let project = task.and_then(|task| {
            overlay
                .projects
                .get(&self.directory.own_task(task)?.service)
        });
        let is_own = |id: &ServiceId, _: &Service| overlay.projects.get(id) == project;
        project
            .and_then(|_| {
                networks
                    .iter()
                    .find_map(|network| self.find_on(name, *network, is_own))
            })
            .or_else(|| self.find(name, networks))
    }

    /// The addresses of the containers on a network that have this host name or short id.
    fn find_host(&self, name: &str, network: NetworkId) -> Option<Vec<AddressPair>> {
        let overlay = self.virtual_addresses.overlay();
        let found = overlay
            .host_names
            .get(name)?
            .iter()
            .filter_map(|task| self.address(*task, network));
        Some(Vec::from_iter(found.take(ADDRESSES_MAX))).filter(|all| !all.is_empty())
    }

    /// The name without this network's name at its end. Returns `None` if it has another end.
    fn without<'n>(&self, network: NetworkId, name: &'n str) -> Option<&'n str> {
        let network = &self.directory.networks.get(&network)?.name;
        let end = name.len().checked_sub(network.len() + 1)?;
        let (rest, last) = name.split_at_checked(end)?;
        let is_same = last.strip_prefix('.')?.eq_ignore_ascii_case(network);
        is_same.then_some(rest)
    }

    /// The addresses of a name on one network, among the services that count.
    fn find_on(
        &self,
        name: &str,
        network: NetworkId,
        counts: impl Fn(&ServiceId, &Service) -> bool,
    ) -> Option<Vec<AddressPair>> {
        let mut found: Option<Vec<AddressPair>> = None;
        for (id, aliases) in &self.directory.networks.get(&network)?.services {
            let service = self.directory.services.get(id);
            let Some(service) = service.filter(|service| counts(id, service)) else {
                continue;
            };
            let own = std::iter::once(&service.name).chain(aliases);
            let Some(asked) = own.filter_map(|own| asked(name, own)).next() else {
                continue;
            };
            let addresses = found.get_or_insert_default();
            addresses.extend(self.addresses((*id, service), network, &asked));
        }
        let mut found = found?;
        found.truncate(ADDRESSES_MAX);
        Some(found)
    }

    fn addresses(
        &self,
        (id, service): (ServiceId, &Service),
        network: NetworkId,
        asked: &Asked,
    ) -> Vec<AddressPair> {
        let virtual_pair = match asked {
            Asked::Service if !service.is_round_robin => {
                self.virtual_pair(network, AddressOwner::Service(id))
            }
            _ => None,
        };
        if let Some(pair) = virtual_pair {
            return vec![pair];
        }
        let serves = |task: &Task| task.serves && task.node_is_alive;
        let is_meant = |key: &Backend, task: &Task| match asked {
            Asked::Service | Asked::Tasks => serves(task),
            Asked::Slot(number) => serves(task) && task.slot == Some(*number),
            // This name is the answer to a reverse lookup. Many programs then check that it has the client's address,
            // and a task may be a client before it serves.
            Asked::Task(id) => key.task == *id,
        };
        let tasks = self.directory.tasks.iter();
        let tasks = tasks.filter(|(key, task)| task.service == id && is_meant(key, task));
        let addresses = tasks.filter_map(|(key, _)| self.address(*key, network));
        addresses.collect()
    }

    /// The address of a task: that of its container if it runs here, or else the virtual address for which this node
    /// answers.
    fn address(&self, key: Backend, network: NetworkId) -> Option<AddressPair> {
        if key.node != self.directory.this_node {
            return self.virtual_pair(network, AddressOwner::Task(key));
        }
        let v6 = self.local.tasks6.get(&key.task);
        let v6 = v6.and_then(|of| of.get(&network));
        Some(AddressPair {
            v4: *self.local.tasks.get(&key.task)?.get(&network)?,
            v6: v6.copied(),
        })
    }

    fn virtual_pair(&self, network: NetworkId, owner: AddressOwner) -> Option<AddressPair> {
        let v4 = self.virtual_addresses.of(network, owner)?;
        let v6 = self.local.networks.get(&network)?.v6_for(v4);
        Some(AddressPair { v4, v6 })
    }
}

fn asked(name: &str, own: &str) -> Option<Asked> {
    let is_own = |text: &str| text.eq_ignore_ascii_case(own);
    if is_own(name) {
        return Some(Asked::Service);
    }
    if name.strip_prefix("tasks.").is_some_and(is_own) {
        return Some(Asked::Tasks);
    }
    let (rest, last) = name.rsplit_once('.')?;
    if is_own(rest) {
        return last.parse().ok().map(Asked::Slot);
    }
    let (service, _slot) = rest.rsplit_once('.')?;
    let task = last.parse().ok().filter(|_| is_own(service))?;
    Some(Asked::Task(task))
}

#[cfg(test)]
mod tests {
    use shoal_membership::TaskId;

    use super::{
        super::samples::{self, HERE_ADDRESS, HERE_ADDRESS6, NETWORK},
        *,
    };
    use crate::directory::{LocalNetwork, Network};

    #[test]
    fn a_name_asks_for_a_service_its_tasks_or_a_slot() {
        assert!(matches!(asked("web", "Web"), Some(Asked::Service)));
        assert!(matches!(asked("tasks.web", "web"), Some(Asked::Tasks)));
        assert!(matches!(asked("web.12", "web"), Some(Asked::Slot(12))));
        assert!(matches!(
            asked("app_web.1", "app_web"),
            Some(Asked::Slot(1))
        ));
        let task = format!("web.1.{}", TaskId(7));
        assert!(matches!(asked(&task, "web"), Some(Asked::Task(TaskId(7)))));
        for other in ["we", "web.x", "web.1.2", "tasks.we", ".web", "web.", ""] {
            assert!(asked(other, "web").is_none(), "{other}");
        }
    }

    #[test]
    fn a_service_has_one_virtual_address_and_each_of_its_tasks_another() {
        let names = samples::names();
        let (directory, local) = (samples::directory(), samples::local());
        let lookup = Lookup {
            directory: &directory,
            local: &local,
            virtual_addresses: &names.virtual_addresses,
        };
        let pairs = |name: &str| lookup.find(name, &[NETWORK]);
        let find = |name: &str| {
            let found = pairs(name)?.into_iter();
            Some(found.map(|pair| pair.v4).collect::<Vec<_>>())
        };
        let is_virtual =
            |address: &Ipv4Addr| local.networks[&NETWORK].range.virtuals.contains(address);
        let web = find("web").unwrap();
        assert!(web.len() == 1 && is_virtual(&web[0]), "{web:?}");
        assert_eq!(find("app_web"), Some(web.clone()));
        let tasks = find("tasks.web").unwrap();
        assert_eq!((tasks.len(), tasks[0]), (2, HERE_ADDRESS));
        assert!(is_virtual(&tasks[1]) && tasks[1] != web[0]);
        assert_eq!(find("web.1"), Some(vec![HERE_ADDRESS]));
        assert_eq!(find("web.2"), Some(vec![tasks[1]]));
        assert_eq!(
            find("web.3"),
            Some(vec![]),
            "the service exists, but not this slot"
        );
        let network = &local.networks[&NETWORK];
        for pair in pairs("tasks.web")
            .unwrap()
            .iter()
            .chain(&pairs("web").unwrap())
        {
            let expected = match pair.v4 {
                HERE_ADDRESS => Some(HERE_ADDRESS6),
                other => network.v6_for(other),
            };
            assert!(pair.v6.is_some() && pair.v6 == expected, "{pair:?}");
        }
        // DNS round robin: the service has no virtual address, so its name stands for its tasks.
        let dns = find("app_dns").unwrap();
        assert_eq!(find("tasks.app_dns"), Some(dns.clone()));
        assert!(is_virtual(&dns[0]));
        for (long, short) in [("web.back", "web"), ("tasks.web.back", "tasks.web")] {
            assert_eq!(find(long), find(short), "{long}");
        }
        for other in [
            "lonely",
            "dns",
            "nobody",
            "tasks.lonely",
            "web.front",
            "back",
        ] {
            assert_eq!(find(other), None, "{other}");
        }
        assert_eq!(lookup.find("web", &[]), None, "there are no networks");
    }

    #[test]
    fn a_guest_on_another_network_can_not_take_the_name_of_a_service() {
        let (mut directory, mut local) = (samples::directory(), samples::local());
        let other = NetworkId(2);
        let guests = directory.services.get_mut(&ServiceId(30)).unwrap();
        (guests.name, guests.is_guest) = ("web".into(), true);
        let network = Network {
            services: [(ServiceId(30), Vec::new())].into(),
            ..Network::default()
        };
        directory.networks.insert(other, network);
        let bridge = LocalNetwork {
            id: other,
            ..LocalNetwork::on_bridge("sh1")
        };
        local.networks.insert(other, bridge);
        let virtual_addresses = VirtualAddresses::default();
        virtual_addresses.update(&local, &directory);
        let lookup = Lookup {
            directory: &directory,
            local: &local,
            virtual_addresses: &virtual_addresses,
        };
        let of_service = lookup.find("web", &[NETWORK]);
        assert!(of_service.is_some());
        assert_eq!(lookup.find("web", &[other, NETWORK]), of_service);
        let of_guest = lookup.find("web", &[other]);
        assert!(of_guest.is_some() && of_guest != of_service);
    }

    #[test]
    fn a_task_finds_the_service_of_its_own_project_first() {
        let (mut directory, local) = (samples::directory(), samples::local());
        let shared = directory.networks.get_mut(&NETWORK).unwrap();
        shared.services.insert(ServiceId(30), vec!["web".into()]);
        let task = *local.tasks.keys().next().unwrap();
        let mut overlay = crate::directory::Overlay::default();
        overlay
            .projects
            .insert(directory.own_task(task).unwrap().service, "app".into());
        let virtual_addresses = VirtualAddresses::default();
        virtual_addresses.update(&local, &directory);
        virtual_addresses.set_overlay(overlay.into());
        let lookup = Lookup {
            directory: &directory,
            local: &local,
            virtual_addresses: &virtual_addresses,
        };
        let find = |task, name| lookup.find_for(task, name, &[NETWORK]).unwrap();
        assert_eq!(find(None, "web").len(), 2);
        assert_eq!(find(Some(task), "web"), find(None, "app_web"));
    }

    #[test]
    fn a_task_that_does_not_serve_has_no_name_but_may_have_an_address() {
        let (mut directory, local) = (samples::directory(), samples::local());
        let mut tasks = directory.tasks.keys();
        let elsewhere = *tasks.find(|key| key.task == TaskId(102)).unwrap();
        for has_address in [true, false] {
            let task = directory.tasks.get_mut(&elsewhere).unwrap();
            (task.serves, task.has_address) = (false, has_address);
            let virtual_addresses = VirtualAddresses::default();
            virtual_addresses.update(&local, &directory);
            let lookup = Lookup {
                directory: &directory,
                local: &local,
                virtual_addresses: &virtual_addresses,
            };
            let found = lookup.find("tasks.web", &[NETWORK]).unwrap();
            let found: Vec<_> = found.into_iter().map(|pair| pair.v4).collect();
            assert_eq!(found, [HERE_ADDRESS]);
            let address = virtual_addresses.of(NETWORK, AddressOwner::Task(elsewhere));
            assert_eq!(address.is_some(), has_address);
        }
    }
}
