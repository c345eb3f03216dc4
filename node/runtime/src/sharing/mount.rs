//! Mounts shared volumes on this machine, with sshfs.
//!
//! The mounts are not in the agent's data directory, because a user who deletes that would delete the volumes' files.

use std::{
    fs::{self, DirBuilder, File},
    io,
    os::unix::{
        fs::{DirBuilderExt, MetadataExt},
        process::CommandExt,
    },
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::{Mutex, PoisonError},
};

use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use shoal_host::{
    own_binary::{OWN_BINARY, leave_behind},
    priority,
};

use super::link;

pub(super) const SUBCOMMAND: &str = "__mount";
/// Each installation has a folder here.
const FOLDER: &str = "/run/shoal-volumes";
/// `allow_other` without `default_permissions`: the server creates all files as root, so the kernel would deny other
/// users the access to their own new files. `dir_cache=no`: other machines' files appear at once.
const OPTIONS: &str = "allow_other,reconnect,delay_connect,dir_cache=no";

/// Only one thread at a time mounts or unmounts a volume.
static CHANGING: Mutex<()> = Mutex::new(());

/// The folder with the mounts of one installation, and with the socket through which they reach its agent.
#[derive(Clone, Debug)]
pub struct Mounts(PathBuf);

impl Mounts {
    /// `owner`: the name of the installation.
    pub fn of(owner: &str) -> Self {
        Self(PathBuf::from(FOLDER).join(owner))
    }

    /// The folder for the sockets and mounts of a mirror.
    pub fn of_mirror(&self, image: &str) -> PathBuf {
        self.0.join("mirrors").join(image)
    }

    /// The socket between the mount and the agent.
    pub fn socket(&self) -> PathBuf {
        self.0.join("agent.sock")
    }

    /// Creates the folder. Only root can enter it, because the mounts let every user write.
    pub fn create(&self) -> io::Result<()> {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(self.0.join("mounts"))
    }

    /// The file that sshfs keeps locked as long as it runs.
    fn lock(&self, volume: &str) -> io::Result<File> {
        File::create(self.0.join(format!("{volume}.lock")))
    }

    /// The folder with the files of a volume. This is the mount point itself: a folder below it could be replaced with a
    /// link, and the engine would then give a container any folder of this machine.
    pub fn files(&self, volume: &str) -> PathBuf {
        self.0.join("mounts").join(volume)
    }

    /// Whether a volume is mounted, and its server answers. This blocks.
    pub fn answers(&self, volume: &str) -> bool {
        let [inside, outside] = [self.files(volume), self.0.clone()]
            .map(|path| path.metadata().map(|found| found.dev()).ok());
        inside.is_some() && inside != outside
    }

    /// A file that names root, for the containers of servers. `sftp-server` refuses to run without a name for its user.
    pub(super) fn users_file(&self) -> io::Result<PathBuf> {
        let path = self.0.join("passwd");
        self.create()
            .and_then(|()| fs::write(&path, "root:x:0:0::/:\n"))
            .map(|()| path)
    }

    /// The name of the engine's volume that leads to these files.
    pub fn name_on_engine(volume: &str) -> String {
        format!("{volume}.mount")
    }

    /// The volumes that were mounted, each with whether its sshfs still runs.
    pub fn list(&self) -> Vec<(String, bool)> {
        let _alone = CHANGING.lock().unwrap_or_else(PoisonError::into_inner);
        let entries = fs::read_dir(self.0.join("mounts")).into_iter().flatten();
        let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
        names.map(|name| (name.clone(), self.runs(&name))).collect()
    }

    fn runs(&self, volume: &str) -> bool {
        self.lock(volume)
            .map_or(true, |file| file.try_lock().is_err())
    }

    /// Mounts a volume, unless it is mounted. This blocks. It does not wait for the volume's server.
    ///
    /// # Errors
    /// Why the volume can't be mounted, for users.
    pub fn mount(&self, volume: &str) -> Result<(), String> {
        let _alone = CHANGING.lock().unwrap_or_else(PoisonError::into_inner);
        // The agent removes a mount whose sshfs has ended, after it has ended the containers that use it.
        if self
            .files(volume)
            .symlink_metadata()
            .err()
            .is_none_or(|error| error.kind() != io::ErrorKind::NotFound)
        {
            return Ok(());
        }
        let created = self
            .create()
            .and_then(|()| fs::create_dir(self.files(volume)));
        created.map_err(|error| format!("{}: {error}", self.0.display()))?;
        let mut command = Command::new(OWN_BINARY);
        command
            .arg(SUBCOMMAND)
            .env(link::SOCKET, self.socket())
            .env(link::VOLUME, volume);
        leave_behind(&mut command).inspect_err(|_| drop(fs::remove_dir(self.files(volume))))
    }

    /// Mounts a volume a second time, so that no symbolic link in it is followed. This blocks. Returns the folder.
    pub(crate) fn mount_without_links(&self, volume: &str) -> Result<PathBuf, String> {
        let point = self.0.join(format!("{volume}.fill"));
        fs::create_dir_all(&point).map_err(|error| error.to_string())?;
        let mut command = Command::new("mount");
        command.args(["--no-mtab", "--bind", "-o", "nosuid,nodev,nosymfollow"]);
        leave_behind(command.arg(self.files(volume)).arg(&point)).map(|()| point)
    }

    /// Removes that second mount, if there is one. This blocks.
    pub(crate) fn unmount_without_links(&self, volume: &str) {
        unmount(&self.0.join(format!("{volume}.fill")));
    }

    /// Removes the mount of a volume. This blocks.
    pub fn unmount(&self, volume: &str) {
        let _alone = CHANGING.lock().unwrap_or_else(PoisonError::into_inner);
        self.unmount_without_links(volume);
        if unmount(&self.files(volume)) {
            let _ = fs::remove_file(self.0.join(format!("{volume}.lock")));
        }
    }
}

/// Removes a mount and its folder. Returns whether that has succeeded.
fn unmount(point: &Path) -> bool {
    let mut command = Command::new("umount");
    command.args(["--lazy", "--no-canonicalize"]).arg(point);
    // This fails if nothing is mounted there. If something still is, the folder can't be removed.
    let _ = command.stderr(Stdio::null()).status();
    fs::remove_dir(point).is_ok()
}

/// Completes options of sshfs. Newer versions refuse absolute symbolic links unless they are told otherwise, and older ones don't know
/// that option. This blocks.
///
/// # Errors
/// If sshfs is missing.
pub fn with_all_links(options: &str) -> io::Result<String> {
    let help = Command::new("sshfs")
        .arg("--help")
        .output()
        .map_err(|_| io::Error::other("sshfs is missing. To install it: sudo apt install sshfs"))?;
    Ok(
        match String::from_utf8_lossy(&help.stdout).contains("contain_symlinks") {
            true => format!("{options},no_contain_symlinks"),
            false => options.to_owned(),
        },
    )
}

/// Replaces this process with sshfs, which mounts the volume and then goes on in the background.
pub(super) fn become_sshfs() -> io::Result<()> {
    priority::lower();
    let [socket, volume] =
        [link::SOCKET, link::VOLUME].map(|name| std::env::var(name).unwrap_or_default());
    let mounts = Mounts(PathBuf::from(socket).with_file_name(""));
    let lock = mounts.lock(&volume)?;
    lock.lock()?;
    fcntl(&lock, FcntlArg::F_SETFD(FdFlag::empty()))?;
    // sshfs splits the command at spaces, and FUSE splits the options at commas.
    let program = super::program()?.display().to_string();
    let program = program.replace(' ', r"\\ ").replace(',', r"\,");
    let options = with_all_links(OPTIONS)?;
    let mut command = Command::new("sshfs");
    command.arg("shoal:/data").arg(mounts.files(&volume));
    command.arg(format!(
        "-o{options},ssh_command={program} {}",
        link::SUBCOMMAND
    ));
    Err(command.exec())
}
