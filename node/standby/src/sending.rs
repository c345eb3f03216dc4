//! The home's part of a round: passes through the volumes, each of which reads the changed files once for all keepers.

use std::{
    collections::{HashMap, HashSet},
    fs::File,
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use crate::{
    Aliases, Error, Link, Volume,
    blocks::{self, WINDOW},
    entry::{Entry, Kind, UNCERTAIN, key_of, mix, split},
    exclusions::TAG,
    walk::Found,
};

/// File systems round times by up to so many seconds. So a file that has just changed may do so again unnoticed.
const ROUNDING: u64 = 2;
/// A file that has changed in the last so many seconds will probably do so again before the pause.
const BUSY_FOR: u64 = 10;
/// A file that has not changed for so many seconds has no dirty pages, and needs no digests in memory.
const SETTLED_AFTER: i64 = 3_600;

/// The circumstances of a pass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Pass {
    /// The app runs. Busy files may be left to a later pass.
    Ahead,
    /// The app is paused, so only reading happens. Many changes wait in this folder. Only the commit may follow.
    Paused(PathBuf),
    /// Like [`Self::Whole`], but the next pass compares these files again. For a snapshot or an old copy, whose times prove nothing about the app's files.
    Uncertain,
    /// Nothing is left out, and nobody waits.
    Whole,
}

/// What a pass has found.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Outcome {
    /// If not, the keepers have the files exactly as they were when the pass began, even if the app runs.
    pub has_changes: bool,
    /// Stays the same until a file changes. `None`: a change might not show.
    pub fingerprint: Option<u64>,
    /// The number of files and folders.
    pub entries: u64,
    /// The room that the volumes take.
    pub bytes: u64,
    /// The room that the changed files take.
    pub bytes_changed: u64,
    /// How much of the volumes was read.
    pub bytes_read: u64,
    /// Whether they are on several file systems or subvolumes.
    pub spans_devices: bool,
}

/// Sends volumes to their standbys.
pub struct Sender {
    /// What is read.
    pub volumes: Vec<Volume>,
    /// The keepers.
    pub links: Vec<Link>,
    /// Set if the volumes have been a standby themselves.
    pub aliases: Aliases,
    /// Tells the time since 1970, as the file systems have it.
    pub clock: fn() -> Duration,
}

struct Passing<'a> {
    pass: &'a Pass,
    volumes: &'a [Volume],
    links: &'a mut [Link],
    aliases: &'a Aliases,
    clock: fn() -> Duration,
    goes_on: &'a dyn Fn(u64) -> bool,
    outcome: Outcome,
    /// The first name of each file that has several.
    first_names: HashMap<(u64, u64), (Entry, Fate)>,
    /// The keys of the folders that vanished when they were read. Another one may be in their place by now.
    lost_folders: HashSet<u64>,
    buffer: Vec<u8>,
    device: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Same,
    Sent,
    Postponed,
    Gone,
}

impl Sender {
    /// Sends what differs. `goes_on` gets the bytes that were read so far, and can end the pass.
    ///
    /// # Errors
    /// If the volumes can't be read, or all their files are left out. The links must then be dropped. Those that fail by themselves tell so when they are closed.
    pub fn pass(&mut self, pass: &Pass, goes_on: &dyn Fn(u64) -> bool) -> Result<Outcome, Error> {
        if let Pass::Paused(folder) = pass {
            self.links
                .iter_mut()
                .for_each(|link| link.begin_spool(folder));
        }
        let mut passing = Passing {
            pass,
            volumes: &self.volumes,
            links: &mut self.links,
            aliases: &self.aliases,
            clock: self.clock,
            goes_on,
            outcome: Outcome {
                fingerprint: Some(0),
                ..Outcome::default()
            },
            first_names: HashMap::new(),
            lost_folders: HashSet::new(),
            buffer: Vec::new(),
            device: None,
        };
        let (mut has_files, mut lacks_some) = (false, false);
        for volume in &self.volumes {
            let visit = &mut |found: Found<'_>| {
                has_files |= found.entry.kind != Kind::Folder && split(&found.entry.path).1 != TAG;
                passing.visit(found)
            };
            volume.walk_around(visit, &mut |_| lacks_some = true)?;
        }
        if lacks_some && !has_files {
            return Err(Error::AllLeftOut);
        }
        for whole in self.volumes.iter().filter_map(Volume::spared) {
            whole.walk(&mut |found| {
                let (key, inode) = (found.entry.key(), found.entry.inode);
                (passing.links.iter_mut()).for_each(|link| link.keep(key, inode));
                passing.check()
            })?;
        }
        let (mut outcome, since) = (passing.outcome, passing.now() - SETTLED_AFTER);
        for link in &mut self.links {
            outcome.has_changes |= link.end_pass(since);
        }
        Ok(outcome)
    }
}

impl Passing<'_> {
    fn now(&self) -> i64 {
        (self.clock)().as_secs() as i64
    }

    fn check(&self) -> Result<(), Error> {
        (self.goes_on)(self.outcome.bytes_read)
            .then_some(())
            .ok_or(Error::Stopped)
    }

    fn visit(&mut self, mut found: Found<'_>) -> Result<(), Error> {
        self.check()?;
        let (key, own_version) = (found.entry.key(), found.entry.version);
        found.entry.version = match self.now().abs_diff(found.changed_at) <= ROUNDING {
            true => UNCERTAIN,
            false => self.aliases.resolve(own_version),
        };
        let first = found
            .shared
            .and_then(|inode| self.first_names.get(&inode))
            .cloned();
        let fate = match first {
            _ if self
                .lost_folders
                .contains(&key_of(split(&found.entry.path).0)) =>
            {
                Fate::Gone
            }
            Some((first, fate)) => self.send_further_name(&found.entry.path, first, fate),
            None => self.send(&mut found, own_version)?,
        };
        let is_certain =
            matches!(fate, Fate::Same | Fate::Sent) && found.entry.version != UNCERTAIN;
        let outcome = &mut self.outcome;
        outcome.fingerprint = outcome
            .fingerprint
            .filter(|_| is_certain)
            .map(|sum| sum.wrapping_add(mix(key, [own_version])));
        outcome.has_changes |= fate != Fate::Same;
        outcome.bytes += found.bytes;
        outcome.bytes_changed += if fate == Fate::Same { 0 } else { found.bytes };
        outcome.entries += 1;
        outcome.spans_devices |= found
            .device
            .is_some_and(|own| *self.device.get_or_insert(own) != own);
        if fate == Fate::Gone {
            self.lost_folders.insert(key);
            return Ok(());
        }
        self.links
            .iter_mut()
            .for_each(|link| link.keep(key, found.entry.inode));
        if let Some(inode) = found.shared {
            self.first_names.entry(inode).or_insert((found.entry, fate));
        }
        Ok(())
    }

    /// `fate`: that of the first name, whose file the keeper may have made anew.
    fn send_further_name(&mut self, path: &[u8], first: Entry, fate: Fate) -> Fate {
        let version = if first.version == UNCERTAIN {
            UNCERTAIN
        } else {
            mix(first.key(), [first.version])
        };
        let (entry, mut own) = (
            Entry {
                path: path.to_vec(),
                kind: Kind::HardLink(first.path),
                version,
                attributes: Vec::new(),
                ..first
            },
            fate,
        );
        for link in self.links.iter_mut().filter(|_| fate != Fate::Postponed) {
            if fate == Fate::Sent || link.lacks(entry.key(), version) {
                link.put(&entry);
                own = Fate::Sent;
            }
        }
        own
    }

    fn send(&mut self, found: &mut Found<'_>, own_version: u64) -> Result<Fate, Error> {
        let (key, is_file) = (found.entry.key(), found.entry.kind == Kind::File);
        let lacking = Vec::from_iter(
            (0..self.links.len()).filter(|at| self.links[*at].lacks(key, found.entry.version)),
        );
        if lacking.is_empty() {
            return Ok(Fate::Same);
        }
        let is_busy = is_file && self.now().abs_diff(found.changed_at) <= BUSY_FOR;
        if *self.pass == Pass::Ahead
            && is_busy
            && lacking
                .iter()
                .all(|at| self.links[*at].is_prepared_for(&found.entry))
        {
            return Ok(Fate::Postponed);
        }
        if !found.complete()? {
            return Ok(Fate::Gone);
        }
        if matches!(self.pass, Pass::Paused(_) | Pass::Uncertain) {
            found.entry.version = UNCERTAIN;
        }
        if is_file {
            let Some(file) = found.open()? else {
                return Ok(Fate::Gone);
            };
            let opened = Entry::of(Vec::new(), &file.metadata()?, found.has_lasting_inode);
            if opened.version != own_version || !self.shows_next_change(&file, found) {
                (found.entry.version, found.entry.size) = (UNCERTAIN, opened.size);
            }
            self.send_contents(&file, found, &lacking)?;
        }
        lacking
            .iter()
            .for_each(|at| self.links[*at].put(&found.entry));
        Ok(Fate::Sent)
    }

    /// A write through a memory map changes a file's times only if its page is clean. So the file is flushed.
    fn shows_next_change(&self, file: &File, found: &Found<'_>) -> bool {
        if found.entry.version == UNCERTAIN {
            return false;
        }
        if found.entry.size > 0 && found.changed_at > self.now() - SETTLED_AFTER {
            // Reads still find what a full or failed disk has not taken.
            let _ = file.sync_data();
        }
        true
    }

    fn send_contents(
        &mut self,
        file: &File,
        found: &Found<'_>,
        lacking: &[usize],
    ) -> Result<(), Error> {
        let (entry, is_recent, mut next) = (
            &found.entry,
            found.changed_at > self.now() - SETTLED_AFTER,
            0,
        );
        lacking
            .iter()
            .for_each(|at| self.links[*at].open_file(entry, self.volumes));
        while let Some(window) = blocks::next_window(file, entry.size, next)
            && lacking.iter().any(|at| self.links[*at].is_alive())
        {
            self.check()?;
            let data = blocks::read(file, entry.size, window, &mut self.buffer)?;
            let digests = Arc::from(blocks::digests(data));
            for at in lacking {
                let link = &mut self.links[*at];
                link.send_holes(next..window);
                link.send_window(entry, window, data, &digests);
                if is_recent {
                    link.cache(entry, found.changed_at, window, &digests);
                }
            }
            self.outcome.bytes_read += data.len() as u64;
            next = window + 1;
        }
        lacking
            .iter()
            .for_each(|at| self.links[*at].send_holes(next..entry.size.div_ceil(WINDOW)));
        Ok(())
    }
}
