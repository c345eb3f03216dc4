//! Chooses the volumes and images that a prune must spare, because services need them even while no task runs.

use std::collections::BTreeSet;

use shoal_runtime::docker::CopyMark;
use shoal_scheduler::{
    spec::{Folder, ServiceSpec},
    volume::CopyFailure,
};

use crate::{machine::Machine, survey::PARTIAL_LABEL};

/// The specs of all services, and those to which a rollback would return.
fn specs(machine: &Machine) -> Vec<ServiceSpec> {
    let view = machine.view.borrow().clone();
    let texts = view
        .services
        .values()
        .flat_map(|one| one.previous_spec_json.iter().chain([&one.spec_json]));
    texts
        .filter_map(|json| serde_json::from_str(json).ok())
        .collect()
}

pub(super) async fn pin_volumes(machine: &Machine) -> Result<(), CopyFailure> {
    let (specs, data, me) = (specs(machine), machine.data.borrow().clone(), machine.me());
    let matches = |source: &str, name: &str| {
        source
            .split_once("{{")
            .map_or(source == name, |(start, _)| name.starts_with(start))
    };
    let volumes = machine
        .engine
        .volumes(Some(("dangling", "true")))
        .await
        .map_err(|refusal| machine.engine_failure(refusal))?;
    let needed = volumes.into_iter().filter(|volume| {
        let is_home = data
            .volumes
            .iter()
            .any(|one| one.node == me && matches(&one.name, &volume.name));
        let is_outdated = !is_home
            && CopyMark::of(&volume.data)
                .is_some_and(|mark| mark.sent_by.is_none() && !mark.is_saved);
        let is_mounted = specs
            .iter()
            .flat_map(|spec| &spec.container().mounts)
            .any(|mount| matches(&mount.source, &volume.name));
        // An anchor may have the only current data of a folder, and Docker prunes no folders.
        (is_mounted && !is_outdated)
            || [Folder::PATH_LABEL, PARTIAL_LABEL]
                .iter()
                .any(|label| volume.labels.contains_key(*label))
    });
    let names = Vec::from_iter(needed.map(|volume| volume.name));
    machine
        .engine
        .pin_volumes(&names)
        .await
        .map_err(|refusal| machine.engine_failure(refusal))
}

pub(super) async fn pin_images(machine: &Machine) -> Result<(), CopyFailure> {
    let containers = specs(machine)
        .into_iter()
        .map(|spec| spec.task_template.container_spec);
    for image in BTreeSet::from_iter(
        containers
            .filter(|one| !one.is_process())
            .map(|one| one.image),
    ) {
        machine
            .engine
            .pin_image(&image)
            .await
            .map_err(|refusal| machine.engine_failure(refusal))?;
    }
    Ok(())
}
