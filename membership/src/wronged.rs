//! Remembers members that were falsely declared dead, to check the next such claim.
//!
//! If one member gossips that another is dead, a node believes it. Otherwise each of a thousand nodes would have to ask
//! the dead member. If the member is up again a moment later, the claim was false, by mistake or on purpose. For the
//! next five minutes, this node asks the member before it believes another such claim. So a false claim makes a member
//! look dead for a moment, and repeating the claim rarely works.

use std::{collections::BTreeMap, time::Duration};

use crate::{NodeId, view::Change};

/// A member that is up again within this time counts as falsely declared dead. Refuting a false claim takes a few
/// packets, while most restarts take longer.
const BACK_WITHIN: Duration = Duration::from_secs(5);
/// How long this node checks further claims that the member is dead.
const CAREFUL_FOR: Duration = Duration::from_secs(300);
/// A member that was falsely declared dead this often probably loses many packets. It gets this many suspicion times.
const OFTEN: u32 = 3;
const PATIENCE: u32 = 8;

/// The members that were down a short while ago, and those that were falsely declared dead.
#[derive(Debug, Default)]
pub(crate) struct Wronged {
    fell_at: BTreeMap<NodeId, Duration>,
    /// Until when further claims about each falsely accused member are checked, and how often it was accused.
    careful_until: BTreeMap<NodeId, (Duration, u32)>,
}

impl Wronged {
    /// The factor for the suspicion time of this member.
    pub(crate) fn patience(&self, id: NodeId, now: Duration) -> u32 {
        match self.careful_until.get(&id) {
            Some((until, times)) if now < *until && *times >= OFTEN => PATIENCE,
            _ => 1,
        }
    }

    /// Records a change of the member list.
    pub(crate) fn note(&mut self, change: &Change, now: Duration) {
        match change {
            Change::Down(id) => {
                self.fell_at
                    .retain(|_, at| now < at.saturating_add(BACK_WITHIN));
                self.fell_at.insert(*id, now);
            }
            Change::Up(member) => {
                let fell_at = self.fell_at.remove(&member.id);
                if fell_at.is_some_and(|at| now < at.saturating_add(BACK_WITHIN)) {
                    self.careful_until.retain(|_, (until, _)| now < *until);
                    let (until, times) = self.careful_until.entry(member.id).or_default();
                    (*until, *times) = (now.saturating_add(CAREFUL_FOR), times.saturating_add(1));
                }
            }
            Change::Changed(_) => {}
        }
    }

    /// Whether to check a claim that this member is dead, because an earlier claim was false.
    pub(crate) fn holds(&self, id: NodeId, now: Duration) -> bool {
        let until = self.careful_until.get(&id);
        until.is_some_and(|(until, _)| now < *until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Addresses, Member};

    #[test]
    fn only_a_member_that_is_back_at_once_was_falsely_declared_dead() {
        let member = Member {
            id: NodeId::from_bytes([1; 16]),
            addresses: Addresses::default(),
            incarnation: 1,
        };
        let at = Duration::from_secs;
        for (back_at, is_wronged) in [(11, true), (15, false), (3_000, false)] {
            let mut wronged = Wronged::default();
            wronged.note(&Change::Up(member.clone()), at(1));
            wronged.note(&Change::Down(member.id), at(10));
            wronged.note(&Change::Up(member.clone()), at(back_at));
            assert_eq!(wronged.holds(member.id, at(back_at)), is_wronged);
            assert!(!wronged.holds(member.id, at(back_at + 300)));
        }
    }
}
