//! A project whose files are read.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use shoal_api_types::{apps::project::ProjectFiles, bundle, objects::spec};
use shoal_compose::{Environment, Loaded};
use shoal_scheduler::spec::MountType;

pub(super) struct Project {
    pub(super) loaded: Loaded,
    pub(super) environment: Environment,
    /// The files that the command has used so far.
    pub(super) files: RefCell<ProjectFiles>,
    /// If the files come from the cluster: the revision that was the newest then, or nothing for a new project.
    pub(super) base: Option<String>,
    /// The sources of the mounts that travel, by the name of the service and the target.
    pub(super) travelling: RefCell<BTreeMap<(String, String), PathBuf>>,
}

/// The path under which a file is stored.
pub(super) fn key(folder: &Path, path: &Path) -> PathBuf {
    path.strip_prefix(folder).unwrap_or(path).to_owned()
}

impl Project {
    /// Whether the files come from the cluster. This machine may then lack the folder.
    pub(super) const fn is_stored(&self) -> bool {
        self.base.is_some()
    }

    /// A small file or folder as a bundle. From now on, it is among the project's files.
    pub(super) fn bundle(&self, path: &Path) -> Option<Vec<u8>> {
        let (mut files, key) = (self.files.borrow_mut(), key(self.folder(), path));
        let packed = match self.is_stored() {
            false => bundle::pack(&path.canonicalize().ok()?)?,
            // The page adds and edits files as texts. The project's own folder is no small mount just because it has some.
            true => {
                let stored = files.bundles.get(&key).map(String::as_bytes);
                let texts = files
                    .texts
                    .iter()
                    .filter(|_| stored.is_some() || path != self.folder());
                let inside = texts.filter_map(|(path, text)| {
                    Some((path.strip_prefix(&key).ok()?, text.as_bytes()))
                });
                bundle::with_files(stored, inside)?
            }
        };
        files
            .bundles
            .insert(key, String::from_utf8(packed.clone()).ok()?);
        Some(packed)
    }

    /// The sources of the bind mounts of the active services.
    pub(super) fn bind_sources(&self) -> BTreeSet<PathBuf> {
        let mounts = self.loaded.project.services.iter().flat_map(|one| {
            spec::of_service(&one.spec)
                .task_template
                .container_spec
                .mounts
        });
        mounts
            .filter(|mount| mount.kind == MountType::Bind)
            .map(|mount| mount.source.into())
            .collect()
    }

    /// Whether the stored files lack a path only because of its size.
    pub(super) fn has_left_out(&self, path: &Path) -> bool {
        self.is_stored()
            && self
                .files
                .borrow()
                .left_out
                .contains(&key(self.folder(), path))
    }

    pub(super) fn name(&self) -> &str {
        &self.loaded.project.name
    }

    pub(super) fn folder(&self) -> &Path {
        &self.environment.base_dir
    }

    /// Whether the files have a service, even an inactive one.
    pub(super) fn has(&self, service: &str) -> bool {
        self.loaded.origins.contains_key(service) || self.loaded.inactive.contains_key(service)
    }

    /// The same for the name that a service has in the cluster.
    pub(super) fn has_service(&self, full_name: &str) -> bool {
        let rest = full_name.strip_prefix(self.name());
        rest.and_then(|rest| rest.strip_prefix('_'))
            .is_some_and(|name| self.has(name))
    }

    /// The named services, perhaps with those that they need. Without names, all active services.
    pub(super) fn selected(&self, names: &[String], with_dependencies: bool) -> BTreeSet<&str> {
        let origins = &self.loaded.origins;
        let mut open = Vec::from_iter(
            origins
                .keys()
                .filter(|name| names.is_empty() || names.contains(name)),
        );
        let mut all = BTreeSet::new();
        while let Some(name) = open.pop() {
            if all.insert(name.as_str()) && with_dependencies {
                open.extend(&origins[name].needs);
            }
        }
        all
    }
}
