//! Tells whether a folder that arriving data replaces is worth keeping. It is not if its files have gone on elsewhere or are in
//! a snapshot, and nobody has touched it since. All of this blocks.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use super::{
    LocalVolume,
    anchor::Anchor,
    copy_mark::{self, CopyMark},
};

/// The time of this file is that at which the folder was marked as a copy. It has the folder's path.
const NOTE: &str = "shoal-superseded";
/// The fingerprint that the mark had. If there is one, it counts in place of that time.
const FINGERPRINT: &str = "shoal-superseded-files";
/// The time of this file is that at which a user has accepted other files.
const ACCEPTED: &str = "shoal-accepted";

/// The time of this file is that at which the folder has gone into a mirror. Its tasks remove the mark.
pub(super) const IN_MIRROR: &str = "shoal-copied-into-mirror";

fn time_of(file: PathBuf) -> Option<SystemTime> {
    file.metadata().ok()?.modified().ok()
}

fn is_unchanged(path: &Path, since: SystemTime) -> io::Result<bool> {
    let mut open = vec![path.to_owned()];
    while let Some(path) = open.pop() {
        let found = path.symlink_metadata()?;
        if UNIX_EPOCH + Duration::new(found.ctime().unsigned_abs(), found.ctime_nsec() as u32)
            >= since
        {
            return Ok(false);
        }
        for item in found
            .is_dir()
            .then(|| fs::read_dir(&path))
            .transpose()?
            .into_iter()
            .flatten()
        {
            open.push(item?.path());
        }
    }
    Ok(true)
}

impl LocalVolume {
    /// Call this before arriving data gets the volume's mark.
    pub(super) fn note_superseded(&self, was_mirrored: bool) -> io::Result<()> {
        let (anchor, note) = (Anchor(&self.data), self.data.with_file_name(NOTE));
        let Some(folder) = self.folder().filter(|folder| !anchor.has_arrived(folder)) else {
            return Ok(());
        };
        // An earlier arrival was interrupted, and may have replaced the mark.
        if note.exists() {
            return fs::write(note, "");
        }
        let marked_at = CopyMark::time_of(&self.data)
            .filter(|_| CopyMark::of(&self.data).is_some_and(|mark| mark.sent_by.is_none()));
        let [mirrored_at, accepted_at] =
            [IN_MIRROR, ACCEPTED].map(|name| time_of(self.data.with_file_name(name)));
        // A snapshot of a mirrored volume does not have its folder.
        let since = mirrored_at
            .or(marked_at.filter(|_| !was_mirrored))
            .filter(|at| Some(*at) > accepted_at && self.mismatch().is_none());
        let [marked, noted] =
            [copy_mark::FINGERPRINT, FINGERPRINT].map(|name| self.data.with_file_name(name));
        let is_of_mark = since.is_some() && mirrored_at.is_none();
        let fingerprint = fs::read(marked).ok().filter(|_| is_of_mark);
        fs::write(noted, fingerprint.unwrap_or_default())?;
        fs::write(&note, folder.as_os_str().as_encoded_bytes())?;
        let file = File::open(note)?;
        file.set_modified(since.unwrap_or(UNIX_EPOCH))?;
        file.sync_all()?;
        mirrored_at.map_or(Ok(()), |_| {
            fs::remove_file(self.data.with_file_name(IN_MIRROR))
        })
    }

    pub(super) fn note_accepted(&self) -> io::Result<()> {
        File::create(self.data.with_file_name(ACCEPTED))?
            .set_modified(UNIX_EPOCH + shoal_host::wall_time::now())
    }
}

impl Anchor<'_> {
    /// Whether the folder may be deleted. Only the first caller after an arrival can hear that.
    pub(super) fn take_superseded(&self, folder: &Path) -> bool {
        let note = self.0.with_file_name(NOTE);
        let since = time_of(note.clone()).filter(|_| {
            fs::read(&note).is_ok_and(|path| path == folder.as_os_str().as_encoded_bytes())
        });
        let is_as_marked =
            |since| match copy_mark::read_fingerprint(&self.0.with_file_name(FINGERPRINT)) {
                Some(marked) => Ok(CopyMark::state_of(folder)?.fingerprint == Some(marked)),
                None => is_unchanged(folder, since),
            };
        fs::remove_file(note).is_ok()
            && since.is_some_and(|since| is_as_marked(since).unwrap_or(false))
    }
}
