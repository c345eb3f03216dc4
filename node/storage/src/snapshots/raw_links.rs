//! Keeps the targets of symbolic links that are not UTF-8. Older versions of restic replace such bytes.
//!
//! A snapshot with such links has a list of them beside its volumes: paths and targets, each with a zero byte after it.

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::{self, File},
    io::{self, BufWriter, Write},
    os::unix::{
        ffi::OsStrExt,
        fs::{MetadataExt, lchown, symlink},
    },
    path::{Path, PathBuf},
};

use nix::{
    fcntl::AT_FDCWD,
    sys::{
        stat::{UtimensatFlags, utimensat},
        time::TimeSpec,
    },
};
use shoal_runtime::docker::SINGLE_FILE;
use tempfile::NamedTempFile;

use crate::files;

/// The name of the list in a snapshot. No volume can have it.
pub(crate) const LIST: &str = ".links";

/// Lists the links of some volumes in a new file in this folder.
pub(crate) fn list(volumes: &[(String, PathBuf)], folder: &Path) -> io::Result<NamedTempFile> {
    let mut list = BufWriter::new(NamedTempFile::new_in(folder)?);
    for (name, top) in volumes {
        files::walk(top, |path, metadata, _| {
            if metadata.is_symlink()
                && let Some(target) = files::raw_target(&top.join(path))
            {
                for part in [Path::new(name).join(path), target] {
                    list.write_all(&[part.as_os_str().as_bytes(), b"\0"].concat())?;
                }
            }
            Ok(false)
        })?;
    }
    Ok(list.into_inner()?)
}

/// Corrects the links in a restored snapshot. Only a walk finds them, so the list can't lead out of the folder.
pub(crate) fn correct(restored: &Path) -> io::Result<()> {
    let list = match fs::read(restored.join(LIST).join(SINGLE_FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        list => list?,
    };
    let mut parts = list
        .split(|byte| *byte == 0)
        .map(|part| Path::new(OsStr::from_bytes(part)));
    let mut targets = BTreeMap::from_iter(std::iter::from_fn(|| parts.next().zip(parts.next())));
    let readable = |target: &Path| {
        target
            .to_string_lossy()
            .replace(char::REPLACEMENT_CHARACTER, "")
    };
    files::walk(restored, |path, metadata, _| {
        let link = restored.join(path);
        // A task may have replaced the link after the list was made.
        if metadata.is_symlink()
            && let Some(target) = targets.remove(path)
            && readable(target) == readable(&fs::read_link(&link)?)
        {
            let parent = File::open(link.parent().unwrap_or(restored))?;
            let (modified, time) = (
                parent.metadata()?.modified()?,
                metadata.modified()?.duration_since(std::time::UNIX_EPOCH),
            );
            fs::remove_file(&link)?;
            symlink(target, &link)?;
            lchown(&link, Some(metadata.uid()), Some(metadata.gid()))?;
            let time = TimeSpec::from_duration(time.unwrap_or_default());
            utimensat(
                AT_FDCWD,
                &link,
                &time,
                &time,
                UtimensatFlags::NoFollowSymlink,
            )?;
            parent.set_modified(modified)?;
        }
        Ok(false)
    })
}
