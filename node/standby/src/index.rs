//! Describes the files as they will be once all of the journal is applied. It can always be made again from the files.
//!
//! | key | value |
//! |---|---|
//! | `h` | the [`Head`] |
//! | `e`, path | a [`Row`] |
//! | `k`, key of a path | that path |
//! | `d`, number of a file, window | the digests of its blocks, unless all are holes |

use std::{ops::Range, path::Path};

use bincode::{Decode, Encode};
use redb::{Database, ReadableTable, Table, TableDefinition, WriteTransaction};

use crate::{
    Error,
    blocks::{self, BLOCK_BYTES, HOLE, WINDOW, WINDOW_BLOCKS, within_window},
    entry::Entry,
    message::{decode, encode},
    open_indexes,
};

type Bytes = &'static [u8];

const TABLE: TableDefinition<'_, Bytes, Bytes> = TableDefinition::new("index");
const CACHE_BYTES: usize = 4 << 20;
/// So many rows are read at a time.
const BATCH: usize = 1_024;

#[derive(Default, Encode, Decode)]
pub(crate) struct Head {
    /// The number of the last part of the journal that it includes.
    pub(crate) part: u64,
    /// The round, if that part ends with a commit.
    pub(crate) round: Vec<u8>,
    pub(crate) outline: u64,
    last_file: u64,
}

#[derive(Encode, Decode)]
pub(crate) struct Row {
    pub(crate) entry: Entry,
    /// The number under which its digests are stored, or 0.
    pub(crate) file: u64,
    /// The part of the journal that has completed it. [`u64::MAX`]: none has.
    pub(crate) part: u64,
}

/// Changes count only if they are committed.
pub(crate) struct Index {
    transaction: Option<WriteTransaction>,
    database: Database,
    pub(crate) head: Head,
}

fn broken(error: impl ToString) -> Error {
    Error::Index(error.to_string())
}

fn parse<T: Decode<()>>(bytes: &[u8]) -> Result<T, Error> {
    decode(bytes).ok_or_else(|| broken("a row is not valid"))
}

fn row_key(path: &[u8]) -> Vec<u8> {
    [b"e", path].concat()
}

fn path_key(key: u64) -> Vec<u8> {
    [&b"k"[..], &key.to_be_bytes()].concat()
}

fn window_key(file: u64, window: u64) -> Vec<u8> {
    [&b"d"[..], &file.to_be_bytes(), &window.to_be_bytes()].concat()
}

impl Index {
    /// Creates it if necessary.
    pub(crate) fn open(path: &Path) -> Result<Self, Error> {
        let database = match open_indexes::take(path) {
            Some(database) => database,
            None => (Database::builder().set_cache_size(CACHE_BYTES))
                .create(path)
                .map_err(broken)?,
        };
        let mut index = Self {
            transaction: Some(database.begin_write().map_err(broken)?),
            database,
            head: Head::default(),
        };
        index.head = index.get(b"h")?.unwrap_or_default();
        Ok(index)
    }

    /// Drops what is not committed, and leaves the database to the next round.
    pub(crate) fn keep_open(self, path: &Path) {
        if self.transaction.is_some_and(|open| open.abort().is_ok()) {
            open_indexes::keep(path, self.database);
        }
    }

    pub(crate) fn commit(&mut self) -> Result<(), Error> {
        self.set(b"h", Some(encode(&self.head)))?;
        self.transaction
            .take()
            .map(WriteTransaction::commit)
            .transpose()
            .map_err(broken)?;
        self.transaction = Some(self.database.begin_write().map_err(broken)?);
        Ok(())
    }

    fn table(&self) -> Result<Table<'_, Bytes, Bytes>, Error> {
        self.transaction
            .as_ref()
            .ok_or_else(|| broken("a write has failed"))?
            .open_table(TABLE)
            .map_err(broken)
    }

    fn get<T: Decode<()>>(&self, key: &[u8]) -> Result<Option<T>, Error> {
        self.table()?
            .get(key)
            .map_err(broken)?
            .map(|value| parse(value.value()))
            .transpose()
    }

    fn set(&self, key: &[u8], value: Option<Vec<u8>>) -> Result<(), Error> {
        match value {
            Some(value) => self
                .table()?
                .insert(key, &value[..])
                .map(drop)
                .map_err(broken),
            None => self.table()?.remove(key).map(drop).map_err(broken),
        }
    }

    fn rows_in(&self, keys: Range<&[u8]>) -> Result<Vec<Row>, Error> {
        self.table()?
            .range(keys)
            .map_err(broken)?
            .take(BATCH)
            .map(|pair| parse(pair.map_err(broken)?.1.value()))
            .collect()
    }

    /// Visits the rows from this path on, until `visit` returns false.
    pub(crate) fn visit(
        &self,
        from: &[u8],
        visit: &mut dyn FnMut(Vec<Row>) -> Result<bool, Error>,
    ) -> Result<(), Error> {
        let mut from = row_key(from);
        loop {
            let rows = self.rows_in(&from[..]..&b"f"[..])?;
            let Some(last) = rows.last() else {
                return Ok(());
            };
            from = [&row_key(&last.entry.path)[..], &[0]].concat();
            if !visit(rows)? {
                return Ok(());
            }
        }
    }

    pub(crate) fn row(&self, path: &[u8]) -> Result<Option<Row>, Error> {
        self.get(&row_key(path))
    }

    pub(crate) fn path_of(&self, key: u64) -> Result<Option<Vec<u8>>, Error> {
        self.get(&path_key(key))
    }

    pub(crate) const fn new_file(&mut self) -> u64 {
        self.head.last_file += 1;
        self.head.last_file
    }

    pub(crate) fn put(&mut self, row: &Row) -> Result<(), Error> {
        let Row { entry, .. } = row;
        match self.row(&entry.path)? {
            Some(old) => self.head.outline = self.head.outline.wrapping_sub(old.entry.outline()),
            None if self.path_of(entry.key())?.is_some() => {
                return Err(Error::Refused(format!(
                    "two paths have the same hash: rename {}",
                    entry.path.escape_ascii()
                )));
            }
            None => self.set(&path_key(entry.key()), Some(encode(&entry.path)))?,
        }
        self.head.outline = self.head.outline.wrapping_add(entry.outline());
        self.set(&row_key(&entry.path), Some(encode(row)))
    }

    /// Removes a row, but not its digests.
    pub(crate) fn unlist(&mut self, entry: &Entry) -> Result<(), Error> {
        self.head.outline = self.head.outline.wrapping_sub(entry.outline());
        self.set(&path_key(entry.key()), None)?;
        self.set(&row_key(&entry.path), None)
    }

    /// Removes a path with all that is in it.
    pub(crate) fn remove(&mut self, path: &[u8]) -> Result<(), Error> {
        let mut rows = Vec::from_iter(self.row(path)?);
        let [first, end] = [b'/', b'/' + 1].map(|byte| [&row_key(path)[..], &[byte]].concat());
        while !rows.is_empty() {
            for row in rows {
                self.unlist(&row.entry)?;
                self.clear(row.file, 0..u64::MAX)?;
            }
            rows = self.rows_in(&first[..]..&end[..])?;
        }
        Ok(())
    }

    pub(crate) fn digests(&self, file: u64, window: u64) -> Result<Vec<u64>, Error> {
        Ok(self.get(&window_key(file, window))?.unwrap_or_default())
    }

    /// The first window from this one on that is no hole.
    pub(crate) fn next_window(&self, file: u64, from: u64) -> Result<Option<u64>, Error> {
        let (table, [first, end]) = (
            self.table()?,
            [from, u64::MAX].map(|window| window_key(file, window)),
        );
        let pair = table
            .range(&first[..]..&end[..])
            .map_err(broken)?
            .next()
            .transpose()
            .map_err(broken)?;
        Ok(pair.and_then(|(key, _)| key.value().last_chunk().copied().map(u64::from_be_bytes)))
    }

    /// The blocks must be in one window.
    pub(crate) fn set_digests(&self, file: u64, offset: u64, new: &[u64]) -> Result<(), Error> {
        let (window, start) = (
            offset / WINDOW,
            within_window(offset % WINDOW) / BLOCK_BYTES,
        );
        let before = self.digests(file, window)?;
        let mut all = before.clone();
        all.resize(WINDOW_BLOCKS, HOLE);
        all.get_mut(start..start + new.len())
            .ok_or(Error::Protocol)?
            .copy_from_slice(new);
        match blocks::trimmed(&all) {
            all if all == before => Ok(()),
            all => self.set(
                &window_key(file, window),
                (!all.is_empty()).then(|| encode(&all)),
            ),
        }
    }

    /// Notes that whole blocks are holes.
    pub(crate) fn clear(&self, file: u64, mut bytes: Range<u64>) -> Result<(), Error> {
        while !bytes.is_empty()
            && let Some(window) = self.next_window(file, bytes.start / WINDOW)?
        {
            let (start, end) = (bytes.start.max(window * WINDOW), (window + 1) * WINDOW);
            self.set_digests(
                file,
                start,
                &vec![HOLE; within_window(end.min(bytes.end).saturating_sub(start)) / BLOCK_BYTES],
            )?;
            bytes.start = end;
        }
        Ok(())
    }
}
