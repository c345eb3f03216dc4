//! Which nodes may own slots, draw running slots, and vote on leases.

use std::time::Duration;

use shoal_membership::{NodeId, codec};

use super::Knowledge;
use crate::{
    lease::VoterId,
    observed::{Phase, Status, Topic},
    view::NodeStatus,
};

impl Knowledge {
    /// Whether a node on the roster may own slots: it is not known to be down, and is not leaving.
    pub(crate) fn is_eligible(&self, node: &NodeId) -> bool {
        let phase = self.nodes.phase_of(&self.clock, node);
        if *node == self.me() {
            return !self.life.is_leaving();
        }
        let status = self
            .nodes
            .presence
            .status(node, phase, self.clock.now.monotonic);
        status != NodeStatus::Down && phase != Phase::Leaving
    }

    /// What is wrong with a node's container engine or disk, for users.
    pub(crate) fn sickness_of(&self, node: &NodeId) -> Option<String> {
        let reported =
            Some(self.nodes.data_of(&self.clock, node).sickness).filter(|words| !words.is_empty());
        let member = self.desired.catalog.member(node);
        reported.or_else(|| member?.facts.engine_sickness())
    }

    /// Since when this node has been in contact with most voters, without a break (monotonic). `None`: it is not now.
    pub(crate) fn majority_since(&self, is_of_zone: bool) -> Option<Duration> {
        let voters = self.leased.voters_of(is_of_zone)?;
        let presence = &self.nodes.presence;
        let met_at = |voter: &VoterId| match voter.node == self.me() {
            true => Some(
                self.life
                    .boot_ends
                    .saturating_sub(self.config.timing.boot_grace),
            ),
            false => presence
                .changed_at(&voter.node)
                .filter(|_| presence.is_alive(&voter.node)),
        };
        let times = voters.all().into_iter().filter_map(|voter| met_at(&voter));
        times
            .filter(|time| voters.has_majority(|voter| met_at(voter).is_some_and(|at| at <= *time)))
            .min()
    }

    /// The name of a node as a voter for leases, as the node last reported it. `None`: it can't vote, or this node has
    /// not heard from it.
    pub(crate) fn voter_id(&self, node: &NodeId) -> Option<VoterId> {
        let store = match *node == self.me() {
            true => self.leased.store,
            false => {
                let record = self.nodes.observed.get(node, Topic::STATUS)?;
                codec::decode::<Status>(&record.body).ok()?.voter
            }
        };
        (store != 0).then_some(VoterId { node: *node, store })
    }

    /// Whether a voter is up, and its promises are still on its disk.
    pub(crate) fn can_vote(&self, voter: &VoterId) -> bool {
        let is_up = voter.node == self.me() || self.nodes.presence.is_alive(&voter.node);
        is_up && self.voter_id(&voter.node) == Some(*voter)
    }

    /// Whether the node of a voter is up, but votes under another name, because its promises were lost.
    pub(crate) fn has_new_store(&self, voter: &VoterId) -> bool {
        let is_up = voter.node == self.me() || self.nodes.presence.is_alive(&voter.node);
        is_up && self.voter_id(&voter.node).is_some_and(|id| id != *voter)
    }

    /// Whether a node draws its share of the running slots.
    pub(crate) fn draws(&self, node: &NodeId) -> bool {
        match *node == self.me() {
            true => self.placing.is_drawing,
            false => self.nodes.reported_status(&self.clock, node).draws,
        }
    }

    /// When a node begins to draw its share of the running slots (wall time since 1970). 0: it doesn't wait for that.
    pub(crate) fn draws_at(&self, node: &NodeId) -> Duration {
        if *node != self.me() {
            return self.nodes.reported_status(&self.clock, node).draws_at;
        }
        let now = self.clock.now;
        let wait = self.placing.draws_since;
        let wait = wait.and_then(|at| at.checked_sub(now.monotonic));
        wait.filter(|wait| !wait.is_zero())
            .map_or(Duration::ZERO, |wait| now.wall.saturating_add(wait))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        observed::Record,
        peer::samples::{at, knowledge, meet, secret},
    };

    #[test]
    fn a_member_may_own_slots_unless_it_is_down_or_has_said_that_it_leaves() {
        let (mut known, _) = knowledge(1, &[1, 2], at(0, 0));
        let other = meet(&mut known, 2);
        assert!(known.is_eligible(&other));
        let status = Status {
            phase: Phase::Leaving,
            ..Status::default()
        };
        let (cluster, body) = (known.desired.registry.cluster(), codec::encode(&status));
        let record = Record::sign(&secret(2), &cluster, Topic::STATUS, (1, 1), body);
        known.nodes.observed.apply(record);
        assert!(!known.is_eligible(&other));
        // It starts again. Its last report counts for five seconds. By then, a new one should have arrived.
        known.nodes.presence.up(other, 2, Duration::ZERO);
        assert!(!known.is_eligible(&other));
        known.clock.now = at(5, 5);
        assert!(known.is_eligible(&other));
        known.nodes.presence.down(other, known.clock.now.monotonic);
        assert!(!known.is_eligible(&other));
    }
}
