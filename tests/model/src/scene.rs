//! A scene: how many voters and faults there are. The checker explores everything that can happen in it.

use shoal_membership::bugs::{self, PlantedBug};
use stateright::{Model, Property};

use crate::state::{Action, State};

/// The names of the rules that must never be broken.
pub const RULES: [&str; 3] = [
    "at most one task runs",
    "numbers grow",
    "a task thaws only if no other has run",
];

/// A small cluster, and the limits of what can happen in it.
#[derive(Clone, Debug)]
pub struct Scene {
    /// A name for people.
    pub name: &'static str,
    /// The first voters.
    pub voters: &'static [u8],
    /// The next voters. Empty: the first ones stay.
    pub next: &'static [u8],
    /// Whether the next voters begin a new epoch, as in a zone that has lost most voters. The others are then gone.
    pub is_founded_anew: bool,
    /// Whether the machines that want the lease are the voters 0 and 1.
    pub holders_vote: bool,
    /// Whether the lease is one of data, with a grace of one step. The first machine is the home, and tasks freeze.
    pub is_of_data: bool,
    /// Whether messages are lost only by cutting a machine off for a whole step. That allows more steps.
    pub has_cuts: bool,
    /// How many times the time moves on. A lease lasts two steps for its holder.
    pub steps: u32,
    /// How many faults can happen. It also counts if a machine gives its lease back, or wants it again.
    pub faults: u8,
    /// How many messages can be lost. `None`: any number.
    pub losses: Option<u8>,
    /// A known bug that is put back.
    pub bug: Option<PlantedBug>,
}

impl Model for Scene {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        // The checker has its own threads, and bugs are put back for each thread.
        bugs::plant(self.bug);
        vec![State::new(self)]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        state.possible(self, actions);
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        bugs::plant(self.bug);
        let mut state = last.clone();
        state.act(self, action);
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut all = vec![
            Property::always(RULES[0], |_, state: &State| state.running() <= 1),
            Property::always(RULES[1], |_, state: &State| !state.is_number_reused),
            Property::sometimes("a task runs", |_, state: &State| state.running() == 1),
            Property::sometimes("a second task runs later", |_, state: &State| {
                state.tasks_started > 1
            }),
        ];
        if self.is_of_data {
            all.extend([
                Property::always(RULES[2], |_, state: &State| !state.is_thawed_late),
                Property::sometimes("a task thaws", |_, state: &State| state.has_thawed),
                Property::sometimes("a task runs by its grace", |_, state: &State| {
                    state.runs_by_grace()
                }),
            ]);
        }
        if !self.next.is_empty() {
            all.push(Property::sometimes(
                "the new voters vote alone",
                |_, state: &State| {
                    state.known.votes_alone()
                        && (state.known.number.count > 0 || state.known.number.epoch > 0)
                },
            ));
        }
        all
    }
}
