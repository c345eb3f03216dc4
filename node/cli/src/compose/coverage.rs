//! Decides which folders outside of its own a project's copies cover.

use std::{fs, path::Path, time::Duration};

use futures_util::future::join_all;
use shoal_api_types::{jobs::DataJob, objects::Service};
use shoal_client::error::CliError;
use shoal_options::size;
use shoal_scheduler::spec::{Folder, Mount, MountType};

use super::{cluster::Cluster, copies::ProjectCopies};
use crate::{format::words::harmless, restoring::job, session::Session};

/// Folders that belong to the machine with all that is in them.
const TREES: [&str; 11] = [
    "/etc/apt",
    "/etc/docker",
    "/etc/network",
    "/etc/shadow",
    "/etc/ssh",
    "/etc/ssl",
    "/etc/systemd",
    "/root/.ssh",
    "/var/lib/containerd",
    "/var/lib/docker",
    "/var/lib/shoal",
];
const ANSWER_TIME_MAX: Duration = Duration::from_secs(5);

/// Why copies leave a folder out.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum Exclusion {
    #[error("the app only reads it")]
    OnlyRead,
    #[error("it is a part of the system")]
    OfSystem,
    #[error("it is on a network or FUSE mount")]
    Remote,
    #[error("service {0} of another app uses it, too")]
    Shared(String),
    #[error("the other machines have room for only {}", size::show(*.0))]
    TooLarge(u64),
    #[error("this command can't see it, or the room on other machines")]
    Unknown,
}

#[derive(Default)]
pub(super) struct Coverage {
    /// How many more bytes each standby machine has room for. `None`: not known.
    room: Option<u64>,
    /// Other apps' bind mounts, each with its service.
    foreign: Vec<(Mount, String)>,
    pub(super) warnings: Vec<String>,
}

impl Coverage {
    pub(super) async fn fetch(
        session: &Session,
        project: &str,
        cluster: &Cluster,
        copies: &ProjectCopies,
    ) -> Result<Self, CliError> {
        if !copies.is_whole() || !cluster.is_local {
            return Ok(Self::default());
        }
        let others = cluster.nodes.iter().filter(|node| {
            node.id != cluster.me
                && node.spec.role == "manager"
                && node.status.state == "ready"
                && cluster.other_zone_of(&node.id).is_none()
        });
        let answers = others.map(|node| {
            tokio::time::timeout(
                ANSWER_TIME_MAX,
                job::<u64>(session, Some(&node.id), &DataJob::Room),
            )
        });
        let mut rooms = Vec::from_iter(join_all(answers).await.into_iter().flatten().flatten());
        rooms.sort_unstable();
        let services: Vec<Service> = session.client.get("/services").await?;
        let foreign = services
            .iter()
            .filter(|one| one.spec.stack() != Some(project))
            .flat_map(|one| {
                let binds = one.spec.container().mounts.iter().filter(|mount| {
                    mount.kind == MountType::Bind && !is_of_system(mount.source.as_ref())
                });
                binds.map(|mount| (mount.clone(), one.spec.name.clone()))
            });
        Ok(Self {
            room: rooms.into_iter().rev().take(copies.count()).min(),
            foreign: foreign.collect(),
            warnings: Vec::new(),
        })
    }

    /// Whether a folder is covered. If not, a warning says why.
    pub(super) fn admits(&mut self, folder: &Path, is_written: bool) -> bool {
        let Err(why) = self.reserve(folder, is_written) else {
            return true;
        };
        let path = folder.display();
        self.warnings.push(harmless(&format!("warning: copies leave out {path}, because {why}. To include it, add --copy-folder {path}")));
        false
    }

    fn reserve(&mut self, folder: &Path, is_written: bool) -> Result<(), Exclusion> {
        if is_of_system(folder) || folder.canonicalize().is_ok_and(|real| is_of_system(&real)) {
            return Err(Exclusion::OfSystem);
        }
        if !is_written {
            return Err(Exclusion::OnlyRead);
        }
        if let Some((_, service)) = self
            .foreign
            .iter()
            .find(|(other, _)| Folder::is_shared_by(folder, other))
        {
            return Err(Exclusion::Shared(service.clone()));
        }
        let room = self.room.ok_or(Exclusion::Unknown)?;
        let (mut left, mut open) = (room, vec![folder.to_owned()]);
        while let Some(path) = open.pop() {
            if is_remote(&path) {
                return Err(Exclusion::Remote);
            }
            let mut bytes = path.metadata().map_or(0, |found| found.len());
            for entry in fs::read_dir(&path).into_iter().flatten().flatten() {
                match entry.metadata() {
                    Ok(found) if found.is_dir() => open.push(entry.path()),
                    found => bytes = bytes.saturating_add(found.map_or(0, |found| found.len())),
                }
            }
            left = left.checked_sub(bytes).ok_or(Exclusion::TooLarge(room))?;
        }
        self.room = Some(left);
        Ok(())
    }
}

fn is_of_system(path: &Path) -> bool {
    Folder::is_common_root(path) || TREES.iter().any(|tree| path.starts_with(tree))
}

#[cfg(target_os = "linux")]
fn is_remote(path: &Path) -> bool {
    /// The numbers that statfs(2) gives to NFS, SMB, CIFS, SMB2, Ceph, 9P, AFS and FUSE, which sshfs, rclone and GlusterFS use.
    const REMOTE_TYPES: [u32; 8] = [
        0x6969,
        0x517b,
        0xff53_4d42,
        0xfe53_4d42,
        0x00c3_6400,
        0x0102_1997,
        0x5346_414f,
        0x6573_5546,
    ];
    let disk = path
        .ancestors()
        .find_map(|path| Some((path, nix::sys::statfs::statfs(path).ok()?)));
    // The drivers for exFAT and NTFS may be in FUSE.
    disk.is_some_and(|(path, disk)| {
        REMOTE_TYPES
            .map(i128::from)
            .contains(&(i128::from(disk.filesystem_type().0) & i128::from(u32::MAX)))
            && !shoal_host::file_system::is_of_windows(path)
    })
}

/// No task uses the folders of such a computer.
#[cfg(not(target_os = "linux"))]
const fn is_remote(_: &Path) -> bool {
    false
}

/// This reads only the kernel's table, because the server may hang.
#[cfg(target_os = "linux")]
pub(super) fn is_share(path: &Path) -> bool {
    shoal_host::shares::Mounted::around(path) != shoal_host::shares::Mounted::Other
}

/// No task uses the folders of such a computer.
#[cfg(not(target_os = "linux"))]
pub(super) const fn is_share(_: &Path) -> bool {
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writable_folders_are_covered_while_they_fit_unless_they_belong_to_others() {
        let top = tempfile::tempdir().unwrap();
        let [data, link, media] = ["data", "link", "media"].map(|name| top.path().join(name));
        fs::create_dir_all(data.join("below")).unwrap();
        fs::write(data.join("below/file"), vec![0; 600_000]).unwrap();
        std::os::unix::fs::symlink("/var/lib", &link).unwrap();
        let mut coverage = Coverage {
            room: Some(1_000_000),
            foreign: vec![(
                Mount {
                    kind: MountType::Bind,
                    source: media.display().to_string(),
                    ..Mount::default()
                },
                "player".to_owned(),
            )],
            warnings: Vec::new(),
        };
        assert_eq!(coverage.reserve(&data, false), Err(Exclusion::OnlyRead));
        assert_eq!(coverage.reserve(&link, true), Err(Exclusion::OfSystem));
        assert_eq!(
            coverage.reserve(&media.join("films"), true),
            Err(Exclusion::Shared("player".to_owned()))
        );
        assert_eq!(coverage.reserve(&top.path().join("new"), true), Ok(()));
        assert_eq!(coverage.reserve(&data, true), Ok(()));
        assert!(matches!(
            coverage.reserve(&data, true),
            Err(Exclusion::TooLarge(_))
        ));
    }
}
