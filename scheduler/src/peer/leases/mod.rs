//! This node's part in granting and getting leases. A singleton runs only on the node that has its lease.
//!
//! This node asks the voters for the leases that its tasks need (`asking.rs`). If it votes itself, it answers such
//! questions (`answering.rs`), and helps to replace voters that are gone (`voting.rs`). Demoted nodes get only some
//! leases (`demoted.rs`). All nodes learn of new voters from an entry in the registry (`spreading.rs`). `words.rs` has
//! the explanations for users. The services of a zone get their leases from voters in that zone (`chains.rs`, `founding.rs`).
//!
//! Nothing here chooses a node for a slot, or starts or stops a task. `lease/mod.rs` says why two nodes never have the
//! same lease.

mod answering;
mod asking;
mod chains;
mod data;
mod demoted;
mod founding;
mod pairs;
mod records;
mod scope;
mod spreading;
mod voting;
mod words;

use std::{collections::BTreeMap, time::Duration};

use answering::Asked;
pub(super) use answering::WAITING_MAX;
pub(super) use chains::Chains;
use demoted::Departing;
use scope::Scope;
use shoal_membership::NodeId;
use spreading::Spreading;
use voting::Voting;
pub(super) use words::voters_of_zone;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Knowledge, Memory, Outbox, Ticket, replication::calls::Calls};
use crate::{
    lease::{Change, DataLeases, Holder, Kept, Table, Voter, Voters},
    task::ServiceId,
};

/// The minimum time until this node is woken again.
const PACE: Duration = Duration::from_millis(10);

/// The leases that this node has and grants.
pub(crate) struct Leases {
    scope: Scope,
    voter: Voter,
    holder: Holder,
    /// When this run of the agent began (since boot).
    started_at: Duration,
    data: DataLeases,
    /// The revision of the catalog from which `data` was read.
    data_based_on: Option<u64>,
    voting: Voting,
    spreading: Spreading,
    recording: records::Recording,
    /// The state of the voter that is being written to the disk.
    writing: Option<(Ticket, Kept)>,
    /// Questions that wait for the disk.
    waiting: Vec<Asked>,
    departing: Departing,
    /// When the other one of two machines began to wait for the vote (since boot).
    partner_asked_at: Option<Duration>,
    /// The disk may lack the latest voters.
    must_keep_voters: bool,
    /// After a failed write, this node tries again at this time (since boot).
    writes_again_at: Duration,
    /// Whether the voter continues the last run of the agent. Then its disk can't have an old state.
    is_continued: bool,
    /// Whether this run has handed its leases over to the next run of the agent. Then it must not vote.
    is_over: bool,
    /// The leases that the tasks needed when this was last checked.
    wanted: BTreeMap<ServiceId, bool>,
    /// Since when at least one of them is missing (since boot).
    lacks_since: Option<Duration>,
    /// When each voter last answered (since boot).
    heard: BTreeMap<NodeId, Duration>,
    /// When there is something to do next (monotonic).
    wakes_at: Option<Duration>,
}

impl Leases {
    /// Starts with the state from the disk. `seed` must differ between the runs of an agent. `now`: the time since
    /// boot.
    pub(crate) fn new(me: NodeId, seed: u64, memory: &Memory, now: Duration) -> Self {
        let kept = memory.voter.clone();
        // Before the first run, nobody could have a lease or grant one. So there is nothing to wait for.
        let is_first = kept.run <= 1;
        let granted = memory.granted.clone();
        let granted = granted.and_then(|granted| granted.for_run(&kept));
        let is_continued = granted.is_some();
        let granted = granted.or_else(|| is_first.then(Table::default));
        let started_at = if is_first { Duration::ZERO } else { now };
        let mut holder = Holder::new(me, kept.run, started_at);
        if let Some(voters) = &kept.voters {
            holder.learn(voters);
        }
        Self {
            scope: Scope::Cluster,
            started_at,
            data: DataLeases::new(),
            data_based_on: None,
            holder,
            voter: Voter::new(me, kept, granted, now),
            voting: Voting::new(Change::new(xxh3_64_with_seed(me.as_bytes(), seed))),
            spreading: Spreading::default(),
            recording: records::Recording::default(),
            writing: None,
            waiting: Vec::new(),
            departing: Departing::default(),
            partner_asked_at: None,
            must_keep_voters: false,
            writes_again_at: Duration::ZERO,
            is_continued,
            is_over: false,
            wanted: BTreeMap::new(),
            lacks_since: None,
            heard: BTreeMap::new(),
            wakes_at: None,
        }
    }

    /// Does everything that is due.
    pub(crate) fn poll(&mut self, known: &mut Knowledge, out: &mut Outbox, calls: &mut Calls) {
        self.wakes_at = None;
        // The next run of the agent finds the tasks and asks for their leases.
        if self.is_over {
            return;
        }
        if known.desired.was_removed {
            known.leased.held.clear();
            return;
        }
        let now = known.clock.now.boot;
        self.start_epoch_if_ordered(known);
        self.keep_state(known, out);
        self.follow_wishes(known);
        self.describe_data(known);
        if std::mem::take(&mut known.leased.must_ask) {
            self.holder.hurry();
        }
        let before = known.leased.held.clone();
        if let Some(inquiry) = self.holder.poll(now) {
            self.ask(known, out, calls, inquiry);
        }
        self.poll_voters(known, out, calls);
        self.poll_records(known, out, calls);
        self.spread_voters(known, out);
        self.tell(known);
        // If this node has just voted for itself, its tasks need not wait for another input.
        let has_news = (known.leased.held != before).then_some(now);
        let due = [
            has_news,
            self.holder.next_deadline(),
            self.voting.next_deadline(),
            self.spreading.next_deadline(),
            self.recording.asks_at,
        ];
        let wait = |at: Duration| at.saturating_sub(now).max(PACE);
        let due = due.into_iter().flatten().min();
        self.wakes_at = due.map(|at| known.clock.now.monotonic.saturating_add(wait(at)));
    }

    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.wakes_at
    }

    /// The number of questions that wait for the disk.
    pub(crate) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Asks for the leases that this node's tasks need, and gives the others back.
    fn follow_wishes(&mut self, known: &Knowledge) {
        let (leased, clock) = (&known.leased, &known.clock);
        let mut wanted = leased.wanted.clone();
        if self.is_left_alone(known) {
            for key in leased
                .held
                .keys()
                .filter(|key| !leased.lapsing.contains(key))
            {
                wanted.entry(*key).or_default();
            }
        }
        wanted.retain(|key, _| self.scope.has(key));
        let (now, wanted) = (clock.now.boot, &wanted);
        if *wanted == self.wanted {
            return;
        }
        for key in self.wanted.keys().filter(|key| !wanted.contains_key(*key)) {
            match leased.lapsing.contains(key)
                || (self.data.contains_key(key) && self.may_miss_tasks(known))
            {
                true => self.holder.let_lapse(key),
                false => self.holder.release(*key, now),
            }
        }
        for (key, runs_here) in wanted {
            self.holder.want(*key, *runs_here);
            if let Some(until) = self.voter.own_lease_until(key, now).filter(|_| *runs_here) {
                self.holder.inherit(key, until);
            }
        }
        self.wanted.clone_from(wanted);
    }

    /// Tells the other parts which leases this node has.
    fn tell(&mut self, known: &mut Knowledge) {
        let now = known.clock.now.boot;
        let mut held = BTreeMap::new();
        let mut lacks = Vec::new();
        for key in self.wanted.keys() {
            match self.holder.hold(key, now) {
                Some(hold) => {
                    held.insert(*key, hold);
                }
                None => lacks.push(*key),
            }
        }
        self.lacks_since = match lacks.is_empty() {
            true => None,
            false => self.lacks_since.or(Some(now)),
        };
        let lacks = lacks
            .into_iter()
            .map(|key| (key, self.lack_of(known, &key)));
        let lacks = Vec::from_iter(lacks);
        known.leased.held.retain(|key, _| !self.scope.has(key));
        known.leased.held.extend(held);
        known.leased.graces.retain(|key, _| !self.scope.has(key));
        let graces = self
            .wanted
            .keys()
            .map(|key| (*key, self.holder.grace_until(key)));
        known.leased.graces.extend(graces);
        known.leased.lacks.retain(|key, _| !self.scope.has(key));
        known.leased.lacks.extend(lacks);
    }

    /// Learns who votes. Older news is ignored.
    fn learn(&mut self, known: &mut Knowledge, voters: &Voters) {
        self.holder.learn(voters);
        self.note_voters(known);
    }

    /// Handles a change of the voters that this node knows.
    pub(crate) fn note_voters(&mut self, known: &mut Knowledge) {
        let latest = self.holder.voters();
        let noted = match self.scope {
            Scope::Cluster => &mut known.leased.voters,
            Scope::Zone(_) => &mut known.leased.zone_voters,
        };
        if latest.is_none() || noted.as_ref() == latest {
            return;
        }
        *noted = latest.cloned();
        self.partner_asked_at
            .take_if(|_| latest.is_some_and(Voters::votes_alone));
        self.must_keep_voters = true;
        self.voting.voters_changed(known.clock.now.boot);
        match self.scope {
            Scope::Cluster => self.plan_spreading(known),
            Scope::Zone(_) => known.nodes.uplinks.is_stale = true,
        }
    }

    /// Says whether this node may stop. If its agent ends now, stores which leases this node has granted, for the
    /// agent's next run.
    pub(crate) fn before_stopping(&mut self, known: &mut Knowledge, out: &mut Outbox) {
        known.leased.must_stay = self.must_stay(known);
        if self.is_over || !known.life.ends_now_without_tasks(&known.clock) {
            return;
        }
        self.is_over = true;
        self.hand_over(out);
    }
}

#[cfg(test)]
mod tests;
