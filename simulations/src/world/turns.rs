//! Events for machines that are busy or frozen. The events wait until the machine is free, and are then handled in
//! order.

use std::time::Duration;

use shoal_scheduler::peer::Input;

use super::World;
use crate::{
    Machine,
    event::{Event, EventKind},
};

/// If this number of events waits for a machine, further datagrams are dropped, as by a full socket buffer.
const WAITING_MAX: usize = 2_000;

impl Machine {
    pub(super) fn free_at(&self) -> Duration {
        self.frozen_until.max(self.busy_until)
    }

    pub(super) fn is_free(&self, now: Duration) -> bool {
        self.free_at() <= now && self.waiting.is_empty()
    }
}

impl World {
    /// Ends a [freeze](Self::freeze) early.
    pub(crate) fn thaw(&mut self, index: usize) {
        if self.machines[index].frozen_until > self.now {
            self.machines[index].frozen_until = self.now;
            self.plan_turn(index);
        }
    }

    pub(super) fn postpone(&mut self, event: Event) {
        let machine = &mut self.machines[event.machine];
        let is_datagram = matches!(event.kind, EventKind::Arrive(Input::Datagram { .. }));
        if is_datagram && machine.waiting.len() >= WAITING_MAX {
            return;
        }
        let (index, is_first) = (event.machine, machine.waiting.is_empty());
        machine.waiting.push_back(event);
        if is_first {
            self.plan_turn(index);
        }
    }

    fn plan_turn(&mut self, index: usize) {
        let delay = self.machines[index].free_at().saturating_sub(self.now);
        self.schedule(delay, index, EventKind::Turn);
    }

    pub(super) fn take_turn(&mut self, index: usize) {
        // The machine may be busy or frozen again.
        if self.machines[index].free_at() > self.now {
            return self.plan_turn(index);
        }
        while let Some(event) = self.machines[index].waiting.pop_front() {
            if !self.is_void(&event) {
                self.take(event);
                break;
            }
        }
        if !self.machines[index].waiting.is_empty() {
            self.plan_turn(index);
        }
    }
}
