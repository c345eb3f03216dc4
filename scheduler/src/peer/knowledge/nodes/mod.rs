//! What this node knows about each node of the cluster: its status, phase, addresses and ports.
//!
//! `presence.rs` decides which members count as present, and `living.rs` lists those that are alive.

pub(in crate::peer) mod living;
pub(in crate::peer) mod paths;
pub(in crate::peer) mod presence;

mod outages;
use std::{collections::BTreeSet, time::Duration};

use bincode::Decode;
use living::Living;
use presence::Presence;
use shoal_membership::{Addresses, Member, Membership, NodeId, Now, codec};

use super::{Clock, Desired};
use crate::{
    floating::Claim,
    gossip::Heartbeat,
    observed::{
        DataReport, GUESTS_MAX, Guest, MOVES_MAX, MoveReport, Observed, PORTS_MAX, Phase,
        PortTrouble, Record, Status, Topic,
    },
    order::OrderError,
    peer::{Config, Memory},
    view::NodeStatus,
};

/// The maximum number of managers that an error message names.
const NAMED_MAX: usize = 3;
/// A larger report about data is ignored, because each decision decodes it.
const DATA_BYTES_MAX: usize = 256 << 10;

/// The nodes of the cluster, as this node sees them.
pub(crate) struct Nodes {
    pub(crate) membership: Membership,
    pub(crate) presence: Presence,
    /// When the presence of a node next changes without an input (monotonic).
    pub(crate) presence_due: Option<Duration>,
    /// The living members of the roster, except this node.
    pub(crate) living: Living,
    /// Those of them that are in this zone.
    pub(crate) living_here: Living,
    pub(crate) uplinks: paths::Uplinks,
    pub(crate) relays: paths::Relays,
    pub(crate) outages: outages::Outages,
    /// Nodes that came up before this node knew their names. They are logged later.
    pub(crate) nameless: BTreeSet<NodeId>,
    /// The latest records of all nodes.
    pub(crate) observed: Observed,
    /// Published ports on which this node can't listen.
    pub(crate) ports: Vec<PortTrouble>,
    /// The containers that people run by hand on this machine's shared networks.
    pub(crate) guests: Vec<Guest>,
    /// How this machine stands to the floating addresses of its zone.
    pub(crate) claims: Vec<Claim>,
    /// The data that this node moves to other nodes.
    pub(crate) moves: Vec<MoveReport>,
    /// What this node reports about its health and its data.
    pub(crate) data: DataReport,
}

impl Nodes {
    /// The state before the disk is processed. With a `snapshot` of the cluster's members, the node starts as if it had
    /// been a member for a long time.
    pub(crate) fn new(
        config: &Config,
        memory: &Memory,
        snapshot: Option<&shoal_membership::Snapshot>,
        seed: u64,
        now: Now,
    ) -> Self {
        let me = Member {
            id: config.secret.node_id(),
            addresses: config.addresses.clone(),
            incarnation: memory.incarnation.saturating_add(1),
        };
        let members = snapshot.map_or(memory.members.len(), shoal_membership::Snapshot::len);
        let as_profiled = || shoal_membership::Config::for_profile(config.profile, members);
        let swim = config.swim.clone().unwrap_or_else(as_profiled);
        Self {
            membership: match snapshot {
                Some(snapshot) => Membership::awake(swim, me, seed, now, snapshot),
                None => Membership::new(swim, me, seed, now),
            },
            presence: Presence::new(&config.timing, now.monotonic),
            presence_due: None,
            living: Living::default(),
            living_here: Living::default(),
            uplinks: paths::Uplinks::default(),
            relays: paths::Relays::default(),
            nameless: BTreeSet::new(),
            outages: outages::Outages::default(),
            observed: Observed::default(),
            ports: Vec::new(),
            guests: Vec::new(),
            claims: Vec::new(),
            moves: Vec::new(),
            data: DataReport::default(),
        }
    }

    /// The id of this node.
    pub(crate) fn me(&self) -> NodeId {
        self.membership.me().id
    }

    /// The status of a node, as this node sees it.
    pub(crate) fn status_of(&self, clock: &Clock, id: &NodeId) -> NodeStatus {
        if *id == self.me() {
            return NodeStatus::Ready;
        }
        self.presence
            .status(id, self.phase_of(clock, id), clock.now.monotonic)
    }

    /// Notes that SWIM has reported a node as down.
    pub(crate) fn note_down(&mut self, clock: &Clock, id: NodeId) {
        if self.phase_of(clock, &id) == Phase::Away {
            self.presence.await_return(id);
        }
        self.presence.down(id, clock.now.monotonic);
    }

    /// Whether a node that is down has left the cluster for good, as it said in its last report.
    pub(crate) fn has_left(&self, clock: &Clock, id: &NodeId) -> bool {
        self.status_of(clock, id) == NodeStatus::Down
            && self.reported_status(clock, id).leaves_cluster
    }

    /// The phase that a node last reported.
    pub(crate) fn phase_of(&self, clock: &Clock, node: &NodeId) -> Phase {
        self.reported_status(clock, node).phase
    }

    /// The status that a node last reported. After the node has restarted, its older reports count only for a few more
    /// seconds.
    pub(super) fn reported_status(&self, clock: &Clock, node: &NodeId) -> Status {
        let record = self.observed.get(node, Topic::STATUS);
        let is_void = |incarnation| {
            self.presence.is_alive(node)
                && !self
                    .presence
                    .speaks_for(node, incarnation, clock.now.monotonic)
        };
        record
            .filter(|record| !is_void(record.incarnation))
            .and_then(|record| codec::decode(&record.body).ok())
            .unwrap_or_default()
    }

    pub(crate) fn addresses_of(&self, node: &NodeId) -> Addresses {
        if *node == self.me() {
            return self.membership.me().addresses.clone();
        }
        self.presence.addresses(node)
    }

    /// The published ports on which a node can't listen, as it reports. Reports of dead nodes don't count.
    pub(crate) fn port_troubles_of(&self, clock: &Clock, node: &NodeId) -> Vec<PortTrouble> {
        if *node == self.me() {
            return self.ports.clone();
        }
        self.reported_by(clock, node, Topic::PORTS, PORTS_MAX)
    }

    /// The containers that people run by hand on a node's shared networks, as it reports. Reports of dead nodes don't
    /// count.
    pub(crate) fn guests_of(&self, clock: &Clock, node: &NodeId) -> Vec<Guest> {
        match *node == self.me() {
            true => self.guests.clone(),
            false => self.reported_by(clock, node, Topic::GUESTS, GUESTS_MAX),
        }
    }

    /// The data that a node moves to other nodes, as it reports. Reports of dead nodes don't count.
    pub(crate) fn moves_of(&self, clock: &Clock, node: &NodeId) -> Vec<MoveReport> {
        match *node == self.me() {
            true => self.moves.clone(),
            false => self.reported_by(clock, node, Topic::MOVES, MOVES_MAX),
        }
    }

    /// What a node reports about its health and its data. For a dead node, this is what it reported last.
    pub(crate) fn data_of(&self, clock: &Clock, node: &NodeId) -> DataReport {
        if *node == self.me() {
            return self.data.clone();
        }
        let counts = |record: &&Record| match self.presence.is_alive(node) {
            true => self
                .presence
                .speaks_for(node, record.incarnation, clock.now.monotonic),
            false => self
                .observed
                .get(node, Topic::STATUS)
                .is_some_and(|status| status.incarnation <= record.incarnation),
        };
        let record = self.observed.get(node, Topic::DATA).filter(counts);
        record
            .filter(|record| record.body.len() <= DATA_BYTES_MAX)
            .and_then(|record| codec::decode(&record.body).ok())
            .unwrap_or_default()
    }

    /// The first items of a list that a living node reports.
    fn reported_by<T: Decode<()>>(
        &self,
        clock: &Clock,
        node: &NodeId,
        topic: Topic,
        most: usize,
    ) -> Vec<T> {
        let now = clock.now.monotonic;
        let mut items: Vec<T> = self
            .observed
            .get(node, topic)
            .filter(|record| self.presence.speaks_for(node, record.incarnation, now))
            .and_then(|record| codec::decode(&record.body).ok())
            .unwrap_or_default();
        items.truncate(most);
        items
    }

    /// The root digests of this node's state.
    pub(crate) fn heartbeat(&self, desired: &Desired) -> Heartbeat {
        Heartbeat {
            desired: desired.registry.digests().root(),
            observed: self.observed.digests().root(),
        }
    }

    /// Whether this record has the slots that this node itself confirmed in an earlier run. The node goes on from
    /// there.
    pub(crate) fn is_own_memory(&self, record: &Record) -> bool {
        record.node == self.me()
            && record.topic == Topic::CONFIRMED
            && record.incarnation < self.membership.me().incarnation
            && self.observed.is_news(record)
    }

    /// The error for orders that this demoted node refuses. It names managers that accept them.
    pub(crate) fn no_manager(&self, desired: &Desired) -> OrderError {
        let living = desired
            .promoted()
            .filter(|node| self.presence.is_alive(node));
        let named = living.take(NAMED_MAX).map(|node| {
            let name = desired
                .catalog
                .name_of(&node)
                .unwrap_or("a node without a name");
            match self.addresses_of(&node).iter().next() {
                Some(address) => format!("{name} ({})", address.ip()),
                None => name.to_owned(),
            }
        });
        OrderError::NotAManager {
            managers: named.collect::<Vec<_>>().join(", "),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::samples::{at, knowledge, meet, secret};

    #[test]
    fn a_node_has_left_the_cluster_if_it_has_said_so_and_is_down() {
        let (mut known, _) = knowledge(1, &[1, 2], at(0, 0));
        let other = meet(&mut known, 2);
        let status = Status {
            phase: Phase::Leaving,
            leaves_cluster: true,
            ..Status::default()
        };
        let (cluster, body) = (known.desired.registry.cluster(), codec::encode(&status));
        let record = Record::sign(&secret(2), &cluster, Topic::STATUS, (1, 1), body);
        assert!(known.nodes.observed.apply(record));
        assert!(
            !known.nodes.has_left(&known.clock, &other),
            "it still hands its tasks over"
        );
        known.nodes.presence.down(other, Duration::ZERO);
        assert!(known.nodes.has_left(&known.clock, &other));
    }

    #[test]
    fn a_node_stays_away_if_the_report_of_its_return_overtakes_swim() {
        for (before, expected) in [
            (Phase::Away, NodeStatus::Away),
            (Phase::Here, NodeStatus::Down),
        ] {
            let (mut known, _) = knowledge(1, &[1, 2], at(0, 0));
            let (other, cluster) = (meet(&mut known, 2), known.desired.registry.cluster());
            let report = |phase, incarnation| {
                let body = codec::encode(&Status {
                    phase,
                    ..Status::default()
                });
                Record::sign(&secret(2), &cluster, Topic::STATUS, (incarnation, 1), body)
            };
            assert!(known.nodes.observed.apply(report(before, 1)));
            known.nodes.note_down(&known.clock, other);
            assert!(known.nodes.observed.apply(report(Phase::Here, 2)));
            assert_eq!(known.nodes.status_of(&known.clock, &other), expected);
        }
    }
}
