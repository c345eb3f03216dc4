//! Writes to the disk. Only one request is open at a time, and it holds everything that has changed since the
//! last one.
//!
//! This node applies and sends its own writes only when they are on the disk.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use shoal_membership::bugs::{self, PlantedBug};

use super::{
    Outbox,
    write_requests::{Origin, OwnWrites},
};
use crate::{
    peer::{
        Batch, Effect, Knowledge, Ticket,
        knowledge::{Clock, Desired, Nodes},
    },
    registry::{Key, Signed},
};

/// The time between a failed request and the next one. An order of a user does not wait.
const RETRY_AFTER: Duration = Duration::from_secs(5);
/// The number of incarnations that are reserved at a time, so that a new incarnation need not wait for the disk.
pub(crate) const INCARNATIONS_RESERVED: u64 = 1_000;

/// The open request, and everything for the next one.
#[derive(Debug, Default)]
pub(crate) struct Disk {
    pub(crate) changed: BTreeSet<Key>,
    pub(crate) own: Option<OwnWrites>,
    meta_changed: bool,
    pub(crate) in_flight: Option<InFlight>,
    retry_at: Option<Duration>,
    /// Questions of peers. Each is answered when the writes that it brought are on the disk.
    pub(crate) waiting: Vec<Ticket>,
}

#[derive(Debug)]
pub(crate) struct InFlight {
    pub(crate) ticket: Ticket,
    pub(crate) changed: BTreeSet<Key>,
    pub(crate) own: Option<OwnWrites>,
    pub(crate) waiting: Vec<Ticket>,
}

impl Disk {
    /// Whether the disk can accept new writes of this node now.
    pub(crate) fn takes_own(&self) -> bool {
        self.own.is_none()
            && self
                .in_flight
                .as_ref()
                .is_none_or(|flight| flight.own.is_none())
    }

    /// Whether a finding about this entry with another payload is on its way to the disk.
    pub(super) fn writes_other_finding(&self, about: &Key, wanted: Option<&[u8]>) -> bool {
        let mut own = self
            .own
            .iter()
            .chain(self.in_flight.iter().flat_map(|flight| &flight.own));
        own.any(|own| matches!(&own.origin, Origin::Machine { key, payload } if key == about && payload.as_deref() != wanted))
    }

    pub(crate) fn put_own(&mut self, own: OwnWrites) {
        self.own = Some(own);
    }

    pub(crate) fn put_changed(&mut self, keys: impl IntoIterator<Item = Key>) {
        self.changed.extend(keys);
    }

    /// Requests a batch even if no entry has changed, for example to store a new incarnation.
    pub(crate) fn put_meta(&mut self) {
        self.meta_changed = true;
    }

    pub(crate) fn wait(&mut self, ticket: Ticket) {
        self.waiting.push(ticket);
    }

    pub(crate) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.retry_at.filter(|_| self.in_flight.is_none())
    }

    /// Whether the last request failed less than [`RETRY_AFTER`] ago.
    pub(crate) fn is_held_back(&self, now: Duration) -> bool {
        self.retry_at.is_some_and(|at| now < at)
    }

    fn has_work(&self, now: Duration) -> bool {
        let has_any = !self.changed.is_empty()
            || self.own.is_some()
            || self.meta_changed
            || !self.waiting.is_empty();
        let must_wait = self.is_held_back(now) && self.own.is_none();
        self.in_flight.is_none() && has_any && !must_wait
    }
}

impl Outbox {
    /// Starts the next request if there is something to write and no request is open. Returns writes that count as
    /// written at once, which only happens with the injected bug `AckBeforeFsync`.
    pub(crate) fn start_request(&mut self, desired: &Desired, clock: &Clock) -> Option<InFlight> {
        if !self.disk.has_work(clock.now.monotonic) {
            return None;
        }
        let changed = std::mem::take(&mut self.disk.changed);
        let own = self.disk.own.take();
        self.disk.meta_changed = false;
        let batch = self.batch(desired, &changed, own.as_ref());
        let ticket = self.new_ticket();
        let waiting = std::mem::take(&mut self.disk.waiting);
        self.disk.in_flight = Some(InFlight {
            ticket,
            changed,
            own,
            waiting,
        });
        self.effects.push_back(Effect::Persist { ticket, batch });
        if bugs::is_planted(PlantedBug::AckBeforeFsync)
            && let Some(flight) = &mut self.disk.in_flight
        {
            let early = InFlight {
                ticket,
                changed: BTreeSet::new(),
                own: flight.own.take(),
                waiting: std::mem::take(&mut flight.waiting),
            };
            return Some(early);
        }
        None
    }

    /// Handles the answer to the open request. Returns the writes if it succeeded.
    pub(crate) fn request_ended(
        &mut self,
        known: &mut Knowledge,
        ticket: Ticket,
        result: Result<(), String>,
    ) -> Option<InFlight> {
        let flight = self
            .disk
            .in_flight
            .take_if(|flight| flight.ticket == ticket)?;
        match result {
            Ok(()) => Some(flight),
            Err(error) => {
                self.request_failed(known, flight, &error);
                None
            }
        }
    }

    /// Answers the peers that waited for these writes, and applies this node's own writes. Returns the changed entries
    /// and the own writes. `None`: no own write was applied.
    pub(crate) fn take_written(
        &mut self,
        desired: &mut Desired,
        nodes: &Nodes,
        flight: InFlight,
    ) -> Option<(BTreeSet<Key>, OwnWrites)> {
        self.disk.retry_at = None;
        for ticket in flight.waiting {
            self.answer(ticket, &crate::gossip::Answer::Held);
        }
        let own = flight.own?;
        // This order must fail. Other nodes refuse it, and it came too late for the file in which the driver saves the
        // orders that only this node has.
        if desired.was_removed && !matches!(own.origin, Origin::Machine { .. }) {
            self.own_writes_failed(desired, nodes, own, "this node was removed");
            return None;
        }
        let may_write = |signed: &Arc<Signed>| {
            let write = &signed.write;
            desired.may_write(&write.key, write.payload.as_deref())
        };
        if !own.writes.iter().all(may_write) || desired.denial_of(&own.writes).is_some() {
            let keys = own.writes.iter().map(|signed| signed.write.key.clone());
            self.disk.put_changed(keys);
            for signed in &own.writes {
                desired.registry.abandon(&signed.write);
            }
            let why = match desired.is_demoted() {
                true => "this node was demoted",
                false => "this node was away for too long and is fetching the cluster's state",
            };
            self.own_writes_failed(desired, nodes, own, why);
            return None;
        }
        let mut changed = BTreeSet::new();
        for signed in &own.writes {
            desired.registry.apply(signed.clone());
            changed.insert(signed.write.key.clone());
            self.rumours.tell_write(signed.clone());
        }
        let further = desired.registry.settle(&changed);
        self.disk.put_changed(further.iter().cloned());
        changed.extend(further);
        Some((changed, own))
    }

    fn batch(&self, desired: &Desired, changed: &BTreeSet<Key>, own: Option<&OwnWrites>) -> Batch {
        let mut entries: BTreeMap<Key, Vec<Arc<Signed>>> = BTreeMap::new();
        for key in changed {
            entries.insert(key.clone(), desired.registry.kept(key));
        }
        for signed in own.into_iter().flat_map(|own| &own.writes) {
            let key = &signed.write.key;
            let mut entry = desired.registry.entry(key).cloned().unwrap_or_default();
            entry.apply(signed.clone());
            let aside = desired.registry.aside();
            let aside = aside.filter(|one| one.write.key == *key);
            let kept = entry.siblings().into_iter().chain(aside.cloned());
            entries.insert(key.clone(), kept.collect());
        }
        Batch {
            entries: entries.into_iter().collect(),
            author: (
                desired.registry.author().generation,
                desired.registry.counter(),
            ),
            incarnation: match bugs::is_planted(PlantedBug::IncarnationNotPersisted) {
                true => 0,
                false => self.incarnation_reserved,
            },
        }
    }

    /// Writes everything to a new, empty store. At the start, the damaged store may have reported too low a number for
    /// this node's last write. So this node continues with a new generation.
    pub(crate) fn store_replaced(&mut self, desired: &mut Desired, generation: u64) {
        desired.registry.start_generation(generation);
        desired.has_generation = true;
        let all = desired.registry.entries().map(|(key, _)| key.clone());
        let aside = desired.registry.aside();
        let aside = aside.map(|signed| signed.write.key.clone());
        self.disk.changed.extend(all.chain(aside));
        self.disk.meta_changed = true;
        self.disk.retry_at = None;
    }

    fn request_failed(&mut self, known: &mut Knowledge, flight: InFlight, error: &str) {
        tracing::error!(%error, "a write to the disk failed: trying again");
        for ticket in flight.waiting {
            self.answer(ticket, &crate::gossip::Answer::NotHeld(error.to_owned()));
        }
        self.disk.changed.extend(flight.changed);
        self.disk.meta_changed = true;
        self.disk.retry_at = Some(known.clock.now.monotonic.saturating_add(RETRY_AFTER));
        if let Some(own) = flight.own {
            for signed in &own.writes {
                known.desired.registry.abandon(&signed.write);
            }
            self.own_writes_failed(&known.desired, &known.nodes, own, error);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::samples::{at, knowledge};

    #[test]
    fn an_own_write_counts_only_after_it_has_reached_the_disk() {
        let (mut known, mut out) = knowledge(1, &[1], at(0, 0));
        let key = Key::of("thing", "one");
        let payload = Some(b"1".to_vec());
        let mut write = |known: &mut Knowledge, result: Result<(), String>| {
            let signed =
                known
                    .desired
                    .registry
                    .prepare(key.clone(), payload.clone(), Duration::ZERO);
            out.disk.put_own(OwnWrites {
                writes: vec![signed],
                origin: Origin::Machine {
                    key: key.clone(),
                    payload: payload.clone(),
                },
            });
            assert!(out.start_request(&known.desired, &known.clock).is_none());
            assert!(known.desired.registry.read(&key).is_none());
            assert_eq!(out.rumours.waiting(), 0);
            let ticket = out.disk.in_flight.as_ref().unwrap().ticket;
            if let Some(written) = out.request_ended(known, ticket, result) {
                out.take_written(&mut known.desired, &known.nodes, written)
                    .unwrap();
            }
            (out.rumours.waiting(), out.orders.waiting())
        };
        let failed = write(&mut known, Err("the disk is full".into()));
        assert_eq!(failed, (0, 1), "the finding waits for the next attempt");
        assert_eq!(write(&mut known, Ok(())).0, 1, "other nodes hear of it");
        assert!(known.desired.registry.read(&key).is_some());
    }
}
