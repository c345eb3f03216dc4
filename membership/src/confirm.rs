//! Confirms suspicions: a node asks a suspect again and again before it declares the suspect dead.
//!
//! With foca's gossip alone, 32 nodes at 20 % loss remove a healthy node 170 to 260 times an hour, whatever the
//! suspicion time is, because some suspects never hear the rumour (measured). Asking the suspects prevents these
//! removals, and costs each of the 32 nodes 0.4 packets per second. Anything heard from a suspect restarts the
//! suspicion time. Only a suspect that stays silent is declared dead.
//!
//! This module has no clock and sends nothing. [`crate::Membership`] passes in the time and carries out each step.

use std::{collections::BTreeMap, time::Duration};

use crate::{Member, NodeId};

/// After this many questions about one suspicion, the pauses between questions are 32 times as long. So many questions
/// are needed only if this node hears the suspect, but the suspect doesn't hear this node.
const FREQUENT_ASKS: u32 = 256;
const RARE_ASKS_FACTOR: u32 = 32;
/// Every second question also goes through another member.
const INDIRECT_ASK_EVERY: u32 = 2;

/// What happens if the suspect stays silent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// This node's own probe failed. foca gets this timer back to declare the member dead.
    Probed(foca::Timer<Member>),
    /// Another node said that this incarnation is dead. If the suspect stays silent, this node believes that.
    Told,
}

/// A suspicion of one incarnation of a member, raised at one value of its refutation counter.
#[derive(Clone, Debug)]
pub(crate) struct Suspicion {
    pub(crate) suspect: Member,
    pub(crate) refutations: u16,
    pub(crate) verdict: Verdict,
    number: u64,
    /// When the suspicion was raised, or when the suspect was last heard.
    silent_since: Duration,
    next_ask: Duration,
    asks: u32,
    /// The member that passed on the last question. At first, the suspect itself.
    helper: NodeId,
}

/// The next step for a suspicion.
#[derive(Debug)]
pub(crate) enum Step {
    /// The suspicion was dropped or replaced by another: do nothing.
    Stale,
    /// Ask the suspect, and call [`Suspicions::step`] again at this time.
    Ask(Duration),
    /// Do nothing yet, and call [`Suspicions::step`] again at this time.
    Wait(Duration),
    /// The suspect was silent for the whole window: declare it dead. The suspicion is no longer held.
    Decide(Suspicion),
}

/// The suspicions that this node holds, at most one per member.
#[derive(Debug, Default)]
pub(crate) struct Suspicions {
    held: BTreeMap<NodeId, Suspicion>,
    raised: u64,
}

impl Suspicions {
    /// Adds a suspicion, in place of any other of the same member, and returns its number. The caller must then call
    /// [`Self::step`] at once. `None`: this node holds the same suspicion already.
    pub(crate) fn raise(
        &mut self,
        suspect: Member,
        refutations: u16,
        verdict: Verdict,
        now: Duration,
    ) -> Option<u64> {
        let same = |held: &&mut Suspicion| {
            held.suspect == suspect
                && (held.refutations == refutations || held.verdict == Verdict::Told)
        };
        if let Some(held) = self.held.get_mut(&suspect.id).filter(same) {
            if held.verdict != Verdict::Told {
                // Only foca's newest timer has a valid token.
                held.verdict = verdict;
            }
            return None;
        }
        self.raised += 1;
        let suspicion = Suspicion {
            refutations,
            verdict,
            number: self.raised,
            silent_since: now,
            next_ask: now,
            asks: 0,
            helper: suspect.id,
            suspect,
        };
        self.held.insert(suspicion.suspect.id, suspicion);
        Some(self.raised)
    }

    /// The suspicion about this member with this number, if it is still held.
    pub(crate) fn get(&self, member: NodeId, number: u64) -> Option<&Suspicion> {
        let held = self.held.get(&member);
        held.filter(|suspicion| suspicion.number == number)
    }

    /// The member that passed on the last question (at first, the suspect itself). `None`: the current question should
    /// not go through another member.
    pub(crate) fn last_helper(&self, member: NodeId, number: u64) -> Option<NodeId> {
        let suspicion = self.get(member, number)?;
        (suspicion.asks % INDIRECT_ASK_EVERY == 0).then_some(suspicion.helper)
    }

    /// Records which member passes the current question on.
    pub(crate) fn note_helper(&mut self, member: NodeId, helper: NodeId) {
        if let Some(suspicion) = self.held.get_mut(&member) {
            suspicion.helper = helper;
        }
    }

    /// Whether the current question goes through the preferred helper, if there is one.
    pub(crate) fn is_turn_of_preferred(&self, member: NodeId) -> bool {
        self.held
            .get(&member)
            .is_some_and(|one| one.asks % (2 * INDIRECT_ASK_EVERY) == INDIRECT_ASK_EVERY)
    }

    pub(crate) fn drop(&mut self, member: NodeId) {
        self.held.remove(&member);
    }

    /// Records a sign of life. The suspect gets a whole window from now on.
    pub(crate) fn heard(&mut self, member: NodeId, now: Duration) {
        if let Some(suspicion) = self.held.get_mut(&member) {
            suspicion.silent_since = now;
        }
    }

    /// Gives every suspect a whole window from now on. Called after a pause, in which this node could hear nobody.
    pub(crate) fn excuse_silence(&mut self, now: Duration) {
        for suspicion in self.held.values_mut() {
            suspicion.silent_since = now;
        }
    }

    /// Returns the next step for this suspicion. `window` is how long the suspect may be silent.
    pub(crate) fn step(
        &mut self,
        member: NodeId,
        number: u64,
        now: Duration,
        window: Duration,
        ask_every: Duration,
    ) -> Step {
        let held = self.held.get_mut(&member);
        let Some(suspicion) = held.filter(|held| held.number == number) else {
            return Step::Stale;
        };
        let decides_at = suspicion.silent_since.saturating_add(window);
        if now >= decides_at {
            return self.held.remove(&member).map_or(Step::Stale, Step::Decide);
        }
        if now < suspicion.next_ask {
            return Step::Wait(decides_at.min(suspicion.next_ask));
        }
        suspicion.asks = suspicion.asks.saturating_add(1);
        let interval = match suspicion.asks {
            0..FREQUENT_ASKS => ask_every,
            _ => ask_every * RARE_ASKS_FACTOR,
        };
        suspicion.next_ask = now.saturating_add(interval);
        Step::Ask(decides_at.min(suspicion.next_ask))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Addresses;

    const WINDOW: Duration = Duration::from_secs(1);
    const EVERY: Duration = Duration::from_millis(40);

    fn suspect() -> Member {
        Member {
            id: NodeId::from_bytes([2; 16]),
            addresses: Addresses::default(),
            incarnation: 1,
        }
    }

    fn at(milliseconds: u64) -> Duration {
        Duration::from_millis(milliseconds)
    }

    /// Runs a suspicion until the verdict, with the suspect heard at these times. Returns the time of the verdict
    /// and the number of questions.
    fn run(heard: &[u64]) -> (Duration, u32) {
        let mut suspicions = Suspicions::default();
        let number = suspicions
            .raise(suspect(), 0, Verdict::Told, at(0))
            .unwrap();
        let (mut now, mut asks) = (at(0), 0);
        let mut heard = heard.iter().copied().map(at).peekable();
        loop {
            while let Some(moment) = heard.next_if(|moment| *moment <= now) {
                suspicions.heard(suspect().id, moment);
            }
            now = match suspicions.step(suspect().id, number, now, WINDOW, EVERY) {
                Step::Ask(next) => {
                    asks += 1;
                    next
                }
                Step::Wait(next) => next,
                Step::Decide(_) => return (now, asks),
                Step::Stale => panic!("dropped"),
            };
        }
    }

    #[test]
    fn a_silent_suspect_is_asked_every_40_ms_and_then_declared_dead() {
        assert_eq!(run(&[]), (at(1_000), 25));
    }

    #[test]
    fn each_sign_of_life_postpones_the_verdict_by_a_window() {
        assert_eq!(run(&[500]).0, at(1_500));
        assert_eq!(run(&[500, 1_400]).0, at(2_400));
    }

    #[test]
    fn a_suspect_that_is_heard_but_never_answers_is_asked_less_often() {
        let heard: Vec<u64> = (0..1_000).map(|tenth| tenth * 100).collect();
        let (_, asks) = run(&heard);
        assert!(asks < FREQUENT_ASKS + 90, "{asks} questions in 100 s");
    }

    #[test]
    fn a_repeated_suspicion_keeps_its_age_and_a_different_one_replaces_it() {
        let mut suspicions = Suspicions::default();
        let number = suspicions
            .raise(suspect(), 0, Verdict::Told, at(0))
            .unwrap();
        assert_eq!(suspicions.raise(suspect(), 0, Verdict::Told, at(900)), None);
        let step = suspicions.step(suspect().id, number, at(1_000), WINDOW, EVERY);
        assert!(matches!(step, Step::Decide(_)));

        let timer = foca::Timer::ProbeRandomMember(0);
        let old = suspicions.raise(suspect(), 0, Verdict::Probed(timer.clone()), at(0));
        let new = suspicions.raise(suspect(), 1, Verdict::Probed(timer), at(900));
        assert!(old.is_some() && new.is_some());
        let stale = suspicions.step(suspect().id, old.unwrap(), at(1_000), WINDOW, EVERY);
        assert!(matches!(stale, Step::Stale));
    }
}
