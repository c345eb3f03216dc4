//! A mount whose source is on this machine, and what has become of it in the cluster.

use std::{collections::BTreeSet, time::Duration};

use serde::{Deserialize, Serialize};
use shoal_api_types::apps::{edit::MountSource, project::Revision};
use shoal_scheduler::{
    spec::FileReference,
    view::{ClusterView, FileView},
};
use tokio::time::Instant;

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Watched {
    pub(super) source: MountSource,
    /// The hash of the files at the last look. `None`: there was none yet.
    pub(super) hash: Option<String>,
    /// Whether the app has run with other files since then. Changes of that time are no edits, even after an undo.
    pub(super) was_replaced: bool,
    /// The names of the services that have mounted it last, each with its target.
    targets: BTreeSet<(String, String)>,
    /// The newest revision of the project at that time.
    revision: Option<String>,
    /// The last look, if it has found a change, and the pause after it.
    #[serde(skip)]
    pub(super) rest: Option<(Instant, Duration)>,
    /// The last secret that has taken its place with other files.
    #[serde(skip)]
    pub(super) rival: Option<String>,
}

pub(super) enum Standing<'a> {
    /// A service mounts its secret.
    Mounted,
    /// Its services are gone, and an `up` from the stored files would bring it back.
    Stored,
    /// Its services have another secret at its target, or none.
    Replaced(Option<&'a FileView>),
    /// Its services are gone, and the stored files are others.
    Unused,
}

impl Watched {
    pub(super) fn new(source: MountSource) -> Self {
        Self {
            source,
            ..Self::default()
        }
    }

    pub(super) fn standing<'a>(&self, view: &'a ClusterView) -> Standing<'a> {
        if self.source.is_mounted(view) {
            return Standing::Mounted;
        }
        let is_own = |name: &str| self.targets.iter().any(|(service, _)| service == name);
        if view.services.values().any(|one| is_own(&one.spec.name)) {
            let successor = mounts(view).find(|(target, _)| self.targets.contains(target));
            let secret = successor.and_then(|(_, id)| view.secrets.get(&id.parse().ok()?));
            return Standing::Replaced(secret);
        }
        match self.revision.is_some() && self.revision == self.newest_revision(view) {
            true => Standing::Stored,
            false => Standing::Unused,
        }
    }

    /// Notes where it is mounted now. Returns whether that is news.
    pub(super) fn note_use(&mut self, view: &ClusterView) -> bool {
        let own = mounts(view).filter(|(_, secret)| *secret == self.source.secret);
        let targets = own.map(|(target, _)| target).collect();
        let revision = self.newest_revision(view);
        let is_news = (&targets, &revision) != (&self.targets, &self.revision);
        (self.targets, self.revision) = (targets, revision);
        is_news
    }

    /// Notes that the app runs with other files. Returns whether that is news.
    pub(super) const fn note_replacement(&mut self) -> bool {
        !std::mem::replace(&mut self.was_replaced, true)
    }

    /// Whether it can matter again, now that `new` are watched.
    pub(super) fn stays_beside(&self, new: &[MountSource], view: &ClusterView) -> bool {
        let own = &self.source;
        // An undo can bring a secret back.
        if (own.secret.parse()).is_ok_and(|id| view.secrets.contains_key(&id)) {
            return new.iter().all(|one| one.secret != own.secret);
        }
        let is_same = |one: &MountSource| (&one.project, &one.path) == (&own.project, &own.path);
        self.newest_revision(view).is_some() && !new.iter().any(is_same)
    }

    fn newest_revision(&self, view: &ClusterView) -> Option<String> {
        let all = Revision::all(view, &self.source.project);
        all.first().map(|(revision, _)| revision.to_string())
    }
}

/// The service, the target and the secret's id of each mounted secret.
fn mounts(view: &ClusterView) -> impl Iterator<Item = ((String, String), &str)> {
    view.services.values().flat_map(|service| {
        service.spec.container().secrets.iter().filter_map(|one| {
            let target = (service.spec.name.clone(), one.file()?.name.clone());
            Some((target, one.secret_id.as_str()))
        })
    })
}
