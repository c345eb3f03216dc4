//! Orders that people give to the simulated cluster, and their outcomes.

use std::time::Duration;

use shoal_scheduler::{
    order::{Order, WriteConcern},
    peer::{Input, Ticket},
    view::NodeFacts,
};

use super::{Outcome, World};

impl World {
    /// Gives an order to a machine. [`Self::outcome`] returns how the order ended.
    pub fn order(&mut self, index: usize, order: Order) -> Ticket {
        self.order_with(index, order, WriteConcern::One)
    }

    /// Gives an order to a machine, with this write concern.
    pub fn order_with(&mut self, index: usize, order: Order, concern: WriteConcern) -> Ticket {
        self.next_order += 1;
        let ticket = Ticket(1 << 40 | self.next_order);
        self.call_rival(index, |rival, turn| rival.order(turn, ticket));
        self.input(
            index,
            Input::Order {
                ticket,
                order,
                concern,
            },
        );
        ticket
    }

    /// Like [`Self::order_with`], for any command.
    pub fn command(
        &mut self,
        index: usize,
        command: shoal_scheduler::order::Command,
        concern: WriteConcern,
    ) -> Ticket {
        self.next_order += 1;
        let ticket = Ticket(1 << 40 | self.next_order);
        if let Some(peer) = &mut self.machines[index].peer {
            peer.submit(ticket, command, concern);
        }
        self.input(index, Input::Tick);
        ticket
    }

    /// Changes what an agent knows of its machine, such as processors and memory, until the agent starts again. Earlier
    /// changes are undone.
    pub fn change_facts(&mut self, index: usize, change: impl FnOnce(&mut NodeFacts)) {
        let mut facts = self.machines[index].facts(index);
        change(&mut facts);
        self.input(index, Input::Facts(Box::new(facts)));
    }

    /// Waits up to 30 s until an order or a join has ended, and takes its outcome. `None` if it has not ended.
    pub fn outcome(&mut self, index: usize, ticket: Ticket) -> Option<Outcome> {
        let limit = Duration::from_secs(30);
        self.run_until(limit, |world| world.outcomes.contains_key(&(index, ticket)));
        self.take_outcome(index, ticket)
    }

    /// Takes the outcome of an order or a join, without waiting. `None` if it has not ended.
    pub fn take_outcome(&mut self, index: usize, ticket: Ticket) -> Option<Outcome> {
        self.outcomes.remove(&(index, ticket))
    }

    /// Whether there is an outcome that nobody has taken yet.
    #[must_use]
    pub fn has_outcomes(&self) -> bool {
        !self.outcomes.is_empty()
    }

    /// Takes any outcome, with the machine and the ticket of the order or join. `None` if there is no outcome.
    pub fn next_outcome(&mut self) -> Option<(usize, Ticket, Outcome)> {
        let ((index, ticket), outcome) = self.outcomes.pop_first()?;
        Some((index, ticket, outcome))
    }
}
