//! Moves packets between the device and other nodes.

use std::{
    collections::VecDeque,
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::{Duration, Instant},
};

use bytes::Bytes;
use shoal_membership::NodeId;
use tokio_util::task::AbortOnDropHandle;

use super::{
    counters::{Outcome, PacketCounters},
    device::{Device, ReadBuffers},
    routes::{Place, Routes},
    wire::{Hop, Packet},
};
use crate::{
    Endpoint,
    endpoint::tunnel::{BATCH, TunnelReceiver},
};

/// The first packets of a container may be faster than the report of its address. So many wait for it, for so long.
const EARLY_MAX: usize = 256;
const EARLY_TIME_MAX: Duration = Duration::from_secs(2);
/// Relays whose round trips differ by less count as equally near. Otherwise jitter would reorder packets.
const ROUND_TRIP_STEP_MS: u128 = 20;

#[derive(Default)]
struct State {
    routes: Option<Arc<Routes>>,
    device: Weak<Device>,
    early: VecDeque<(Instant, NodeId, Bytes)>,
}

pub(super) struct Router {
    endpoint: Endpoint,
    counters: Arc<PacketCounters>,
    state: Mutex<State>,
}

impl Router {
    pub(super) fn new(endpoint: &Endpoint, counters: Arc<PacketCounters>) -> Arc<Self> {
        let router = Arc::new(Self {
            endpoint: endpoint.clone(),
            counters,
            state: Mutex::default(),
        });
        endpoint.receive_tunnel(Arc::<Self>::downgrade(&router));
        router
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set_routes(&self, routes: Option<Arc<Routes>>) {
        self.state().routes = routes;
        let early = std::mem::take(&mut self.state().early);
        for (at, by, message) in early
            .into_iter()
            .filter(|(at, ..)| at.elapsed() < EARLY_TIME_MAX)
        {
            self.deliver(by, &[message], Some(at));
        }
    }

    pub(super) fn device(&self) -> Option<Arc<Device>> {
        self.state().device.upgrade()
    }

    /// Uses a device until the handle is dropped.
    pub(super) fn attach(
        self: &Arc<Self>,
        open: impl FnOnce() -> io::Result<Device>,
    ) -> io::Result<AbortOnDropHandle<()>> {
        let _runtime = self.endpoint.runtime().enter();
        let device = Arc::new(open()?);
        self.state().device = Arc::downgrade(&device);
        Ok(AbortOnDropHandle::new(tokio::spawn(
            self.clone().read(device),
        )))
    }

    async fn read(self: Arc<Self>, device: Arc<Device>) {
        let (mut buffers, mut batch) = (ReadBuffers::new(), Vec::new());
        loop {
            let (mut routes, mut count) = (None, 0);
            let read = device.read(&mut buffers, BATCH, |bytes| {
                count += 1;
                let routes = routes.get_or_insert_with(|| self.state().routes.clone());
                let routed = bytes
                    .and_then(Packet::of)
                    .ok_or(Outcome::Malformed)
                    .and_then(|packet| {
                        Ok((
                            routes.as_ref().ok_or(Outcome::NoRoute)?.outgoing(packet)?,
                            Hop::Direct.message(packet.bytes),
                        ))
                    });
                match routed {
                    Ok(routed) => batch.push(routed),
                    Err(outcome) => self.counters.add(outcome, 1),
                }
            });
            if let Err(error) = read.await {
                return tracing::warn!(target: crate::BALANCER_LOG, %error, "the tunnel's device was deleted");
            }
            if let Some(routes) = routes.flatten() {
                batch
                    .chunk_by_mut(|one, next| one.0 == next.0)
                    .for_each(|packets| self.send(&routes, packets));
            }
            batch.clear();
            if count >= BATCH {
                tokio::task::yield_now().await;
            }
        }
    }

    fn is_apart(&self, routes: &Routes, node: NodeId) -> bool {
        routes.are_apart(self.endpoint.id(), node) || self.endpoint.needs_relay(node)
    }

    fn relay_to(&self, routes: &Routes, to: Place) -> Option<NodeId> {
        self.endpoint.retry_distant(to.node);
        let able = routes
            .between(to)
            .filter(|node| routes.relays.contains(node) && !self.endpoint.is_out_of_reach(*node));
        able.min_by_key(|node| {
            self.endpoint
                .cost_of_relay(*node, to.node)
                .unwrap_or(Duration::MAX)
                .as_millis()
                / ROUND_TRIP_STEP_MS
        })
    }

    /// Sends packets that all have the same place.
    fn send(&self, routes: &Routes, packets: &mut [(Place, Bytes)]) {
        let (to, count) = (packets[0].0, packets.len());
        let packets = packets.iter_mut().map(|(_, packet)| std::mem::take(packet));
        let sent = match self
            .is_apart(routes, to.node)
            .then(|| self.relay_to(routes, to))
            .flatten()
        {
            Some(relay) => self.endpoint.send_tunnel(
                relay,
                packets.map(|packet| Hop::Onward(to.node).message(&packet)),
            ),
            None => self.endpoint.send_tunnel(to.node, packets),
        };
        self.counters.add(Outcome::Sent, sent);
        self.counters.add(Outcome::NoRoom, count - sent);
    }

    /// The packet for the device, or else what became of the message.
    fn judge<'a>(
        &self,
        routes: Option<&Routes>,
        by: NodeId,
        message: &'a [u8],
    ) -> Result<&'a [u8], Outcome> {
        let (hop, packet) = Hop::of(message).ok_or(Outcome::Malformed)?;
        let routes = routes.ok_or(Outcome::NoRoute);
        let origin = match hop {
            Hop::Direct => by,
            Hop::Relayed(origin) if self.is_apart(routes?, origin) => origin,
            Hop::Relayed(_) => return Err(Outcome::Forbidden),
            // The last node judges the packet. A relay may not even have its network.
            Hop::Onward(to) => {
                let sent = self
                    .endpoint
                    .send_tunnel(to, std::iter::once(Hop::Relayed(by).message(packet.bytes)));
                return Err(if sent == 0 {
                    Outcome::NoRoom
                } else {
                    Outcome::Relayed
                });
            }
        };
        routes?.incoming(packet, origin, by).map(|()| packet.bytes)
    }

    /// `waiting_since` is set for messages that have come too early, and were counted then.
    fn deliver(&self, by: NodeId, messages: &[Bytes], waiting_since: Option<Instant>) {
        let (routes, device) = {
            let state = self.state();
            (state.routes.clone(), state.device.upgrade())
        };
        let mut passed = Vec::with_capacity(messages.len());
        for message in messages {
            match self.judge(routes.as_deref(), by, message) {
                Ok(packet) => passed.push(packet),
                Err(outcome) => {
                    self.counters.add(outcome, waiting_since.is_none().into());
                    if outcome == Outcome::UnknownSource {
                        let early = &mut self.state().early;
                        early.drain(..early.len().saturating_sub(EARLY_MAX - 1));
                        early.push_back((
                            waiting_since.unwrap_or_else(Instant::now),
                            by,
                            Bytes::copy_from_slice(message),
                        ));
                    }
                }
            }
        }
        let outcome = match device.map(|device| device.write(&passed)) {
            Some(Ok(())) => Outcome::Received,
            Some(Err(_)) => Outcome::Malformed,
            None => Outcome::NoRoute,
        };
        self.counters.add(outcome, passed.len());
    }
}

impl TunnelReceiver for Router {
    fn receive(&self, from: NodeId, packets: &[Bytes]) {
        self.deliver(from, packets, None);
    }
}
