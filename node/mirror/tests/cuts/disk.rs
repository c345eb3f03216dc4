//! A disk with a volatile cache. A power cut drops, tears and reorders the writes since the last flush.

use std::{fs::File, io, os::unix::fs::FileExt, sync::Mutex, thread, time::Duration};

use rand::{RngExt, SeedableRng, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;
use shoal_mirror::device::Disk;

pub(crate) const SIZE: u64 = 16 << 30;
const SECTOR: usize = 512;

pub(crate) struct VolatileDisk {
    file: File,
    cache: Mutex<Cache>,
}

struct Cache {
    has_power: bool,
    /// The power fails in the flush that makes this zero.
    flushes_left: u64,
    /// The offset of each unflushed write, with the bytes before and after it.
    writes: Vec<(u64, Vec<u8>, Vec<u8>)>,
    rng: ChaCha8Rng,
}

impl VolatileDisk {
    pub(crate) fn new(path: &str, seed: u64) -> Self {
        let cache = Cache {
            has_power: true,
            flushes_left: u64::MAX,
            writes: Vec::new(),
            rng: ChaCha8Rng::seed_from_u64(seed),
        };
        Self {
            file: File::options().read(true).write(true).open(path).unwrap(),
            cache: cache.into(),
        }
    }

    /// From now on, all requests fail.
    pub(crate) fn switch_off(&self) {
        self.cache.lock().unwrap().has_power = false;
    }

    pub(crate) fn fail_at_flush(&self, count: u64) {
        self.cache.lock().unwrap().flushes_left = count;
    }

    pub(crate) fn has_power(&self) -> bool {
        self.cache.lock().unwrap().has_power
    }

    /// Returns how many writes were dropped, torn and kept.
    pub(crate) fn lose_cache(&self) -> [u64; 3] {
        let (Cache { writes, rng, .. }, mut counts) = (&mut *self.cache.lock().unwrap(), [0; 3]);
        for (offset, before, _) in writes.iter().rev() {
            self.file.write_all_at(before, *offset).unwrap();
        }
        writes.shuffle(rng);
        for (offset, _, after) in writes.drain(..) {
            let fate = rng.random_range(0..3);
            counts[fate] += 1;
            for (at, sector) in (offset..).step_by(SECTOR).zip(after.chunks(SECTOR)) {
                if rng.random_bool([0.0, 0.5, 1.0][fate]) {
                    self.file.write_all_at(sector, at).unwrap();
                }
            }
        }
        counts
    }

    fn with_power<T>(&self, work: impl FnOnce(&mut Cache) -> io::Result<T>) -> io::Result<T> {
        let mut cache = self.cache.lock().unwrap();
        if cache.has_power {
            work(&mut cache)
        } else {
            Err(io::Error::other("no power"))
        }
    }
}

impl Disk for VolatileDisk {
    fn size(&self) -> u64 {
        SIZE
    }

    fn read(&self, offset: u64, data: &mut [u8]) -> io::Result<()> {
        self.with_power(|_| self.file.read_exact_at(data, offset))
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.with_power(|cache| {
            let mut before = vec![0; data.len()];
            self.file.read_exact_at(&mut before, offset)?;
            cache.writes.push((offset, before, data.to_vec()));
            self.file.write_all_at(data, offset)
        })
    }

    /// It takes a while, so that many cuts hit a flush.
    fn flush(&self) -> io::Result<()> {
        thread::sleep(Duration::from_micros(self.with_power(|cache| {
            cache.flushes_left -= 1;
            cache.has_power = cache.flushes_left > 0;
            Ok(cache.rng.random_range(0..3_000))
        })?));
        self.with_power(|cache| {
            cache.writes.clear();
            Ok(())
        })
    }
}
