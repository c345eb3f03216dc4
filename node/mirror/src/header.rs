//! The file with a replica's header. It has two slots that are overwritten in turn, so that a change survives a power cut
//! and needs no room on the disk. A slot is the checksum of the record, a length (4 bytes), the record, and the checksum again.
//! Versions that know no tags write only the first checksum, and they write a header whenever they change an image.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::Path,
};

use shoal_membership::codec;
use shoal_scheduler::mirror::Record;

pub(crate) const FILE: &str = "header";
const SLOT_BYTES: usize = 64 << 10;

/// Each record comes with whether its writer has kept the tags.
fn slots(folder: &Path) -> io::Result<[(Record, bool); 2]> {
    let bytes = match fs::read(folder.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        bytes => bytes?,
    };
    let open = |slot: usize| {
        let (checksum, rest) = bytes.get(slot * SLOT_BYTES..)?.split_first_chunk::<32>()?;
        let (length, rest) = rest.split_first_chunk()?;
        let record = rest
            .get(..u32::from_le_bytes(*length) as usize)
            .filter(|record| blake3::hash(record) == *checksum)?;
        Some((
            codec::decode(record).ok()?,
            rest[record.len()..].starts_with(checksum),
        ))
    };
    Ok([0, 1].map(|slot| open(slot).unwrap_or_default()))
}

/// The default if there is no header, or no image to which it could belong.
pub(crate) fn read(folder: &Path) -> io::Result<Record> {
    Ok(latest(folder)?.0)
}

pub(crate) fn keeps_tags(folder: &Path) -> io::Result<bool> {
    Ok(latest(folder)?.1)
}

fn latest(folder: &Path) -> io::Result<(Record, bool)> {
    let all = slots(folder)?
        .into_iter()
        .filter(|_| folder.join("image").exists());
    Ok(all
        .max_by_key(|(record, keeps_tags)| (record.stamp, !keeps_tags))
        .unwrap_or_default())
}

/// Writes and flushes a record that is later than the header.
pub(crate) fn write(folder: &Path, record: &Record) -> io::Result<()> {
    let ([(first, _), (second, _)], record) = (slots(folder)?, codec::encode(record));
    let slot = [
        &blake3::hash(&record).as_bytes()[..],
        &(record.len() as u32).to_le_bytes(),
        &record,
        blake3::hash(&record).as_bytes(),
    ]
    .concat();
    if slot.len() > SLOT_BYTES {
        return Err(io::Error::other("the image has too many volumes"));
    }
    let file = File::options()
        .create(true)
        .truncate(false)
        .write(true)
        .open(folder.join(FILE))?;
    if !first.exists() && !second.exists() {
        file.write_all_at(&vec![0; 2 * SLOT_BYTES], 0)?;
        File::open(folder)?.sync_all()?;
    }
    file.write_all_at(
        &slot,
        if first.stamp > second.stamp {
            SLOT_BYTES as u64
        } else {
            0
        },
    )?;
    file.sync_data()
}
