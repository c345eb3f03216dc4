//! Chooses the addresses at which a peer is dialled.

use std::net::SocketAddr;

use super::PeerState;

impl PeerState {
    /// The addresses to dial, best first.
    pub(crate) fn dial_addresses(&self) -> Vec<SocketAddr> {
        // A router may have given the peer another port since the control connection was made.
        let mut addresses = Vec::from_iter(self.control.live.as_ref().map(|link| link.address()));
        for address in self
            .last_seen
            .iter()
            .chain(self.calls.addresses())
            .chain(&self.addresses)
            .chain(&self.suggested)
        {
            if !addresses.contains(address) {
                addresses.push(*address);
            }
        }
        addresses
    }
}
