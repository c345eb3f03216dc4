//! Runs the two ends of rsync: the client that reads a volume, and the server that writes its copy.
//!
//! The server is rsync's daemon for one connection, in a chroot. So it can write nowhere but into the copy. The client
//! sees the volume through a mount that follows no symbolic link. Otherwise, a container could replace a folder with a
//! link while rsync reads it, and so get any file of the machine into its volume.

use std::{
    io,
    path::Path,
    process::Stdio,
    sync::atomic::{AtomicU64, Ordering},
};

use nix::{
    sys::signal::{Signal, killpg},
    unistd::Pid,
};
use shoal_net::{RecvStream, SendStream};
use shoal_runtime::docker::SINGLE_FILE;
use shoal_scheduler::{view::harmless, volume::CopyFailure};
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader},
    process::{Child, Command},
};

use super::{carrier::Socket, checkpoint::Changes, wire::Call};

/// Options with which the copy gets everything that the volume has.
pub(super) const EXACT: [&str; 9] = [
    "--archive",
    "--hard-links",
    "--acls",
    "--xattrs",
    // Other file systems don't take the attributes of NTFS. With any such rule, rsync no longer leaves out `system.*` by itself.
    "--filter=-x $LX*",
    "--filter=-x system.*",
    "--sparse",
    "--numeric-ids",
    // Compare times to the nanosecond.
    "--modify-window=-1",
];
/// Options for the transfer. Without compression, the holes in files would cross the link as zeros.
const TRANSFER: [&str; 4] = [
    "--compress",
    "--compress-level=1",
    "--info=progress2",
    "--no-human-readable",
];
/// Defines the shell function `confine FROM TO`, which mounts a folder so that no link in it is followed. Like Docker, it
/// includes the disks that are mounted inside, but not network and FUSE mounts. The options of `--rbind` reach only the top.
pub(super) const CONFINE: &str = r#"confine() {
mount --no-mtab --rbind -o ro,nodev,nosymfollow "$1" "$2" || return
findmnt --submounts --raw --noheadings --output TARGET,FSTYPE --mountpoint "$2" | { read -r top && while read -r inner kind; do
inner=$(env printf %b "$inner"); case ${kind%%.*} in
9p | afs | ceph | cifs | fuse | nfs | nfs4 | smb3) mount --no-mtab --no-canonicalize -t tmpfs -o ro,mode=755 hidden "$inner" ;;
*) mount --no-mtab --no-canonicalize -o remount,bind,ro,nodev,nosymfollow "$inner" ;; esac || exit; done; }
}"#;
/// After [`CONFINE`], runs a command with a mount of the folder `$0` on itself.
pub(super) const CONFINED: &str = r#"confine "$0" "$0" && exec "$@""#;
/// A shell's exit status if a program is missing.
const MISSING: i32 = 127;
/// rsync's exit status if it could not copy some files.
pub(super) const PARTIAL: i32 = 23;
/// rsync's exit status if files have disappeared while it ran.
pub(super) const VANISHED: i32 = 24;
/// Only this many bytes of rsync's errors are kept.
const ERRORS_BYTES_MAX: u64 = 4 << 10;

/// How rsync finds the files that it has to send.
#[derive(Clone, Copy)]
pub(super) enum Compare<'a> {
    /// By their sizes and times.
    SizeAndTime,
    /// By checksums of their contents.
    Contents,
    /// It compares these files in full, and no others. Each path ends with a zero byte.
    Listed(&'a [u8]),
    /// By sizes and times, but only in these folders, and not below them.
    InFolders(&'a [u8]),
}

impl<'a> Compare<'a> {
    /// The runs that carry these changes over.
    pub(super) fn of(changes: Option<&'a Changes>) -> Vec<Self> {
        let Some(Changes { files, folders }) = changes else {
            return vec![Self::Contents];
        };
        let rest = folders
            .as_deref()
            .map_or(Self::SizeAndTime, Self::InFolders);
        let mut runs = vec![Self::Listed(files), rest];
        runs.retain(|run| !matches!(run, Self::Listed([]) | Self::InFolders([])));
        runs
    }

    pub(super) const fn options(self, copy_has_hard_links: bool) -> &'static [&'static str] {
        match self {
            Self::SizeAndTime => &["--delete"],
            // Two names of one file may have become two files with the same contents.
            Self::Contents if copy_has_hard_links => &["--delete", "--ignore-times"],
            Self::Contents => &["--delete", "--checksum"],
            Self::Listed(_) => &[
                "--ignore-times",
                "--force",
                "--ignore-missing-args",
                "--from0",
                "--files-from=-",
            ],
            Self::InFolders(_) => &[
                "--delete",
                "--ignore-missing-args",
                "--from0",
                "--files-from=-",
            ],
        }
    }

    /// What rsync reads from its standard input.
    pub(super) const fn list(self) -> &'a [u8] {
        match self {
            Self::Listed(paths) | Self::InFolders(paths) => paths,
            Self::SizeAndTime | Self::Contents => &[],
        }
    }
}

/// Why a run has failed.
pub(super) enum RunFailure {
    /// Some files could not be copied while tasks wrote to them. For example, a file became shorter.
    Disturbed(CopyFailure),
    Other(CopyFailure),
}

impl From<CopyFailure> for RunFailure {
    fn from(failure: CopyFailure) -> Self {
        Self::Other(failure)
    }
}

impl From<RunFailure> for CopyFailure {
    fn from((RunFailure::Disturbed(failure) | RunFailure::Other(failure)): RunFailure) -> Self {
        failure
    }
}

fn no_rsync(node: &str) -> String {
    format!("{node} lacks rsync. To install it there: sudo apt install rsync")
}

/// One run of the client.
pub(super) struct Run<'a> {
    pub(super) folder: &'a Path,
    pub(super) compare: Compare<'a>,
    /// The maximum rate, in bytes per second. 0: no limit.
    pub(super) rate_max: u64,
    /// Whether tasks still write to the folder.
    pub(super) has_writers: bool,
    /// Counts the bytes of files that have arrived.
    pub(super) sent: &'a AtomicU64,
}

/// A process of rsync. Dropping it kills the process and its children.
pub(super) struct Process(pub(super) Child);

impl Process {
    /// `node`: the name of this node.
    pub(super) fn start(command: &mut Command, node: &str) -> Result<Self, CopyFailure> {
        let started = command.env("LC_ALL", "C").process_group(0).spawn();
        let program = command.as_std().get_program().to_string_lossy();
        let child = started.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound if program == "rsync" => no_rsync(node),
            _ => format!("{node} can't start {program}: {error}"),
        });
        let process = Self(child.map_err(CopyFailure::lasting)?);
        // The agent has a high priority, which rsync would inherit. If this fails, the copy works all the same.
        process
            .0
            .id()
            .into_iter()
            .for_each(shoal_runtime::process::move_to_background);
        let group = process.id().and_then(rustix::process::Pid::from_raw);
        if group.is_some() {
            let _ = rustix::process::setpriority_pgrp(group, 10);
        }
        Ok(process)
    }

    /// `None`: the process has ended.
    fn id(&self) -> Option<i32> {
        self.0.id()?.try_into().ok()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Some(id) = self.id() {
            // An error means that the processes have ended.
            let _ = killpg(Pid::from_raw(id), Signal::SIGKILL);
        }
    }
}

impl Run<'_> {
    fn command(&self, socket: &Socket, copy_has_hard_links: bool) -> Command {
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "sh", "-c", &format!("{CONFINE}\n{CONFINED}")])
            .arg(self.folder)
            .arg("rsync");
        command
            .args(EXACT)
            .args(TRANSFER)
            .arg("--rsh")
            .arg(socket.command());
        command.args(match self.folder.is_file() {
            true => &["--ignore-times"],
            false => self.compare.options(copy_has_hard_links),
        });
        // `--inplace` writes only the changed blocks of a large file. But it is unsafe if the copy has hard links: they
        // may be separate files on the sender by now, and would overwrite each other in the copy.
        command.arg(if copy_has_hard_links {
            "--partial"
        } else {
            "--inplace"
        });
        command.arg(format!("--bwlimit={}", self.rate_max.div_ceil(1_024)));
        match self.folder.is_file() {
            true => command
                .arg(self.folder)
                .arg(format!("node::copy/{SINGLE_FILE}")),
            false => command.arg(self.folder.join("")).arg("node::copy"),
        };
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    /// Sends the folder on a call whose other end has a [`Server`]. `node`: the name of this node.
    pub(super) async fn send(&self, mut call: Call, node: &str) -> Result<(), RunFailure> {
        let copy_has_hard_links = call.answer().await?;
        let no_start = |error| CopyFailure::lasting(format!("{node} can't run rsync: {error}"));
        let socket = Socket::listen().map_err(no_start)?;
        let mut rsync = Process::start(&mut self.command(&socket, copy_has_hard_links), node)?;
        let (list, errors) = (rsync.0.stdin.take(), rsync.0.stderr.take());
        let listing = async {
            if let Some(mut list) = list {
                // If rsync ends early, its status says so.
                let _ = list.write_all(self.compare.list()).await;
            }
        };
        let counting = count(rsync.0.stdout.take(), self.sent);
        let ending =
            async { tokio::join!(listing, counting, first_errors(errors), rsync.0.wait()) };
        let carrying = async {
            let (mut from_rsync, mut to_rsync) = socket.accept().await?.into_split();
            let receiving = async {
                let received = tokio::io::copy(&mut call.recv, &mut to_rsync).await;
                drop(to_rsync);
                received
            };
            // If the server ends with an error, sending fails, but its message still has to arrive.
            let sending = async {
                let _ = tokio::io::copy(&mut from_rsync, &mut call.send).await;
                call.send.shutdown().await
            };
            let (_, received) = tokio::join!(sending, receiving);
            received
        };
        let carrying = async {
            // If the connection breaks, rsync ends, and its status says so.
            let _: io::Result<u64> = carrying.await;
            std::future::pending().await
        };
        let ((), (), errors, status) = tokio::select! {
            ended = ending => ended,
            never = carrying => never,
        };
        match status.map_err(no_start)?.code() {
            Some(0) => Ok(()),
            Some(VANISHED) if self.has_writers => Ok(()),
            Some(PARTIAL) if self.has_writers => {
                Err(RunFailure::Disturbed(failure(&errors, &call.node)))
            }
            Some(MISSING) => Err(CopyFailure::lasting(no_rsync(node)).into()),
            _ => Err(failure(&errors, &call.node).into()),
        }
    }
}

/// The failure that rsync's errors describe. `node`: the name of the other node.
fn failure(errors: &str, node: &str) -> CopyFailure {
    if errors.contains("No space left on device") {
        return CopyFailure::lasting(format!("the disk of {node} is full"));
    }
    let is_of_connection = |line: &&str| {
        let words = [
            "connection",
            "Connection",
            "Broken pipe",
            "rsync error:",
            "greeting",
            "vanished",
        ];
        line.is_empty() || words.iter().any(|words| line.contains(words))
    };
    match errors.lines().find(|line| !is_of_connection(line)) {
        Some(line) => CopyFailure::lasting(format!("rsync failed: {}", harmless(line))),
        None => CopyFailure::interruption(format!("the connection to {node} broke")),
    }
}

/// Fills an empty folder with the files of another folder on this machine. If that fails, more has to cross the link.
pub(super) async fn copy_locally(from: &Path, to: &Path) {
    let mut command = Command::new("cp");
    command
        .args(["--archive", "--reflink=auto", "--no-target-directory"])
        .args([from, to]);
    if let Ok(mut process) = Process::start(command.stderr(Stdio::null()), "this node") {
        let _ = process.0.wait().await;
    }
}

/// Puts files over those of another folder on this machine, and writes only the blocks that differ.
pub(super) async fn overwrite(from: &Path, to: &Path) -> io::Result<()> {
    let mut command = Command::new("rsync");
    command
        .args(EXACT)
        .args(["--ignore-times", "--inplace", "--no-whole-file", "--force"])
        .args([from.join(""), to.join("")]);
    let mut rsync = Process::start(command.stderr(Stdio::piped()), "this node")
        .map_err(|failure| io::Error::other(failure.reason))?;
    let errors = first_errors(rsync.0.stderr.take()).await;
    rsync
        .0
        .wait()
        .await?
        .success()
        .then_some(())
        .ok_or_else(|| {
            io::Error::other(harmless(
                errors.lines().next().unwrap_or("rsync has failed"),
            ))
        })
}

/// Adds the progress that rsync prints to a counter. Each report begins with a carriage return and the bytes so far.
async fn count(output: Option<impl AsyncRead + Unpin>, counter: &AtomicU64) {
    let Some(output) = output else { return };
    let (mut reports, mut counted) = (BufReader::new(output).split(b'\r'), 0);
    while let Ok(Some(report)) = reports.next_segment().await {
        let report = String::from_utf8_lossy(&report);
        let bytes = report
            .split_whitespace()
            .next()
            .and_then(|bytes| bytes.parse::<u64>().ok());
        let more = bytes.unwrap_or(0).saturating_sub(counted);
        counter.fetch_add(more, Ordering::Relaxed);
        counted += more;
    }
}

/// Reads all errors of a process, and returns their beginning.
pub(super) async fn first_errors(errors: Option<impl AsyncRead + Unpin>) -> String {
    let mut start = Vec::new();
    if let Some(mut errors) = errors {
        // Ignore read errors: the exit status still shows whether the process has failed.
        let _ = (&mut errors)
            .take(ERRORS_BYTES_MAX)
            .read_to_end(&mut start)
            .await;
        let _ = tokio::io::copy(&mut errors, &mut tokio::io::sink()).await;
    }
    String::from_utf8_lossy(&start).into_owned()
}

/// A server that waits for the bytes of its client.
pub(super) struct Server(Process);

impl Server {
    /// Starts a server that writes into a folder. Its settings are in a file beside the folder. `node`: the name of this
    /// node.
    pub(super) fn start(folder: &Path, node: &str) -> Result<Self, CopyFailure> {
        let file = folder.with_file_name("rsyncd.conf");
        let settings = format!(
            "log file = /dev/null\nreverse lookup = no\n[copy]\npath = {}\nuse chroot = yes\nread only = no\n\
             write only = yes\nuid = 0\ngid = 0\nnumeric ids = yes\nmunge symlinks = no\n",
            folder.display()
        );
        std::fs::write(&file, settings).map_err(|error| {
            CopyFailure::lasting(format!("{node} can't write {}: {error}", file.display()))
        })?;
        let mut command = Command::new("rsync");
        command
            .args(["--server", "--daemon", "--config"])
            .arg(file)
            .arg(".");
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        Process::start(&mut command, node).map(Self)
    }

    /// Carries the bytes between the server and a stream, until the server has ended. The client gets its errors.
    pub(super) async fn receive(mut self, send: &mut SendStream, recv: &mut RecvStream) {
        let server = &mut self.0.0;
        let Some((mut input, mut output)) = server.stdin.take().zip(server.stdout.take()) else {
            return;
        };
        let receiving = async move {
            let _ = tokio::io::copy(recv, &mut input).await;
            drop(input);
            std::future::pending().await
        };
        tokio::select! {
            _ = tokio::io::copy(&mut output, send) => {}
            () = receiving => {}
        }
    }
}
