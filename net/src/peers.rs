//! The peers of this node: their connections, their addresses, and which connections to keep. Never waits.
//!
//! Each connection has an epoch: one more than that of the connection that it replaces. If two nodes have several
//! connections, both keep the one with the highest epoch, without negotiating. If the epochs are equal, because both
//! dialled at the same time, they keep the connection that the node with the smaller id dialled.

mod addresses;
mod missing;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Instant,
};

use shoal_membership::NodeId;
use tokio::sync::Notify;

use crate::{
    alpn::Class,
    backoff::Backoff,
    close_reason::CloseReason,
    config::{MAX_ADDRESSES, RETIRED_AT_ONCE},
    hello::Hello,
    rumours::Rumours,
    stream::ConnectionUse,
    trust::TrustSet,
};

/// The maximum number of peers that are remembered.
const MAX_PEERS: usize = 16_384;

/// An established connection with a trusted peer.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) connection: quinn::Connection,
    pub(crate) peer: NodeId,
    pub(crate) class: Class,
    /// The peer's hello, with its run and the connection's epoch.
    pub(crate) hello: Hello,
    /// Whether the node with the smaller id dialled this connection.
    pub(crate) dialled_by_smaller: bool,
    pub(crate) in_use: ConnectionUse,
    pub(crate) retired: AtomicBool,
    pub(crate) retiring: Notify,
    /// Whether a check of this connection is running.
    pub(crate) doubted: AtomicBool,
}

impl Link {
    pub(crate) fn address(&self) -> SocketAddr {
        canonical(self.connection.remote_address())
    }

    fn rank(&self) -> (u32, bool) {
        (self.hello.epoch, self.dialled_by_smaller)
    }

    /// The number of packets received on this connection.
    fn heard(&self) -> u64 {
        self.connection.stats().udp_rx.datagrams
    }

    /// The bytes in both directions, with the headers of IP and UDP.
    pub(crate) fn wire_bytes(&self) -> u64 {
        let (stats, headers) = (
            self.connection.stats(),
            if self.address().is_ipv4() { 28 } else { 48 },
        );
        stats.udp_tx.bytes
            + stats.udp_rx.bytes
            + headers * (stats.udp_tx.datagrams + stats.udp_rx.datagrams)
    }

    fn is_open(&self) -> bool {
        self.connection.close_reason().is_none()
    }
}

/// Turns an IPv4 address that an IPv6 socket reports into its usual form.
pub(crate) fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

/// The connections of one class with one peer.
#[derive(Debug, Default)]
pub(crate) struct Links {
    pub(crate) live: Option<Arc<Link>>,
    pub(crate) retired: Vec<Arc<Link>>,
    pub(crate) dialling: bool,
    pub(crate) backoff: Backoff,
    pub(crate) epoch: u32,
    pub(crate) last_failure: Option<String>,
    /// The errors of the last failed dial, by address. Cleared when a connection is made.
    tried: Option<String>,
    /// The number of packets received on the current connection when the last dial began.
    pub(crate) heard_before: Option<u64>,
    /// The value of `heard_before`, if that dial failed and nothing arrived meanwhile. The connection may be dead.
    mute_at: Option<u64>,
    /// Notified when a connection was made or has ended, and when a dial has ended.
    pub(crate) changed: Arc<Notify>,
}

impl Links {
    /// Records that a dial begins.
    pub(crate) fn begin_dial(&mut self) {
        self.dialling = true;
        self.heard_before = self.live.as_ref().map(|link| link.heard());
    }

    /// Records that a dial has failed. If the current connection received nothing meanwhile, it may be dead, too.
    /// A dial that failed within a second is too short to tell.
    pub(crate) fn record_failure(&mut self, now: Instant, failure: &str) {
        self.tried = Some(failure.to_owned());
        let heard = self.live.as_ref().map(|link| link.heard());
        let is_same = heard.is_some() && heard == self.heard_before;
        if is_same && self.backoff.is_rested(now) {
            self.mute_at = heard;
        }
    }

    /// Whether the last dial failed, and nothing arrives on the current connection, if there is one.
    fn is_dead_end(&self) -> bool {
        let open = self.live.as_ref().filter(|link| link.is_open());
        match (open, self.mute_at) {
            (Some(link), Some(heard)) => link.heard() == heard,
            (Some(_), None) => false,
            (None, mute) => mute.is_some() || self.last_failure.is_some(),
        }
    }

    /// Stops using a connection for new streams. It usually stays open until its streams have ended.
    fn retire(&mut self, link: Arc<Link>) {
        link.retired.store(true, Ordering::Relaxed);
        link.retiring.notify_one();
        self.retired.push(link);
        while self.retired.len() > RETIRED_AT_ONCE {
            CloseReason::Duplicate.close(&self.retired.remove(0).connection);
        }
    }
}

/// The state of one peer.
#[derive(Debug, Default)]
pub(crate) struct PeerState {
    addresses: Vec<SocketAddr>,
    pub(crate) last_seen: Option<SocketAddr>,
    /// See `Endpoint::suggest_addresses`.
    suggested: Vec<SocketAddr>,
    /// The addresses of multicast calls since the last connection.
    calls: missing::Calls,
    control: Links,
    data: Links,
    tunnel: Links,
    pub(crate) rumours: Rumours,
    /// Whether it is in another zone.
    pub(crate) is_distant: bool,
    /// The address at which the peer sees this node, as the agent was last told. `None` without a connection.
    pub(crate) announced: Option<Option<SocketAddr>>,
}

impl PeerState {
    pub(crate) fn links_of(&mut self, class: Class) -> &mut Links {
        match class {
            Class::Control => &mut self.control,
            Class::Data => &mut self.data,
            Class::Tunnel => &mut self.tunnel,
        }
    }

    pub(crate) fn live(&self, class: Class) -> Option<&Arc<Link>> {
        match class {
            Class::Control => self.control.live.as_ref(),
            Class::Data => self.data.live.as_ref(),
            Class::Tunnel => self.tunnel.live.as_ref(),
        }
    }

    /// Whether the last dial failed and no control connection works.
    pub(crate) fn is_out_of_reach(&self) -> bool {
        self.control.is_dead_end()
    }

    /// The errors of the last failed dial, by address.
    pub(crate) fn last_tried(&self) -> String {
        self.control.tried.clone().unwrap_or_default()
    }

    pub(crate) fn links(&self) -> impl Iterator<Item = &Arc<Link>> {
        [&self.control, &self.data, &self.tunnel]
            .into_iter()
            .flat_map(|links| links.live.iter().chain(&links.retired))
    }
}

/// The decision about a new connection.
#[derive(Debug)]
pub(crate) enum Verdict {
    /// It is kept.
    Kept,
    /// It must be closed for this reason.
    Refused(CloseReason),
    /// Another run with the same key is connected from another address. If that run is still alive, one of the two
    /// machines is a copy.
    AskIfAlive(Arc<Link>),
}

/// All peers, and the set of trusted nodes.
#[derive(Debug)]
pub(crate) struct Peers {
    pub(crate) trust: TrustSet,
    /// The bytes of closed connections with other zones.
    pub(crate) uplink_bytes: u64,
    pub(crate) peers: BTreeMap<NodeId, PeerState>,
    /// Peers whose connections have changed since the agent was last told.
    pub(crate) unannounced: BTreeSet<NodeId>,
}

impl Peers {
    pub(crate) const fn new(trust: TrustSet) -> Self {
        Self {
            trust,
            peers: BTreeMap::new(),
            uplink_bytes: 0,
            unannounced: BTreeSet::new(),
        }
    }

    /// The state of a trusted peer. Adds the peer if it is new.
    pub(crate) fn trusted(&mut self, id: NodeId) -> Result<&mut PeerState, CloseReason> {
        self.trust.judge_node(&id)?;
        self.remembered(id).ok_or(CloseReason::Busy)
    }

    /// Ends the backoff of a peer.
    pub(crate) fn end_backoff(&mut self, id: NodeId) {
        if let Some(peer) = self.peers.get_mut(&id) {
            for class in Class::ALL {
                peer.links_of(class).backoff.reset();
            }
        }
    }

    fn remembered(&mut self, id: NodeId) -> Option<&mut PeerState> {
        if self.peers.len() >= MAX_PEERS && !self.peers.contains_key(&id) {
            return None;
        }
        Some(self.peers.entry(id).or_default())
    }

    pub(crate) fn set_addresses(&mut self, id: NodeId, mut addresses: Vec<SocketAddr>) {
        addresses.truncate(MAX_ADDRESSES);
        let addresses: Vec<_> = addresses.into_iter().map(canonical).collect();
        let Some(peer) = self.remembered(id) else {
            return;
        };
        if peer.addresses != addresses {
            peer.addresses = addresses;
            peer.last_seen = peer.live(Class::Control).map(|link| link.address());
            for class in Class::ALL {
                peer.links_of(class).backoff.reset();
            }
        }
    }

    pub(crate) fn suggest_addresses(&mut self, id: NodeId, addresses: &[SocketAddr]) -> bool {
        let Ok(peer) = self.trusted(id) else {
            return false;
        };
        let mut new = Vec::from_iter(addresses.iter().copied().take(MAX_ADDRESSES).map(canonical));
        new.retain(|address| !peer.suggested.contains(address));
        if new.is_empty() {
            return false;
        }
        peer.suggested.splice(..0, new);
        peer.suggested.truncate(MAX_ADDRESSES);
        self.end_backoff(id);
        true
    }

    /// Replaces the trust set. Returns the connections that must be closed, and why.
    pub(crate) fn set_trust(&mut self, trust: TrustSet) -> Vec<(Arc<Link>, CloseReason)> {
        let moved = self.trust.cluster != trust.cluster;
        self.trust = trust;
        let mut closing = Vec::new();
        for (id, peer) in &mut self.peers {
            let verdict = match self.trust.judge_node(id) {
                Ok(()) if moved => Err(CloseReason::AnotherCluster),
                verdict => verdict,
            };
            if let Err(reason) = verdict {
                closing.extend(peer.links().map(|link| (link.clone(), reason)));
            }
        }
        let trust = &self.trust;
        self.peers.retain(|id, peer| {
            !peer.addresses.is_empty()
                || trust.judge_node(id).is_ok()
                || peer.announced.is_some()
                || peer.links().next().is_some()
        });
        closing
    }

    /// Decides about a new connection, and adds it if it is kept. `dead` is a run of the peer that was checked and did
    /// not answer. `answered` means that the peer has already kept the connection and may use it. So if another
    /// connection is preferred, this one is closed only when its streams have ended.
    pub(crate) fn enrol(&mut self, link: &Arc<Link>, answered: bool, dead: Option<u64>) -> Verdict {
        let peer = match self.trusted(link.peer) {
            Ok(peer) => peer,
            Err(reason) => return Verdict::Refused(reason),
        };
        let address = link.address();
        let other_run = peer
            .links()
            .find(|old| old.hello.run != link.hello.run && old.is_open())
            .cloned();
        if let Some(old) = other_run {
            let gone = dead == Some(old.hello.run) || old.address() == address;
            if !gone {
                return Verdict::AskIfAlive(old);
            }
            for old in peer.links().filter(|old| old.hello.run != link.hello.run) {
                CloseReason::Duplicate.close(&old.connection);
            }
        }
        let links = peer.links_of(link.class);
        if let Some(old) = links.live.take_if(|old| old.hello.run != link.hello.run) {
            links.retired.push(old);
        }
        if let Some(old) = &links.live
            && old.is_open()
            && old.rank() > link.rank()
        {
            if !answered {
                return Verdict::Refused(CloseReason::Duplicate);
            }
            links.retire(link.clone());
            return Verdict::Kept;
        }
        if let Some(old) = links.live.replace(link.clone()) {
            links.retire(old);
        }
        links.epoch = links.epoch.max(link.hello.epoch);
        links.backoff.reset();
        (links.last_failure, links.tried, links.mute_at) = (None, None, None);
        links.changed.notify_waiters();
        (peer.last_seen, peer.calls) = (Some(address), missing::Calls::default());
        self.end_backoff(link.peer);
        self.unannounced.insert(link.peer);
        Verdict::Kept
    }

    /// The current connection with a peer.
    pub(crate) fn standing(&self, id: NodeId, class: Class) -> Option<Arc<Link>> {
        self.peers.get(&id)?.live(class).cloned()
    }

    /// Stops using a connection. The next caller that needs a connection dials the peer.
    pub(crate) fn give_up(&mut self, link: &Arc<Link>) {
        let Some(peer) = self.peers.get_mut(&link.peer) else {
            return;
        };
        let links = peer.links_of(link.class);
        if let Some(link) = links.live.take_if(|live| Arc::ptr_eq(live, link)) {
            links.retire(link);
        }
    }

    /// Removes a connection that has ended.
    pub(crate) fn remove(&mut self, link: &Arc<Link>) {
        let Some(peer) = self.peers.get_mut(&link.peer) else {
            return;
        };
        self.uplink_bytes += if peer.is_distant {
            link.wire_bytes()
        } else {
            0
        };
        let links = peer.links_of(link.class);
        links.live.take_if(|live| Arc::ptr_eq(live, link));
        links.retired.retain(|old| !Arc::ptr_eq(old, link));
        links.changed.notify_waiters();
        self.unannounced.insert(link.peer);
    }

    /// Takes the next change of a peer's control connection to report to the agent: the peer, and its connection if
    /// there is one.
    pub(crate) fn next_announcement(&mut self) -> Option<(NodeId, Option<Arc<Link>>)> {
        while let Some(id) = self.unannounced.pop_first() {
            let Some(peer) = self.peers.get_mut(&id) else {
                continue;
            };
            let link = peer.live(Class::Control).cloned();
            let seen_at = link.as_ref().map(|link| link.hello.seen_at);
            if peer.announced != seen_at {
                peer.announced = seen_at;
                return Some((id, link));
            }
        }
        None
    }

    pub(crate) fn links(&self) -> impl Iterator<Item = &Arc<Link>> {
        self.peers.values().flat_map(PeerState::links)
    }
}

#[cfg(test)]
mod tests {
    use shoal_membership::ClusterId;

    use super::*;

    #[test]
    fn the_numbers_of_addresses_and_peers_are_limited() {
        let mut peers = Peers::new(TrustSet::empty(ClusterId::from_bytes([0; 16])));
        let address = |port| SocketAddr::from(([127, 0, 0, 1], port));
        for number in 0..20_000_u128 {
            let id = NodeId::from_bytes(number.to_be_bytes());
            peers.set_addresses(id, (1..20).map(address).collect());
        }
        assert_eq!(peers.peers.len(), MAX_PEERS);
        let first = peers.peers.values().next().unwrap();
        assert_eq!(first.dial_addresses().len(), MAX_ADDRESSES);
    }
}
