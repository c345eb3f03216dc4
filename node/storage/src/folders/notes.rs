//! Keeps a note beside each folder that shows old files, and beside no other one.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use shoal_api_types::apps::outdated;
use tokio::task::{JoinHandle, spawn_blocking};

/// Each folder and its note, by the name of its anchor.
pub(super) type Wanted = BTreeMap<String, (PathBuf, Option<String>)>;

#[derive(Default)]
pub(super) struct Notes {
    wanted: Wanted,
    /// The last look at the disk. It may hang with a folder's live data, and must not end after a later one.
    writing: Option<JoinHandle<()>>,
}

impl Notes {
    pub(super) fn path_of(&self, anchor: &str) -> Option<PathBuf> {
        self.wanted.get(anchor).map(|(path, _)| path.clone())
    }

    /// Compares each note with the disk, because the end of a session writes one, too.
    pub(super) fn keep(&mut self, wanted: Wanted) {
        let is_busy = (self.writing.as_ref()).is_some_and(|last| !last.is_finished());
        if is_busy || (wanted.is_empty() && self.wanted.is_empty()) {
            return;
        }
        let before = std::mem::replace(&mut self.wanted, wanted);
        let gone = (before.into_iter()).filter(|(anchor, _)| !self.wanted.contains_key(anchor));
        let gone = gone.map(|(_, (path, _))| (path, None));
        let all = Vec::from_iter(gone.chain(self.wanted.values().cloned()));
        self.writing = Some(spawn_blocking(move || {
            for (path, note) in all {
                set(&path, note.as_deref());
            }
        }));
    }
}

pub(super) fn text(folder: &Path, home: &str) -> String {
    format!(
        "The app does not use {} now: its data is on {home}, and can't be shown here at the moment.\n\
         The folder has old files. shoal volume ls says more.\n\nShoal removes this note when the folder shows the data again.\n",
        folder.display()
    )
}

/// This blocks.
pub(super) fn set(folder: &Path, note: Option<&str>) {
    // Without its disk, the note would be left in the bare mount point.
    let note = note.filter(|_| {
        folder.parent().is_some_and(Path::exists) && !matches!(folder.try_exists(), Ok(false))
    });
    if !outdated::is_discarded(folder)
        && let Err(error) = outdated::set(folder, note)
    {
        tracing::warn!(folder = %folder.display(), %error, "can't mark whether a folder is outdated");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_note_that_the_end_of_a_session_has_left_goes_when_the_data_is_back() {
        let app = tempfile::tempdir().unwrap();
        let folder = app.path().join("data");
        std::fs::create_dir(&folder).unwrap();
        let mut notes = Notes::default();
        let mut is_current = async || {
            notes.keep([("anchor".to_owned(), (folder.clone(), None))].into());
            notes.writing.take().unwrap().await.unwrap();
        };
        is_current().await;
        set(&folder, Some("the data is elsewhere"));
        assert!(outdated::read(&folder).is_some());
        is_current().await;
        assert_eq!(outdated::read(&folder), None);
    }
}
