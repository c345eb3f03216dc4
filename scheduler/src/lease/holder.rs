//! The leases of one node: which ones it wants, and until when it has them. In the words of papers about Paxos, the
//! node is a proposer.
//!
//! A node asks all voters at once, for all its leases in one message. It never counts on a lease for longer than the
//! voters that granted it, and gives none back while its task may still run.

use std::{collections::BTreeMap, time::Duration};

use shoal_membership::{
    NodeId,
    bugs::{self, PlantedBug},
};

use super::{
    DataLease,
    kept::NUMBERS_AHEAD,
    length,
    messages::{
        Inquiry, Moment, Opinion, Reply, Request, Statement, Verdict, VoterAnswer, VoterQuestion,
        WantedLease,
    },
    pause::pause,
    voters::{VoterId, Voters},
    votes::{Lease, Vote},
};
use crate::task::ServiceId;

/// The minimum time between two statements. No two may have the same moment.
const PACE: Duration = Duration::from_millis(10);

/// A lease that this node has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Hold {
    /// Grows with each new lease of the service, on whichever node. A renewed lease keeps its number.
    pub number: u64,
    /// The task must have ended at this time. Each renewal moves it.
    pub until: Duration,
}

/// The leases of this node. All times are times since the machine's boot, including sleep.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Holder {
    me: NodeId,
    run: u64,
    started_at: Duration,
    voters: Option<Voters>,
    leases: BTreeMap<ServiceId, Lease>,
    /// Leases that were given back, and when they would have ended. Until then, each statement repeats them.
    released: BTreeMap<ServiceId, Duration>,
    /// The highest number that this node knows. Its next lease gets a higher one.
    highest: u64,
    /// When the last statement was made.
    stated_at: Option<Duration>,
    /// Whether the next statement is due at once.
    is_urgent: bool,
    /// Whether the voters have not been told yet that a lease of data was given back.
    owes_release: bool,
}

impl Holder {
    /// Starts without leases. `run` is [`Kept::run`](super::Kept::run).
    #[must_use]
    pub const fn new(me: NodeId, run: u64, now: Duration) -> Self {
        Self {
            me,
            run,
            started_at: now,
            voters: None,
            leases: BTreeMap::new(),
            released: BTreeMap::new(),
            highest: 0,
            stated_at: None,
            is_urgent: false,
            owes_release: false,
        }
    }

    /// The latest voters that this node knows.
    #[must_use]
    pub const fn voters(&self) -> Option<&Voters> {
        self.voters.as_ref()
    }

    /// Learns who votes. Older news is ignored. If a user has started a new epoch, this node loses all its leases.
    pub fn learn(&mut self, voters: &Voters) {
        let known = self.voters.as_ref();
        if !voters.may_follow(known) || known.is_some_and(|known| !voters.is_newer_than(known)) {
            return;
        }
        // A vote from an earlier epoch must not count in this one: the other voters of that epoch may have granted the
        // lease to another node since.
        let is_new_epoch = known.is_some_and(|known| voters.is_of_another_epoch(known));
        self.highest = self.highest.max(voters.floor);
        // A voter that restarts waits only for leases of the new length. So older votes must not count for longer.
        let is_shorter = known.is_some_and(|known| voters.length < known.longest());
        for lease in self.leases.values_mut() {
            // Earlier voters may have given no grace.
            if known.is_some_and(|known| known.members.len() < voters.members.len()) {
                lease.known_since = None;
            }
            if is_shorter {
                lease.votes.clear();
            }
            // A lease that was never valid must not get a number that an earlier one may have had.
            let is_low = !lease.is_held && lease.number <= voters.floor;
            if is_new_epoch || is_low {
                lease.begin(&mut self.highest);
            }
        }
        self.voters = Some(voters.clone());
        self.is_urgent = true;
    }

    /// Asks for a lease from now on, until it is released. `runs_here`: a task of this service, started by an earlier
    /// run of the agent, still runs on this node. Until all leases of earlier runs have ended, the node asks only for
    /// the leases of such tasks.
    pub fn want(&mut self, service: ServiceId, runs_here: bool) {
        if let Some(lease) = self.leases.get_mut(&service) {
            // The task was found late, for example because its container engine was down.
            self.is_urgent |= runs_here && !lease.runs_here;
            lease.runs_here |= runs_here;
            return;
        }
        let mut lease = Lease {
            runs_here,
            ..Lease::default()
        };
        lease.begin(&mut self.highest);
        self.leases.insert(service, lease);
        self.released.remove(&service);
        self.is_urgent = true;
    }

    /// Says that a wanted lease is one of data. `is_known`: whether most voters have just been seen to know the same about it.
    pub fn describe(
        &mut self,
        service: &ServiceId,
        data: DataLease,
        is_known: bool,
        now: Duration,
    ) {
        let (Some(voters), Some(lease)) = (&self.voters, self.leases.get_mut(service)) else {
            return;
        };
        if lease.data.replace(data) != Some(data) {
            lease.known_since = None;
        }
        if is_known && data.home == Some(self.me) {
            lease.known_since.get_or_insert(now);
        }
        if lease.runs_here {
            lease.earlier_grace_until = self.started_at + voters.longest() + data.grace(voters);
        }
    }

    /// Until when the tasks of a lease of data may run without a further renewal. 0: it has no grace.
    #[must_use]
    pub fn grace_until(&self, service: &ServiceId) -> Duration {
        self.leases
            .get(service)
            .map_or(Duration::ZERO, |lease| lease.grace_until)
    }

    /// Lets a wanted lease continue that of an earlier run, for which this node's own vote lasts `until`.
    pub(crate) fn inherit(&mut self, service: &ServiceId, until: Duration) {
        // Later, this run may give the vote back.
        let limit = self
            .voters
            .as_ref()
            .map(|voters| self.earlier_leases_end_at(voters));
        if let Some((lease, limit)) = self.leases.get_mut(service).zip(limit) {
            lease.inherited_until = until.min(limit);
        }
    }

    /// Gives a lease back, or stops asking for it. The service's task on this node must have ended before.
    pub fn release(&mut self, service: ServiceId, now: Duration) {
        if let Some(lease) = self.leases.remove(&service) {
            self.owes_release |= lease.data.is_some();
            let longest = self.voters.as_ref().map_or(Duration::ZERO, Voters::longest);
            let ended_at = now.saturating_add(longest);
            self.released.insert(service, ended_at);
            self.is_urgent = true;
        }
    }

    /// Stops renewing a lease, but does not give it back. Call this if the service's task may still run: other nodes
    /// then get the lease only when it has ended.
    pub fn let_lapse(&mut self, service: &ServiceId) {
        self.leases.remove(service);
    }

    /// Makes the next statement at once. Call this when a lease may have become free or may have been lost: the last
    /// holder's task has ended, or others have thought that this node was dead.
    pub const fn hurry(&mut self) {
        self.is_urgent = true;
    }

    /// The lease of a service, if this node has it now.
    #[must_use]
    pub fn hold(&self, service: &ServiceId, now: Duration) -> Option<Hold> {
        let lease = self.leases.get(service)?;
        lease.is_valid(now).then_some(Hold {
            number: lease.number,
            until: lease.until,
        })
    }

    /// What the voters last said about a lease, for users who ask why a task does not run.
    pub fn votes(&self, service: &ServiceId) -> impl Iterator<Item = (&VoterId, &Vote)> {
        self.leases
            .get(service)
            .into_iter()
            .flat_map(|lease| &lease.votes)
    }

    /// Handles the answer of a voter.
    pub fn answered(&mut self, answer: &VoterAnswer, now: Duration) {
        self.end_lapsed(now);
        match &answer.reply {
            Reply::Outdated(voters) => self.learn(voters),
            Reply::Leases {
                at,
                length,
                verdicts,
            } if at.run == self.run => {
                // The voter may have granted a longer lease before it knew the present voters.
                let longest = self.voters.as_ref().map_or(*length, |voters| voters.length);
                let counts = length::that_counts(longest.min(*length));
                let until = at.time.saturating_add(counts);
                for verdict in verdicts {
                    let lease = self.leases.get(&verdict.service);
                    if lease.is_some_and(|lease| lease.lapsed_at <= Some(at.time)) {
                        self.count(answer.voter, verdict, until, now);
                    }
                }
            }
            _ => {}
        }
    }

    fn count(&mut self, voter: VoterId, verdict: &Verdict, until: Duration, now: Duration) {
        let (Some(voters), Some(lease)) = (&self.voters, self.leases.get_mut(&verdict.service))
        else {
            return;
        };
        if lease.number != verdict.number {
            return;
        }
        match verdict.opinion {
            Opinion::Granted => {
                let earlier = lease.votes.get(&voter).and_then(Vote::until);
                let until = until.max(earlier.unwrap_or_default());
                lease.votes.insert(voter, Vote::For(until));
            }
            Opinion::Low { least }
                if !lease.is_held && least <= lease.number.saturating_add(NUMBERS_AHEAD) =>
            {
                self.highest = self.highest.max(least.saturating_sub(1));
                lease.begin(&mut self.highest);
                self.is_urgent = true;
            }
            opinion => {
                // The votes for a dead node end one after another. Only a node that has asked lately is a rival.
                if matches!(opinion, Opinion::Held { left, .. } if left > voters.length / 2) {
                    let lasts = length::between_attempts(voters.length) * 2;
                    lease.rival_until = now.saturating_add(lasts);
                }
                lease.votes.insert(voter, Vote::Against(opinion));
            }
        }
        lease.judge(self.me, voters, now);
    }

    /// When [`Self::poll`] has something to do next. Leases that this node has may end at this time, too.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Duration> {
        let held = self.leases.values().filter(|lease| lease.is_held);
        let ends = held.map(|lease| lease.until);
        ends.chain(self.next_statement_at()).min()
    }

    /// The next statement to the voters, if one is due.
    pub fn poll(&mut self, now: Duration) -> Option<Inquiry> {
        self.end_lapsed(now);
        if self.next_statement_at().is_none_or(|at| now < at) {
            return None;
        }
        let voters = self.voters.clone()?;
        self.is_urgent = false;
        self.released
            .retain(|_, ended_at| now < *ended_at || self.owes_release);
        let may_release = now >= self.earlier_leases_end_at(&voters);
        if may_release {
            self.owes_release = false;
            self.let_others_try(&voters, now);
        }
        let is_wanted = |lease: &Lease| lease.is_held || self.asks_from(lease, &voters) <= now;
        let wanted = self.leases.iter().filter(|(_, lease)| is_wanted(lease));
        let wanted: Vec<WantedLease> = wanted
            .map(|(service, lease)| WantedLease {
                service: *service,
                number: lease.number,
                is_held: lease.is_held
                    || (lease.lapsed_at.is_some()
                        && bugs::is_planted(PlantedBug::LapsedLeaseRenewed)),
            })
            .collect();
        let is_asked = |service: &ServiceId| self.leases.get(service).is_some_and(is_wanted);
        let released = self.released.keys().copied();
        let released: Vec<ServiceId> = released
            .filter(|service| may_release && !is_asked(service))
            .collect();
        if wanted.is_empty() && released.is_empty() {
            return None;
        }
        self.stated_at = Some(now);
        let at = Moment {
            run: self.run,
            time: now,
        };
        Some(Inquiry {
            to: voters.nodes(),
            question: VoterQuestion {
                voters,
                request: Request::Leases(Statement {
                    at,
                    wanted,
                    released,
                }),
            },
        })
    }

    /// Starts a new attempt for each lease that has ended. Even if a late answer renews it, another node may have had
    /// it in between.
    fn end_lapsed(&mut self, now: Duration) {
        for lease in self.leases.values_mut() {
            if lease.is_held && !lease.is_valid(now) {
                match lease.data {
                    Some(_) => lease.resume(now),
                    None => lease.begin(&mut self.highest),
                }
            }
        }
    }

    /// If another node has some of the votes for a lease, gives this node's votes back for a while. Otherwise, the two
    /// nodes could wait for each other for ever.
    fn let_others_try(&mut self, voters: &Voters, now: Duration) {
        for (service, lease) in &mut self.leases {
            if !lease.is_split(now) {
                continue;
            }
            lease.begin(&mut self.highest);
            let most = length::between_renewals(voters.length);
            let wait = pause(self.me.as_bytes(), lease.number, most);
            lease.paused_until = now.saturating_add(wait);
            let ended_at = now.saturating_add(voters.longest());
            self.released.insert(*service, ended_at);
        }
    }

    /// When all leases of earlier runs of this agent have ended.
    fn earlier_leases_end_at(&self, voters: &Voters) -> Duration {
        self.started_at.saturating_add(voters.longest())
    }

    /// From when on the node may ask for a lease that it does not have.
    fn asks_from(&self, lease: &Lease, voters: &Voters) -> Duration {
        match lease.runs_here {
            true => lease.paused_until,
            false => lease.paused_until.max(self.earlier_leases_end_at(voters)),
        }
    }

    /// When the next statement is due.
    fn next_statement_at(&self) -> Option<Duration> {
        let voters = self.voters.as_ref()?;
        let after = |wait| {
            let last = self.stated_at;
            last.map_or(Duration::ZERO, |last| last.saturating_add(wait))
        };
        let due = self.leases.values().map(|lease| {
            let renewed = after(length::that_counts(voters.length));
            if lease.is_held && lease.until >= renewed {
                return after(length::between_renewals(voters.length));
            }
            // If leases get longer, the present one still has the old length.
            let again = after(length::between_attempts(voters.shortest()));
            match lease.is_held {
                true => again,
                false => again.max(self.asks_from(lease, voters)),
            }
        });
        let urgent = self.is_urgent.then_some(Duration::ZERO);
        let release = self
            .owes_release
            .then(|| self.earlier_leases_end_at(voters));
        Some(due.chain(urgent).chain(release).min()?.max(after(PACE)))
    }
}
