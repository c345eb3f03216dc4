//! The causes that a replay makes happen. Nodes are named by the numbers of their simulated machines.

use std::{collections::BTreeMap, time::Duration};

use shoal_scheduler::{
    recording::Stop,
    spec::{Availability, ServiceSpec},
    task::{ServiceId, TaskState},
    view::NodeFacts,
};

/// One direction of a link: the sender and the receiver.
pub(super) type Way = (usize, usize);

/// Something that happens to the cluster from outside.
#[derive(Clone, Debug)]
pub(super) enum Cause {
    /// An agent starts. The number counts the machine's boots in a row that came within an hour of the boot before.
    Start(usize, u32),
    Stop(usize, Stop),
    Kill(usize),
    PowerCut(usize),
    Stall(usize, Duration),
    /// The machine loses power, and ignores all recorded causes until it `Returns`.
    Dies(usize),
    Returns(usize),
    Facts(usize, Box<NodeFacts>),
    /// Whether the disk fails from now on.
    Disk(usize, bool),
    TaskEnds(TaskEnd),
    /// Cuts may overlap. A link works again when each has been mended.
    Cut(Way),
    Mend(Way),
    /// The recorded quality of a link.
    Link(Way, Quality),
    /// All links get this additional loss and delay, until a `Better` with the same value.
    Worse(Quality),
    Better(Quality),
    /// An order, and the node that accepts it.
    Order(usize, RecordedOrder),
}

/// How a link treats packets.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Quality {
    /// From 0 to 1.
    pub(super) loss: f64,
    pub(super) delay: Duration,
}

/// A task that ends by itself.
#[derive(Clone, Copy, Debug)]
pub(super) struct TaskEnd {
    pub(super) node: usize,
    pub(super) service: ServiceId,
    /// 0 for a global service.
    pub(super) slot: u64,
    pub(super) state: TaskState,
}

/// An order of the recording, as the state that it asks for.
#[derive(Clone, Debug)]
pub(super) enum RecordedOrder {
    /// The service with this recorded id has this spec.
    Service(ServiceId, Box<ServiceSpec>),
    NoService(ServiceId, String),
    Node(usize, Availability, BTreeMap<String, String>),
    /// Whether the node is a worker.
    Role(usize, bool),
    NoNode(usize),
}

impl Cause {
    /// The node to which a recorded cause has happened. `None` for links, facts, and the causes of `--what-if`.
    pub(super) const fn node(&self) -> Option<usize> {
        match *self {
            Self::Start(node, _)
            | Self::Stop(node, _)
            | Self::Kill(node)
            | Self::PowerCut(node)
            | Self::Stall(node, _)
            | Self::Disk(node, _)
            | Self::Order(node, _)
            | Self::TaskEnds(TaskEnd { node, .. }) => Some(node),
            _ => None,
        }
    }

    /// A sentence for users. `None`: the cause is too common to show.
    pub(super) fn describe(&self, names: &[String]) -> Option<String> {
        let of = |node: &usize, what: &str| format!("{} {what}", names[*node]);
        let link = |(from, to): &Way| format!("the link from {} to {}", names[*from], names[*to]);
        Some(match self {
            Self::Start(node, _) => of(node, "starts its agent"),
            Self::Stop(node, Stop::Agent) => of(node, "is told to stop its agent"),
            Self::Stop(node, Stop::Node) => of(node, "is told to stop its tasks and its agent"),
            Self::Stop(node, Stop::Leave) => of(node, "is told to leave the cluster"),
            Self::Kill(node) => of(node, "has no agent, and its tasks go on"),
            Self::PowerCut(node) => of(node, "is off"),
            Self::Stall(node, time) => of(node, &format!("stalls for {time:.1?}")),
            Self::Dies(node) => of(node, "dies (what if)"),
            Self::Returns(node) => of(node, "returns (what if)"),
            Self::Disk(node, true) => of(node, "can't write to its disk"),
            Self::Disk(node, false) => of(node, "can write to its disk again"),
            Self::TaskEnds(end) => of(&end.node, &format!("loses a task: {}", end.state)),
            Self::Cut(way) => format!("{} is cut", link(way)),
            Self::Mend(way) => format!("{} works again", link(way)),
            Self::Worse(_) => "all links get worse (what if)".to_owned(),
            Self::Better(_) => "all links get better again (what if)".to_owned(),
            Self::Order(node, order) => of(
                node,
                &format!("sees the order to {}", order.describe(names)),
            ),
            Self::Facts(..) | Self::Link(..) => return None,
        })
    }
}

impl RecordedOrder {
    pub(super) fn describe(&self, names: &[String]) -> String {
        match self {
            Self::Service(_, spec) => format!("deploy {}", spec.name),
            Self::NoService(_, name) => format!("remove {name}"),
            Self::Node(node, availability, _) => {
                let availability = format!("{availability:?}").to_lowercase();
                format!("update {} ({availability})", names[*node])
            }
            Self::Role(node, true) => format!("demote {}", names[*node]),
            Self::Role(node, false) => format!("promote {}", names[*node]),
            Self::NoNode(node) => format!("remove the node {}", names[*node]),
        }
    }
}
