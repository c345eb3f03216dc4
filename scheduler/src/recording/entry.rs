//! The entries of a recording. Each is one line of JSON.
//!
//! The format grows by keys and by kinds of events. A reader skips those that it does not know, and a new key needs a
//! default that means "as before". Any other change needs a new [`VERSION`](super::VERSION).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use shoal_membership::NodeId;

use crate::{
    spec::{Availability, ServiceSpec},
    task::{ServiceId, TaskState},
    view::NodeFacts,
};

/// An event, with its time and the node that reports it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// Milliseconds since the recording began. Entries at 0 describe the cluster at the beginning. A node that was cut
    /// off reports late, so only the entries of one node are in order.
    pub at_ms: u64,
    /// The node that reports the event.
    #[serde(with = "node_id")]
    pub node: NodeId,
    /// For an order: its number in this recording, from 1. Several nodes may report the same order. The node with the
    /// earliest report counts as the node that accepted it.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub order: u64,
    /// What has happened.
    #[serde(flatten)]
    pub event: Event,
}

/// What a node reports.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[expect(missing_docs, reason = "each variant explains its fields")]
pub enum Event {
    /// The node `id` was admitted, or a user has changed its settings.
    Member {
        #[serde(with = "node_id")]
        id: NodeId,
        availability: Availability,
        labels: BTreeMap<String, String>,
        facts: Box<NodeFacts>,
    },
    /// The node `id` was demoted or promoted.
    Role {
        #[serde(with = "node_id")]
        id: NodeId,
        is_worker: bool,
    },
    /// The node `id` was removed from the cluster.
    MemberRemoved {
        #[serde(with = "node_id")]
        id: NodeId,
    },
    /// A service was created or changed. `spec` is only an outline.
    Service {
        id: ServiceId,
        spec: Box<ServiceSpec>,
    },
    /// A service was removed.
    ServiceRemoved { id: ServiceId },
    /// Only at the beginning: the node `by` runs this slot, or has its data.
    Holds {
        service: ServiceId,
        slot: u64,
        #[serde(with = "node_id")]
        by: NodeId,
    },
    /// The node's agent has started. `had_tasks`: it found running tasks, so the machine had not lost power. `reboots`:
    /// see [`Memory::reboots`](crate::peer::Memory::reboots).
    Started { had_tasks: bool, reboots: u32 },
    /// The agent keeps a journal and sends beacons from now on.
    Recorded,
    /// The agent of the node `id` was told to stop.
    Stops {
        #[serde(with = "node_id")]
        id: NodeId,
        how: Stop,
    },
    /// The agent did not run for `ms` milliseconds, because it was frozen or its machine was overloaded.
    Stalled { ms: u64 },
    /// The agent did not answer a request of the recorder. The entry has the time of the agent's last answer.
    Unanswered,
    /// The agent answers the recorder again.
    Answers,
    /// No more beacons of `peer` arrive. `was_heard`: the entry has the time of the last beacon, and `peer` still ran
    /// at that time.
    Silent {
        #[serde(with = "node_id")]
        peer: NodeId,
        was_heard: bool,
    },
    /// Beacons of `peer` arrive again.
    Heard {
        #[serde(with = "node_id")]
        peer: NodeId,
    },
    /// From now on, the link from `peer` loses this share of its packets. `delay_us` is half of the round-trip time.
    Link {
        #[serde(with = "node_id")]
        peer: NodeId,
        loss_percent: u8,
        delay_us: u32,
    },
    /// The properties of the node's machine.
    Facts { facts: Box<NodeFacts> },
    /// Writes to the node's disk fail from now on, or succeed again.
    Disk { is_failing: bool },
    /// A task has ended although nobody had stopped it. The `slot` of a global service is 0.
    TaskEnded {
        service: ServiceId,
        slot: u64,
        state: TaskState,
    },
    /// A task of this node needed `ms` milliseconds to start. This includes the wait for its health check.
    StartTook { ms: u64, service: Option<ServiceId> },
    /// A task of this node was stopped after `ms` milliseconds, before it had started.
    StartCancelled { ms: u64, service: ServiceId },
    /// A task of this node needed `ms` milliseconds to stop.
    StopTook { ms: u64 },
    /// Up to `count` events of the node are missing: its journal was full, or the recorder could not fetch all of it.
    Gap { count: u64 },
    /// The recording has lasted at least until now.
    Clock,
    /// The recording ends here. The recorder has gone on for `unheard_ms` milliseconds without an answer from any node.
    End { unheard_ms: u64 },
    /// The recording ends here because it has reached its maximum size or length.
    Full,
    /// An event of a later version.
    #[serde(other)]
    Unknown,
}

/// How an agent was told to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stop {
    /// The agent stops, and its tasks continue.
    Agent,
    /// The node hands its tasks over, and then the agent stops.
    Node,
    /// Like `Node`, and the node also leaves the cluster.
    Leave,
}

const fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// A time in whole milliseconds.
pub(super) fn millis(time: std::time::Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Writes and reads the id of a node as the text that users see.
pub(super) mod node_id {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};
    use shoal_membership::NodeId;

    pub(crate) fn serialize<S: Serializer>(id: &NodeId, output: S) -> Result<S::Ok, S::Error> {
        output.collect_str(id)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(input: D) -> Result<NodeId, D::Error> {
        String::deserialize(input)?.parse().map_err(Error::custom)
    }
}
