//! The file with a replica: a plain ext4 image, whose room is reserved.

use std::{
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::{DirBuilderExt, FileExt},
    path::{Path, PathBuf},
    sync::{
        Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
};

use rustix::fs::{Advice, FallocateFlags, SeekFrom};

use crate::{
    Error, header, index, locked, needs,
    tags::{self, Tags},
};

pub(crate) const FILE: &str = "image";
/// While this file exists, the image may be half written: see `stage.rs`.
pub(crate) const WHOLE_STAGE: &str = "stage.whole";
/// The beginning of the names of folders with replicas that were set aside.
pub(crate) const SET_ASIDE: &str = "set-aside-";
/// Replicas are compared in pieces of this many bytes, one region at a time.
pub(crate) const PIECE_BYTES: usize = 64 << 10;
pub(crate) const PIECE: u64 = PIECE_BYTES as u64;
pub(crate) const REGION: u64 = 64 * PIECE;
pub(crate) const DIGEST_BYTES: usize = 16;
/// Stands for the digest of a piece with a bad sector.
pub(crate) const UNREADABLE: [u8; DIGEST_BYTES] = [0xff; DIGEST_BYTES];
/// A file is flushed after this many bytes. So it takes little memory, and no flush takes long.
pub(crate) const UNFLUSHED_MAX: u64 = 8 << 20;

const README: (&str, &str) = ("README.txt", "\
This is a replica of an app's mirrored volumes. To read it without Shoal, stop the agent, and mount a copy:

    cp --sparse=always image /var/tmp/image
    mount -o loop /var/tmp/image /mnt

The volumes are in /mnt/volumes. Never mount the image itself: Shoal would not notice the changes.
If the file `header` is missing, or there is a file `stage.whole`, the image is half written. Use another machine's.
");

pub(crate) struct Image {
    pub(crate) folder: PathBuf,
    file: File,
    size: AtomicU64,
    unflushed: AtomicU64,
    tags: Mutex<Tags>,
}

impl Image {
    /// Opens the image, or creates an empty one.
    pub(crate) fn open(folder: &Path) -> io::Result<Self> {
        if !folder.join(FILE).exists() {
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(folder)?;
            remove(&folder.join(WHOLE_STAGE))?;
            drop_header(folder)?;
            fs::write(folder.join(README.0), README.1)?;
            File::create(folder.join(FILE))?;
            [".", "..", "../.."]
                .iter()
                .try_for_each(|above| File::open(folder.join(above))?.sync_all())?;
        }
        let file = File::options()
            .read(true)
            .write(true)
            .open(folder.join(FILE))?;
        file.sync_data()?;
        // After a failed flush, the cache may have what the disk lacks. Pages that are read ahead would hide holes.
        for advice in [Advice::DontNeed, Advice::Random] {
            rustix::fs::fadvise(&file, 0, None, advice)?;
        }
        Ok(Self {
            folder: folder.to_owned(),
            size: file.metadata()?.len().into(),
            tags: Tags::open(folder, &file, header::keeps_tags(folder)?)?.into(),
            file,
            unflushed: 0.into(),
        })
    }

    pub(crate) fn size(&self) -> u64 {
        self.size.load(SeqCst)
    }

    pub(crate) fn tags(&self) -> MutexGuard<'_, Tags> {
        locked(&self.tags)
    }

    /// Makes the image at least this large.
    pub(crate) fn reserve(&self, size: u64) -> Result<(), Error> {
        needs::check_room(&self.folder, size.saturating_sub(self.size()))?;
        rustix::fs::fallocate(&self.file, FallocateFlags::empty(), 0, size)
            .map_err(io::Error::from)?;
        self.file.sync_all()?;
        self.size.fetch_max(size, SeqCst);
        Ok(())
    }

    pub(crate) fn truncate(&self, size: u64) -> io::Result<()> {
        let before = self.size.fetch_min(size, SeqCst);
        if before > size {
            self.tags().clear(size / REGION..before.div_ceil(REGION))?;
            self.file.set_len(size)
        } else {
            Ok(())
        }
    }

    pub(crate) fn read(&self, offset: u64, data: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(data, offset)
    }

    pub(crate) fn has_range(&self, offset: u64, length: usize) -> bool {
        offset.saturating_add(length as u64) <= self.size()
    }

    pub(crate) fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.tags()
            .clear(offset / REGION..(offset + data.len() as u64).div_ceil(REGION))?;
        self.file.write_all_at(data, offset)?;
        if self.unflushed.fetch_add(data.len() as u64, SeqCst) >= UNFLUSHED_MAX {
            self.flush()
        } else {
            Ok(())
        }
    }

    pub(crate) fn flush(&self) -> io::Result<()> {
        self.unflushed.store(0, SeqCst);
        self.file.sync_data()
    }

    /// The digests of the pieces in a region. That of zeros is zero, so holes need not be read.
    pub(crate) fn digests(&self, region: u64) -> io::Result<Vec<u8>> {
        let end = region.saturating_add(REGION).min(self.size());
        let (mut all, mut piece, mut offset) = (
            vec![0; index(end.saturating_sub(region) / PIECE) * DIGEST_BYTES],
            vec![0; PIECE_BYTES],
            region,
        );
        // The cache would hide what the disk has.
        rustix::fs::fadvise(&self.file, region, REGION.try_into().ok(), Advice::DontNeed)?;
        while offset < end {
            offset = match rustix::fs::seek(&self.file, SeekFrom::Data(offset)) {
                Err(rustix::io::Errno::NXIO) => break,
                data => offset + (data? - offset) / PIECE * PIECE,
            };
            let Some(digest) = all
                .chunks_mut(DIGEST_BYTES)
                .nth(index((offset - region) / PIECE))
            else {
                break;
            };
            digest.copy_from_slice(
                &self
                    .read(offset, &mut piece)
                    .map_or(UNREADABLE, |()| digest_of(&piece)),
            );
            offset += PIECE;
        }
        Ok(all)
    }
}

pub(crate) fn digest_of(piece: &[u8]) -> [u8; DIGEST_BYTES] {
    static ZEROS: [u8; PIECE_BYTES] = [0; PIECE_BYTES];
    let mut digest = [0; DIGEST_BYTES];
    if piece != ZEROS {
        digest.copy_from_slice(&blake3::hash(piece).as_bytes()[..DIGEST_BYTES]);
    }
    digest
}

/// Removes a file, if it exists.
pub(crate) fn remove(file: &Path) -> io::Result<()> {
    match fs::remove_file(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// From now on, the image counts as no replica.
pub(crate) fn drop_header(folder: &Path) -> io::Result<()> {
    remove(&folder.join(header::FILE))?;
    File::open(folder)?.sync_all()
}

/// Deletes the replica in a folder, or moves it into a new folder there.
pub(crate) fn discard(folder: &Path, sets_aside: bool) -> io::Result<()> {
    let mut names = (1..u32::MAX).map(|number| folder.join(format!("{SET_ASIDE}{number}")));
    let aside = names.find(|path| !path.exists()).filter(|_| sets_aside);
    for name in [FILE, WHOLE_STAGE, header::FILE, tags::FILE, README.0]
        .into_iter()
        .filter(|name| folder.join(name).exists())
    {
        match &aside {
            Some(aside) => fs::create_dir_all(aside)
                .and_then(|()| fs::rename(folder.join(name), aside.join(name)))?,
            None => remove(&folder.join(name))?,
        }
    }
    // This fails while the folder has replicas that were set aside.
    let _ = fs::remove_dir(folder);
    Ok(())
}

/// Keeps the replica in this folder from ever counting again, but deletes no whole one. Its helper then exits.
///
/// # Errors
/// If its files can't be moved.
pub fn set_aside(folder: &Path) -> io::Result<()> {
    discard(folder, header::read(folder)?.exists())
}
