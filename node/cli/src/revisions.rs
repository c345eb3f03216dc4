//! The revisions of a project's files in the cluster.
//!
//! The labels of a revision name the folders that have had its files. So a folder needs no state of its own to know whether it
//! is outdated.

use std::{collections::BTreeMap, path::Path};

use serde_json::json;
use shoal_api_types::{
    apps::project::{ORIGIN_LABEL, OpenedProject, ProjectFiles, REVISIONS_KEPT, Revision},
    objects::File,
};
use shoal_client::{
    error::CliError,
    query::{Filters, Target},
};
use shoal_scheduler::spec::FileKind;

use crate::{file, format::words::harmless, session::Session};
use shoal_scheduler::task::FileId;

const FOLDER_LABEL: &str = "com.docker.stack.folder-";
/// The label of a revision that no folder has deployed, or that was written into a further folder.
const SHARED_LABEL: &str = "com.docker.stack.shared";
const LABELS_MAX: usize = 16;

pub(crate) struct Revisions {
    project: String,
    /// The newest comes first.
    pub(crate) all: Vec<(Revision, File)>,
}

fn host() -> String {
    nix::unistd::gethostname()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}

fn label_of(folder: &Path) -> String {
    let real = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
    format!(
        "{FOLDER_LABEL}{:.12}",
        blake3::hash(format!("{}:{}", host(), real.display()).as_bytes()).to_hex()
    )
}

pub(crate) fn origin_of(secret: &File) -> String {
    harmless(
        secret
            .spec
            .labels
            .get(ORIGIN_LABEL)
            .map_or("", String::as_str),
    )
}

pub(crate) fn random<const N: usize>() -> Result<[u8; N], CliError> {
    shoal_host::entropy::bytes()
        .map_err(|error| CliError::failed(format!("the system has no random numbers: {error}")))
}

/// The files of a revision, or of the newest.
pub(crate) async fn open(
    session: &Session,
    project: &str,
    revision: Option<&str>,
) -> Result<Option<OpenedProject>, CliError> {
    let target = Target::new("/shoal/v1/projects")
        .segment(project)
        .then("/open")
        .maybe("revision", revision);
    match session.client.try_post(target, None).await? {
        Err(refusal) if refusal.status == 404 => Ok(None),
        answer => answer?.read().map(Some),
    }
}

impl Revisions {
    pub(crate) async fn of(session: &Session, project: &str) -> Result<Self, CliError> {
        let stem = Revision::stem_of(project);
        let target = Target::new("/secrets")
            .filtered(&Filters::default().and("name", &format!("{stem}.files-")));
        let listed: Vec<File> = match session
            .client
            .write(hyper::Method::GET, target.as_ref(), None, None)
            .await?
        {
            // A role without secrets has none.
            Err(refusal) if refusal.status == 403 => Vec::new(),
            answer => answer?.read()?,
        };
        let mut all = Vec::from_iter(listed.into_iter().filter_map(|one| {
            Some((
                Revision::parse(&one.spec.name).filter(|read| read.stem == stem)?,
                one,
            ))
        }));
        all.sort_by(|one, other| other.0.cmp(&one.0));
        Ok(Self {
            project: project.to_owned(),
            all,
        })
    }

    pub(crate) fn newest(&self) -> Option<String> {
        self.all.first().map(|(revision, _)| revision.to_string())
    }

    pub(crate) fn conflict(&self) -> Option<String> {
        Revision::conflict(&self.project, self.all.iter().map(|(revision, _)| revision))
    }

    fn labels(&self) -> BTreeMap<String, String> {
        self.all
            .first()
            .map(|(_, secret)| secret.spec.labels.clone())
            .unwrap_or_default()
    }

    /// Whether a folder of this machine has had the newest revision.
    pub(crate) fn is_known_to(&self, folder: &Path) -> bool {
        self.labels().contains_key(&label_of(folder))
    }

    /// Whether people work with the stored files. Otherwise, a script may deploy from a new folder each time.
    pub(crate) fn is_shared(&self) -> bool {
        self.labels().contains_key(SHARED_LABEL)
    }

    /// Records that a folder has the files of the newest revision.
    pub(crate) async fn add_folder(
        &self,
        session: &Session,
        folder: &Path,
        is_checkout: bool,
    ) -> Result<(), CliError> {
        let Some((_, secret)) = self.all.first().filter(|_| !self.is_known_to(folder)) else {
            return Ok(());
        };
        let mut labels = self.labels();
        if labels.len() >= LABELS_MAX {
            labels.pop_first();
        }
        labels.extend(
            [label_of(folder)]
                .into_iter()
                .chain(is_checkout.then(|| SHARED_LABEL.to_owned()))
                .map(|label| (label, String::new())),
        );
        let spec = json!({"Name": secret.spec.name, "Labels": labels});
        session
            .client
            .post(
                Target::update("/secrets", secret, Default::default()),
                Some(&spec),
            )
            .await
            .map(drop)
    }

    /// Stores the next revision, and returns its secret. `folder`: where this machine has its files.
    pub(crate) async fn add(
        &self,
        session: &mut Session,
        files: &ProjectFiles,
        folder: Option<&Path>,
    ) -> Result<Option<FileId>, CliError> {
        let origin = folder.map_or_else(
            || format!("the stored files, on {}", host()),
            |folder| format!("{} on {}", folder.display(), host()),
        );
        let is_shared = folder.is_none_or(|folder| self.is_shared() && self.is_known_to(folder));
        let flags = folder
            .map(label_of)
            .into_iter()
            .chain(is_shared.then(|| SHARED_LABEL.to_owned()));
        self.create(
            session,
            files,
            flags.map(|label| (label, String::new())).collect(),
            origin,
        )
        .await
    }

    /// Makes an earlier revision the newest again, if the cluster still has it.
    pub(crate) async fn reinstate(
        &self,
        session: &mut Session,
        revision: &str,
    ) -> Result<Option<FileId>, CliError> {
        match open(session, &self.project, Some(revision))
            .await?
            .filter(|_| self.newest().as_deref() != Some(revision))
        {
            Some(earlier) => {
                self.create(
                    session,
                    &earlier.files,
                    self.labels(),
                    format!("revision {revision}, by undo"),
                )
                .await
            }
            None => Ok(None),
        }
    }

    async fn create(
        &self,
        session: &mut Session,
        files: &ProjectFiles,
        mut labels: BTreeMap<String, String>,
        origin: String,
    ) -> Result<Option<FileId>, CliError> {
        let number = self
            .all
            .first()
            .map_or(1, |(last, _)| last.number.saturating_add(1));
        let revision = Revision::new(&self.project, number, u16::from_le_bytes(random()?));
        let value =
            serde_json::to_vec(files).map_err(|error| CliError::failed(error.to_string()))?;
        labels.insert(ORIGIN_LABEL.to_owned(), origin);
        let written = session
            .client
            .post(
                "/secrets/create",
                Some(&file::spec(&revision.secret(), labels, None, &value)),
            )
            .await?;
        session.warn(&written)?;
        let versions = crate::app::record_of(session, &self.project)
            .await?
            .unwrap_or_default()
            .versions;
        let is_old = |revision: &Revision| {
            revision.number <= number.saturating_sub(REVISIONS_KEPT)
                && versions
                    .iter()
                    .all(|one| one.revision != Some(revision.to_string()))
        };
        // Another command may have removed them. Otherwise the next one will.
        let _ = self.forget(session, is_old).await;
        Ok(written.id()?.parse().ok())
    }

    /// Removes some revisions.
    pub(crate) async fn forget(
        &self,
        session: &Session,
        is_old: impl Fn(&Revision) -> bool,
    ) -> Result<(), CliError> {
        for (_, secret) in self.all.iter().filter(|(revision, _)| is_old(revision)) {
            session
                .client
                .delete(Target::new("/secrets").segment(&secret.id))
                .await?;
        }
        Ok(())
    }
}

/// Leaves out the largest bundles until the files fit into a secret.
pub(crate) fn fit(files: &mut ProjectFiles) {
    while serde_json::to_vec(files).is_ok_and(|json| json.len() > FileKind::Secret.bytes_max())
        && let Some(largest) = files
            .bundles
            .iter()
            .max_by_key(|(_, bundle)| bundle.len())
            .map(|(path, _)| path.clone())
    {
        files.bundles.remove(&largest);
        files.left_out.insert(largest);
    }
}
