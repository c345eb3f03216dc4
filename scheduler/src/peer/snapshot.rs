//! The state of a node, from which a simulator can start other nodes. The result is a large cluster that looks as if it
//! had been running for a long time.
//!
//! Starting N nodes from N disks means reading and verifying N² entries. Nodes that start from a snapshot share the
//! entries that one node has read. Real nodes never use a snapshot, since its contents are not verified.

use std::sync::Arc;

use imbl::OrdMap;
use shoal_membership::NodeId;

use super::{
    Knowledge, Memory, Outbox,
    knowledge::{
        desired::catalog::Catalog,
        nodes::{living::Living, presence::Presence},
        plan::Placing,
        tasks::reports::Reports,
    },
    outbox::publishing::Publisher,
    planning::drawing,
};
use crate::{
    observed::Observed,
    placement::{self, Plan},
    registry::Registry,
};

/// A copy of a node's state. Its copies share memory, so it is cheap to start many nodes from it.
#[derive(Clone, Debug)]
pub struct Snapshot {
    pub(super) members: shoal_membership::Snapshot,
    registry: Registry,
    observed: Observed,
    catalog: Catalog,
    presence: Presence,
    living: Living,
    reports: OrdMap<NodeId, Reports>,
    input: placement::Input,
    plan: Arc<Plan>,
}

impl Snapshot {
    pub(super) fn of(known: &Knowledge) -> Self {
        let mut presence = known.nodes.presence.clone();
        let me = known.nodes.membership.me();
        presence.keep_addresses(me.id, me.addresses.clone());
        presence.up(me.id, me.incarnation, known.clock.now.monotonic);
        Self {
            members: known.nodes.membership.snapshot(),
            registry: known.desired.registry.clone(),
            observed: known.nodes.observed.clone(),
            catalog: known.desired.catalog.clone(),
            presence,
            living: known.nodes.living.clone().with(me.id),
            reports: known.tasks.reports.clone(),
            input: known.placing.input.clone(),
            plan: known.placing.plan.clone(),
        }
    }

    /// Gives a new node the knowledge of one that has been running for a long time.
    pub(super) fn restore(&self, known: &mut Knowledge, out: &mut Outbox, memory: &Memory) {
        let (me, now) = (known.nodes.me(), known.clock.now.monotonic);
        let (generation, counter) = memory.author;
        let secret = known.config.secret.clone();
        known.desired.registry = self
            .registry
            .clone()
            .of_another(secret, generation, counter);
        known.nodes.membership.admit_only(known.desired.members());
        known.nodes.observed = self.observed.clone();
        known.desired.catalog = self.catalog.clone();
        known.nodes.presence = self.presence.clone().without(&me, now);
        known.nodes.living = self.living.clone().without(&me);
        known.nodes.living_here = known.nodes.living.clone();
        known.tasks.reports = self.reports.clone();
        known.tasks.reports.remove(&me);
        known.placing = Placing::with(self.input.clone(), self.plan.clone());
        let incarnation = known.nodes.membership.me().incarnation;
        if let Some(sequence) = known.nodes.observed.last_sequence(&me, incarnation) {
            out.publisher = Publisher::after(sequence);
        }
        known.life.boot_ends = now;
        (known.life.has_synced, known.life.is_settled) = (true, true);
        // This node has been able to start tasks for a long time, so it is no newcomer.
        known.placing.open_runtimes = drawing::open_runtimes(known);
        known.placing.based_on = Some(known.revision_for_plan());
    }
}
