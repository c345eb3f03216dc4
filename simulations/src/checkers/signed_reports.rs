//! Every report that a node holds was signed by the node that it is about.
//!
//! Why: nodes start and stop tasks by these reports. A member that can forge another node's reports decides what all
//! others run.

use std::collections::{BTreeMap, BTreeSet};

use shoal_membership::{NodeId, codec};
use shoal_scheduler::observed::{Record, Topic};

use super::Checker;
use crate::World;

/// For each node and topic, the maximum number of records that are kept as a whole. There are several, because machines
/// may hold different records.
const RECENT_MAX: usize = 8;

/// The records with a valid signature, and the root of each machine's reports when it was last checked.
#[derive(Debug, Default)]
pub(super) struct SignedReports {
    /// Hashes of all records with a valid signature.
    signed: BTreeSet<[u8; 32]>,
    /// The latest of these records by their version. It takes much less time to compare records than to hash them.
    recent: BTreeMap<(NodeId, Topic), BTreeMap<(u64, u64), Record>>,
    roots: BTreeMap<usize, u64>,
}

impl Checker for SignedReports {
    fn name(&self) -> &'static str {
        "no node reports for another"
    }

    fn after_event(&mut self, world: &World, machine: usize) -> Result<(), String> {
        let Some(peer) = &world.machines[machine].peer else {
            return Ok(());
        };
        let root = peer.observed().digests().root();
        if self.roots.insert(machine, root) == Some(root) {
            return Ok(());
        }
        let (cluster, trust) = (peer.registry().cluster(), peer.registry().trust());
        // A node knows its own key, even if its admission was refused.
        let (own, own_key) = (peer.me(), world.machines[machine].secret.public());
        for record in peer.observed().records() {
            let recent = self.recent.entry((record.node, record.topic)).or_default();
            if recent.get(&record.version()) == Some(record) {
                continue;
            }
            recent.insert(record.version(), record.clone());
            if recent.len() > RECENT_MAX {
                recent.pop_first();
            }
            let hash = blake3::hash(&codec::encode(record));
            if !self.signed.insert(*hash.as_bytes()) {
                continue;
            }
            let key = match record.node == own {
                true => Some(&own_key),
                false => trust.key_of(&record.node),
            };
            if !key.is_some_and(|key| record.is_signed(&cluster, key)) {
                return Err(format!(
                    "n{} holds a report (topic {}, {:?}) about {node}, which {node} never signed",
                    machine + 1,
                    record.topic.0,
                    record.version(),
                    node = record.node
                ));
            }
        }
        Ok(())
    }
}
