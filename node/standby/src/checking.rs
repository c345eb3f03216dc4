//! Reads a standby's files: to find edits and damage, and to make its index again.

use std::{collections::HashSet, fs, io};

use serde::{Deserialize, Serialize};

use crate::{
    Error, Round, Standby, Volume,
    blocks::{self, BLOCK, WINDOW},
    entry::{Kind, UNCERTAIN},
    folder::{self, Folder},
    index::{Index, Row},
    walk::Found,
};

/// The versions that the files of a standby had on the home, by those that they have here. With these, a new home need not read
/// all files for the other keepers.
#[derive(Default)]
pub struct Aliases(Vec<[u64; 2]>);

impl Aliases {
    /// Reads what [`Self::to_bytes`] has returned. Damage only makes versions differ.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Self {
        Self(
            bytes
                .as_chunks()
                .0
                .as_chunks()
                .0
                .iter()
                .map(|pair: &[[u8; 8]; 2]| pair.map(u64::from_le_bytes))
                .collect(),
        )
    }

    /// 16 bytes for each file.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        self.0
            .iter()
            .flatten()
            .flat_map(|version| version.to_le_bytes())
            .collect()
    }

    pub(crate) fn resolve(&self, version: u64) -> u64 {
        self.0
            .binary_search_by_key(&version, |[own, _]| *own)
            .map_or(version, |at| self.0[at][1])
    }
}

/// How far a scrub has come.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Cursor {
    path: Vec<u8>,
    window: u64,
}

impl Standby {
    /// The volumes among its files.
    ///
    /// # Errors
    /// If they can't be listed.
    pub fn volumes(&self) -> io::Result<Vec<Volume>> {
        let mut all = Vec::new();
        for item in fs::read_dir(self.files())? {
            let item = item?;
            if item.file_type()?.is_dir() {
                all.push(Volume::new(
                    item.file_name().to_string_lossy().into_owned(),
                    item.path(),
                    Default::default(),
                ));
            }
        }
        Ok(all)
    }

    fn walk(&self, visit: &mut dyn FnMut(Found<'_>) -> Result<(), Error>) -> Result<(), Error> {
        self.volumes()?
            .iter()
            .try_for_each(|volume| volume.walk(visit))
    }

    /// Checks the names, sizes, owners, modes and times of all files, after [`Self::apply`]. Returns their round, if they have one.
    ///
    /// # Errors
    /// If the standby is bad, or can't be read.
    pub fn check(&self) -> Result<Option<Round>, Error> {
        let (Some(round), mut outline) = (self.round(), 0_u64) else {
            return Ok(None);
        };
        self.walk(&mut |found| {
            outline = outline.wrapping_add(found.entry.outline());
            Ok(())
        })?;
        self.guarded(|| {
            (outline == round.outline && !self.is_bad())
                .then_some(Some(round))
                .ok_or(Error::Bad)
        })
    }

    /// Uses the index.
    ///
    /// # Errors
    /// If that or the files can't be read.
    pub fn aliases(&self) -> Result<Aliases, Error> {
        self.guarded(|| {
            let (index, mut all) = (self.index()?, Vec::new());
            let applied = self.journal().applied(&index)?;
            self.walk(&mut |found| {
                let row = index.row(&found.entry.path)?.filter(|row| {
                    row.part <= applied
                        && row.entry.kind == Kind::File
                        && row.entry.version != UNCERTAIN
                });
                all.extend(row.map(|row| [found.entry.version, row.entry.version]));
                Ok(())
            })?;
            all.sort_unstable();
            Ok(Aliases(all))
        })
    }

    /// Compares about so many bytes with their digests. Returns where to go on, or `None` at the end. Uses the index.
    ///
    /// # Errors
    /// If the standby is bad.
    pub fn scrub(&self, from: &Cursor, mut bytes: u64) -> Result<Option<Cursor>, Error> {
        self.guarded(|| {
            let (index, top, mut next) = (self.index()?, Folder::open(&self.files())?, None);
            let applied = self.journal().applied(&index)?;
            index.visit(&from.path, &mut |rows| {
                for row in rows
                    .into_iter()
                    .filter(|row| row.part <= applied && row.entry.kind == Kind::File)
                {
                    let first = if row.entry.path == from.path {
                        from.window
                    } else {
                        0
                    };
                    if let Some(window) = scrub_file(&index, &top, &row, first, &mut bytes)? {
                        next = Some(Cursor {
                            path: row.entry.path,
                            window,
                        });
                        return Ok(false);
                    }
                }
                Ok(true)
            })?;
            Ok(next)
        })
    }

    /// Fills an empty index. Files that can't be read are deleted.
    pub(crate) fn describe(&self, mut index: Index) -> Result<(), Error> {
        let (top, mut inodes, mut buffer) =
            (Folder::open(&self.files())?, HashSet::new(), Vec::new());
        self.walk(&mut |mut found| {
            let (size, mut number, mut next) = (found.entry.size, 0, 0);
            if found.shared.is_some_and(|inode| !inodes.insert(inode)) {
                found.entry.kind = Kind::HardLink(Vec::new());
            } else if let Some(file) = found.open()? {
                number = index.new_file();
                while let Some(window) = blocks::next_window(&file, size, next) {
                    let Ok(data) = blocks::read(&file, size, window, &mut buffer) else {
                        return Ok(top
                            .place(&found.entry.path)?
                            .map_or(Ok(()), |place| folder::remove(&place.path))?);
                    };
                    index.set_digests(number, window * WINDOW, &blocks::digests(data))?;
                    next = window + 1;
                }
                // The index must not describe an edit that a power cut takes back.
                file.sync_data()?;
            }
            found.complete()?;
            found.entry.version = UNCERTAIN;
            index.put(&Row {
                entry: found.entry,
                file: number,
                part: 0,
            })
        })?;
        index.commit()
    }
}

/// Returns the window at which the bytes were used up.
fn scrub_file(
    index: &Index,
    top: &Folder,
    row: &Row,
    mut next: u64,
    bytes: &mut u64,
) -> Result<Option<u64>, Error> {
    let (file, size, mut buffer) = (
        top.file(&row.entry.path)?.ok_or(Error::Bad)?,
        row.entry.size,
        Vec::new(),
    );
    // The cache would hide what the disk has.
    let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed);
    while let Some(window) = index
        .next_window(row.file, next)?
        .into_iter()
        .chain(blocks::next_window(&file, size, next))
        .min()
    {
        if *bytes == 0 {
            return Ok(Some(window));
        }
        let data = blocks::read(&file, size, window, &mut buffer).map_err(|_| Error::Bad)?;
        if blocks::trimmed(&blocks::digests(data)) != index.digests(row.file, window)? {
            return Err(Error::Bad);
        }
        (*bytes, next) = (
            bytes.saturating_sub(BLOCK.max(data.len() as u64)),
            window + 1,
        );
    }
    Ok(None)
}
