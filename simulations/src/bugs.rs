//! Known bugs that can be put back into the program, each with the rule of [`crate::checkers`] that catches it.
//!
//! They show that the rules can fail: with each bug put back, its rule must find it. Only a build with the feature
//! `bugs` contains the bugs.

pub use shoal_membership::bugs::PlantedBug;

#[allow(deprecated, reason = "their released paths")]
pub use crate::compat::{ALL, Bug, Known, are_in, find, with};

/// The command that builds and runs the simulator with the bugs.
pub const COMMAND: &str = "cargo run --release -p shoal-sim --features bugs --";

/// A bug that can be put back.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Entry {
    /// The bug.
    pub bug: PlantedBug,
    /// The name on the command line.
    pub name: &'static str,
    /// What goes wrong, in a few words.
    pub what: &'static str,
    /// The rule that usually catches the bug. A consequence of the bug may break another rule first.
    pub rule: &'static str,
}

/// All known bugs.
pub const CATALOG: &[Entry] = &[
    Entry {
        bug: PlantedBug::IncarnationNotPersisted,
        name: "incarnation-not-persisted",
        what: "a node forgets its incarnation when its agent stops",
        rule: "an incarnation is never used twice",
    },
    Entry {
        bug: PlantedBug::DotsReused,
        name: "dots-reused",
        what: "a new store numbers its writes from the start, but keeps the generation of the old store",
        rule: "a dot is never used twice",
    },
    Entry {
        bug: PlantedBug::TombstoneDroppedEarly,
        name: "tombstone-dropped-early",
        what: "a tombstone is purged before every member holds it",
        rule: "removed entries stay removed",
    },
    Entry {
        bug: PlantedBug::RefutedSuspectToldDead,
        name: "refuted-suspect-told-dead",
        what: "a suspect is told that it is dead, although it answered in time",
        rule: "no node starts a new incarnation without a reason",
    },
    Entry {
        bug: PlantedBug::AckBeforeFsync,
        name: "ack-before-fsync",
        what: "an order is acknowledged before it is on a disk",
        rule: "an acknowledged write is on the disk",
    },
    Entry {
        bug: PlantedBug::BreakBeforeMake,
        name: "break-before-make",
        what: "a node stops a task before the new owner of the slot runs its own task",
        rule: "a running slot keeps running",
    },
    Entry {
        bug: PlantedBug::StartsBesideTheOld,
        name: "starts-beside-the-old",
        what: "the next task of a slot starts while the old one runs, although the old one should stop first",
        rule: "a task that must be alone starts after the old one has stopped",
    },
    Entry {
        bug: PlantedBug::CapFromLiveAverage,
        name: "cap-from-live-average",
        what: "the load caps of all nodes depend on the current load of the planning node",
        rule: "all nodes make the same plan",
    },
    Entry {
        bug: PlantedBug::DigestWithoutTombstones,
        name: "digest-without-tombstones",
        what: "digests leave out removed entries",
        rule: "nodes agree on members and registry",
    },
    Entry {
        bug: PlantedBug::RemovalBeatsConcurrentUpdate,
        name: "removal-beats-concurrent-update",
        what: "if an update and a removal of an entry are concurrent, the removal wins",
        rule: "an update beats a concurrent removal",
    },
    Entry {
        bug: PlantedBug::RumourWithoutAntiEntropy,
        name: "rumour-without-anti-entropy",
        what: "a node never gets a write whose rumour it missed",
        rule: "nodes agree on members and registry",
    },
    Entry {
        bug: PlantedBug::EqualComparedForEver,
        name: "equal-compared-for-ever",
        what: "two nodes compare their registries again and again, although both are equal",
        rule: "a cluster at rest is quiet",
    },
    Entry {
        bug: PlantedBug::SyncsWithoutLimit,
        name: "syncs-without-limit",
        what: "a node syncs at the same time with all peers whose registries differ from its own",
        rule: "messages and queues stay within their limits",
    },
    Entry {
        bug: PlantedBug::SuspectAskedDirectlyOnly,
        name: "suspect-asked-directly-only",
        what: "a suspect is asked only directly, never through other members",
        rule: "a healthy member is not declared dead",
    },
    Entry {
        bug: PlantedBug::OldDiskBelieved,
        name: "old-disk-believed",
        what: "a node whose disk was set back continues from the old state",
        rule: "a dot is never used twice",
    },
    Entry {
        bug: PlantedBug::UnsignedReportsBelieved,
        name: "unsigned-reports-believed",
        what: "a report counts although its node did not sign it (needs --lies forged-tasks)",
        rule: "no node reports for another",
    },
    Entry {
        bug: PlantedBug::LeaseOutlived,
        name: "lease-outlived",
        what: "a node counts on its lease for much longer than the voters that granted it",
        rule: "a singleton never runs twice",
    },
    Entry {
        bug: PlantedBug::WaitCountsAlone,
        name: "wait-counts-alone",
        what: "an outage of the switch counts as an absence of the machine with the data",
        rule: "no acknowledged data is dropped while a reachable machine has it",
    },
    Entry {
        bug: PlantedBug::SickHomeKeepsData,
        name: "sick-home-keeps-data",
        what: "data stays on a machine whose engine or disk has failed",
        rule: "what can run, runs",
    },
    Entry {
        bug: PlantedBug::VotersAskedDirectlyOnly,
        name: "voters-asked-directly-only",
        what: "no member passes questions on to a voter behind a NAT",
        rule: "what can run, runs",
    },
    Entry {
        bug: PlantedBug::SpareVotesAlone,
        name: "spare-votes-alone",
        what: "of two machines, the one that runs nothing may be the only voter",
        rule: "nothing healthy stops without a fault",
    },
    Entry {
        bug: PlantedBug::WaitingTaskUnnoticed,
        name: "waiting-task-unnoticed",
        what: "a task that waits for its lease raises no alarm",
        rule: "lasting trouble raises an alarm",
    },
    Entry {
        bug: PlantedBug::LostTaskKeepsAlarm,
        name: "lost-task-keeps-alarm",
        what: "a task on a dead machine keeps an alarm open, although another one has replaced it",
        rule: "an alarm ends with its cause",
    },
    Entry {
        bug: PlantedBug::RemedyRefused,
        name: "remedy-refused",
        what: "the advice to recover an app lacks the option without which it is refused",
        rule: "a remedy ends its condition",
    },
    Entry {
        bug: PlantedBug::StaleReplicaTakesOver,
        name: "stale-replica-takes-over",
        what: "a replica of mirrored volumes takes over although the voters have dropped it",
        rule: "a mirror loses no flushed write",
    },
    Entry {
        bug: PlantedBug::ThawsTooEarly,
        name: "thaws-too-early",
        what: "a frozen task thaws when its node meets the voters again, before it has the lease",
        rule: "no acknowledged data is dropped while a reachable machine has it",
    },
    Entry {
        bug: PlantedBug::DownMakesNoRound,
        name: "down-makes-no-round",
        what: "what an app saves when it is taken down gets into no copy",
        rule: "an orderly stop loses no write",
    },
    Entry {
        bug: PlantedBug::MoveOutrunsCopies,
        name: "move-outruns-copies",
        what: "if the target dies just after a move, a copy from before the move is restored",
        rule: "a move loses no write",
    },
    Entry {
        bug: PlantedBug::MarkJudgedByClock,
        name: "mark-judged-by-clock",
        what: "files that were set aside while the clock was behind count as edited",
        rule: "data returns to its folder",
    },
];

/// Whether this build contains the bugs.
#[must_use]
pub const fn are_built_in() -> bool {
    cfg!(feature = "bugs")
}

/// Finds a bug by its name on the command line.
#[must_use]
pub fn named(name: &str) -> Option<&'static Entry> {
    CATALOG.iter().find(|known| known.name == name)
}

/// Calls `work` with this bug put back on this thread, or without any bug.
///
/// # Panics
/// If a bug is given and this build does not contain the bugs.
pub fn with_planted<T>(bug: Option<PlantedBug>, work: impl FnOnce() -> T) -> T {
    plant(bug);
    let result = work();
    plant(None);
    result
}

#[cfg(feature = "bugs")]
use shoal_membership::bugs::plant;

#[cfg(not(feature = "bugs"))]
fn plant(bug: Option<PlantedBug>) {
    assert!(
        bug.is_none(),
        "this program was built without the feature `bugs`"
    );
}
