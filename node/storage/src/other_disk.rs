//! Puts standbys, history and replicas on another disk. The data directory gets a link for each.
//!
//! While that disk is not mounted, the links lead nowhere. So nothing is written into its empty mount point.

use std::{
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::{DirBuilderExt, symlink},
    path::Path,
};

use shoal_host::file_system;
use shoal_runtime::docker::copy_files;
use shoal_scheduler::volume::CopyFailure;

use crate::{
    files,
    machine::{Machine, locating},
    store::REPLICAS,
};

/// The folder with standbys in the engine's folder, from where a rename leads into a volume.
pub(crate) const STANDBYS_IN_ENGINE: &str = "shoal-standbys";
/// If the data directory has this name, they are there instead.
pub(crate) const STANDBYS: &str = "standbys";
const NAMES: [&str; 3] = [STANDBYS, "copies", REPLICAS];

/// Moves these folders into `storage`, unless they are there. This blocks, and can be repeated after an interruption.
///
/// # Errors
/// If `storage` is missing, lacks room, or has such folders already. What has not moved stays in use where it is.
pub fn keep_copies_in(data_dir: &Path, storage: &Path) -> io::Result<()> {
    let (data_dir, storage) = (
        std::path::absolute(data_dir)?,
        std::path::absolute(storage)?,
    );
    for name in NAMES {
        let (link, target, left) = (
            data_dir.join(name),
            storage.join(name),
            data_dir.join(format!("{name}.moving")),
        );
        if name == STANDBYS && file_system::lacks_owners(&storage) {
            tracing::warn!(folder = %storage.display(), "this disk keeps no owners and modes, so it gets only history and replicas: standbys stay on the disk of Docker's folder");
            // No standby there has ever passed its check.
            if fs::read_link(&link).is_ok_and(|now| now == target) {
                fs::remove_file(&link)?;
            }
            continue;
        }
        if link == target || fs::read_link(&link).is_ok_and(|now| now == target) {
            continue;
        }
        if left.symlink_metadata().is_ok() && link.symlink_metadata().is_err() {
            fs::rename(&left, &link)?;
        }
        let in_engine = locating::noted_folder(&data_dir)
            .map(|volumes| volumes.with_file_name(STANDBYS_IN_ENGINE));
        let source = match link.symlink_metadata() {
            Ok(_) => Some(link.canonicalize()?),
            Err(_) => in_engine.filter(|folder| name == STANDBYS && folder.exists()),
        };
        let source = source.filter(|source| target.canonicalize().ok().as_ref() != Some(source));
        let unfinished = target.with_extension("unfinished");
        fill(source.as_deref(), &target, &unfinished)?;
        if link.symlink_metadata().is_ok() {
            fs::rename(&link, &left)?;
        }
        symlink(&target, &link)?;
        File::open(&data_dir)?.sync_all()?;
        fs::remove_file(unfinished)?;
        for old in source
            .into_iter()
            .filter(|old| !old.is_symlink())
            .chain([left])
            .filter(|old| old.symlink_metadata().is_ok())
        {
            fs::remove_dir_all(old)?;
        }
    }
    Ok(())
}

/// While the file `unfinished` exists, the target may be replaced.
fn fill(source: Option<&Path>, target: &Path, unfinished: &Path) -> io::Result<()> {
    let is_inside = source.is_some_and(|source| {
        unfinished
            .with_file_name("")
            .canonicalize()
            .is_ok_and(|storage| storage.starts_with(source))
    });
    if is_inside
        || (source.is_some()
            && !unfinished.exists()
            && files::is_empty(target).is_ok_and(|is_empty| !is_empty))
    {
        return Err(io::Error::other(format!(
            "{} is in use: choose an empty folder",
            target.display()
        )));
    }
    File::create(unfinished)?.sync_all()?;
    match source {
        Some(source) => {
            copy_files(source, target).inspect_err(|_| drop(fs::remove_dir_all(target)))
        }
        None => DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(target)
            .and_then(|()| File::open(target.with_file_name(""))?.sync_all()),
    }
}

/// Fails while that disk is missing.
pub(crate) fn check(machine: &Machine) -> Result<(), CopyFailure> {
    let mut targets = NAMES
        .iter()
        .map(|name| machine.data_dir.join(name))
        .filter(|link| !link.exists())
        .flat_map(fs::read_link);
    targets.next().map_or(Ok(()), |target| {
        Err(CopyFailure::lasting(format!(
            "on {}, {} is missing: mount its disk. If that is lost, delete the links to it in {}",
            machine.own_name(),
            target.display(),
            machine.data_dir.display()
        )))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_move_from_disk_to_disk_and_replace_nothing() {
        let folders = [(); 4].map(|()| tempfile::tempdir().unwrap());
        let [own, first, second, used] = folders.each_ref().map(|one| one.path());
        for (top, text) in [(own, "ours"), (used, "theirs")] {
            fs::create_dir(top.join("copies")).unwrap();
            fs::write(top.join("copies/file"), text).unwrap();
        }
        let read = |top: &Path| fs::read_to_string(top.join("copies/file")).ok();
        for (storage, works) in [
            (&*first.join("missing"), false),
            (first, true),
            (first, true),
            (used, false),
            (second, true),
        ] {
            assert_eq!(keep_copies_in(own, storage).is_ok(), works, "{storage:?}");
            assert_eq!(read(own).unwrap(), "ours");
        }
        assert_eq!(
            [first, second, used].map(read),
            [None, Some("ours".to_owned()), Some("theirs".to_owned())]
        );
        fs::remove_dir_all(second.join("copies")).unwrap();
        keep_copies_in(own, second).unwrap();
        assert!(fs::create_dir_all(own.join("copies/key")).is_err());
    }
}
