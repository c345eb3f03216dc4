//! Finds the shares that this machine has mounted, and looks at them without hanging with their server.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError, mpsc},
    thread,
    time::{Duration, Instant},
};

use crate::mount_table::unescaped;

/// The file systems whose source names a server and a path on it.
const KINDS: [&str; 7] = [
    "ceph",
    "cifs",
    "fuse.glusterfs",
    "fuse.sshfs",
    "nfs",
    "nfs4",
    "smb3",
];
const WAIT_STEP: Duration = Duration::from_millis(50);

/// The mount points for which a thread is waiting.
static VISITED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// What a path is on.
#[derive(Debug, PartialEq, Eq)]
pub enum Mounted {
    /// A server's folder.
    Share {
        /// The server and its path.
        source: String,
        /// The mount point.
        point: PathBuf,
    },
    /// Something that is mounted when it is first used.
    Automount,
    /// Anything else.
    Other,
}

impl Mounted {
    /// Reads only the kernel's table, so the path must contain no link.
    #[must_use]
    pub fn around(path: &Path) -> Self {
        Self::parse(&fs::read("/proc/self/mountinfo").unwrap_or_default(), path)
    }

    /// Whether it is this share.
    #[must_use]
    pub fn is(&self, wanted: &str, at: &Path) -> bool {
        matches!(self, Self::Share { source, point } if source == wanted && point == at)
    }

    fn parse(table: &[u8], path: &Path) -> Self {
        let mounts = table.split(|byte| *byte == b'\n').filter_map(|line| {
            let fields = Vec::from_iter(line.split(|byte| *byte == b' '));
            let [_, _, _, root, point, rest @ ..] = &fields[..] else {
                return None;
            };
            let [_, kind, source, ..] = &rest[rest.iter().position(|one| *one == b"-")?..] else {
                return None;
            };
            let point = unescaped(point);
            (path.starts_with(&point)).then_some((point, *kind, *source, *root))
        });
        // Of several at one point, the last one covers the others.
        match mounts.max_by_key(|(point, ..)| point.as_os_str().len()) {
            Some((_, b"autofs", ..)) => Self::Automount,
            Some((point, kind, source, root)) if KINDS.map(str::as_bytes).contains(&kind) => {
                let [source, root] = [source, root].map(|one| {
                    let text = unescaped(one).to_string_lossy().into_owned();
                    text.strip_suffix('/').unwrap_or(&text).to_owned()
                });
                let source = source + &root;
                Self::Share { source, point }
            }
            _ => Self::Other,
        }
    }
}

/// Reads a share on a thread of its own, which also mounts an automount. This blocks for at most `limit`. A server that hangs
/// holds up only one thread for each mount point.
///
/// # Errors
/// Those of `read`, or [`io::ErrorKind::TimedOut`].
pub fn visit<T: Send + 'static>(
    point: &Path,
    limit: Duration,
    read: impl FnOnce(fs::ReadDir) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let visited = || VISITED.lock().unwrap_or_else(PoisonError::into_inner);
    let (end, (reply, result)) = (Instant::now() + limit, mpsc::channel());
    while !visited().insert(point.to_owned()) {
        if Instant::now() >= end {
            return Err(io::ErrorKind::TimedOut.into());
        }
        thread::sleep(WAIT_STEP);
    }
    let own = point.to_owned();
    let started = thread::Builder::new().spawn(move || {
        let found = fs::read_dir(&own).and_then(read);
        visited().remove(&own);
        drop(reply.send(found));
    });
    if let Err(error) = started {
        visited().remove(point);
        return Err(error);
    }
    let found = result.recv_timeout(end.saturating_duration_since(Instant::now()));
    found.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    const TABLE: &[u8] = b"1 0 8:1 / / rw - ext4 /dev/sda1 rw
2 1 0:40 / /mnt/idle rw shared:5 - autofs systemd-1 rw
3 1 0:41 / /mnt/nas rw shared:6 - autofs systemd-1 rw
4 3 0:42 / /mnt/nas rw shared:7 master:2 - nfs4 nas:/export/ rw,addr=10.0.0.2
5 4 8:2 / /mnt/nas/usb rw - ext4 /dev/sdb1 rw
6 1 0:43 /films /srv/my\\040films rw - cifs //nas/all\\040media rw
7 1 0:44 / /mnt/pool rw - fuse.mergerfs a:b rw";

    #[test]
    fn a_share_is_named_by_its_server_and_its_path_there() {
        let share = |source: &str, point: &str| Mounted::Share {
            source: source.to_owned(),
            point: point.into(),
        };
        for (path, expected) in [
            ("/mnt/nas/a/b", share("nas:/export", "/mnt/nas")),
            (
                "/srv/my films",
                share("//nas/all media/films", "/srv/my films"),
            ),
            ("/mnt/idle/a", Mounted::Automount),
            ("/mnt/nas/usb", Mounted::Other),
            ("/mnt/nasty", Mounted::Other),
            ("/mnt/pool", Mounted::Other),
        ] {
            assert_eq!(Mounted::parse(TABLE, path.as_ref()), expected, "{path}");
        }
    }

    #[test]
    fn a_damaged_table_names_no_point_beside_the_path() {
        let mut rng = StdRng::seed_from_u64(1);
        for _ in 0..2_000 {
            let mut table = TABLE.to_vec();
            for _ in 0..8 {
                table[rng.random_range(0..TABLE.len())] = b" \n\\-/\xff"[rng.random_range(0..6)];
            }
            if let Mounted::Share { point, .. } = Mounted::parse(&table, "/mnt/nas/a".as_ref()) {
                assert!(Path::new("/mnt/nas/a").starts_with(point));
            }
        }
    }

    #[test]
    fn a_share_that_hangs_holds_up_one_thread() {
        let (point, (wake, asleep)) = (tempfile::tempdir().unwrap(), mpsc::channel::<()>());
        let hanging = visit(point.path(), WAIT_STEP, move |_| Ok(asleep.recv()));
        assert_eq!(hanging.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert!(visit(point.path(), WAIT_STEP, |_| Ok(())).is_err());
        drop(wake);
        assert!(visit(point.path(), Duration::from_secs(60), |_| Ok(())).is_ok());
    }
}
