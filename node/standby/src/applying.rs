//! Carries out one part of the journal. If that happens again after a crash, a later change may have removed what an earlier one
//! needs. The earlier one is then skipped.

use std::{
    collections::BTreeSet,
    ffi::OsStr,
    fs::{self, File, Permissions},
    io,
    os::unix::{
        ffi::OsStrExt,
        fs::{FileExt, PermissionsExt, lchown, symlink},
    },
    path::Path,
    thread,
};

use rustix::{
    fs::{
        Advice, AtFlags, CWD, FallocateFlags, FileType, Mode, OFlags, Timespec, Timestamps,
        XattrFlags,
    },
    io::Errno,
};
use shoal_membership::bugs::{self, PlantedBug};

use crate::{
    Error, Round,
    blocks::{BLOCK_BYTES, ZEROS},
    entry::{Entry, Kind, split},
    folder::{self, Folder, if_there},
    message::{self, Change},
};

/// Flushes that come at the same time share their commits.
const FLUSHES_AT_ONCE: usize = 16;

struct Applying {
    top: Folder,
    open: Option<File>,
    unflushed: BTreeSet<Vec<u8>>,
    /// Another file that is flushed with them.
    beside: Option<File>,
}

/// Applies changes, and flushes them. If they complete a round, that then replaces the file `round_file`.
pub(crate) fn apply(files: &Path, mut changes: &[u8], round_file: &Path) -> Result<(), Error> {
    let (mut applying, mut round) = (
        Applying {
            top: Folder::open(files)?,
            open: None,
            unflushed: BTreeSet::new(),
            beside: None,
        },
        None,
    );
    while !changes.is_empty() {
        match message::read(&mut changes).map_err(|_| Error::Bad)? {
            Change::Commit(json) => round = Round::from_json(&json),
            change => applying.change(&change)?,
        }
    }
    let new = round_file.with_extension("new");
    if let Some(round) = &round {
        fs::write(&new, round.to_json())?;
        applying.beside = Some(File::open(&new)?);
    }
    if !bugs::is_planted(PlantedBug::StandbySkipsFlush) {
        applying.flush()?;
    }
    if round.is_some() {
        fs::rename(new, round_file)?;
        folder::flush_name(round_file)?;
    }
    Ok(())
}

impl Applying {
    fn change(&mut self, change: &Change) -> io::Result<()> {
        let path = match (change, &self.open) {
            (Change::Blocks { offset, data }, Some(file)) => {
                file.write_all_at(data, *offset)?;
                return file.write_all_at(
                    &ZEROS[..data.len().next_multiple_of(BLOCK_BYTES) - data.len()],
                    offset + data.len() as u64,
                );
            }
            (Change::Zeros { offset, length }, Some(file)) => return punch(file, *offset, *length),
            (
                Change::Open { path, .. }
                | Change::Put(Entry { path, .. })
                | Change::Rename { to: path, .. }
                | Change::Remove(path),
                _,
            ) => path,
            _ => return Ok(()),
        };
        let (open, Some(place)) = (self.open.take(), self.top.place(path)?) else {
            return Ok(());
        };
        self.unflushed
            .extend([path.clone(), split(path).0.to_vec()]);
        match change {
            Change::Open { is_new, .. } => {
                let mut flags = OFlags::WRONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
                // With `CREATE`, Linux refuses even root another user's file in a sticky folder (`fs.protected_regular`).
                if *is_new
                    || !place
                        .path
                        .symlink_metadata()
                        .is_ok_and(|found| found.is_file())
                {
                    folder::remove(&place.path)?;
                    flags |= OFlags::CREATE;
                }
                self.open =
                    Some(rustix::fs::open(&place.path, flags, Mode::RUSR | Mode::WUSR)?.into());
                Ok(())
            }
            Change::Put(entry) => self.put(entry, &place.path, open),
            Change::Rename { from, .. } => self.top.place(from)?.map_or(Ok(()), |from| {
                if_there(fs::rename(&from.path, &place.path)).map(drop)
            }),
            _ => folder::remove(&place.path),
        }
    }

    fn put(&self, entry: &Entry, path: &Path, open: Option<File>) -> io::Result<()> {
        match &entry.kind {
            Kind::File => open
                .ok_or(io::ErrorKind::InvalidData)?
                .set_len(entry.size)?,
            Kind::Folder if path.symlink_metadata().is_ok_and(|found| found.is_dir()) => {}
            Kind::Folder => folder::remove(path).and_then(|()| fs::create_dir(path))?,
            Kind::Symlink(target) => {
                folder::remove(path).and_then(|()| symlink(OsStr::from_bytes(target), path))?
            }
            Kind::Special(device) => {
                folder::remove(path)?;
                rustix::fs::mknodat(
                    CWD,
                    path,
                    FileType::from_raw_mode(entry.mode),
                    Mode::empty(),
                    *device,
                )?;
            }
            Kind::HardLink(first) => {
                let first = self.top.place(first)?.filter(|first| {
                    first
                        .path
                        .symlink_metadata()
                        .is_ok_and(|found| !found.is_dir())
                });
                return first.map_or(Ok(()), |first| {
                    folder::remove(path).and_then(|()| fs::hard_link(&first.path, path))
                });
            }
        }
        set_metadata(entry, path).map_err(|error| {
            io::Error::new(
                error.kind(),
                format!(
                    "{} can't get its owner, mode or attributes: {error}",
                    entry.path.escape_ascii()
                ),
            )
        })
    }

    fn flush(&self) -> io::Result<()> {
        let paths = Vec::from_iter(&self.unflushed);
        // Links and devices reach the disk with their folder.
        let flush = |path: &&Vec<u8>| {
            let opened = self
                .top
                .file(path)?
                .or(self.top.folder(path)?.map(|folder| folder.0));
            opened.iter().try_for_each(File::sync_all)
        };
        // This starts the writing of all files, so that few flushes need a commit of their own.
        for path in paths.iter().filter(|_| paths.len() > FLUSHES_AT_ONCE) {
            let _ = self
                .top
                .file(path)?
                .map(|file| rustix::fs::fadvise(file, 0, None, Advice::DontNeed));
        }
        thread::scope(|scope| {
            let parts = paths.chunks(paths.len().div_ceil(FLUSHES_AT_ONCE).max(1));
            let threads = Vec::from_iter(parts.map(|part| {
                thread::Builder::new().spawn_scoped(scope, || part.iter().try_for_each(flush))
            }));
            self.beside.iter().try_for_each(File::sync_data)?;
            threads.into_iter().try_for_each(|thread| {
                thread?
                    .join()
                    .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            })
        })
    }
}

fn punch(file: &File, offset: u64, length: u64) -> io::Result<()> {
    match rustix::fs::fallocate(
        file,
        FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
        offset,
        length,
    ) {
        Err(Errno::NOTSUP) => (offset..file.metadata()?.len().min(offset + length))
            .step_by(BLOCK_BYTES)
            .try_for_each(|at| file.write_all_at(&ZEROS, at)),
        punched => Ok(punched?),
    }
}

/// The owner comes first, because a new one removes capabilities and the bits for setuid.
fn set_metadata(entry: &Entry, path: &Path) -> io::Result<()> {
    lchown(path, Some(entry.owner.0), Some(entry.owner.1))?;
    let present = folder::attributes(path)?;
    for (name, _) in present.iter().filter(|one| !entry.attributes.contains(one)) {
        rustix::fs::lremovexattr(path, &name[..])?;
    }
    for (name, value) in entry.attributes.iter().filter(|one| !present.contains(one)) {
        rustix::fs::lsetxattr(path, &name[..], value, XattrFlags::empty())?;
    }
    if !matches!(entry.kind, Kind::Symlink(_)) {
        fs::set_permissions(path, Permissions::from_mode(entry.mode))?;
    }
    let time = Timespec {
        tv_sec: entry.modified.0,
        tv_nsec: entry.modified.1 as _,
    };
    Ok(rustix::fs::utimensat(
        CWD,
        path,
        &Timestamps {
            last_access: time,
            last_modification: time,
        },
        AtFlags::SYMLINK_NOFOLLOW,
    )?)
}
