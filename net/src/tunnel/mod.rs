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
mod router;
mod routes;
mod rules;
mod services;
#[cfg(test)]
mod tests;
mod wire;

use std::{io, sync::Arc};

use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

pub use self::kernel::check;
pub(crate) use self::{counters::PacketCounters, plan::Plan};
use self::{device::Device, kernel::Kernel, router::Router, services::Services};
use crate::Endpoint;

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

    pub(crate) async fn has_rules(&self) -> bool {
        self.reading.is_none() || (self.kernel.has_rules().await && self.services.has_rules().await)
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
