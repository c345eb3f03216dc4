//! What a node wants done: effects for the driver, writes, records and rumours.
//!
//! All parts put things into the [`Outbox`]. It reads the knowledge, for example to drop a finding that the registry
//! already has. It emits this node's writes to the disk, and then to other nodes (`disk.rs`, `rumours.rs`), and the
//! records about this node (`publishing.rs`).
//!
//! It never decides what the node should do, and never sends an own write that is not on the disk.

mod crash_loops;
pub(super) mod disk;
mod forwarding;
pub(super) mod publishing;
pub(super) mod rumours;
pub(super) mod votes;
pub(super) mod write_requests;

use std::collections::VecDeque;

use disk::Disk;
use forwarding::Forwarding;
use publishing::Publisher;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rumours::Rumours;
use shoal_membership::NodeId;
use write_requests::Orders;

use super::knowledge::Knowledge;
use crate::{
    gossip::{Answer, seal_datagram, seal_message},
    order::{OrderError, Receipt},
    peer::{Effect, JoinDenied, Ticket, Welcome},
};

/// Collects the effects, writes and news of all parts.
pub(crate) struct Outbox {
    /// The source of all random choices.
    pub(crate) rng: ChaCha8Rng,
    next_ticket: u64,
    /// Effects for the driver, in the order in which it must start them.
    pub(crate) effects: VecDeque<Effect>,
    /// Requests to write.
    pub(crate) orders: Orders,
    /// This node's records that are due.
    pub(crate) publisher: Publisher,
    /// News for other nodes.
    pub(crate) rumours: Rumours,
    /// The limit for rumours about the records of other nodes.
    forwarding: Forwarding,
    /// Requests to the disk.
    pub(crate) disk: Disk,
    pub(crate) votes: votes::Votes,
    /// The highest incarnation that is reserved on the disk.
    pub(crate) incarnation_reserved: u64,
    /// How often this run may still replace facts of an earlier run.
    pub(crate) corrections_left: u8,
}

impl Outbox {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            rng: ChaCha8Rng::seed_from_u64(seed),
            next_ticket: 0,
            effects: VecDeque::new(),
            orders: Orders::default(),
            publisher: Publisher::all(),
            rumours: Rumours::default(),
            forwarding: Forwarding::default(),
            disk: Disk::default(),
            votes: votes::Votes::default(),
            incarnation_reserved: 0,
            corrections_left: 3,
        }
    }

    /// A new number for a request to the driver.
    pub(crate) fn new_ticket(&mut self) -> Ticket {
        self.next_ticket += 1;
        Ticket(self.next_ticket)
    }

    /// Sends a packet, with the root digests in front.
    pub(crate) fn datagram(&mut self, known: &Knowledge, to: NodeId, packet: &[u8]) {
        let bytes = seal_datagram(known.heartbeat_for(&to), packet);
        self.effects.push_back(Effect::Datagram { to, bytes });
    }

    /// Answers a question of another node.
    pub(crate) fn answer(&mut self, ticket: Ticket, answer: &Answer) {
        self.effects.push_back(Effect::Answer {
            ticket,
            bytes: seal_message(answer),
        });
    }

    /// Reports the result of an order.
    pub(crate) fn answer_order(&mut self, ticket: Ticket, result: Result<Receipt, OrderError>) {
        self.effects.push_back(Effect::Ordered { ticket, result });
    }

    /// Reports the result of a request to join.
    pub(crate) fn answer_join(&mut self, ticket: Ticket, result: Result<Welcome, JoinDenied>) {
        self.effects.push_back(Effect::Joined { ticket, result });
    }
}
