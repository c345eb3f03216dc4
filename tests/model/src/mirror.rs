//! Two replicas of a mirrored image, and voters that change. There are no leases and no clocks, so either replica may try
//! to take over at any time. Each question reaches any subset of the voters.

use std::time::Duration;

use shoal_membership::{
    NodeId,
    bugs::{self, PlantedBug},
};
use shoal_scheduler::{
    lease::{
        Before, Kept, Request, SetNumber, Voter, VoterAction, VoterAnswer, VoterId, VoterQuestion,
        Voters, length,
    },
    mirror::{
        Archive, Claim, Exchange, Record, RecordAnswer, RecordQuestion, Register, Roster, Term,
    },
};
use stateright::{Model, Property};

pub const RULE: &str = "no flushed write is lost";
const IMAGE: &str = "app";

/// A small cluster, and the limits of what can happen in it.
#[derive(Clone, Debug)]
pub struct MirrorScene {
    pub name: &'static str,
    pub voters: &'static [u8],
    /// The voters that were chosen next. Empty: the first ones stay.
    pub next: &'static [u8],
    /// How many times a replica may ask for a term, and how many times one may be dropped or resynced.
    pub claims: u8,
    pub changes: u8,
    pub bug: Option<PlantedBug>,
}

/// The first number is that of a replica or a voter. The second has a bit for each voter that gets the question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    AskForTerm(usize, u8),
    Promote(usize),
    Flush(usize),
    DropOther(usize),
    ResyncOther(usize),
    Store(usize, u8),
    HearOfVoters(usize),
    /// A voter hands its records over, and confirms its successors if that is done.
    Confirm(usize, u8),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Replica {
    header: Record,
    has_write: bool,
    claim: Option<Claim>,
    roster: Option<Roster>,
    /// The number of the latest voters that it knows: see [`MirrorScene::set`].
    set: u8,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    voters: Vec<(Voter, Archive)>,
    /// A bit for each voter that has confirmed its successors.
    confirmed: u8,
    replicas: [Replica; 2],
    /// The term in which the one write was flushed.
    flushed_in: Option<Term>,
    claims_left: u8,
    changes_left: u8,
}

fn node(number: usize) -> NodeId {
    NodeId::from_bytes([number as u8; 16])
}

impl MirrorScene {
    /// 0: the first voters, 1: both sets, 2: the next voters alone.
    fn set(&self, number: u8) -> Voters {
        let ids = |all: &[u8]| {
            Vec::from_iter(all.iter().map(|one| VoterId {
                node: node(usize::from(*one)),
                store: 1,
            }))
        };
        Voters {
            number: SetNumber {
                count: number.min(1).into(),
                ..SetNumber::default()
            },
            members: ids(if number == 0 { self.voters } else { self.next }),
            before: (number == 1).then(|| Before {
                members: ids(self.voters),
                length: length::DEFAULT,
            }),
            length: length::DEFAULT,
            floor: 0,
        }
    }
}

impl State {
    fn vote(&mut self, voter: usize, voters: &Voters) -> VoterAnswer {
        let (voter, question) = (
            &mut self.voters[voter].0,
            VoterQuestion {
                voters: voters.clone(),
                request: Request::Confirm,
            },
        );
        loop {
            match voter.answer(node(0), &question, Duration::ZERO) {
                VoterAction::Answer(answer) => return answer,
                VoterAction::Write(kept) => voter.written(kept, Duration::ZERO),
            }
        }
    }

    fn ask(&mut self, question: &RecordQuestion, reached: u8) -> Vec<RecordAnswer> {
        let asked = (0..self.voters.len()).filter(|voter| {
            reached >> voter & 1 == 1 && question.voters.nodes().contains(&node(*voter))
        });
        asked
            .map(|voter| {
                loop {
                    let vote = self.vote(voter, &question.voters);
                    match self.voters[voter].1.answer(question, vote) {
                        Ok(answer) => break answer,
                        Err(records) => self.voters[voter].1.written(records),
                    }
                }
            })
            .collect()
    }

    /// The latest record. `None`: too few voters have answered, or one knows a higher term.
    fn exchange(&mut self, voters: &Voters, sent: &Register, reached: u8) -> Option<Record> {
        let mut exchange = Exchange::new(0, [(IMAGE.to_owned(), sent.clone())].into());
        self.ask(&exchange.question(voters), reached)
            .iter()
            .for_each(|answer| exchange.answered(answer));
        let merged = &exchange.result()?[IMAGE];
        (merged.promised == sent.promised).then(|| merged.record.clone())
    }

    /// `None`: the action is not possible.
    fn act(&mut self, scene: &MirrorScene, action: Action) -> Option<()> {
        match action {
            Action::AskForTerm(index, reached) => {
                self.claims_left = self.claims_left.checked_sub(1)?;
                let Replica { header, set, .. } = self.replicas[index].clone();
                // Of two terms with the same round, the later one is lower.
                let term = header
                    .stamp
                    .term
                    .next(&scene.set(set), self.claims_left.into());
                let latest = self.exchange(&scene.set(set), &Register::promising(term), reached);
                self.replicas[index].claim = latest
                    .and_then(|latest| Claim::continuing(node(index), term, &header, &latest));
            }
            Action::Promote(index) => {
                let own = &mut self.replicas[index];
                let claim = own
                    .claim
                    .take()
                    .filter(|claim| claim.header == own.header.stamp)?;
                (own.roster, own.header) = (Some(Roster::new(&claim)), claim.first);
            }
            Action::Store(index, reached) => {
                let Replica { header, set, .. } = self.replicas[index].clone();
                if self
                    .exchange(&scene.set(set), &Register::storing(header.clone()), reached)
                    .is_some()
                    && let Some(roster) = &mut self.replicas[index].roster
                {
                    roster.note_stored(header.stamp);
                }
            }
            Action::HearOfVoters(index) => {
                let is_settled = self.confirmed.count_ones() as usize * 2 > scene.voters.len();
                self.replicas[index].set = u8::from(!scene.next.is_empty()) + u8::from(is_settled);
            }
            Action::Confirm(index, reached) => {
                self.vote(index, &scene.set(1));
                // It may restart at any time, so an attempt leaves nothing in its memory.
                let (voter, mut archive) = self.voters[index].clone();
                if let Some(exchange) = archive.handover(&voter) {
                    self.ask(&exchange.question(&scene.set(1)), reached)
                        .iter()
                        .for_each(|answer| exchange.answered(answer));
                }
                self.confirmed |= u8::from(archive.handover(&voter).is_none()) << index;
            }
            Action::Flush(index) | Action::DropOther(index) | Action::ResyncOther(index) => {
                return self.act_as_primary(index, action);
            }
        }
        Some(())
    }

    fn act_as_primary(&mut self, index: usize, action: Action) -> Option<()> {
        let [own, other] = self.replicas.get_disjoint_mut([index, 1 - index]).ok()?;
        let roster = own.roster.as_mut().filter(|roster| roster.is_binding())?;
        let (is_listed, term) = (own.header.current.len() == 2, own.header.stamp.term);
        match action {
            Action::Flush(_)
                if self.flushed_in.is_none() && (!is_listed || other.header.stamp.term == term) =>
            {
                (own.has_write, other.has_write, self.flushed_in) = (true, is_listed, Some(term));
                return Some(());
            }
            Action::DropOther(_) if is_listed => roster.remove(node(1 - index)),
            Action::ResyncOther(_) if !is_listed && other.header.stamp.term <= term => {
                roster.add(node(1 - index));
                (other.header, other.has_write, other.roster) =
                    (roster.latest().clone(), own.has_write, None);
            }
            _ => return None,
        }
        own.header = roster.latest().clone();
        self.changes_left = self.changes_left.checked_sub(1)?;
        Some(())
    }

    /// The primaries of terms after the write that may mount the image.
    fn heirs(&self) -> impl Iterator<Item = &Replica> {
        self.replicas.iter().filter(|one| {
            one.roster.as_ref().is_some_and(Roster::is_binding)
                && self
                    .flushed_in
                    .is_some_and(|term| term < one.header.stamp.term)
        })
    }
}

impl Model for MirrorScene {
    type State = State;
    type Action = Action;

    /// The first replica is the primary, and the second is current.
    fn init_states(&self) -> Vec<State> {
        let (first, none) = (self.set(0), Record::default());
        let count = self
            .voters
            .iter()
            .chain(self.next)
            .max()
            .map_or(0, |most| most + 1);
        let voter = |number| {
            (
                Voter::new(
                    node(number),
                    Kept::new(1).learning(&first).expect("it is new"),
                    None,
                    Duration::ZERO,
                ),
                Archive::default(),
            )
        };
        let mut state = State {
            voters: (0..count.into()).map(voter).collect(),
            confirmed: 0,
            replicas: Default::default(),
            flushed_in: None,
            claims_left: self.claims,
            changes_left: self.changes + 1,
        };
        state.replicas[0].claim = Some(Claim::starting_empty(
            node(0),
            Term::default().next(&first, 0),
            &none,
            &none,
        ));
        for action in [
            Action::Promote(0),
            Action::Store(0, u8::MAX),
            Action::ResyncOther(0),
            Action::Store(0, u8::MAX),
        ] {
            state.act(self, action).expect("nothing is in the way");
        }
        vec![state]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let subsets = 1..1 << state.voters.len();
        for index in 0..state.replicas.len() {
            actions.extend(
                [
                    Action::Promote,
                    Action::Flush,
                    Action::DropOther,
                    Action::ResyncOther,
                    Action::HearOfVoters,
                ]
                .map(|action| action(index)),
            );
            actions.extend(
                subsets
                    .clone()
                    .filter(|_| state.claims_left > 0)
                    .map(|reached| Action::AskForTerm(index, reached)),
            );
            actions.extend(subsets.clone().map(|reached| Action::Store(index, reached)));
        }
        for voter in self
            .voters
            .iter()
            .filter(|voter| !self.next.is_empty() && state.confirmed >> *voter & 1 == 0)
        {
            actions.extend(
                subsets
                    .clone()
                    .map(|reached| Action::Confirm(usize::from(*voter), reached)),
            );
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        bugs::plant(self.bug);
        let mut state = last.clone();
        state
            .act(self, action)
            .map(|()| state)
            .filter(|state| state != last)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(RULE, |_, state: &State| {
                state.heirs().all(|one| one.has_write)
            }),
            Property::sometimes(
                "a replica takes over after the write",
                |scene: &Self, state: &State| {
                    state
                        .heirs()
                        .any(|one| scene.next.is_empty() || one.set == 2)
                },
            ),
        ]
    }
}
