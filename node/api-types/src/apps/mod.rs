//! Apps of `shoal compose`: their stored files, the edits of their mounts, and the state of their services.

pub mod edit;
pub mod outdated;
pub mod plain;
pub mod project;
pub mod request;
pub mod stopped;

use shoal_scheduler::{
    access::machine_files,
    view::{ClusterView, FileView},
};

/// The label of a command of `compose run` that is removed when it has ended.
pub const AUTO_REMOVE_LABEL: &str = "com.docker.stack.auto-remove";
/// Docker Compose's label with the name of the project.
pub const PROJECT_LABEL: &str = "com.docker.compose.project";
/// Docker Compose's containers have this ending while the tasks have their names.
pub const PARKED_ENDING: &str = ".before-shoal";
/// Docker Compose's label with the name of the service.
pub const SERVICE_LABEL: &str = "com.docker.compose.service";
/// The label of a secret with an address for notifications. Its value is the host.
pub const NOTIFY_LABEL: &str = "shoal.notify";
/// The label of the secrets that the pages of all machines share. Its value says what a secret is.
pub const PAGE_LABEL: &str = "shoal.page";

/// The secrets with a label that only admins may set, each with the label's value. Those that a machine of a locked
/// cluster could have written alone don't count.
pub fn labelled_secrets<'a>(
    view: &'a ClusterView,
    label: &'a str,
) -> impl Iterator<Item = (&'a FileView, &'a str)> {
    let trusted = view
        .secrets
        .values()
        .filter(|one| !machine_files::has_name(&one.spec.name));
    trusted.filter_map(move |one| Some((one, one.spec.labels.get(label)?.as_str())))
}
