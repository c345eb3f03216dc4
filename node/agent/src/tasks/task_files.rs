//! Prepares the secrets and configs of a task that starts: decrypts them, fills in templates, and puts them where the
//! task's runtime finds them.

use std::sync::{Mutex, PoisonError};

use shoal_host::architecture;
use shoal_runtime::{
    Assignment,
    files::{OpenFile, PlacedFiles, TaskFilesFolder},
    template::Template,
};
use shoal_scheduler::{file::TaskFile, peer::Adopted};
use shoal_storage::{EditedFiles, vault::Vault};

/// Decrypts secrets, and knows where to put them.
pub(crate) struct TaskFiles {
    pub(crate) vault: Vault,
    pub(crate) folder: TaskFilesFolder,
    edited: Mutex<EditedFiles>,
}

impl TaskFiles {
    /// Takes over the folder from earlier runs of the agent: removes the files of all tasks that are not in `running`.
    pub(crate) fn adopt(running: &[Adopted], vault: Vault, folder: TaskFilesFolder) -> Self {
        folder.keep_only(&running.iter().map(|task| task.report.id).collect());
        Self {
            vault,
            folder,
            edited: Mutex::default(),
        }
    }

    /// Gives these files to the tasks that run, and to those that start later.
    pub(crate) fn edit(&self, edited: EditedFiles) {
        let mut known = self.edited.lock().unwrap_or_else(PoisonError::into_inner);
        for (secret, bundle) in edited
            .iter()
            .filter(|(secret, bundle)| known.get(secret) != Some(bundle))
        {
            self.folder.edit(*secret, bundle);
        }
        *known = edited;
    }

    /// Puts the files of a task in their places.
    pub(crate) fn place(&self, launch: &Assignment, files: Vec<TaskFile>) -> PlacedFiles {
        let (edited, bundles) = (
            self.edited.lock().unwrap_or_else(PoisonError::into_inner),
            launch.spec.extras().bundles,
        );
        let opened: Result<Vec<OpenFile>, String> =
            files.iter().map(|file| self.open(file, &edited)).collect();
        let placed = match opened.and_then(|opened| fill_in(launch, &files, opened)) {
            Ok(files) => self.folder.place(launch.task, files).unpacked(&bundles),
            Err(trouble) => PlacedFiles::none(trouble),
        };
        for (placed, file) in placed
            .files
            .iter()
            .zip(&files)
            .filter(|(placed, _)| bundles.contains(&placed.target))
        {
            if let Err(error) = placed.note_origin(file.id) {
                tracing::warn!(task = %launch.task, %error, "edits of a mount won't reach a task");
            }
        }
        placed
    }

    fn open(&self, file: &TaskFile, edited: &EditedFiles) -> Result<OpenFile, String> {
        let value = match edited.get(&file.id) {
            Some(newer) => newer.clone(),
            None => self.vault.open(file).map_err(|error| error.to_string())?,
        };
        Ok(OpenFile {
            kind: file.kind,
            name: file.name.clone(),
            target: file.target.clone(),
            value,
        })
    }
}

/// Fills in the files that are templates.
fn fill_in(
    launch: &Assignment,
    files: &[TaskFile],
    mut opened: Vec<OpenFile>,
) -> Result<Vec<OpenFile>, String> {
    let architecture = architecture::of_this_program();
    let mut filled_in = Vec::new();
    for (at, file) in files
        .iter()
        .enumerate()
        .filter(|(_, file)| file.is_template)
    {
        let (kind, name) = (file.kind, &file.name);
        let text = std::str::from_utf8(&opened[at].value)
            .map_err(|_| format!("{kind} {name} is a template, but it is not UTF-8 text"))?;
        let template = Template::of(launch, &architecture).with_files(&opened);
        // The error of a secret must not contain any part of its value.
        let value = template.expand(text).map_err(|error| match kind {
            shoal_scheduler::spec::FileKind::Secret => {
                format!(
                    "can't fill in the template of secret {name}: {}",
                    error.why()
                )
            }
            shoal_scheduler::spec::FileKind::Config => {
                format!("can't fill in the template of config {name}: {error}")
            }
        })?;
        filled_in.push((at, value));
    }
    for (at, value) in filled_in {
        opened[at].value = zeroize::Zeroizing::new(value.into_bytes());
    }
    Ok(opened)
}
