//! Compares restic's list of a snapshot with the present files, without reading any. All of this blocks.

use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    fs::Metadata,
    io::{self, BufRead},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::SystemTime,
};

use serde::Deserialize;

use crate::files;

/// A file that has changed so many seconds before a snapshot's time may have changed after its pause, too.
const MARGIN: i64 = 60;
/// restic compares each file with each pattern.
const PATHS_MAX: usize = 4_000;

/// A line of `restic ls --json`. The first one describes the snapshot.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Node {
    time: String,
    path: String,
    r#type: String,
    size: u64,
    /// As Go has it.
    mode: u32,
    uid: u32,
    gid: u32,
    mtime: String,
}

#[derive(Debug, Default)]
pub(super) struct Differences {
    /// The paths in the snapshot that have to be restored, with all that is in them.
    pub(super) changed: BTreeSet<PathBuf>,
    pub(super) changed_bytes: u64,
    pub(super) unchanged_bytes: u64,
    /// What this machine has, and the snapshot lacks.
    pub(super) surplus: Vec<PathBuf>,
    /// The folders of this machine that have had other times.
    pub(super) times: Vec<(PathBuf, SystemTime)>,
    /// Whether this machine has files that copies leave out, which a whole restore would replace.
    pub(super) has_left_out: bool,
}

impl Node {
    fn has_owner_and_mode_of(&self, found: &Metadata) -> bool {
        let special = [(23, 0o4_000), (22, 0o2_000), (20, 0o1_000)]
            .map(|(bit, unix)| (self.mode >> bit & 1) * unix);
        (
            self.uid,
            self.gid,
            (self.mode & 0o777) + special.iter().sum::<u32>(),
        ) == (found.uid(), found.gid(), found.mode() & 0o7_777)
    }
}

fn key(path: &Path) -> [u8; 32] {
    blake3::hash(path.as_os_str().as_encoded_bytes()).into()
}

impl Differences {
    /// `None`: only a whole restore would be exact, or so much differs that it is no slower. `left_out`: the paths that stay as they are.
    pub(super) fn of(
        list: impl BufRead,
        volumes: &BTreeMap<String, PathBuf>,
        left_out: &BTreeSet<PathBuf>,
    ) -> Option<Self> {
        let stays = |own: &Path| own.ancestors().any(|above| left_out.contains(above));
        let mut nodes = list
            .lines()
            .map(|line| serde_json::from_str::<Node>(&line.ok()?).ok());
        let since = nodes
            .next()??
            .time
            .parse::<jiff::Timestamp>()
            .ok()?
            .as_second()
            - MARGIN;
        let (mut all, mut listed) = (Self::default(), HashSet::new());
        all.has_left_out = !left_out.is_empty();
        for node in nodes {
            // restic changes names and targets that are not UTF-8.
            let node = node.filter(|node| {
                !node.path.contains(char::REPLACEMENT_CHARACTER)
                    && node.path.strip_prefix('/') != Some(crate::snapshots::raw_links::LIST)
            })?;
            let path = node
                .path
                .strip_prefix('/')
                .filter(|path| path.split('/').all(|name| name != ".."))?;
            let (volume, inside) = path.split_once('/').unwrap_or((path, ""));
            if let Some(top) = volumes.get(volume).filter(|top| !stays(&top.join(inside))) {
                listed.insert(key(&top.join(inside)));
                all.compare(&node, Path::new(path), top.join(inside), since)?;
            }
        }
        for (name, top) in volumes {
            listed.contains(&key(&top.join(""))).then_some(())?;
            let walked = files::walk(top, |inside, found, is_in_surplus| {
                let own = top.join(inside);
                let next_left_out = left_out.range(own.clone()..).next();
                if stays(&own)
                    || next_left_out.is_some_and(|below| {
                        below.starts_with(&own) && !listed.contains(&key(&own))
                    })
                {
                    return Ok(false);
                }
                let is_surplus = !listed.contains(&key(&top.join(inside)));
                // Rewriting it would change its other names, too.
                if !is_surplus
                    && !found.is_dir()
                    && found.nlink() > 1
                    && all.covers(&Path::new(name).join(inside))
                {
                    return Err(io::ErrorKind::Unsupported.into());
                }
                all.surplus
                    .extend((is_surplus && !is_in_surplus).then(|| top.join(inside)));
                Ok(is_surplus)
            });
            walked.ok()?;
        }
        Some(all)
    }

    fn covers(&self, path: &Path) -> bool {
        path.ancestors().any(|above| self.changed.contains(above))
    }

    /// Folders come before their contents. So `own` leads through no link.
    fn compare(&mut self, node: &Node, path: &Path, own: PathBuf, since: i64) -> Option<()> {
        if self.covers(path) {
            self.changed_bytes += node.size;
            return Some(());
        }
        let time = SystemTime::UNIX_EPOCH
            + std::time::Duration::from_nanos(
                node.mtime
                    .parse::<jiff::Timestamp>()
                    .ok()?
                    .as_nanosecond()
                    .try_into()
                    .ok()?,
            );
        match own.symlink_metadata().ok().filter(|found| {
            node.has_owner_and_mode_of(found) && found.is_dir() == (node.r#type == "dir")
        }) {
            Some(found) if found.is_dir() => self
                .times
                .extend((found.modified().ok()? != time).then_some((own, time))),
            Some(found)
                if found.ctime() < since
                    && found.modified().ok()? == time
                    && (!found.is_file() || found.len() == node.size) =>
            {
                self.unchanged_bytes += node.size
            }
            _ => {
                self.changed.insert(path.to_owned());
                self.changed_bytes += node.size;
            }
        }
        (self.changed.len() <= PATHS_MAX).then_some(())
    }
}
