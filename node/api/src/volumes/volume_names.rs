//! Finds the volumes of the cluster by the names that they have on engines.

use shoal_api_types::objects::Volume;
use shoal_scheduler::{
    view::{ClusterView, ServiceView},
    volume,
};

/// The name that a known volume has on its engine.
pub(crate) fn name_on_engine(known: &Volume) -> String {
    volume::name_on_engine(
        &known.name,
        &known.service,
        known.slot.as_deref().unwrap_or_default(),
        &known.node,
    )
}

/// Whether a known volume may have this name on its engine. If the name has a template that only a task can fill in,
/// the text before the template counts.
pub(crate) fn may_be_named(known: &Volume, volume: &str) -> bool {
    let name = name_on_engine(known);
    match name.split_once("{{") {
        None => name == volume,
        // Each task has a volume of its own, which nobody needs after the task.
        Some(_) if name.contains("{{.Task.") => false,
        Some((start, _)) => !start.is_empty() && volume.starts_with(start),
    }
}

/// The service that serves a shared volume.
pub(crate) fn server_of<'a>(view: &'a ClusterView, volume: &str) -> Option<&'a ServiceView> {
    let mut services = view.services.values();
    services.find(|one| one.spec.served_volume() == Some(volume))
}
