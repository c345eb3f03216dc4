//! Polls the parts of a peer after an input, and says when the next poll is due.
//!
//! Most inputs are probes, their answers and their timers, and concern only the membership protocol. If no other part
//! reacts to such an input, the node is idle. It then stops polling the other parts, until one of their deadlines comes
//! or there is news. So [`Peer::deadlines_except_membership`] must contain every deadline of these parts. And
//! `may_be_idle` must return false while a part needs to see every packet. For example, voters and holders of leases
//! are never idle.

use std::time::Duration;

use super::{
    Effect, Peer,
    members::{stopping, swim},
    planning::placing,
};

impl Peer {
    /// Lets each part react to the changes.
    pub(super) fn poll_all(&mut self) {
        self.known.life.idle_until = None;
        self.poll_presence();
        self.poll_membership();
        self.poll_other_parts();
    }

    /// Like [`Self::poll_all`], after a tick or a datagram. Has the same effects, but is faster on an idle node.
    pub(super) fn poll_unless_idle(&mut self) {
        match self.known.life.idle_until {
            None => self.poll_all_and_note_idleness(),
            Some(until) if until <= self.known.clock.now.monotonic => self.poll_all(),
            Some(_) => {
                if self.poll_membership() || !self.sync.has_nothing_planned() {
                    self.known.life.idle_until = None;
                    self.poll_other_parts();
                }
            }
        }
    }

    fn poll_all_and_note_idleness(&mut self) {
        let revision = self.known.revision_for_view();
        self.poll_all();
        let is_datagram = |effect: &Effect| matches!(effect, Effect::Datagram { .. });
        let has_reacted =
            self.known.revision_for_view() != revision || !self.out.effects.iter().all(is_datagram);
        if !has_reacted && self.may_be_idle() {
            self.known.life.idle_until = self.next_deadline_of_others();
        }
    }

    fn may_be_idle(&self) -> bool {
        let life = &self.known.life;
        // Leases follow the time since the boot, which also passes while the machine sleeps.
        let uses_leases = self.leases.deadline().is_some() || !self.known.leased.wanted.is_empty();
        self.knows_cluster()
            && life.is_settled
            && life.stopping.is_none()
            && !uses_leases
            && self.sync.has_nothing_planned()
            && !self.purging.awaits_agreement()
    }

    fn poll_presence(&mut self) {
        let now = self.known.clock.now.monotonic;
        if self.known.nodes.presence_due.is_some_and(|at| at <= now) {
            self.known.nodes.presence.time_has_come();
            self.sync.members_changed(now);
        }
    }

    /// Returns whether the membership protocol had news for the other parts.
    fn poll_membership(&mut self) -> bool {
        swim::poll_membership(
            &mut self.known,
            &mut self.out,
            &mut self.sync,
            &mut self.calls,
        )
    }

    /// A part with nothing to do returns at once.
    fn poll_other_parts(&mut self) {
        let now = self.known.clock.now.monotonic;
        if self.known.poll_apart() {
            self.out.publisher.apart_changed();
        }
        super::members::introducing::enter_zone(&mut self.known, &mut self.out);
        self.members.linking.poll(&mut self.known, &mut self.out);
        if self.members.distant.poll(&mut self.known, &mut self.out) {
            self.members.linking.review(&mut self.known);
        }
        self.give_up_calls();
        self.waiting_writes.poll(&self.known, &mut self.out);
        self.out
            .poll_orders(&mut self.known, &mut self.members.tokens);
        self.known.note_settling();
        self.known.note_company();
        self.known.poll_partitions();
        placing::poll_placing(&mut self.known, &mut self.out);
        self.sealing.poll(&self.known, &mut self.out);
        self.leases.before_stopping(&mut self.known, &mut self.out);
        stopping::poll_stopping(&mut self.known, &mut self.out);
        self.running.poll(&mut self.known, &mut self.out);
        self.running.poll_singletons(&mut self.known, &mut self.out);
        let due = self.operating.poll(&self.known, &mut self.out);
        self.take_writes(due);
        self.leases
            .poll(&mut self.known, &mut self.out, &mut self.calls);
        self.out.poll_publishing(&mut self.known);
        self.out.flush_rumours(&self.known);
        self.sync
            .poll(&mut self.known, &mut self.out, &mut self.calls);
        self.purging.poll(&self.known, &mut self.out);
        self.endorsing
            .poll(&self.known.desired, &self.known.clock, &mut self.out);
        self.members.evicting.poll(&self.known, &mut self.out);
        self.members
            .tokens
            .poll(&self.known.desired, &self.known.clock, &mut self.out);
        self.out
            .poll_orders(&mut self.known, &mut self.members.tokens);
        self.pump_disk();
        // The parts above may have caused further SWIM packets. Send them now, not after the next input.
        self.poll_membership();
        self.give_up_unsent_calls();
        self.known.nodes.presence_due = self.known.nodes.presence.deadline(now);
        self.known.note_knowing(!self.out.disk.takes_own());
    }

    /// Whether this node polls only its membership protocol, because the other parts have nothing to do.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.known.life.idle_until.is_some()
    }

    /// When to send the next [`Input::Tick`](super::Input::Tick) if there is no other input (monotonic).
    #[must_use]
    pub fn next_deadline(&self) -> Option<Duration> {
        let membership = self.known.nodes.membership.next_deadline();
        let others = self
            .known
            .life
            .idle_until
            .or_else(|| self.next_deadline_of_others());
        membership.into_iter().chain(others).min()
    }

    fn next_deadline_of_others(&self) -> Option<Duration> {
        self.deadlines_except_membership()
            .into_iter()
            .filter_map(|(_, at)| at)
            .min()
    }

    /// The name of each part except the membership protocol, and when it next has something to do (monotonic).
    #[must_use]
    pub fn deadlines_except_membership(&self) -> [(&'static str, Option<Duration>); 19] {
        [
            (
                "presence",
                [
                    self.known.nodes.presence_due,
                    self.members.linking.deadline(),
                    self.members.distant.deadline(&self.known),
                ]
                .into_iter()
                .flatten()
                .min(),
            ),
            (
                "announce",
                self.known
                    .nodes
                    .presence
                    .next_announce(|node| swim::may_announce_to(&self.known.desired, node)),
            ),
            (
                "apart",
                self.known.contact.apart_deadline(&self.known.clock),
            ),
            (
                "company",
                self.known.contact.company_deadline(&self.known.config),
            ),
            ("partitions", self.known.contact.partitions_deadline()),
            ("placing", placing::placing_deadline(&self.known)),
            (
                "running",
                self.running
                    .next_deadline(&self.known)
                    .into_iter()
                    .chain(self.operating.deadline())
                    .min(),
            ),
            ("sealing", self.sealing.deadline()),
            ("publishing", self.out.publisher.deadline()),
            ("sync", self.sync.deadline()),
            ("calls", self.calls.deadline()),
            ("write concern", self.waiting_writes.deadline()),
            ("disk", self.out.disk.deadline()),
            ("stopping", self.known.life.stopping_deadline()),
            ("purging", Some(self.purging.deadline())),
            ("endorsing", self.endorsing.deadline()),
            ("evicting", Some(self.members.evicting.deadline())),
            ("tokens", self.members.tokens.deadline()),
            ("leases", self.leases.deadline()),
        ]
    }
}
