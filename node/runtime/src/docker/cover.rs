//! Covers a folder whose data is on another machine, so that an edit fails at once. All of this blocks.
//!
//! ```text
//! the live data, read-only    sshfs, while the other machine answers (`node/storage/src/folders/showing.rs`)
//! the old files, read-only    a bind mount of the folder on itself
//! the old files               the agent reads them through a second mount below /run
//! ```
//!
//! The live data is not writable, because locks don't reach the other machine: even a query could damage a database. No file
//! is changed or moved, and a reboot ends all covers.

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::{self, DirBuilder},
    io,
    os::unix::{ffi::OsStrExt, fs::DirBuilderExt},
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use rustix::mount::{
    MountFlags, MountPropagationFlags, UnmountFlags, mount_bind_recursive, mount_change,
    mount_remount, unmount,
};
use shoal_host::mount_table::unescaped;

const FOLDER: &str = "/run/shoal-volumes/covered";
/// The subtype of the mount with the live data.
pub const LIVE: &str = "shoal-folder";
/// The view of the cluster may be so far behind the start of a task.
const NEWS_TIME_MAX: Duration = Duration::from_secs(10);

/// When each folder was last given to a task. Only the holder of this lock changes covers.
static GIVEN_AT: Mutex<BTreeMap<PathBuf, Instant>> = Mutex::new(BTreeMap::new());

fn lock() -> MutexGuard<'static, BTreeMap<PathBuf, Instant>> {
    GIVEN_AT.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A line of `/proc/self/mountinfo`.
struct Mount {
    id: Vec<u8>,
    /// The device, and the path on it.
    source: Vec<Vec<u8>>,
    point: PathBuf,
    is_live: bool,
}

/// The oldest comes first.
fn mounts() -> io::Result<Vec<Mount>> {
    let (table, live) = (fs::read("/proc/self/mountinfo")?, format!("fuse.{LIVE}"));
    let lines = table.split(|byte| *byte == b'\n').filter_map(|line| {
        let fields = Vec::from_iter(line.split(|byte| *byte == b' '));
        let [id, _, device, root, point, rest @ ..] = &fields[..] else {
            return None;
        };
        Some(Mount {
            id: id.to_vec(),
            source: vec![device.to_vec(), root.to_vec()],
            point: unescaped(point),
            is_live: rest.contains(&live.as_bytes()),
        })
    });
    Ok(lines.collect())
}

/// The second mount of a folder's old files.
fn underside(folder: &Path) -> PathBuf {
    let hash = blake3::hash(folder.as_os_str().as_bytes()).to_hex();
    Path::new(FOLDER).join(&hash[..32])
}

/// The file with the id of the cover's mount, a blank, and the folder's path.
fn note(folder: &Path) -> PathBuf {
    underside(folder).with_extension("note")
}

fn read_note(note: &Path) -> Option<(Vec<u8>, PathBuf)> {
    let text = fs::read(note).ok()?;
    let (id, path) = text.split_at(text.iter().position(|byte| *byte == b' ')?);
    Some((id.to_vec(), OsStr::from_bytes(&path[1..]).into()))
}

/// Where a folder's cover is. It goes along if the folder around it is renamed. `None`: a user has unmounted it.
fn point_of(folder: &Path, mounts: &[Mount]) -> Option<PathBuf> {
    let ((id, _), underside) = (read_note(&note(folder))?, underside(folder));
    let below = mounts.iter().find(|one| one.point == underside)?;
    // The kernel gives the ids of earlier mounts to new ones.
    let cover = mounts
        .iter()
        .find(|one| one.id == id && one.source == below.source)?;
    Some(cover.point.clone())
}

/// Whether a folder was covered. `folder`: its path without links, as in all of this module.
#[must_use]
pub fn has(folder: &Path) -> bool {
    note(folder).exists()
}

/// Where this machine's own files of a folder are.
#[must_use]
pub fn below(folder: PathBuf) -> PathBuf {
    if has(&folder) {
        underside(&folder)
    } else {
        folder
    }
}

/// The folders that were covered.
#[must_use]
pub fn all() -> Vec<PathBuf> {
    let files = fs::read_dir(FOLDER).into_iter().flatten().flatten();
    let notes = files
        .map(|file| file.path())
        .filter(|path| path.extension().is_some());
    notes.filter_map(|note| Some(read_note(&note)?.1)).collect()
}

/// Covers a folder or a single file, unless it is covered. Returns false if a task may just have got it. `has_left`: that is
/// known not to be so.
///
/// # Errors
/// If it can't be mounted. It then has no cover.
pub fn put(folder: &Path, has_left: bool) -> io::Result<bool> {
    let given_at = lock();
    if has(folder) && point_of(folder, &mounts()?).is_some() {
        return Ok(true);
    }
    take_off(folder)?;
    if !has_left && (given_at.get(folder)).is_some_and(|at| at.elapsed() < NEWS_TIME_MAX) {
        return Ok(false);
    }
    mount(folder).inspect_err(|_| drop(take_off(folder)))?;
    Ok(true)
}

fn mount(folder: &Path) -> io::Result<()> {
    let underside = underside(folder);
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(FOLDER)?;
    match folder.metadata()?.is_dir() {
        true => fs::create_dir(&underside)?,
        false => fs::write(&underside, "")?,
    }
    mount_bind_recursive(folder, &underside)?;
    // Otherwise the cover would appear here, too.
    mount_change(
        &underside,
        MountPropagationFlags::PRIVATE | MountPropagationFlags::REC,
    )?;
    for inner in mounts()?
        .iter()
        .filter(|one| one.point.starts_with(&underside))
    {
        let flags = MountFlags::BIND | MountFlags::RDONLY | MountFlags::NOSUID | MountFlags::NODEV;
        mount_remount(&inner.point, flags, "")?;
    }
    mount_bind_recursive(&underside, folder)?;
    let cover = mounts()?.into_iter().rfind(|one| one.point == folder);
    let id = cover.map(|one| one.id).unwrap_or_default();
    fs::write(
        note(folder),
        [&id, &b" "[..], folder.as_os_str().as_bytes()].concat(),
    )
    .inspect_err(|_| unmount(folder, UnmountFlags::DETACH).unwrap_or_default())
}

/// Whether a folder's cover has the mount with the live data.
#[must_use]
pub fn is_live(folder: &Path) -> bool {
    let all = mounts().unwrap_or_default();
    point_of(folder, &all)
        .is_some_and(|point| all.iter().any(|one| one.is_live && one.point == point))
}

/// Removes that mount. Its sshfs must have been killed, because it would unmount whatever is there when it ends.
pub fn end_live(folder: &Path) {
    let _alone = lock();
    let all = mounts().unwrap_or_default();
    if let Some(point) = point_of(folder, &all) {
        for _ in all.iter().filter(|one| one.is_live && one.point == point) {
            // If this fails, reads fail until the next call.
            let _ = unmount(&point, UnmountFlags::DETACH);
        }
    }
}

/// Removes a folder's cover, if it has one.
///
/// # Errors
/// If it can't be unmounted.
pub fn remove(folder: &Path) -> io::Result<()> {
    let mut given_at = lock();
    given_at.retain(|_, at| at.elapsed() < NEWS_TIME_MAX);
    given_at.insert(folder.to_owned(), Instant::now());
    take_off(folder)
}

fn take_off(folder: &Path) -> io::Result<()> {
    let underside = underside(folder);
    if underside.symlink_metadata().is_err() {
        return Ok(());
    }
    while let Some(point) = point_of(folder, &mounts()?) {
        unmount(&point, UnmountFlags::DETACH)?;
    }
    // These fail after an interrupted attempt. If the mount stays, so does its folder.
    let _ = fs::remove_file(note(folder));
    let _ = unmount(&underside, UnmountFlags::DETACH);
    fs::remove_dir(&underside).or_else(|_| fs::remove_file(&underside))
}
