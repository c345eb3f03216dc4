//! Keeps an agent whose data directory is on a missing disk from founding a new cluster in the empty mount point.
//!
//! A link outside of the data directory names the disk's mount point.

use std::{
    fs, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    time::Duration,
};

use shoal_host::{last_words, mount_table::MountTable, systemd::Systemd};
use shoal_storage::store::is_in_cluster;

const NOTES: &str = "/var/lib/shoal-disks";
const PACE: Duration = Duration::from_secs(1);

/// Machines that boot over a network may share the folder.
fn note_of(data_dir: &Path) -> io::Result<PathBuf> {
    let path = std::path::absolute(data_dir)?
        .to_string_lossy()
        .replace('/', "-");
    Ok(Path::new(NOTES).join(super::facts::hostname(None) + &path))
}

/// Notes the disk of a data directory that exists.
pub(crate) fn remember(data_dir: &Path) -> io::Result<()> {
    let (note, mounts) = (note_of(data_dir)?, MountTable::read()?);
    let disk = mounts
        .around(&data_dir.canonicalize()?)
        .map(|(point, _)| point);
    let disk = disk.filter(|point| !note.starts_with(point) && *point != std::env::temp_dir());
    let noted = fs::read_link(&note).ok();
    if noted.as_deref() == disk {
        return Ok(());
    }
    noted.map_or(Ok(()), |_| fs::remove_file(&note))?;
    fs::create_dir_all(NOTES)?;
    disk.map_or(Ok(()), |point| symlink(point, &note))?;
    fs::File::open(NOTES)?.sync_all()
}

/// Says which disk is missing, if one is. A data directory that a user has moved to another disk lacks none.
fn missing(data_dir: &Path) -> Option<String> {
    let note = note_of(data_dir)
        .ok()
        .filter(|_| !is_in_cluster(data_dir))?;
    let point = fs::read_link(&note).ok()?;
    (!MountTable::read().ok()?.has(&point)).then(|| format!(
        "the disk at {} has this node's state, but is not mounted. Mount it, and the agent goes on. To start as a new machine instead, delete {}",
        point.display(), note.display()))
}

/// Waits until the disk is mounted. Meanwhile, the command line finds the reason beside the `socket`.
pub(crate) async fn wait(data_dir: &Path, socket: &Path, systemd: &Systemd) {
    let Some(why) = missing(data_dir) else {
        return;
    };
    tracing::error!("{why}");
    // If this fails, the reason is only in the log.
    let _ = socket.parent().map(fs::create_dir_all);
    last_words::write(socket, &why);
    systemd.ready();
    systemd.status(why);
    while missing(data_dir).is_some() {
        systemd.alive();
        tokio::time::sleep(PACE).await;
    }
}

/// Follows the setting `SHOAL_STORAGE_DIR`. If that fails, the apps must run all the same.
pub(crate) async fn move_copies(data_dir: &Path, systemd: &Systemd) {
    let Some(storage) = std::env::var_os("SHOAL_STORAGE_DIR")
        .filter(|path| !path.is_empty())
        .map(PathBuf::from)
    else {
        return;
    };
    let (data_dir, folder) = (data_dir.to_owned(), storage.display().to_string());
    let mut moving =
        tokio::task::spawn_blocking(move || shoal_storage::keep_copies_in(&data_dir, &storage));
    let moved = loop {
        if let Ok(moved) = tokio::time::timeout(PACE, &mut moving).await {
            break moved;
        }
        systemd.ready();
        systemd.status(format!("moving standbys, history and replicas to {folder}"));
        systemd.alive();
    };
    if let Err(error) = moved.map_err(io::Error::from).flatten() {
        tracing::error!(%folder, %error, "can't use SHOAL_STORAGE_DIR: what has not moved stays where it is");
    }
}
