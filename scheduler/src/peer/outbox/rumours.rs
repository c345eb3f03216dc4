//! Sends news to a few random peers. Each peer forwards news only once ("infect and die"). Anti-entropy delivers
//! what gets lost.

use std::collections::BTreeMap;
use std::sync::Arc;

use rand::{RngExt, seq::SliceRandom};
use shoal_membership::NodeId;

use super::Outbox;
use crate::peer::Knowledge;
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
    /// For each write, the zone to which it belongs.
    zones: Vec<Option<String>>,
    bytes: usize,
    /// The peer that sent this node the news. It does not get the news back.
    pub(crate) heard_from: Option<NodeId>,
    /// The same, but also if the news came with a sync.
    pub(crate) source: Option<NodeId>,
}

impl Rumours {
    pub(crate) fn tell_write(&mut self, signed: Arc<Signed>) {
        let bytes = signed.to_bytes();
        if self.fits(bytes.len()) {
            self.news.writes.push(bytes);
            self.zones.push(signed.write.key.zone().map(str::to_owned));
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
    pub(crate) fn flush_rumours(&mut self, known: &Knowledge) {
        let rumours = std::mem::take(&mut self.rumours);
        if rumours.news.writes.is_empty() && rumours.news.records.is_empty() {
            return;
        }
        let bytes = seal_message(&rumours.news);
        for to in some_peers(&known.nodes, self, rumours.heard_from) {
            self.effects.push_back(Effect::Rumour {
                to,
                bytes: bytes.clone(),
            });
        }
        self.tell_other_zones(known, &rumours);
    }

    /// Sends news over one link to each zone. It crosses an uplink once: a neighbour has told the hub its own news itself.
    fn tell_other_zones(&mut self, known: &Knowledge, rumours: &Rumours) {
        let (desired, nodes) = (&known.desired, &known.nodes);
        let mut links = Vec::from_iter(&nodes.uplinks.links);
        links.sort_by_key(|(_, link)| link.expires_at);
        let source_zone = rumours
            .source
            .and_then(|source| nodes.uplinks.links.get(&source))
            .map(|link| &link.zone);
        let is_from_neighbour = rumours
            .source
            .is_some_and(|source| !nodes.presence.is_distant(&source));
        for (zone, to) in
            BTreeMap::from_iter(links.into_iter().map(|(node, link)| (&link.zone, *node)))
        {
            let has_heard = Some(zone) == source_zone
                || (is_from_neighbour && nodes.uplinks.hubs.first() == Some(&to));
            let scope = desired.scope_with(&to);
            let is_needed = |zone: &str| scope.is_none_or(|branch| branch == zone);
            let writes = rumours.news.writes.iter().zip(&rumours.zones);
            let writes =
                writes.filter(|(_, zone)| !has_heard && zone.as_deref().is_none_or(is_needed));
            let records = rumours.news.records.iter().filter(|record| {
                (!has_heard || record.node == nodes.me())
                    && (!record.topic.is_of_zone()
                        || is_needed(desired.catalog.zone_of(&record.node)))
            });
            let news = Rumour {
                writes: writes.map(|(write, _)| write.clone()).collect(),
                records: records.cloned().collect(),
            };
            if !(news.writes.is_empty() && news.records.is_empty()) {
                self.effects.push_back(Effect::Rumour {
                    to,
                    bytes: seal_message(&news),
                });
            }
        }
    }
}

/// Random living peers except `but`. [`fanout`] gives their number.
fn some_peers(nodes: &Nodes, out: &mut Outbox, but: Option<NodeId>) -> Vec<NodeId> {
    let mut peers: Vec<NodeId> = nodes
        .living_here
        .iter()
        .filter(|node| Some(*node) != but && !nodes.relays.detours.contains_key(node))
        .collect();
    peers.shuffle(&mut out.rng);
    let rest = peers.split_off(fanout(peers.len()).min(peers.len()));
    // The clients of a relay may hear nobody else.
    peers.extend(
        rest.into_iter()
            .filter(|node| nodes.relays.clients.contains_key(node)),
    );
    peers
}

/// A random living peer.
pub(crate) fn any_peer(nodes: &Nodes, out: &mut Outbox) -> Option<NodeId> {
    let number = nodes.living_here.len();
    (number > 0)
        .then(|| out.rng.random_range(0..number))
        .and_then(|place| {
            (place..number)
                .chain(0..place)
                .filter_map(|place| nodes.living_here.get(place))
                .find(|node| nodes.is_near(node))
        })
}
