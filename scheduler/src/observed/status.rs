//! A node's reports, except for its tasks.

use std::{net::Ipv4Addr, time::Duration};

use shoal_membership::{NodeId, numbered, ranked};

use crate::{
    spec::Protocol,
    task::{NetworkId, ServiceId, Slot, TaskId},
};

/// Whether a node keeps running, or stops for a while. It remains a member in any case.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// It keeps running.
    #[default]
    Here,
    /// Its agent stopped, for example for an upgrade. Its tasks continue to run, and the agent should be back soon.
    Away,
    /// It is about to stop with its tasks. Other nodes first get time to take the tasks over.
    Leaving,
}

ranked!(Phase { 0 Here, 10 Away, 20 Leaving });

/// The general state of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// Whether it keeps running.
    pub phase: Phase,
    /// When its agent started, by its own clock (wall time since 1970).
    pub started_at: Duration,
    /// Whether it draws its share of the running slots, because it is new or was away.
    pub draws: bool,
    /// The random number in its name as a voter for leases ([`VoterId::store`](crate::lease::VoterId)). 0: it can't
    /// vote.
    pub voter: u64,
    /// Whether it leaves the cluster for good when it stops, because a user has ordered this.
    pub leaves_cluster: bool,
    /// When it begins to draw its share of the running slots, by its own clock (wall time since 1970). It waits because
    /// its machine has booted again within an hour. 0: it doesn't wait.
    pub draws_at: Duration,
}

numbered!(Status { 1 phase, 2 started_at, 3 draws, 4 voter, 5 leaves_cluster, 6 draws_at });

/// The maximum number of refusals that a node may report.
pub const REFUSALS_MAX: usize = 1_024;

/// A slot that a node can't run. The refusal is valid until the node withdraws it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The service of the slot.
    pub service: ServiceId,
    /// The slot.
    pub slot: Slot,
    /// The template that the node can't run (`ServiceSpec::template_hash`). The refusal is void for other templates.
    pub template: u64,
    /// The reason, for users.
    pub reason: String,
}

numbered!(Refusal { 1 service required, 2 slot required, 3 template, 4 reason });

/// The maximum number of ports that a node may report.
pub const PORTS_MAX: usize = 64;

/// A published port that is closed on a node, a website for which it can't get a certificate, a network that does not fully
/// work on it, or its disk, if it can't write to it. The node reports this for as long as it lasts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortTrouble {
    /// The port. 0 for a network and for the disk.
    pub port: u16,
    /// TCP, UDP or SCTP.
    pub protocol: Protocol,
    /// The reason, for users. For a network and for the disk, it is a whole sentence.
    pub words: String,
    /// The host name of the website, or the id of a service whose tasks on this node don't answer their sites.
    /// Empty if the trouble is about something else.
    pub site: String,
    /// The network. `None`: the trouble is about a port or a website.
    pub network: Option<NetworkId>,
}

numbered!(PortTrouble { 1 port required, 2 protocol, 3 words, 4 site, 5 network });

impl PortTrouble {
    /// Whether a published port is closed.
    #[must_use]
    pub fn is_of_port(&self) -> bool {
        self.port != 0 && self.site.is_empty() && self.network.is_none()
    }

    /// Whether the node can't write to its disk.
    #[must_use]
    pub fn is_of_disk(&self) -> bool {
        self.port == 0 && self.site.is_empty() && self.network.is_none()
    }
}

/// The maximum number of guests that a node may report.
pub const GUESTS_MAX: usize = 64;

/// A container on an attachable network that belongs to no task. People run it by hand. If it is on several networks,
/// the node reports it once for each.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Guest {
    /// Identifies the container on its node. It never equals the id of a task.
    pub id: TaskId,
    /// The network.
    pub network: NetworkId,
    /// The container's name on its engine. Other containers on the network reach it by this name.
    pub name: String,
    /// The container's address, if it is the same on all machines.
    pub address: Option<Ipv4Addr>,
}

numbered!(Guest { 1 id required, 2 network required, 3 name, 4 address });

/// A slot that another node runs, and that a plan of the reporting manager has given to that node.
/// `peer/knowledge/tasks/running.rs` says what this is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Confirmation {
    /// The node that runs the slot.
    pub node: NodeId,
    /// The service of the slot.
    pub service: ServiceId,
    /// The slot.
    pub slot: Slot,
}

numbered!(Confirmation { 1 node required, 2 service required, 3 slot required });
