//! Keeps the voters up to date: replaces those that are gone, so that another one may fail.
//!
//! Each voter looks from time to time which nodes should vote. Usually only one voter acts: the living one with the
//! lowest id. If it fails, the others follow one after another. The present voters decide about the next ones
//! (`lease/change.rs`), so a node that sees the cluster differently does no harm.

use std::{collections::BTreeMap, time::Duration};

use shoal_membership::NodeId;

use super::{Leases, scope::Scope};
use crate::{
    lease::{
        Candidate, Change, ChangeStep, Next, Reply, Standing, VoterAnswer, VoterId, Voters, choose,
        length,
    },
    peer::{
        Knowledge, Outbox,
        knowledge::{Clock, Desired, Life, leased::VotersOrder},
        replication::calls::Calls,
    },
};

/// How often a voter looks which nodes should vote.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// The same for a single voter, for a while after the members have changed.
const LOOK_EVERY_ALONE: Duration = Duration::from_millis(250);
/// How long a node must be dead, slow or back before that counts. A restart of its machine is usually shorter.
const STEADY_AFTER: Duration = Duration::from_secs(60);
/// The least such time for a new node, and while a single node votes and has granted leases. Without leases, others vote at
/// once.
const STEADY_AFTER_ALONE: Duration = Duration::from_secs(10);
/// How long a voter must want the same change before it acts.
const WISH_LASTS: Duration = Duration::from_secs(10);
/// Each further living voter waits this much longer before it acts.
const TURN: Duration = Duration::from_secs(30);
/// How long a stopping node stays at most until others can vote without it.
const STAY_MAX: Duration = Duration::from_secs(20);

/// What a voter has seen of another node.
#[derive(Clone, Copy, Debug)]
struct Watched {
    found: Standing,
    /// Since when `found` has had this value (since boot).
    since: Duration,
    /// The last finding that has lasted for long enough. Only this one counts.
    standing: Standing,
    /// Whether no finding has counted yet.
    is_new: bool,
}

/// This node's part in replacing voters. All times are times since boot.
#[derive(Debug)]
pub(super) struct Voting {
    change: Change,
    nodes: BTreeMap<NodeId, Watched>,
    /// The voters that this node wants instead, and since when.
    wish: Option<(Next, Duration)>,
    /// When this node has learned of the present voters.
    learned_at: Duration,
    leaves_since: Option<Duration>,
    /// When the members or the voters have last changed.
    changed_at: Duration,
    looks_at: Duration,
    /// When there is something to do. `None`: not before something changes.
    acts_at: Option<Duration>,
}

impl Voting {
    pub(super) fn new(change: Change) -> Self {
        Self {
            change,
            nodes: BTreeMap::new(),
            wish: None,
            learned_at: Duration::ZERO,
            leaves_since: None,
            changed_at: Duration::ZERO,
            looks_at: Duration::ZERO,
            acts_at: None,
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.acts_at
    }

    pub(super) fn voters_changed(&mut self, now: Duration) {
        (self.learned_at, self.changed_at) = (now, now);
        self.wish = None;
        self.look_now(now);
    }

    pub(super) fn look_now(&mut self, now: Duration) {
        (self.looks_at, self.acts_at) = (now, Some(now));
    }

    pub(super) fn answered(&mut self, answer: &VoterAnswer, now: Duration) {
        self.change.answered(answer, now);
        if !matches!(answer.reply, Reply::Leases { .. }) {
            self.acts_at = self.acts_at.map(|at| at.min(now));
        }
    }

    /// Updates how well a node can vote. A finding counts when it has lasted for long enough.
    fn watch(
        &mut self,
        node: NodeId,
        found: Standing,
        is_voter: bool,
        [if_new, otherwise]: [Duration; 2],
        now: Duration,
    ) -> Standing {
        let first = Watched {
            found,
            since: now,
            is_new: !is_voter,
            // This node may have just started, so the others need not be new.
            standing: match is_voter {
                true => Standing::Good,
                false => Standing::Gone,
            },
        };
        let watched = self.nodes.entry(node).or_insert(first);
        if watched.found != found {
            (watched.found, watched.since) = (found, now);
        }
        if now
            >= watched
                .since
                .saturating_add(if watched.is_new { if_new } else { otherwise })
        {
            (watched.standing, watched.is_new) = (found, false);
        }
        watched.standing
    }
}

impl Leases {
    /// Replaces voters if necessary, and helps new ones to take over.
    pub(super) fn poll_voters(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        calls: &mut Calls,
    ) {
        let now = known.clock.now.boot;
        self.note_leaving(&known.life, &known.clock);
        let is_due = self.voting.acts_at.is_some_and(|at| now >= at);
        if !is_due && known.leased.order.is_none() {
            return;
        }
        self.voting.acts_at = None;
        let Some(voters) = self.holder.voters().cloned() else {
            return;
        };
        let settled = self
            .voter
            .settled_early(now)
            .filter(|settled| settled.is_newer_than(&voters) && !self.owes_records());
        if let Some(settled) = settled.filter(|_| self.may_vote(&known.leased, &known.life)) {
            return self.announce(known, &settled);
        }
        let is_alone = voters.members.len() == 1;
        let pace = if is_alone && now < self.voting.changed_at + STEADY_AFTER_ALONE * 2 {
            LOOK_EVERY_ALONE
        } else {
            LOOK_EVERY
        };
        let turn = turn_of(known, &self.scope, &voters);
        if turn.is_some() {
            self.voting.acts_at = Some(now.saturating_add(pace));
        }
        let turn = turn.filter(|_| self.may_vote(&known.leased, &known.life));
        if turn.is_some() && now >= self.voting.looks_at {
            self.voting.looks_at = now.saturating_add(pace);
            self.look(known, &voters);
        }
        let is_turn = |since: Duration| turn.is_some_and(|turn| now >= since.saturating_add(turn));
        let lasts = match known.life.is_leaving() {
            true => Duration::ZERO,
            false if is_alone => LOOK_EVERY_ALONE * u32::from(self.partner(known).is_none()),
            false => WISH_LASTS,
        };
        let wish = self.voting.wish.as_ref();
        let wish = wish.filter(|(_, since)| is_turn(since.saturating_add(lasts)));
        let wish = wish.map(|(next, _)| next.clone());
        let next = (self.scope == Scope::Cluster)
            .then(|| known.leased.ordered_next(&voters, now))
            .flatten()
            .or(wish);
        let must_take_over = !voters.votes_alone() && is_turn(self.voting.learned_at);
        if next.is_some() || must_take_over {
            self.change_voters(known, out, calls, &voters, next.as_ref());
        }
    }

    /// Asks the present voters for a change, or the new ones to take over.
    fn change_voters(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        calls: &mut Calls,
        voters: &Voters,
        next: Option<&Next>,
    ) {
        let now = known.clock.now.boot;
        let grace = self.grace_before(known, voters);
        self.voting.change.await_grace(grace);
        while let Some(step) = self.voting.change.poll(voters, next, now) {
            match step {
                ChangeStep::Ask(inquiry) => self.ask(known, out, calls, inquiry),
                ChangeStep::Chosen(chosen) => return self.announce(known, &chosen),
            }
        }
        // Voters that can't reach each other would ask each second, for ever.
        let wish = self.voting.wish.as_ref();
        let is_fresh = wish.is_none_or(|(_, since)| now.saturating_sub(*since) < STEADY_AFTER);
        let again = self.voting.change.next_deadline(voters);
        let again = again.filter(|_| is_fresh);
        let due = [self.voting.acts_at, again].into_iter().flatten();
        self.voting.acts_at = due.min();
    }

    fn announce(&mut self, known: &mut Knowledge, chosen: &Voters) {
        let names = self.names_of(&known.desired, chosen);
        match chosen.votes_alone() {
            true => tracing::info!(%names, "the new voters for leases now vote alone"),
            false => tracing::info!(%names, "the voters for leases have chosen new voters"),
        }
        self.learn(known, chosen);
        self.spread_now(&known.clock);
    }

    /// Decides which nodes should vote.
    fn look(&mut self, known: &Knowledge, voters: &Voters) {
        let now = known.clock.now.boot;
        let mut apart = known.all_apart();
        apart.retain(|_, others| others.iter().any(|other| !known.desired.is_distant(other)));
        // Without their only voter, the others could neither grant leases nor choose a new voter.
        let must_hurry =
            voters.members.len() <= 2 && known.life.is_leaving() && has_singletons(&known.desired);
        // A node that has just booted grants nothing for the length of a lease.
        let after_boot = voters.length.clamp(STEADY_AFTER_ALONE, STEADY_AFTER);
        let nodes = self.scope.candidates(known);
        let steady_after = match voters.members.len() {
            1 if nodes.len() > 2
                && self
                    .voter
                    .holders(now)
                    .is_some_and(|holders| holders.is_empty()) =>
            {
                [Duration::ZERO, after_boot]
            }
            1 | 2 => [after_boot; 2],
            _ => [after_boot, STEADY_AFTER],
        };
        let mut candidates = Vec::new();
        for node in &nodes {
            let present = voters.members.iter().find(|voter| voter.node == *node);
            let Some(voter) = self.scope.voter_id(known, node).or(present.copied()) else {
                continue;
            };

            let answer_time = known.leased.answer_times.get(node);
            let is_slow = |time: &Duration| length::check(voters.length, *time).is_err();
            let found = if !known.is_eligible(node) {
                Standing::Gone
            } else if apart.contains_key(node) || answer_time.is_some_and(is_slow) {
                Standing::Poor
            } else {
                Standing::Good
            };
            let is_voter = present.is_some();
            let counts = self.voting.watch(*node, found, is_voter, steady_after, now);
            let standing = match must_hurry {
                true => found,
                false => counts,
            };
            candidates.push(Candidate { voter, standing });
        }
        let of_pair = self.voters_of_pair(known, voters);
        let members = of_pair
            .clone()
            .unwrap_or_else(|| choose(&voters.members, &candidates));
        let is_here = |voter: &&VoterId| {
            let mut here = candidates.iter();
            here.any(|one| one.voter == **voter && one.standing != Standing::Gone)
        };
        // Voters that have just started grant nothing at first. If most voters were like that, singletons would stop.
        let is_ready =
            of_pair.is_some() || members.iter().filter(is_here).count() * 2 > members.len();
        // A change needs both of two voters, and would stop a node that needs only its own vote.
        let is_stuck = voters.members.len() == 2
            && members.len() == 1
            && nodes.len() == 2
            && !must_hurry
            && self.partner(known).is_none();
        let is_news = voters.votes_alone() && members != voters.members;
        let next = Next {
            members,
            length: voters.length,
        };
        let since = match &self.voting.wish {
            Some((wish, since)) if *wish == next => *since,
            _ => now,
        };
        self.voting.wish = (is_ready && is_news && !is_stuck).then_some((next, since));
    }

    /// Starts a new epoch with this node as the only voter, if a user has ordered that.
    pub(super) fn start_epoch_if_ordered(&mut self, known: &mut Knowledge) {
        if known.leased.order != Some(VotersOrder::Start) {
            return;
        }
        known.leased.order = None;
        let voters = Voters::forced_by(self.voter.id(), self.holder.voters());
        let epoch = voters.number.epoch;
        tracing::warn!(
            epoch,
            "from now on, this node is the only voter for leases, as a user has ordered"
        );
        self.learn(known, &voters);
        self.spread_now(&known.clock);
    }

    /// Handles a change of the members or of their roles.
    pub(crate) fn members_changed(&mut self, clock: &Clock) {
        self.voting.changed_at = clock.now.boot;
        self.voting.look_now(clock.now.boot);
    }

    fn note_leaving(&mut self, life: &Life, clock: &Clock) {
        if life.is_leaving() && self.voting.leaves_since.is_none() {
            let now = clock.now.boot;
            self.voting.leaves_since = Some(now);
            (self.voting.looks_at, self.voting.acts_at) = (now, Some(now));
        }
    }

    /// Whether this node should not stop yet, because the others could not replace it as a voter without its vote.
    pub(super) fn must_stay(&self, known: &Knowledge) -> bool {
        let since = self.voting.leaves_since;
        let Some((since, voters)) = since.zip(self.holder.voters()) else {
            return false;
        };
        let mut others = known.nodes.living_members();
        if !has_singletons(&known.desired) || !others.any(|node| known.is_eligible(&node)) {
            return false;
        }
        let is_other = |voter: &VoterId| {
            voter.node != known.me() && known.nodes.presence.is_alive(&voter.node)
        };
        let is_changing = self.voting.wish.is_some() || !voters.votes_alone();
        is_changing
            && !voters.has_majority(is_other)
            && known.clock.now.boot < since.saturating_add(STAY_MAX)
    }
}

fn has_singletons(desired: &Desired) -> bool {
    let mut services = desired.catalog.services().values();
    services.any(|service| service.spec.needs_lease())
}

/// How long this node waits before it acts, so that usually only one node does. `None`: it leaves this to the voters.
fn turn_of(known: &Knowledge, scope: &Scope, voters: &Voters) -> Option<Duration> {
    let me = known.me();
    // Only this node knows when its leases have ended, or that it is leaving.
    let before = voters
        .before
        .as_ref()
        .map_or(&voters.members, |before| &before.members);
    let is_needed = before.len() == 1 || (before.len() == 2 && known.life.is_leaving());
    if is_needed && before.iter().any(|voter| voter.node == me) && scope.trusts(&known.desired, &me)
    {
        return Some(Duration::ZERO);
    }
    let may_act = |node: &NodeId| {
        let is_here = *node == me || known.is_eligible(node);
        is_here && scope.trusts(&known.desired, node)
    };
    // Nobody believes demoted nodes. If all voters were demoted, another node has to replace them.
    let are_demoted = voters
        .members
        .iter()
        .all(|voter| !scope.trusts(&known.desired, &voter.node));
    let actors = match are_demoted {
        true => known.desired.catalog.roster().keys().copied().collect(),
        false => voters.nodes(),
    };
    let actors: Vec<NodeId> = actors.into_iter().filter(may_act).collect();
    let place = actors.iter().position(|node| *node == me)?;
    Some(TURN.saturating_mul(u32::try_from(place).unwrap_or(u32::MAX)))
}

#[cfg(test)]
mod tests {
    use shoal_membership::codec;

    use super::*;
    use crate::{
        observed::{Record, Status, Topic},
        peer::{
            Memory,
            samples::{at, knowledge, meet, secret},
        },
    };

    /// How many seconds pass until the voters want all five nodes of the cluster to vote. The first `voting` nodes are
    /// the present voters. `lease`: the length of leases in seconds.
    fn seconds_until_all_should_vote(voting: usize, lease: u64) -> u64 {
        const START: u64 = 100;
        let (mut known, _) = knowledge(1, &[1, 2, 3, 4, 5], at(START, START));
        let store = 1;
        known.leased.store = store;
        let founder = VoterId {
            node: known.me(),
            store,
        };
        let mut members = vec![founder];
        for number in 2..=5 {
            let status = Status {
                voter: store,
                ..Status::default()
            };
            let (cluster, body) = (known.desired.registry.cluster(), codec::encode(&status));
            let record = Record::sign(&secret(number), &cluster, Topic::STATUS, (1, 1), body);
            assert!(known.nodes.observed.apply(record));
            let node = meet(&mut known, number);
            members.push(VoterId { node, store });
        }
        members.truncate(voting);
        members.sort();
        let voters = Voters {
            members,
            length: Duration::from_secs(lease),
            ..Voters::founded_by(founder)
        };
        let mut leases = Leases::new(known.me(), 1, &Memory::default(), known.clock.now.boot);
        let want_all = |seconds: &u64| {
            known.clock.now = at(START + seconds, START + seconds);
            leases.look(&known, &voters);
            let wish = leases.voting.wish.as_ref();
            wish.is_some_and(|(next, _)| next.members.len() == 5)
        };
        let mut times = (0..600).step_by(5);
        times.find(want_all).expect("they want it at some time")
    }

    #[test]
    fn new_nodes_vote_sooner_if_only_one_node_votes_now() {
        assert_eq!(seconds_until_all_should_vote(1, 9), 0);
        assert_eq!(seconds_until_all_should_vote(3, 9), 10);
    }

    /// If most voters granted nothing at first, singletons would stop.
    #[test]
    fn a_longer_lease_delays_new_voters_for_a_minute_at_most() {
        assert_eq!(seconds_until_all_should_vote(3, 30), 30);
        assert_eq!(seconds_until_all_should_vote(3, 300), 60);
    }
}
