//! Starts, stops, freezes, moves and resets machines, and decides which of them can connect.

use std::{sync::Arc, time::Duration};

use shoal_scheduler::{peer::Input, registry::Signed};

use super::{NONCE, World};
use crate::{event::EventKind, machine::Birth};

/// A machine that is refused dials again after this time at the earliest.
const DIALS_APART: Duration = Duration::from_secs(1);

impl World {
    /// Switches a machine on, or starts its agent again. A machine that is not a member stays off, because it has
    /// to [join](Self::join) first. Does nothing for a hacked machine.
    pub fn boot(&mut self, index: usize) {
        if !self.machines[index].is_member || self.is_hacked(index) {
            return;
        }
        if self.has_rival() {
            return self.start_rival(index, false);
        }
        let is_founder = index == 0 && self.machines[0].keys == 0;
        let founder_nonce = is_founder.then_some(NONCE);
        tracing::info!(machine = index + 1, id = %self.machines[index].id(), "agent starts");
        let birth = Birth {
            cluster: self.cluster,
            founder_nonce,
            profile: self.profile,
            protocol: &self.protocol,
            verifier: &self.verifier,
            seed: self.seed,
        };
        // If the agent was killed after it had learnt of its removal, it learns of the removal again.
        self.machines[index].is_removed = false;
        self.machines[index].start_agent(index, &birth, self.now);
        self.report_images(index, true);
        self.report_rounds(index);
        self.carry_out(index);
        if self.machines[index].has_sick_disk {
            self.set_disk_sick(index, true);
        }
    }

    /// Kills the agent (SIGKILL). Its tasks keep running.
    pub fn kill_agent(&mut self, index: usize) {
        self.end_agent(index, false);
    }

    /// Cuts the machine's power, which also ends its tasks. Returns whether this damaged the store.
    pub fn cut_power(&mut self, index: usize) -> bool {
        for image in Vec::from_iter(self.machines[index].helpers.keys().cloned()) {
            self.demote(index, &image);
        }
        let is_torn = self.end_agent(index, true);
        let machine = &mut self.machines[index];
        machine.helpers.clear();
        machine.power_cuts += 1;
        machine.granted = None;
        machine.clock.boot(self.now);
        for task in machine.tasks.values_mut() {
            (task.is_running, task.is_over) = (false, true);
        }
        is_torn
    }

    fn end_agent(&mut self, index: usize, is_power_cut: bool) -> bool {
        let machine = &mut self.machines[index];
        (machine.peer, machine.rival) = (None, None);
        machine.life += 1;
        machine.next_wake = None;
        machine.busy_until = self.now;
        machine.disk.interrupt(is_power_cut, &mut machine.rng)
    }

    /// Freezes the machine for this time (SIGSTOP). Arriving events wait.
    pub fn freeze(&mut self, index: usize, duration: Duration) {
        self.machines[index].frozen_until = self.now + duration;
    }

    /// Tells the agent to hand its tasks over and then to stop, as when its machine shuts down.
    pub fn leave(&mut self, index: usize) {
        self.input(index, Input::StopNode);
    }

    /// Changes how fast a machine's clocks gain time, in parts per million. If `ppm` is negative, they lose time.
    pub fn drift(&mut self, index: usize, ppm: i64) {
        self.machines[index].clock.drift(ppm, self.now);
        self.plan_fences(index);
    }

    /// Puts a machine behind a NAT. Other machines can no longer dial it, but it can dial them.
    pub fn put_behind_nat(&mut self, index: usize) {
        self.machines[index].is_behind_nat = true;
        self.reach.matters = true;
    }

    /// Gives a machine a new address, which its agent notices.
    pub fn move_address(&mut self, index: usize) {
        self.machines[index].moves += 1;
        self.moved(index);
    }

    /// From now on, each machine can be reached under all its old addresses. Otherwise, two machines that both got new
    /// addresses during a partition could never find each other again.
    pub fn forward_old_addresses(&mut self) {
        self.reach.old_addresses_lead = true;
    }

    pub(crate) fn forget_old_addresses(&mut self) {
        self.reach.old_addresses_lead = false;
    }

    fn moved(&mut self, index: usize) {
        self.reach.matters = true;
        self.reach.disconnect(index);
        let address = self.machines[index].address(index);
        self.input(index, Input::Addresses(vec![address]));
    }

    /// Cuts a machine's power and gives it an empty disk. The machine has to join again, as a new node.
    pub fn wipe(&mut self, index: usize) {
        self.cut_power(index);
        self.indexes.remove(&self.machines[index].id());
        self.former_ids.insert(self.machines[index].id(), index);
        self.machines[index].wipe(index);
        self.indexes.insert(self.machines[index].id(), index);
    }

    /// Copies the disks of all members.
    pub fn back_up(&mut self) {
        for machine in self.machines.iter_mut().filter(|one| one.is_member) {
            machine.backups.add(&machine.disk);
        }
    }

    /// Cuts a machine's power and restores an earlier copy of its disk. The oldest copy has number 0. Returns false if
    /// there is no copy with this number.
    pub fn set_back(&mut self, index: usize, copy: usize) -> bool {
        let Some(earlier) = self.machines[index].backups.go_back(copy) else {
            return false;
        };
        self.cut_power(index);
        self.machines[index].disk.set_back(&earlier);
        true
    }

    /// A machine has accepted that the cluster removed it. For its owner, it keeps the writes that no other node holds.
    /// Then its agent stops.
    pub(super) fn remove(&mut self, index: usize, only_here: Vec<Arc<Signed>>) {
        // A hostile member ignores its removal.
        if !self.machines[index].is_removed && !self.is_hacked(index) {
            self.machines[index].is_removed = true;
            self.machines[index].left_behind.extend(only_here);
            self.removed.push(index);
            self.input(index, Input::StopNode);
        }
    }

    /// An agent has stopped because it was told to. If the machine was removed, its disk is now empty, because the real
    /// agent sets its key and its store aside.
    pub(super) fn agent_stopped(&mut self, index: usize) {
        self.stopped.push(index);
        self.kill_agent(index);
        if self.machines[index].is_removed {
            self.wipe(index);
        }
    }

    /// Finds or opens a connection for a packet between these machines. Returns false if there is none and none can be
    /// opened. If the receiver refuses the sender and no link is cut, the sender is told so. If one of the agents does
    /// not run, returns true, and the packet is lost later.
    pub(super) fn connect(&mut self, from: usize, to: usize) -> bool {
        if self.is_hacked(to) {
            return self.trusts_hacked(from);
        }
        let [sender, receiver] = [from, to].map(|index| &self.machines[index]);
        let (Some(sending), Some(receiving)) = (&sender.peer, &receiver.peer) else {
            return true;
        };
        let trusts = |trust: &shoal_scheduler::registry::Trust, other: &crate::Machine| {
            let is_prepared = other.prepared_id == Some(other.id())
                && trust.ever_admitted().ptr_eq(&self.prepared_keys);
            (is_prepared || trust.key_of(&other.id()).is_some()) && !trust.is_revoked(&other.id())
        };
        if !trusts(sending.registry().trust(), receiver) {
            return false;
        }
        if !trusts(receiving.registry().trust(), sender) {
            if !self.links.is_cut(to, from) && !self.links.is_cut(from, to) {
                self.turn_away(from, to);
            }
            return false;
        }
        if !self.reach.matters || self.transport.is_modelled {
            return true;
        }
        let address = receiver.address(to);
        let believed = sender.disk.whereabouts(&receiver.id());
        let way = crate::reach::Way {
            from: (from, sender.life),
            to: (to, receiver.life),
            is_cut: self.links.is_cut(from, to) || self.links.is_cut(to, from),
            can_dial: !receiver.is_behind_nat
                && believed.is_some_and(|addresses| {
                    self.reach.old_addresses_lead || addresses.iter().any(|one| one == address)
                }),
        };
        self.reach.connect(way, self.now)
    }

    /// Tells a machine that another machine refuses its connections, unless it was told so within the last second.
    fn turn_away(&mut self, from: usize, to: usize) {
        if self.is_hacked(from) {
            return;
        }
        let delay = Duration::from_millis(1);
        let next_at = self.strangers.entry((from, to)).or_default();
        if self.now >= *next_at {
            *next_at = self.now + DIALS_APART;
            self.schedule(delay, from, EventKind::TurnedAway(to));
        }
    }
}
