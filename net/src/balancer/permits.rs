//! Limits how many connections are open at a time, and decides which connection is closed for a new one.
//!
//! There are two sides: clients from outside, and containers, which connect through a network of services. There is a
//! limit for all connections together (`total`), and one for each service and side (`of_service`). When a limit is
//! reached, an old connection is closed for the new one. It is taken from the client that holds the most connections to
//! all services together. So a flood from one client replaces only its own connections, even if the client floods
//! several services. If several clients hold the most, the connection is taken from the service with the most.
//!
//! A request that takes much memory counts as several connections.
//!
//! Many clients from outside may each hold less than one container. So they can't replace connections of containers
//! while these hold at most half of all.
//!
//! A connection that was used within the last second is closed only if the new connection's client or service has
//! fewer connections.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    net::IpAddr,
    pin::pin,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use shoal_membership::{NetworkId, ServiceId};
use tokio::{
    sync::Notify,
    time::{Instant, timeout},
};

use crate::copying::Used;

/// A connection without traffic for this time is idle.
const IDLE_AFTER: Duration = Duration::from_secs(1);
/// Time limit for closing a connection to make room for another one.
const CLOSE_TIME_MAX: Duration = Duration::from_secs(1);
/// A request counts at most as this part of a service's connections. On a system that allows few open files, these run
/// out before the memory.
const LARGE_PART: usize = 16;
/// An IPv6 client can choose any address of its /64 network, so only these bits count.
const NETWORK_BITS: u128 = !0 << 64;

/// The owner of a connection: its side, its service and the client's address, each as a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Party([u128; 3]);

impl Party {
    /// `network` is the network through which a container connects, or `None` for a client from outside.
    pub(super) fn of(
        network: Option<NetworkId>,
        service: Option<ServiceId>,
        client: Option<IpAddr>,
    ) -> Self {
        Self([
            u128::from(network.is_some()),
            service.map_or(0, |service| service.0),
            client.map_or(0, source),
        ])
    }

    /// The side and the service.
    fn service(&self) -> [u128; 2] {
        [self.0[0], self.0[1]]
    }

    /// The side and the client's address. If the address is unknown, all such clients of a service count as one client.
    fn client(&self) -> [u128; 3] {
        let [side, service, client] = self.0;
        [side, client, if client == 0 { service } else { 0 }]
    }

    /// False for the connection of a website's client. Its requests have permits of their own, which name the service.
    fn has_service(&self) -> bool {
        self.0[1] != 0
    }

    fn is_container(&self) -> bool {
        self.0[0] == 1
    }
}

/// What counts as one client: an IPv4 address, or an IPv6 /64 network.
pub(super) fn source(client: IpAddr) -> u128 {
    match client.to_canonical() {
        IpAddr::V4(client) => u128::from(client.to_ipv6_mapped()),
        IpAddr::V6(client) => u128::from(client) & NETWORK_BITS,
    }
}

/// A connection that holds a permit.
#[derive(Debug)]
pub(super) struct Holder {
    party: Party,
    number: u64,
    /// As how many connections it counts.
    size: usize,
    pub(super) used: Used,
    is_closing: AtomicBool,
    close: Notify,
}

#[derive(Debug, Default)]
struct Held {
    all: BTreeMap<(Party, u64), Arc<Holder>>,
    /// The number of all connections.
    total: usize,
    /// The number of connections by side and service.
    of_services: BTreeMap<[u128; 2], usize>,
    begun: u64,
}

/// The permits for one kind of connection.
#[derive(Debug)]
pub(super) struct Permits {
    held: Mutex<Held>,
    total: usize,
    of_service: usize,
    freed: Notify,
    /// Connections that were closed to make room for others.
    closed: AtomicU64,
}

/// A connection's permit. It is free again when this is dropped.
#[derive(Debug)]
pub(super) struct Permit {
    permits: Arc<Permits>,
    pub(super) holder: Arc<Holder>,
}

impl Permit {
    /// Runs the connection until it ends or is closed for another one.
    pub(super) async fn serve(self, connection: impl Future) {
        tokio::select! {
            _ = connection => {}
            () = self.holder.close.notified() => {}
        }
    }
}

/// What to do if no permit is free.
#[derive(Debug, PartialEq, Eq)]
enum Full {
    /// Wait: a permit will be free in a moment.
    Wait,
    /// Refuse: no connection can be closed for this one.
    Refuse,
}

impl Permits {
    /// `total` is the maximum number of connections. `of_service` is the maximum for each service and side.
    pub(super) fn new(total: usize, of_service: usize) -> Arc<Self> {
        Arc::new(Self {
            held: Mutex::default(),
            total,
            of_service,
            freed: Notify::new(),
            closed: AtomicU64::new(0),
        })
    }

    /// The number of connections that were closed to make room for others.
    pub(super) fn closed(&self) -> u64 {
        self.closed.load(Ordering::Relaxed)
    }

    fn held(&self) -> MutexGuard<'_, Held> {
        // A panic can't leave the data half changed, so a poisoned lock is safe to use.
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes a permit for a new connection. If none is free, closes another connection, which [`to_close`] chooses.
    /// Returns `None` if no connection can be closed, or if closing takes too long.
    pub(super) async fn take(self: &Arc<Self>, party: Party) -> Option<Permit> {
        self.take_large(party, 1).await
    }

    /// Like [`Permits::take`], for a request that takes as much memory as `size` connections.
    pub(super) async fn take_large(self: &Arc<Self>, party: Party, size: usize) -> Option<Permit> {
        let size = size.min(self.of_service / LARGE_PART).max(1);
        self.until(|| self.try_take(party, size)).await
    }

    /// Waits until the connections to services have ended that are younger than `age_max` now. Later ones don't count.
    pub(super) async fn wait_for_young(&self, age_max: Duration) {
        let now = Instant::now();
        let is_young = |one: &Arc<Holder>| {
            let age = now.checked_duration_since(one.used.start());
            one.party.has_service() && age.is_some_and(|age| age < age_max)
        };
        loop {
            let mut freed = pin!(self.freed.notified());
            freed.as_mut().enable();
            let is_over = !self.held().all.values().any(is_young);
            if is_over {
                return;
            }
            freed.await;
        }
    }

    /// Repeats an attempt each time a permit becomes free, until it succeeds or can't succeed, for at most a second.
    async fn until<T>(&self, attempt: impl Fn() -> Result<T, Full>) -> Option<T> {
        // Usually this works at once, without waiting for a notification.
        if let Ok(done) = attempt() {
            return Some(done);
        }
        let trying = async {
            loop {
                let mut freed = pin!(self.freed.notified());
                freed.as_mut().enable();
                match attempt() {
                    Ok(done) => return Some(done),
                    Err(Full::Refuse) => return None,
                    Err(Full::Wait) => freed.await,
                }
            }
        };
        timeout(CLOSE_TIME_MAX, trying).await.ok().flatten()
    }

    fn try_take(self: &Arc<Self>, party: Party, size: usize) -> Result<Permit, Full> {
        let mut held = self.held();
        let service = party.service();
        let of_service = held.of_services.get(&service).copied().unwrap_or(0);
        if of_service + size > self.of_service {
            let all = held.all.values();
            let own = all.filter(|one| one.party.service() == service);
            return Err(self.close_one(own.collect(), party, size));
        }
        if held.total + size > self.total {
            return Err(self.close_one(held.all.values().collect(), party, size));
        }
        held.begun += 1;
        let holder = Arc::new(Holder {
            party,
            number: held.begun,
            size,
            used: Used::now(),

            is_closing: AtomicBool::new(false),
            close: Notify::new(),
        });
        held.all.insert((party, holder.number), holder.clone());
        *held.of_services.entry(service).or_default() += size;
        held.total += size;
        drop(held);
        Ok(Permit {
            permits: self.clone(),
            holder,
        })
    }

    /// Closes one of these connections for a newcomer of this size, unless one is closing already. The connections must
    /// be sorted by party.
    fn close_one(&self, among: Vec<&Arc<Holder>>, newcomer: Party, size: usize) -> Full {
        if among
            .iter()
            .any(|one| one.is_closing.load(Ordering::Relaxed))
        {
            return Full::Wait;
        }
        let Some(one) = to_close(&among, newcomer, size) else {
            return Full::Refuse;
        };
        one.is_closing.store(true, Ordering::Relaxed);
        one.close.notify_one();
        let closed = self.closed.fetch_add(1, Ordering::Relaxed) + 1;
        // Log the first, and then each time the number has doubled.
        if closed.is_power_of_two() {
            tracing::warn!(
                target: crate::BALANCER_LOG,
                closed,
                "too many connections at once: old connections are closed for new ones. To allow more, raise SHOAL_MAX_CONNECTIONS"
            );
        }
        Full::Wait
    }
}

/// How many connections each client and each service has.
#[derive(Debug, Default)]
struct Shares {
    of_clients: BTreeMap<[u128; 3], usize>,
    of_services: BTreeMap<[u128; 2], usize>,
}

impl Shares {
    fn add(&mut self, party: Party, connections: usize) {
        *self.of_clients.entry(party.client()).or_default() += connections;
        *self.of_services.entry(party.service()).or_default() += connections;
    }

    fn of_client(&self, party: Party) -> usize {
        self.of_clients.get(&party.client()).copied().unwrap_or(0)
    }

    fn of_service(&self, party: Party) -> usize {
        self.of_services.get(&party.service()).copied().unwrap_or(0)
    }

    /// Whether the newcomer has less than this party, even with `size` more connections. The services count only if the
    /// newcomer's client does not get more connections than the party's client.
    fn has_less(&self, newcomer: Party, size: usize, party: Party) -> bool {
        let (own, others) = (self.of_client(newcomer), self.of_client(party));
        let may_grow = own < others || newcomer.client() == party.client();
        let is_smaller = || self.of_service(party) > self.of_service(newcomer) + size;
        others > own + size || may_grow && is_smaller()
    }
}

/// The connection to close for a newcomer: of the client that holds the most, and of this client's largest service, the
/// longest idle connection. Returns `None` if it is in use and the newcomer does not have less. The connections must be
/// sorted by party.
fn to_close<'a>(
    among: &[&'a Arc<Holder>],
    newcomer: Party,
    size: usize,
) -> Option<&'a Arc<Holder>> {
    let mut shares = Shares::default();
    let (mut all, mut of_containers) = (0, 0);
    for part in among.chunk_by(|one, next| one.party == next.party) {
        let party = part[0].party;
        let connections = part.iter().map(|one| one.size).sum();
        shares.add(party, connections);
        all += connections;
        of_containers += usize::from(party.is_container()) * connections;
    }
    let spares_containers = !newcomer.is_container() && of_containers * 2 <= all;
    let parts = among.chunk_by(|one, next| one.party == next.party);
    let parts = parts.filter(|part| !(spares_containers && part[0].party.is_container()));
    let largest = parts.min_by_key(|part| {
        let party = part[0].party;
        let longest_idle = part.iter().map(|one| one.used.at()).min();
        let (client, service) = (shares.of_client(party), shares.of_service(party));
        (Reverse(client), Reverse(service), longest_idle)
    })?;
    let longest_idle = largest.iter().min_by_key(|one| one.used.at())?;
    let is_idle = longest_idle.used.at().elapsed() >= IDLE_AFTER;
    let may_close = is_idle || shares.has_less(newcomer, size, longest_idle.party);
    may_close.then_some(*longest_idle)
}

impl Drop for Permit {
    fn drop(&mut self) {
        let Holder {
            party,
            number,
            size,
            ..
        } = *self.holder;
        let mut held = self.permits.held();
        held.all.remove(&(party, number));
        held.total -= size;
        if let Some(of_service) = held.of_services.get_mut(&party.service()) {
            *of_service -= size;
            if *of_service == 0 {
                held.of_services.remove(&party.service());
            }
        }
        drop(held);
        self.permits.freed.notify_waiters();
    }
}

#[cfg(test)]
mod tests;
