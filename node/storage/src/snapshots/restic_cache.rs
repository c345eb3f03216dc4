//! Drops deleted snapshots from restic's cache. Before version 0.17.1, restic keeps those that another machine has deleted.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

/// The name of the cache in the data directory.
pub(super) const FOLDER: &str = "restic-cache";
/// A machine that only adds to a repository never lists it, so files also go by their age. restic fetches them again if needed.
const KEPT_FOR: Duration = Duration::from_secs(3600);

fn entries(folder: PathBuf) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(folder)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
}

fn is_old(file: &Path) -> bool {
    let cached = fs::metadata(file).and_then(|file| file.modified());
    cached.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > KEPT_FOR))
}

/// `kept`: the beginnings of the ids of all snapshots in one repository. They also tell which cache is its own. This blocks.
pub(super) fn trim(data_dir: &Path, kept: &[String]) {
    let is_kept = |file: &PathBuf| {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        kept.iter().any(|id| name.starts_with(id))
    };
    for cache in entries(data_dir.join(FOLDER)) {
        let (own, stale): (Vec<_>, Vec<_>) = entries(cache.join("snapshots"))
            .flat_map(entries)
            .partition(is_kept);
        for file in stale.iter().filter(|file| !own.is_empty() || is_old(file)) {
            // The next copy tries again.
            let _ = fs::remove_file(file);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_deleted_snapshots_of_the_repository_and_old_ones_are_dropped() {
        let top = tempfile::tempdir().unwrap();
        let files = [
            "a/snapshots/11/11aa",
            "a/snapshots/22/22aa",
            "a/index/33/33aa",
            "b/snapshots/44/44aa",
            "b/snapshots/55/55aa",
        ]
        .map(|name| top.path().join(FOLDER).join(name));
        for file in &files {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
        let long_ago = std::time::SystemTime::now() - 2 * KEPT_FOR;
        let old = fs::File::open(&files[4]).unwrap();
        old.set_modified(long_ago).unwrap();
        trim(top.path(), &["11a".to_owned()]);
        assert_eq!(
            files.map(|file| file.exists()),
            [true, false, true, true, false]
        );
    }
}
