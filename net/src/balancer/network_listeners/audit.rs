//! After each change in the kernel: restores what another program has deleted, and tests what it may have blocked.

use std::collections::BTreeSet;

use shoal_membership::NetworkId;

use super::NetworkListeners;
use crate::packet_filter::{
    changes::Changes,
    firewall,
    inventory::{Inventory, Item},
    isolation::Isolation,
    redirects,
};

pub(super) struct Audit {
    pub(super) changes: Changes,
    /// What the last check has missed.
    missing: Vec<Item>,
    /// The networks that the last probes have not reached.
    unreached: BTreeSet<NetworkId>,
}

impl Audit {
    pub(super) fn new() -> Self {
        Self {
            changes: Changes::watch(),
            missing: Vec::new(),
            unreached: BTreeSet::new(),
        }
    }

    /// The listeners' next update does the repairs.
    pub(super) async fn check(&mut self, listeners: &mut NetworkListeners) {
        let mut inventory = Inventory::default();
        let missing = forget_missing(listeners, &mut inventory).await;
        let is_in_vain = !missing.is_empty() && missing == self.missing;
        self.changes.slow_down(is_in_vain);
        if missing.is_empty() || is_in_vain {
            self.probe_tunnel(listeners).await;
        } else {
            tracing::warn!(target: crate::BALANCER_LOG, ?missing, "another program has deleted or overruled Shoal's rules or routes: restoring them");
            self.changes.expect();
        }
        self.missing = missing;
        let knocks = &listeners.access.forwarder.knocks;
        if knocks.has_ports() {
            knocks.set_firewall(inventory.digest_of_others().await);
        }
    }

    /// A network counts as blocked after two lost probes, because one may meet a firewall that is being reloaded.
    async fn probe_tunnel(&mut self, listeners: &NetworkListeners) {
        let Some(unreached) = listeners.tunnel.probe(&listeners.plan).await else {
            return;
        };
        let blocked = &unreached & &self.unreached;
        if blocked != unreached {
            self.changes.expect();
        }
        self.unreached = unreached;
        listeners
            .access
            .blocked
            .send_if_modified(|known| std::mem::replace(known, blocked) != *known);
    }
}

/// Lets each part that lacks something in the kernel forget what it has put there. Returns the first such item of each.
async fn forget_missing(listeners: &mut NetworkListeners, inventory: &mut Inventory) -> Vec<Item> {
    let (name, clients) = (
        &listeners.access.rules_name,
        &listeners.access.forwarder.client_addresses,
    );
    let applied = listeners.applied.as_deref().unwrap_or_default();
    let of_rules = [
        redirects::items(name, applied),
        firewall::items(name, applied),
        listeners.isolation.items(),
    ]
    .concat();
    let (of_clients, of_tunnel) = (
        clients.items(inventory).await,
        listeners.tunnel.items(&listeners.plan, inventory).await,
    );
    let missing = [
        inventory
            .missing(of_rules)
            .await
            .inspect(|_| (listeners.applied, listeners.isolation) = (None, Isolation::of(name))),
        inventory
            .missing(of_clients)
            .await
            .inspect(|_| clients.doubt()),
        inventory
            .missing(of_tunnel)
            .await
            .inspect(|_| listeners.tunnel.forget_rules()),
        inventory
            .missing(listeners.claims.items())
            .await
            .inspect(|_| listeners.claims.forget()),
    ];
    let missing = Vec::from_iter(missing.into_iter().flatten());
    listeners.again.take_if(|_| !missing.is_empty());
    missing
}
