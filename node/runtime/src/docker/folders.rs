//! Gives a task the data of its [folders](Folder), wherever this machine keeps it. A task never gets an empty folder
//! in place of data that is missing or elsewhere.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
};

use bollard::{
    Docker,
    models::{ContainerCreateBody, MountType},
};
use shoal_scheduler::spec::{Folder, ServiceSpec};

use super::{
    EngineClient, LocalVolume,
    anchor::{Anchor, EMPTY},
    error::EngineError,
    identity::Mismatch,
    watcher::Watcher,
};

/// Tasks that share a folder start at the same time, but only one of them may replace it.
static SETTLING: Mutex<()> = Mutex::new(());

impl Watcher {
    /// The name of a folder's anchor, and the place of its data if the engine has it.
    async fn anchor_of(
        &self,
        docker: &Docker,
        folder: &Folder,
    ) -> Result<(String, Option<PathBuf>), EngineError> {
        let mut mounts = self.launch.spec.container().mounts.iter();
        let mount = mounts.find(|mount| mount.target == folder.anchor && mount.is_local_data());
        let name = mount.map(|mount| mount.source.clone()).ok_or_else(|| {
            EngineError::Refused(format!(
                "folder {} needs its volume at {}: run `shoal compose up` again",
                folder.path, folder.anchor
            ))
        })?;
        match docker
            .inspect_volume(&name)
            .await
            .map_err(|error| EngineError::of(&error))
        {
            Ok(found) => Ok((name, Some(found.mountpoint.into()))),
            Err(EngineError::NotFound(_)) => Ok((name, None)),
            Err(trouble) => Err(trouble),
        }
    }

    fn folder_error(&self, folder: &Folder, error: &io::Error) -> EngineError {
        let (path, node) = (&folder.path, &self.launch.node_name);
        EngineError::Refused(match error.kind() {
            io::ErrorKind::NotFound => format!(
                "folder {path} is missing on {node}: if its disk is not mounted, mount it; to start without the data, create the folder"
            ),
            _ => format!("can't use folder {path} on {node}: {error}"),
        })
    }

    /// Creates the folders that have no home yet. Call this before their anchors are created.
    pub(super) async fn create_folders(&mut self, docker: &Docker) -> Result<(), EngineError> {
        for folder in self
            .launch
            .spec
            .extras()
            .folders
            .iter()
            .filter(|folder| !folder.node.is_empty())
        {
            let (name, None) = self.anchor_of(docker, folder).await? else {
                continue;
            };
            if folder.node != self.launch.node.to_string() {
                return Err(EngineError::Refused(format!(
                    "the data of folder {} is not on {}. If it is lost, run `shoal compose up` on the machine that should have the folder",
                    folder.path, self.launch.node_name
                )));
            }
            // An anchor that was pruned had no data, and can be created again.
            let has_home = self.launch.volumes.remove(&name);
            if !has_home && !Path::new(&folder.path).exists() {
                fs::create_dir_all(&folder.path)
                    .map_err(|error| self.folder_error(folder, &error))?;
            }
        }
        Ok(())
    }

    /// Points the bind mounts of folders to their data.
    pub(super) async fn mount_folders(
        &mut self,
        docker: &Docker,
        body: &mut ContainerCreateBody,
    ) -> Result<(), EngineError> {
        let mounts = body
            .host_config
            .get_or_insert_default()
            .mounts
            .get_or_insert_default();
        let spec = self.launch.spec.clone();
        for folder in spec.extras().folders {
            let failure = |error| self.folder_error(&folder, &error);
            let data = self.anchor_of(docker, &folder).await?.1;
            let data = data.ok_or_else(|| failure(io::ErrorKind::NotFound.into()))?;
            let (wanted, is_own) = (folder.clone(), folder.node == self.launch.node.to_string());
            let in_use = match Anchor(&data).has_data() {
                true => bound_paths(docker).await?,
                false => Vec::new(),
            };
            let own_spec = spec.clone();
            let found = tokio::task::spawn_blocking(move || {
                locate(&Anchor(&data), &wanted, is_own, &own_spec, &in_use)
            })
            .await;
            let root = found.map_err(io::Error::from).flatten().map_err(failure)?;
            if self.shared.engine.has_another_folder_at(&root).await {
                return Err(failure(io::Error::other(
                    "the container engine sees another folder there. With Snap's Docker, move the app below /home, or install Docker with apt",
                )));
            }
            // This fails unless an empty folder has just arrived.
            let _ = fs::remove_file(root.join(EMPTY));
            // The engine's mounts are in the same order as those of the spec.
            for (written, mount) in spec.container().mounts.iter().zip(mounts.iter_mut()) {
                if written.target == folder.anchor {
                    mount.read_only = Some(true);
                    mount.volume_options.get_or_insert_default().no_copy = Some(true);
                } else if mount.typ == Some(MountType::BIND)
                    && let Ok(below) = Path::new(&written.source).strip_prefix(&folder.path)
                {
                    let source = source_in(&root, below, root != Path::new(&folder.path))
                        .map_err(failure)?;
                    mount.source = Some(source.display().to_string());
                }
            }
        }
        Ok(())
    }
}

impl EngineClient {
    /// Puts the data that has returned in an anchor into the place of its folder. Otherwise, that waits for the start of a task.
    ///
    /// # Errors
    /// If the engine does not answer, the folder's disk is missing, or a file can't be moved.
    pub async fn settle_folder(&self, volume: LocalVolume) -> io::Result<()> {
        let docker = self.now().ok_or(io::ErrorKind::NotConnected)?;
        let in_use = bound_paths(&docker).await;
        let in_use = in_use.map_err(|error| io::Error::other(error.message().to_owned()))?;
        let settling = tokio::task::spawn_blocking(move || {
            let _alone = SETTLING.lock().unwrap_or_else(PoisonError::into_inner);
            let anchor = Anchor(&volume.data);
            let Some(path) = anchor.folder().filter(|path| anchor.has_arrived(path)) else {
                return Ok(());
            };
            anchor.uncover()?;
            if let Some(mismatch @ Mismatch::Unmounted(_)) = anchor.mismatch(&path) {
                return Err(io::Error::other(mismatch));
            }
            anchor.forget_identity()?;
            settle(&anchor, &path, &in_use)?;
            // This fails unless an empty folder has arrived.
            let _ = fs::remove_file(path.join(EMPTY));
            Ok(())
        });
        settling.await?
    }
}

fn settle(anchor: &Anchor<'_>, path: &Path, in_use: &[PathBuf]) -> io::Result<()> {
    if let Some(replaced) = anchor.settle(path, in_use)? {
        tracing::info!(folder = %path.display(), kept_as = %replaced.display(), "data has returned to its folder: the edited files are kept");
    }
    Ok(())
}

/// The paths of this machine that running containers have mounted.
async fn bound_paths(docker: &Docker) -> Result<Vec<PathBuf>, EngineError> {
    let all = docker
        .list_containers(None)
        .await
        .map_err(|error| EngineError::of(&error))?;
    let mounts = all.into_iter().filter_map(|one| one.mounts).flatten();
    Ok(mounts
        .filter_map(|mount| Some(mount.source?.into()))
        .collect())
}

/// Where this machine has a folder's data. `is_own`: whether this is the folder's own machine.
fn locate(
    anchor: &Anchor<'_>,
    folder: &Folder,
    is_own: bool,
    spec: &ServiceSpec,
    in_use: &[PathBuf],
) -> io::Result<PathBuf> {
    if let Some(files) = anchor.mounted_mirror().filter(|_| folder.moves) {
        return files;
    }
    let path = PathBuf::from(&folder.path);
    // A folder that could not move so far has no link yet.
    let has_stayed =
        folder.anchor.ends_with(Folder::FIXED) && !anchor.has_data() && Anchor(&path).has_data();
    let Some(path) = (is_own || (folder.moves && has_stayed))
        .then_some(path)
        .or_else(|| anchor.folder())
    else {
        return match folder.moves || anchor.has_data() {
            true => Ok(anchor.own_data()),
            false => Err(io::Error::other("its data is on another machine")),
        };
    };
    let _alone = SETTLING.lock().unwrap_or_else(PoisonError::into_inner);
    anchor.uncover()?;
    let (mismatch, is_protected) = (anchor.mismatch(&path), spec.protects(folder));
    if let Some(mismatch) = mismatch.as_ref().filter(|one| match one {
        Mismatch::Unmounted(_) => true,
        Mismatch::Covered(_) => false,
        _ => is_protected,
    }) {
        return Err(io::Error::other(
            mismatch.advice(folder.anchor.trim_start_matches(Folder::ANCHORS)),
        ));
    }
    // It replaces the folder.
    if anchor.has_arrived(&path) {
        anchor.forget_identity()?;
    }
    if folder.moves || anchor.has_data() {
        // Returning data replaces the folder, and not a link to it.
        let path = path.canonicalize().unwrap_or_else(|_| path.clone());
        anchor.point_to(&path)?;
        settle(anchor, &path, in_use)?;
    }
    if is_own && !folder.moves {
        anchor.unlink()?;
    }
    path.metadata()?;
    // Another task must not hide from the writers that the folder was exchanged.
    if is_protected || !anchor.is_protected(&path) {
        anchor.remember(&path, is_protected)?;
    }
    Ok(path)
}

/// The path of a mount's source within the data. Creates it if it is missing. In data that `has_moved`, links may not
/// lead out.
pub(super) fn source_in(root: &Path, below: &Path, has_moved: bool) -> io::Result<PathBuf> {
    let mut source = root.to_owned();
    for part in below.components() {
        source.push(part);
        if !source.exists() {
            fs::create_dir_all(&source)?;
        }
        if has_moved && !source.canonicalize()?.starts_with(root.canonicalize()?) {
            return Err(io::Error::other(format!(
                "the link {} leads out of it",
                below.display()
            )));
        }
    }
    Ok(source)
}
