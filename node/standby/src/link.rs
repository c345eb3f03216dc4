//! The home's connection to one keeper, and what it knows of that keeper's files. After a failure, a link does nothing, so that the
//! other keepers get their round.

use std::{
    collections::{BTreeMap, HashMap},
    io::{self, BufReader, BufWriter, Read, Seek, Write},
    path::Path,
    sync::Arc,
};

use tempfile::SpooledTempFile;

use crate::{
    Error, Round, Volume,
    blocks::{BLOCK_BYTES, HOLE, WINDOW},
    entry::{Entry, UNCERTAIN},
    message::{self, Answer, Change, Known, Request},
};

/// Smaller files are sent whole, which is cheaper than a question about them.
const SMALL_BYTES: u64 = BLOCK_BYTES as u64;
/// Only larger files are recognised after a rename.
const RENAMED_BYTES_MIN: u64 = 64 << 10;
/// The digests of so many windows take 16 MiB.
const CACHED_WINDOWS_MAX: usize = 8_192;
/// A file that has grown by more windows is sent before the pause.
const GROWTH_MAX: u64 = 8;
/// If more changes are found in a pause, they wait on the disk.
const SPOOL_BYTES_MAX: usize = 8 << 20;

/// What a home remembers of a keeper's index from one round to the next.
#[derive(Default)]
pub struct Baseline {
    round: u64,
    known: HashMap<u64, Known>,
    /// Of the files that have changed lately.
    digests: HashMap<u64, Cached>,
    cached_windows: usize,
}

#[derive(Default)]
struct Cached {
    changed_at: i64,
    size: u64,
    windows: BTreeMap<u64, Arc<[u64]>>,
}

/// A connection to a keeper that [receives](crate::Standby::receive).
pub struct Link {
    input: BufReader<Box<dyn Read + Send + Sync>>,
    output: BufWriter<Box<dyn Write + Send + Sync>>,
    baseline: Baseline,
    round: Option<Round>,
    spool: Option<SpooledTempFile>,
    failure: Option<Error>,
    /// The keys of files by their inodes, once a pass has needed them.
    by_inode: Option<HashMap<u32, u64>>,
    /// What is cached of the open file. `None`: the keeper begins it anew.
    before: Option<Cached>,
    bytes_told: u64,
}

impl Link {
    /// Greets a keeper, and gets its index unless the baseline is still right.
    #[must_use]
    pub fn open(
        input: Box<dyn Read + Send + Sync>,
        output: Box<dyn Write + Send + Sync>,
        baseline: Baseline,
    ) -> Self {
        let mut link = Self {
            input: BufReader::new(input),
            output: BufWriter::with_capacity(64 << 10, output),
            baseline: Baseline::default(),
            round: None,
            spool: None,
            failure: None,
            by_inode: None,
            before: None,
            bytes_told: 0,
        };
        let mut answer = link.ask(&Request::Hello(baseline.round));
        while let Some(Answer::Known(some)) = answer {
            link.baseline.known.extend(some);
            answer = link.answer();
        }
        match answer {
            Some(Answer::Ready(round)) => link.round = Round::from_json(&round),
            _ => link.fail(Error::Protocol),
        }
        if link
            .round
            .as_ref()
            .is_some_and(|round| round.number == baseline.round)
        {
            link.baseline = baseline;
        }
        link
    }

    /// The keeper's last round, unless it has got changes since.
    #[must_use]
    pub const fn round(&self) -> Option<&Round> {
        self.round.as_ref()
    }

    /// The size of the changes so far.
    #[must_use]
    pub const fn bytes_told(&self) -> u64 {
        self.bytes_told
    }

    /// Whether nothing has failed.
    #[must_use]
    pub const fn is_alive(&self) -> bool {
        self.failure.is_none()
    }

    /// Makes a round of all changes, and waits until the keeper has it on its disk.
    pub fn commit(&mut self, round: Round) {
        if let Some(mut spool) = self.spool.take().filter(|_| self.is_alive()) {
            let sent = spool
                .rewind()
                .and_then(|()| io::copy(&mut spool, &mut self.output));
            self.check_sent(sent.map(drop));
        }
        match self.ask(&Request::Change(Change::Commit(round.to_json()))) {
            Some(Answer::Stored) => self.round = Some(round),
            _ => self.fail(Error::Protocol),
        }
    }

    /// Ends the connection. Changes that are not committed stay in the keeper's journal.
    ///
    /// # Errors
    /// The first failure of this link.
    pub fn close(mut self) -> Result<Baseline, Error> {
        let sent = self.output.flush();
        self.check_sent(sent);
        self.failure.map_or(Ok(()), Err)?;
        Ok(self
            .round
            .map(|round| Baseline {
                round: round.number,
                ..self.baseline
            })
            .unwrap_or_default())
    }

    fn fail(&mut self, error: Error) {
        self.failure.get_or_insert(error);
    }

    /// A keeper that hangs up has usually said why.
    fn check_sent(&mut self, sent: io::Result<()>) {
        if sent.is_err() {
            self.answer();
            self.fail(Error::Disconnected);
        }
    }

    fn answer(&mut self) -> Option<Answer> {
        match self.is_alive().then(|| message::read(&mut self.input))? {
            Ok(Answer::Refused(why)) => self.fail(Error::Refused(why.chars().take(300).collect())),
            Ok(answer) => return Some(answer),
            Err(error) => self.fail(error),
        }
        None
    }

    fn ask(&mut self, request: &Request) -> Option<Answer> {
        let sent = self.is_alive().then(|| {
            self.output
                .write_all(&message::framed(request))
                .and_then(|()| self.output.flush())
        })?;
        self.check_sent(sent);
        self.answer()
    }

    fn tell(&mut self, request: &Request) {
        let bytes = message::framed(request);
        (self.round, self.bytes_told) = (None, self.bytes_told + bytes.len() as u64);
        match (&self.failure, &mut self.spool) {
            (Some(_), _) => {}
            (_, Some(spool)) => self.failure = spool.write_all(&bytes).err().map(Error::Io),
            (_, None) => {
                let sent = self.output.write_all(&bytes);
                self.check_sent(sent);
            }
        }
    }

    fn change(&mut self, change: Change) {
        self.tell(&Request::Change(change));
    }

    /// Holds all further changes back until the commit, so that a slow network does not prolong a pause.
    pub(crate) fn begin_spool(&mut self, folder: &Path) {
        self.spool
            .get_or_insert_with(|| SpooledTempFile::new_in(SPOOL_BYTES_MAX, folder));
    }

    /// Whether the keeper has another version of an entry, or none.
    pub(crate) fn lacks(&self, key: u64, version: u64) -> bool {
        self.is_alive()
            && (version == UNCERTAIN
                || self
                    .baseline
                    .known
                    .get(&key)
                    .is_none_or(|known| known.version != version))
    }

    /// Notes that an entry still exists. The keeper may know only its inode on an earlier home.
    pub(crate) fn keep(&mut self, key: u64, inode: u32) {
        self.baseline
            .known
            .entry(key)
            .and_modify(|known| (known.is_seen, known.inode) = (true, inode));
    }

    /// Whether sending a file now would hardly shorten a pause in which it has changed again.
    pub(crate) fn is_prepared_for(&self, entry: &Entry) -> bool {
        self.baseline
            .digests
            .get(&entry.key())
            .is_some_and(|cached| entry.size < cached.size + GROWTH_MAX * WINDOW)
    }

    /// Renames the keeper's file that has had the same inode, if the home has nothing at its path. A wrong guess only costs blocks.
    fn follow_rename(&mut self, entry: &Entry, volumes: &[Volume]) -> Option<()> {
        let files = self
            .baseline
            .known
            .iter()
            .filter(|(_, known)| known.is_file);
        let key = self
            .by_inode
            .get_or_insert_with(|| files.map(|(key, known)| (known.inode, *key)).collect())
            .remove(&entry.inode)?;
        let Answer::Path(from) = self.ask(&Request::Path(key))? else {
            return None;
        };
        let from = from.filter(|from| volumes.iter().any(|volume| volume.has_lost(from)))?;
        let known = self.baseline.known.remove(&key)?;
        self.uncache(key);
        self.baseline.known.insert(entry.key(), known);
        self.change(Change::Rename {
            from,
            to: entry.path.clone(),
        });
        Some(())
    }

    fn uncache(&mut self, key: u64) -> Cached {
        let cached = self.baseline.digests.remove(&key).unwrap_or_default();
        self.baseline.cached_windows -= cached.windows.len();
        cached
    }

    pub(crate) fn open_file(&mut self, entry: &Entry, volumes: &[Volume]) {
        let key = entry.key();
        if self.spool.is_none()
            && entry.size >= RENAMED_BYTES_MIN
            && !self.baseline.known.contains_key(&key)
        {
            self.follow_rename(entry, volumes);
        }
        let is_new = entry.size <= SMALL_BYTES
            || self
                .baseline
                .known
                .get(&key)
                .is_none_or(|known| !known.is_file);
        let before = self.uncache(key);
        self.before = (!is_new).then_some(before);
        self.change(Change::Open {
            path: entry.path.clone(),
            is_new,
        });
    }

    /// Says that these windows of the open file are holes.
    pub(crate) fn send_holes(&mut self, windows: std::ops::Range<u64>) {
        if self.before.is_some() && !windows.is_empty() {
            self.change(Change::Zeros {
                offset: windows.start * WINDOW,
                length: (windows.end - windows.start) * WINDOW,
            });
        }
    }

    /// Sends the blocks of a window that differ.
    pub(crate) fn send_window(&mut self, entry: &Entry, window: u64, data: &[u8], digests: &[u64]) {
        let theirs = match self
            .before
            .as_mut()
            .map(|cached| cached.windows.remove(&window))
        {
            None => Arc::default(),
            Some(Some(cached)) => cached,
            Some(None) => match self.ask(&Request::Digests {
                path: entry.path.clone(),
                window,
            }) {
                Some(Answer::Digests(theirs)) => theirs.into(),
                _ => return self.fail(Error::Protocol),
            },
        };
        let different = Vec::from_iter(
            (0..digests.len())
                .filter(|at| digests[*at] != theirs.get(*at).copied().unwrap_or(HOLE)),
        );
        let is_hole = |at: &usize| digests[*at] == HOLE;
        for run in different.chunk_by(|one, next| one + 1 == *next && is_hole(one) == is_hole(next))
        {
            let (start, length) = (run[0] * BLOCK_BYTES, run.len() * BLOCK_BYTES);
            let offset = window * WINDOW + start as u64;
            self.change(match is_hole(&run[0]) {
                true => Change::Zeros {
                    offset,
                    length: length as u64,
                },
                false => Change::Blocks {
                    offset,
                    data: data[start..data.len().min(start + length)].to_vec(),
                },
            });
        }
    }

    /// Remembers the digests of a window that was just sent, if there is room.
    pub(crate) fn cache(
        &mut self,
        entry: &Entry,
        changed_at: i64,
        window: u64,
        digests: &Arc<[u64]>,
    ) {
        if entry.size > SMALL_BYTES && self.baseline.cached_windows < CACHED_WINDOWS_MAX {
            let cached = self.baseline.digests.entry(entry.key()).or_default();
            (cached.changed_at, cached.size) = (changed_at, entry.size);
            self.baseline.cached_windows +=
                usize::from(cached.windows.insert(window, digests.clone()).is_none());
        }
    }

    pub(crate) fn put(&mut self, entry: &Entry) {
        let known = Known::of(entry, true);
        if !known.is_file {
            self.uncache(entry.key());
        }
        self.baseline.known.insert(entry.key(), known);
        self.change(Change::Put(entry.clone()));
    }

    /// Removes what the pass has not seen, and returns whether there was any. Drops the digests of files that are older than `since`.
    pub(crate) fn end_pass(&mut self, since: i64) -> bool {
        let Baseline {
            known,
            digests,
            cached_windows,
            ..
        } = &mut self.baseline;
        let gone = Vec::from_iter(
            known
                .extract_if(|_, one| !std::mem::take(&mut one.is_seen))
                .map(|(key, _)| key),
        );
        digests.retain(|key, cached| cached.changed_at >= since && known.contains_key(key));
        *cached_windows = digests.values().map(|cached| cached.windows.len()).sum();
        self.by_inode = None;
        gone.iter()
            .for_each(|key| self.tell(&Request::Forget(*key)));
        !gone.is_empty() && self.is_alive()
    }
}
