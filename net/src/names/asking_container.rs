//! Finds the container that sent a DNS question, by its address on the network.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use shoal_membership::{NetworkId, TaskId};

use crate::directory::{Directory, LocalNetworks};

/// The maximum number of DNS servers that are tried for one question.
const SERVERS_MAX: usize = 3;
/// The port of DNS servers. Tests use another one, because only root may listen on port 53.
pub(super) const PORT: u16 = match cfg!(test) {
    true => 10_053,
    false => 53,
};

/// The container that sent a question.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct AskingContainer {
    /// `None` if the container belongs to no task. Such a container may look up names only on the network on which its
    /// question came.
    pub(super) task: Option<TaskId>,
    /// Its networks in Docker's order: by their names, and internal ones last.
    pub(super) networks: Vec<NetworkId>,
}

/// Finds the container that has this address on this network.
pub(super) fn find(
    local: &LocalNetworks,
    network: NetworkId,
    address: Ipv4Addr,
) -> AskingContainer {
    let mut tasks = local.tasks.iter();
    let found = tasks.find(|(_, networks)| networks.get(&network) == Some(&address));
    let others = found.into_iter().flat_map(|(_, networks)| networks.keys());
    let others = others.filter(|other| **other != network);
    let mut networks = Vec::from_iter(std::iter::once(&network).chain(others).copied());
    networks.sort_by_key(|id| {
        local
            .networks
            .get(id)
            .map(|one| (one.is_internal, &one.name))
    });
    AskingContainer {
        task: found.map(|(task, _)| *task),
        networks,
    }
}

impl AskingContainer {
    /// The DNS servers for external names: those in the spec of the task's service, or else those of this machine.
    pub(super) fn servers(
        &self,
        directory: &Directory,
        of_machine: fn() -> Vec<IpAddr>,
    ) -> Vec<SocketAddr> {
        let named = self.task.and_then(|task| servers_of(directory, task));
        let servers = named.unwrap_or_else(of_machine);
        let servers = servers.into_iter().take(SERVERS_MAX);
        servers
            .map(|server| SocketAddr::new(server, PORT))
            .collect()
    }
}

/// The DNS servers in the spec of a task's service. Returns `None` if the spec has none.
fn servers_of(directory: &Directory, task: TaskId) -> Option<Vec<IpAddr>> {
    let service = directory.own_task(task)?.service;
    let named = &directory.services.get(&service)?.name_servers;
    (!named.is_empty()).then(|| named.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_finds_names_on_all_its_networks_and_any_other_container_only_on_one() {
        let address = |last| Ipv4Addr::new(10, 0, 0, last);
        let mut local = LocalNetworks::default();
        let both = [(NetworkId(1), address(2)), (NetworkId(2), address(9))];
        local.tasks.insert(TaskId(7), both.into());
        let asker = find(&local, NetworkId(2), address(9));
        assert_eq!(asker.networks, [NetworkId(2), NetworkId(1)]);
        assert_eq!(asker.task, Some(TaskId(7)));
        let stranger = find(&local, NetworkId(2), address(2));
        assert_eq!(
            (stranger.networks, stranger.task),
            (vec![NetworkId(2)], None)
        );
    }
}
