//! The queue of everything that this node wants to write: orders of users, admissions, and its own findings.
//!
//! `orders/` processes the queue. Each request is checked against the registry as it is at that time.

use std::{collections::VecDeque, sync::Arc};

use shoal_membership::{NodeId, PublicKey, Signature};

use super::Outbox;
use crate::{
    app::JobOutput,
    order::{AppOrder, Command, OrderError, WriteConcern},
    payload::Restore,
    peer::{
        Input, JoinDenied, Ticket,
        knowledge::{Desired, Nodes},
    },
    reconcile::SlotKey,
    registry::{Key, Signed},
    spec::Availability,
};

/// The maximum number of requests that wait.
pub(crate) const QUEUE_MAX: usize = ORDERS_MAX * 2;
/// Orders are refused from this number on. Their senders can try again, but some findings are made only once.
const ORDERS_MAX: usize = 1_024;

/// Where a write comes from, and what is needed to report its result.
#[derive(Debug)]
pub(crate) enum Origin {
    Order {
        ticket: Ticket,
        concern: WriteConcern,
        id: String,
        warnings: Vec<String>,
    },
    Join {
        ticket: Ticket,
    },
    /// A finding of this node.
    Machine {
        key: Key,
        payload: Option<Vec<u8>>,
    },
    /// The end of a move, a restore or a step. If it fails, its part requests it again.
    Handover,
}

/// A request that becomes a write if it is accepted.
#[derive(Debug)]
pub(crate) enum WriteRequest {
    Order {
        ticket: Ticket,
        order: Command,
        concern: WriteConcern,
    },
    Token(TokenRequest),
    Join {
        ticket: Ticket,
        key: PublicKey,
        token: String,
        proof: Option<Signature>,
        availability: Availability,
    },
    /// A finding of this node.
    Machine {
        key: Key,
        payload: Option<Vec<u8>>,
    },
    /// Another node has exact copies of volumes, and becomes their home. All homes change in one write to the disk.
    Handover {
        /// The slots under which the homes are recorded.
        homes: Vec<SlotKey>,
        to: NodeId,
    },
    /// This node has restored a copy of volumes, and becomes their home. All homes change in one write to the disk.
    Takeover(Box<Takeover>),
    /// This node has worked on a step of an operation.
    Step(Box<StepReport>),
    /// This node gives an app the protection that its owner has asked for.
    Protect(Box<AppOrder>),
    /// This node orders the move of a slot's data back to its folders.
    Return(SlotKey),
}

/// See [`WriteRequest::Step`]. It has no effect if the operation has gone on meanwhile.
#[derive(Debug)]
pub(crate) struct StepReport {
    pub(crate) app: String,
    /// The id of the operation, and the index of the step.
    pub(crate) step: (u32, usize),
    pub(crate) progress: Progress,
}

/// What has become of a step. The texts are for users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// It is done. For a step about data: on this node.
    Done(JobOutput, NodeId),
    Waits(String),
    Failed(String),
}

/// See [`WriteRequest::Takeover`].
#[derive(Debug)]
pub(crate) struct Takeover {
    /// The slots under which the homes are recorded.
    pub(crate) homes: Vec<SlotKey>,
    /// The node that was their home.
    pub(crate) from: NodeId,
    /// The names of the restored volumes.
    pub(crate) volumes: Vec<String>,
    pub(crate) restore: Restore,
}

impl WriteRequest {
    /// The request of a user, or of a machine that asks to be admitted. `None`: the input is neither.
    pub(crate) fn of(input: Input) -> Option<Self> {
        match input {
            Input::Order {
                ticket,
                order,
                concern,
            } => Some(Self::Order {
                ticket,
                order: order.into(),
                concern,
            }),
            Input::Token {
                ticket,
                id,
                key,
                ttl,
                uses,
                is_standing,
                concern,
            } => Some(Self::Token(TokenRequest {
                ticket,
                id,
                key,
                ttl,
                uses,
                is_standing,
                concern,
            })),
            Input::Join {
                ticket,
                key,
                token,
                proof,
            } => Some(Self::Join {
                ticket,
                key,
                token,
                proof,
                availability: Availability::Active,
            }),
            _ => None,
        }
    }
}

/// A join token to create.
#[derive(Debug)]
pub(crate) struct TokenRequest {
    pub(crate) ticket: Ticket,
    pub(crate) id: String,
    pub(crate) key: PublicKey,
    pub(crate) ttl: Option<u64>,
    pub(crate) uses: Option<u32>,
    pub(crate) is_standing: bool,
    pub(crate) concern: WriteConcern,
}

/// Writes of this node that are not on the disk yet.
#[derive(Debug)]
pub(crate) struct OwnWrites {
    pub(crate) writes: Vec<Arc<Signed>>,
    pub(crate) origin: Origin,
}

/// The waiting requests, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Orders {
    queue: VecDeque<WriteRequest>,
}

impl Orders {
    pub(crate) fn waiting(&self) -> usize {
        self.queue.len()
    }
}

impl Outbox {
    /// Adds a request to the queue, or refuses it at once: if the queue is full, or if it is an order or a request to
    /// join and this node accepts none now.
    pub(crate) fn request_write(&mut self, desired: &Desired, request: WriteRequest) {
        // After this node's removal, orders would be lost.
        let is_order = !matches!(request, WriteRequest::Machine { .. });
        let is_refused = is_order && desired.was_removed;
        let limit = if is_order { ORDERS_MAX } else { QUEUE_MAX };
        if self.orders.queue.len() < limit && !is_refused {
            self.orders.queue.push_back(request);
            return;
        }
        match request {
            WriteRequest::Order { ticket, .. }
            | WriteRequest::Token(TokenRequest { ticket, .. }) => {
                let why = match desired.was_removed {
                    true => OrderError::Removed,
                    false => OrderError::Busy,
                };
                self.answer_order(ticket, Err(why));
            }
            WriteRequest::Join { ticket, .. } => self.answer_join(ticket, Err(JoinDenied::Busy)),
            WriteRequest::Machine { key, .. } => {
                tracing::warn!(%key, "the queue of writes is full: dropping a finding of this node");
            }
            WriteRequest::Handover { .. }
            | WriteRequest::Takeover(_)
            | WriteRequest::Step(_)
            | WriteRequest::Protect(_)
            | WriteRequest::Return(_) => {}
        }
    }

    /// Queues a finding of this node, unless the registry already has the same payload, or the other nodes would refuse
    /// the write. Without a payload, the write removes the entry.
    pub(crate) fn record_fact(&mut self, desired: &Desired, key: Key, payload: Option<Vec<u8>>) {
        if !desired.may_find(&key, payload.as_deref()) {
            return;
        }
        let held = desired
            .registry
            .read(&key)
            .and_then(|signed| signed.write.payload.clone())
            .or_else(|| desired.catalog.zone_data().last(&key).map(<[u8]>::to_vec));
        let mut queue = self.orders.queue.iter_mut();
        let queued = queue.find_map(|queued| match queued {
            WriteRequest::Machine {
                key: other,
                payload,
            } if *other == key => Some(payload),
            _ => None,
        });
        match queued {
            // The newer payload replaces the one in the queue.
            Some(queued) => *queued = payload,
            None if held != payload || self.disk.writes_other_finding(&key, payload.as_deref()) => {
                self.request_write(desired, WriteRequest::Machine { key, payload })
            }
            None => {}
        }
    }

    /// Queues a handover. It replaces one that is queued already.
    pub(crate) fn request_handover(&mut self, desired: &Desired, homes: Vec<SlotKey>, to: NodeId) {
        let queue = &mut self.orders.queue;
        queue.retain(|queued| !matches!(queued, WriteRequest::Handover { .. }));
        self.request_write(desired, WriteRequest::Handover { homes, to });
    }

    /// Drops the queued finding about an entry. It would undo a newer write.
    pub(crate) fn drop_finding(&mut self, outdated: &Key) {
        let queue = &mut self.orders.queue;
        queue.retain(
            |queued| !matches!(queued, WriteRequest::Machine { key, .. } if key == outdated),
        );
    }

    /// Takes the next request from the queue. While the disk fails, findings wait. Orders don't, so users get their
    /// error at once.
    pub(crate) fn next_request(&mut self, disk_refuses: bool) -> Option<WriteRequest> {
        if !disk_refuses {
            return self.orders.queue.pop_front();
        }
        let queue = &mut self.orders.queue;
        let at = queue
            .iter()
            .position(|queued| !matches!(queued, WriteRequest::Machine { .. }))?;
        queue.remove(at)
    }

    /// Handles own writes that were not applied to the registry. `error`: the reason.
    pub(super) fn own_writes_failed(
        &mut self,
        desired: &Desired,
        nodes: &Nodes,
        own: OwnWrites,
        error: &str,
    ) {
        match own.origin {
            Origin::Order { ticket, .. } => {
                let why = match (desired.was_removed, desired.is_demoted()) {
                    (true, _) => OrderError::Removed,
                    (_, true) => nodes.no_manager(desired),
                    _ => desired
                        .denial_of(&own.writes)
                        .map_or_else(|| OrderError::Disk(error.to_owned()), OrderError::Denied),
                };
                self.answer_order(ticket, Err(why));
            }
            Origin::Join { ticket } => self.answer_join(ticket, Err(JoinDenied::Busy)),
            Origin::Machine { key, payload } => {
                let is_newer = |queued: &WriteRequest| matches!(queued, WriteRequest::Machine { key: other, .. } if *other == key);
                if !self.orders.queue.iter().any(is_newer) {
                    self.request_write(desired, WriteRequest::Machine { key, payload });
                }
            }
            Origin::Handover => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        peer::{
            Knowledge,
            samples::{at, knowledge, put},
        },
        registry::kind,
    };

    #[test]
    fn findings_have_a_limit_too() {
        let (known, mut out) = knowledge(1, &[1], at(0, 0));
        for number in 0..=QUEUE_MAX {
            let (key, payload) = (Key::system(kind::JOB, number.to_string()), None);
            out.request_write(&known.desired, WriteRequest::Machine { key, payload });
        }
        assert_eq!(out.orders.waiting(), QUEUE_MAX);
    }

    #[test]
    fn of_several_findings_about_the_same_thing_only_the_last_is_written() {
        let (mut known, mut out) = knowledge(1, &[1], at(0, 0));
        let key = Key::system(kind::FACTS, known.me().to_string());
        let mut find = |known: &Knowledge, facts: &str| {
            out.record_fact(&known.desired, key.clone(), Some(facts.into()));
            out.orders.waiting()
        };
        assert_eq!(find(&known, "old"), 1);
        assert_eq!(find(&known, "new"), 1);
        let Some(WriteRequest::Machine { payload, .. }) = out.next_request(false) else {
            panic!("the finding waits");
        };
        assert_eq!(payload, Some("new".into()));
        put(&mut known, key.clone(), payload);
        out.record_fact(&known.desired, key, Some("new".into()));
        assert_eq!(out.orders.waiting(), 0, "the registry has it already");
    }
}
