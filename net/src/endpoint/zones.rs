//! Peers in other zones. Their connections are closed while idle, and their bytes are counted.

use std::time::Duration;

use shoal_membership::NodeId;

use super::{
    Endpoint,
    dial::{Wish, start_dial},
};
use crate::alpn::Class;

impl Endpoint {
    /// Says which of the known peers are in other zones.
    pub fn set_distant(&self, is_distant: impl Fn(NodeId) -> bool) {
        self.inner
            .peers()
            .peers
            .iter_mut()
            .for_each(|(id, peer)| peer.is_distant = is_distant(*id));
    }

    /// The bytes of all connections with other zones so far, in both directions and with the headers of IP and UDP.
    #[must_use]
    pub fn uplink_bytes(&self) -> u64 {
        let peers = self.inner.peers();
        peers.uplink_bytes
            + peers
                .peers
                .values()
                .filter(|peer| peer.is_distant)
                .flat_map(|peer| peer.links())
                .map(|link| link.wire_bytes())
                .sum::<u64>()
    }

    pub(crate) fn is_distant(&self, id: NodeId) -> bool {
        self.inner
            .peers()
            .peers
            .get(&id)
            .is_some_and(|peer| peer.is_distant)
    }

    /// How bad a relay is for reaching `to`: its round trip. `None`: it is not connected. The way to another zone leads through
    /// a hub, so a neighbour comes last.
    #[must_use]
    pub fn cost_of_relay(&self, relay: NodeId, to: NodeId) -> Option<Duration> {
        let is_detour = self.is_distant(to) != self.is_distant(relay);
        Some(
            self.round_trip(relay)?
                + if is_detour {
                    self.inner.settings.idle_timeout
                } else {
                    Duration::ZERO
                },
        )
    }

    /// Dials a peer of another zone as often as the backoff allows. Call this while its traffic goes through a relay.
    pub(crate) fn retry_distant(&self, id: NodeId) {
        if self.is_distant(id) && !self.is_connected(id) {
            // If the dial fails, the relay stays.
            let _ = start_dial(&self.inner, id, Class::Control, Wish::Background);
        }
    }

    /// Whether to try a relay before a direct connection. A dial to another zone takes long, and often fails at its NAT.
    #[must_use]
    pub fn needs_relay(&self, id: NodeId) -> bool {
        self.is_out_of_reach(id) || (self.is_distant(id) && !self.is_connected(id))
    }
}
