//! Methods with which drivers read the state of a peer.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use shoal_membership::{Membership, NodeId, PublicKey};

use super::{
    Peer, Queue, Snapshot,
    knowledge::desired::files::File,
    leases,
    members::tokens,
    orders::{
        file,
        volume::{group::Group, listing, moving},
    },
    outbox::write_requests,
    planning::sealing,
    replication::{answering, calls, sync},
    viewing,
};
use crate::{
    job::Job,
    observed::Observed,
    placement::{self, Plan},
    registry::{Registry, SignedBytes},
    spec::{Availability, FileKind},
    task::{FileId, ServiceId, Slot},
    update::Stage,
    view::{ClusterView, VotersView},
    volume::{KnownMove, KnownVolume},
};

impl Peer {
    /// The addresses at which other nodes reach this one.
    #[must_use]
    pub fn addresses(&self) -> shoal_membership::Addresses {
        self.known.nodes.addresses_of(&self.known.me())
    }

    /// The registry.
    #[must_use]
    pub fn registry(&self) -> &Registry {
        &self.known.desired.registry
    }

    /// The latest records of all nodes.
    #[must_use]
    pub fn observed(&self) -> &Observed {
        &self.known.nodes.observed
    }

    /// The membership protocol's state.
    #[must_use]
    pub fn membership(&self) -> &Membership {
        &self.known.nodes.membership
    }

    /// The members that were neither removed nor evicted.
    pub fn roster(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.known.desired.catalog.roster().keys().copied()
    }

    /// Whether this node sees another one as alive.
    #[must_use]
    pub fn sees_alive(&self, node: &NodeId) -> bool {
        self.known.nodes.presence.is_alive(node)
    }

    /// A copy of this node's current state, from which other nodes can start.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        Snapshot::of(&self.known)
    }

    /// Whether this node was asked to stop.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.known.life.stopping.is_some()
    }

    /// How long the driver must wait for the answer to a question.
    #[must_use]
    pub fn question_timeout(&self) -> Duration {
        let usual = self.known.config.timing.question_timeout;
        if self.known.desired.catalog.zones().len() > 1 {
            usual.max(calls::DISTANT_TIMEOUT)
        } else {
            usual
        }
    }

    /// The zone of a node.
    #[must_use]
    pub fn zone_of(&self, node: &NodeId) -> &str {
        self.known.desired.catalog.zone_of(node)
    }

    /// This node's state as a voter of its zone. The driver stores it with each `Effect::Keep`, in the same write. If it does not,
    /// the node is a new voter of its zone at each start.
    #[must_use]
    pub fn zone_votes(&self) -> &[u8] {
        &self.out.votes.zone
    }

    /// The slots of a service in the current plan.
    #[must_use]
    pub fn slots_of(&self, service: ServiceId) -> Vec<Slot> {
        let slots = self.known.placing.slots.keys();
        slots
            .filter(|slot| slot.0 == service)
            .map(|slot| slot.1)
            .collect()
    }

    /// The fingerprint of a service's current task template. Tasks with another template are replaced. `None`: the
    /// service doesn't exist.
    #[must_use]
    pub fn template_of(&self, service: ServiceId) -> Option<u64> {
        let service = self.known.desired.catalog.services().get(&service);
        service.map(|service| service.template)
    }

    /// Whether a slot of a service should have a task. It should not if the service doesn't exist, if the slot's number
    /// is too high, or if the slot's node is gone, paused or drained. Constraints are not checked.
    #[must_use]
    pub fn wants(&self, service: ServiceId, slot: Slot) -> bool {
        let Some(service) = self.known.desired.catalog.services().get(&service) else {
            return false;
        };
        match slot {
            Slot::Number(number) => number <= service.spec.mode.slots(),
            Slot::Node(node) => {
                let node = self.known.desired.catalog.roster().get(&node);
                node.is_some_and(|node| node.spec.availability == Availability::Active)
            }
        }
    }

    /// The number of slots that an update of a service may stop at a time. 0: all. `None`: the service doesn't exist.
    #[must_use]
    pub fn parallelism_of(&self, service: ServiceId) -> Option<u64> {
        let service = self.known.desired.catalog.services().get(&service)?;
        Some(service.update_config().parallelism)
    }

    /// The stage of each service's last update. Services without an update are left out.
    pub fn update_stages(&self) -> impl Iterator<Item = (ServiceId, Stage)> + '_ {
        let services = self.known.desired.catalog.services().iter();
        services.filter_map(|(id, service)| Some((*id, service.status.as_ref()?.stage)))
    }

    /// The progress of each job.
    pub fn jobs(&self) -> impl Iterator<Item = (ServiceId, &Job)> + '_ {
        let services = self.known.desired.catalog.services().iter();
        services.filter_map(|(id, service)| Some((*id, service.job.as_ref()?)))
    }

    /// Services with a secret that no node selected by `is_among` can open, or with a secret or config that no longer
    /// exists.
    pub fn without_a_key<'a>(
        &'a self,
        is_among: &'a dyn Fn(&NodeId) -> bool,
    ) -> impl Iterator<Item = ServiceId> + 'a {
        let secrets = self.known.desired.catalog.files().of(FileKind::Secret);
        let is_lost = |file: &&File| {
            !self
                .known
                .desired
                .sealed_keys(file.record.id)
                .keys()
                .any(is_among)
        };
        // A task needs the value of its zone, and nothing of the secret that its service names.
        let lost = secrets
            .filter(is_lost)
            .filter(|file| !file.record.spec.is_per_zone());
        let lost = Vec::from_iter(lost.map(|file| {
            match self.known.desired.catalog.files().placeholder_of(file) {
                Some((named, zone)) if zone == self.known.desired.zone() => named,
                _ => file,
            }
        }));
        let services = self.known.desired.catalog.services().iter();
        let services = services.filter(move |(_, service)| {
            let is_lost = lost
                .iter()
                .any(|file| self.known.desired.uses(&service.spec, file));
            is_lost || file::check_files(&self.known.desired, &service.spec).is_err()
        });
        services.map(|(id, _)| *id)
    }

    /// For each secret, the nodes that can open it, and the nodes that should be able to.
    #[must_use]
    pub fn readers(&self) -> BTreeMap<FileId, [BTreeSet<NodeId>; 2]> {
        let secrets = self.known.desired.catalog.files().of(FileKind::Secret);
        let readers = secrets.map(|file| {
            let held = self
                .known
                .desired
                .sealed_keys(file.record.id)
                .into_keys()
                .collect();
            (file.record.id, [held, sealing::may_open(&self.known, file)])
        });
        readers.collect()
    }

    /// The entries that decide which nodes are trusted, except for endorsements. The driver keeps a copy beside the
    /// store, in case the store is damaged.
    #[must_use]
    pub fn admissions(&self) -> Vec<SignedBytes> {
        self.known.desired.admissions()
    }

    /// The members that this node hears, but whose registries have differed from its own for minutes.
    pub fn differing_members(&self) -> impl Iterator<Item = NodeId> {
        self.known.contact.differences.lasting()
    }

    /// The tasks of this node.
    pub fn local_tasks(&self) -> impl Iterator<Item = &crate::reconcile::LocalTask> {
        self.known.tasks.own.all()
    }

    /// The public key of a token, to verify that a machine knows the token's secret.
    #[must_use]
    pub fn token_key(&self, id: &str) -> Option<PublicKey> {
        tokens::token(&self.known.desired, id).map(|(record, _)| record.key)
    }

    /// The current plan and its input. If you explain the plan with them, use another thread: that is slow.
    #[must_use]
    pub fn placement(&self) -> (placement::Input, Arc<Plan>) {
        (
            self.known.placing.input.clone(),
            self.known.placing.plan.clone(),
        )
    }

    /// Whether [`Self::view`] shows the cluster's state. It does not right after a start.
    #[must_use]
    pub fn knows_cluster(&self) -> bool {
        self.known.life.knows_cluster
    }

    /// The nodes that vote on the leases of singletons. `None`: this node knows none.
    #[must_use]
    pub fn voters(&self) -> Option<VotersView> {
        self.leases.cluster.voters(&self.known)
    }

    /// Who has the lease of this service, and until when. `None`: the service is not a singleton, or this node does not
    /// know who has the lease.
    #[must_use]
    pub fn lease_holder(&self, service: ServiceId) -> Option<String> {
        let known = self.known.desired.catalog.services().get(&service)?;
        let spec = Some(&known.spec).filter(|spec| spec.is_singleton())?;
        self.leases.holder_of(&self.known, service, &spec.name)
    }

    /// All queues. The last two must be empty when the driver has taken all effects of an input. `questions given up`
    /// counts the questions that the last input could not send, because too many were open. The peer copes with that,
    /// but in a simulation it means that a part asks too often.
    #[must_use]
    pub fn queues(&self) -> [Queue; 8] {
        let queue = |name, length, limit| Queue {
            name,
            length,
            limit,
        };
        [
            queue(
                "questions asked",
                self.calls.under_way.len(),
                calls::CALLS_MAX,
            ),
            queue("syncs", self.sync.under_way(), sync::SYNCS_MAX),
            queue(
                "orders and findings",
                self.out.orders.waiting(),
                write_requests::QUEUE_MAX,
            ),
            queue(
                "peers that wait for the disk",
                self.out.disk.waiting(),
                answering::HOLDS_MAX,
            ),
            queue(
                "questions about leases that wait for the disk",
                self.leases.cluster.waiting(),
                leases::WAITING_MAX,
            ),
            queue("questions given up", self.calls.given_up, 0),
            queue("news", self.out.rumours.waiting(), 0),
            queue("effects", self.out.effects.len(), 0),
        ]
    }

    /// The local volumes of all services, and those that removed services or slots have left. If a slot uses such a
    /// volume again, the volume is listed only as used. Of the volumes of removed services, the newest come first.
    #[must_use]
    pub fn volumes(&self) -> Vec<KnownVolume> {
        listing::volumes(&self.known)
    }

    /// The moves of data that are under way or wait, or have failed a short time ago.
    #[must_use]
    pub fn moves(&self) -> Vec<KnownMove> {
        let homes = self.known.desired.catalog.homes();
        let moves = homes.filter_map(|(slot, _)| moving::move_of(&self.known, &slot));
        moves.collect()
    }

    /// The node that has a slot's data, and the names of the volumes that would move with the slot. `None`: the slot has
    /// no data.
    #[must_use]
    pub fn data_of(&self, service: ServiceId, slot: Slot) -> Option<(NodeId, Vec<String>)> {
        let (desired, slot) = (&self.known.desired, (service, slot));
        let node = desired.catalog.home(&slot)?.node.parse().ok()?;
        let group = Group::of(desired, &slot).map(|group| group.volumes.into_keys().collect());
        Some((node, group.unwrap_or_default()))
    }

    /// The slots whose data would move to other nodes if this node were drained.
    #[must_use]
    pub fn movable_from(&self, node: NodeId) -> BTreeSet<(ServiceId, Slot)> {
        moving::movable_from(&self.known, node)
    }

    /// Whether [`Self::view`] may return something else than at its last call.
    #[must_use]
    pub fn view_is_stale(&self) -> bool {
        let now = self.known.clock.now.monotonic;
        let is_outdated = self.view_based_on != Some(self.known.revision_for_view());
        is_outdated || self.known.placing.earlier.has_settled(now)
    }

    /// The whole cluster, as this node sees it.
    pub fn view(&mut self) -> Arc<ClusterView> {
        self.view_based_on = Some(self.known.revision_for_view());
        Arc::new(viewing::whole::view(
            &mut self.known,
            &self.members.tokens,
            &mut self.other_zones,
        ))
    }
}
