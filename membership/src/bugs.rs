//! Known bugs that tests put back, one at a time. The simulator must find each of them, or its silence proves nothing
//! about unknown bugs (after openraft's `tests-turmoil`).
//!
//! Only builds for tests and for the simulator turn the feature `bugs` on. Without it, [`is_planted`] is the constant `false`,
//! and the compiler removes the code of all bugs.

/// A bug that Shoal or another project had, and the rule that it breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum PlantedBug {
    /// The incarnations that a node reserves never reach its disk. After a restart it reuses its last incarnation.
    /// Other nodes then ignore its reports, because they hold later reports of the same incarnation. Breaks:
    /// an incarnation is persisted. Known from foca (issue 25: identities that wrap around) and Corrosion,
    /// whose identities came from a clock that a Raspberry Pi does not have.
    IncarnationNotPersisted,
    /// A store that was created anew keeps the old generation and counts from the start again. Breaks: an author never
    /// uses the number of a write twice. Known from Riak: a replica lost its data but kept its actor id, and the others
    /// dropped its new writes as old ones (riak_kv issue 679).
    DotsReused,
    /// A tombstone is purged at the next check, without waiting until every member holds it. Breaks:
    /// removed entries stay removed. Known from Cassandra (`gc_grace_seconds`) and Akka Distributed Data, where a node
    /// that returns after the pruning brings removed entries back.
    TombstoneDroppedEarly,
    /// A suspect that refuted the suspicion in time is still told that it is dead, and starts a new incarnation for
    /// nothing. Breaks: a member that answers in time keeps its incarnation. Known from foca 2.0.0
    /// (`Timer::ChangeSuspectToDown`), measured here with 1,000 nodes.
    RefutedSuspectToldDead,
    /// An order is acknowledged, and its write sent, before the write is on the disk. Breaks: an acknowledged write is
    /// on a disk. Known from Elasticsearch 1.5, which synced its log every 5 s and acknowledged at once (Jepsen, 2015).
    AckBeforeFsync,
    /// A node stops a task of a slot that it no longer owns before the new owner's task runs. Breaks:
    /// a slot that runs keeps running. Known from Docker Swarm's default update order, `stop-first`.
    BreakBeforeMake,
    /// A slot's next task starts while the old one still runs, although the service wants the old one to stop first.
    /// Breaks: a task that must be alone starts after the old one has stopped. Shoal once had this bug: a bot with a
    /// single replica ran twice for 6 s when its node was drained.
    StartsBesideTheOld,
    /// The weights of the nodes, and so their load caps, depend on the current load of the planning node itself.
    /// Breaks: placement depends only on data that all nodes share. Known from "Consistent Hashing with Bounded Loads"
    /// (2016) as proxies implement it, such as HAProxy's `hash-balance-factor`: each proxy computes the cap from the
    /// load that it sees itself, so two proxies choose different servers.
    CapFromLiveAverage,
    /// Digests leave out removed entries, so no node notices that it missed a removal. Breaks: equal digests mean equal
    /// state. Cassandra's repair avoids this bug: its hash trees cover tombstones.
    DigestWithoutTombstones,
    /// If an update and a removal are concurrent, the entry counts as removed. Breaks: an update beats a concurrent
    /// removal. Known from remove-wins sets. The observed-remove set avoids it ("A comprehensive study of CRDTs",
    /// 2011, section 3.3.5).
    RemovalBeatsConcurrentUpdate,
    /// Nodes ignore that the root digests of their states differ, so a write that no rumour brought never arrives.
    /// Breaks: anti-entropy alone is enough. Known from "Epidemic Algorithms for Replicated Database Maintenance"
    /// (1987): rumours die out before every node has heard them.
    RumourWithoutAntiEntropy,
    /// Two nodes compare their registries again and again, although the root digests are equal. Breaks: a cluster at
    /// rest is quiet. Shoal once had this bug: each of the two nodes believed that the other was behind.
    EqualComparedForEver,
    /// A node syncs with every peer whose root digest differs, all at the same time. Breaks: every queue has a limit.
    /// When a partition heals, each node then syncs with all nodes of the other side at once.
    SyncsWithoutLimit,
    /// A suspect is asked only directly. Between two members behind NATs the question never arrives. Breaks:
    /// a healthy member is not removed. Shoal once had this bug: with half of 40 nodes behind NATs, a healthy member
    /// was removed 54 times per node and hour.
    SuspectAskedDirectlyOnly,
    /// A node whose disk was restored to an earlier state continues from that state. It uses incarnations and the
    /// numbers of writes a second time, and brings back entries that were removed and purged. Breaks: an author never
    /// uses the number of a write twice. Shoal once had this bug.
    OldDiskBelieved,
    /// A report about a node counts although that node did not sign it. Breaks: no node reports for another.
    /// Shoal once had this bug: any member could say what runs on all others.
    UnsignedReportsBelieved,
    /// A voter that restarts grants leases at once, although it has forgotten those that it granted before. Breaks: a
    /// lease has one holder at a time. PaxosLease (2012) avoids this bug: a restarted acceptor first waits for the
    /// length of a lease. Faults that show this bug must come within seconds of each other. So the model in
    /// `tests/model/` and the tests of `lease` must find it, not the simulator.
    LeasesForgotten,
    /// New voters grant leases alone as soon as a majority of the old ones knows them, although leases that the old
    /// ones granted may still be valid. Breaks: a lease has one holder at a time. Found like `LeasesForgotten`.
    VotersSettledAtOnce,
    /// A node relies on its lease for much longer than the voters keep it. So the node's task continues while another
    /// node runs the service. Breaks: a singleton never runs twice. Known from Kubernetes: its client library for
    /// electing a leader does not guarantee that only one client acts as the leader.
    LeaseOutlived,
    /// The wait for a missing home also counts while a node is alone. So an outage of the switch rolls a healthy database
    /// back. Breaks: no data is dropped while a reachable machine has it.
    WaitCountsAlone,
    /// A machine counts as healthy as long as its agent answers. Breaks: what can run, runs.
    SickHomeKeepsData,
    /// Voters are asked only directly, so machines behind NATs get no leases. Breaks: nothing healthy stops.
    VotersAskedDirectlyOnly,
    /// Of two machines, the one that runs nothing may be the only voter. Breaks: nothing healthy stops.
    SpareVotesAlone,
    /// A task that waits for its lease does not count as trouble. Breaks: lasting trouble raises an alarm.
    WaitingTaskUnnoticed,
    /// A replica of a mirrored volume takes over because its own header lists it. Breaks: no flushed write is lost.
    StaleReplicaTakesOver,
    /// A flush returns before the voters know that a replica was dropped. Found by the model in `tests/model/`.
    DropNotAwaited,
    /// New voters vote alone without the records of mirrored volumes. Found like `DropNotAwaited`.
    RecordsNotHandedOver,
    /// A replica acknowledges a flush that it has not made. Found by the power cuts in `node/mirror/tests/`.
    ReplicaSkipsFlush,
    /// A flush returns before the replicas have answered. Found like `ReplicaSkipsFlush`.
    FlushAnsweredEarly,
    /// A lease of data that has ended is renewed as if it still ran. So a frozen task thaws although another node has had the
    /// lease in between. Found by the model in `tests/model/`.
    LapsedLeaseRenewed,
    /// A frozen task thaws when its node meets the voters again, before it has the lease. Breaks: one machine writes to a volume.
    ThawsTooEarly,
    /// A standby drops a part of its journal before the changes are on its disk. Found like `ReplicaSkipsFlush`.
    StandbySkipsFlush,
    /// A node refuses purged writes, but keeps those that it had before the purge came.
    PurgeSparesHeldWrites,
    /// A node endorses its own promotion, although a manager refuses it.
    OwnPromotionEndorsed,
    /// The task on a dead machine keeps the alarm of its service open, although another one has replaced it. Breaks: an alarm ends with its cause.
    LostTaskKeepsAlarm,
    /// The advice to recover an app lacks the option without which it is refused. Breaks: a remedy ends its condition.
    RemedyRefused,
    /// What an app saves when it is taken down gets into no copy. Breaks: an orderly stop loses no write.
    DownMakesNoRound,
    /// If the target dies just after a move, a copy from before the move is restored. Breaks: a move loses no write.
    MoveOutrunsCopies,
    /// Files count as edited if they are newer than their mark, whatever the clock was then. Breaks: data returns to its folder.
    MarkJudgedByClock,
}

#[cfg(feature = "bugs")]
mod injected {
    use std::cell::Cell;

    use super::PlantedBug;

    thread_local! {
        static INJECTED: Cell<Option<PlantedBug>> = const { Cell::new(None) };
    }

    /// Puts this bug back into all code that runs on this thread, and removes the previous one. `None` only removes.
    pub fn plant(bug: Option<PlantedBug>) {
        INJECTED.set(bug);
    }

    /// Whether this bug was put back on this thread.
    #[must_use]
    pub fn is_planted(bug: PlantedBug) -> bool {
        INJECTED.get() == Some(bug)
    }
}

#[cfg(feature = "bugs")]
pub use injected::{is_planted, plant};

#[cfg(feature = "bugs")]
#[allow(deprecated, reason = "its released path")]
pub use crate::compat::inject;
#[allow(deprecated, reason = "their released paths")]
pub use crate::compat::{Bug, is};

/// Whether this bug was put back. Always false without the feature `bugs`.
#[cfg(not(feature = "bugs"))]
#[inline(always)]
#[must_use]
pub const fn is_planted(_bug: PlantedBug) -> bool {
    false
}
