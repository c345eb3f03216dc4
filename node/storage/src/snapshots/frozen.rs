//! Snapshots of a file system: btrfs, ZFS, or any file system on a thin volume of LVM. With one of these, restic reads
//! consistent files while the tasks go on.

use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use serde::Deserialize;

/// The number of the inode at the top of each subvolume of btrfs.
const SUBVOLUME_TOP: u64 = 256;

const DELETIONS_MAX: u32 = 6;

/// A read-only snapshot of the file system that has some volumes. Dropping it deletes it, which blocks.
pub(crate) struct Frozen {
    plan: Plan,
    /// The volumes, each with the folder of its files in the snapshot.
    pub(crate) volumes: Vec<(String, PathBuf)>,
}

/// How to take a snapshot of one kind of file system.
struct Plan {
    /// The commands that create the snapshot, and those that delete it.
    create: Vec<Vec<String>>,
    delete: Vec<Vec<String>>,
    /// A folder of the file system, and the same folder in the snapshot.
    original: PathBuf,
    frozen: PathBuf,
}

/// A mount, as `findmnt` describes it.
#[derive(Deserialize)]
struct Mounted {
    target: PathBuf,
    source: String,
    fstype: String,
    /// The folder of the file system that is at `target`.
    fsroot: PathBuf,
}

fn words<const N: usize>(command: [&str; N]) -> Vec<String> {
    command.map(str::to_owned).into()
}

/// Runs a command, and returns its output. `None`: it has failed, or the program is missing.
fn run(command: &[String]) -> Option<String> {
    let (program, arguments) = command.split_first()?;
    let output = Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .ok()?;
    if !output.status.success() {
        tracing::debug!(?command, errors = %String::from_utf8_lossy(&output.stderr), "a command for a snapshot of a file system has failed");
        return None;
    }
    String::from_utf8(output.stdout).ok()
}

impl Mounted {
    fn of(path: &Path) -> Option<Self> {
        let columns = "--output=TARGET,SOURCE,FSTYPE,FSROOT";
        let json = run(&words([
            "findmnt",
            "--json",
            "--nofsroot",
            columns,
            "--target",
            path.to_str()?,
        ]))?;
        let json: serde_json::Value = serde_json::from_str(&json).ok()?;
        serde_json::from_value(json["filesystems"].as_array()?.last()?.clone()).ok()
    }

    /// The plan for a snapshot that these commands mount at `place`.
    fn plan(
        &self,
        place: &Path,
        create: Vec<Vec<String>>,
        delete: Vec<Vec<String>>,
    ) -> Option<Plan> {
        fs::create_dir_all(place).ok()?;
        let frozen = place.join(self.fsroot.strip_prefix("/").ok()?);
        Some(Plan {
            create,
            delete,
            original: self.target.clone(),
            frozen,
        })
    }

    fn zfs(&self, name: &str, place: &Path) -> Option<Plan> {
        let (snapshot, clone) = (
            format!("{}@{name}", self.source),
            format!("{}/{name}", self.source),
        );
        let point = format!("mountpoint={}", place.to_str()?);
        let create = vec![
            words(["zfs", "snapshot", &snapshot]),
            words([
                "zfs",
                "clone",
                "-o",
                "readonly=on",
                "-o",
                &point,
                &snapshot,
                &clone,
            ]),
        ];
        self.plan(
            place,
            create,
            vec![
                words(["zfs", "destroy", "-f", &clone]),
                words(["zfs", "destroy", &snapshot]),
            ],
        )
    }

    fn thin_lvm(&self, name: &str, place: &Path) -> Option<Plan> {
        if !self.source.starts_with("/dev/mapper/") {
            return None;
        }
        let found = run(&words([
            "lvs",
            "--noheadings",
            "--options=vg_name,lv_name,pool_lv",
            &self.source,
        ]))?;
        // Only a thin volume has a pool.
        let [group, volume, _] = found.split_whitespace().collect::<Vec<_>>()[..] else {
            return None;
        };
        let (snapshot, point) = (format!("{group}/{name}"), place.to_str()?);
        let options = if self.fstype == "xfs" {
            "ro,nouuid"
        } else {
            "ro"
        };
        let create = vec![
            words([
                "lvcreate",
                "--snapshot",
                "--setactivationskip=n",
                "--name",
                name,
                &format!("{group}/{volume}"),
            ]),
            words(["mount", "-o", options, &format!("/dev/{snapshot}"), point]),
        ];
        self.plan(
            place,
            create,
            vec![
                words(["umount", point]),
                words(["lvremove", "--yes", &snapshot]),
            ],
        )
    }
}

/// `folder`: the folder of a volume.
fn btrfs(folder: &Path, name: &str) -> Option<Plan> {
    let device = folder.metadata().ok()?.dev();
    // A snapshot at the top of the volume itself would be among the volume's files.
    let mut above = folder.ancestors().skip(1).map_while(|path| {
        Some((
            path,
            path.metadata().ok().filter(|one| one.dev() == device)?,
        ))
    });
    let (top, _) = above.find(|(_, found)| found.ino() == SUBVOLUME_TOP)?;
    let frozen = top.join(format!(".{name}"));
    Some(Plan {
        create: vec![words([
            "btrfs",
            "subvolume",
            "snapshot",
            "-r",
            top.to_str()?,
            frozen.to_str()?,
        ])],
        delete: vec![words(["btrfs", "subvolume", "delete", frozen.to_str()?])],
        original: top.to_owned(),
        frozen,
    })
}

impl Plan {
    /// Returns whether the last command has succeeded.
    fn delete(&self) -> bool {
        let results: Vec<_> = self.delete.iter().map(|command| run(command)).collect();
        results.last().is_some_and(Option::is_some)
    }
}

impl Frozen {
    /// Takes a snapshot. This blocks. `mounts`: the folder below which it may be mounted. `None`: the volumes are not on
    /// one file system that has snapshots, or its programs are missing.
    pub(super) fn take(volumes: &[(String, PathBuf)], mounts: &Path) -> Option<Self> {
        let (volume, first) = volumes.first()?;
        // btrfs and ZFS have no device of their own. For a plain disk, no program need run.
        let device = first.metadata().ok()?.dev();
        let (major, minor) = (rustix::fs::major(device), rustix::fs::minor(device));
        (major == 0 || Path::new(&format!("/sys/dev/block/{major}:{minor}/dm")).exists())
            .then_some(())?;
        let name = format!(
            "shoal-snapshot-{:.8}",
            blake3::hash(volume.as_bytes()).to_hex()
        );
        let (mounted, place) = (Mounted::of(first)?, mounts.join(&name));
        let plan = match mounted.fstype.as_str() {
            "btrfs" => btrfs(first, &name),
            "zfs" | "fuse.zfs" => mounted.zfs(&name, &place),
            _ => mounted.thin_lvm(&name, &place),
        }?;
        let device = |path: &Path| path.metadata().map(|found| found.dev()).ok();
        let volumes = volumes.iter().map(|(name, path)| {
            let inside = path
                .strip_prefix(&plan.original)
                .ok()
                .filter(|_| device(path) == device(first))?;
            Some((name.clone(), plan.frozen.join(inside)))
        });
        let volumes: Vec<_> = volumes.collect::<Option<_>>()?;
        // An agent that was killed leaves its snapshot.
        plan.delete();
        if !plan.create.iter().all(|command| run(command).is_some())
            || !volumes.iter().all(|(_, path)| path.is_dir())
        {
            plan.delete();
            return None;
        }
        Some(Self { plan, volumes })
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        // If restic was killed, it may use the snapshot for another moment.
        let mut attempts = (0..DELETIONS_MAX).map(|attempt| {
            std::thread::sleep(Duration::from_millis(100) * attempt);
            self.plan.delete()
        });
        if !attempts.any(|is_deleted| is_deleted) {
            let commands: Vec<String> = self
                .plan
                .delete
                .iter()
                .map(|command| command.join(" "))
                .collect();
            tracing::warn!(commands = %commands.join("; "), "can't delete a snapshot of a file system: the next copy tries again");
        }
    }
}
