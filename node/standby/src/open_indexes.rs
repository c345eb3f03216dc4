//! Keeps the database of an index open from one round to the next. Opening and closing it flushes five times, which writes more
//! than a small round does. After a crash, the database checks itself.

use std::{
    collections::BTreeMap,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
};

use redb::Database;

/// A process can open each database only once.
static OPEN: Mutex<BTreeMap<PathBuf, Open>> = Mutex::new(BTreeMap::new());

struct Open {
    database: Database,
    version: Option<FileVersion>,
    /// Whether [`close_idle_indexes`] has seen it.
    is_idle: bool,
}

type FileVersion = (u64, u64, i64, i64);

fn open() -> MutexGuard<'static, BTreeMap<PathBuf, Open>> {
    OPEN.lock().unwrap_or_else(PoisonError::into_inner)
}

fn version_of(path: &Path) -> Option<FileVersion> {
    let found = path.metadata().ok()?;
    Some((found.ino(), found.len(), found.ctime(), found.ctime_nsec()))
}

/// It must have no transaction.
pub(crate) fn keep(path: &Path, database: Database) {
    let one = Open {
        database,
        version: version_of(path),
        is_idle: false,
    };
    let replaced = open().insert(path.to_owned(), one);
    drop(replaced);
}

/// `None`: it is not open, or somebody has changed its file.
pub(crate) fn take(path: &Path) -> Option<Database> {
    let one = open().remove(path)?;
    (one.version == version_of(path)).then_some(one.database)
}

/// Closes those that no round has used since the last call. This frees their memory, and lets their disk be unmounted.
pub fn close_idle_indexes() {
    // Nobody may open a database while it is being closed.
    open().retain(|_, one| !std::mem::replace(&mut one.is_idle, true));
}
