//! Keeps a replica usable during a resync. The writes go into a file first, which is flushed, renamed and applied. After a
//! crash, a whole stage is applied again, and any other is deleted.

use std::{
    fs::{self, File},
    io::{self, BufReader, Write},
    path::{Path, PathBuf},
};

use shoal_membership::codec;

use crate::{
    Error,
    frame::{self, Kind},
    header,
    image::{self, Image, UNFLUSHED_MAX, WHOLE_STAGE},
    needs,
};

const OPEN: &str = "stage";

/// Dropping it deletes its file.
pub(crate) struct Stage {
    folder: PathBuf,
    file: File,
    unflushed: u64,
}

impl Stage {
    pub(crate) fn begin(folder: &Path) -> io::Result<Self> {
        Ok(Self {
            file: File::create(folder.join(OPEN))?,
            folder: folder.to_owned(),
            unflushed: 0,
        })
    }

    pub(crate) fn add(&mut self, offset: u64, data: &[u8]) -> Result<(), Error> {
        self.file.write_all(&Kind::Write.frame(offset, data))?;
        self.unflushed += data.len() as u64;
        if self.unflushed >= UNFLUSHED_MAX {
            self.file.sync_data()?;
            needs::check_room(&self.folder, std::mem::take(&mut self.unflushed))?;
        }
        Ok(())
    }

    /// Makes it whole. The arguments are those of [`Kind::Commit`].
    pub(crate) fn seal(mut self, size: u64, record: &[u8]) -> io::Result<()> {
        self.file.write_all(&Kind::Commit.frame(size, record))?;
        self.file.sync_data()?;
        fs::rename(self.folder.join(OPEN), self.folder.join(WHOLE_STAGE))?;
        File::open(&self.folder)?.sync_all()
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        // The next stage replaces a file that stays.
        let _ = fs::remove_file(self.folder.join(OPEN));
    }
}

/// Applies the whole stage, if there is one. Calls `progress` after each write.
pub(crate) fn apply(image: &Image, mut progress: impl FnMut()) -> Result<(), Error> {
    let (path, mut data) = (image.folder.join(WHOLE_STAGE), Vec::new());
    image::remove(&image.folder.join(OPEN))?;
    if !path.try_exists()? {
        return Ok(());
    }
    let mut stage = BufReader::new(File::open(&path)?);
    loop {
        match frame::read(&mut stage, &mut data)? {
            (Kind::Write, offset) => image.write(offset, &data)?,
            (_, size) => break finish(image, size, &data)?,
        }
        progress();
    }
    fs::remove_file(path)?;
    Ok(File::open(&image.folder)?.sync_all()?)
}

/// Gives an image that has got all writes its size and its header.
pub(crate) fn finish(image: &Image, size: u64, record: &[u8]) -> Result<(), Error> {
    let record = codec::decode(record).map_err(|_| Error::Protocol)?;
    image.truncate(size)?;
    image.flush()?;
    Ok(header::write(&image.folder, &record)?)
}
