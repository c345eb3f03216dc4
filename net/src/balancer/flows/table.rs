//! A table of flows: those of one listener, or those from all other nodes.
//!
//! UDP has no message that ends a flow, so a flow ends after a silence. If a new flow finds no free permit, silent
//! flows end sooner. That does little harm: a client that has its answer loses nothing, and a flow that continues later
//! just begins again. If no flow is silent, the client with the most flows loses half of them.

use std::{
    collections::HashMap,
    hash::Hash,
    net::SocketAddr,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
    time::Instant,
};

use super::event::Event;

/// The maximum number of packets that wait for one flow. Further packets are dropped.
const QUEUED: usize = 1_024;
/// A flow that was never answered is forgotten after this silence.
pub(super) const UNANSWERED_FOR: Duration = Duration::from_secs(30);
/// A flow that was answered is forgotten after this silence.
pub(super) const SILENT_FOR: Duration = Duration::from_secs(120);
/// A flow that was silent for this time ends if its permit is needed.
const SILENT_MIN: Duration = Duration::from_secs(1);
/// After this silence, the table also compares [`Entry::asked`]. The time is less than the 30 s after which Linux's
/// connection tracking may use the same addresses for another flow.
const COMPARE_AFTER: Duration = Duration::from_secs(20);
/// The minimum time between two searches for silent flows.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// A client's address, and this node's address that it sends to.
pub(super) type Key = (SocketAddr, SocketAddr);

struct Entry {
    number: u64,
    queue: mpsc::Sender<Event>,
    seen: Seen,
    asked: Option<SocketAddr>,
    client: Option<u128>,
    _permit: OwnedSemaphorePermit,
    _service_permit: ServicePermit,
}

/// What a table needs to know about a packet that may begin a flow. The table asks only when needed, because finding
/// out can be slow.
pub(super) trait FirstPacket {
    /// The virtual address that the client sent to. `None` if the packet was not sent to a virtual address.
    fn asked(&self) -> Option<SocketAddr>;
    /// A permit of the service that the packet is for.
    fn service_permit(&self) -> ServicePermit;
    /// The client, as `permits::source` identifies it. `None` if the flow does not count for a client.
    fn client(&self) -> Option<u128> {
        None
    }
}

/// The permit that a new flow gets from its service.
pub(super) enum ServicePermit {
    /// The service had a permit.
    Permit {
        /// Held until the flow ends.
        _held: OwnedSemaphorePermit,
    },
    /// The flow needs no permit from a service.
    NotCounted,
    /// The service has no permit left.
    Full,
}

impl ServicePermit {
    pub(super) fn of(permit: Option<OwnedSemaphorePermit>) -> Self {
        permit.map_or(Self::Full, |_held| Self::Permit { _held })
    }
}

/// A first packet whose flow does not count for a service or client. The flow's key alone identifies the flow.
pub(super) struct Uncounted;

impl FirstPacket for Uncounted {
    fn asked(&self) -> Option<SocketAddr> {
        None
    }

    fn service_permit(&self) -> ServicePermit {
        ServicePermit::NotCounted
    }
}

struct Held<K> {
    flows: HashMap<K, Entry>,
    begun: u64,
    looked_at: Option<Instant>,
}

impl<K: Eq + Hash> Held<K> {
    /// Ends every second flow of the client that has the most flows, unless the newcomer has about as many.
    fn halve_flows_of_largest_client(&mut self, newcomer: Option<u128>) {
        let mut of_clients: HashMap<u128, usize> = HashMap::new();
        for client in self.flows.values().filter_map(|entry| entry.client) {
            *of_clients.entry(client).or_default() += 1;
        }
        let own = newcomer.and_then(|client| of_clients.get(&client).copied());
        let most = of_clients.into_iter().max_by_key(|(_, flows)| *flows);
        let Some((client, _)) = most.filter(|(_, flows)| *flows > own.unwrap_or(0) + 1) else {
            return;
        };
        let mut is_kept = false;
        self.flows.retain(|_, entry| {
            is_kept ^= entry.client == Some(client);
            entry.client != Some(client) || is_kept
        });
    }
}

struct Inner<K> {
    held: Mutex<Held<K>>,
    limit: usize,
    permits: Arc<Semaphore>,
}

/// A table of flows. Clones share the flows.
pub(super) struct Table<K>(Arc<Inner<K>>);

impl<K> Clone for Table<K> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

/// The time of a flow's last traffic.
#[derive(Clone)]
struct Seen {
    start: Instant,
    /// Milliseconds from the start to the last traffic.
    after: Arc<AtomicU64>,
}

impl Seen {
    fn now() -> Self {
        Self {
            start: Instant::now(),
            after: Arc::default(),
        }
    }

    fn touch(&self) {
        let after = u64::try_from(self.start.elapsed().as_millis());
        self.after
            .store(after.unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    fn at(&self) -> Instant {
        self.start + Duration::from_millis(self.after.load(Ordering::Relaxed))
    }
}

/// The part of a flow that its Tokio task holds. The flow ends when this is dropped.
pub(super) struct Flow<K: Eq + Hash> {
    /// Events for the flow. The queue closes when the flow has to end, for example because another flow needs its
    /// permit.
    pub(super) queue: mpsc::Receiver<Event>,
    /// Sends to the same queue, without keeping it open.
    pub(super) sender: mpsc::WeakSender<Event>,
    seen: Seen,
    table: Table<K>,
    key: K,
    number: u64,
}

impl<K: Eq + Hash> Flow<K> {
    /// Records traffic now.
    pub(super) fn touch(&self) {
        self.seen.touch();
    }

    /// The time of the last traffic.
    pub(super) fn seen_at(&self) -> Instant {
        self.seen.at()
    }
}

impl<K: Eq + Hash> Drop for Flow<K> {
    fn drop(&mut self) {
        let mut held = self.table.held();
        let is_own = |entry: &Entry| entry.number == self.number;
        if held.flows.get(&self.key).is_some_and(is_own) {
            held.flows.remove(&self.key);
        }
    }
}

/// What happened to a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Delivery {
    /// The packet is in the queue of its flow.
    Taken,
    /// The packet was dropped, because a queue is full.
    Dropped,
    /// The packet would begin a new flow, but there is no permit for one.
    NoPermit,
}

impl<K: Eq + Hash + Clone> Table<K> {
    /// `limit` is the maximum number of flows in this table. Each flow also takes one of `permits`.
    pub(super) fn new(limit: usize, permits: Arc<Semaphore>) -> Self {
        Self(Arc::new(Inner {
            held: Mutex::new(Held {
                flows: HashMap::new(),
                begun: 0,
                looked_at: None,
            }),
            limit,
            permits,
        }))
    }
}

impl<K: Eq + Hash> Table<K> {
    fn held(&self) -> MutexGuard<'_, Held<K>> {
        // A panic can't leave the data half changed, so a poisoned lock is safe to use.
        self.0.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Ends all flows.
    pub(super) fn clear(&self) {
        self.held().flows.clear();
    }

    #[cfg(test)]
    fn len(&self) -> usize {
        self.held().flows.len()
    }
}

impl<K: Eq + Hash + Clone> Table<K> {
    /// Passes a packet to its flow. A packet without a flow begins one, if there are permits for it.
    pub(super) fn deliver(
        &self,
        key: K,
        event: Event,
        first: &impl FirstPacket,
        begin: impl FnOnce(Flow<K>),
    ) -> Delivery {
        let mut held = self.held();
        let event = match held.flows.get(&key) {
            // The same addresses now belong to another flow.
            Some(entry)
                if entry.seen.at().elapsed() >= COMPARE_AFTER && first.asked() != entry.asked =>
            {
                held.flows.remove(&key);
                event
            }
            Some(entry) => {
                entry.seen.touch();
                match entry.queue.try_send(event) {
                    Ok(()) => return Delivery::Taken,
                    Err(mpsc::error::TrySendError::Full(_)) => return Delivery::Dropped,
                    // This flow has just ended.
                    Err(mpsc::error::TrySendError::Closed(event)) => event,
                }
            }
            None => event,
        };
        let Some((permit, service_permit)) = self.permit(&mut held, first) else {
            return Delivery::NoPermit;
        };
        let (queue, receiver) = mpsc::channel(QUEUED);
        let sender = queue.downgrade();
        held.begun += 1;
        let (number, seen) = (held.begun, Seen::now());
        // The new queue has room for the first event.
        let _ = queue.try_send(event);
        let entry = Entry {
            number,
            queue,
            seen: seen.clone(),
            asked: first.asked(),
            client: first.client(),
            _permit: permit,
            _service_permit: service_permit,
        };
        held.flows.insert(key.clone(), entry);
        drop(held);
        begin(Flow {
            queue: receiver,
            sender,
            seen,
            table: self.clone(),
            key,
            number,
        });
        Delivery::Taken
    }

    fn permit(
        &self,
        held: &mut Held<K>,
        first: &impl FirstPacket,
    ) -> Option<(OwnedSemaphorePermit, ServicePermit)> {
        let free = |held: &Held<K>| {
            let has_room = held.flows.len() < self.0.limit;
            let permit = has_room.then(|| self.0.permits.clone().try_acquire_owned().ok())??;
            match first.service_permit() {
                ServicePermit::Full => None,
                service_permit => Some((permit, service_permit)),
            }
        };
        if let Some(permit) = free(held) {
            return Some(permit);
        }
        let now = Instant::now();
        if held.looked_at.is_some_and(|at| now - at < LOOK_EVERY) {
            return None;
        }
        held.looked_at = Some(now);
        let is_active = |entry: &mut Entry| now.duration_since(entry.seen.at()) < SILENT_MIN;
        held.flows.retain(|_, entry| is_active(entry));
        free(held).or_else(|| {
            held.halve_flows_of_largest_client(first.client());
            free(held)
        })
    }
}

#[cfg(test)]
mod tests;
