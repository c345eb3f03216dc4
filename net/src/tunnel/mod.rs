//! Carries IP packets between the containers of different machines.
//!
//! The kernel routes a network's addresses into a TUN device, except those of this machine's containers, and the bridge
//! answers ARP for them. The agent sends each packet to the node that has its destination. nftables translates the
//! addresses of services. The device, its routes and the rules outlive the agent. Without an agent, the device drops
//! packets silently, and TCP sends them again.
//!
//! `plan` computes what the kernel and the `router` have to know. `kernel` and `services` tell the kernel.

mod counters;
mod device;
mod kernel;
mod plan;
mod probe;
mod router;
mod routes;
mod rules;
mod services;
#[cfg(test)]
mod tests;
mod wire;

use std::collections::BTreeSet;
use std::{io, sync::Arc};

use shoal_membership::NetworkId;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

pub use self::kernel::{check, is_barred_by_engine};
pub(crate) use self::{counters::PacketCounters, plan::Plan};
use self::{device::Device, kernel::Kernel, router::Router, services::Services};
use crate::Endpoint;
use crate::packet_filter::inventory::{Inventory, Item};

/// Keeps the tunnel in step with the networks. Without any, it has no device, and only relays.
pub(crate) struct Tunnel {
    router: Arc<Router>,
    kernel: Kernel,
    services: Services,
    reading: Option<AbortOnDropHandle<()>>,
}

impl Tunnel {
    /// `name` is the beginning of the names of the nftables tables.
    pub(crate) fn new(name: &str, endpoint: &Endpoint, counters: Arc<PacketCounters>) -> Self {
        let kernel = Kernel::new(name);
        Self {
            router: Router::new(endpoint, counters),
            services: Services::new(name, kernel.has_device()),
            kernel,
            reading: None,
        }
    }

    pub(crate) async fn update(&mut self, plan: &Plan) -> io::Result<()> {
        self.router.set_routes(plan.routes.clone());
        if plan.networks.is_empty() {
            self.remove().await;
            return Ok(());
        }
        // The filter comes first: the device must never be open to other networks.
        self.kernel.filter(plan).await?;
        if !self.is_reading() {
            self.kernel.forget();
            self.reading = Some(self.router.attach(|| Device::open(&self.kernel.device))?);
        }
        let routed = self.kernel.route(plan).await;
        self.services.update(plan).await.and(routed)
    }

    fn is_reading(&self) -> bool {
        self.reading
            .as_ref()
            .is_some_and(|task| !task.is_finished())
    }

    /// When to call [`Self::update`] again if nothing changes before.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.services.due()
    }

    /// What should be in the kernel.
    pub(crate) async fn items(&self, plan: &Plan, inventory: &mut Inventory) -> Vec<Item> {
        if self.reading.is_none() {
            return Vec::new();
        }
        let mut items = self.kernel.items(plan, inventory).await;
        items.extend(self.services.item());
        items
    }

    /// The networks that a probe does not reach. `None`: that can't be told now.
    pub(crate) async fn probe(&self, plan: &Plan) -> Option<BTreeSet<NetworkId>> {
        let probes = Vec::from_iter(
            plan.networks
                .iter()
                .filter_map(|one| Some((&one.network, probe::packet(one)?))),
        );
        let mut blocked = BTreeSet::new();
        if probes.is_empty() {
            return Some(blocked);
        }
        let before = self.kernel.table.list(probe::CHAIN).await.ok()?;
        let packets = Vec::from_iter(probes.iter().map(|(_, packet)| packet.as_slice()));
        self.router.device()?.write(&packets).ok()?;
        let after = self.kernel.table.list(probe::CHAIN).await.ok()?;
        for (network, _) in probes {
            let is_lost =
                probe::count(&before, &network.bridge)? == probe::count(&after, &network.bridge)?;
            blocked.extend(is_lost.then_some(network.id));
        }
        Some(blocked)
    }

    /// Makes the next update set everything up again.
    pub(crate) fn forget_rules(&mut self) {
        self.kernel.forget();
        self.services.forget();
    }

    /// Removes the device and its rules, also those of an earlier run.
    pub(crate) async fn remove(&mut self) {
        if self.reading.take().is_some() || self.kernel.has_device() {
            self.services.remove().await;
            self.kernel.remove().await;
        }
    }
}
