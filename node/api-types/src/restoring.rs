//! How the command line of earlier releases marks the services that a restore has stopped. The marks outlast an interrupted command.

use shoal_scheduler::{spec::ServiceSpec, view::harmless};

/// The label of a service that a restore has scaled to 0. It has the number of replicas.
pub const REPLICAS_LABEL: &str = "com.docker.stack.restoring";
/// No node meets this constraint. It stops global services and jobs, which can't be scaled.
pub const HELD: &str = "node.labels.stopped-by==restore";
/// The label of a service that a restore has stopped only in some zones, by constraints. It has their names.
pub const ZONES_LABEL: &str = "com.docker.stack.restoring-zones";
/// The label with the id of the backup that these zones get.
pub const BACKUP_LABEL: &str = "com.docker.stack.restoring-backup";

/// Whether a restore has stopped a service, anywhere.
#[must_use]
pub fn is_stopped(spec: &ServiceSpec) -> bool {
    spec.labels.contains_key(ZONES_LABEL)
        || (spec.labels.contains_key(REPLICAS_LABEL) && spec.mode.slots() == 0)
        || spec
            .task_template
            .placement
            .constraints
            .iter()
            .any(|one| one == HELD)
}

/// A sentence for people, if a restore has stopped a service.
#[must_use]
pub fn unfinished(spec: &ServiceSpec) -> Option<String> {
    let zones = spec.labels.get(ZONES_LABEL);
    let place = zones
        .map(|zones| format!(" in zone {}", harmless(zones)))
        .unwrap_or_default();
    is_stopped(spec).then(|| format!("{} is stopped{place} for a restore that has not finished. If that command was interrupted, type it again", spec.name))
}
