//! The event loop. It takes the next event, moves the time to it, and handles it. An event happens, for example, when a
//! message arrives, a disk write ends, a task changes its state, or an agent's timer expires.

use std::time::Duration;

use rand::RngExt;
use shoal_scheduler::peer::Input;

use super::World;
use crate::{
    event::{Event, EventKind},
    moment,
};

/// If this many events happen at one moment, the simulation is stuck.
const EVENTS_AT_ONCE_MAX: u64 = 100_000;

impl World {
    /// Lets time pass.
    pub fn run_for(&mut self, duration: Duration) {
        let until = self.now + duration;
        while self.events.next_at().is_some_and(|at| at <= until) {
            self.step();
        }
        self.now = until;
    }

    /// Lets time pass until the condition holds, but at most for `limit`. Checks the condition after every event, and
    /// returns whether it holds.
    pub fn run_until(&mut self, limit: Duration, holds: impl Fn(&Self) -> bool) -> bool {
        let until = self.now + limit;
        loop {
            if holds(self) {
                return true;
            }
            match self.events.next_at() {
                Some(at) if at <= until => {
                    self.step();
                }
                _ => break,
            }
        }
        self.now = until;
        holds(self)
    }

    /// Handles the next event up to the time `until`, and returns its machine. If there is no such event, the time
    /// moves to `until`, and the result is `None`.
    pub fn next_event(&mut self, until: Duration) -> Option<usize> {
        match self.events.next_at() {
            Some(at) if at <= until => self.step(),
            _ => {
                self.now = until;
                None
            }
        }
    }

    /// When all that is on its way to a machine will have arrived.
    pub(crate) fn arrivals_end_at(&self, machine: usize) -> Duration {
        let arrives =
            |event: &Event| event.machine == machine && matches!(event.kind, EventKind::Arrive(_));
        // A slow machine has yet to read some of what has arrived.
        let own = &self.machines[machine];
        let read_at = own.free_at() + own.work * own.waiting.len() as u32;
        read_at.max(self.events.last_at(arrives).unwrap_or(self.now))
    }

    fn step(&mut self) -> Option<usize> {
        let (at, event) = self.events.pop()?;
        let index = event.machine;
        moment::set(at, index);
        self.swap_if_hacked(index);
        self.happen(at, event);
        self.swap_if_hacked(index);
        Some(index)
    }

    fn happen(&mut self, at: Duration, event: Event) {
        self.note_progress(at);
        match event.kind {
            EventKind::Turn => return self.take_turn(event.machine),
            EventKind::Transport => return self.sweep_transport(),
            EventKind::Fence(task) if !self.is_void(&event) => {
                return self.check_fence(event.machine, task);
            }
            _ => {}
        }
        // A wake-up is void if an earlier one has replaced it.
        let machine = &self.machines[event.machine];
        let is_late_wake = matches!(event.kind, EventKind::Wake) && machine.next_wake != Some(at);
        if is_late_wake || self.is_void(&event) {
            return;
        }
        match machine.is_free(self.now) {
            true => self.take(event),
            false => self.postpone(event),
        }
    }

    pub(super) fn take(&mut self, event: Event) {
        let machine = &mut self.machines[event.machine];
        machine.busy_until = self.now + machine.work;
        self.traffic.events += 1;
        self.mix(event.machine as u64);
        match event.kind {
            EventKind::Wake => {
                self.machines[event.machine].next_wake = None;
                self.input(event.machine, Input::Tick);
                self.call_rival(event.machine, |rival, turn| rival.wake(turn));
            }
            EventKind::Rival(from, message) => {
                self.call_rival(event.machine, |rival, turn| rival.hear(turn, from, message))
            }
            EventKind::Arrive(input) => self.input(event.machine, input),
            EventKind::Disk => self.persist(event.machine),
            EventKind::Keep => self.keep_votes(event.machine),
            EventKind::Runtime(task, state) => self.task_changes(event.machine, task, state),
            EventKind::Prepared(task, state) => self.task_is_prepared(event.machine, task, state),
            EventKind::Snapshot(ticket, job) => self.finish_snapshot(event.machine, ticket, &job),
            EventKind::AppJob(ticket) => self.finish_app_job(event.machine, ticket),
            EventKind::Mirrors => self.supervise_mirrors(event.machine),
            EventKind::Copied(copy) => self.finish_copy(event.machine, &copy),
            EventKind::Welcome(welcome) => self.admitted(event.machine, *welcome),
            EventKind::TurnedAway(by) => {
                let by = self.machines[by].id();
                self.input(event.machine, Input::TurnedAway { by });
            }
            EventKind::Turn | EventKind::Transport | EventKind::Fence(_) => {}
        }
    }

    pub(super) fn is_void(&self, event: &Event) -> bool {
        let machine = &self.machines[event.machine];
        match event.kind {
            // Tasks survive the end of the agent, but not a power cut.
            EventKind::Runtime(..) | EventKind::Fence(_) => machine.power_cuts != event.life,
            EventKind::Welcome(_) => machine.life != event.life || machine.peer.is_some(),
            _ => machine.life != event.life || !machine.has_agent(),
        }
    }

    fn persist(&mut self, index: usize) {
        let machine = &mut self.machines[index];
        let Some((ticket, result)) = machine.disk.finish() else {
            return;
        };
        let generation = machine.disk.is_damaged.then(|| machine.rng.random());
        if let Some(generation) = generation {
            machine.disk.replace_store(generation);
        }
        self.input(index, Input::Persisted { ticket, result });
        if let Some(generation) = generation {
            self.input(index, Input::StoreReplaced { generation });
        }
    }

    fn keep_votes(&mut self, index: usize) {
        if let Some((ticket, result)) = self.machines[index].disk.finish_keeping() {
            self.input(index, Input::Kept { ticket, result });
        }
    }

    /// Moves the time to an event. Panics if there are too many events at one moment. In this case, a peer asks again
    /// and again to be woken at once, and the run would not end.
    fn note_progress(&mut self, at: Duration) {
        self.events_now = if at > self.now {
            0
        } else {
            self.events_now + 1
        };
        self.now = self.now.max(at);
        if self.events_now >= EVENTS_AT_ONCE_MAX {
            let peers = self
                .machines
                .iter()
                .filter_map(|machine| machine.peer.as_ref());
            let waits: Vec<_> = peers
                .map(|peer| (peer.next_deadline(), peer.deadlines_except_membership()))
                .collect();
            panic!(
                "too many events at {:?}; the deadlines of the agents are {waits:#?}",
                self.now
            );
        }
    }

    /// Gives an input to a machine's agent, if the agent runs.
    pub fn input(&mut self, index: usize, input: Input) {
        let now = self.machines[index].now(self.now);
        if let Some(peer) = &mut self.machines[index].peer {
            peer.handle(input, now);
            self.carry_out(index);
        }
    }

    pub(super) fn schedule(&mut self, delay: Duration, machine: usize, kind: EventKind) {
        let life = match kind {
            EventKind::Runtime(..) | EventKind::Fence(_) => self.machines[machine].power_cuts,
            _ => self.machines[machine].life,
        };
        let event = Event {
            machine,
            life,
            kind,
        };
        self.events.push(self.now + delay, event);
    }
}
