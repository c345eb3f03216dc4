//! Carries out the effects of a peer: sends its messages, writes to the machine's disk, and starts and stops tasks.

use std::{sync::Arc, time::Duration};

use shoal_membership::{NodeId, PublicKey};
use shoal_scheduler::gossip;
use shoal_scheduler::{
    peer::{Effect, Input, Ticket},
    placement,
    task::FileId,
};

use super::transport::Wish;
use super::{Notice, Outcome, World};
use crate::dials::HANDSHAKE_WAYS;
use crate::event::EventKind;
use crate::runtime::between;

impl World {
    pub(super) fn carry_out(&mut self, index: usize) {
        while let Some(effect) = self.machines[index]
            .peer
            .as_mut()
            .and_then(|peer| peer.poll())
        {
            self.effect(index, effect);
        }
        self.begin_app_jobs(index);
        self.plan_mirrors(index);
        let deadline = self.machines[index]
            .peer
            .as_ref()
            .and_then(|peer| peer.next_deadline());
        if let Some(deadline) = deadline {
            self.wake_at(index, deadline);
        }
    }

    /// Plans the next wake-up of an agent, for this time on its clock.
    pub(super) fn wake_at(&mut self, index: usize, deadline: Duration) {
        let at = self.machines[index].clock.time_of(deadline).max(self.now);
        // A wake-up that is due now stays, since its event may be waiting for a busy machine.
        if self.machines[index]
            .next_wake
            .is_none_or(|wake| at < wake || (at > wake && wake > self.now))
        {
            self.machines[index].next_wake = Some(at);
            self.schedule(at - self.now, index, EventKind::Wake);
        }
    }

    fn effect(&mut self, index: usize, effect: Effect) {
        self.trace_effect(&effect);
        match effect {
            Effect::Datagram { to, bytes } => self.datagram(index, to, bytes),
            Effect::Rumour { to, bytes } => self.rumour(index, to, bytes),
            Effect::Question { to, call, bytes } => self.question(index, to, call, bytes),
            Effect::Answer { ticket, bytes } => self.answer(index, ticket, bytes),
            Effect::Persist { ticket, batch } => {
                let machine = &mut self.machines[index];
                machine.disk.request(ticket, batch);
                let delay = between(&machine.disk.delay, &mut machine.rng);
                self.schedule(delay, index, EventKind::Disk);
            }
            Effect::Keep { ticket, kept } => {
                let machine = &mut self.machines[index];
                let more = machine.peer.as_ref().map(|peer| peer.more_votes());
                machine.disk.keep(ticket, *kept, more.unwrap_or_default());
                let delay = between(&machine.disk.delay, &mut machine.rng);
                self.schedule(delay, index, EventKind::Keep);
            }
            Effect::HandOver(granted) => self.machines[index].granted = Some(*granted),
            Effect::Plan { ticket, input } => self.plan(index, ticket, *input),
            Effect::Prepare(start) => self.prepare_task(index, &start),
            Effect::Start(start) => self.start_task(index, *start),
            Effect::Extend { task, until } => self.extend_task(index, task, until),
            Effect::Stop(id) => self.stop_task(index, id),
            Effect::Remove(id) => {
                self.machines[index].tasks.remove(&id);
            }
            Effect::Copy(copy) => self.begin_copy(index, copy),
            Effect::CancelCopy(_) => self.machines[index].copying = None,
            Effect::Snapshot { ticket, job } => self.begin_snapshot(index, ticket, job),
            Effect::CancelSnapshot(ticket) => self.cancel_snapshot(index, ticket),
            Effect::Outdated(volumes) => {
                self.mark_outdated(index, &volumes, crate::machine::Origin::Left)
            }
            Effect::Addresses { node, addresses } => {
                self.machines[index].disk.keep_addresses(node, addresses);
            }
            Effect::Silences(silences) => self.machines[index].disk.keep_silences(silences),
            Effect::Ordered { ticket, result } => {
                self.outcomes
                    .insert((index, ticket), Outcome::Ordered(result));
            }
            Effect::Joined { ticket, result } => self.decided(index, ticket, result),
            Effect::Removed { only_here } => self.remove(index, only_here),
            Effect::Vouch { to, bytes } => self.vouch(index, to, bytes),
            Effect::Judged { ticket, verdict } => self.judged(index, ticket, verdict),
            Effect::Stopped => self.agent_stopped(index),
            Effect::Presence { node, is_alive } => self.notice(index, node, is_alive),
            Effect::Seal { secret, to, .. } => self.seal(index, secret, to),
            Effect::Redial(to) if self.transport.is_modelled => {
                if let Some(to) = self.way_to(index, to) {
                    self.connection(index, to, Wish::Anew);
                }
            }
            // The simulated links need none of these. `connect` asks the peers themselves whom they trust.
            Effect::Trust { .. } | Effect::Redial(_) | Effect::Suspected(_) => {}
        }
    }

    fn datagram(&mut self, index: usize, to: NodeId, bytes: Vec<u8>) {
        let from = self.machines[index].id();
        self.traffic.datagram(bytes.len());
        let Some(to) = self.way_to(index, to) else {
            return;
        };
        if self.dial(index, to, Wish::Background) != Some(Duration::ZERO) {
            return;
        }
        let [first, again] = self.links.datagram(index, to, bytes.len(), self.now);
        if let Some(delay) = again {
            let bytes = bytes.clone();
            self.schedule(
                delay,
                to,
                EventKind::Arrive(Input::Datagram { from, bytes }),
            );
        }
        if let Some(delay) = first {
            self.schedule(
                delay,
                to,
                EventKind::Arrive(Input::Datagram { from, bytes }),
            );
        }
    }

    fn rumour(&mut self, index: usize, to: NodeId, bytes: Vec<u8>) {
        let from = self.machines[index].id();
        self.traffic.message(bytes.len());
        let Some(to) = self.way_to(index, to) else {
            return;
        };
        let Some(dial) = self.dial(index, to, Wish::Background) else {
            return;
        };
        if let Some(delay) = self.links.stream(index, to, bytes.len(), self.now) {
            self.schedule(
                dial + delay,
                to,
                EventKind::Arrive(Input::Rumour { from, bytes }),
            );
        }
    }

    fn plan(&mut self, index: usize, ticket: Ticket, input: placement::Input) {
        let plan = match (&self.plans.rule, self.shares_plans) {
            (Some(rule), _) => Arc::new(rule.plan(input)),
            (None, true) => self.plans.plan(input),
            (None, false) => Arc::new(self.machines[index].planner.plan(input)),
        };
        let planned = Input::Planned { ticket, plan };
        let delay = self.machines[index].planning;
        self.schedule(delay, index, EventKind::Arrive(planned));
    }

    /// The simulated key for a node is just the node's id, because checkers only ask which nodes have a key.
    fn seal(&mut self, index: usize, secret: FileId, to: Vec<(NodeId, PublicKey)>) {
        let keys = to
            .into_iter()
            .map(|(node, _)| (node, node.as_bytes().to_vec()));
        let sealed = Input::Sealed {
            secret,
            keys: keys.collect(),
        };
        self.schedule(Duration::from_millis(1), index, EventKind::Arrive(sealed));
    }

    fn notice(&mut self, by: usize, node: NodeId, is_alive: bool) {
        // The others know a wiped machine by its former id, until it joins again.
        let wiped = self
            .former_ids
            .get(&node)
            .filter(|index| !self.machines[**index].has_agent());
        if let Some(about) = self
            .indexes
            .get(&node)
            .or(wiped)
            .filter(|_| self.takes_notes)
        {
            self.notices.push(Notice {
                at: self.now,
                by,
                about: *about,
                is_alive,
            });
        }
    }

    /// Returns the machine with this node id, and opens a connection to the machine if there is none. Returns `None` if
    /// the id is unknown or no connection is possible.
    fn way_to(&mut self, from: usize, to: NodeId) -> Option<usize> {
        let to = *self.indexes.get(&to)?;
        self.connect(from, to).then_some(to)
    }

    /// Opens a connection if the agents have none. Returns how long it takes until the connection is open. This is zero
    /// in a world without [`Self::dials`], or if the receiver's agent does not run.
    fn dial(&mut self, from: usize, to: usize, wish: Wish) -> Option<Duration> {
        if self.transport.is_modelled {
            return self.connection(from, to, wish);
        }
        if !self.dials || self.machines[to].peer.is_none() {
            return Some(Duration::ZERO);
        }
        let living = |index: usize| (index, self.machines[index].life);
        let handshake = self.links.link.latency.mean() * HANDSHAKE_WAYS;
        let (one, other) = (living(from), living(to));
        let open_at = self.connections.connect(one, other, handshake, self.now);
        Some(open_at.saturating_sub(self.now))
    }

    fn question(&mut self, index: usize, to: NodeId, call: Ticket, bytes: Vec<u8>) {
        tracing::trace!(%to, "asking: {:?}", gossip::open_message::<gossip::Query>(&bytes));
        self.traffic.message(bytes.len());
        let (from, life) = (self.machines[index].id(), self.machines[index].life);
        let Some(to) = self.way_to(index, to) else {
            return;
        };
        let Some(dial) = self.dial(index, to, Wish::Urgent) else {
            return;
        };
        let delay = self.links.stream(index, to, bytes.len(), self.now);
        let runs = self.machines[to].peer.is_some() || self.is_hacked(to);
        let Some(delay) = delay.filter(|_| runs) else {
            return;
        };
        self.next_order += 1;
        let ticket = Ticket(self.next_order);
        self.questions.insert((to, ticket), (index, life, call));
        self.schedule(
            dial + delay,
            to,
            EventKind::Arrive(Input::Question {
                from,
                ticket,
                bytes,
            }),
        );
    }

    fn answer(&mut self, index: usize, ticket: Ticket, mut bytes: Vec<u8>) {
        tracing::trace!(
            "answering: {:?}",
            gossip::open_message::<gossip::Answer>(&bytes)
        );
        let Some((asker, life, call)) = self.questions.remove(&(index, ticket)) else {
            return;
        };
        if self.machines[asker].life != life {
            return;
        }
        if let Some(hacked) = self.hacked.as_mut().filter(|one| one.machine() == index) {
            bytes = hacked.false_answers.pop().unwrap_or(bytes);
        }
        self.traffic.message(bytes.len());
        if let Some(delay) = self.links.stream(index, asker, bytes.len(), self.now) {
            let answer = Input::Answer {
                call,
                bytes: Some(bytes),
            };
            self.schedule(delay, asker, EventKind::Arrive(answer));
        }
    }
}
