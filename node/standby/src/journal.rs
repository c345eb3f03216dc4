//! The changes that are not applied yet, in numbered parts. A part is its changes and their checksum (8 bytes).
//!
//! | name | meaning |
//! |---|---|
//! | `7.new` | It counts only if the index includes it. |
//! | `7.part` | It belongs to a round that goes on. |
//! | `7.last` | It ends with a commit. |

use std::{
    fs::{self, File},
    io::{self, Write},
    path::PathBuf,
};

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::{
    Error,
    folder::{flush_name, if_there},
    index::Index,
};

pub(crate) struct Journal(pub(crate) PathBuf);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Part {
    pub(crate) number: u64,
    pub(crate) is_last: bool,
}

impl Journal {
    fn path(&self, part: Part) -> PathBuf {
        self.0.join(format!(
            "{}.{}",
            part.number,
            if part.is_last { "last" } else { "part" }
        ))
    }

    /// In their order.
    pub(crate) fn parts(&self) -> io::Result<Vec<Part>> {
        let mut all = Vec::new();
        for item in if_there(fs::read_dir(&self.0))?.into_iter().flatten() {
            if let Some((number, ending @ ("part" | "last"))) =
                item?.file_name().to_string_lossy().split_once('.')
            {
                all.extend(number.parse().map(|number| Part {
                    number,
                    is_last: ending == "last",
                }));
            }
        }
        all.sort_unstable();
        Ok(all)
    }

    pub(crate) fn is_empty(&self) -> io::Result<bool> {
        Ok(fs::read_dir(&self.0)?.next().is_none())
    }

    /// The number of the last part that the files have.
    pub(crate) fn applied(&self, index: &Index) -> io::Result<u64> {
        let is_unpublished = self.0.join(format!("{}.new", index.head.part)).exists();
        Ok(self
            .parts()?
            .first()
            .map_or(index.head.part + u64::from(!is_unpublished), |first| {
                first.number
            })
            .saturating_sub(1))
    }

    /// Stores a part together with its changes of the index.
    pub(crate) fn append(&self, changes: &[u8], index: &mut Index) -> Result<(), Error> {
        index.head.part += 1;
        let path = self.0.join(format!("{}.new", index.head.part));
        let mut file = File::create(&path)?;
        file.write_all(changes)?;
        file.write_all(&xxh3_64_with_seed(changes, index.head.part).to_le_bytes())?;
        file.sync_data()?;
        flush_name(&path)?;
        index.commit()?;
        Ok(self.publish(index)?)
    }

    /// Gives the last part of the index its name, and removes a later one that a crash has left.
    pub(crate) fn publish(&self, index: &Index) -> io::Result<()> {
        let path = self.path(Part {
            number: index.head.part,
            is_last: !index.head.round.is_empty(),
        });
        if_there(fs::remove_file(
            self.0.join(format!("{}.new", index.head.part + 1)),
        ))?;
        if_there(fs::rename(path.with_extension("new"), &path))?
            .map_or(Ok(()), |()| flush_name(&path))
    }

    pub(crate) fn read(&self, part: Part) -> Result<Vec<u8>, Error> {
        let mut bytes = fs::read(self.path(part))?;
        let checksum = bytes.split_off(bytes.len().saturating_sub(8));
        (checksum == xxh3_64_with_seed(&bytes, part.number).to_le_bytes())
            .then_some(bytes)
            .ok_or(Error::Bad)
    }

    /// A crash may bring the part back, until [`Self::flush`] is called or another part is appended.
    pub(crate) fn remove(&self, part: Part) -> io::Result<()> {
        fs::remove_file(self.path(part))
    }

    pub(crate) fn flush(&self) -> io::Result<()> {
        File::open(&self.0)?.sync_all()
    }
}
