//! What a node reports about its health and its data. Unlike the registry, this needs no write to its disk.

use std::{collections::BTreeSet, time::Duration};

use shoal_membership::{NodeId, numbered, ranked};

use crate::task::ServiceId;

/// For how long a home has been sick.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Persistence {
    /// It may be over in a moment, like a restart of the engine.
    #[default]
    Brief,
    Lasting,
    /// Even a machine that is sick now and then would be a better home.
    Chronic,
}

ranked!(Persistence { 0 Brief, 10 Lasting, 20 Chronic });

/// A node without such a record reports the default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DataReport {
    /// What is wrong with the engine, or with its disk or the agent's. Empty: nothing.
    pub(crate) sickness: String,
    /// Whether the machine has recovered only a short while ago.
    pub(crate) was_sick: bool,
    /// Whether it stops for a reboot.
    pub(crate) reboots: bool,
    /// The groups of volumes about which there is something to say, by the names of their snapshots.
    pub(crate) groups: Vec<(String, GroupReport)>,
    /// The names of containers that are no tasks, each with a service to whose data it may write.
    pub(crate) other_writers: Vec<(ServiceId, String)>,
    /// Whether the sickness is that of a disk. Then it may be unable to vote for a new lease.
    pub(crate) has_bad_disk: bool,
    /// Its replicas of mirrored volumes, by the names of their images.
    pub(crate) images: Vec<(String, ImageReport)>,
}

numbered!(DataReport { 1 sickness, 2 was_sick, 3 reboots, 4 groups, 5 other_writers, 6 has_bad_disk, 7 images });

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GroupReport {
    /// Why the tasks can't work on this node. Empty: they can.
    pub(crate) sickness: String,
    pub(crate) persistence: Persistence,
    pub(crate) is_unreadable: bool,
    /// The copies that were made after the tasks had stopped. No task starts while the node reports these.
    pub(crate) last_copies: Vec<LastCopy>,
    /// Why there are no such copies. Empty: no attempt has failed.
    pub(crate) failure: String,
    /// The time between two copies, if it is longer than its setting. Otherwise 0.
    pub(crate) slowed_to: Duration,
    /// Whether its tasks are frozen, because their lease has ended.
    pub(crate) is_frozen: bool,
    /// From a node that has moved the data away: the version of the files that it still has, while no copy is newer.
    pub(crate) left_behind: Option<LeftBehind>,
    /// While rounds come more often than their records: the time of writes that the keepers lack at most. Otherwise 0.
    pub(crate) copied_within: Duration,
}

numbered!(GroupReport { 1 sickness, 2 persistence, 3 is_unreadable, 4 last_copies, 5 failure, 6 slowed_to, 7 is_frozen, 8 left_behind, 9 copied_within });

/// The fields are those of a [`CopyRecord`](crate::volume::CopyRecord).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeftBehind {
    pub(crate) generation: u64,
    pub(crate) number: u64,
    pub(crate) taken_at: u64,
}

numbered!(LeftBehind { 1 generation, 2 number, 3 taken_at });

/// The fields are those of a [`CopyRecord`](crate::volume::CopyRecord).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LastCopy {
    pub(crate) keeper: NodeId,
    pub(crate) snapshot: String,
    pub(crate) taken_at: u64,
    pub(crate) generation: u64,
    pub(crate) volumes: Vec<String>,
}

numbered!(LastCopy { 1 keeper required, 2 snapshot, 3 taken_at, 4 generation, 5 volumes });

/// A summary of an [`ImageStatus`](crate::mirror::ImageStatus). It only says who should try a takeover, because it may be late.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ImageReport {
    pub(crate) volumes: BTreeSet<String>,
    pub(crate) is_current: bool,
    pub(crate) is_primary: bool,
    /// The replicas in the latest record that the node knows.
    pub(crate) current: BTreeSet<NodeId>,
    pub(crate) refusals: Vec<(NodeId, String)>,
    pub(crate) trouble: String,
    pub(crate) set_aside: Vec<String>,
}

numbered!(ImageReport { 1 volumes, 2 is_current, 3 is_primary, 4 current, 5 refusals, 6 trouble, 7 set_aside });
