//! Lets the parts of a peer react to an input.
//!
//! Most inputs are probes, their answers and their timers, and concern only the membership protocol. If no other part
//! reacts to such an input, the node is idle. It then stops polling the other parts, until one of their deadlines comes
//! or there is news. So [`Peer::deadlines`] must contain every deadline of every part. And `may_be_idle` must
//! return false while a part needs to see every packet. For example, voters and holders of leases are never idle.

use super::{
    Effect, Peer,
    members::{stopping, swim},
    planning::placing,
};

impl Peer {
    /// Lets each part react to the changes.
    pub(super) fn settle(&mut self) {
        self.idle_until = None;
        self.poll_presence();
        self.poll_membership();
        self.poll_other_parts();
    }

    /// Like [`Self::settle`], after a tick or a datagram. Has the same effects, but is faster on an idle node.
    pub(super) fn settle_unless_idle(&mut self) {
        match self.idle_until {
            None => self.settle_and_note_idleness(),
            Some(until) if until <= self.known.clock.now.monotonic => self.settle(),
            Some(_) => {
                if self.poll_membership() || !self.sync.has_nothing_planned() {
                    self.idle_until = None;
                    self.poll_other_parts();
                }
            }
        }
    }

    fn settle_and_note_idleness(&mut self) {
        let revision = self.known.revision_for_view();
        self.settle();
        let is_datagram = |effect: &Effect| matches!(effect, Effect::Datagram { .. });
        let has_reacted =
            self.known.revision_for_view() != revision || !self.out.effects.iter().all(is_datagram);
        if !has_reacted && self.may_be_idle() {
            let others = self
                .deadlines()
                .into_iter()
                .filter(|(part, _)| *part != "membership");
            self.idle_until = others.filter_map(|(_, at)| at).min();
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
        self.give_up_calls();
        self.poll_return();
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
        self.leases
            .poll(&mut self.known, &mut self.out, &mut self.calls);
        self.out.poll_publishing(&mut self.known);
        self.out.flush_rumours(&self.known.nodes);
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
        self.known.note_knowing();
    }
}
