//! What the voters have said about one lease that this node wants or has, and what follows from that.

use std::{collections::BTreeMap, time::Duration};

use shoal_membership::NodeId;

use super::{
    messages::Opinion,
    voters::{VoterId, Voters},
};

/// What a voter last said about a lease that this node wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Vote {
    /// It grants the lease until this time, by this node's clock.
    For(Duration),
    /// It does not grant the lease.
    Against(Opinion),
}

/// A lease that this node wants or has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Lease {
    pub(super) number: u64,
    pub(super) is_held: bool,
    /// While the lease is held: its end for this node.
    pub(super) until: Duration,
    pub(super) votes: BTreeMap<VoterId, Vote>,
    /// Until this time, another node seems to want the lease, too.
    pub(super) rival_until: Duration,
    /// Until this time, the node lets others try.
    pub(super) paused_until: Duration,
    /// Whether an earlier run of the agent may have had this lease, so that its task may still run here.
    pub(super) runs_here: bool,
    /// Until this time, this node's own vote for the lease of an earlier run lasts.
    pub(super) inherited_until: Duration,
}

impl Lease {
    /// Starts a new attempt, with a new number.
    pub(super) fn begin(&mut self, highest: &mut u64) {
        *highest = highest.saturating_add(1);
        self.number = *highest;
        self.is_held = false;
        self.until = Duration::ZERO;
        self.votes.clear();
        self.rival_until = Duration::ZERO;
    }

    pub(super) fn is_valid(&self, now: Duration) -> bool {
        self.is_held && now < self.until
    }

    /// Whether some voters grant the lease to this node, and others to another node that still asks for it.
    pub(super) fn is_split(&self, now: Duration) -> bool {
        let has_votes = self.votes.values().any(|vote| vote.until().is_some());
        !self.is_held && has_votes && now < self.rival_until
    }

    /// Works out whether this node has the lease, and until when: as long as enough voters grant it.
    pub(super) fn judge(&mut self, me: NodeId, voters: &Voters, now: Duration) {
        let votes = &self.votes;
        let ends = votes.values().filter_map(Vote::until);
        let lasts = |end: Duration| {
            let until = |voter: &VoterId| votes.get(voter).and_then(Vote::until);
            let is_for = |voter: &VoterId| until(voter) >= Some(end);
            let is_renewal = self.is_valid(now) || now < self.inherited_until;
            voters.has_majority(is_for) || (is_renewal && voters.may_renew(me, is_for))
        };
        let until = ends.filter(|end| lasts(*end)).max();
        let may_grant = |voter: &VoterId| !votes.get(voter).is_some_and(Vote::is_for_another);
        let is_lost = voters.votes_alone() && !voters.may_renew(me, may_grant);
        if let Some(until) = until.filter(|until| now < *until) {
            self.is_held = true;
            self.until = until.max(self.until);
        }
        // This happens only if this machine's clock has stood still, as in a virtual machine that was frozen.
        if self.is_held && is_lost {
            self.until = now;
        }
    }
}

impl Vote {
    /// The end of a granted lease.
    pub(super) const fn until(&self) -> Option<Duration> {
        match self {
            Self::For(until) => Some(*until),
            Self::Against(_) => None,
        }
    }

    const fn is_for_another(&self) -> bool {
        matches!(self, Self::Against(Opinion::Held { .. }))
    }
}
