//! Finds peers at new addresses when they can't be reached at the known ones.

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    time::{Duration, Instant},
};

use shoal_membership::{NodeId, PublicKey};

use super::{Peers, canonical};

/// The maximum number of addresses that are kept from a peer's calls. A machine rarely has more on one link.
const ADDRESSES_MAX: usize = 16;
/// The minimum time between two new addresses that are logged and dialled at once. A hostile member could call from one
/// address after another.
const NEWS_EVERY: Duration = Duration::from_secs(10);

/// The addresses from which a peer has sent multicast calls. The peer has signed these calls.
#[derive(Debug, Default)]
pub(super) struct Calls {
    /// Each address with the time of its last call, by the peer's clock. The latest is first.
    addresses: Vec<(u64, SocketAddr)>,
    /// When a new address was last reported to the caller of [`Peers::record_call`].
    news_at: Option<Instant>,
}

impl Calls {
    pub(super) fn addresses(&self) -> impl Iterator<Item = &SocketAddr> {
        self.addresses.iter().map(|(_, address)| address)
    }

    /// Adds an address. Returns whether it is new. If there are too many, those of the latest calls stay: another
    /// machine could repeat old calls, if it has taken over the addresses from which they came.
    fn add(&mut self, address: SocketAddr, sent_at: u64) -> bool {
        let mut known = self.addresses.iter();
        let known = known.position(|(_, known)| *known == address);
        let last = known.map(|place| self.addresses.remove(place).0);
        let sent_at = last.map_or(sent_at, |last| last.max(sent_at));
        let is_later = |other: &(u64, SocketAddr)| other.0 > sent_at;
        let place = self.addresses.partition_point(is_later);
        self.addresses.insert(place, (sent_at, address));
        self.addresses.truncate(ADDRESSES_MAX);
        last.is_none() && place < ADDRESSES_MAX
    }
}

impl Peers {
    /// The number of trusted peers that can't be reached from here.
    pub(crate) fn count_out_of_reach(&self) -> usize {
        let peers = self.peers.keys();
        peers
            .filter(|id| !self.peers[*id].is_distant && self.key_of_missing(**id).is_some())
            .count()
    }

    /// The key of a peer. Returns `None` if the peer is not trusted, or is not known to be out of reach.
    pub(crate) fn key_of_missing(&self, id: NodeId) -> Option<PublicKey> {
        self.trust.judge_node(&id).ok()?;
        let is_missing = self.peers.get(&id)?.is_out_of_reach();
        let key = self.trust.admitted.get(&id).copied();
        key.filter(|_| is_missing)
    }

    /// The latest address from which a peer has called, without those in `tried`.
    pub(crate) fn next_called_from(
        &self,
        id: NodeId,
        tried: &BTreeSet<SocketAddr>,
    ) -> Option<SocketAddr> {
        let mut called = self.peers.get(&id)?.calls.addresses();
        called.find(|address| !tried.contains(address)).copied()
    }

    /// Records that a peer has called from this address. Dials try the address from now on. `sent_at` is the time of
    /// the call by the peer's clock. Returns whether to dial the peer at once: only if the address is new, and there was
    /// no other new one within the last 10 s.
    pub(crate) fn record_call(
        &mut self,
        id: NodeId,
        address: SocketAddr,
        sent_at: u64,
        now: Instant,
    ) -> bool {
        let Some(peer) = self.peers.get_mut(&id) else {
            return false;
        };
        let address = canonical(address);
        let is_new = peer.calls.add(address, sent_at) && peer.last_seen != Some(address);
        let last = peer.calls.news_at;
        let is_quiet = last.is_none_or(|at| now.saturating_duration_since(at) >= NEWS_EVERY);
        let is_news = is_new && is_quiet;
        if is_news {
            peer.calls.news_at = Some(now);
            peer.control.backoff.reset();
        }
        is_news
    }
}

#[cfg(test)]
mod tests {
    use shoal_membership::{ClusterId, SecretKey};

    use super::*;
    use crate::TrustSet;

    /// A trusted peer that can't be reached.
    fn missing() -> (Peers, NodeId) {
        let key = SecretKey::from_seed(&[2; 32]).public();
        let cluster = ClusterId::founded_by(&key, &[0; 16]);
        let mut peers = Peers::new(TrustSet::empty(cluster).with(key));
        let id = key.node_id();
        peers.trusted(id).unwrap();
        assert_eq!(peers.key_of_missing(id), None, "it was never dialled");
        let peer = peers.trusted(id).unwrap();
        peer.control.last_failure = Some("it is off".into());
        assert_eq!(peers.key_of_missing(id), Some(key));
        (peers, id)
    }

    #[test]
    fn a_hostile_member_that_calls_from_many_addresses_causes_few_dials() {
        let (mut peers, id) = missing();
        let start = Instant::now();
        let dials = (0..1_000_u16).filter(|call| {
            let address = SocketAddr::from(([10, 0, 0, 1], 1_000 + call));
            let now = start + Duration::from_millis(100) * u32::from(*call);
            peers.record_call(id, address, u64::from(*call), now)
        });
        assert_eq!(dials.count(), 10, "in 100 seconds");
    }

    #[test]
    fn the_latest_address_of_a_missing_peer_stays_while_others_repeat_old_calls() {
        let (mut peers, id) = missing();
        let address = |last| SocketAddr::from(([10, 0, 0, last], 7900));
        let mut call = |last, sent_at| {
            let now = Instant::now();
            peers.record_call(id, address(last), sent_at, now)
        };
        assert!(call(1, 1_000));
        for last in 1..=100 {
            assert!(!call(last, 500));
        }
        let addresses = peers.peers[&id].dial_addresses();
        assert_eq!((addresses[0], addresses.len()), (address(1), ADDRESSES_MAX));
    }
}
