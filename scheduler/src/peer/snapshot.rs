//! The state of a node, from which a simulator can start other nodes. The result is a large cluster that looks as if it
//! had been running for a long time.
//!
//! Starting N nodes from N disks means reading and verifying N² entries. Nodes that start from a snapshot share the
//! entries that one node has read. Real nodes never use a snapshot, since its contents are not verified.

use std::{sync::Arc, time::Duration};

use imbl::OrdMap;
use rand::RngExt;
use shoal_membership::{NodeId, Now};

use super::{
    Config, Memory, Peer,
    knowledge::{
        desired::catalog::Catalog,
        nodes::{living::Living, presence::Presence},
        plan::Placing,
        tasks::reports::Reports,
    },
    members::evicting,
    outbox::publishing::Publisher,
    planning::drawing,
    replication::purging,
};
use crate::{
    observed::Observed,
    placement::{self, Plan},
    registry::Registry,
};

/// A copy of a node's state. Its copies share memory, so it is cheap to start many nodes from it.
#[derive(Clone, Debug)]
pub struct Snapshot {
    members: shoal_membership::Snapshot,
    registry: Registry,
    observed: Observed,
    catalog: Catalog,
    presence: Presence,
    living: Living,
    reports: OrdMap<NodeId, Reports>,
    input: placement::Input,
    plan: Arc<Plan>,
}

impl Peer {
    /// A copy of this node's current state, from which other nodes can start.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        let mut presence = self.known.nodes.presence.clone();
        let me = self.known.nodes.membership.me();
        presence.keep_addresses(me.id, me.addresses.clone());
        presence.up(me.id, me.incarnation, self.known.clock.now.monotonic);
        Snapshot {
            members: self.known.nodes.membership.snapshot(),
            registry: self.known.desired.registry.clone(),
            observed: self.known.nodes.observed.clone(),
            catalog: self.known.desired.catalog.clone(),
            presence,
            living: self.known.nodes.living.clone().with(me.id),
            reports: self.known.tasks.reports.clone(),
            input: self.known.placing.input.clone(),
            plan: self.known.placing.plan.clone(),
        }
    }

    /// Starts a node as if it had been running for a long time, with the state in the snapshot. The snapshot must
    /// include the node itself, and the other nodes must start from the same snapshot. Only the fields `author`,
    /// `incarnation` and `silences` of `memory` are used. Periodic work starts at a random time within its interval.
    #[must_use]
    pub fn awake(config: Config, memory: &Memory, snapshot: &Snapshot, now: Now) -> Self {
        let mut peer = Self::blank(config, memory, Some(&snapshot.members), now);
        let me = peer.me();
        let (generation, counter) = memory.author;
        let secret = peer.known.config.secret.clone();
        peer.known.desired.registry = snapshot
            .registry
            .clone()
            .of_another(secret, generation, counter);
        let members = peer.known.desired.members();
        peer.known.nodes.membership.admit_only(members);
        peer.known.nodes.observed = snapshot.observed.clone();
        peer.known.desired.catalog = snapshot.catalog.clone();
        peer.known.nodes.presence = snapshot.presence.clone().without(&me, now.monotonic);
        peer.known.nodes.living = snapshot.living.clone().without(&me);
        peer.known.tasks.reports = snapshot.reports.clone();
        peer.known.tasks.reports.remove(&me);
        peer.known.placing = Placing::with(snapshot.input.clone(), snapshot.plan.clone());
        let incarnation = peer.known.nodes.membership.me().incarnation;
        if let Some(sequence) = peer.known.nodes.observed.last_sequence(&me, incarnation) {
            peer.out.publisher = Publisher::after(sequence);
        }
        peer.known.life.boot_ends = now.monotonic;
        let interval = peer.known.config.timing.member_sync_interval;
        let jitter = peer.out.rng.random_range(0..1_000);
        peer.sync.assume_settled(interval, jitter, now.monotonic);
        (peer.known.life.has_synced, peer.known.life.is_settled) = (true, true);
        // This node has been able to start tasks for a long time, so it is no newcomer.
        peer.known.placing.open_runtimes = drawing::open_runtimes(&peer.known);
        peer.known.placing.based_on = Some(peer.known.revision_for_plan());
        let mut soon =
            |limit: Duration| now.monotonic + limit * peer.out.rng.random_range(0..1_000) / 1_000;
        peer.purging.begin_at(soon(purging::INTERVAL));
        peer.members.evicting.begin_at(soon(evicting::INTERVAL));
        peer.poll_all();
        peer
    }
}
