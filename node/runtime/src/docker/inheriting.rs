//! Gives a task of a Compose project the container of its predecessor, so that a restart keeps the container's id and files.
//!
//! The scheduler still decides about each start, and the task passes the same checks as for a new container. It gets a new one
//! if anything differs that the engine can't change.

use std::{collections::BTreeSet, net::Ipv4Addr, path::PathBuf, sync::Arc};

use bollard::{
    Docker,
    models::{ContainerCreateBody, ContainerInspectResponse, ContainerStateStatusEnum as Status},
    query_parameters::InspectImageOptions,
};
use serde_json::json;
use shoal_host::wall_time;
use shoal_net::directory::LocalNetwork;
use shoal_scheduler::{spec::ServiceSpec, task::TaskId};

use super::{
    error::EngineError,
    extras, labels,
    lan_networks::is_lan,
    local_images::ImageName,
    watcher::{RETRY_MIN, Watcher},
    watchers::{Shared, Task},
};
use crate::{
    Assignment,
    files::{PlacedFile, TaskFilesFolder},
};

/// The newest ended task of a slot that has a container.
pub(super) struct Predecessor {
    pub(super) launch: Arc<Assignment>,
    pub(super) container: String,
    pub(super) first: TaskId,
}

impl Shared {
    pub(super) fn predecessor(&self, of: &Assignment) -> Option<Predecessor> {
        let tasks = self.tasks();
        let earlier = tasks.values().filter(|one| {
            (one.launch.service, one.launch.slot) == (of.service, of.slot)
                && one.container.is_some()
        });
        let last = earlier
            .max_by_key(|one| one.launch.created_at)
            .filter(|one| one.has_ended)?;
        Some(Predecessor {
            launch: last.launch.clone(),
            container: last.container.clone()?,
            first: last.first,
        })
    }
}

/// The address with which a container starts on a network.
fn own_address(found: &ContainerInspectResponse, network: &LocalNetwork) -> Option<Ipv4Addr> {
    let endpoint = found
        .network_settings
        .as_ref()?
        .networks
        .as_ref()?
        .get(&network.name)?;
    endpoint
        .ipam_config
        .as_ref()?
        .ipv4_address
        .as_ref()?
        .parse()
        .ok()
}

async fn image_id(docker: &Docker, name: &str) -> Option<String> {
    docker
        .inspect_image(name, None::<InspectImageOptions>)
        .await
        .ok()?
        .id
}

impl Watcher {
    /// Returns the predecessor's container if it can stand for the one that `body` describes. Otherwise changes `body` so
    /// that later tasks can inherit the new container.
    pub(super) async fn inherit(
        &self,
        docker: &Docker,
        body: &mut ContainerCreateBody,
        networks: &[LocalNetwork],
    ) -> Result<Option<String>, EngineError> {
        self.set_host_name(body);
        let image = image_id(docker, body.image.as_deref().unwrap_or_default()).await;
        let fingerprint = self.fingerprint(body, networks);
        // The fence of an adopted predecessor would kill the container when it ends.
        while self.shared.tasks().values().any(|one| {
            one.launch.service == self.launch.service
                && one.launch.spec.keeps_containers()
                && one.was_found_ended
                && !one.has_ended
        }) {
            tokio::time::sleep(RETRY_MIN).await;
        }
        if let Some(last) = self.shared.predecessor(&self.launch) {
            self.inherit_halt(&last.launch);
            match docker
                .inspect_container(&last.container, None)
                .await
                .map_err(|error| EngineError::of(&error))
            {
                Ok(found)
                    if self.fits(&last, &found, &fingerprint, image.as_deref())
                        && self.take_container(&last) =>
                {
                    // The link to the lease lets anybody start the container, so the fence must know it first.
                    self.aim_fence(&last.container)
                        .map_err(|_| EngineError::Refused("the task's fence is gone".to_owned()))?;
                    self.link_files(last.first, body)?;
                    self.keep_addresses(docker, &found, networks).await;
                    return Ok(Some(last.container));
                }
                // Somebody has started it by hand.
                Ok(found)
                    if found
                        .state
                        .as_ref()
                        .is_some_and(|state| state.running == Some(true)) =>
                {
                    docker
                        .stop_container(&last.container, None)
                        .await
                        .map_err(|error| EngineError::of(&error))?;
                }
                Err(EngineError::Unreachable) => return Err(EngineError::Unreachable),
                Ok(_) | Err(_) => {}
            }
        }
        // Updaters look for a newer image under the name with which the container was created.
        let tagged = ImageName::of(&self.launch.spec.container().image).tagged();
        if image.is_some() && image_id(docker, &tagged).await == image {
            body.image = Some(tagged);
        }
        body.labels
            .get_or_insert_default()
            .insert(labels::FINGERPRINT.to_owned(), fingerprint);
        self.link_files(self.task(), body).map(|()| None)
    }

    fn set_host_name(&self, body: &mut ContainerCreateBody) {
        let host = body.host_config.get_or_insert_default();
        let mut modes = [&host.network_mode, &host.uts_mode].into_iter().flatten();
        if body.hostname.is_none()
            && !modes.any(|mode| mode == "host" || mode.starts_with("container:"))
        {
            body.hostname = self
                .launch
                .spec
                .default_host_name(self.launch.slot.number());
        }
    }

    /// The paths of this machine that exist only for this task.
    fn own_files(&self) -> BTreeSet<PathBuf> {
        let placed = self
            .launch
            .files
            .files
            .iter()
            .map(|file| file.source.clone());
        placed
            .chain([self.shared.fences.lease_file(self.task())])
            .collect()
    }

    /// A hash of all that is fixed when a container is created, except its image.
    fn fingerprint(&self, body: &ContainerCreateBody, networks: &[LocalNetwork]) -> String {
        let (mut spec, mut body) = (ServiceSpec::clone(&self.launch.spec), body.clone());
        spec.task_template.force_update = 0;
        let container = &mut spec.task_template.container_spec;
        (container.image, container.secrets, container.configs) = Default::default();
        extras::finish_mounts(&spec.extras(), &mut body);
        let (host, own) = (body.host_config.unwrap_or_default(), self.own_files());
        let mounts = BTreeSet::from_iter(host.mounts.into_iter().flatten().map(|mount| {
            (
                mount.target,
                mount
                    .source
                    .filter(|path| !own.contains(&PathBuf::from(path))),
            )
        }));
        let networks = Vec::from_iter(networks.iter().map(|one| &one.engine_id));
        // A singleton relies on the number in its environment.
        let lease = self
            .launch
            .fence
            .filter(|_| spec.is_singleton())
            .map(|fence| fence.lease);
        let modes = [host.network_mode, host.pid_mode, host.ipc_mode];
        let all = json!([
            spec.task_hash(),
            mounts,
            host.binds,
            modes,
            host.dns,
            networks,
            lease,
            self.launch.generic
        ]);
        blake3::hash(all.to_string().as_bytes()).to_hex()[..32].to_owned()
    }

    fn fits(
        &self,
        last: &Predecessor,
        found: &ContainerInspectResponse,
        fingerprint: &str,
        image: Option<&str>,
    ) -> bool {
        let (spec, earlier) = (&self.launch.spec, &last.launch.spec);
        let label = found
            .config
            .as_ref()
            .and_then(|config| config.labels.as_ref()?.get(labels::FINGERPRINT));
        let status = found.state.as_ref().and_then(|state| state.status);
        // A restart must not take back the image that an updater has chosen.
        let has_image =
            spec.container().image == earlier.container().image || found.image.as_deref() == image;
        label.is_some_and(|label| label == fingerprint)
            && has_image
            && !spec.recreates_since(earlier)
            && !matches!(status, Some(Status::DEAD | Status::REMOVING))
    }

    /// Returns false if the predecessor is being removed, or if the disk can't record the change.
    fn take_container(&self, last: &Predecessor) -> bool {
        let (shared, earlier, now) = (&self.shared, last.launch.task, wall_time::now());
        if let Err(error) = shared.holders.write(&last.container, &self.launch) {
            tracing::warn!(task = %self.task(), %error, "can't record that a task keeps its container: it gets a new one");
            return false;
        }
        let give = |old: &mut Task| {
            old.passed_on = Some((old.container.take()?, old.started_by_hand.unwrap_or(now)));
            Some(old.started_by_hand)
        };
        let Some(started_by_hand) = shared.change(earlier, give).flatten() else {
            return false;
        };
        shared.change(self.task(), |new| {
            (new.container, new.first) = (Some(last.container.clone()), last.first);
            (new.started_by_hand, new.inherited_at) =
                (started_by_hand, Some(started_by_hand.unwrap_or(now)));
        });
        // Until the container starts, its exit status is not this task's.
        shared.ends.record_stop(self.task());
        shared.fences.remove(earlier);
        shared.strays_changed.notify_one();
        true
    }

    fn link_files(&self, first: TaskId, body: &mut ContainerCreateBody) -> Result<(), EngineError> {
        let (folder, own) = (TaskFilesFolder::of(&self.shared.owner), self.own_files());
        for mount in body
            .host_config
            .iter_mut()
            .flat_map(|host| &mut host.mounts)
            .flatten()
        {
            let file = PlacedFile {
                source: mount.source.clone().unwrap_or_default().into(),
                target: mount.target.clone().unwrap_or_default(),
            };
            if own.contains(&file.source) {
                let link = folder.link(first, &file).map_err(|error| {
                    EngineError::Refused(format!(
                        "can't create the link for {}: {error}",
                        file.target
                    ))
                })?;
                mount.source = Some(link.display().to_string());
            }
        }
        Ok(())
    }

    /// Gives the task the addresses of its container, or the container new ones if they are taken.
    async fn keep_addresses(
        &self,
        docker: &Docker,
        found: &ContainerInspectResponse,
        networks: &[LocalNetwork],
    ) {
        let mut are_free = true;
        for network in networks {
            if let Some(address) = own_address(found, network) {
                are_free &= match is_lan(network) {
                    true => self.address_on(network) == Some(address),
                    false => self
                        .shared
                        .networks
                        .given
                        .keep(self.task(), network.id, address),
                };
            }
        }
        if !are_free
            && found
                .state
                .as_ref()
                .is_some_and(|state| state.running != Some(true))
        {
            self.change_addresses(docker, found.id.as_deref().unwrap_or_default(), networks)
                .await;
        }
    }
}
