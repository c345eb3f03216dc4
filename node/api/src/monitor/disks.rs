//! How full the disks of the agent and of the container engine are.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    time::Duration,
};

use nix::sys::{stat::stat, statvfs::statvfs};
use shoal_api_types::objects::Disk;
use shoal_runtime::docker::{EngineClient, image_folder};
use shoal_scheduler::condition::NEARLY_FULL_PERCENT;
use tokio::{
    sync::{Semaphore, watch},
    time::timeout,
};

/// A disk counts as nearly full until less than this is used, so that the alarm does not come and go.
const RECOVERED_PERCENT: u64 = 85;
/// A disk with more room is never nearly full.
const ROOM_MIN: u64 = 10 << 30;
/// Time limit for a measurement. A disk may hang.
const MEASURE_TIME_MAX: Duration = Duration::from_secs(2);
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// The folders of the agent and of the engine.
pub struct Disks {
    data_dir: PathBuf,
    engine: EngineClient,
    engine_dirs: OnceLock<Vec<PathBuf>>,
    /// The thread that measures holds this. So a disk that hangs costs only one thread.
    turn: Arc<Semaphore>,
}

impl Disks {
    pub(super) fn new(data_dir: &Path, engine: EngineClient) -> Self {
        let data_dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned());
        Self {
            data_dir,
            engine,
            engine_dirs: OnceLock::new(),
            turn: Arc::new(Semaphore::new(1)),
        }
    }

    /// The disks of the folders, each only once. `None`: a disk does not answer.
    pub(super) async fn measure(&self) -> Option<Vec<Disk>> {
        let mut folders = Vec::from_iter(
            [&self.data_dir]
                .into_iter()
                .chain(self.engine_dirs.get().into_iter().flatten())
                .cloned(),
        );
        let measuring = async {
            let turn = self.turn.clone().acquire_owned().await;
            let disks = tokio::task::spawn_blocking(move || {
                let _turn = turn;
                let mut devices = BTreeSet::new();
                folders
                    .retain(|folder| stat(folder).is_ok_and(|found| devices.insert(found.st_dev)));
                folders
                    .iter()
                    .filter_map(|folder| disk_of(folder))
                    .collect()
            });
            disks.await.ok()
        };
        timeout(MEASURE_TIME_MAX, measuring).await.ok()?
    }

    /// Keeps a list of the folders whose disks are nearly full.
    pub async fn watch(&self, full: watch::Sender<Vec<String>>) {
        loop {
            if self.engine_dirs.get().is_none()
                && let Some(info) = self.engine.info().await
            {
                self.engine_dirs.get_or_init(|| {
                    info.docker_root_dir
                        .iter()
                        .map(PathBuf::from)
                        .chain(image_folder(&info))
                        .collect()
                });
            }
            let disks = self.measure().await;
            full.send_if_modified(|full| {
                let Some(disks) = disks else { return false };
                let now = disks
                    .into_iter()
                    .filter(|disk| is_nearly_full(disk, full.contains(&disk.path)));
                let now: Vec<String> = now.map(|disk| disk.path).collect();
                std::mem::replace(full, now) != *full
            });
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}

/// Like `df`, this leaves out the blocks that only root may use.
#[allow(
    clippy::useless_conversion,
    reason = "the types differ between processors"
)]
fn disk_of(folder: &Path) -> Option<Disk> {
    let found = statvfs(folder).ok()?;
    let bytes = |blocks| u64::from(found.fragment_size()).saturating_mul(u64::from(blocks));
    let free_bytes = bytes(found.blocks_available());
    Some(Disk {
        path: folder.display().to_string(),
        bytes: bytes(found.blocks().saturating_sub(found.blocks_free())).saturating_add(free_bytes),
        free_bytes,
    })
}

fn is_nearly_full(disk: &Disk, was: bool) -> bool {
    let (percent, room) = match was {
        true => (RECOVERED_PERCENT, ROOM_MIN + ROOM_MIN / 2),
        false => (NEARLY_FULL_PERCENT, ROOM_MIN),
    };
    disk.free_bytes < room.min(disk.bytes / 100 * (100 - percent))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_disk_with_much_room_is_not_nearly_full() {
        let disk = |gib: u64, free: u64| Disk {
            path: String::new(),
            bytes: gib << 30,
            free_bytes: free << 30,
        };
        assert!(is_nearly_full(&disk(32, 3), false));
        assert!(!is_nearly_full(&disk(32, 4), false) && is_nearly_full(&disk(32, 4), true));
        assert!(!is_nearly_full(&disk(4_000, 100), false));
    }
}
