//! What a peer and its driver tell each other about the images on their machine. Both sides describe a state, so either
//! may restart at any time.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde::{Deserialize, Serialize};
use shoal_membership::NodeId;

use super::{Claim, Record, Stamp};
use crate::volume::SavedVolume;

/// The state of an image on this machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ImageStatus {
    /// The header of the replica, or the default if there is no whole replica.
    pub header: Record,
    /// If this node is the primary: the latest record that all replicas in it have on their disks.
    pub proposal: Option<Record>,
    /// Whether the voters must not get the proposal yet: see [`Claim::keeping`].
    pub is_opening: bool,
    /// Whether a primary sends writes to this replica.
    pub is_fed: bool,
    /// The volumes that tasks would find in the image now.
    pub attached: BTreeSet<String>,
    /// The nodes that have refused to be replicas, each with its reason.
    pub refusals: Vec<(NodeId, String)>,
    /// What has failed, for users.
    pub trouble: Option<String>,
    /// Whether this machine's disk has just failed, or it keeps failing to mount the volumes.
    pub is_broken: bool,
    /// The paths of replicas that were set aside.
    pub set_aside: Vec<String>,
}

/// What a driver must do with an image.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Duty {
    /// Be a replica. A primary first flushes and unmounts the image.
    Follow,
    /// The same at once, because no flush would return any more.
    Abort,
    /// Be the primary.
    Serve(Box<Serving>),
    /// Remove the replica, if its header still has this stamp.
    Remove {
        /// The stamp.
        header: Stamp,
        /// Whether it must be set aside.
        is_abandoned: bool,
    },
}

/// The work of a primary.
///
/// A wanted volume is copied into the image, listed, and attached when the voters have stored that. A listed volume that is
/// not wanted is copied out, and then dropped from the list.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Serving {
    /// Makes a replica the primary. `None`: it is that already.
    pub claim: Option<Claim>,
    /// The last proposal that most voters have stored, or the default.
    pub stored: Record,
    /// The other nodes that should have replicas.
    pub replicas: BTreeSet<NodeId>,
    /// The wanted volumes. `None`: leave all as they are.
    pub volumes: Option<BTreeMap<String, MirroredVolume>>,
    /// The listed volumes of slots that a user has restored since.
    pub restored: BTreeSet<String>,
    /// The volumes that must stay as they are: tasks use them, or the registry still has them on another node.
    pub in_use: BTreeSet<String>,
    /// If a flush waits for this long, the tasks have lost their leases. It must fail then, or they could not end.
    pub patience: Duration,
}

/// A volume that belongs in an image.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirroredVolume {
    /// Its name and labels.
    pub saved: SavedVolume,
    /// Grows when a user restores it. The restored files then replace those in the image.
    pub generation: u64,
    /// Whether a task has used it, so that it must not start empty.
    pub has_home: bool,
    /// The folder of this machine for which it stands.
    pub folder: Option<String>,
}
