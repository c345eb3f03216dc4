//! Requests to the engine that moves and snapshots of volumes need.

#![expect(missing_docs, reason = "public only for the other crates of a node")]

use std::{collections::HashMap, path::PathBuf};

use bollard::{
    Docker,
    errors::Error,
    models::{Volume, VolumeCreateRequest},
    query_parameters::{ListContainersOptionsBuilder, ListVolumesOptions, RemoveVolumeOptions},
};
use shoal_scheduler::{
    spec::{Folder, ServiceSpec},
    task::ServiceId,
};

use super::{
    EngineClient, EngineRefusal, Mismatch,
    anchor::Anchor,
    client::absent,
    error::EngineError,
    image_fit::NoImage,
    labels,
    other_containers::{name_of, only_reads},
};
use crate::sharing::{mount::Mounts, server};

/// A volume whose data is in a folder of the engine.
#[derive(Clone, Debug)]
pub struct LocalVolume {
    pub name: String,
    /// The folder with its data.
    pub data: PathBuf,
    pub labels: HashMap<String, String>,
    /// When it was created, in the engine's words.
    pub created_at: Option<String>,
}

impl LocalVolume {
    /// The folder from which to read its files. It differs from `data` if the volume stands for a folder of this machine.
    pub fn contents(&self) -> PathBuf {
        Anchor(&self.data).contents()
    }

    /// Prepares a copy that is about to become its data. An empty anchor would stand for the folder's old files.
    pub fn prepare_arrival(&self, copy: &std::path::Path) -> std::io::Result<()> {
        Anchor(&self.data).check_fit(copy)?;
        let was_mirrored = self.is_mirrored();
        self.forget_mirror()?;
        self.note_superseded(was_mirrored)?;
        let is_anchor =
            self.labels.contains_key(Folder::PATH_LABEL) && !self.name.ends_with(Folder::FIXED);
        match is_anchor && std::fs::read_dir(copy)?.next().is_none() {
            true => std::fs::write(copy.join(super::anchor::EMPTY), ""),
            false => Ok(()),
        }
    }

    /// The folder for which the volume stands, if its disk is not mounted.
    pub fn unmounted_folder(&self) -> Option<PathBuf> {
        self.folder().filter(|_| {
            !Anchor(&self.data).has_data()
                && matches!(self.mismatch(), Some(Mismatch::Unmounted(_)))
        })
    }

    /// Where tasks get its files. `None`: they are in a mirror, or in a folder that is not copied.
    fn place(&self) -> Option<PathBuf> {
        let own = || (!self.name.ends_with(Folder::FIXED)).then(|| self.data.clone());
        self.folder().or_else(own).filter(|_| !self.is_mirrored())
    }

    /// Why its files are not those that a task last got, if they are not. This blocks.
    pub fn mismatch(&self) -> Option<Mismatch> {
        Anchor(&self.data).mismatch(&self.place()?)
    }

    /// Notes which disks protected data spans now, and which folder has it, unless there is a mismatch. This blocks.
    pub fn remember(&self) -> std::io::Result<()> {
        let anchor = Anchor(&self.data);
        match self
            .place()
            .filter(|place| !anchor.has_arrived(place) && self.mismatch().is_none())
        {
            // The engine and restores exchange a volume's own folder.
            Some(place) => anchor.remember(&place, place != self.data),
            None => Ok(()),
        }
    }

    /// Lets whatever is in its place count as its data. Creates a missing folder. This blocks.
    pub fn accept(&self) -> std::io::Result<()> {
        self.note_accepted()?;
        if let Some(place) = self.place().filter(|place| !place.exists()) {
            std::fs::create_dir_all(place)?;
        }
        Anchor(&self.data).forget_identity()
    }
}

/// A running container that mounts a volume.
pub struct VolumeUser {
    pub name: String,
    pub may_write: bool,
    /// Whether it is a task of this agent.
    pub is_task: bool,
}

/// `None`: the volume has another driver, or stands for another file system or folder.
fn local(volume: Volume) -> Option<LocalVolume> {
    (volume.driver == "local" && volume.options.is_empty()).then(|| LocalVolume {
        name: volume.name,
        data: volume.mountpoint.into(),
        labels: volume.labels,
        created_at: volume.created_at,
    })
}

fn refused(message: String) -> EngineRefusal {
    EngineRefusal {
        status: 400,
        message,
    }
}

pub(super) fn refusal(error: &Error) -> EngineRefusal {
    match EngineError::of(error) {
        EngineError::Unreachable => absent(),
        EngineError::NotFound(message) => EngineRefusal {
            status: 404,
            message,
        },
        trouble => refused(trouble.message().to_owned()),
    }
}

fn must_be_local(volume: Volume) -> Result<LocalVolume, EngineRefusal> {
    let name = volume.name.clone();
    local(volume).ok_or_else(|| {
        refused(format!(
            "volume {name} has another driver or driver options, so Shoal can't copy or replace it"
        ))
    })
}

impl EngineClient {
    /// The mounts of shared volumes on this machine. `None`: this node runs no containers.
    pub fn mounts(&self) -> Option<Mounts> {
        Some(Mounts::of(&self.0.as_ref()?.owner))
    }

    pub(super) fn docker(&self) -> Result<Docker, EngineRefusal> {
        self.now().ok_or_else(absent)
    }

    /// The volume with this name, if there is one.
    pub async fn volume(&self, name: &str) -> Result<Option<LocalVolume>, EngineRefusal> {
        match self.docker()?.inspect_volume(name).await {
            Ok(found) => must_be_local(found).map(Some),
            Err(error) if matches!(EngineError::of(&error), EngineError::NotFound(_)) => Ok(None),
            Err(error) => Err(refusal(&error)),
        }
    }

    /// All local volumes, or only those that match a filter of the engine.
    pub async fn volumes(
        &self,
        filter: Option<(&str, &str)>,
    ) -> Result<Vec<LocalVolume>, EngineRefusal> {
        let filters =
            filter.map(|(key, value)| HashMap::from([(key.to_owned(), vec![value.to_owned()])]));
        let listed = self
            .docker()?
            .list_volumes(Some(ListVolumesOptions { filters }))
            .await;
        let volumes = listed.map_err(|error| refusal(&error))?.volumes;
        Ok(volumes.into_iter().flatten().filter_map(local).collect())
    }

    /// Creates a volume, unless it exists.
    pub async fn create_volume(
        &self,
        name: &str,
        mut labels: HashMap<String, String>,
    ) -> Result<LocalVolume, EngineRefusal> {
        labels.remove(labels::BEFORE_COPY);
        // Podman refuses a name that exists.
        if let Some(found) = self.volume(name).await? {
            return Ok(found);
        }
        let request = VolumeCreateRequest {
            name: Some(name.to_owned()),
            labels: Some(labels),
            ..VolumeCreateRequest::default()
        };
        let created = self.docker()?.create_volume(request).await;
        must_be_local(created.map_err(|error| refusal(&error))?)
    }

    /// Refuses a volume on which a mirror is mounted. The engine would delete the files in the mirror, and then fail.
    pub async fn check_removable(&self, name: &str) -> Result<(), EngineRefusal> {
        match self.volume(name).await {
            Ok(Some(found)) if found.has_mirror_mounted() => Err(EngineRefusal {
                status: 409,
                message: format!("volume {name} is in use: it has not left its mirror yet"),
            }),
            _ => Ok(()),
        }
    }

    /// Removes a volume with its data, and the ended tasks that have used it.
    pub async fn remove_volume(&self, name: &str) -> Result<(), EngineRefusal> {
        self.check_removable(name).await?;
        self.free_volume(name).await;
        let removed = self
            .docker()?
            .remove_volume(name, None::<RemoveVolumeOptions>)
            .await;
        removed.map_err(|error| refusal(&error))
    }

    /// The running containers that mount a volume.
    pub async fn users_of(&self, volume: &str) -> Result<Vec<VolumeUser>, EngineRefusal> {
        let owner = &self.0.as_ref().ok_or_else(absent)?.owner;
        let options = ListContainersOptionsBuilder::default()
            .filters(&HashMap::from([("volume", vec![volume])]))
            .build();
        let users = self.docker()?.list_containers(Some(options)).await;
        let users = users.map_err(|error| refusal(&error))?.into_iter();
        let users = users.map(|user| VolumeUser {
            may_write: !only_reads(&user, volume),
            is_task: user.labels.as_ref().and_then(|all| all.get(labels::OWNER)) == Some(owner),
            name: name_of(user),
        });
        Ok(users.collect())
    }

    /// The running containers that are no tasks of this agent, each with a path of this machine to which it may write.
    pub async fn foreign_mounts(&self) -> Result<Vec<(String, PathBuf)>, EngineRefusal> {
        let owner = &self.0.as_ref().ok_or_else(absent)?.owner;
        let listed = self.docker()?.list_containers(None).await;
        let mut all = Vec::new();
        for mut container in listed.map_err(|error| refusal(&error))? {
            if container
                .labels
                .as_ref()
                .and_then(|all| all.get(labels::OWNER))
                == Some(owner)
            {
                continue;
            }
            let (mounts, name) = (container.mounts.take(), name_of(container));
            for mount in mounts
                .into_iter()
                .flatten()
                .filter(|mount| mount.rw != Some(false))
            {
                // Older engines list some volumes without their path.
                let path = match (mount.source.filter(|path| !path.is_empty()), mount.name) {
                    (None, Some(volume)) => self
                        .volume(&volume)
                        .await
                        .ok()
                        .flatten()
                        .map(|found| found.data),
                    (path, _) => path.map(PathBuf::from),
                };
                all.extend(path.map(|path| (name.clone(), path)));
            }
        }
        Ok(all)
    }

    /// Makes sure that the engine has the image of a service.
    pub async fn fetch_image(&self, service: ServiceId, image: &str) -> Result<(), EngineRefusal> {
        let (shared, docker) = (self.0.as_ref().ok_or_else(absent)?, self.docker()?);
        if image == ServiceSpec::SERVER_IMAGE {
            server::needs("the machine", &Mounts::of(&shared.owner)).map_err(refused)?;
        }
        let ensured = shared
            .images
            .ensure(
                &shared.images_of(&docker),
                image,
                None,
                shared.credentials.find(service),
                drop,
            )
            .await;
        ensured.map(drop).map_err(|no| match no {
            NoImage::Unreachable => absent(),
            NoImage::Refused(words) => refused(words),
        })
    }
}
