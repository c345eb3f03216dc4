//! An operation: the steps of one order, and how far they have come.
//!
//! | kind | steps |
//! |---|---|
//! | deploy | take over from Docker Compose or perhaps stop, snapshot, apply |
//! | update | snapshot. Swarm's API has applied the spec already, so the new tasks wait |
//! | down | snapshot, then apply and stop for each wave of services |
//! | undo | fetch, stop, apply, place |
//! | restore | apply, stop, place |
//!
//! Until the first step that changes something, only the node that took the order goes on, and a failure or its death
//! rolls the operation back. From then on, any manager finishes it.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use serde::{Deserialize, Serialize};

use super::{Protection, Version};
use crate::{spec::ServiceSpec, task::FileId, volume::SavedVolume};

/// What a user has ordered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum OperationKind {
    /// Create, change and remove services.
    #[default]
    Deploy,
    /// Change a service through Swarm's API.
    Update,
    /// Remove services, each before those on which it depends.
    Down,
    /// Go back to an earlier version, with its data.
    Undo,
    /// Replace data by snapshots.
    Restore,
}

impl fmt::Display for OperationKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Deploy => "deployment",
            Self::Update => "update",
            Self::Down => "removal",
            Self::Undo => "undo",
            Self::Restore => "restore",
        })
    }
}

/// An order that is being carried out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Operation {
    /// A random number.
    pub id: u32,
    /// What was ordered.
    pub kind: OperationKind,
    /// The id of the node that took the order.
    pub origin: String,
    /// The services that no other order may change meanwhile.
    pub services: BTreeSet<String>,
    /// The services that must not run while data is replaced.
    pub stopped: BTreeSet<String>,
    /// The only zones in which global services and those for each zone stop. Empty: all.
    pub zones: BTreeSet<String>,
    /// The data that it replaces.
    pub parts: Vec<Part>,
    /// All its steps.
    pub steps: Vec<Step>,
    /// How many of them are done.
    pub done: usize,
    /// Why the present step can't be taken, for users.
    pub obstacle: Option<String>,
    /// What it has done so far, for users.
    pub notes: Vec<String>,
    /// The secret with the files of the new version. A rollback removes it.
    pub(crate) new_files: Option<FileId>,
    pub(crate) commit: Commit,
}

/// What an operation changes in its app's record, unless it is rolled back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Commit {
    pub(crate) protection: Option<Protection>,
    /// The version that it replaces. If that has data, it stays only if it gets snapshots.
    pub(crate) replaced: Option<Version>,
    /// The versions from this number on are dropped.
    pub(crate) returns_to: Option<u64>,
    /// The images that the app no longer uses afterwards.
    pub(crate) left_images: BTreeSet<String>,
    /// Whether the app loses its history and its protection.
    pub(crate) forgets: bool,
}

/// One step. Each can be repeated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all_fields = "PascalCase")]
#[non_exhaustive]
pub enum Step {
    /// Stop Docker Compose's containers on the origin, and free the subnets of these networks.
    TakeOver(Vec<String>),
    /// Make snapshots of the app's data.
    Snapshot {
        /// Whether a failure rolls the operation back.
        is_required: bool,
    },
    /// Fetch the part with this index.
    Fetch(usize),
    /// Wait until the tasks of these services have ended.
    Stop(BTreeSet<String>),
    /// Publish writes of the order.
    Apply {
        /// The services whose entries they are. Empty: all remaining writes.
        services: BTreeSet<String>,
        /// The signed writes, with one character for each byte.
        writes: Vec<String>,
    },
    /// Put the part with this index in place, and record its home.
    Place(usize),
}

impl Step {
    pub(super) fn drop_writes(&mut self) {
        if let Self::Apply { writes, .. } = self {
            writes.clear();
        }
    }
}

/// Volumes that a snapshot replaces on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Part {
    /// The services that write to them, each with the number of its slot. A global service has none.
    pub slots: Vec<(String, Option<u64>)>,
    /// The volumes.
    pub volumes: Vec<SavedVolume>,
    /// The id of the node that gets them.
    pub node: String,
    /// The id of their home at the time of the order. If a failover gives them another one, that gets them instead.
    pub home: Option<String>,
    /// The ids of snapshots with this data.
    pub ids: Vec<String>,
    /// The driver's name for each of those, by the id of its keeper. Empty for a backup, which only its user can fetch.
    pub copies: BTreeMap<String, String>,
    /// When the snapshot was taken, in seconds since 1970.
    pub taken_at: u64,
}

impl Part {
    /// The names of its volumes.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.volumes
            .iter()
            .map(|one| one.volume.name.clone())
            .collect()
    }

    /// The name of its first slot, such as `db.1`.
    #[must_use]
    pub fn slot(&self) -> String {
        self.slots
            .first()
            .map(|(service, slot)| format!("{service}.{}", slot.unwrap_or(0)))
            .unwrap_or_default()
    }
}

/// How an operation has ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Ending {
    /// All its steps are done.
    #[default]
    Done,
    /// It has changed nothing, for this reason.
    RolledBack(String),
    /// It was given up half way, for this reason.
    Abandoned(String),
}

/// An operation that has ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Outcome {
    /// Its id.
    pub id: u32,
    /// Its kind.
    pub kind: OperationKind,
    /// How it has ended.
    pub ending: Ending,
    /// What it has done, for users.
    pub notes: Vec<String>,
}

impl Outcome {
    /// A sentence for users. `None`: all went well.
    #[must_use]
    pub fn failure(&self, app: &str) -> Option<String> {
        match &self.ending {
            Ending::Done => None,
            Ending::RolledBack(why) => Some(format!(
                "the {} of {app} has changed nothing: {why}",
                self.kind
            )),
            Ending::Abandoned(why) => {
                Some(format!("the {} of {app} is not complete: {why}", self.kind))
            }
        }
    }
}

impl Operation {
    /// The step that is being taken.
    #[must_use]
    pub fn step(&self) -> Option<&Step> {
        self.steps.get(self.done)
    }

    /// Whether a step may have changed something.
    #[must_use]
    pub fn is_committed(&self) -> bool {
        let mut begun = self.steps.iter().take(self.done.saturating_add(1));
        self.kind == OperationKind::Update
            || begun.any(|step| {
                matches!(
                    step,
                    Step::TakeOver(_) | Step::Apply { .. } | Step::Place(_)
                )
            })
    }

    /// Whether a service must have no tasks in a zone now.
    #[must_use]
    pub fn stops(&self, spec: &ServiceSpec, zone: &str) -> bool {
        // The slots of an ordinary service would only move to other zones.
        let is_spared = !self.zones.is_empty()
            && !self.zones.contains(zone)
            && (spec.is_per_zone() || spec.mode.is_global());
        self.stopped.contains(&spec.name)
            && !is_spared
            && !matches!(self.step(), Some(Step::Fetch(_)))
    }

    /// What it does now, for users.
    #[must_use]
    pub fn activity(&self) -> String {
        let volumes = |index: &usize| {
            self.parts
                .get(*index)
                .map(Part::names)
                .unwrap_or_default()
                .join(", ")
        };
        match self.step() {
            Some(Step::TakeOver(_)) => "Stopping the containers of Docker Compose".to_owned(),
            Some(Step::Snapshot { .. }) => "Taking a snapshot of the app's data".to_owned(),
            Some(Step::Fetch(index)) => format!("Fetching volume {}", volumes(index)),
            Some(Step::Stop(services)) => format!(
                "Stopping service {}",
                Vec::from_iter(services.iter().map(String::as_str)).join(", ")
            ),
            Some(Step::Place(index)) => format!("Restoring volume {}", volumes(index)),
            Some(Step::Apply { .. }) | None => "Changing the services".to_owned(),
        }
    }

    /// A sentence for users about its state.
    #[must_use]
    pub fn words(&self, app: &str) -> String {
        crate::view::harmless(&match &self.obstacle {
            Some(why) => format!(
                "the {} of {app} waits: {why}. To give it up: shoal app cancel {app}",
                self.kind
            ),
            None => format!(
                "the {} of {app} is under way. To follow it: shoal app watch {app}",
                self.kind
            ),
        })
    }
}
