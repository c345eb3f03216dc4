//! Moves the files of a node's former cluster to a folder of their own. Nothing is deleted.
//!
//! This happens when the node leaves its cluster or joins another one, or when it takes a new key because another
//! machine uses its old key.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use shoal_host::{
    disk_error::DiskError,
    replace::{replace, sync_directory_of},
};

use super::{
    advertised::ADVERTISED_FILE,
    database::REGISTRY_FILE,
    identity::{CLUSTER_FILE, KEY_FILE},
    voter_file::VOTER_FILE,
};

/// Name of the file with the join token that `docker swarm join-token` shows.
pub const STANDING_TOKEN_FILE: &str = "standing-token";
/// The same for the token that makes workers.
pub const WORKER_TOKEN_FILE: &str = "standing-worker-token";
/// The folder in which the process runtime keeps its tasks.
const TASKS: &str = "tasks";
/// The folder with the replicas of mirrors. They are set aside in it, where `shoal status` finds them.
pub(crate) const REPLICAS: &str = "replicas";
/// Files that belong to one cluster and are useless in another.
const OF_A_CLUSTER: [&str; 7] = [
    REGISTRY_FILE,
    VOTER_FILE,
    TASKS,
    STANDING_TOKEN_FILE,
    WORKER_TOKEN_FILE,
    ADVERTISED_FILE,
    CLUSTER_FILE,
];
/// Name of a file in the new folder. It says why the other files were moved there.
const REASON_FILE: &str = "why.txt";
/// Highest number of a folder. The first is 1.
const NUMBER_MAX: u32 = 10_000;

/// Moves key, cluster, registry, join token, advertised address and tasks to `DATA-DIR/set-aside-N`, and writes down
/// why. Returns the folder.
///
/// The next start is then like the first one. Close the store and stop the tasks first.
/// After an error, call it again: it moves the remaining files to a new folder.
///
/// # Errors
/// If the folder can't be created or a file can't be moved.
pub fn set_aside(data_dir: &Path, why: &str) -> Result<PathBuf, DiskError> {
    // Move the key last, because a power cut can interrupt the move. A node that has only its key starts anew, but a
    // cluster's file without a key is an error.
    let key_last = [&OF_A_CLUSTER[..], &[KEY_FILE]].concat();
    move_away(data_dir, why, &key_last)
}

/// Like [`set_aside`], but the key stays: the next cluster has already admitted this node by its key.
///
/// # Errors
/// If the folder can't be created or a file can't be moved.
pub fn set_cluster_aside(data_dir: &Path, why: &str) -> Result<PathBuf, DiskError> {
    move_away(data_dir, why, &OF_A_CLUSTER)
}

fn move_away(data_dir: &Path, why: &str, names: &[&str]) -> Result<PathBuf, DiskError> {
    let folder = make_folder(data_dir)?;
    replace(&folder.join(REASON_FILE), format!("{why}\n").as_bytes())?;
    // Another cluster may have an app with the same name.
    for replica in fs::read_dir(data_dir.join(REPLICAS))
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path.is_dir())
    {
        shoal_mirror::set_aside(&replica).map_err(DiskError::on("set aside", &replica))?;
    }
    for name in names {
        let from = data_dir.join(name);
        match fs::rename(&from, folder.join(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(DiskError::on("set aside", &from)(error));
            }
            _ => {}
        }
    }
    sync_directory_of(&folder.join(REASON_FILE))?;
    sync_directory_of(&folder)?;
    Ok(folder)
}

fn make_folder(data_dir: &Path) -> Result<PathBuf, DiskError> {
    for number in 1..=NUMBER_MAX {
        let folder = data_dir.join(format!("set-aside-{number}"));
        match fs::create_dir(&folder) {
            Ok(()) => return Ok(folder),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(DiskError::on("create", &folder)(error)),
        }
    }
    let error = io::Error::other("there are 10,000 set-aside folders already; remove some of them");
    Err(DiskError::on("create a folder in", data_dir)(error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_call_moves_all_files_of_a_cluster_to_a_new_folder() {
        let directory = tempfile::tempdir().unwrap();
        let data_dir = directory.path();
        for number in 1..=2 {
            for name in [REGISTRY_FILE, CLUSTER_FILE, KEY_FILE, ADVERTISED_FILE] {
                fs::write(data_dir.join(name), name).unwrap();
            }
            fs::create_dir(data_dir.join(TASKS)).unwrap();
            let folder = set_aside(data_dir, "left").unwrap();
            assert_eq!(folder, data_dir.join(format!("set-aside-{number}")));
            for name in [
                REGISTRY_FILE,
                CLUSTER_FILE,
                KEY_FILE,
                ADVERTISED_FILE,
                TASKS,
            ] {
                assert!(folder.join(name).exists() && !data_dir.join(name).exists());
            }
        }
        let folder = set_aside(data_dir, "nothing is there").unwrap();
        assert_eq!(
            fs::read_to_string(folder.join(REASON_FILE)).unwrap(),
            "nothing is there\n"
        );
    }
}
