//! Which nodes are members, and whose writes count.
//!
//! A demoted node accepts no orders and records no findings about others. `registry/demotion.rs` decides which nodes
//! are demoted, and which of their writes still count.

use std::sync::Arc;

use imbl::OrdMap;
use shoal_membership::{
    NodeId, PublicKey,
    bugs::{self, PlantedBug},
};

use super::Desired;
use crate::{
    observed::Record,
    peer::Config,
    registry::{Denied, Key, Signed, SignedBytes, Subject, is_order, kind, still_counts, subject},
};

impl Desired {
    /// Whether the other nodes would accept this write from this node.
    pub(crate) fn may_write(&self, key: &Key, payload: Option<&[u8]>) -> bool {
        !self.is_demoted()
            || super::zones::is_of_zone(key)
            || subject(self.me(), key, payload) == Subject::Author
    }

    /// Whether the other nodes would accept this write as a finding of this node, without any order.
    pub(crate) fn may_find(&self, key: &Key, payload: Option<&[u8]>) -> bool {
        self.may_write(key, payload)
            && !(self.registry.grants().is_locked() && is_order(key, payload))
    }

    /// Why the grants no longer allow one of these writes.
    pub(crate) fn denial_of(&self, writes: &[Arc<Signed>]) -> Option<Denied> {
        let mut writes = writes.iter();
        writes.find_map(|signed| still_counts(&signed.write, self.registry.grants()).err())
    }

    /// The name of a node for constraints. A node reports its own name. So in a locked cluster it keeps the one that it had at
    /// that time, and a node that joined later has no name if another member has the same.
    pub(crate) fn name_for_constraints<'a>(&'a self, node: &NodeId, reported: &'a str) -> &'a str {
        let Some(names) = self.registry.grants().locked_names() else {
            return reported;
        };
        let is_taken = || {
            let members = self.catalog.roster().iter().chain(self.catalog.evicted());
            let mut others = members.filter(|(id, _)| *id != node);
            others.any(|(id, other)| {
                names
                    .get(&id.to_string())
                    .unwrap_or(&other.facts.hostname)
                    .eq_ignore_ascii_case(reported)
            })
        };
        match names.get(&node.to_string()) {
            Some(name) => name,
            None if is_taken() => "",
            None => reported,
        }
    }

    /// Whether an entry has taken this node off the roster.
    pub(crate) fn is_evicted(&self) -> bool {
        self.catalog.evicted().contains_key(&self.me())
    }

    /// Whether this node is demoted, so that its orders don't count.
    pub(crate) fn is_demoted(&self) -> bool {
        self.registry.trust().is_demoted(&self.me())
    }

    /// The members whose orders count.
    pub(crate) fn promoted(&self) -> impl Iterator<Item = NodeId> + '_ {
        let trust = self.registry.trust();
        let roster = self.catalog.roster().keys().copied();
        roster.filter(move |node| !trust.is_demoted(node))
    }

    /// The entries that decide which nodes are trusted, except for endorsements.
    pub(crate) fn admissions(&self) -> Vec<SignedBytes> {
        self.registry
            .entries()
            .filter(|(key, _)| key.says_whom_to_trust() && key.kind != kind::ENDORSEMENT)
            .flat_map(|(_, entry)| entry.siblings())
            .map(|signed| signed.to_bytes())
            .collect()
    }

    /// The public keys of all nodes that were admitted and not removed.
    pub(crate) fn members(&self) -> OrdMap<NodeId, PublicKey> {
        let trust = self.registry.trust();
        let mut members = trust.ever_admitted().clone();
        for node in trust.revoked() {
            members.remove(&node);
        }
        members
    }

    /// Whether a member has signed this record.
    pub(crate) fn is_signed_by_member(&self, config: &Config, record: &Record) -> bool {
        let trust = self.registry.trust();
        let key = trust.key_of(&record.node);
        let key = key.filter(|_| !trust.is_revoked(&record.node));
        key.is_some_and(|key| {
            let cluster = self.registry.cluster();
            config.verifier.is_signed(record, &cluster, key)
                || bugs::is_planted(PlantedBug::UnsignedReportsBelieved)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::peer::samples::{at, knowledge};

    #[test]
    fn a_demoted_node_may_only_write_about_itself() {
        let (mut manager, _) = knowledge(1, &[1, 2], at(0, 0));
        let (mut known, _) = knowledge(2, &[1, 2], at(0, 0));
        let (order, facts) = (
            Key::of(kind::SERVICE, "web"),
            Key::system(kind::FACTS, known.me().to_string()),
        );
        assert!(known.desired.may_write(&order, None));
        let (key, payload) = manager.desired.registry.demotion_of(known.me(), 7);
        let demotion = manager
            .desired
            .registry
            .prepare(key, Some(payload), Duration::ZERO);
        known.desired.registry.receive(vec![demotion.to_bytes()]);
        assert!(known.desired.is_demoted());
        assert!(!known.desired.may_write(&order, None));
        assert!(known.desired.may_write(&facts, None));
    }
}
