//! Changes the bundles of tasks that run. Links in each task's folder tell from which secrets its bundles came.

use std::{fs, io, path::Path};

use shoal_api_types::bundle;
use shoal_scheduler::task::FileId;

use super::{PlacedFile, TaskFilesFolder};

impl PlacedFile {
    /// Records that this is the unpacked bundle of a secret.
    pub fn note_origin(&self, secret: FileId) -> io::Result<()> {
        std::os::unix::fs::symlink(&self.source, self.source.with_extension(secret.to_string()))
    }
}

impl TaskFilesFolder {
    /// Gives the files of `bundle` to all tasks that have those of a secret.
    pub fn edit(&self, secret: FileId, bundle: &[u8]) {
        let entries = |folder: &Path| {
            fs::read_dir(folder)
                .into_iter()
                .flatten()
                .flatten()
                .map(|entry| entry.path())
        };
        let (id, tasks) = (
            secret.to_string(),
            entries(&self.folder).filter(|_| self.is_own()),
        );
        for link in tasks
            .flat_map(|task| entries(&task))
            .filter(|path| path.extension().is_some_and(|end| *end == *id))
        {
            // The folder of a plain process belongs to its user, who could put links into it.
            let is_closed = link
                .parent()
                .is_some_and(|task| crate::private_folder::open(task).is_ok());
            if is_closed && let Err(error) = bundle::update(bundle, &link.with_extension("")) {
                tracing::warn!(%secret, %error, "can't give a task the edited files of a mount");
            }
        }
    }
}
