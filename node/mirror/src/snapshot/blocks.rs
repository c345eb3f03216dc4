//! Copy on write: before the app overwrites a block, each snapshot saves it in a sparse file.

use std::{
    collections::BTreeMap,
    fs::File,
    io,
    ops::Range,
    os::unix::fs::FileExt,
    sync::{Arc, Mutex, Weak},
};

use crate::{device::Disk, index, locked, needs::SPARE_BYTES};

const BLOCK_BYTES: usize = 4_096;
const BLOCK: u64 = BLOCK_BYTES as u64;

/// A disk that can have snapshots.
pub(crate) struct Origin {
    disk: Arc<dyn Disk>,
    /// Held during each write.
    snapshots: Mutex<Vec<Weak<Blocks>>>,
}

/// A disk as it was at one moment. Writes to it, as when ext4 replays its journal, don't reach the origin.
pub(super) struct Blocks {
    image: File,
    size: u64,
    /// After an error, the snapshot is lost, and the app goes on.
    store: Mutex<Result<Store, io::ErrorKind>>,
}

struct Store {
    file: File,
    /// A bit for each block in the file, by groups of 64.
    saved: BTreeMap<u64, u64>,
}

fn blocks_of(offset: u64, data: &[u8]) -> Range<u64> {
    offset / BLOCK..(offset + data.len() as u64).div_ceil(BLOCK)
}

impl Origin {
    pub(crate) fn new(disk: Arc<dyn Disk>) -> Self {
        Self {
            disk,
            snapshots: Mutex::default(),
        }
    }

    /// `image` has the disk's bytes. `store` must be empty.
    pub(super) fn snapshot(&self, image: File, store: File) -> io::Result<Arc<Blocks>> {
        let (mut all, size) = (locked(&self.snapshots), self.size());
        store.set_len(size)?;
        let store = Mutex::new(Ok(Store {
            file: store,
            saved: BTreeMap::new(),
        }));
        let new = Arc::new(Blocks { image, size, store });
        // This fails if there is no room.
        new.save(0..0)?;
        all.retain(|one| one.upgrade().is_some_and(|one| one.check().is_ok()));
        all.push(Arc::downgrade(&new));
        Ok(new)
    }
}

impl Disk for Origin {
    fn size(&self) -> u64 {
        self.disk.size()
    }

    fn read(&self, offset: u64, data: &mut [u8]) -> io::Result<()> {
        self.disk.read(offset, data)
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let all = locked(&self.snapshots);
        for snapshot in all.iter().filter_map(Weak::upgrade) {
            // Its reader hears of a failure.
            let _ = snapshot.save(blocks_of(offset, data));
        }
        self.disk.write(offset, data)
    }

    fn flush(&self) -> io::Result<()> {
        self.disk.flush()
    }
}

impl Store {
    fn has(&self, block: u64) -> bool {
        self.saved
            .get(&(block / 64))
            .is_some_and(|bits| bits >> (block % 64) & 1 == 1)
    }
}

impl Blocks {
    fn with_store(&self, work: impl FnOnce(&mut Store) -> io::Result<()>) -> io::Result<()> {
        let mut store = locked(&self.store);
        work(store.as_mut().map_err(|kind| *kind)?).inspect_err(|error| *store = Err(error.kind()))
    }

    /// Fails if any request has failed.
    pub(super) fn check(&self) -> io::Result<()> {
        self.with_store(|_| Ok(()))
    }

    /// Frees its room, even if somebody still has it mounted.
    pub(super) fn end(&self) {
        // The app's writes must not wait while a large file is deleted.
        let store = std::mem::replace(&mut *locked(&self.store), Err(io::ErrorKind::NotFound));
        drop(store);
    }

    fn save(&self, blocks: Range<u64>) -> io::Result<()> {
        self.with_store(|store| {
            let disk = rustix::fs::fstatvfs(&store.file)?;
            if disk.f_bavail.saturating_mul(disk.f_frsize) < SPARE_BYTES / 2 {
                return Err(io::ErrorKind::StorageFull.into());
            }
            let mut old = [0; BLOCK_BYTES];
            for block in blocks.start..blocks.end.min(self.size / BLOCK) {
                if !store.has(block) {
                    self.image.read_exact_at(&mut old, block * BLOCK)?;
                    if old != [0; BLOCK_BYTES] {
                        store.file.write_all_at(&old, block * BLOCK)?;
                    }
                    *store.saved.entry(block / 64).or_default() |= 1 << (block % 64);
                }
            }
            Ok(())
        })
    }
}

impl Disk for Blocks {
    fn size(&self) -> u64 {
        self.size
    }

    fn read(&self, offset: u64, data: &mut [u8]) -> io::Result<()> {
        // The app does not wait for this. Whatever it overwrites meanwhile is in the store by then.
        let read = self.image.read_exact_at(data, offset);
        self.with_store(|store| {
            read?;
            blocks_of(offset, data)
                .filter(|block| store.has(*block))
                .try_for_each(|block| {
                    let (start, end) = (
                        offset.max(block * BLOCK),
                        data.len().min(index((block + 1) * BLOCK - offset)),
                    );
                    store
                        .file
                        .read_exact_at(&mut data[index(start - offset)..end], start)
                })
        })
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.save(blocks_of(offset, data))?;
        self.with_store(|store| store.file.write_all_at(data, offset))
    }

    fn flush(&self) -> io::Result<()> {
        self.check()
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};

    use super::*;

    const SIZE: usize = 200 * BLOCK_BYTES;

    impl Disk for File {
        fn size(&self) -> u64 {
            self.metadata().unwrap().len()
        }
        fn read(&self, offset: u64, data: &mut [u8]) -> io::Result<()> {
            self.read_exact_at(data, offset)
        }
        fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
            self.write_all_at(data, offset)
        }
        fn flush(&self) -> io::Result<()> {
            Ok(())
        }
    }

    fn origin() -> (Arc<Origin>, File) {
        let image = tempfile::tempfile().unwrap();
        image.set_len(SIZE as u64).unwrap();
        (
            Arc::new(Origin::new(Arc::new(image.try_clone().unwrap()))),
            image,
        )
    }

    #[test]
    fn a_disk_and_its_snapshots_each_have_only_their_own_writes() {
        let ((origin, image), mut random) = (origin(), rand_chacha::ChaCha8Rng::seed_from_u64(1));
        let mut disks = vec![(origin.clone() as Arc<dyn Disk>, vec![0; SIZE])];
        for step in 0..6_000 {
            if step % 100 == 0 {
                let snapshot =
                    origin.snapshot(image.try_clone().unwrap(), tempfile::tempfile().unwrap());
                disks.insert(1, (snapshot.unwrap(), disks[0].1.clone()));
                disks.truncate(3);
            }
            let (chosen, start) = (
                random.random_range(0..disks.len()),
                random.random_range(0..SIZE),
            );
            let (disk, model) = &mut disks[chosen];
            let model =
                &mut model[start..SIZE.min(start + random.random_range(0..5 * BLOCK_BYTES))];
            let mut data = vec![random.random_range(0..9); model.len()];
            if random.random() {
                model.copy_from_slice(&data);
                disk.write(start as u64, &data).unwrap();
            } else {
                disk.read(start as u64, &mut data).unwrap();
                assert!(data == model, "step {step}");
            }
        }
    }

    #[test]
    fn a_snapshot_that_cannot_save_a_block_is_lost_and_the_app_writes_on() {
        let (origin, _) = origin();
        let [unreadable, store] = [(); 2].map(|()| tempfile::tempfile().unwrap());
        let (snapshot, mut data) = (origin.snapshot(unreadable, store).unwrap(), [0]);
        snapshot.check().unwrap();
        origin.write(9, &[7]).unwrap();
        origin.read(9, &mut data).unwrap();
        assert_eq!((data, snapshot.check().is_err()), ([7], true));
    }
}
