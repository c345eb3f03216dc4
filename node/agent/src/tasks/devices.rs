//! Finds out which of the devices that services ask for are plugged into this machine, and which of their shares it has mounted.
//!
//! The paths are kept in a file. So an agent that starts again knows its devices at once, and their tasks stay here.

use std::{
    collections::{BTreeMap, BTreeSet},
    os::unix::fs::{FileTypeExt, MetadataExt},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use shoal_api::NodeState;
use shoal_host::{
    replace::replace,
    shares::{self, Mounted},
};
use shoal_scheduler::{spec::Share, view::ClusterView};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};

/// How often the devices are checked, if services ask for any.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How often an automount is tried. systemd gives up one that fails too often.
const MOUNT_EVERY: Duration = Duration::from_secs(60);

/// For each path, whether the machine has that device.
pub(crate) type Presence = BTreeMap<String, bool>;

/// The devices that services ask for.
pub(crate) struct Devices {
    file: PathBuf,
    /// For each path, what identified its device at the last check.
    seen: BTreeMap<String, Option<(u64, u64)>>,
    presence: watch::Sender<Presence>,
    /// When the automount of each share was last tried.
    tried_at: BTreeMap<String, Instant>,
}

impl Devices {
    /// Checks the devices that services asked for when the agent last ran.
    pub(crate) fn load(data_dir: &Path) -> (Self, watch::Receiver<Presence>) {
        let file = data_dir.join("devices");
        let paths = std::fs::read_to_string(&file).unwrap_or_default();
        let mut devices = Self {
            file,
            seen: BTreeMap::new(),
            presence: watch::Sender::default(),
            tried_at: BTreeMap::new(),
        };
        devices.look(paths.lines().map(str::to_owned).collect());
        let presence = devices.presence.subscribe();
        (devices, presence)
    }

    /// Follows the services and their devices.
    pub(crate) async fn watch(
        mut self,
        mut view: watch::Receiver<Arc<ClusterView>>,
        mut state: watch::Receiver<NodeState>,
    ) {
        let _ = state.wait_for(NodeState::is_known).await;
        let mut due = Instant::now();
        loop {
            let now = view.borrow_and_update().clone();
            let paths = now
                .services
                .values()
                .flat_map(|service| service.spec.needed_equipment());
            let paths: BTreeSet<String> = paths.map(str::to_owned).collect();
            let are_new = !paths.iter().eq(self.seen.keys());
            if are_new {
                let (file, text): (_, String) = (
                    self.file.clone(),
                    paths.iter().map(|path| format!("{path}\n")).collect(),
                );
                if let Ok(Err(error)) =
                    tokio::task::spawn_blocking(move || replace(&file, text.as_bytes())).await
                {
                    tracing::warn!(%error, "can't store the list of devices: their tasks may move when the agent restarts");
                }
            }
            if are_new || due <= Instant::now() {
                self.look(paths);
                due = Instant::now() + LOOK_EVERY;
            }
            tokio::select! {
                changed = view.changed() => if changed.is_err() { return },
                () = sleep_until(due), if !self.seen.is_empty() => {}
            }
        }
    }

    fn look(&mut self, paths: BTreeSet<String>) {
        let (before, mut presence) = (std::mem::take(&mut self.seen), Presence::new());
        self.tried_at.retain(|share, _| paths.contains(share));
        for path in paths {
            if let Some(share) = Share::parse(&path) {
                presence.insert(path.clone(), self.has_share(&path, share));
                self.seen.insert(path, None);
                continue;
            }
            let (was, is) = (before.get(&path).copied(), identity(&path));
            // A device that was unplugged and plugged in between two checks counts as missing once. So its task restarts.
            let is_replaced = was.flatten().is_some_and(|was| Some(was) != is);
            match (is_replaced, was, is) {
                (true, ..) => {
                    tracing::warn!(device = %path, "a device that a service needs was unplugged")
                }
                (_, Some(None), Some(_)) => {
                    tracing::info!(device = %path, "a device that a service needs was plugged in")
                }
                _ => {}
            }
            presence.insert(path.clone(), is.is_some() && !is_replaced);
            self.seen.insert(path, is);
        }
        self.presence
            .send_if_modified(|told| std::mem::replace(told, presence) != *told);
    }

    /// This never waits for the server.
    fn has_share(&mut self, name: &str, share: Share<'_>) -> bool {
        let (point, had) = (
            Path::new(share.point),
            self.presence.borrow().get(name).copied(),
        );
        let has = match Mounted::around(point) {
            // It is unmounted whenever it is idle. The start of a task mounts and checks it.
            Mounted::Automount if had == Some(true) => true,
            Mounted::Automount => {
                let tried_at = self.tried_at.get(name);
                if tried_at.is_none_or(|at| at.elapsed() >= MOUNT_EVERY) {
                    self.tried_at.insert(name.to_owned(), Instant::now());
                    // The next look finds the result.
                    let _ = shares::visit(point, Duration::ZERO, |_| Ok(()));
                }
                false
            }
            mounted => mounted.is(share.source, point),
        };
        if had.is_some_and(|had| had != has) {
            tracing::info!(%share, is_mounted = has, "a share that a service needs has come or gone");
        }
        has
    }
}

/// The numbers of a device and of its file. A folder such as `/dev/snd` counts as a device.
fn identity(path: &str) -> Option<(u64, u64)> {
    let found = std::fs::metadata(path).ok()?;
    let kind = found.file_type();
    (kind.is_char_device() || kind.is_block_device() || kind.is_dir())
        .then(|| (found.rdev(), found.ino()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_is_known_at_the_start_and_missing_once_after_it_was_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let stick = folder.path().join("stick").display().to_string();
        std::fs::write(folder.path().join("devices"), format!("{stick}\n")).unwrap();
        std::os::unix::fs::symlink("/dev/null", &stick).unwrap();
        let (mut devices, presence) = Devices::load(folder.path());
        assert!(presence.borrow()[&stick]);
        std::fs::remove_file(&stick).unwrap();
        std::os::unix::fs::symlink("/dev/zero", &stick).unwrap();
        for is_present in [false, true] {
            devices.look([stick.clone()].into());
            assert_eq!(presence.borrow()[&stick], is_present);
        }
    }
}
