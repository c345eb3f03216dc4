//! What the fuzzer and its rules share during a run: the present drill, what users see, and which exemptions were needed.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use shoal_scheduler::view::ClusterView;

macro_rules! exemptions {
    ($($(#[$doc:meta])* $variant:ident = $name:literal,)*) => {
        /// A reason for which a rule accepts what it otherwise forbids.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Exemption {
            $($(#[$doc])* $variant,)*
        }

        const NAMES: &[&str] = &[$($name),*];
    };
}

exemptions! {
    /// No living manager can open a secret of the service.
    SecretLost = "secret-lost",
    /// The last node has lost its store. It keeps the tasks of services that it no longer knows.
    ServiceLost = "service-lost",
    /// A hostile member runs the slot, or has lied about the matter.
    Hostile = "hostile-member",
    /// No manager is left to start new voters, or to record the end of an update.
    NoManager = "no-manager-left",
    /// No manager is left to decide between the orders that workers have signed before their demotions. The run ends there.
    WorkersDisagree = "workers-disagree",
    /// The drill has hit at least half of the machines that may vote.
    NoMajority = "no-majority",
    /// After a long outage, a node has not yet dialled the node with the other task.
    NotFoundYet = "not-found-yet",
    /// Two nodes follow different updates, and have not yet noticed that their link is cut.
    CutUnnoticed = "cut-unnoticed",
    /// Two nodes that are out of each other's reach create the first data of a slot at about the same time, or one
    /// gets it from a removed home.
    FirstDataApart = "first-data-apart",
    /// Tasks were still moving after their hold-downs when messages were counted. The count is repeated once.
    LateHandover = "late-handover",
    /// A paused node keeps a task.
    Paused = "kept-by-paused-node",
    /// A task waits for a service that no node can run. The rules judge that service by itself.
    DependencyDown = "dependency-down",
    /// An update waits for a slot that no node can run.
    UpdateWaits = "update-waits",
    /// A voter has an old copy of its disk.
    OldVotes = "votes-on-old-disk",
    /// A disk has lost the incarnations that its node has used.
    IncarnationUnstored = "incarnation-not-stored",
    /// A demoted or removed node has signed the write.
    VoidWrite = "write-of-demoted-node",
    /// The machine with the data has failed, and the volume has no copies that are restored by themselves.
    DataStranded = "data-stranded",
    /// The machine with the data is paused, so it neither starts a task nor hands the data over.
    HomePaused = "home-paused",
    /// The data is on a worker, or only workers may run its task. They neither hand data over nor get any, except inside their zone.
    DataOfWorker = "data-and-workers",
    /// A drained node goes on running a task, because no other node can take its data now.
    DataStays = "no-place-for-data",
    /// The machine with the newest data was wiped or removed. Its heir has the newest copy within reach.
    HomeGone = "home-gone",
    /// The machine with the newest data was out of reach for as long as its owner allows. Its heir has the newest copy within reach.
    HomeAway = "home-away",
    /// The machine with the data was lost just after a user had restored a snapshot on it. No copy from before that is restored by itself.
    CopyBeforeRestore = "copy-before-restore",
    /// A node that a person has removed goes on writing to its own data.
    WriterRemoved = "writer-removed",
    /// A person has removed at least half of a zone's boxes while they ran out of reach. They still grant their own leases.
    RemovedVoters = "removed-voters-still-run",
    /// A node was wiped before it could tell the former home that it had restored a copy.
    RestorerWiped = "restorer-wiped",
    /// The old or the new writer has lost entries since the data came to the old one. They write at the same time only
    /// without leases, and out of each other's reach.
    HomeForgotten = "home-forgotten",
    /// All replicas with the latest writes to a mirror are lost, or on workers. Only a person may go on without them.
    NoReplica = "no-current-replica",
    /// On a LAN, some machines hear only a part of those that their neighbours hear.
    UnevenLan = "uneven-lan",
    /// A machine that hears at most half of its zone first doubts its own network card, and takes the address later.
    SmallSide = "small-side-of-lan",
    /// The machine with the data was lost, or two machines have written to the volume. Only a person may use or delete the
    /// data that is in the way.
    OldData = "old-data-in-the-way",
    /// A person has started new voters.
    NewVoters = "person-starts-voters",
    /// A person has promoted a third manager.
    Promotion = "person-promotes",
    /// A person has reset a machine that is no member.
    Reset = "person-resets-machine",
    /// A person has removed a node whose machine was wiped.
    Removal = "person-removes-node",
    /// A person has cancelled an operation, because its snapshots were lost with their machines.
    Cancel = "person-cancels-operation",
    /// A person has restored a copy of data whose machine was removed, in a cluster that is too small to do so by itself.
    Recovery = "person-recovers",
    /// A person has started an app without its data, because the machines with it and with all its copies were removed.
    EmptyStart = "person-starts-empty",
}

/// One fault that hits a healthy cluster, and lasts.
#[derive(Clone, Debug, Default)]
pub(crate) struct Drill {
    /// The machines that it hits.
    pub(crate) victims: Vec<usize>,
    /// Whether the machines with data stay within reach, or all return within the time of a boot.
    pub(crate) is_lossless: bool,
}

/// The data of a volume that a machine has stored on another one, as its copy.
#[derive(Clone, Debug)]
pub(crate) struct TakenCopy {
    pub(crate) volume: String,
    /// Those from before the copy began. All copies of one round begin together.
    pub(crate) writes: Vec<shoal_scheduler::task::TaskId>,
    pub(crate) maker: usize,
    pub(crate) keeper: usize,
    /// A keeper that is reset or removed loses its copies with this name.
    pub(crate) keeper_node: shoal_membership::NodeId,
    pub(crate) at: std::time::Duration,
}

#[derive(Debug, Default)]
pub(crate) struct Audit {
    /// Without victims while nothing happens at all. `None` while there are orders and random faults.
    pub(crate) drill: Option<Drill>,
    /// The views of the running agents, by machine.
    pub(crate) views: BTreeMap<usize, Arc<ClusterView>>,
    /// The latest record that a primary has proposed for each mirror.
    pub(crate) records: BTreeMap<String, shoal_scheduler::mirror::Record>,
    /// The data that users have restored: its volume, its writes, and when it was put in place.
    pub(crate) chosen: Vec<(
        String,
        Vec<shoal_scheduler::task::TaskId>,
        std::time::Duration,
    )>,
    /// The oldest first.
    pub(crate) copies: Vec<TakenCopy>,
    /// A bit for each exemption. Rules only read the world.
    pub(crate) used: AtomicU64,
}

impl Audit {
    /// Returns `applies`, and counts the exemption if it does. Call this only if the rule would fail otherwise.
    pub(crate) fn exempts(&self, exemption: Exemption, applies: bool) -> bool {
        let bit = u64::from(applies) << exemption as u8;
        if self.used.fetch_or(bit, Ordering::Relaxed) & bit != bit {
            tracing::debug!(
                name = NAMES[exemption as usize],
                "a rule needs an exemption"
            );
        }
        applies
    }

    /// The name of each exemption, with whether it was needed.
    pub(crate) fn exemptions(&self) -> BTreeMap<&'static str, bool> {
        let used = self.used.load(Ordering::Relaxed);
        NAMES
            .iter()
            .enumerate()
            .map(|(bit, name)| (*name, used >> bit & 1 == 1))
            .collect()
    }

    pub(crate) fn is_victim(&self, machine: usize) -> bool {
        self.drill
            .as_ref()
            .is_some_and(|drill| drill.victims.contains(&machine))
    }
}
