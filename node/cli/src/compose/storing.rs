//! Gives the cluster the files of a deployment, and tells users if these would undo somebody's changes.

mod withholding;

pub(super) use withholding::put_back_secrets;

use std::{
    collections::BTreeSet,
    io::{IsTerminal, stdin},
};

use shoal_api_types::apps::project::{OpenedProject, ProjectFiles, TEXT_BYTES_MAX};
use shoal_client::error::CliError;
use similar::{ChangeTag, TextDiff};

use super::{cluster::Cluster, project::Project};
use crate::{
    format::{human, words::harmless},
    question::confirm,
    revisions::{self, Revisions},
    session::Session,
};
use shoal_scheduler::task::FileId;

const LINES_MAX: usize = 60;

pub(super) fn check_size(project: &Project) -> Result<(), CliError> {
    match project
        .files
        .borrow()
        .texts
        .values()
        .map(String::len)
        .sum::<usize>()
    {
        0..=TEXT_BYTES_MAX => Ok(()),
        bytes => Err(CliError::failed(format!(
            "the Compose files and their variables have {} KiB, but the cluster keeps at most {} KiB. To deploy them all the same, add --no-store",
            bytes.div_ceil(1 << 10),
            TEXT_BYTES_MAX >> 10
        ))),
    }
}

/// What changes from one revision to another, for people. Of the files with variables, it shows only names.
fn differences(old: &ProjectFiles, new: &ProjectFiles) -> Vec<String> {
    let mut lines = Vec::new();
    for path in BTreeSet::from_iter(old.texts.keys().chain(new.texts.keys()))
        .into_iter()
        .filter(|path| old.texts.get(*path) != new.texts.get(*path))
    {
        let [from, to] = [old, new].map(|files| files.texts.get(path).map_or("", String::as_str));
        let is_yaml = new.compose_files.contains(path)
            || path
                .extension()
                .is_some_and(|end| end == "yml" || end == "yaml");
        lines.push(format!("{}:", path.display()));
        let diff = TextDiff::configure()
            .timeout(std::time::Duration::from_secs(1))
            .diff_lines(from, to);
        for change in diff
            .iter_all_changes()
            .filter(|change| change.tag() != ChangeTag::Equal)
        {
            let line = change.value().trim_end();
            let name = line
                .split_once('=')
                .filter(|(_, value)| !matches!(*value, "" | "="))
                .map_or("...".to_owned(), |(name, _)| format!("{name}=..."));
            lines.push(format!(
                "  {} {}",
                change.tag(),
                if is_yaml { line } else { &name }
            ));
        }
    }
    lines.extend(
        new.bundles
            .iter()
            .filter(|(path, bundle)| old.bundles.get(*path).is_some_and(|old| old != *bundle))
            .map(|(path, _)| format!("{} differs", path.display())),
    );
    let names = BTreeSet::from_iter(old.variables.keys().chain(new.variables.keys())).into_iter();
    lines.extend(
        names
            .filter(|name| old.variables.get(*name) != new.variables.get(*name))
            .map(|name| format!("the shell's variable {name} differs")),
    );
    lines
}

/// The files of a deployment, and those that the cluster has.
pub(super) struct Store<'a> {
    project: &'a Project,
    revisions: Revisions,
    newest: Option<OpenedProject>,
}

impl<'a> Store<'a> {
    pub(super) async fn fetch(session: &Session, project: &'a Project) -> Result<Self, CliError> {
        withholding::leave_out_secrets(project);
        let revisions = Revisions::of(session, project.name()).await?;
        // The machines that can open it may be down.
        let newest = revisions::open(session, project.name(), None)
            .await
            .ok()
            .flatten();
        Ok(Self {
            project,
            revisions,
            newest,
        })
    }

    /// Says what the files would undo, and lets the user agree.
    pub(super) fn check(&self, session: &mut Session, has_agreed: bool) -> Result<(), CliError> {
        let (Some((revision, secret)), name) = (self.revisions.all.first(), self.project.name())
        else {
            return Ok(());
        };
        // The page sends an empty base for a new app.
        if self.project.base.as_deref() == Some("") {
            return Err(CliError::failed(format!(
                "There is an app named {name} already. Choose another name, or open its files under Apps"
            )));
        }
        self.revisions
            .conflict()
            .iter()
            .try_for_each(|words| session.out.note(&format!("warning: {words}")))?;
        let lines = self.newest.as_ref().map_or(
            vec!["(its files can't be opened now)".to_owned()],
            |newest| differences(&newest.files, &self.project.files.borrow()),
        );
        let is_current = self.project.base.as_ref().map_or_else(
            || self.revisions.is_known_to(self.project.folder()),
            |base| *base == revision.to_string(),
        );
        if is_current || lines.is_empty() {
            return Ok(());
        }
        let (age, origin) = (
            human::ago(&secret.created_at, (session.now)()).to_lowercase(),
            revisions::origin_of(secret),
        );
        session.out.note(&format!("warning: these files may be outdated. Revision {revision} of {name} came {age} from {origin}. Deploying them would undo the lines with -:"))?;
        lines
            .iter()
            .take(LINES_MAX)
            .try_for_each(|line| session.out.note(&format!("  {:.200}", harmless(line))))?;
        if lines.len() > LINES_MAX {
            session
                .out
                .note(&format!("  and {} more lines", lines.len() - LINES_MAX))?;
        }
        if self.project.is_stored() {
            return Err(CliError::failed(format!(
                "Nothing was changed, because somebody else has changed {name} meanwhile. Copy your changes, and open the files again"
            )));
        }
        session.out.note(&format!(
            "To get that revision: shoal compose -p {name} checkout {}",
            self.project.folder().display()
        ))?;
        confirm(
            session,
            "Use this folder all the same?",
            has_agreed || !(self.revisions.is_shared() || stdin().is_terminal()),
        )
    }

    pub(super) fn revision(&self) -> Option<String> {
        self.revisions.newest()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.revisions.all.is_empty()
    }

    /// Removes all revisions, so that nobody deploys them in the belief that they are the present files.
    pub(super) async fn forget(&self, session: &mut Session) -> Result<(), CliError> {
        session
            .out
            .note("Removing the earlier files that the cluster has kept")?;
        self.revisions.forget(session, |_| true).await
    }

    /// Stores the files unless the cluster has them, and returns their new secret. If they are in a folder, a failure is only a warning.
    pub(super) async fn save(
        &self,
        session: &mut Session,
        cluster: &Cluster,
    ) -> Result<Option<FileId>, CliError> {
        let (project, mut files) = (self.project, self.project.files.borrow().clone());
        let newest = self
            .newest
            .as_ref()
            .filter(|newest| newest.files.texts == files.texts);
        let (active, folder) = (
            project.bind_sources(),
            (!project.is_stored()).then(|| project.folder()),
        );
        // The mounts of services whose profiles are not active now.
        for (path, bundle) in newest
            .iter()
            .flat_map(|newest| &newest.files.bundles)
            .filter(|(path, _)| !active.contains(&project.folder().join(path)))
            .filter(|(path, _)| !files.left_out.contains(*path))
        {
            files
                .bundles
                .entry(path.clone())
                .or_insert_with(|| bundle.clone());
        }
        if cluster.is_local {
            files.node.clone_from(&cluster.me);
        }
        revisions::fit(&mut files);
        let is_same = newest.is_some_and(|newest| {
            let (old, mut new) = (&newest.files, files.clone());
            // A folder that was moved on its machine must be found at its new path.
            if new.node != old.node || new.node.is_empty() {
                (new.folder, new.node) = (old.folder.clone(), old.node.clone());
            }
            new == *old && !newest.has_edits && self.revisions.conflict().is_none()
        });
        let saved = match (is_same, folder) {
            (true, None) => Ok(None),
            (true, Some(folder)) => self
                .revisions
                .add_folder(session, folder, false)
                .await
                .map(|()| None),
            (false, _) => self.revisions.add(session, &files, folder).await,
        };
        for path in files.left_out.iter().filter(|_| !is_same) {
            session.out.note(&format!(
                "warning: {} is too large to be kept with the app's files, or a secret for some machines only. So `checkout` lacks it",
                path.display()
            ))?;
        }
        match saved {
            Err(error) if folder.is_some() => session
                .out
                .note(&format!(
                    "warning: the cluster does not keep these files of the app: {error}"
                ))
                .map(|()| None),
            saved => saved,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn differences_show_the_lines_of_compose_files_but_no_passwords() {
        let [old, new] = [("app:2", "hunter2"), ("app:1", "hunter1")].map(|(image, password)| {
            let mut files = ProjectFiles::default();
            files.texts = [
                ("compose.yaml".into(), format!("a:\nimage: {image}\n")),
                (".env".into(), format!("KEY={password}\n{password}==\n")),
            ]
            .into();
            files
        });
        assert_eq!(
            differences(&old, &new).join("|"),
            ".env:|  - KEY=...|  - ...|  + KEY=...|  + ...|compose.yaml:|  - image: app:2|  + image: app:1"
        );
        assert!(differences(&old, &old).is_empty());
    }
}
