//! The root digests that each peer has sent last.
//!
//! Every packet sets an entry, but entries are seldom read. In a large cluster, the map is rarely in the processor's
//! cache. So new digests are collected in a short list, and entered into the map together.

use rustc_hash::FxHashMap;
use shoal_membership::NodeId;

use crate::gossip::Heartbeat;

const RECENT_MAX: usize = 32;

/// The last root digests of each peer.
#[derive(Debug, Default)]
pub(crate) struct Heard {
    earlier: FxHashMap<NodeId, (Heartbeat, u64)>,
    /// The oldest first.
    recent: Vec<(NodeId, (Heartbeat, u64))>,
    /// Counts the digests. Each is stored with its number.
    count: u64,
}

impl Heard {
    pub(crate) fn insert(&mut self, peer: NodeId, roots: Heartbeat) {
        self.count += 1;
        self.recent.push((peer, (roots, self.count)));
        if self.recent.len() == RECENT_MAX {
            self.earlier.extend(self.recent.drain(..));
        }
    }

    pub(crate) fn get(&self, peer: &NodeId) -> Option<&Heartbeat> {
        self.numbered(peer).map(|(roots, _)| roots)
    }

    /// A mark for [`Self::is_newer`].
    pub(crate) const fn mark(&self) -> u64 {
        self.count
    }

    /// Whether a peer's digests have come after the mark.
    pub(crate) fn is_newer(&self, peer: &NodeId, mark: u64) -> bool {
        self.numbered(peer)
            .is_some_and(|(_, number)| *number > mark)
    }

    fn numbered(&self, peer: &NodeId) -> Option<&(Heartbeat, u64)> {
        let recent = self.recent.iter().rfind(|(other, _)| other == peer);
        recent
            .map(|(_, roots)| roots)
            .or_else(|| self.earlier.get(peer))
    }

    /// Keeps only the peers for which `keep` is true. Calls it once for each peer, in no particular order.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&NodeId) -> bool) {
        self.earlier.extend(self.recent.drain(..));
        self.earlier.retain(|peer, _| keep(peer));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_digests_count_until_the_peer_is_dropped() {
        let (mut heard, peer) = (Heard::default(), NodeId::from_bytes([1; 16]));
        for desired in 0..100 {
            let roots = Heartbeat {
                desired,
                observed: 0,
            };
            heard.insert(peer, roots);
            assert_eq!(heard.get(&peer), Some(&roots));
        }
        heard.retain(|_| false);
        assert_eq!(heard.get(&peer), None);
    }
}
