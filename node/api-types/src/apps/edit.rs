//! Edits of the small read-only mounts that travel with an app.
//!
//! The value of a secret never changes, and another secret in a spec would restart the tasks. So an edit is a secret of its
//! own, and nodes lay its files over those of the original.

use std::{collections::BTreeMap, path::PathBuf};

use serde::{Deserialize, Serialize};
use shoal_scheduler::{
    spec::{FileReference, FileSpec},
    task::FileId,
    view::{ClusterView, FileView},
};

use super::{labelled_secrets, project::Revision};

/// The label with the [`Edit`] as JSON.
pub const LABEL: &str = "shoal.edit";

/// The source of a mount. `POST /shoal/v1/edits` takes a list of those that the agent should watch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct MountSource {
    pub project: String,
    /// The path within the project.
    pub path: PathBuf,
    /// The path on its machine, without links.
    pub real_path: PathBuf,
    /// The id of the secret as which it was deployed.
    pub secret: String,
}

impl MountSource {
    /// Whether a service mounts the secret now.
    pub fn is_mounted(&self, view: &ClusterView) -> bool {
        let name = self
            .secret
            .parse()
            .ok()
            .and_then(|id: FileId| view.secrets.get(&id))
            .map(|one| one.spec.name.as_str());
        view.services
            .values()
            .flat_map(|one| &one.spec.container().secrets)
            .any(|one| Some(one.name()) == name)
    }
}

/// What the labels of an edit say.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Edit {
    pub source: MountSource,
    /// Higher for a later edit.
    pub number: u64,
    /// The number of the project's revision at that time.
    pub revision: Option<u64>,
    /// Why the newest files can't travel. The value then has the last ones that could.
    pub trouble: Option<String>,
}

impl Edit {
    /// The next edit of a mount.
    pub fn next(view: &ClusterView, source: MountSource, trouble: Option<String>) -> Self {
        let number = Self::all(view)
            .map(|(edit, _)| edit.number)
            .max()
            .unwrap_or(0)
            .saturating_add(1);
        Self {
            number,
            revision: newest_revision(view, &source.project),
            source,
            trouble,
        }
    }

    pub fn labels(&self) -> BTreeMap<String, String> {
        [
            (
                LABEL.to_owned(),
                serde_json::to_string(self).unwrap_or_default(),
            ),
            (FileSpec::EDIT_LABEL.to_owned(), self.source.secret.clone()),
        ]
        .into()
    }

    pub fn all(view: &ClusterView) -> impl Iterator<Item = (Self, &FileView)> {
        labelled_secrets(view, LABEL)
            .filter_map(|(secret, json)| Some((serde_json::from_str(json).ok()?, secret)))
    }

    /// The last edit of each mount, unless a later deployment has replaced its files.
    pub fn current(view: &ClusterView) -> Vec<(Self, &FileView)> {
        let mut all = Vec::from_iter(Self::all(view).filter(|(edit, _)| {
            edit.source.is_mounted(view)
                || (edit.revision.is_some()
                    && edit.revision == newest_revision(view, &edit.source.project))
        }));
        all.sort_by_key(|(edit, secret)| (edit.number, secret.id));
        let by_mount = all.into_iter().map(|one| {
            (
                (one.0.source.project.clone(), one.0.source.path.clone()),
                one,
            )
        });
        BTreeMap::from_iter(by_mount).into_values().collect()
    }
}

fn newest_revision(view: &ClusterView, project: &str) -> Option<u64> {
    Revision::all(view, project)
        .first()
        .map(|(revision, _)| revision.number)
}
