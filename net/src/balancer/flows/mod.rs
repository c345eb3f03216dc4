//! Forwards UDP packets from a client to a task, and the answers back.
//!
//! A flow is all packets between one address of a client and one address of this node. It begins with its first packet,
//! without any set-up: a packet to a task on another node names the task, and goes over the data connection between the
//! two nodes. A flow stays with its task until the task ends, the task's node can't be reached, or answers stop. Then
//! the flow moves to another task. If the old task no longer listens, the new task also gets the flow's last unanswered
//! packet, unless that packet is large. Delivery is not guaranteed: a packet that finds a queue full is dropped and
//! counted, as on any network.
//!
//! A silent flow is forgotten: after 30 s if it was never answered, else after 120 s, as in Linux's own connection
//! tracking.

mod choice;
mod client;
mod event;
mod listener;
mod onward;
mod reply;
mod served;
mod socket;
mod table;
mod task_socket;

mod wire;

use std::{
    collections::HashMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use tokio::sync::{Semaphore, mpsc};

pub(super) use self::listener::{PublishedPackets, VirtualPackets};
use self::{
    event::Event,
    served::FarKey,
    table::{Delivery, Key, Table},
    wire::{FlowId, Head, Hop, Kind},
};
use super::Forwarder;
use crate::{Packets, backends::Loads};

/// The maximum number of flows of one listener, so that one port or network can't use up all permits.
const FLOWS_MAX: usize = 2_048;
/// A fourth of all permits is only for containers on this machine's networks.
const PART_OF_CONTAINERS: usize = 4;
/// The maximum size of the packets that wait for all flows together, in KiB.
const WAITING_KIB: usize = 16 << 10;

/// State that all flows of this node share.
pub(super) struct Flows {
    pub(super) loads: Loads,
    permits_max: usize,
    permits: Arc<Semaphore>,
    /// Permits for containers, so that floods from outside leave them some.
    permits_of_containers: Arc<Semaphore>,
    room: Arc<Semaphore>,
    /// The queues of flows, for answers from other nodes.
    answers: Mutex<HashMap<FlowId, mpsc::WeakSender<Event>>>,
    next_id: AtomicU64,
    served: Table<FarKey>,
    /// Packets that were dropped.
    dropped: AtomicU64,
    /// Packets between two other nodes that this one relayed.
    passed_on: AtomicU64,
}

impl Flows {
    /// `permits` is the maximum number of flows of clients. Flows from other nodes have the same limit, but are counted
    /// separately.
    pub(super) fn new(permits: usize) -> Self {
        let of_containers = permits / PART_OF_CONTAINERS;
        Self {
            loads: Loads::default(),
            permits_max: permits,
            permits: Arc::new(Semaphore::new(permits - of_containers)),
            permits_of_containers: Arc::new(Semaphore::new(of_containers)),
            room: Arc::new(Semaphore::new(WAITING_KIB)),
            answers: Mutex::default(),
            next_id: AtomicU64::new(rand::random()),
            served: Table::new(permits, Arc::new(Semaphore::new(permits))),
            dropped: AtomicU64::new(0),
            passed_on: AtomicU64::new(0),
        }
    }

    /// A table for the flows of a published port.
    fn table(&self) -> Table<Key> {
        Table::new(FLOWS_MAX.min(self.permits_max / 2), self.permits.clone())
    }

    /// A table for the flows of a network.
    fn inner_table(&self) -> Table<Key> {
        Table::new(
            FLOWS_MAX.min(self.permits_max / 2),
            self.permits_of_containers.clone(),
        )
    }

    fn next_id(&self) -> FlowId {
        FlowId(self.next_id.fetch_add(1, Ordering::Relaxed))
    }

    fn answers(&self) -> MutexGuard<'_, HashMap<FlowId, mpsc::WeakSender<Event>>> {
        // A panic can't leave the data half changed, so a poisoned lock is safe to use.
        self.answers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn count_if_dropped(&self, delivery: Delivery) {
        if delivery == Delivery::Taken {
            return;
        }
        let dropped = self.dropped.fetch_add(1, Ordering::Relaxed) + 1;
        // Log the first, and then each time the number has doubled.
        if dropped.is_power_of_two() {
            let why = match delivery {
                Delivery::NoPermit => "too many flows at once",
                _ => "they arrive faster than they are forwarded",
            };
            tracing::warn!(target: crate::BALANCER_LOG, dropped, why, "UDP packets of clients are dropped");
        }
    }
}

/// Passes packets from other nodes to their flows, and relays packets between other nodes, until this is cancelled.
pub(super) async fn dispatch(forwarder: Arc<Forwarder>, mut packets: Packets) {
    while let Some((by, packet)) = packets.recv().await {
        let Some((head, bytes)) = Head::of(&packet) else {
            tracing::debug!(target: crate::BALANCER_LOG, %by, "dropped a malformed packet from another node");
            continue;
        };
        match (head.hop, head.kind) {
            (Hop::Onward(to), _) => onward::pass_on(&forwarder, by, to, head, &bytes),
            (_, Kind::Question(_)) => served::take(&forwarder, by, head, bytes),
            (_, Kind::Answer | Kind::Gone) => {
                let flows = &forwarder.flows;
                let known = flows.answers().get(&head.flow).cloned();
                let Some(queue) = known.and_then(|known| known.upgrade()) else {
                    continue;
                };
                let event = Event::of_node(by, head, bytes, &flows.room);
                if event.is_none_or(|event| queue.try_send(event).is_err()) {
                    flows.count_if_dropped(Delivery::Dropped);
                }
            }
        }
    }
}
