//! The entry of an app, and how concurrent writes of it merge.

use std::{collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Serialize};

use super::{Ending, Operation, OperationKind, Outcome, Protection, Step, Version, version};

const OUTCOMES_MAX: usize = 8;
const IMAGES_MAX: usize = 128;

/// The records of all apps, by their names.
pub type Apps = BTreeMap<String, Arc<AppRecord>>;

/// An entry of kind `app`. The present version is in the entries of its services.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct AppRecord {
    /// How many orders it has had.
    pub orders: u64,
    /// What its owner has asked for.
    pub protection: Protection,
    /// The versions to which it can go back, the oldest first.
    pub versions: Vec<Version>,
    /// The highest number of a version so far. A number that a user has noted must not get another meaning.
    pub(crate) last_number: u64,
    /// The images that it has stopped using, the oldest first.
    pub former_images: Vec<FormerImage>,
    /// The order that is being carried out.
    pub operation: Option<Operation>,
    /// The last operations, the oldest first.
    pub outcomes: Vec<Outcome>,
    /// Whether it has got orders on two sides of a partition, and none since.
    pub has_conflict: bool,
}

/// An image that an app has used.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct FormerImage {
    /// Its name with its digest.
    pub image: String,
    /// Until when, in milliseconds since 1970.
    pub until: u64,
    /// Whether it has only gone with its services. They get it again when they return.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub was_removed: bool,
}

impl AppRecord {
    /// How the operation with this id has ended.
    #[must_use]
    pub fn outcome(&self, id: u32) -> Option<&Outcome> {
        self.outcomes.iter().find(|one| one.id == id)
    }

    /// The record without what only nodes need.
    #[must_use]
    pub fn for_users(&self) -> Self {
        let mut shown = self.clone();
        if let Some(operation) = &mut shown.operation {
            operation.commit = Default::default();
            operation.steps.iter_mut().for_each(Step::drop_writes);
        }
        shown
    }

    /// What users should know.
    #[must_use]
    pub fn warnings(&self, name: &str) -> Vec<String> {
        let conflict = self.has_conflict.then(|| format!("{name} has got two orders at the same time. See shoal app history {name}, and shoal conflicts. The next deployment settles it"));
        let state = match &self.operation {
            Some(operation) => Some(operation.words(name)),
            None => self
                .outcomes
                .last()
                .and_then(|last| last.failure(name))
                .map(|words| format!("earlier, {words}")),
        };
        state
            .into_iter()
            .chain(conflict)
            .map(|words| crate::view::harmless(&words))
            .collect()
    }

    /// Makes an operation the present one. `now`: in milliseconds since 1970.
    pub(crate) fn begin(&mut self, operation: Operation, now: u64) {
        self.give_up("a new order has replaced it".to_owned(), now);
        (self.orders, self.has_conflict) = (self.orders.saturating_add(1), false);
        self.operation = Some(operation);
        self.end_if_done(now);
    }

    /// Goes on to the next step.
    pub(crate) fn advance(&mut self, now: u64) {
        if let Some(operation) = &mut self.operation {
            if let Some(step) = operation.steps.get_mut(operation.done) {
                step.drop_writes();
            }
            (operation.done, operation.obstacle) = (operation.done.saturating_add(1), None);
        }
        self.end_if_done(now);
    }

    fn end_if_done(&mut self, now: u64) {
        if let Some(operation) = self.operation.take_if(|one| one.step().is_none()) {
            self.end(operation, Ending::Done, now);
        }
    }

    /// Ends the operation before its last step.
    pub(crate) fn give_up(&mut self, why: String, now: u64) {
        if let Some(operation) = self.operation.take() {
            let ending = if operation.is_committed() {
                Ending::Abandoned(why)
            } else {
                Ending::RolledBack(why)
            };
            self.end(operation, ending, now);
        }
    }

    fn end(
        &mut self,
        Operation {
            id,
            kind,
            notes,
            commit,
            ..
        }: Operation,
        ending: Ending,
        now: u64,
    ) {
        if !matches!(ending, Ending::RolledBack(_)) {
            if let Some(protection) = commit.protection {
                self.protection = protection;
            }
            if let Some(version) = commit.replaced.filter(|one| {
                !one.snapshots.is_empty() || !one.services().any(|spec| super::has_data(&spec))
            }) {
                self.add_version(version);
            }
            self.former_images
                .retain(|one| !commit.left_images.contains(&one.image));
            for former in &mut self.former_images {
                former.was_removed &= kind != OperationKind::Undo;
            }
            let left = commit.left_images.into_iter().map(|image| FormerImage {
                image,
                until: now,
                was_removed: kind == OperationKind::Down,
            });
            self.former_images.extend(left);
        }
        if ending == Ending::Done {
            self.last_number = self.highest_number();
            self.versions.retain(|one| {
                !commit.forgets && commit.returns_to.is_none_or(|number| one.number < number)
            });
            if commit.forgets {
                self.protection = Protection::default();
            }
        }
        self.outcomes.push(Outcome {
            id,
            kind,
            ending,
            notes,
        });
        self.trim();
    }

    fn highest_number(&self) -> u64 {
        self.versions
            .iter()
            .map(|one| one.number)
            .fold(self.last_number, u64::max)
    }

    fn add_version(&mut self, version: Version) {
        let number = self.highest_number().saturating_add(1);
        self.versions.push(Version { number, ..version });
    }

    fn trim(&mut self) {
        version::evict(&mut self.versions);
        self.outcomes
            .drain(..self.outcomes.len().saturating_sub(OUTCOMES_MAX));
        self.former_images
            .drain(..self.former_images.len().saturating_sub(IMAGES_MAX));
    }

    /// The id of its last order.
    fn last_id(&self) -> Option<u32> {
        self.operation
            .as_ref()
            .map(|one| one.id)
            .or(self.outcomes.last().map(|one| one.id))
    }

    /// How far the operation with this id has come. A change counts for more than a rollback, which only says that its
    /// node knew of none.
    fn progress(&self, id: u32) -> Option<(Stage, usize)> {
        if let Some(operation) = self.operation.as_ref().filter(|one| one.id == id) {
            return Some((
                if operation.is_committed() {
                    Stage::Committed
                } else {
                    Stage::Preparing
                },
                operation.done,
            ));
        }
        Some(match self.outcome(id)?.ending {
            Ending::RolledBack(_) => (Stage::RolledBack, 0),
            Ending::Abandoned(_) => (Stage::Abandoned, 0),
            Ending::Done => (Stage::Done, 0),
        })
    }

    /// Whether it has all that another record says about its last order.
    fn includes(&self, other: &Self) -> bool {
        self.orders >= other.orders.saturating_add(OUTCOMES_MAX as u64)
            || other
                .last_id()
                .is_none_or(|id| self.progress(id) >= other.progress(id))
    }

    /// Merges concurrent writes. All nodes must pass them in the same order. Of two operations, one that has begun to
    /// change the app goes on. The versions of both sides stay.
    pub(crate) fn merged(self, other: Self) -> Self {
        if other.includes(&self) {
            return other;
        }
        if self.includes(&other) {
            return self;
        }
        let rank = |one: &Self| {
            (
                one.operation.as_ref().is_some_and(Operation::is_committed),
                one.orders,
                one.operation.is_none(),
            )
        };
        let (mut winner, mut loser) = if rank(&self) > rank(&other) {
            (self, other)
        } else {
            (other, self)
        };
        loser.give_up("another order was given at the same time".to_owned(), 0);
        for version in std::mem::take(&mut loser.versions) {
            if winner
                .versions
                .iter()
                .all(|one| one.snapshots != version.snapshots)
            {
                winner.versions.push(version);
            }
        }
        winner.versions.sort_by_key(|one| one.number);
        let mut last = 0_u64;
        for version in &mut winner.versions {
            last = version.number.max(last.saturating_add(1));
            version.number = last;
        }
        loser.former_images.retain(|one| {
            winner
                .former_images
                .iter()
                .all(|known| known.image != one.image)
        });
        winner.former_images.splice(..0, loser.former_images);
        loser
            .outcomes
            .retain(|one| winner.progress(one.id).is_none());
        let before_last = winner.outcomes.len().saturating_sub(1);
        winner
            .outcomes
            .splice(before_last..before_last, loser.outcomes);
        (winner.orders, winner.has_conflict) = (winner.orders.max(loser.orders), true);
        winner.trim();
        winner
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Preparing,
    RolledBack,
    Committed,
    Abandoned,
    Done,
}
