//! Where snapshots are stored: restic's repositories, and the names of snapshots in the repositories for copies.

use std::{fs, path::Path};

use shoal_scheduler::volume::CopyFailure;

/// The ending of the name of a repository in which earlier versions have kept data that a restore has replaced.
pub(super) const ASIDE: &str = ".aside";
/// The length of the ids of snapshots and keys that users see.
pub(super) const ID_LENGTH: usize = 8;

/// Splits the name of a snapshot into the name of its repository and its id.
pub(super) fn split(snapshot: &str) -> Result<(&str, &str), CopyFailure> {
    let parts = snapshot.rsplit_once('/');
    let parts = parts
        .filter(|(_, id)| id.len() == ID_LENGTH && id.chars().all(|one| one.is_ascii_hexdigit()));
    parts.ok_or_else(|| CopyFailure::lasting("the name of the snapshot is not valid".to_owned()))
}

/// The names of the entries in a folder, the last modified one last.
pub(super) fn entries(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let entries = entries.filter_map(|entry| {
        Some((
            entry.metadata().ok()?.modified().ok()?,
            entry.file_name().into_string().ok()?,
        ))
    });
    let mut entries: Vec<_> = entries.filter(|(_, name)| !name.starts_with('.')).collect();
    entries.sort();
    entries.into_iter().map(|(_, name)| name).collect()
}

/// The ids of the snapshots in a repository's folder, the newest last.
pub(super) fn ids_in(repository: &Path) -> Vec<String> {
    let names = entries(&repository.join("snapshots")).into_iter();
    names
        .filter_map(|name| Some(name.get(..ID_LENGTH)?.to_owned()))
        .collect()
}

#[cfg(test)]
mod tests {
    use shoal_api_types::repository::Folder;

    use super::*;

    #[test]
    fn the_name_of_a_repository_can_not_leave_the_folder_for_copies() {
        let path = |name: &str| Folder::Copies(name.to_owned()).path(Path::new("/c")).ok();
        assert_eq!(path("k/db.1"), Some("/c/k/db.1".into()));
        for bad in ["../x", "k/..", "/etc", "k/a/b", "k", "k/"] {
            assert_eq!(path(bad), None, "{bad}");
        }
    }
}
