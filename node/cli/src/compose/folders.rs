//! Decides what becomes of each bind mount. Its source is a part of every machine, travels with the stack
//! (`travelling.rs`), is on a share (`shares.rs`), or is in a [`Folder`] with a home.

use std::{
    collections::BTreeSet,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use serde_json::json;
use shoal_api_types::objects::spec;
use shoal_client::error::CliError;
use shoal_compose::volume_name;
use shoal_scheduler::spec::{Folder, Mount, MountType, ServiceSpec};

use super::{
    cluster::{Cluster, Deployed},
    copies::ProjectCopies,
    coverage::Coverage,
    draft::{Draft, MOUNTS},
    project::Project,
    travelling,
};
use crate::FilePlan;

/// What the decisions depend on.
pub(super) struct Folders<'a> {
    pub(super) project: &'a Project,
    pub(super) cluster: &'a Cluster,
    pub(super) deployed: &'a [Deployed],
    pub(super) copies: &'a ProjectCopies,
}

/// The names that a path's anchor has if the folder moves, and if it does not. They are the same on all machines, wherever
/// the project's folder is.
pub(super) fn anchors_of(project: &Project, path: &Path) -> [String; 2] {
    let name = volume_name(
        project.name(),
        &super::project::key(project.folder(), path).to_string_lossy(),
    );
    [name.clone(), name + Folder::FIXED]
}

pub(super) fn overlap(one: &Path, other: &Path) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

impl Folders<'_> {
    /// Changes the bind mounts of all services, and adds secrets to `files`. New folders get no node yet. `attach_share` returns
    /// whether a mount is on a share.
    pub(super) fn assign(
        &self,
        drafts: &mut [Draft],
        files: &mut Vec<FilePlan>,
        coverage: &mut Coverage,
        attach_share: impl Fn(&mut Draft, &Mount) -> bool,
    ) -> Result<(), CliError> {
        let mut binds = Vec::new();
        for (index, draft) in drafts.iter_mut().enumerate() {
            let mut own = self.binds_with_data(draft)?;
            own.retain(|mount| !attach_share(draft, mount));
            binds.extend(own.into_iter().map(|mount| (index, mount)));
        }
        let written = Vec::from_iter(
            binds
                .iter()
                .filter(|(_, one)| !one.read_only)
                .map(|(_, one)| Path::new(&one.source)),
        );
        let mut housed = Vec::new();
        for (index, mount) in &binds {
            let (draft, source) = (&mut drafts[*index], Path::new(&mount.source));
            let may_travel =
                !written.iter().any(|other| overlap(source, other)) && !self.is_elsewhere(source);
            if may_travel && travelling::replace(self.project, mount, draft, files)? {
                continue;
            }
            self.check_not_lost(draft, mount)?;
            self.check_no_file(draft, mount)?;
            match draft.spec().mode.is_global() {
                true => drop(
                    draft
                        .extras
                        .engine_binds
                        .entry(mount.target.clone())
                        .or_default(),
                ),
                false => housed.push((*index, source)),
            }
        }
        let paths = BTreeSet::from_iter(housed.iter().map(|(_, path)| *path));
        if let Some(unknown) = self.copies.new_folders.iter().find(|asked| {
            !binds.iter().any(|(_, mount)| {
                overlap(asked, mount.source.as_ref())
                    && !Folder::is_of_system(&asked.to_string_lossy())
            })
        }) {
            return Err(CliError::usage(format!(
                "--copy-folder {}: no service mounts it, or each machine has its own",
                unknown.display()
            )));
        }
        for root in paths
            .iter()
            .filter(|path| !path.ancestors().skip(1).any(|above| paths.contains(above)))
        {
            let is_kept = (self.copies.is_on() && *root == self.project.folder())
                || self
                    .copies
                    .folders()
                    .iter()
                    .any(|asked| overlap(root, asked))
                || housed.iter().any(|(index, path)| {
                    path.starts_with(root) && drafts[*index].spec().keeps(root)
                });
            let is_special = root
                .metadata()
                .is_ok_and(|found| !found.is_dir() && !found.is_file());
            let mut folder = self.folder(root, is_kept && !is_special)?;
            let is_written = written.iter().any(|path| path.starts_with(root));
            // A folder that has copies keeps them when it grows.
            let has_copies = self
                .deployed
                .iter()
                .filter(|one| one.spec.copies().is_some())
                .flat_map(Deployed::folders)
                .any(|(_, known)| known.anchor == folder.anchor && known.moves);
            if self.copies.is_whole()
                && !folder.moves
                && !is_special
                && (has_copies || (!self.is_elsewhere(root) && coverage.admits(root, is_written)))
            {
                folder = self.folder(root, true)?;
            }
            for index in BTreeSet::from_iter(
                housed
                    .iter()
                    .filter(|(_, path)| path.starts_with(root))
                    .map(|(index, _)| *index),
            ) {
                self.attach(&mut drafts[index], root, folder.clone());
            }
        }
        Ok(())
    }

    /// The bind mounts whose sources are not on every machine.
    fn binds_with_data(&self, draft: &mut Draft) -> Result<Vec<Mount>, CliError> {
        let origins = &self.project.loaded.origins;
        let mut binds = Vec::new();
        for mount in draft
            .spec()
            .task_template
            .container_spec
            .mounts
            .into_iter()
            .filter(|one| one.kind == MountType::Bind)
        {
            let source = PathBuf::from(&mount.source);
            if self.cluster.is_local
                && origins[&draft.name].must_exist.contains(&source)
                && !source.exists()
                && !self.is_elsewhere(&source)
                && !self.project.is_stored()
            {
                return Err(CliError::failed(format!(
                    "service {}: {} does not exist, and create_host_path is false",
                    draft.name, mount.source
                )));
            }
            if Folder::is_of_system(&mount.source) {
                // Docker would create an empty folder. Without a device or a socket, a task should go to another machine.
                if !source.starts_with("/dev") && !mount.source.ends_with(".sock") {
                    draft.extras.optional_mounts.insert(mount.target);
                }
            } else if !origins
                .values()
                .flat_map(|one| &one.everywhere)
                .any(|path| source.starts_with(path))
            {
                binds.push(mount);
            }
        }
        Ok(binds)
    }

    /// Refuses to put an empty folder in place of files that have travelled so far.
    fn check_not_lost(&self, draft: &Draft, mount: &Mount) -> Result<(), CliError> {
        let has_travelled = self
            .deployed
            .iter()
            .any(|one| one.name == draft.name && one.spec.extras().bundles.contains(&mount.target));
        match has_travelled && !Path::new(&mount.source).exists() {
            true => Err(CliError::failed(format!(
                "service {} uses {}, which is missing on this machine",
                draft.name, mount.source
            ))),
            false => Ok(()),
        }
    }

    /// Refuses to make a folder where stored files mean a file. Their user has no other way to create one.
    fn check_no_file(&self, draft: &Draft, mount: &Mount) -> Result<(), CliError> {
        let (source, service) = (Path::new(&mount.source), &draft.name);
        let mut deployed = self
            .deployed
            .iter()
            .filter(|one| one.name == *service)
            .flat_map(|one| &one.spec.container().mounts);
        let is_new = self.project.is_stored()
            && deployed.all(|old| old.target != mount.target)
            && !source.exists()
            && self.home_of(source).is_none()
            && !self.is_elsewhere(source);
        let Some(path) = source
            .strip_prefix(self.project.folder())
            .ok()
            .filter(|_| is_new)
        else {
            return Ok(());
        };
        let ending = source.extension().filter(|ending| *ending != "d");
        let (name, texts) = (path.display(), &self.project.files.borrow().texts);
        if path != Path::new("") && texts.keys().any(|text| text.starts_with(path)) {
            Err(CliError::failed(format!(
                "service {service} can't write to ./{name}, because that is among the files that the cluster keeps. Add :ro to its mounts"
            )))
        } else if ending.is_some() && ending == Path::new(&mount.target).extension() {
            Err(CliError::failed(format!(
                "service {service} mounts ./{name}, which is not among the app's files, and would become an empty folder. \
                 Add the file, and mount it with :ro. If the app must write to it, mount the folder around it"
            )))
        } else {
            Ok(())
        }
    }

    /// The anchor that a path has already, and the id of its node.
    pub(super) fn home_of(&self, path: &Path) -> Option<(String, &str)> {
        anchors_of(self.project, path)
            .into_iter()
            .find_map(|name| self.cluster.home_of(&name).map(|node| (name, node)))
    }

    fn is_elsewhere(&self, path: &Path) -> bool {
        path.ancestors()
            .filter_map(|path| self.home_of(path))
            .any(|(_, node)| node != self.cluster.me)
    }

    /// Whether a new folder moves without a request: it is a plain folder or file of the project, on the project's disk.
    fn may_move(&self, path: &Path) -> bool {
        let top = self.project.folder();
        let device = top.metadata().map(|found| found.dev()).ok();
        let is_plain = |part: &Path| {
            part.symlink_metadata().map_or(true, |found| {
                (found.is_dir() || found.is_file()) && Some(found.dev()) == device
            })
        };
        path != top
            && path.starts_with(top)
            && path
                .ancestors()
                .take_while(|part| *part != top)
                .all(is_plain)
    }

    /// `is_kept`: whether the user has asked that it moves.
    fn folder(&self, root: &Path, is_kept: bool) -> Result<Folder, CliError> {
        let (cluster, path) = (self.cluster, root.display().to_string());
        let mut used = self.deployed.iter().flat_map(Deployed::folders);
        let Some((name, home)) = self.home_of(root) else {
            let is_away = |(name, folder): (&str, Folder)| {
                overlap(root, folder.path.as_ref())
                    && cluster.home_of(name).is_some_and(|node| node != cluster.me)
            };
            if self.is_elsewhere(root) || used.any(is_away) {
                return Err(CliError::failed(format!(
                    "{path} overlaps with a folder whose data is on another machine. Move that data here first: see shoal volume ls"
                )));
            }
            let moves = is_kept || self.may_move(root);
            let [moving, fixed] = anchors_of(self.project, root);
            return Ok(Folder {
                path,
                node: String::new(),
                anchor: format!("{}{}", Folder::ANCHORS, if moves { moving } else { fixed }),
                moves,
            });
        };
        let is_here = |node: &str| node == cluster.me && cluster.is_local;
        let known = used.find(|(other, _)| *other == name);
        let has_moved = known
            .as_ref()
            .is_some_and(|(_, folder)| folder.moves && folder.node != home);
        let moves = is_kept || has_moved || !name.ends_with(Folder::FIXED);
        // A second checkout on the same machine has no data. A project that the user has moved has taken it along.
        let has_stayed = |old: &str| old != path && Path::new(old).exists() && !root.exists();
        Ok(match known {
            Some((_, folder))
                if (!is_here(&folder.node) || has_stayed(&folder.path))
                    && cluster.node(&folder.node).is_some() =>
            {
                Folder { moves, ..folder }
            }
            _ => {
                let node = match moves {
                    true if cluster.is_local || self.project.files.borrow().node == cluster.me => {
                        &cluster.me
                    }
                    true => "",
                    false => home,
                };
                Folder {
                    path,
                    node: node.to_owned(),
                    anchor: format!("{}{name}", Folder::ANCHORS),
                    moves,
                }
            }
        })
    }

    /// Gives a service a folder with its anchor. `root`: the folder's path on this machine.
    fn attach(&self, draft: &mut Draft, root: &Path, folder: Folder) {
        draft.change(MOUNTS, |mounts| {
            for mount in mounts.iter_mut().filter(|mount| mount["Type"] == "bind") {
                if let Ok(below) = Path::new(&spec::read::<Mount>(mount).source).strip_prefix(root) {
                    mount["Source"] = json!(PathBuf::from_iter(
                        Path::new(&folder.path).join(below).components()
                    ));
                }
            }
            mounts.push(json!({
                "Type": "volume",
                "Source": folder.anchor.strip_prefix(Folder::ANCHORS),
                "Target": folder.anchor,
                "VolumeOptions": {"Labels": {ServiceSpec::STACK_LABEL: self.project.name(), Folder::PATH_LABEL: folder.path}},
            }));
        });
        draft.extras.folders.push(folder);
    }
}
