//! The folder of a standby, and its states.
//!
//! | name | meaning |
//! |---|---|
//! | `files/` | a folder for each volume |
//! | `round.json` | the round that they have, once the committed parts of the journal are applied |
//! | `journal/`, `index` | see `journal.rs` and `index.rs` |
//! | `bad` | The files can't be trusted. |
//! | `taken` | Volumes have been moved out, or are about to be. |

use std::{
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::DirBuilderExt,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
};

use crate::{
    Error, Round, applying,
    folder::{self, flush_name},
    index::Index,
    journal::Journal,
    open_indexes,
};

const ROUND: &str = "round.json";
const INDEX: &str = "index";
const BAD: &str = "bad";
const TAKEN: &str = "taken";

/// A standby on this machine. Only one call at a time may use its index, and nobody may read its files while a call changes them.
#[derive(Clone, Debug)]
pub struct Standby(PathBuf);

impl Standby {
    /// The folder need not exist.
    #[must_use]
    pub const fn at(folder: PathBuf) -> Self {
        Self(folder)
    }

    /// Its folder. Callers may keep notes there.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.0
    }

    /// The folder with the volumes.
    #[must_use]
    pub fn files(&self) -> PathBuf {
        self.0.join("files")
    }

    pub(crate) fn journal(&self) -> Journal {
        Journal(self.0.join("journal"))
    }

    pub(crate) fn index(&self) -> Result<Index, Error> {
        // An empty index would say that there are no files.
        self.0
            .join(INDEX)
            .metadata()
            .ok()
            .filter(|found| found.len() > 0)
            .ok_or_else(|| Error::Index("it is missing".to_owned()))?;
        Index::open(&self.0.join(INDEX))
    }

    pub(crate) fn keep_open(&self, index: Index) {
        index.keep_open(&self.0.join(INDEX));
    }

    /// The last round that was applied.
    #[must_use]
    pub fn round(&self) -> Option<Round> {
        Round::from_json(&fs::read(self.0.join(ROUND)).ok()?)
    }

    /// The last round that was committed. It may still wait in the journal.
    #[must_use]
    pub fn newest_round(&self) -> Option<Round> {
        let waiting = || {
            let part = self
                .journal()
                .read(
                    self.journal()
                        .parts()
                        .ok()?
                        .into_iter()
                        .rfind(|part| part.is_last)?,
                )
                .ok()?;
            let mut changes = &part[..];
            match std::iter::from_fn(|| crate::message::read(&mut changes).ok()).last()? {
                crate::message::Change::Commit(json) => Round::from_json(&json),
                _ => None,
            }
        };
        waiting().or_else(|| self.round())
    }

    /// Whether damage or an edit was found.
    #[must_use]
    pub fn is_bad(&self) -> bool {
        self.0.join(BAD).exists()
    }

    /// Whether [`Self::give_up`] was called.
    #[must_use]
    pub fn is_taken(&self) -> bool {
        self.0.join(TAKEN).exists()
    }

    /// Whether it can receive a round without [`Self::prepare`].
    #[must_use]
    pub fn is_ready(&self) -> bool {
        !self.is_bad()
            && !self.is_taken()
            && [self.0.join(INDEX), self.files(), self.journal().0]
                .iter()
                .all(|path| path.exists())
    }

    fn mark(&self, name: &str) -> io::Result<()> {
        File::create(self.0.join(name))?;
        flush_name(&self.0.join(name))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        drop(open_indexes::take(&self.0.join(name)));
        folder::remove(&self.0.join(name))?;
        flush_name(&self.0.join(name))
    }

    /// Notes that the caller is about to move the volumes out.
    ///
    /// # Errors
    /// If the note can't be written.
    pub fn give_up(&self) -> io::Result<()> {
        self.mark(TAKEN)
    }

    /// Does some work, and draws the consequences of its failure.
    pub(crate) fn guarded<T>(&self, work: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
        // redb panics at some kinds of damage.
        let result = catch_unwind(AssertUnwindSafe(work))
            .unwrap_or_else(|_| Err(Error::Index("it is damaged".to_owned())));
        match &result {
            Err(Error::Bad) => self.mark(BAD)?,
            Err(Error::Index(_)) => self.remove(INDEX)?,
            // A round that can't end must not keep the disk full.
            Err(Error::NoRoom) => {
                for part in self
                    .journal()
                    .parts()?
                    .into_iter()
                    .rev()
                    .take_while(|part| !part.is_last)
                {
                    self.remove(INDEX)?;
                    self.journal().remove(part)?;
                    self.journal().flush()?;
                }
            }
            _ => {}
        }
        result
    }

    /// Brings the files to the last committed round. Before the first one, there is nothing to keep whole, and all is applied.
    ///
    /// # Errors
    /// If the disk is full, a later call goes on. After any other error, the standby is bad.
    pub fn apply(&self) -> Result<(), Error> {
        if self.is_bad() || self.is_taken() {
            return Err(Error::Bad);
        }
        let (journal, parts) = (self.journal(), self.journal().parts()?);
        let committed = parts
            .iter()
            .rposition(|part| part.is_last)
            .map(|last| last + 1);
        let count = committed.unwrap_or(if self.0.join(ROUND).try_exists()? {
            0
        } else {
            parts.len()
        });
        let applied = parts.into_iter().take(count).try_for_each(|part| {
            // Only the last applied part can be applied again. Usually this flush has nothing to write.
            journal.flush()?;
            applying::apply(&self.files(), &journal.read(part)?, &self.0.join(ROUND))?;
            Ok(journal.remove(part)?)
        });
        match &applied {
            Err(Error::Io(error)) if error.kind() == io::ErrorKind::StorageFull => {}
            Err(_) => self.mark(BAD)?,
            Ok(()) => {}
        }
        applied
    }

    /// Creates the standby, or reads all its files for a new index. The next round then sends what differs. Uses the index, and changes the files.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn prepare(&self) -> Result<(), Error> {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(self.files())?;
        self.0.ancestors().take(3).try_for_each(flush_name)?;
        self.remove(INDEX)?;
        match self.apply().and_then(|()| self.check()) {
            Err(Error::Bad) => self.remove(ROUND)?,
            checked => drop(checked?),
        }
        let new = self.0.join("index.new");
        [&self.journal().0, &new]
            .into_iter()
            .try_for_each(|path| folder::remove(path))?;
        fs::create_dir(self.journal().0)?;
        self.describe(Index::open(&new)?)?;
        fs::rename(new, self.0.join(INDEX))?;
        Ok([BAD, TAKEN]
            .into_iter()
            .try_for_each(|name| self.remove(name))?)
    }

    /// Deletes it. If that is interrupted, the rest counts as no round.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn delete(&self) -> io::Result<()> {
        if self.0.exists() {
            [INDEX, ROUND, "journal"]
                .into_iter()
                .try_for_each(|name| self.remove(name))?;
        }
        folder::remove(&self.0)
    }
}
