//! Finds the files of this machine's volumes, also while its engine does not answer.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Mutex,
};

use shoal_runtime::docker::{EngineRefusal, LocalVolume};
use shoal_scheduler::{
    spec::Folder,
    task::ServiceId,
    volume::{CopyFailure, name_on_engine},
};

use super::Machine;
use crate::locked;

/// The file in the data directory that names the engine's folder with volumes.
const NOTE: &str = "engine-volumes";
/// Docker and Podman keep the files of a volume in this folder, below one with the volume's name.
const DATA: &str = "_data";

/// The folder in which the engine keeps its volumes.
pub(crate) struct VolumesFolder(Mutex<Option<PathBuf>>);

impl VolumesFolder {
    pub(crate) fn load(data_dir: &Path) -> Self {
        Self(Mutex::new(noted_folder(data_dir)))
    }
}

pub(crate) fn noted_folder(data_dir: &Path) -> Option<PathBuf> {
    let noted = PathBuf::from(fs::read_to_string(data_dir.join(NOTE)).ok()?);
    noted.is_absolute().then_some(noted)
}

impl Machine {
    pub(crate) fn has_engine(&self) -> bool {
        self.engine.socket().is_some()
    }

    /// The volume with this name. Without the engine, it has no labels.
    pub(crate) async fn volume(&self, name: &str) -> Result<Option<LocalVolume>, EngineRefusal> {
        let found = match self.engine.volume(name).await {
            Err(refusal) if refusal.status == 503 => {
                let expected = self.expected_volume(name).ok_or(refusal)?;
                return Ok(Some(expected).filter(|one| one.data.exists()));
            }
            found => found?,
        };
        let folder = found
            .as_ref()
            .filter(|one| one.data.ends_with(Path::new(name).join(DATA)));
        if let Some(folder) = folder.and_then(|one| one.data.ancestors().nth(2)) {
            self.note_folder(folder);
        }
        Ok(found)
    }

    fn note_folder(&self, folder: &Path) {
        if locked(&self.volumes_folder.0)
            .replace(folder.to_owned())
            .as_deref()
            != Some(folder)
        {
            // If this fails, only this run of the agent knows the folder.
            let _ = fs::write(
                self.data_dir.join(NOTE),
                folder.as_os_str().as_encoded_bytes(),
            );
        }
    }

    /// Where a volume is, if it exists. This neither asks the engine nor touches the disk.
    pub(crate) fn expected_volume(&self, name: &str) -> Option<LocalVolume> {
        let folder = locked(&self.volumes_folder.0)
            .clone()
            .filter(|_| !name.contains('/') && !name.starts_with('.'))?;
        Some(LocalVolume {
            name: name.to_owned(),
            data: folder.join(name).join(DATA),
            labels: Default::default(),
            created_at: None,
        })
    }

    /// A volume that this machine should have.
    pub(crate) async fn existing(&self, name: &str) -> Result<LocalVolume, CopyFailure> {
        let found = self.volume(name).await;
        let found = found.map_err(|refusal| self.engine_failure(refusal))?;
        if let Some(mismatch) = found.as_ref().and_then(LocalVolume::mismatch) {
            return Err(CopyFailure::lasting(format!(
                "on {}, {}",
                self.own_name(),
                mismatch.advice(name)
            )));
        }
        found.ok_or_else(|| self.missing(name))
    }

    /// Lets whatever is in the place of a volume or its folder count as its data.
    pub(crate) async fn accept(&self, name: &str) -> Result<(), CopyFailure> {
        let found = self
            .volume(name)
            .await
            .map_err(|refusal| self.engine_failure(refusal))?;
        let found = found.ok_or_else(|| self.missing(name))?;
        if found.folder().is_none()
            && found.labels.contains_key(Folder::PATH_LABEL)
            && !crate::files::is_empty(&found.data).unwrap_or(true)
        {
            return Err(CopyFailure::lasting(format!(
                "the app has gone on with its data on {}. To let it return to an exchanged folder, name that machine with --node. Then use shoal volume move, which keeps the folder's files under another name",
                self.own_name()
            )));
        }
        let users = self
            .engine
            .users_of(name)
            .await
            .map_err(|refusal| self.engine_failure(refusal))?;
        if found.mismatch().is_some() && !users.is_empty() {
            return Err(CopyFailure::lasting("the app still runs with the earlier files, and its copies would miss its writes. Stop the app first".to_owned()));
        }
        crate::files::blocking(move || found.accept())
            .await
            .map_err(|error| self.file_failure(name, &error))
    }

    fn missing(&self, name: &str) -> CopyFailure {
        CopyFailure::lasting(format!("volume {name} is missing on {}", self.own_name()))
    }

    /// The names of the volumes whose home is this machine, each with a service that uses it.
    pub(crate) fn own_volumes(&self) -> Vec<(String, ServiceId)> {
        let (data, me, node) = (self.data.borrow().clone(), self.me(), self.own_name());
        let own = data
            .volumes
            .iter()
            .filter(|one| one.node == me && !one.is_left);
        own.map(|one| {
            (
                name_on_engine(&one.name, &one.service, &one.slot.to_string(), &node),
                one.service_id,
            )
        })
        .collect()
    }

    /// The engine's folder, if it is known.
    pub(crate) async fn engine_folder(&self) -> Option<PathBuf> {
        let known = locked(&self.volumes_folder.0).clone();
        match known {
            Some(folder) => folder.parent().map(Path::to_owned),
            None => {
                let folder = PathBuf::from(self.engine.info().await?.docker_root_dir?);
                self.note_folder(&folder.join("volumes"));
                Some(folder)
            }
        }
    }
}
