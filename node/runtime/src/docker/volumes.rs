//! Makes sure that a task gets its own volumes, and not data that another task has left.
//!
//! The engine itself would create missing volumes without Shoal's label, and use any existing one.

use std::{collections::HashMap, path::Path};

use bollard::{
    Docker,
    models::{Volume, VolumeCreateRequest},
};
use shoal_scheduler::{
    spec::{Folder, Mount, ServiceSpec},
    volume::{self, ExistingVolume, SERVICE_LABEL, VolumeUse},
};

use super::{CopyMark, config::Container, error::EngineError, other_containers, watcher::Watcher};
use crate::Launch;

/// How a new task uses a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Usage {
    /// It keeps its data there.
    Data,
    /// It only reads what other tasks write.
    ReadOnly,
    /// It uses the volume as it is. Somebody else creates the volume.
    External,
}

/// A named local volume that a new task needs.
struct WantedVolume {
    /// Its name in the service's spec, perhaps with a template.
    source: String,
    /// Its name on the engine.
    name: String,
    labels: HashMap<String, String>,
    /// Its path in the container.
    target: String,
    usage: Usage,
    is_written: bool,
}

impl WantedVolume {
    /// Whether all tasks of the slot use this volume. A template in the name may give each task a volume of its own.
    fn is_of_slot(&self, launch: &Launch) -> bool {
        let (service, slot) = (&launch.service_name, launch.slot.to_string());
        let expected = volume::name_on_engine(&self.source, service, &slot, &launch.node_name);
        // In a job, the template for the slot gives the number of the run.
        let may_differ = launch.run > 0 && self.source.contains("{{");
        expected == self.name && !may_differ
    }
}

fn usage(spec: &ServiceSpec, mount: &Mount) -> Option<Usage> {
    if volume::is_external(spec, mount) {
        return Some(Usage::External);
    }
    let is_read_only = mount.is_local_volume() && mount.read_only;
    match volume::is_owned(spec, mount) {
        true => Some(Usage::Data),
        false => is_read_only.then_some(Usage::ReadOnly),
    }
}

/// The named local volumes of a new container.
fn wanted_volumes(spec: &ServiceSpec, made: &Container) -> Vec<WantedVolume> {
    let host = made.body.host_config.iter();
    let mounts = host.flat_map(|host| &host.mounts).flatten();
    // The engine's mounts are in the same order as those of the spec.
    let mounts = spec.container().mounts.iter().zip(mounts);
    let wanted = mounts.filter_map(|(mount, made)| {
        let options = made.volume_options.as_ref();
        let labels = options.and_then(|options| options.labels.clone());
        let usage = usage(spec, mount)?;
        // A volume that is created for a reader belongs to nobody, so that any task may be the first to write to it.
        let is_own = usage == Usage::Data;
        let label = is_own.then(|| (SERVICE_LABEL.to_owned(), spec.name.clone()));
        let project = spec.project().map(|name| {
            (
                shoal_api_types::apps::PROJECT_LABEL.to_owned(),
                name.to_owned(),
            )
        });
        let label = label
            .into_iter()
            .chain(project.filter(|_| is_own && !mount.target.starts_with(Folder::ANCHORS)));
        Some(WantedVolume {
            source: mount.source.clone(),
            target: mount.target.clone(),
            name: made.source.clone().unwrap_or_default(),
            labels: labels.into_iter().flatten().chain(label).collect(),
            usage,
            is_written: !mount.read_only,
        })
    });
    wanted.collect()
}

impl Watcher {
    /// Makes sure that the engine has the task's volumes, and that the task may use them.
    pub(super) async fn volumes(
        &mut self,
        docker: &Docker,
        made: &Container,
    ) -> Result<(), EngineError> {
        for wanted in wanted_volumes(&self.launch.spec, made) {
            let found = match docker.inspect_volume(&wanted.name).await {
                Ok(found) => Some(found),
                Err(error) => match EngineError::of(&error) {
                    EngineError::NotFound(_) => None,
                    trouble => return Err(trouble),
                },
            };
            if let Some(found) = &found
                && let Some(Err(error)) =
                    super::anchor::Anchor(Path::new(&found.mountpoint)).mounted_mirror()
            {
                return Err(EngineError::Refused(format!(
                    "can't use volume {} on {}: {error}",
                    found.name, self.launch.node_name
                )));
            }
            if let Some(found) = found
                .as_ref()
                .filter(|_| !wanted.target.starts_with(Folder::ANCHORS))
            {
                self.check_disk(found)?;
            }
            match &found {
                Some(found) if wanted.usage == Usage::Data => {
                    self.check_volume(&wanted, found)?;
                    self.check_other_programs(docker, found).await?;
                }
                Some(_) => {}
                None => self.check_missing(&wanted)?,
            }
            if let Some(found) = found.as_ref().filter(|_| wanted.is_written) {
                CopyMark::remove(Path::new(&found.mountpoint)).map_err(|error| {
                    let name = &found.name;
                    EngineError::Refused(format!(
                        "can't record that volume {name} is in use: {error}"
                    ))
                })?;
            }
            // Another task may find the new volume as soon as it exists. So this comes first.
            if wanted.usage == Usage::Data {
                let volumes = &self.shared.volumes;
                volumes.add(self.task(), &wanted.name, found.is_none());
            }
            let is_newly_named = wanted.usage == Usage::Data
                && wanted.labels.contains_key(Mount::ANONYMOUS_LABEL)
                && !self.launch.volumes.contains(&wanted.source);
            let request = VolumeCreateRequest {
                name: Some(wanted.name),
                labels: Some(wanted.labels),
                ..VolumeCreateRequest::default()
            };
            let volume = match found {
                Some(found) => found,
                None => docker
                    .create_volume(request)
                    .await
                    .map_err(|error| EngineError::of(&error))?,
            };
            if is_newly_named {
                self.carry_over(docker, &wanted.target, volume.mountpoint.into())
                    .await?;
            }
        }
        Ok(())
    }

    /// Refuses the task if a volume is a mount point or a link whose disk is missing.
    fn check_disk(&self, volume: &Volume) -> Result<(), EngineError> {
        let data = Path::new(&volume.mountpoint);
        match super::anchor::Anchor(data).mismatch(data) {
            Some(mismatch) => Err(EngineError::Refused(format!(
                "can't use volume {} on {}: {}",
                volume.name,
                self.launch.node_name,
                mismatch.advice(&volume.name)
            ))),
            None => Ok(()),
        }
    }

    /// Refuses the task if a missing volume must not be created.
    fn check_missing(&self, wanted: &WantedVolume) -> Result<(), EngineError> {
        let (launch, name) = (&self.launch, &wanted.name);
        let (node, spec): (&str, &ServiceSpec) = (&launch.node_name, &launch.spec);
        // An empty volume would hide the data until somebody finds the cause.
        let had_data = launch.volumes.contains(&wanted.source) && wanted.is_of_slot(launch);
        let reason = match wanted.usage {
            Usage::External => volume::no_external(name, node),
            Usage::Data if had_data => volume::missing(name, node, Some((spec, launch.slot))),
            Usage::ReadOnly if had_data => volume::missing(name, node, None),
            Usage::Data | Usage::ReadOnly => return Ok(()),
        };
        Err(EngineError::Refused(reason))
    }

    /// Refuses the task while a Compose project or a Swarm still runs a program with the volume. Otherwise, two databases
    /// could write to the same files.
    async fn check_other_programs(
        &self,
        docker: &Docker,
        volume: &Volume,
    ) -> Result<(), EngineError> {
        let writer = other_containers::writer_of_project(docker, volume).await?;
        let Some(writer) = writer else {
            return Ok(());
        };
        let (name, node) = (&volume.name, &self.launch.node_name);
        Err(EngineError::Refused(format!(
            "container {writer} on {node} still writes to volume {name}, and Shoal did not start it: stop it first, for \
             example with `docker compose down`"
        )))
    }

    /// Adds a warning to the task's message, unless an earlier attempt has done so.
    fn note(&mut self, note: String) {
        if !self.warnings.contains(&note) {
            self.warnings.push(note);
        }
    }

    fn check_volume(&mut self, wanted: &WantedVolume, found: &Volume) -> Result<(), EngineError> {
        let label = |name: &str| found.labels.get(name).map(String::as_str);
        let writer = self.launch.writers.get(&wanted.source);
        // If this volume is new, the recorded writer wrote to an earlier volume with this name.
        let writer = writer.filter(|_| !self.shared.volumes.is_new(&wanted.name));
        // Even if Shoal has not created the volume, a copy that a move has left is old data of a service.
        let copy = CopyMark::of(Path::new(&found.mountpoint));
        let existing = ExistingVolume {
            source: &wanted.source,
            service: label(SERVICE_LABEL).or(copy.as_ref().map(|copy| copy.service.as_str())),
            stack: label(ServiceSpec::STACK_LABEL),
            writer: writer.map(String::as_str),
            is_shared: self.shared.volumes.is_shared(&wanted.name),
        };
        let (spec, slot) = (&self.launch.spec, self.launch.slot);
        // As with Docker Compose, the services of a project use the volumes that it has on its machine.
        if spec.first_home() == Some(self.launch.node)
            && existing.stack == spec.stack()
            && copy.is_none()
        {
            return Ok(());
        }
        match volume::use_of(existing, spec, slot, &self.launch.volumes) {
            VolumeUse::Allowed => Ok(()),
            VolumeUse::MaybeOutdated => {
                self.note(volume::outdated_note(&wanted.name));
                Ok(())
            }
            VolumeUse::Refused => {
                let (owner, node) = (existing.owner().unwrap_or_default(), &self.launch.node_name);
                let reason = volume::refusal(&wanted.name, owner, spec, slot, node);
                Err(EngineError::Refused(reason))
            }
        }
    }
}
