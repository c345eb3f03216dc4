//! A tag for each region of an image. If two machines have the same tag for a region, they have the same bytes there. So after a
//! handover, a power cut or an absence, only the other regions are compared.
//!
//! Before a region is written, its tag is removed on the disk. When the region is quiet and flushed, the primary gives it a random
//! tag, which follows the writes to the replicas. The file has a page that names the image's inode, and then 8 bytes for each region.

use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, Read},
    ops::Range,
    os::unix::fs::{FileExt, MetadataExt},
    path::Path,
};

use crate::index;

pub(crate) const FILE: &str = "tags";
/// Equals no tag, not even itself.
pub(crate) const NONE: u64 = 0;
pub(crate) const PAGE_TAGS: usize = 512;
/// Enough for an image of 32 TiB.
pub(crate) const PAGES_MAX: u64 = 1 << 14;
const PAGE_BYTES: usize = PAGE_TAGS * 8;

pub(crate) struct Tags {
    file: File,
    all: Vec<u64>,
    /// The regions that were written since [`Self::renew`].
    busy: BTreeSet<usize>,
}

pub(crate) fn parse(bytes: &[u8]) -> Vec<u64> {
    bytes
        .as_chunks()
        .0
        .iter()
        .copied()
        .map(u64::from_le_bytes)
        .collect()
}

impl Tags {
    /// Drops all tags unless they `are_kept`, or if the image is a copy: that may be from another moment.
    pub(crate) fn open(folder: &Path, image: &File, are_kept: bool) -> io::Result<Self> {
        let (found, mut bytes) = (image.metadata()?, Vec::new());
        let born_at = found
            .created()
            .ok()
            .and_then(|at| at.duration_since(std::time::UNIX_EPOCH).ok());
        let owner = format!(
            "{} {}\n",
            found.ino(),
            born_at.unwrap_or_default().as_nanos()
        );
        let mut file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(folder.join(FILE))?;
        file.read_to_end(&mut bytes)?;
        if !are_kept || !bytes.starts_with(owner.as_bytes()) {
            bytes.clear();
            file.set_len(0)?;
            file.sync_all()?;
            file.write_all_at(owner.as_bytes(), 0)?;
        }
        file.sync_all()?;
        Ok(Self {
            file,
            all: parse(bytes.get(PAGE_BYTES..).unwrap_or_default()),
            busy: BTreeSet::new(),
        })
    }

    pub(crate) fn of(&self, region: usize) -> u64 {
        self.all.get(region).copied().unwrap_or(NONE)
    }

    pub(crate) fn pages(&self) -> Range<usize> {
        0..self.all.len().div_ceil(PAGE_TAGS)
    }

    pub(crate) fn page(&self, page: usize) -> Vec<u8> {
        self.all
            .iter()
            .skip(page * PAGE_TAGS)
            .take(PAGE_TAGS)
            .flat_map(|tag| tag.to_le_bytes())
            .collect()
    }

    /// Stores the tags of some regions. Returns the pages that have changed.
    fn set(&mut self, tags: impl IntoIterator<Item = (usize, u64)>) -> io::Result<BTreeSet<usize>> {
        let mut pages = BTreeSet::new();
        for (region, tag) in tags {
            if self.of(region) != tag {
                self.all.resize(self.all.len().max(region + 1), NONE);
                self.all[region] = tag;
                pages.insert(region / PAGE_TAGS);
            }
        }
        for page in &pages {
            self.file
                .write_all_at(&self.page(*page), ((page + 1) * PAGE_BYTES) as u64)?;
        }
        if !pages.is_empty() {
            self.file.sync_data()?;
        }
        Ok(pages)
    }

    /// These regions are about to change.
    pub(crate) fn clear(&mut self, regions: Range<u64>) -> io::Result<()> {
        let regions = index(regions.start)..index(regions.end);
        self.busy.extend(regions.clone());
        self.set(regions.map(|region| (region, NONE))).map(drop)
    }

    /// Takes a page of the primary's tags. The image must be flushed.
    pub(crate) fn adopt(&mut self, page: usize, bytes: &[u8]) -> io::Result<()> {
        self.set((page * PAGE_TAGS..).zip(parse(bytes))).map(drop)
    }

    /// Gives the tag to those of so many regions that have none, and were not written since the last call. The image must be
    /// flushed. Returns the pages that have changed.
    pub(crate) fn renew(&mut self, regions: u64, tag: u64) -> io::Result<BTreeSet<usize>> {
        let busy = std::mem::take(&mut self.busy);
        let quiet = Vec::from_iter(
            (0..index(regions)).filter(|region| self.of(*region) == NONE && !busy.contains(region)),
        );
        self.set(quiet.into_iter().map(|region| (region, tag)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_quiet_regions_get_tags_and_a_copy_of_the_image_has_none() {
        let (folder, [image, copy]) = (
            tempfile::tempdir().unwrap(),
            [(); 2].map(|()| tempfile::tempfile().unwrap()),
        );
        let open = |image, are_kept| Tags::open(folder.path(), image, are_kept).unwrap();
        for (reader, are_kept, expected) in [
            (&image, true, [7, 8, NONE]),
            (&image, false, [NONE; 3]),
            (&copy, true, [NONE; 3]),
        ] {
            let mut tags = open(&image, false);
            tags.clear(1..2).unwrap();
            tags.renew(600, 7).unwrap();
            tags.clear(599..600).unwrap();
            assert_eq!(tags.renew(600, 8).unwrap(), [0].into());
            assert_eq!(
                [0, 1, 599].map(|region| open(reader, are_kept).of(region)),
                expected
            );
        }
    }
}
