//! Runs due timers: probes, suspicions, comparisons with foca's list and announcements.

use std::time::Duration;

use foca::State;

use crate::packet::{Passed, PassedMessage};
use crate::{
    Liveness, Membership, NodeId, Now, Output,
    bugs::{self, PlantedBug},
    confirm::{Step, Suspicion, Verdict},
    effects::Effects,
    membership::Swim,
    packet::AliveQuestion,
    timers::Event,
};

/// The maximum number of timers that fire in one call. The others stay due.
const EVENTS_MAX: usize = 100_000;
/// A leaving node repeats its announcement this many times, each after `FAREWELL_EVERY`.
const FAREWELLS: u8 = 5;
const FAREWELL_EVERY: Duration = Duration::from_millis(100);
/// While no member is alive, each call of `seek` announces this node to this many dead members.
const SOUGHT_AT_ONCE: usize = 3;

impl Membership {
    /// When to call [`Self::advance`] next, on the monotonic clock. `None` if it need not be called any more.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Duration> {
        self.timers.next_due()
    }

    /// Fires due timers in the order of their due times. Packets that have arrived must be handled before this call.
    ///
    /// A late call has consequences. If it is later than `lateness_max`, suspects get more time. If it is later than
    /// `asleep_after`, the missed time doesn't count.
    pub fn advance(&mut self, now: Now) {
        self.set_now(now);
        self.judge_lateness();
        for _ in 0..EVENTS_MAX {
            let Some(event) = self.timers.pop_due(self.now) else {
                break;
            };
            self.fire(event);
        }
    }

    fn judge_lateness(&mut self) {
        let due = self.next_deadline().unwrap_or(self.now);
        let lateness = self.now.saturating_sub(due);
        self.health.was_late(lateness, self.config.lateness_max);
        if lateness > self.config.asleep_after {
            tracing::debug!(
                ?lateness,
                "this agent was paused: the silence of other nodes during the pause is ignored"
            );
            if let Some(summary) = self.standstills.count(lateness, self.now) {
                let within = summary.within.map(tracing::field::debug);
                tracing::info!(
                    times = summary.times, longest = ?summary.longest, within,
                    "this machine slept, or was too busy to run its agent"
                );
            }
            self.timers.excuse_lateness(self.now);
            self.suspicions.excuse_silence(self.now);
        }
    }

    fn fire(&mut self, event: Event) {
        match event {
            Event::Foca(timer) => self.fire_foca(timer),
            Event::Suspicion(member, number) => self.pursue(member, number),
            Event::UpdateView => {
                self.update_view();
                self.view_rests_since = Some(self.now);
            }
            Event::Seek => {
                self.seek();
                let due = self.now + self.config.announce_to_down_every;
                self.timers.set(due, Event::Seek);
            }
            Event::Farewell(said) => {
                self.drive(|foca, effects| foca.gossip(effects));
                if said < FAREWELLS {
                    let due = self.now + FAREWELL_EVERY;
                    self.timers.set(due, Event::Farewell(said + 1));
                }
            }
        }
    }

    /// Fires the timeout of a probe as soon as foca has the answer, so that this node need not wake for it. If the answer
    /// was for an earlier probe, foca only sends its indirect probes a little early.
    pub(crate) fn end_probe(&mut self, target: NodeId) {
        if let Some(timer) = self.timers.take_probe_timeout(target) {
            self.fire_foca(timer);
        }
    }

    /// Whether foca would only search its whole list for dead members, find none, and set this timer again.
    fn announces_to_nobody(&self, timer: &foca::Timer<crate::Member>) -> bool {
        let active = self.foca.num_members();
        *timer == foca::Timer::PeriodicAnnounceDown(self.timers.announce_token)
            && active > 0
            && active == self.foca.iter_membership_state().len()
    }

    fn fire_foca(&mut self, timer: foca::Timer<crate::Member>) {
        if self.announces_to_nobody(&timer) {
            let due = self.now.saturating_add(self.config.announce_to_down_every);
            return self.timers.set(due, Event::Foca(timer));
        }
        if let foca::Timer::SendIndirectProbe { probed_id, .. } = &timer {
            self.judge_probe(probed_id.id);
        }
        // The other kinds of timers only send packets or raise a suspicion.
        let changes_list = matches!(
            timer,
            foca::Timer::ChangeSuspectToDown { .. } | foca::Timer::RemoveDown(_)
        );
        let call = |foca: &mut Swim, effects: &mut Effects| foca.handle_timer(timer, effects);
        let error = if changes_list {
            self.drive(call)
        } else {
            self.drive_keeping_list(call)
        };
        if let Some(error) = error {
            tracing::debug!(%error, "foca could not handle one of its timers");
        }
    }

    /// Called when the time for a direct answer to a probe is over. If `target` has sent nothing since the probe, the
    /// probe has failed.
    fn judge_probe(&mut self, target: NodeId) {
        let probe = self.probe.take_if(|probe| probe.target.id == target);
        if probe.is_some_and(|probe| !probe.answered) && self.is_alive(target) {
            self.health.probe_failed(target);
            self.outputs.push(Output::ProbeFailed(target));
        }
    }

    /// Takes the next step of a suspicion: drops it, asks the suspect, waits, or declares the suspect dead.
    fn pursue(&mut self, member: NodeId, number: u64) {
        let Some(suspicion) = self.suspicions.get(member, number) else {
            return;
        };
        if !self.still_holds(suspicion) {
            if bugs::is_planted(PlantedBug::RefutedSuspectToldDead)
                && let Verdict::Probed(timer) = suspicion.verdict.clone()
            {
                self.drive(|foca, effects| foca.handle_timer(timer, effects));
            }
            tracing::debug!(node = %member, "no longer suspected");
            self.suspicions.drop(member);
            return self.follow_hints(&[member]);
        }
        let question = AliveQuestion {
            asker: self.me().clone(),
            suspect: suspicion.suspect.clone(),
            refutations: suspicion.refutations,
            down: suspicion.verdict == Verdict::Told,
        };
        let patience = match self.config.local_health {
            true => self.health.multiplier(),
            false => 1,
        };
        let (usual, deaf) = (
            self.config.suspicion * patience.max(self.wronged.patience(member, self.now)),
            self.patience_of_the_deaf(),
        );
        let window = self.round_trips.stretch(usual).max(deaf);
        let every = self.round_trips.stretch(if deaf > usual {
            self.config.probe_period
        } else {
            self.config.ask_every
        });
        let (now, event) = (self.now, Event::Suspicion(member, number));
        match self.suspicions.step(member, number, now, window, every) {
            Step::Stale => {}
            Step::Wait(due) => self.timers.set(due, event),
            Step::Ask(due) => {
                if self.config.confirm_suspicions {
                    self.ask(member, number, question);
                }
                self.timers.set(due, event);
            }
            Step::Decide(suspicion) => self.decide(suspicion),
        }
    }

    /// Asks the suspect directly. Every second question also goes through another member.
    fn ask(&mut self, member: NodeId, number: u64, question: AliveQuestion) {
        self.outputs.send(&question.suspect, question.to_packet());
        let asks_others = self.config.ask_through_others
            && !bugs::is_planted(PlantedBug::SuspectAskedDirectlyOnly);
        let last_helper = match asks_others {
            true => self.suspicions.last_helper(member, number),
            false => None,
        };
        let preferred = self.helper.filter(|helper| {
            *helper != member
                && last_helper.is_some()
                && self.suspicions.is_turn_of_preferred(member)
        });
        if let Some((helper, Liveness::Alive)) = preferred.and_then(|helper| self.view.get(helper))
        {
            let passed = Passed {
                to: member,
                message: PassedMessage::Question(question),
            };
            self.outputs.send(helper, passed.to_packet());
        } else if let Some(last_helper) = last_helper
            && let Some(helper) = self.ask_through_another(question, last_helper)
        {
            self.suspicions.note_helper(member, helper);
        }
    }

    /// Whether the suspicion still holds: by foca's list, the suspect has not refuted it and is not down.
    fn still_holds(&self, suspicion: &Suspicion) -> bool {
        let mut list = self.foca.iter_membership_state();
        let Some(entry) = list.find(|entry| entry.id().id == suspicion.suspect.id) else {
            return false;
        };
        *entry.id() == suspicion.suspect
            && match suspicion.verdict {
                Verdict::Told => entry.state() != State::Down,
                Verdict::Probed(_) => {
                    entry.state() == State::Suspect && entry.incarnation() == suspicion.refutations
                }
            }
    }

    /// Declares a suspect dead, because it was silent for the whole window, and gossips the death at once.
    fn decide(&mut self, suspicion: Suspicion) {
        let spreads = !self.hears_nobody();
        let declared_down = match suspicion.verdict {
            Verdict::Probed(timer) if spreads => self.drive_to_verdict(timer),
            Verdict::Probed(_) | Verdict::Told => {
                let down = foca::Member::new(suspicion.suspect, suspicion.refutations, State::Down);
                self.drive(|foca, effects| {
                    foca.apply_many(std::iter::once(down), spreads, effects)
                });
                spreads
            }
        };
        if declared_down {
            self.drive(|foca, effects| foca.gossip(effects));
        }
    }

    /// If no member is alive, announces this node to a few dead members, each time to the next ones. Perhaps they are
    /// alive, and this node was only cut off from them. foca stops its own announcements to dead members while no
    /// member is alive.
    fn seek(&mut self) {
        if self.left || self.view.active() > 0 {
            return;
        }
        tracing::trace!("no other member is alive: announcing this node to dead members");
        let dead: Vec<_> = self
            .view
            .iter()
            .filter(|(_, liveness)| *liveness == Liveness::Down)
            .map(|(member, _)| member.clone())
            .collect();
        for turn in 0..SOUGHT_AT_ONCE.min(dead.len()) {
            let member = dead[(self.sought + turn) % dead.len()].clone();
            self.drive(|foca, effects| foca.announce(member, effects));
        }
        self.sought = self.sought.wrapping_add(SOUGHT_AT_ONCE);
    }
}
