//! Purges tombstones. A tombstone can be dropped once all nodes on the roster have held it at the same time.
//!
//! Writes that were removed stay removed, even if an old disk brings them back: see `registry/outdated.rs`.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    sync::Arc,
    time::Duration,
};

use shoal_membership::{
    NodeId,
    bugs::{self, PlantedBug},
};

use crate::{
    gossip::BucketLeaves,
    payload::{PurgeRecord, json},
    peer::{
        Knowledge, Outbox,
        knowledge::{Desired, Nodes},
    },
    registry::{Actor, Key, Signed, kind},
};

/// How often tombstones are checked.
pub(crate) const INTERVAL: Duration = Duration::from_secs(60);
/// The maximum number of tombstones in one purge.
const PURGED_MAX: usize = 4_096;
/// The maximum number of authors whose last writes one purge names.
const LAST_DOTS_MAX: usize = 4_096;

/// The tombstones that this node wrote, and what it knows about purges of other nodes.
#[derive(Debug, Default)]
pub(crate) struct Purging {
    /// When this node first saw each tombstone (monotonic).
    known_since: BTreeMap<u128, Duration>,
    /// Tombstones that all nodes on the roster held at the same time.
    held_by_all: BTreeSet<u128>,
    roster: BTreeSet<NodeId>,
    next: Duration,
    /// The last member that lacked writes which this node holds and purges cover, with the hashes of these writes.
    lacking: Option<(NodeId, BTreeSet<u128>)>,
    /// The member to compare with next, to confirm that it lacks the same writes.
    pub(crate) ask_next: Option<NodeId>,
}

impl Purging {
    pub(crate) fn deadline(&self) -> Duration {
        self.next
    }

    pub(crate) fn begin_at(&mut self, at: Duration) {
        self.next = at;
    }

    /// Purges this node's old tombstones that all members have held.
    pub(crate) fn poll(&mut self, known: &Knowledge, out: &mut Outbox) {
        let now = known.clock.now.monotonic;
        self.note_agreement(&known.desired, &known.nodes);
        if self.next > now {
            return;
        }
        self.next = now.saturating_add(INTERVAL);
        let own = own_tombstones(&known.desired);
        self.known_since.retain(|hash, _| own.contains(hash));
        self.held_by_all.retain(|hash| own.contains(hash));
        for hash in own {
            self.known_since.entry(hash).or_insert(now);
        }
        let age = known.config.timing.tombstone_age;
        let is_ripe = |hash: &u128, since: Duration| {
            let is_old = now.saturating_sub(since) >= age;
            is_old && self.held_by_all.contains(hash)
        };
        let held = self.known_since.iter();
        let ripe: BTreeSet<u128> = held
            .filter(|(hash, since)| {
                is_ripe(hash, **since) || bugs::is_planted(PlantedBug::TombstoneDroppedEarly)
            })
            .take(PURGED_MAX)
            .map(|(hash, _)| *hash)
            .collect();
        // Other nodes would take the writes that wait in an operation for outdated.
        if !ripe.is_empty() && known.desired.operations().next().is_none() {
            tracing::debug!(
                count = ripe.len(),
                "purging tombstones that all members have held"
            );
            let key = Key::system(kind::PURGE, known.me().to_string());
            let record = PurgeRecord {
                last_dots: last_dots(&known.desired, &ripe),
                tombstones: ripe.iter().map(|hash| format!("{hash:032x}")).collect(),
                root: known.desired.registry.digests().root(),
            };
            out.record_fact(&known.desired, key, json(&record));
        }
    }

    /// Whether these writes may be dropped because a peer lacks them. A second living member must lack them too.
    /// Otherwise one hostile member could delete everything. If another manager is alive, one of the two must be a
    /// manager. If this node reaches only one other manager, its word is enough.
    ///
    /// Returns false if a second member still has to confirm this. Then `ask_next` may name that member.
    pub(crate) fn confirm(
        &mut self,
        desired: &Desired,
        nodes: &Nodes,
        peer: NodeId,
        purges: &[Arc<Signed>],
        outdated: &[Arc<Signed>],
    ) -> bool {
        let with_payload = outdated.iter().filter(|one| one.write.payload.is_some());
        let hashes: BTreeSet<u128> = with_payload.map(|signed| signed.hash).collect();
        if hashes.is_empty() {
            return true;
        }
        let (me, trust) = (desired.me(), desired.registry.trust());
        let others = nodes.presence.alive().filter(|node| *node != me);
        let others: BTreeSet<NodeId> = others.collect();
        let managers = others.iter().filter(|node| !trust.is_demoted(node));
        let mut believed: BTreeSet<NodeId> = managers.copied().collect();
        if believed.is_empty() {
            believed.clone_from(&others);
        }
        let can_be_asked = |node: &NodeId| nodes.can_ask(node);
        if believed.iter().any(can_be_asked) {
            believed.retain(can_be_asked);
        }
        // No member can feign that this node has lost a purge of its own. Members with the same old state can't confirm anything.
        let is_lost = |purge: &Arc<Signed>| {
            let held = desired.registry.entry(&purge.write.key);
            held.is_none_or(|entry| !entry.covers(purge))
                && trust
                    .key_of(&me)
                    .is_some_and(|key| purge.verify(key).is_ok())
        };
        if purges.iter().any(is_lost) && !desired.is_demoted() && believed.contains(&peer) {
            believed.retain(|node| *node == peer || !desired.agrees_with(node));
        }
        let mut after = believed.range((Bound::Excluded(peer), Bound::Unbounded));
        let next = after.next().or_else(|| believed.first()).copied();
        let lacking = self.lacking.replace((peer, hashes.clone()));
        let is_lacked = |(by, lacked): &(NodeId, BTreeSet<u128>)| {
            let is_believed = believed.contains(by) || believed.contains(&peer);
            let is_another = *by != peer && others.contains(by);
            is_believed && is_another && hashes.is_subset(lacked)
        };
        let is_alone = believed.len() == 1 && believed.contains(&peer);
        if is_alone || lacking.as_ref().is_some_and(is_lacked) {
            return true;
        }
        // If the two members disagree, wait for the next regular comparison.
        let was_asked = lacking.map(|(by, _)| by) == next;
        self.ask_next = next.filter(|_| !was_asked);
        false
    }

    /// Whether this node has a tombstone that another node may still lack.
    pub(crate) fn awaits_agreement(&self) -> bool {
        self.held_by_all.len() < self.known_since.len()
    }

    /// If all nodes on the roster have the same root digest as this node, they hold all of its tombstones. Notes this.
    fn note_agreement(&mut self, desired: &Desired, nodes: &Nodes) {
        if !self.awaits_agreement() {
            return;
        }
        let roster: BTreeSet<NodeId> = desired.catalog.roster().keys().copied().collect();
        if roster != self.roster {
            self.roster = roster;
            self.held_by_all.clear();
        }
        let (root, me) = (desired.registry.digests().root(), desired.me());
        let all_agree = self.roster.iter().all(|node| {
            *node == me
                || nodes.observed.zone_report(node).is_some_and(|report| {
                    report.root == root
                        || (desired.catalog.is_fleet()
                            && report.common_root == desired.registry.common_digest())
                })
                || desired.agrees_with(node)
        });
        if all_agree {
            let known = self.known_since.keys().copied().collect::<Vec<_>>();
            self.held_by_all.extend(known);
        }
    }
}

/// For each author, the last write that these tombstones and this node's earlier purges cover.
fn last_dots(desired: &Desired, ripe: &BTreeSet<u128>) -> Vec<(String, u64, u64)> {
    if bugs::is_planted(PlantedBug::TombstoneDroppedEarly) {
        return Vec::new();
    }
    let mut last = desired.registry.purged_up_to(&desired.me());
    let tombstones = desired.registry.tombstones();
    for signed in tombstones.filter(|signed| ripe.contains(&signed.hash)) {
        for (actor, dot) in &signed.write.clock {
            let known = last.entry(*actor).or_default();
            *known = (*known).max(*dot);
        }
    }
    let mut last: Vec<_> = last.into_iter().collect();
    if last.len() > LAST_DOTS_MAX {
        last.sort_by_key(|(actor, dot)| (std::cmp::Reverse(*dot), *actor));
        last.truncate(LAST_DOTS_MAX);
    }
    let named = last.into_iter();
    named
        .map(|(actor, dot)| (actor.node.to_string(), actor.generation, dot))
        .collect()
}

/// The writes that the purges cover and this node holds, but the peer lacks. `given`: the writes that the peer
/// sent.
pub(crate) fn outdated(
    desired: &Desired,
    purges: &[Arc<Signed>],
    given: &[Arc<Signed>],
    theirs: &[BucketLeaves],
) -> Vec<Arc<Signed>> {
    let trust = desired.registry.trust();
    let mut last: BTreeMap<Actor, u64> = BTreeMap::new();
    for signed in purges {
        if trust.is_revoked(&signed.write.author.node) {
            continue;
        }
        for (actor, dot) in read_purge(signed).iter().flat_map(last_dots_of) {
            let known = last.entry(actor).or_default();
            *known = (*known).max(dot);
        }
    }
    desired.registry.outdated(&last, given, theirs)
}

fn own_tombstones(desired: &Desired) -> BTreeSet<u128> {
    let me = desired.me();
    desired
        .registry
        .tombstones()
        .filter(|signed| signed.write.author.node == me && signed.write.note.is_none())
        .map(|signed| signed.hash)
        .collect()
}

pub(crate) fn read_purge(signed: &Signed) -> Option<PurgeRecord> {
    serde_json::from_slice(signed.write.payload.as_ref()?).ok()
}

pub(crate) fn last_dots_of(record: &PurgeRecord) -> Vec<(Actor, u64)> {
    let named = record.last_dots.iter().take(LAST_DOTS_MAX);
    let named = named.filter_map(|(node, generation, dot)| {
        let (node, generation) = (node.parse().ok()?, *generation);
        Some((Actor { node, generation }, *dot))
    });
    named.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::samples::{at, knowledge, meet, put, secret};

    #[test]
    fn a_tombstone_is_purged_once_all_members_have_held_it_and_it_is_old() {
        let (mut known, mut out) = knowledge(1, &[1, 2], at(0, 0));
        put(&mut known, Key::of(kind::SERVICE, "web"), None);
        let mut purging = Purging::default();
        let mut purges_after = |known: &mut Knowledge, minutes: u64| {
            known.clock.now = at(minutes * 60, 0);
            purging.poll(known, &mut out);
            out.orders.waiting()
        };
        assert_eq!(purges_after(&mut known, 0), 0);
        assert_eq!(purges_after(&mut known, 90), 0, "one member may lack it");
        let agrees = known.nodes.heartbeat(&known.desired);
        known.desired.heard.insert(secret(2).node_id(), agrees);
        assert_eq!(purges_after(&mut known, 91), 1);
    }

    #[test]
    fn one_member_alone_can_not_make_this_node_drop_a_write() {
        let (mut known, _) = knowledge(1, &[1, 2, 3], at(0, 0));
        let (liar, other) = (meet(&mut known, 2), meet(&mut known, 3));
        let key = Key::of(kind::SERVICE, "web");
        put(&mut known, key.clone(), Some(b"{}".to_vec()));
        let outdated = known.desired.registry.entry(&key).unwrap().siblings();
        let mut purging = Purging::default();
        assert!(!purging.confirm(&known.desired, &known.nodes, liar, &[], &outdated));
        assert_eq!(purging.ask_next.take(), Some(other));
        assert!(
            !purging.confirm(&known.desired, &known.nodes, liar, &[], &outdated),
            "it repeats its lie"
        );
        assert!(purging.confirm(&known.desired, &known.nodes, other, &[], &outdated));
    }

    #[test]
    fn one_member_is_enough_only_with_a_purge_that_this_node_has_signed_and_lost() {
        let [mut earlier, mut known] = [(); 2].map(|()| knowledge(1, &[1, 2, 3], at(0, 0)).0);
        let key = Key::system(kind::PURGE, known.me().to_string());
        put(&mut earlier, key.clone(), Some(b"{}".to_vec()));
        let purge = earlier.desired.registry.read(&key).unwrap();
        let mut forged = Signed::clone(&purge);
        forged.write.payload = Some(b"{ }".to_vec());
        let is_enough = |known: &mut Knowledge, purge: Arc<Signed>| {
            let (peer, other, given) = (meet(known, 2), meet(known, 3), [purge]);
            let agrees = known.nodes.heartbeat(&known.desired);
            known.desired.heard.insert(other, agrees);
            Purging::default().confirm(&known.desired, &known.nodes, peer, &given, &given)
        };
        assert!(!is_enough(&mut known, Arc::new(forged)));
        assert!(!is_enough(&mut earlier, purge.clone()));
        assert!(is_enough(&mut known, purge));
    }

    #[test]
    fn a_worker_can_confirm_what_a_manager_says_but_not_what_another_worker_says() {
        let (mut known, _) = knowledge(1, &[1, 2, 3, 4, 5], at(0, 0));
        let [manager, worker, other, _] = [2, 3, 4, 5].map(|node| meet(&mut known, node));
        for node in [worker, other] {
            let (key, payload) = known.desired.registry.demotion_of(node, 1);
            put(&mut known, key, Some(payload));
        }
        let key = Key::of(kind::SERVICE, "web");
        put(&mut known, key.clone(), Some(b"{}".to_vec()));
        let outdated = known.desired.registry.entry(&key).unwrap().siblings();
        let mut purging = Purging::default();
        assert!(!purging.confirm(&known.desired, &known.nodes, worker, &[], &outdated));
        assert!(!purging.confirm(&known.desired, &known.nodes, other, &[], &outdated));
        assert!(purging.confirm(&known.desired, &known.nodes, manager, &[], &outdated));
        assert!(purging.confirm(&known.desired, &known.nodes, worker, &[], &outdated));
    }
}
