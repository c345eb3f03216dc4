//! Lets two nodes agree on whether one of them is a member.
//!
//! An admission is a signed write, so any node can present it. If a member doesn't know a node, the node shows
//! its own admission and those that it depends on, up to the founder's, which the cluster's id certifies.
//! Otherwise the node could never connect, since it can't send rumours to members that refuse it.
//!
//! A removal is a signed write too. If a member refuses a node as removed, it sends the removal with everything
//! that it depends on. The node stops only if it accepts this proof. So no member can stop another one by a false
//! claim.

use std::collections::BTreeSet;

use shoal_membership::NodeId;

use crate::{
    gossip::{Appeal, Dot, digest_of, seal_message},
    marks::mark,
    peer::{Effect, Outbox, knowledge::Desired},
    registry::{Key, Signed, SignedBytes, WriteId, kind},
};

/// The maximum number of admissions that a node sends or checks. If there are more, the oldest are left out, since most
/// members know them.
pub(crate) const VOUCHERS_MAX: usize = 64;
/// The maximum number of writes in a proof of removal.
pub(crate) const PROOF_MAX: usize = 256;
/// The maximum number of writes that a node asks a member about. They take about 30 kB.
const HELD_MAX: usize = 1_000;

/// The state of a node that other members refuse.
#[derive(Debug, Default)]
pub(crate) struct Vouching {
    /// The writes that this node refused in the last proof of removal.
    pub(crate) refused: Vec<WriteId>,
    /// The writes that this node asked about last.
    asked: BTreeSet<Dot>,
    /// The writes that the sender of the proof lacks or may have to drop. `None`: this node has received no valid
    /// proof.
    pub(crate) lacking: Option<BTreeSet<Dot>>,
}

impl Vouching {
    /// Handles the refusal of a connection: sends the member this node's admission and those that it depends on. Also
    /// asks which orders the member lacks, in case this node was removed.
    pub(crate) fn turned_away(&mut self, desired: &Desired, out: &mut Outbox, by: NodeId) {
        if desired.was_removed || desired.catalog.member(&by).is_none() {
            return;
        }
        let me = desired.me();
        let mut held = user_orders(desired);
        held.sort_by_key(|signed| signed.write.author.node != me);
        held.truncate(HELD_MAX);
        let held: Vec<Dot> = held.iter().map(|signed| Dot::of(&signed.write)).collect();
        self.asked = held.iter().copied().collect();
        mark!(
            "admitter-was-promoted",
            desired.catalog.member(&me).is_some_and(|one| !writes_about(
                desired,
                kind::PROMOTION,
                one.admitted_by
            )
            .is_empty())
        );
        let appeal = Appeal {
            admissions: with_support(desired, admissions_of(desired, me), VOUCHERS_MAX),
            refused: self.refused.clone(),
            held,
        };
        let bytes = seal_message(&appeal);
        out.effects.push_back(Effect::Vouch { to: by, bytes });
    }

    /// Orders of users that, as far as this node knows, no other node has. Needed when this node was removed.
    pub(crate) fn only_held_here(&self, desired: &Desired) -> Vec<std::sync::Arc<Signed>> {
        let mut writes = user_orders(desired);
        let (me, trust) = (desired.me(), desired.registry.trust());
        let Vouching { asked, lacking, .. } = &self;
        writes.retain(|signed| {
            let dot = Dot::of(&signed.write);
            match lacking {
                Some(lacking) if asked.contains(&dot) => lacking.contains(&dot),
                _ => signed.write.author.node == me && !trust.is_endorsed(signed),
            }
        });
        writes
    }
}

/// The orders of users that this node holds.
fn user_orders(desired: &Desired) -> Vec<std::sync::Arc<Signed>> {
    let entries = desired.registry.entries().filter(|(key, _)| is_order(key));
    entries.filter_map(|(_, entry)| entry.winner()).collect()
}

/// Whether an entry holds an order of a user, or data that must not be lost with a node.
fn is_order(key: &Key) -> bool {
    matches!(
        key.kind.as_str(),
        kind::SERVICE
            | kind::NODE
            | kind::NETWORK
            | kind::TOKEN
            | kind::VOLUME_HOME
            | kind::ZONE_DATA
            | kind::SECRET
            | kind::CONFIG
            | kind::CONTENTS
            | kind::SEALED
            | kind::JOB
            | kind::CLUSTER
            | kind::QUOTA
    )
}

fn admissions_of(desired: &Desired, node: NodeId) -> Vec<std::sync::Arc<Signed>> {
    let key = Key::system(kind::MEMBER, node.to_string());
    let entry = desired.registry.entry(&key);
    entry.map(|entry| entry.siblings()).unwrap_or_default()
}

/// The removal of a node, with all that it depends on.
pub(crate) fn proof_of_removal(desired: &Desired, node: NodeId) -> Vec<SignedBytes> {
    with_support(
        desired,
        writes_about(desired, kind::REVOCATION, node),
        PROOF_MAX,
    )
}

/// These writes, with the endorsements, admissions and promotions that they depend on, at most `limit` in all. The other
/// node may have heard that a signer was demoted, but not that it is a manager again.
pub(super) fn with_support(
    desired: &Desired,
    mut next: Vec<std::sync::Arc<Signed>>,
    limit: usize,
) -> Vec<SignedBytes> {
    // Most proofs don't need the promotions, so these are the first to be left out of a long proof.
    let (mut promotions, mut signers) = (Vec::new(), BTreeSet::new());
    let (mut shown, mut seen) = (Vec::new(), BTreeSet::new());
    while shown.len() < limit
        && let Some(signed) = next.pop().or_else(|| promotions.pop())
    {
        if !seen.insert(signed.hash) {
            continue;
        }
        next.extend(desired.registry.endorsements_of(&signed));
        for other in signed.write.rests_on() {
            next.extend(admissions_of(desired, other));
            if signers.insert(other) {
                promotions.extend(writes_about(desired, kind::PROMOTION, other));
            }
        }
        shown.push(signed.to_bytes());
    }
    shown
}

/// The removals or promotions of a node. Their names begin with its id.
fn writes_about(desired: &Desired, kind: &str, node: NodeId) -> Vec<std::sync::Arc<Signed>> {
    let of_node = format!("{node}.");
    let entries = desired.registry.of_kind("system", kind);
    let entries = entries.filter(|(key, _, _)| key.name.starts_with(&of_node));
    entries.flat_map(|(_, entry, _)| entry.siblings()).collect()
}

/// Those of the given writes that this node lacks or may have to drop. A write that a newer one has replaced does not
/// count as lacking.
pub(crate) fn lacking(desired: &Desired, mut held: Vec<Dot>) -> Vec<Dot> {
    held.truncate(HELD_MAX);
    held.retain(|dot| {
        let key = desired.registry.key_of_digest(dot.key);
        let entry = key.and_then(|key| desired.registry.entry(key));
        let mut siblings = entry.map(|entry| entry.siblings()).unwrap_or_default();
        siblings.retain(|signed| !may_be_dropped(desired, signed));
        let mut known = siblings.iter().flat_map(|signed| &signed.write.clock);
        !known.any(|(actor, count)| digest_of(actor) == dot.author && *count >= dot.count)
    });
    held
}

/// Whether this node may have to drop an order that it holds. The other members refuse orders of removed and demoted
/// nodes, unless a manager endorses them. A demoted node can't endorse an order, so it drops what the others refuse.
fn may_be_dropped(desired: &Desired, signed: &Signed) -> bool {
    let (trust, author) = (desired.registry.trust(), &signed.write.author.node);
    let has_no_say = trust.is_revoked(author) || trust.is_demoted(author);
    desired.is_demoted() && has_no_say && !trust.is_endorsed(signed)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{
        peer::samples::{at, demote, knowledge, put, secret},
        registry::endorse,
    };

    #[test]
    fn a_removed_node_saves_the_orders_that_the_others_lack() {
        let (mut known, mut out) = knowledge(1, &[1, 2], at(0, 0));
        put(
            &mut known,
            Key::of(kind::SERVICE, "web"),
            Some(b"{}".to_vec()),
        );
        let mut vouching = Vouching::default();
        assert_eq!(
            vouching.only_held_here(&known.desired).len(),
            1,
            "no node was asked"
        );
        vouching.turned_away(&known.desired, &mut out, secret(2).node_id());
        vouching.lacking = Some(BTreeSet::new());
        assert_eq!(vouching.only_held_here(&known.desired).len(), 0);
        vouching.lacking = Some(vouching.asked.clone());
        assert_eq!(vouching.only_held_here(&known.desired).len(), 1);
    }

    #[test]
    fn a_removed_node_believes_a_manager_even_if_it_has_not_heard_of_the_promotion() {
        let [mut manager, mut removed, mut third] =
            [1, 2, 3].map(|number| knowledge(number, &[1, 2, 3], at(0, 0)).0);
        demote(&mut manager, third.me());
        let known_to_all = manager.desired.admissions();
        removed.desired.registry.receive(known_to_all);

        // Two managers remove and demote each other. The removed one does not hear of the promotion of the third.
        demote(&mut removed, manager.me());
        let removal = format!("{}.{}", removed.me(), manager.me());
        let removal = Key::system(kind::REVOCATION, removal);
        put(&mut manager, removal.clone(), Some(b"{}".to_vec()));
        for (key, payload) in manager.desired.registry.promotions_of(third.me()) {
            put(&mut manager, key, Some(payload));
        }
        let mut is_convinced_by = |proof: Vec<SignedBytes>| {
            let (me, registry) = (removed.me(), &mut removed.desired.registry);
            registry.receive(proof);
            registry.trust().is_revoked(&me)
        };
        let node = secret(2).node_id();
        let proof = proof_of_removal(&manager.desired, node);
        assert!(!is_convinced_by(proof), "the removed node has demoted it");

        third.desired.registry.receive(manager.desired.admissions());
        let hash = manager.desired.registry.read(&removal).unwrap().hash;
        let (key, hashes) = endorse(third.me(), &BTreeSet::from([hash])).remove(0);
        put(&mut third, key, Some(hashes));
        assert!(is_convinced_by(proof_of_removal(&third.desired, node)));
    }

    #[test]
    fn a_demoted_node_counts_a_removed_nodes_order_as_lacking_until_a_manager_endorses_it() {
        let [mut manager, mut removed, mut worker] =
            [1, 2, 3].map(|number| knowledge(number, &[1, 2, 3], at(0, 0)).0);
        let web = Key::of(kind::SERVICE, "web");
        put(&mut removed, web.clone(), Some(b"{}".to_vec()));
        let order = removed.desired.registry.read(&web).unwrap();
        worker.desired.registry.receive(vec![order.to_bytes()]);

        let removal = format!("{}.{}", removed.me(), manager.me());
        let removal = Key::system(kind::REVOCATION, removal);
        let (demotion, nothing) = manager.desired.registry.demotion_of(worker.me(), 7);
        let named = BTreeSet::from([order.hash]);
        let (endorsement, hashes) = endorse(manager.me(), &named).remove(0);
        let mut lacking_after = |key: Key, payload: Vec<u8>| {
            let registry = &mut manager.desired.registry;
            let signed = registry.prepare(key, Some(payload), Duration::ZERO);
            worker.desired.registry.receive(vec![signed.to_bytes()]);
            lacking(&worker.desired, vec![Dot::of(&order.write)]).len()
        };
        assert_eq!(
            lacking_after(removal, b"{}".to_vec()),
            0,
            "the node is still a manager, so it can endorse the order"
        );
        assert_eq!(lacking_after(demotion, nothing), 1);
        assert_eq!(lacking_after(endorsement, hashes), 0);
    }
}
