//! An app: the services of a stack, with their history and at most one operation in progress.
//!
//! An [order](crate::order::AppOrder) is checked and signed at once, as a whole. If something must happen first, such as a
//! snapshot, its signed writes wait inside the app's [`Operation`]. Any manager can publish them later, and gains no
//! right by that. Publishing them twice does nothing.
//!
//! This module has the data and its rules. `peer/orders/app/` drafts operations, and `peer/operating/` takes their steps.

mod imported;
mod job;
mod operation;
mod protection;
mod record;
mod updates;
mod version;

#[cfg(test)]
mod tests;

pub use imported::FormerConfig;
pub use job::{AppJob, JobOutput, JobResult};
pub(crate) use operation::Commit;
pub use operation::{Ending, Operation, OperationKind, Outcome, Part, Step};
pub use protection::Protection;
pub use record::{AppRecord, Apps, FormerImage};
pub use updates::{Attempt, Trial, Updates};
pub use version::{DataSnapshot, Version};

use crate::spec::{Folder, MountType, ServiceSpec, namespace};

/// The [level of features](crate::view::NodeFacts::feature_level) whose nodes know operations.
pub const LEVEL: u32 = 6;

/// If the cluster has this label, registries are not asked each day for [newer images](Updates).
pub const NO_CHECKS_LABEL: &str = "shoal.no-update-checks";

/// The name of the app to which a service belongs. Commands of `compose run` belong to none.
#[must_use]
pub fn name_of(spec: &ServiceSpec) -> Option<&str> {
    spec.stack()
        .filter(|stack| namespace::of(stack) == namespace::of(&spec.name) && !spec.is_one_off())
}

/// Whether the tasks of a service write to a volume or a folder.
#[must_use]
pub fn has_data(spec: &ServiceSpec) -> bool {
    spec.container().mounts.iter().any(|mount| {
        !mount.read_only
            && (mount.kind == MountType::Volume
                || (mount.kind == MountType::Bind && !Folder::is_of_system(&mount.source)))
    })
}

/// Whether the snapshots of its app have some of the data of a service.
#[must_use]
pub fn has_kept_data(spec: &ServiceSpec) -> bool {
    let folders = spec.extras().folders;
    let is_fixed = |target: &str| folders.iter().any(|one| !one.moves && one.anchor == target);
    let mut mounts = spec.container().mounts.iter();
    !spec.is_per_zone()
        && !spec.mode.is_global()
        && mounts.any(|mount| mount.is_local_data() && !is_fixed(&mount.target))
}
