//! Finds out by trying what a file system can keep. exFAT and NTFS lack some of what Linux's own have. All of this blocks.

use std::{
    collections::HashMap,
    ffi::OsStr,
    fs::{self, File, Permissions},
    io,
    os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink},
    path::{Path, PathBuf},
};

use tempfile::TempDir;

use crate::mount_table::MountTable;

fn probe_in(folder: &Path) -> io::Result<TempDir> {
    let mut builder = tempfile::Builder::new();
    builder.prefix(".shoal-probe").tempdir_in(folder)
}

/// Whether a folder is on FAT, exFAT or NTFS. Their drivers in FUSE all have the same name.
#[must_use]
pub fn is_of_windows(folder: &Path) -> bool {
    const KINDS: [&str; 6] = ["exfat", "fuseblk", "msdos", "ntfs", "ntfs3", "vfat"];
    let found = MountTable::read().ok().zip(folder.canonicalize().ok());
    found.is_some_and(|(all, real)| all.around(&real).is_some_and(|one| KINDS.contains(&one.1)))
}

/// Whether files in a folder have no owners and modes of their own. Options of the mount can give NTFS both.
#[must_use]
pub fn lacks_owners(folder: &Path) -> bool {
    is_of_windows(folder) && keeps_owners(folder).is_ok_and(|keeps| !keeps)
}

fn keeps_owners(folder: &Path) -> io::Result<bool> {
    const MODE: u32 = 0o604;
    let probe = probe_in(folder)?;
    let file = probe.path().join("file");
    let before = File::create(&file)?.metadata()?.uid();
    // Only root may give a file away.
    let owner = before ^ u32::from(rustix::process::geteuid().is_root());
    let set = fs::set_permissions(&file, Permissions::from_mode(MODE))
        .and_then(|()| chown(&file, Some(owner), None));
    let found = file.metadata()?;
    Ok(set.is_ok() && (found.uid(), found.mode() & 0o777) == (owner, MODE))
}

/// A path among these files that a folder could not take: a link, a pipe, or a name that is forbidden or differs only in its case.
///
/// # Errors
/// If the files can't be listed, or no file can be made in the folder.
pub fn first_misfit(files: &Path, folder: &Path) -> io::Result<Option<PathBuf>> {
    let mut open = vec![PathBuf::new()];
    while let Some(above) = open.pop() {
        let mut by_lower_case = HashMap::new();
        for item in fs::read_dir(files.join(&above))? {
            let (name, kind) = item.and_then(|one| Ok((one.file_name(), one.file_type()?)))?;
            let lower_case = name.to_string_lossy().to_lowercase();
            let twin = by_lower_case.insert(lower_case, name.clone());
            if twin.is_some() || !is_usual(&name) || !(kind.is_dir() || kind.is_file()) {
                let probe = probe_in(folder)?;
                twin.map(|twin| File::create(probe.path().join(twin)))
                    .transpose()?;
                if !takes(&probe.path().join(&name), kind) {
                    return Ok(Some(above.join(name)));
                }
            }
            open.extend(kind.is_dir().then(|| above.join(name)));
        }
    }
    Ok(None)
}

/// Whether Windows allows a name.
fn is_usual(name: &OsStr) -> bool {
    name.to_str().is_some_and(|name| {
        !name.ends_with(['.', ' '])
            && !name.contains(|one: char| one.is_control() || r#""*:<>?\|"#.contains(one))
    })
}

fn takes(path: &Path, kind: fs::FileType) -> bool {
    let made = match kind {
        _ if kind.is_symlink() => symlink("target", path),
        _ if kind.is_dir() || kind.is_file() => File::create_new(path).map(drop),
        _ => nix::unistd::mkfifo(path, nix::sys::stat::Mode::S_IRUSR).map_err(Into::into),
    };
    // Some file systems change a name instead of refusing it.
    let mut listed = fs::read_dir(path.with_file_name("")).into_iter().flatten();
    made.is_ok() && listed.any(|one| one.is_ok_and(|one| one.path() == path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_system_of_linux_keeps_everything_and_no_probe_stays() {
        let [files, folder] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        for name in ["a", "A", "what?", "end."] {
            fs::create_dir(files.path().join(name)).unwrap();
        }
        symlink("nowhere", files.path().join("a/link")).unwrap();
        assert!(keeps_owners(folder.path()).unwrap());
        assert_eq!(first_misfit(files.path(), folder.path()).unwrap(), None);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    }
}
