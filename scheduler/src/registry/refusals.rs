//! What a node does about a write that it holds, and that another member refuses because the author was removed or demoted.
//!
//! A signature doesn't tell when it was made. So only the order of arrival shows a node that a write is older than its author's
//! removal. Other nodes can't know that. A manager therefore says it in a write of its own, an endorsement, and any other node
//! gives the write up. ARCHITECTURE.md shows why this makes registries equal. `peer/replication/endorsing.rs` adds the delays.

use std::{collections::BTreeSet, sync::Arc};

use shoal_membership::bugs::{self, PlantedBug};

use super::{Key, Registry, Signed, WriteId, kind};
use crate::marks::mark;

/// The member that refuses writes, as this node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refuser {
    Manager,
    /// A worker that stands between this node and all managers. It may lie.
    Relay,
    /// Any other node.
    Worker,
}

/// What to do about refused writes.
#[derive(Debug, Default)]
pub(crate) struct Remedy {
    pub(crate) endorse: Vec<Arc<Signed>>,
    pub(crate) give_up: Vec<Arc<Signed>>,
}

impl Registry {
    /// `may_endorse`: whether this node is a manager.
    pub(crate) fn remedy(&self, refused: &[WriteId], by: Refuser, may_endorse: bool) -> Remedy {
        let (me, mut remedy) = (self.author.node, Remedy::default());
        for signed in refused.iter().filter_map(|id| self.held(id)) {
            // A manager that refuses this node's promotion refuses its endorsements, too.
            let is_own_promotion = self.is_of_own_role(&signed, kind::PROMOTION)
                && by == Refuser::Manager
                && !bugs::is_planted(PlantedBug::OwnPromotionEndorsed);
            if may_endorse && !is_own_promotion {
                if signed.write.author.node != me && !self.trust.endorsers(&signed).contains(&me) {
                    remedy.endorse.push(signed);
                }
            } else if by == Refuser::Manager
                || (by == Refuser::Relay && self.is_void_order(&signed))
            {
                mark!("relay-refuses-an-order", by == Refuser::Relay);
                remedy.give_up.push(signed);
            }
        }
        // This node's demotion goes first: it may then endorse the other writes.
        let is_own_demotion = |signed: &Arc<Signed>| self.is_of_own_role(signed, kind::DEMOTION);
        if remedy.give_up.iter().any(is_own_demotion) {
            remedy.give_up.retain(is_own_demotion);
        }
        remedy
    }

    /// The orders that a member would refuse, if it lacked them.
    pub(crate) fn void_orders(&self) -> Vec<WriteId> {
        let void = self.held_where(|signed| self.is_void_order(signed));
        void.iter().map(|signed| signed.id()).collect()
    }

    /// Gives up refused writes, and what rests on them. Returns the entries that changed.
    pub fn let_go(&mut self, refused: &[WriteId]) -> BTreeSet<Key> {
        let held = Vec::from_iter(refused.iter().filter_map(|id| self.held(id)));
        let mut changed = self.drop_writes(&held);
        self.imposed.reopen(&changed);
        changed.extend(self.settle(&changed));
        changed
    }

    fn is_of_own_role(&self, signed: &Signed, kind: &str) -> bool {
        let key = &signed.write.key;
        key.kind == kind && key.name.starts_with(&self.author.node.to_string())
    }

    /// Whether this node would refuse the write because of its author. Always false for entries that change whom
    /// nodes trust. An endorsement by such an author changes nothing.
    fn is_void_order(&self, signed: &Signed) -> bool {
        let key = &signed.write.key;
        (key.kind == kind::ENDORSEMENT || !key.says_whom_to_trust())
            && self.check_author(signed).is_err()
    }
}
