//! Who votes if only two machines may. Neither can tell the other's death from a cut cable, so no service can fail over.
//! But each can go on with what it runs: the votes are on the machines that have leases.

use std::time::Duration;

use shoal_membership::{
    NodeId,
    bugs::{self, PlantedBug},
};

use super::Leases;
use crate::{
    lease::{Request, VoterId, Voters},
    peer::Knowledge,
};

/// The level of features with which a node's program renews a lease with its own vote.
const LEVEL: u32 = 4;

impl Leases {
    /// The other one of the two machines, if both are up and can vote.
    pub(super) fn partner(&self, known: &Knowledge) -> Option<VoterId> {
        let both: [NodeId; 2] = self.scope.candidates(known).try_into().ok()?;
        let other = both[1 - both.iter().position(|node| *node == known.me())?];
        let is_fit = |node: &NodeId| {
            known.is_eligible(node) && !known.nodes.data_of(&known.clock, node).has_bad_disk
        };
        let is_able = known.nodes.presence.is_alive(&other)
            && !known
                .desired
                .catalog
                .member(&other)?
                .facts
                .lacks_level(LEVEL);
        self.scope.voter_id(known, &other).filter(|_| {
            is_able && both.iter().all(is_fit) && !bugs::is_planted(PlantedBug::SpareVotesAlone)
        })
    }

    /// Those of the two that have leases, or wait for their first one. `None`: the usual choice applies.
    pub(super) fn voters_of_pair(
        &self,
        known: &Knowledge,
        voters: &Voters,
    ) -> Option<Vec<VoterId>> {
        let (now, partner) = (known.clock.now.boot, self.partner(known)?);
        let mut holders = self.voter.holders(now).unwrap_or_default();
        holders.extend(self.is_partner_waiting(voters, now).then_some(partner.node));
        let mut members = vec![self.voter.id(), partner];
        members.retain(|voter| holders.contains(&voter.node));
        members.sort_unstable();
        Some(members).filter(|members| !members.is_empty())
    }

    fn is_partner_waiting(&self, voters: &Voters, now: Duration) -> bool {
        self.partner_asked_at
            .is_some_and(|at| now < at + voters.length)
    }

    /// Whether a request for the very first lease has to wait until the asker has the vote. That takes a moment now, but
    /// the length of a lease once there is one.
    pub(super) fn defers_first_lease(
        &mut self,
        known: &Knowledge,
        from: NodeId,
        request: &Request,
    ) -> bool {
        let (now, alone) = (known.clock.now.boot, [self.voter.id()]);
        let was_alone = |voters: &&Voters| {
            *voters
                .before
                .as_ref()
                .map_or(&voters.members, |before| &before.members)
                == alone
        };
        let (Some(voters), Request::Leases(statement)) =
            (self.holder.voters().filter(was_alone), request)
        else {
            return false;
        };
        if statement.wanted.is_empty()
            || self
                .partner(known)
                .is_none_or(|partner| partner.node != from)
        {
            return false;
        }
        self.voting.look_now(now);
        if self
            .voter
            .holders(now)
            .is_some_and(|holders| !holders.is_empty())
        {
            self.partner_asked_at = None;
            return false;
        }
        self.partner_asked_at.get_or_insert(now);
        self.is_partner_waiting(voters, now)
    }

    /// Whether this is one of two voters, and the other one is down. Then it could not get a lease back that it gave up,
    /// for example while a task restarts.
    pub(super) fn is_left_alone(&self, known: &Knowledge) -> bool {
        self.holder.voters().is_some_and(|voters| {
            let is_missing = |voter: &VoterId| {
                voter.node != known.me() && !known.nodes.presence.is_alive(&voter.node)
            };
            voters.members.len() == 2
                && voters.members.contains(&self.voter.id())
                && voters.members.iter().any(is_missing)
        })
    }
}
