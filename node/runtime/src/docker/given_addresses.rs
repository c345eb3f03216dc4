//! Gives tasks their addresses on networks whose range is the same on all machines.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
    sync::{Mutex, MutexGuard, PoisonError},
};

use shoal_net::directory::LocalNetwork;
use shoal_scheduler::{
    addressing::{Layout, free_address},
    task::{NetworkId, TaskId},
};

#[derive(Default)]
struct Given {
    /// The address that was given last on each network.
    last: BTreeMap<NetworkId, Ipv4Addr>,
    of_tasks: BTreeMap<TaskId, BTreeMap<NetworkId, Ipv4Addr>>,
}

/// The addresses that this node has given to its tasks. Some of these tasks have no running container yet.
#[derive(Default)]
pub(super) struct GivenAddresses(Mutex<Given>);

impl GivenAddresses {
    fn held(&self) -> MutexGuard<'_, Given> {
        // A panic can't leave the data half changed, so a poisoned lock is safe to use.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The address of a task on a network. It stays the same until [`Self::free`] is called. `taken` are the addresses that
    /// other containers have. Returns `None` if the engine has to choose the address.
    pub(super) fn give(
        &self,
        task: TaskId,
        network: &LocalNetwork,
        taken: &BTreeSet<Ipv4Addr>,
    ) -> Option<Ipv4Addr> {
        let layout = Layout::of(network.range.subnet).filter(|_| network.is_shared)?;
        let mut held = self.held();
        let own = held.of_tasks.get(&task);
        if let Some(address) = own.and_then(|own| own.get(&network.id)) {
            return Some(*address);
        }
        let tasks = held.of_tasks.values();
        let given = tasks.filter_map(|of| of.get(&network.id).copied());
        let given: BTreeSet<Ipv4Addr> = given.chain([network.range.gateway]).collect();
        let last = held.last.get(&network.id).copied();
        // The ids of tasks are random numbers.
        let seed = task.0 as u32;
        let address = free_address(&layout, network.range.containers, last, seed, |address| {
            given.contains(&address) || taken.contains(&address)
        })?;
        held.last.insert(network.id, address);
        let own = held.of_tasks.entry(task).or_default();
        own.insert(network.id, address);
        Some(address)
    }

    /// Gives a task the address that its container already has. Returns false if another task has got it meanwhile.
    pub(super) fn keep(&self, task: TaskId, network: NetworkId, address: Ipv4Addr) -> bool {
        let mut held = self.held();
        let is_free = held
            .of_tasks
            .values()
            .all(|of| of.get(&network) != Some(&address));
        held.of_tasks
            .entry(task)
            .or_default()
            .extend(is_free.then_some((network, address)));
        is_free
    }

    /// Forgets the addresses of a task.
    pub(super) fn free(&self, task: TaskId) {
        self.held().of_tasks.remove(&task);
    }
}

#[cfg(test)]
mod tests {
    use shoal_net::directory::Range;

    use super::*;

    #[test]
    fn each_task_gets_an_address_of_its_own() {
        let mut network = LocalNetwork {
            id: NetworkId(1),
            name: "n".into(),
            engine_id: String::new(),
            bridge: "sh0".into(),
            range: Range {
                containers: "10.5.3.0/24".parse().unwrap(),
                ..Range::of("10.5.0.0/16".parse().unwrap())
            },
            is_shared: true,
            trouble: String::new(),
            range6: None,
            is_internal: false,
        };
        let given = GivenAddresses::default();
        let next = |last: u8| Some(Ipv4Addr::new(10, 5, 3, last));
        let taken = next(66).into_iter().collect();
        let give = |task, network: &LocalNetwork| given.give(TaskId(task), network, &taken);
        assert_eq!(give(0, &network), next(64));
        assert_eq!(give(0, &network), next(64), "it keeps its address");
        assert_eq!([give(1, &network), give(2, &network)], [next(65), next(67)]);
        given.free(TaskId(0));
        assert_eq!(give(0, &network), next(68));
        network.is_shared = false;
        assert_eq!(give(3, &network), None);
    }
}
