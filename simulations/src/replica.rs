//! The replica of a mirrored image on a simulated machine.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::NodeId;
use shoal_scheduler::{
    mirror::{ImageStatus, Record, Roster, Term},
    task::TaskId,
};

/// What the disk has.
#[derive(Clone, Debug, Default)]
pub(crate) struct Replica {
    pub(crate) header: Record,
    /// The flushed writes of each volume.
    pub(crate) files: BTreeMap<String, Vec<TaskId>>,
}

/// What the helper has in its memory. It outlasts the agent, but not a power cut.
#[derive(Clone, Debug, Default)]
pub(crate) struct Helper {
    pub(crate) primary: Option<Primary>,
    /// The term of the replica's session, and when its last frame came.
    pub(crate) session: Option<(Term, Duration)>,
    pub(crate) attached: BTreeSet<String>,
    /// What the peer has last heard.
    pub(crate) told: ImageStatus,
}

#[derive(Clone, Debug)]
pub(crate) struct Primary {
    pub(crate) roster: Roster,
    pub(crate) proposal: Record,
    /// When each listed replica last answered.
    pub(crate) heard_at: BTreeMap<NodeId, Duration>,
    /// The listed replicas that the opening of the term has not made equal yet.
    pub(crate) awaited: BTreeSet<NodeId>,
    /// When each resync ends.
    pub(crate) resyncs: BTreeMap<NodeId, Duration>,
    /// When the last flush could have returned.
    pub(crate) flushed_at: Duration,
}

impl Helper {
    pub(crate) fn status(&self, replica: Option<&Replica>, now: Duration) -> ImageStatus {
        let mut status = ImageStatus::default();
        status.header = replica.map(|one| one.header.clone()).unwrap_or_default();
        status.proposal = self.primary.as_ref().map(|one| one.proposal.clone());
        status.is_opening = self
            .primary
            .as_ref()
            .is_some_and(|one| !one.awaited.is_empty());
        status.is_fed = self
            .session
            .is_some_and(|(_, at)| now < at + Duration::from_secs(3));
        status.attached.clone_from(&self.attached);
        status
    }
}
