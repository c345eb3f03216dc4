//! Reads a file in windows, and gives each block a digest. The last block counts as filled up with zeros.

use std::{fs::File, io, os::unix::fs::FileExt};

use rustix::{fs::SeekFrom, io::Errno};
use xxhash_rust::xxh3::xxh3_64;

pub(crate) const BLOCK_BYTES: usize = 4_096;
pub(crate) const BLOCK: u64 = BLOCK_BYTES as u64;
pub(crate) const WINDOW_BLOCKS: usize = 256;
pub(crate) const WINDOW: u64 = BLOCK * WINDOW_BLOCKS as u64;
/// The digest of a block of zeros, which a copy has as a hole.
pub(crate) const HOLE: u64 = 0;
pub(crate) static ZEROS: [u8; BLOCK_BYTES] = [0; BLOCK_BYTES];

/// So many of these bytes fit into a window.
pub(crate) fn within_window(bytes: u64) -> usize {
    usize::try_from(bytes.min(WINDOW)).unwrap_or(usize::MAX)
}

pub(crate) fn digests(data: &[u8]) -> Vec<u64> {
    let digest = |block: &[u8]| match block.len() {
        length if *block == ZEROS[..length] => HOLE,
        BLOCK_BYTES => xxh3_64(block).max(1),
        length => xxh3_64(&[block, &ZEROS[length..]].concat()).max(1),
    };
    data.chunks(BLOCK_BYTES).map(digest).collect()
}

/// Without the holes at the end.
pub(crate) fn trimmed(digests: &[u64]) -> &[u64] {
    &digests[..digests
        .iter()
        .rposition(|one| *one != HOLE)
        .map_or(0, |last| last + 1)]
}

/// The first window from this one on that is no hole.
pub(crate) fn next_window(file: &File, size: u64, from: u64) -> Option<u64> {
    let window = match rustix::fs::seek(file, SeekFrom::Data(from * WINDOW)) {
        Ok(offset) => offset / WINDOW,
        Err(Errno::NXIO) => return None,
        Err(_) => from,
    };
    (window * WINDOW < size).then_some(window)
}

/// Reads a window. If the file has become shorter than `size`, the rest is zeros.
pub(crate) fn read<'a>(
    file: &File,
    size: u64,
    window: u64,
    buffer: &'a mut Vec<u8>,
) -> io::Result<&'a [u8]> {
    let (length, mut done) = (within_window(size.saturating_sub(window * WINDOW)), 0);
    buffer.resize(buffer.len().max(length), 0);
    while done < length {
        match file.read_at(&mut buffer[done..length], window * WINDOW + done as u64)? {
            0 => break,
            more => done += more,
        }
    }
    buffer[done..length].fill(0);
    Ok(&buffer[..length])
}
