//! What the voters have said about one lease that this node wants or has, and what follows from that.

use std::{collections::BTreeMap, time::Duration};

use shoal_membership::NodeId;

use super::{
    DataLease, length,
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
    /// `None`: it is no lease of data.
    pub(super) data: Option<DataLease>,
    /// Since when most voters know that this node is the data's home. Only later renewals have a grace.
    pub(super) known_since: Option<Duration>,
    /// Until this time, tasks may run by the grace, also if the lease is no longer held.
    pub(super) grace_until: Duration,
    /// The latest such time for the task of an earlier run of the agent.
    pub(super) earlier_grace_until: Duration,
    /// When it was found to have ended, if it keeps its number. Answers to earlier statements don't count.
    pub(super) lapsed_at: Option<Duration>,
}

impl Lease {
    /// Starts a new attempt, with a new number.
    pub(super) fn begin(&mut self, highest: &mut u64) {
        *highest = highest.saturating_add(1);
        self.number = *highest;
        self.lapsed_at = None;
        self.drop_votes();
    }

    /// Asks for the same number again, after the lease has ended.
    pub(super) fn resume(&mut self, now: Duration) {
        self.lapsed_at = Some(now);
        self.drop_votes();
    }

    fn drop_votes(&mut self) {
        self.is_held = false;
        self.until = Duration::ZERO;
        self.votes.clear();
        self.rival_until = Duration::ZERO;
    }

    pub(super) fn is_valid(&self, now: Duration) -> bool {
        self.is_held && now < self.until
    }

    /// Whether some voters grant the lease to this node, and others to another node that still asks for it. No vote may
    /// be given back during a grace.
    pub(super) fn is_split(&self, now: Duration) -> bool {
        let has_votes = self.votes.values().any(|vote| vote.until().is_some());
        !self.is_held
            && has_votes
            && now < self.rival_until
            && now >= self.grace_until.max(self.earlier_grace_until)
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
            let asked_at = until.saturating_sub(length::that_counts(voters.length));
            if let Some(data) = self.data
                && self.known_since.is_some_and(|since| asked_at >= since)
            {
                self.grace_until = self.grace_until.max(until + data.that_counts(voters));
            }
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
