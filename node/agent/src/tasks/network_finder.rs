//! Finds the cluster's networks for the runtimes.

use std::{
    collections::BTreeSet,
    net::Ipv4Addr,
    sync::{Arc, OnceLock},
    time::Duration,
};

use shoal_runtime::{BoxFuture, docker::NetworkSource};
use shoal_scheduler::task::{ServiceId, Slot};
use shoal_scheduler::{
    task::NetworkId,
    view::{ClusterView, NetworkView},
};
use tokio::{sync::watch, time::timeout};

/// How long to wait for a network that arrives later than its service.
const LATE_MAX: Duration = Duration::from_secs(10);

/// Finds networks in the node's own view.
#[derive(Default)]
pub(crate) struct NetworkFinder {
    /// Set as soon as the node has a view.
    view: OnceLock<watch::Receiver<Arc<ClusterView>>>,
}

impl NetworkFinder {
    pub(crate) fn connect(&self, view: watch::Receiver<Arc<ClusterView>>) {
        // Never fails: this is called once in each run.
        let _ = self.view.set(view);
    }
}

fn named(view: &ClusterView, target: &str) -> Option<NetworkView> {
    let mut networks = view.networks.values();
    let found = networks.find(|one| one.spec.name == target || one.id.to_string() == target);
    found.cloned()
}

impl NetworkSource for NetworkFinder {
    fn find<'a>(&'a self, target: &'a str) -> BoxFuture<'a, Option<NetworkView>> {
        Box::pin(async move {
            let mut view = self.view.get()?.clone();
            let arrival = view.wait_for(|view| named(view, target).is_some());
            let found = timeout(LATE_MAX, arrival).await.ok()?.ok()?;
            named(&found, target)
        })
    }

    fn lan_address(&self, network: NetworkId, slot: (ServiceId, Slot)) -> Option<Ipv4Addr> {
        self.view.get()?.borrow().lan_address(network, slot)
    }

    fn taken(&self, network: NetworkId) -> BTreeSet<Ipv4Addr> {
        let Some(view) = self.view.get() else {
            return BTreeSet::new();
        };
        let view = view.borrow();
        let tasks = view.tasks.values();
        let fixed = view.fixed_addresses();
        let tasks = tasks
            .flat_map(|task| &task.report.addresses)
            .chain(fixed.keys());
        let tasks = tasks.filter(|one| one.network == network);
        let guests = view.nodes.values().flat_map(|node| &node.guests);
        let guests = guests.filter(|guest| guest.network == network);
        tasks
            .map(|one| one.address)
            .chain(guests.filter_map(|guest| guest.address))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use shoal_samples as samples;
    use shoal_scheduler::{
        observed::Guest,
        task::{TaskAddress, TaskId},
    };

    use super::*;

    #[test]
    fn addresses_that_other_nodes_report_are_taken() {
        let address = |last| Ipv4Addr::new(10, 5, 3, last);
        let reported = |network, last| TaskAddress {
            network: NetworkId(network),
            address: address(last),
        };
        let mut view = samples::view("back", &[]);
        let mut task = samples::task(1, 9, 1, 2);
        Arc::make_mut(&mut task.report).addresses = vec![reported(1, 7), reported(2, 8)];
        view.tasks.insert(task.key(), task);
        let mut node = samples::node(2);
        node.guests = vec![Guest {
            id: TaskId(5),
            network: NetworkId(1),
            name: "shell".into(),
            address: Some(address(9)),
        }];
        view.nodes.insert(node.id, node);
        let finder = NetworkFinder::default();
        finder.connect(watch::channel(Arc::new(view)).1);
        assert_eq!(finder.taken(NetworkId(1)), [address(7), address(9)].into());
    }
}
