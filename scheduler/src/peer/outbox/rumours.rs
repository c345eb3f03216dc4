//! Sends news to a few random peers. Each peer forwards news only once ("infect and die"). Anti-entropy delivers
//! what gets lost.

use std::sync::Arc;

use rand::{RngExt, seq::SliceRandom};
use shoal_membership::NodeId;

use super::Outbox;
use crate::{
    gossip::{Rumour, seal_message},
    observed::Record,
    peer::{Effect, knowledge::Nodes},
    registry::Signed,
};

/// The minimum number of peers that get a rumour. In a smaller cluster, all peers get it.
const FANOUT_MIN: usize = 3;
/// The maximum size of one rumour, in bytes. Anti-entropy delivers what does not fit.
pub(super) const RUMOUR_BYTES_MAX: usize = 512 * 1024;

/// News that is sent after the current input has been processed.
#[derive(Debug, Default)]
pub(crate) struct Rumours {
    news: Rumour,
    bytes: usize,
    /// The peer that sent this node the news. It does not get the news back.
    pub(crate) heard_from: Option<NodeId>,
}

impl Rumours {
    pub(crate) fn tell_write(&mut self, signed: Arc<Signed>) {
        let bytes = signed.to_bytes();
        if self.fits(bytes.len()) {
            self.news.writes.push(bytes);
        }
    }

    pub(crate) fn tell_record(&mut self, record: Record) {
        if self.fits(record.body.len()) {
            self.news.records.push(record);
        }
    }

    pub(crate) fn waiting(&self) -> usize {
        self.news.writes.len() + self.news.records.len()
    }

    fn fits(&mut self, size: usize) -> bool {
        let fits = self.bytes.saturating_add(size) <= RUMOUR_BYTES_MAX;
        self.bytes += if fits { size } else { 0 };
        fits
    }
}

/// The number of peers to which each node sends a rumour. It grows with the logarithm of the number of all peers, so
/// that the rumour probably reaches all nodes.
#[must_use]
pub const fn fanout(peers: usize) -> usize {
    let bits = (usize::BITS - peers.leading_zeros()) as usize;
    if bits > FANOUT_MIN { bits } else { FANOUT_MIN }
}

impl Outbox {
    /// Sends the news to a few peers.
    pub(crate) fn flush_rumours(&mut self, nodes: &Nodes) {
        let rumours = std::mem::take(&mut self.rumours);
        if rumours.news.writes.is_empty() && rumours.news.records.is_empty() {
            return;
        }
        let bytes = seal_message(&rumours.news);
        for to in some_peers(nodes, self, rumours.heard_from) {
            self.effects.push_back(Effect::Rumour {
                to,
                bytes: bytes.clone(),
            });
        }
    }
}

/// Random living peers except `but`. [`fanout`] gives their number.
fn some_peers(nodes: &Nodes, out: &mut Outbox, but: Option<NodeId>) -> Vec<NodeId> {
    let mut peers: Vec<NodeId> = nodes
        .living_members()
        .filter(|node| Some(*node) != but)
        .collect();
    peers.shuffle(&mut out.rng);
    peers.truncate(fanout(peers.len()));
    peers
}

/// A random living peer.
pub(crate) fn any_peer(nodes: &Nodes, out: &mut Outbox) -> Option<NodeId> {
    let number = nodes.living.len();
    (number > 0)
        .then(|| out.rng.random_range(0..number))
        .and_then(|place| nodes.living.get(place))
}
