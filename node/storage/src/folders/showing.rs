//! Shows the live data of a folder on the folder's machine: sshfs reads it from an `sftp-server` that can't write.
//!
//! A session lasts as long as its stream. When it ends, the old files show again, so no read waits for a machine that is down.

use std::{
    os::{fd::OwnedFd, unix::fs::MetadataExt},
    path::{Path, PathBuf},
    process::Stdio,
    sync::Arc,
    time::Duration,
};

use shoal_membership::NodeId;
use shoal_net::{RecvStream, SendStream};
use shoal_runtime::{
    docker::cover,
    sharing::{mount, server},
};
use shoal_scheduler::{
    spec::Folder,
    view::{ClusterView, NodeStatus},
    volume::CopyFailure,
};
use tokio::{
    io::copy,
    net::UnixStream,
    process::Command,
    task::JoinHandle,
    time::{Instant, sleep},
};

use crate::{
    files,
    machine::Machine,
    rsync::{CONFINE, Process},
    wire::{self, Call, Request},
};

/// The kernel checks owners and modes as in any folder. Without the cache, new files appear at once.
const OPTIONS: &str = "passive,ro,allow_other,default_permissions,nosuid,nodev,dir_cache=no";
/// Runs `$2` in a root in memory at `$0`, which has only the folder `$1`, and the programs in the further folders.
const JAILED: &str = r#"set -e; data=$1 server=$2; shift 2; mount --no-mtab -t tmpfs folder "$0"; mkdir "$0/data" "$0/dev" "$0/etc"
for programs; do mkdir -p "$0$programs"; mount --no-mtab --bind -o ro "$programs" "$0$programs"; done
: >"$0/dev/null"; mount --no-mtab --bind /dev/null "$0/dev/null"; echo root:x:0:0::/: >"$0/etc/passwd"
confine "$data" "$0/data"; exec chroot "$0" "$server" -R"#;
/// After a session that has failed for good, such as for a missing program.
const AGAIN_AFTER: Duration = Duration::from_secs(60);
const PACE: Duration = Duration::from_millis(500);

/// The sessions of one folder. Dropping it ends the present one.
#[derive(Default)]
pub(super) struct Showing(Option<(NodeId, JoinHandle<()>)>);

impl Drop for Showing {
    fn drop(&mut self) {
        self.0.iter().for_each(|(_, task)| task.abort());
    }
}

impl Showing {
    /// Keeps a session with the home of an anchor's data. Returns whether the folder shows that data. `real`: its `path` without links.
    pub(super) fn follow(
        &mut self,
        machine: &Arc<Machine>,
        (volume, home): (&str, NodeId),
        (real, path): (&Path, &Path),
    ) -> bool {
        match &self.0 {
            Some((node, task)) if !task.is_finished() => {
                if *node != home {
                    task.abort();
                }
                return *node == home && cover::is_live(real);
            }
            _ => {}
        }
        let (machine, volume) = (machine.clone(), volume.to_owned());
        let (real, path) = (real.to_owned(), path.to_owned());
        let work = machine.stop.clone().run_until_cancelled_owned(async move {
            if let Err(failure) = show(&machine, (volume, home), real, path.clone()).await
                && !failure.is_interruption
            {
                tracing::warn!(folder = %path.display(), error = %failure.reason, "a folder can't show the data that has moved away");
                sleep(AGAIN_AFTER).await;
            }
        });
        self.0 = Some((home, tokio::spawn(async { work.await.unwrap_or_default() })));
        false
    }
}

/// A running sshfs. Dropping it leaves the old files and their note, also if the agent stops.
struct Mounted {
    sshfs: Option<Process>,
    real: PathBuf,
    path: PathBuf,
    note: String,
}

impl Drop for Mounted {
    fn drop(&mut self) {
        drop(self.sshfs.take());
        if cover::is_live(&self.real) {
            cover::end_live(&self.real);
            super::notes::set(&self.path, Some(&self.note));
        }
    }
}

fn is_down(view: &ClusterView, node: NodeId) -> bool {
    (view.nodes.get(&node)).is_none_or(|one| one.status == NodeStatus::Down)
}

/// Starts a program that talks on its standard input and output.
fn start(machine: &Machine, mut command: Command) -> Result<(UnixStream, Process), CopyFailure> {
    let connected = std::os::unix::net::UnixStream::pair().and_then(|(own, theirs)| {
        own.set_nonblocking(true)?;
        command.stdin(OwnedFd::from(theirs.try_clone()?));
        command.stdout(OwnedFd::from(theirs)).stderr(Stdio::null());
        UnixStream::from_std(own)
    });
    let own = connected.map_err(|error| CopyFailure::interruption(error.to_string()))?;
    Ok((own, Process::start(&mut command, &machine.own_name())?))
}

/// Returns when either side has ended. It does not pass that end on: see [`cover::end_live`].
async fn carry(program: &mut UnixStream, send: &mut SendStream, recv: &mut RecvStream) {
    let (mut output, mut input) = program.split();
    tokio::select! {
        _ = copy(&mut output, send) => {}
        _ = copy(recv, &mut input) => {}
    }
}

async fn show(
    machine: &Machine,
    (volume, home): (String, NodeId),
    real: PathBuf,
    path: PathBuf,
) -> Result<(), CopyFailure> {
    // An agent that was killed leaves its mount.
    cover::end_live(&real);
    let mut view = machine.view.clone();
    let _ = view.wait_for(|view| !is_down(view, home)).await;
    let mut call = Call::open(machine, home, &Request::ShowFolder { volume }).await?;
    call.answer::<()>().await?;
    let options = files::blocking(|| mount::with_all_links(OPTIONS)).await;
    let options = options.map_err(|error| CopyFailure::lasting(error.to_string()))?;
    let mut command = Command::new("sshfs");
    let names = format!("fsname={},subtype={}", cover::LIVE, cover::LIVE);
    command.arg("-f").arg(format!("-o{options},{names}"));
    command.arg(":/data").arg(&real);
    let (mut socket, sshfs) = start(machine, command)?;
    let (began, note) = (Instant::now(), super::notes::text(&path, &call.node));
    let mounted = Mounted {
        sshfs: Some(sshfs),
        real,
        path,
        note,
    };
    tokio::select! {
        () = carry(&mut socket, &mut call.send, &mut call.recv) => {}
        _ = async { view.wait_for(|view| is_down(view, home)).await.map(drop) } => {}
    }
    match began.elapsed() < PACE * 4 && !cover::is_live(&mounted.real) {
        true => Err(CopyFailure::lasting(format!(
            "sshfs on {} or sftp-server on {} has ended at once",
            machine.own_name(),
            call.node
        ))),
        false => Ok(()),
    }
}

/// The files of an anchor whose home is this machine, and their inode.
async fn live_files(
    machine: &Machine,
    from: NodeId,
    volume: &str,
) -> Result<(PathBuf, u64), CopyFailure> {
    let me = machine.own_name();
    let found = machine.expected_volume(volume).filter(|_| {
        let data = machine.data.borrow();
        (data.volumes.iter()).any(|one| one.node == machine.me() && one.name == volume)
    });
    let not_here = || CopyFailure::interruption(format!("the data is not on {me}"));
    let found = found.ok_or_else(not_here)?;
    if machine.is_locked() && !is_folder_of(&machine.view.borrow(), from, volume) {
        return Err(CopyFailure::lasting(crate::LOCKED.to_owned()));
    }
    let looking = files::blocking(move || {
        let files = found.contents();
        Ok((files.metadata()?.ino(), files))
    });
    let (inode, files) = looking.await.map_err(|_| not_here())?;
    Ok((files, inode))
}

fn is_folder_of(view: &ClusterView, node: NodeId, volume: &str) -> bool {
    let mut folders = (view.services.values()).flat_map(|one| one.spec.extras().folders);
    folders.any(|one| {
        one.node == node.to_string() && one.anchor.strip_prefix(Folder::ANCHORS) == Some(volume)
    })
}

/// Serves a session, until the data leaves this machine or a restore replaces it.
pub(crate) async fn serve(
    machine: &Machine,
    from: NodeId,
    volume: &str,
    send: &mut SendStream,
    recv: &mut RecvStream,
) {
    let starting = async {
        let (found, root) = (
            live_files(machine, from, volume).await?,
            machine.data_dir.join("volumes"),
        );
        let program = server::sftp_server(&machine.own_name()).map_err(CopyFailure::lasting)?;
        std::fs::create_dir_all(&root).map_err(|error| machine.file_failure(volume, &error))?;
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", &format!("{CONFINE}\n{JAILED}")]);
        command.arg(root).arg(&found.0).arg(program);
        command.args(
            server::PROGRAMS
                .iter()
                .filter(|path| Path::new(path).exists()),
        );
        Ok((start(machine, command)?, found))
    };
    let started: Result<_, CopyFailure> = starting.await;
    wire::answer(send, &started.as_ref().map(drop).map_err(Clone::clone)).await;
    let Ok(((mut socket, _server), found)) = started else {
        return;
    };
    let is_replaced = async {
        while live_files(machine, from, volume)
            .await
            .is_ok_and(|now| now == found)
        {
            sleep(PACE * 2).await;
        }
    };
    tokio::select! {
        () = carry(&mut socket, send, recv) => {}
        () = is_replaced => {}
    }
}
