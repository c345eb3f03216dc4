//! The keeper's part of a round: checks each change, and puts it into the journal and the index.

use std::{
    collections::{BTreeSet, HashSet},
    io::{BufReader, Read, Write},
};

use crate::{
    Error, Round, Standby,
    blocks::{self, BLOCK},
    entry::{self, Entry, Kind, UNCERTAIN, key_of, split},
    folder::Folder,
    index::{Index, Row},
    message::{self, Answer, Change, Known, Request},
};

/// A part ends after so many bytes or paths. An interruption costs at most one part.
const PART_BYTES_MAX: usize = 8 << 20;
const PART_PATHS_MAX: usize = 8_192;
/// So much must stay free: room to apply a part, and for the machine's own work.
const SPARE_BYTES: u64 = 64 << 20;
const FILE_BYTES_MAX: u64 = 1 << 60;

/// What a standby needs from its machine during a round.
pub trait Keeper {
    /// Called before a commit.
    ///
    /// # Errors
    /// Why the sender may no longer replace the files.
    fn check_sender(&self) -> Result<(), Error>;

    /// Calls [`Standby::apply`], unless somebody is reading the files.
    ///
    /// # Errors
    /// Those of that call.
    fn apply(&self) -> Result<(), Error>;
}

impl Keeper for Standby {
    fn check_sender(&self) -> Result<(), Error> {
        Ok(())
    }

    fn apply(&self) -> Result<(), Error> {
        Self::apply(self)
    }
}

fn answer(output: &mut dyn Write, answer: &Answer) -> Result<(), Error> {
    output
        .write_all(&message::framed(answer))
        .and_then(|()| output.flush())
        .map_err(|_| Error::Disconnected)
}

impl Standby {
    /// Serves a [`Link`](crate::Link) until it closes. The standby must be [ready](Self::is_ready). Uses the index.
    ///
    /// # Errors
    /// Why it has given up. The home is told, too.
    pub fn receive(
        &self,
        input: &mut dyn Read,
        output: &mut dyn Write,
        keeper: &dyn Keeper,
    ) -> Result<(), Error> {
        match self.guarded(|| {
            self.serve(
                &mut BufReader::with_capacity(64 << 10, input),
                output,
                keeper,
            )
        }) {
            Ok(()) | Err(Error::Disconnected) => Ok(()),
            Err(error) => {
                // The home may have gone.
                let _ = answer(output, &Answer::Refused(error.to_string()));
                Err(error)
            }
        }
    }

    fn serve(
        &self,
        input: &mut dyn Read,
        output: &mut dyn Write,
        keeper: &dyn Keeper,
    ) -> Result<(), Error> {
        let mut request = message::read(input)?;
        // Opening the index writes to the disk, which idle data must not do.
        if let Request::Hello(number) = request
            && self.journal().is_empty()?
            && let Some(round) = self.round().filter(|round| round.number == number)
        {
            answer(output, &Answer::Ready(round.to_json()))?;
            request = message::read(input)?;
        }
        let index = self.index()?;
        self.journal().publish(&index)?;
        let mut session = Session {
            standby: self,
            keeper,
            applied: self.journal().applied(&index)?,
            index,
            part: Vec::new(),
            paths: HashSet::new(),
            attributes: HashSet::new(),
            folders: BTreeSet::new(),
            open: None,
        };
        loop {
            match session
                .take(request, output)
                .and_then(|()| message::read(input))
            {
                Err(Error::Disconnected) if !session.part.is_empty() => return session.seal(None),
                Err(Error::Disconnected) => {
                    self.keep_open(session.index);
                    return Ok(());
                }
                next => request = next?,
            }
        }
    }
}

struct Session<'a> {
    standby: &'a Standby,
    keeper: &'a dyn Keeper,
    index: Index,
    /// The files have at least the parts up to this number.
    applied: u64,
    part: Vec<u8>,
    /// The keys of the paths that the part changes. It changes each only once, so that it can be applied again from its start.
    paths: HashSet<u64>,
    /// The folders whose times the part disturbs.
    folders: BTreeSet<Vec<u8>>,
    /// The hashes of the attributes that this part has tried.
    attributes: HashSet<u64>,
    /// The path of the open file, and the number of its digests.
    open: Option<(Vec<u8>, u64)>,
}

fn require(is_valid: bool) -> Result<(), Error> {
    is_valid.then_some(()).ok_or(Error::Protocol)
}

impl Session<'_> {
    fn take(&mut self, request: Request, output: &mut dyn Write) -> Result<(), Error> {
        let reply = match request {
            Request::Hello(number) => {
                if Round::from_json(&self.index.head.round)
                    .is_none_or(|round| round.number != number)
                {
                    self.index.visit(b"", &mut |rows| {
                        let known = rows
                            .iter()
                            .map(|row| (row.entry.key(), Known::of(&row.entry, false)));
                        answer(output, &Answer::Known(known.collect())).map(|()| true)
                    })?;
                }
                Answer::Ready(self.index.head.round.clone())
            }
            Request::Digests { path, window } => Answer::Digests(
                self.index
                    .digests(self.index.row(&path)?.ok_or(Error::Protocol)?.file, window)?,
            ),
            Request::Path(key) => Answer::Path(match self.index.path_of(key)? {
                Some(path) if self.kind_of(&path)? == Some(Kind::File) => Some(path),
                _ => None,
            }),
            Request::Forget(key) => {
                return self
                    .index
                    .path_of(key)?
                    .map_or(Ok(()), |path| self.change(&Change::Remove(path)));
            }
            Request::Change(Change::Commit(json)) => {
                let round = Round::from_json(&json)
                    .filter(|round| round.number != 0 && self.open.is_none())
                    .ok_or(Error::Protocol)?;
                self.keeper.check_sender()?;
                self.seal(Some(Round {
                    outline: self.index.head.outline,
                    ..round
                }))?;
                Answer::Stored
            }
            Request::Change(change) => return self.change(&change),
        };
        answer(output, &reply)
    }

    fn kind_of(&self, path: &[u8]) -> Result<Option<Kind>, Error> {
        Ok(self.index.row(path)?.map(|row| row.entry.kind))
    }

    /// Checks a path that is about to change. Only folders can be volumes.
    fn touch(&mut self, path: &[u8], may_be_volume: bool) -> Result<(), Error> {
        let (above, _) = split(path);
        require(
            entry::is_valid(path)
                && if above.is_empty() {
                    may_be_volume
                } else {
                    self.kind_of(above)? == Some(Kind::Folder)
                },
        )?;
        if self.paths.contains(&key_of(path)) {
            self.seal(None)?;
        }
        self.paths.insert(key_of(path));
        self.folders.insert(above.to_vec());
        Ok(())
    }

    /// The row of a file on whose blocks a change builds. The change would hide that somebody has edited it.
    fn base(&self, path: &[u8]) -> Result<Row, Error> {
        let row = self
            .index
            .row(path)?
            .filter(|row| row.entry.kind == Kind::File)
            .ok_or(Error::Protocol)?;
        if row.part <= self.applied {
            let found = Folder::open(&self.standby.files())?.metadata(path)?;
            found
                .filter(|found| {
                    Entry::of(path.to_vec(), found, true).outline() == row.entry.outline()
                })
                .ok_or(Error::Bad)?;
        }
        Ok(row)
    }

    fn change(&mut self, change: &Change) -> Result<(), Error> {
        let is_block = |offset: &u64| offset.is_multiple_of(BLOCK) && *offset < FILE_BYTES_MAX;
        match (change, self.open.clone()) {
            (Change::Open { path, is_new }, None) => {
                self.touch(path, false)?;
                let file = if *is_new {
                    self.index.remove(path).map(|()| self.index.new_file())?
                } else {
                    self.base(path)?.file
                };
                self.put_unfinished(path, file)?;
                self.open = Some((path.clone(), file));
            }
            (Change::Blocks { offset, data }, Some((_, file))) if is_block(offset) => self
                .index
                .set_digests(file, *offset, &blocks::digests(data))?,
            (Change::Zeros { offset, length }, Some((_, file)))
                if is_block(offset) && is_block(length) =>
            {
                self.index.clear(file, *offset..offset + length)?
            }
            (Change::Put(entry), Some((path, file))) => {
                require(
                    entry.kind == Kind::File && entry.path == path && entry.size < FILE_BYTES_MAX,
                )?;
                self.index
                    .clear(file, entry.size.next_multiple_of(BLOCK)..u64::MAX)?;
                self.put(entry, file)?;
                self.open = None;
            }
            (Change::Put(entry), None) => self.put_other(entry)?,
            (Change::Rename { from, to }, None) => {
                require(self.kind_of(to)?.is_none())?;
                self.touch(to, false)?;
                self.touch(from, false)?;
                // Its blocks may follow in the same part.
                self.paths.remove(&key_of(to));
                self.folders.insert(split(to).0.to_vec());
                let row = self.base(from)?;
                self.index.unlist(&row.entry)?;
                self.put_unfinished(to, row.file)?;
            }
            (Change::Remove(path), None) => {
                self.touch(path, true)?;
                self.index.remove(path)?;
            }
            _ => return Err(Error::Protocol),
        }
        self.part.extend(message::framed(change));
        match self.part.len() >= PART_BYTES_MAX || self.paths.len() >= PART_PATHS_MAX {
            true => self.seal(None),
            false => Ok(()),
        }
    }

    /// Attributes that this file system rejects would leave a round half applied.
    fn try_attributes(&mut self, entry: &Entry) -> Result<(), Error> {
        if entry.attributes.is_empty()
            || !self
                .attributes
                .insert(key_of(&message::encode(&entry.attributes)))
        {
            return Ok(());
        }
        let probe = tempfile::tempdir_in(self.standby.folder())?;
        let tried = entry.attributes.iter().try_for_each(|(name, value)| {
            rustix::fs::lsetxattr(
                probe.path(),
                &name[..],
                value,
                rustix::fs::XattrFlags::empty(),
            )
        });
        tried.map_err(|error| {
            Error::Refused(format!(
                "the disk takes no extended attributes like those of {}: {error}",
                entry.path.escape_ascii()
            ))
        })
    }

    fn put(&mut self, entry: &Entry, file: u64) -> Result<(), Error> {
        self.try_attributes(entry)?;
        self.index.put(&Row {
            entry: entry.clone(),
            file,
            part: self.index.head.part + 1,
        })
    }

    fn put_unfinished(&mut self, path: &[u8], file: u64) -> Result<(), Error> {
        let entry = Entry {
            path: path.to_vec(),
            kind: Kind::File,
            version: UNCERTAIN,
            ..Entry::default()
        };
        self.index.put(&Row {
            entry,
            file,
            part: u64::MAX,
        })
    }

    fn put_other(&mut self, entry: &Entry) -> Result<(), Error> {
        let is_folder = entry.kind == Kind::Folder;
        if !is_folder || self.kind_of(&entry.path)? != Some(Kind::Folder) {
            self.touch(&entry.path, is_folder)?;
            self.index.remove(&entry.path)?;
        }
        require(match &entry.kind {
            Kind::HardLink(first) => self
                .kind_of(first)?
                .is_some_and(|kind| kind != Kind::Folder),
            kind => *kind != Kind::File,
        })?;
        self.put(entry, 0)
    }

    fn seal(&mut self, round: Option<Round>) -> Result<(), Error> {
        for folder in std::mem::take(&mut self.folders) {
            if let Some(row) = self
                .index
                .row(&folder)?
                .filter(|row| row.entry.kind == Kind::Folder)
            {
                self.part.extend(message::framed(&Change::Put(row.entry)));
            }
        }
        self.index.head.round = round.as_ref().map(Round::to_json).unwrap_or_default();
        self.part.extend(
            round
                .iter()
                .flat_map(|round| message::framed(&Change::Commit(round.to_json()))),
        );
        let disk = rustix::fs::statvfs(self.standby.files())?;
        if disk.f_bavail.saturating_mul(disk.f_frsize) < SPARE_BYTES + self.part.len() as u64 {
            return Err(Error::NoRoom);
        }
        self.standby.journal().append(&self.part, &mut self.index)?;
        self.part.clear();
        self.paths.clear();
        self.attributes.clear();
        if let Some((path, _)) = self.open.clone() {
            self.paths.insert(key_of(&path));
            self.part.extend(message::framed(&Change::Open {
                path,
                is_new: false,
            }));
        }
        self.keeper.apply()
    }
}
