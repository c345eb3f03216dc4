//! Prepares this machine for Docker Compose when an app leaves Shoal. Each step can be repeated.
//!
//! Compose finds a volume without a name only through the container that it replaces. So each service with such volumes gets
//! a container that never starts, and whose settings Compose takes for outdated.

use std::{
    collections::HashMap,
    fs, io,
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
};

use bollard::{
    Docker,
    errors::Error,
    models::{
        ContainerCreateBody, ContainerSummary, ContainerSummaryStateEnum as State, HostConfig,
        Mount, MountType, MountVolumeOptions,
    },
    query_parameters::{
        CreateContainerOptions, InspectImageOptions, ListVolumesOptions, RemoveContainerOptions,
        RenameContainerOptions,
    },
};
use shoal_api_types::{
    apps::{PROJECT_LABEL, SERVICE_LABEL, outdated, plain},
    jobs::LeavingService,
};

use super::{containers_of, is_of_compose, label};
use crate::docker::{
    CopyMark, EngineClient, EngineRefusal, LocalVolume, Mismatch,
    anchor::{Anchor, EMPTY},
    labels,
    local_volumes::refusal,
};

/// The file beside the data of a volume that Docker Compose has got. The labels of a volume can't change.
const GIVEN_BACK: &str = "shoal-given-back";

/// The work of an interrupted command may still go on.
static SETTLING: Mutex<()> = Mutex::new(());

fn runs(container: &ContainerSummary) -> bool {
    matches!(
        container.state,
        Some(State::RUNNING | State::PAUSED | State::RESTARTING)
    )
}

impl EngineClient {
    /// Whether Docker Compose runs a container of a project.
    pub async fn runs_under_compose(&self, project: &str) -> Result<bool, EngineRefusal> {
        let all = containers_of(&self.docker()?, project).await;
        let all = all.map_err(|error| refusal(&error))?;
        Ok(all.iter().any(|one| is_of_compose(one) && runs(one)))
    }

    /// Whether this agent still has a container of a project.
    pub async fn has_containers_of(&self, project: &str) -> Result<bool, EngineRefusal> {
        let all = containers_of(&self.docker()?, project).await;
        let owner = self.0.as_ref().map(|shared| shared.owner.as_str());
        let all = all.map_err(|error| refusal(&error))?;
        Ok(all.iter().any(|one| label(one, labels::OWNER) == owner))
    }

    /// Replaces the stopped containers that Docker Compose has of a service. Those have old settings and old volumes.
    pub async fn give_back(
        &self,
        project: &str,
        service: &LeavingService,
    ) -> Result<(), EngineRefusal> {
        give_back(&self.docker()?, project, service)
            .await
            .map_err(|error| refusal(&error))
    }
}

async fn give_back(docker: &Docker, project: &str, service: &LeavingService) -> Result<(), Error> {
    let mut old = containers_of(docker, project).await?;
    old.retain(|one| {
        is_of_compose(one)
            && label(one, SERVICE_LABEL) == Some(&service.name)
            && label(one, plain::ONE_OFF_LABEL) != Some("True")
    });
    let existing = docker.list_volumes(None::<ListVolumesOptions>).await?;
    let (existing, mut new) = (existing.volumes.unwrap_or_default(), Vec::new());
    for (number, (name, volumes)) in (1..).zip(&service.containers) {
        // A service that has never run may lack its image, too.
        let mut volumes = volumes.clone();
        volumes.retain(|(_, name)| existing.iter().any(|one| one.name == *name));
        if volumes.is_empty() {
            continue;
        }
        let image = docker
            .inspect_image(&service.image, None::<InspectImageOptions>)
            .await?;
        let declared = image.config.and_then(|config| config.volumes);
        let body = placeholder(
            (project, service, number),
            &volumes,
            declared.into_iter().flatten(),
        );
        let created = docker.create_container(None::<CreateContainerOptions>, body);
        new.push((created.await?.id, name.clone()));
    }
    for id in old.iter().flat_map(|one| &one.id) {
        // Its volumes stay, and the engine refuses if it runs.
        docker
            .remove_container(id, None::<RemoveContainerOptions>)
            .await?;
    }
    for (id, name) in new {
        // Compose finds it by its labels, whatever its name is.
        let _ = docker
            .rename_container(&id, RenameContainerOptions { name })
            .await;
    }
    Ok(())
}

/// `declared`: the paths at which the image wants volumes.
fn placeholder(
    (project, service, number): (&str, &LeavingService, u64),
    volumes: &[(String, String)],
    declared: impl Iterator<Item = String>,
) -> ContainerCreateBody {
    let kept = volumes.iter().map(|(path, name)| Mount {
        typ: Some(MountType::VOLUME),
        source: Some(name.clone()),
        target: Some(path.clone()),
        volume_options: Some(MountVolumeOptions {
            no_copy: Some(true),
            ..MountVolumeOptions::default()
        }),
        ..Mount::default()
    });
    // Otherwise the engine would create empty volumes there, and Compose might prefer them to those of the file.
    let others = declared
        .filter(|path| {
            volumes
                .iter()
                .all(|(kept, _)| Path::new(kept) != Path::new(path))
        })
        .map(|path| Mount {
            typ: Some(MountType::TMPFS),
            target: Some(path),
            ..Mount::default()
        });
    let labels = [
        (PROJECT_LABEL, project),
        (SERVICE_LABEL, &service.name),
        (labels::NUMBER, &number.to_string()),
        (plain::ONE_OFF_LABEL, "False"),
        (plain::HASH_LABEL, "outdated"),
    ]
    .map(|(name, value)| (name.to_owned(), value.to_owned()));
    ContainerCreateBody {
        image: Some(service.image.clone()),
        entrypoint: Some(vec!["/type-docker-compose-up".to_owned()]),
        labels: Some(HashMap::from(labels)),
        host_config: Some(HostConfig {
            mounts: Some(kept.chain(others).collect()),
            network_mode: Some("none".to_owned()),
            ..HostConfig::default()
        }),
        ..ContainerCreateBody::default()
    }
}

impl LocalVolume {
    /// Whether its app has left Shoal, so that its labels no longer say whose it is.
    pub fn was_given_back(&self) -> bool {
        self.data.with_file_name(GIVEN_BACK).exists()
    }

    /// Whether it has data that is not in the place of its folder yet.
    pub fn has_arrived(&self, folder: &Path) -> bool {
        Anchor(&self.data).has_arrived(folder)
    }

    /// Makes it an ordinary volume, or moves its data into the folder for which it stands. Returns the new path of the files that
    /// this replaces, if they are kept. This blocks.
    pub fn give_back(&self, folder: Option<&Path>) -> io::Result<Option<PathBuf>> {
        let _alone = SETTLING.lock().unwrap_or_else(PoisonError::into_inner);
        if self.is_mirrored() {
            return Err(io::Error::other("its data has not left its mirror yet"));
        }
        let (anchor, mut replaced) = (Anchor(&self.data), None);
        anchor.uncover()?;
        if let Some(folder) = folder {
            // Returning data replaces the folder, and not a link to it.
            let real = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
            if let Some(mismatch @ Mismatch::Unmounted(_)) = anchor.mismatch(&real) {
                return Err(io::Error::other(mismatch.advice(&self.name)));
            }
            if anchor.has_arrived(&real) {
                anchor.point_to(&real)?;
                replaced = anchor.settle(&real, &[])?;
            }
            // This fails unless an empty folder has arrived.
            let _ = fs::remove_file(real.join(EMPTY));
            outdated::set(folder, None)?;
        }
        fs::write(self.data.with_file_name(GIVEN_BACK), "")?;
        CopyMark::remove(&self.data).map(|()| replaced)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn returned_data_reaches_its_folder_once_and_the_changed_folder_is_kept() {
        let top = tempfile::tempdir().unwrap();
        let at = |path: &str| top.path().join(path);
        for (folder, text) in [("volume/_data", "new"), ("data", "old")] {
            fs::create_dir_all(at(folder)).unwrap();
            fs::write(at(folder).join("file"), text).unwrap();
        }
        outdated::set(&at("data"), Some("elsewhere")).unwrap();
        let volume = LocalVolume {
            name: "anchor".into(),
            data: at("volume/_data"),
            labels: HashMap::new(),
            created_at: None,
        };
        let give_back = || volume.give_back(Some(&at("data"))).unwrap();
        assert_eq!(
            [give_back(), give_back()],
            [Some(at("data.replaced-1")), None]
        );
        assert_eq!(fs::read_to_string(at("data/file")).unwrap(), "new");
        assert_eq!(outdated::read(&at("data")), None);
    }
}
