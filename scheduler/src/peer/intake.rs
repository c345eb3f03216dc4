//! Processes the writes and records that other nodes send, and the answers of the disk.

use std::collections::BTreeSet;

use shoal_membership::NodeId;

use super::{
    Effect, Peer, Ticket,
    members::{distant, evicting, introducing, swim},
    outbox::disk::InFlight,
    replication::{endorsing, restored},
};
use crate::{
    observed::Record,
    peer::knowledge::{Desired, Nodes},
    registry::{Key, SignedBytes, WriteId, kind},
};

/// The result of processing writes of other nodes.
#[derive(Debug, Default)]
pub(super) struct Taken {
    /// The number of writes that were refused.
    pub(super) refused_count: usize,
    /// The refused writes whose author was removed or demoted, and that no member endorses.
    pub(super) unendorsed: Vec<WriteId>,
}

impl Peer {
    /// Adds writes to the registry, forwards the new ones as rumours, and stores them on the disk.
    pub(super) fn take_writes(&mut self, writes: Vec<SignedBytes>) -> Taken {
        if writes.is_empty() {
            return Taken::default();
        }
        let received = self.known.desired.registry.merge(writes);
        for signed in received.new {
            // A write that was dropped at once is news to every node each time. Its rumour would never end.
            let entry = self.known.desired.registry.entry(&signed.write.key);
            if entry.is_some_and(|entry| entry.covers(&signed)) {
                self.out.rumours.tell_write(signed);
            }
        }
        restored::start_generation_if_behind(
            &mut self.known.desired,
            &mut self.known.leased,
            &mut self.out,
        );
        self.out.disk.put_changed(received.changed.iter().cloned());
        self.registry_changed(&received.changed);
        introducing::correct_facts(&self.known, &mut self.out, &received.changed);
        Taken {
            refused_count: received.refused_count,
            unendorsed: received.unendorsed,
        }
    }

    /// Updates everything that depends on these entries.
    pub(super) fn registry_changed(&mut self, changed: &BTreeSet<Key>) {
        if changed.is_empty() {
            return;
        }
        let members = self.known.desired.catalog.roster().len();
        let zone = self.known.desired.zone().to_owned();
        let touched = self
            .known
            .desired
            .catalog
            .refresh(&self.known.desired.registry, changed);
        self.running
            .homes_changed(&mut self.known, &mut self.out, changed);
        swim::log_nodes_up(&self.known.desired, &mut self.known.nodes);
        self.sealing
            .secrets_changed(&self.known.desired, &self.known.clock);
        if touched.services {
            self.known
                .placing
                .services_changed(&self.known.config, &self.known.clock);
        }
        if touched.trust {
            self.trust_changed();
        }
        if touched.trust || self.known.desired.catalog.roster().len() != members {
            self.known.nodes.roster_changed(&self.known.desired);
            self.known.all_running_slots_changed();
        }
        if touched.zones {
            distant::zones_changed(&mut self.known);
            self.known.sort_reports_by_zone();
            self.out.publisher.zones_changed();
        }
        if zone != self.known.desired.zone() {
            self.known.desired.entered_zone_at = Some(self.known.clock.now.monotonic);
            self.running.forget_runs_of_zone(&self.known.desired);
        }
        if touched.purges {
            restored::start_generation_if_behind(
                &mut self.known.desired,
                &mut self.known.leased,
                &mut self.out,
            );
        }
        if changed.iter().any(|key| key.kind == kind::EVICTION) {
            evicting::end_own_eviction(&self.known.desired, &mut self.out);
        }
        self.members
            .tokens
            .entries_changed(&self.known.clock, changed);
        if changed.iter().any(|key| key.kind == kind::VOTERS) {
            self.leases.cluster.entry_changed(&mut self.known);
        }
        if changed.iter().any(Key::says_whom_to_trust) {
            endorsing::authority_changed(&self.known.desired, &mut self.out);
            self.known.nodes.uplinks.is_stale |= self.known.desired.catalog.is_fleet();
            self.known.all_running_slots_changed();
        }
    }

    /// Passes the current members to membership and the driver, and drops the state of nodes that are gone.
    pub(super) fn trust_changed(&mut self) {
        let revoked = self.known.desired.registry.trust().revoked();
        let members = self.known.desired.members();
        self.known.nodes.membership.admit_only(members.clone());
        for node in &revoked {
            self.known.nodes.observed.forget(node);
            self.known.nodes.membership.forget(*node);
            self.known.tasks.reports.remove(node);
        }
        let (roster, me) = (self.known.desired.catalog.roster(), self.known.me());
        let off_roster = self.known.nodes.observed.nodes().filter(|node| *node != me);
        let off_roster: Vec<_> = off_roster
            .filter(|node| !roster.contains_key(node))
            .collect();
        for node in off_roster {
            self.known.nodes.observed.forget(&node);
            self.known.tasks.reports.remove(&node);
        }
        self.known
            .nodes
            .presence
            .keep_only(|node| members.contains_key(node));
        self.known
            .contact
            .partitions
            .keep_only(|node| members.contains_key(node));
        if self.known.desired.catalog.uses_zones() {
            distant::zones_changed(&mut self.known);
        }
        swim::meet_readmitted(
            &mut self.known,
            &mut self.out,
            &mut self.sync,
            &mut self.calls,
            &members,
        );
        self.leases.cluster.members_changed(&self.known.clock);
        // News about a new member was dropped if it came before the admission. So compare member lists soon.
        self.sync.members_changed(self.known.clock.now.monotonic);
        if revoked.contains(&self.known.me()) && !self.known.desired.was_removed {
            self.known.desired.was_removed = true;
            let only_here = self.members.vouching.only_held_here(&self.known.desired);
            self.out.effects.push_back(Effect::Removed { only_here });
        }
        let admitted = members.into_iter().collect();
        self.out
            .effects
            .push_back(Effect::Trust { admitted, revoked });
    }

    /// Processes signed records of other nodes, and forwards the new ones as rumours.
    ///
    /// Honest members forward only records that they have verified. So after one forged record, the rest of the
    /// message is dropped. This way a hostile member can cause only one wasted signature check per message.
    pub(super) fn take_records(&mut self, records: Vec<Record>) {
        for record in records {
            if !is_record_news(&self.known.desired, &self.known.nodes, &record) {
                continue;
            }
            if !self
                .known
                .desired
                .is_signed_by_member(&self.known.config, &record)
            {
                tracing::debug!(node = %record.node, "dropping a record with a wrong signature, and the rest of its message");
                return;
            }
            if record.node == self.known.me() && !self.known.nodes.is_own_memory(&record) {
                if restored::is_from_lost_run(&self.known.nodes, &record) {
                    restored::hear_own_report(&mut self.known.nodes, &self.known.clock, &record);
                } else {
                    // This run has nothing to say on the topic. Without the record, its digest would differ from all others for ever.
                    self.known.nodes.observed.apply(record);
                }
                continue;
            }
            if self
                .known
                .nodes
                .membership
                .hear_signed(record.node, record.incarnation)
            {
                self.sync.members_changed(self.known.clock.now.monotonic);
            }
            if self.known.keep_record(&record) {
                self.out.forward(&self.known, record);
            }
        }
    }

    /// Drops writes that the peer has refused for a long time, then processes the writes that it sent. These may
    /// replace the dropped ones.
    pub(super) fn take_writes_after_refusals(
        &mut self,
        peer: &NodeId,
        refused: &[WriteId],
        writes: Vec<SignedBytes>,
    ) {
        let dropped = self.endorsing.drop_refused(&mut self.known, peer, refused);
        self.take_writes(writes);
        self.out.disk.put_changed(dropped.iter().cloned());
        self.registry_changed(&dropped);
    }

    /// Sends the next request to the disk, if it is idle.
    pub(super) fn pump_disk(&mut self) {
        if let Some(written) = self
            .out
            .start_request(&self.known.desired, &self.known.clock)
        {
            self.apply_written(written);
            self.out.flush_rumours(&self.known);
        }
    }

    /// Handles the disk's answer to a request.
    pub(super) fn persisted(&mut self, ticket: Ticket, result: Result<(), String>) {
        if let Some(written) = self.out.request_ended(&mut self.known, ticket, result) {
            self.apply_written(written);
        }
    }

    fn apply_written(&mut self, written: InFlight) {
        let Some((changed, own)) =
            self.out
                .take_written(&mut self.known.desired, &self.known.nodes, written)
        else {
            return;
        };
        self.registry_changed(&changed);
        self.waiting_writes
            .own_writes_held(&self.known, &mut self.out, &mut self.calls, own);
    }
}

/// Whether a record has news. A record of this node has news only if it comes from an earlier run.
fn is_record_news(desired: &Desired, nodes: &Nodes, record: &Record) -> bool {
    if record.node == desired.me() {
        let is_left_over = record.incarnation < nodes.membership.me().incarnation
            && nodes.observed.is_news(record);
        return is_left_over
            || restored::is_from_lost_run(nodes, record)
            || nodes.is_own_memory(record);
    }
    desired.catalog.roster().contains_key(&record.node) && nodes.observed.is_news(record)
}
