//! When `keep` gives a name to a volume that had none, the new volume gets the files of the slot's last container.

use std::{
    collections::HashMap,
    fs, io,
    path::{Path, PathBuf},
};

use bollard::{Docker, query_parameters::ListContainersOptionsBuilder};

use super::{
    anchor::{self, Anchor},
    error::EngineError,
    labels::{self, ContainerOwner},
    watcher::Watcher,
};

impl Watcher {
    /// Fills the empty volume that the task mounts at `target`. `data`: the volume's folder.
    pub(super) async fn carry_over(
        &self,
        docker: &Docker,
        target: &str,
        data: PathBuf,
    ) -> Result<(), EngineError> {
        if Anchor(&data).has_data() {
            return Ok(());
        }
        let failure = |error| EngineError::of(&error);
        let filters = HashMap::from([(
            "label",
            vec![format!(
                "com.docker.swarm.service.id={}",
                self.launch.service
            )],
        )]);
        let options = ListContainersOptionsBuilder::default()
            .all(true)
            .filters(&filters);
        // The newest container comes first.
        let mut all = docker
            .list_containers(Some(options.build()))
            .await
            .map_err(failure)?
            .into_iter();
        let last = all.find_map(|one| {
            match labels::read(one.labels.as_ref()?, &self.shared.owner, self.launch.node) {
                ContainerOwner::Ours(launch) if launch.slot == self.launch.slot => {
                    Some((launch.launch.spec, one.mounts?))
                }
                _ => None,
            }
        });
        let is_there = |path: &str| Path::new(path) == Path::new(target);
        let unnamed = last.filter(|(spec, _)| {
            !spec
                .container()
                .mounts
                .iter()
                .any(|mount| is_there(&mount.target) && !mount.source.is_empty())
        });
        let mut mounts = unnamed.into_iter().flat_map(|(_, mounts)| mounts);
        let Some(name) = mounts.find_map(|mount| {
            mount
                .name
                .filter(|_| mount.destination.as_deref().is_some_and(is_there))
        }) else {
            return Ok(());
        };
        let old = docker
            .inspect_volume(&name)
            .await
            .map_err(failure)?
            .mountpoint;
        let copied = tokio::task::spawn_blocking(move || fill(Path::new(&old), &data)).await;
        copied.map_err(io::Error::from).flatten().map_err(|error| {
            EngineError::Refused(format!(
                "can't keep the files of {target}, which are in volume {name}: {error}"
            ))
        })
    }
}

/// The volume stays empty until the copy is complete.
fn fill(from: &Path, data: &Path) -> io::Result<()> {
    let partial = data.with_extension("partial");
    anchor::remove(&partial)?;
    anchor::copy(from, &partial)
        .and_then(|()| fs::rename(&partial, data))
        .or_else(|error| anchor::remove(&partial).and(Err(error)))
}
