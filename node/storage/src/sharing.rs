//! Carries the bytes of shared volumes between their mounts and their servers, and removes mounts that are over.
//!
//! `node/runtime/src/sharing/` has the processes on both ends. They keep their sessions if a connection of this module breaks.

use std::{
    fs,
    fs::File,
    io,
    os::{fd::AsRawFd, unix::fs::FileTypeExt},
    sync::Arc,
    time::Duration,
};

use rustix::fs::{Mode, OFlags};
use shoal_membership::NodeId;
use shoal_net::{RecvStream, SendStream};
use shoal_runtime::sharing::{mount::Mounts, server};
use shoal_scheduler::{
    task::TaskState,
    view::{ClusterView, NodeStatus},
    volume::CopyFailure,
};
use tokio::{
    io::{
        AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, copy_bidirectional_with_sizes,
        join,
    },
    net::{UnixListener, UnixStream},
    time::sleep,
};

use crate::{
    machine::Machine,
    wire::{self, Call, Request},
};

/// How often the mounts are checked, if there are any.
const CHECK_EVERY: Duration = Duration::from_secs(3);
const BUFFER_BYTES: usize = 128 << 10;

/// The node on which the server of a volume runs, and the id of its process there.
fn server_of(view: &ClusterView, volume: &str) -> Option<(NodeId, Option<u32>)> {
    let mut services = view.services.values();
    let server = services.find(|one| one.spec.served_volume() == Some(volume))?;
    let home = view.homes.iter().find(|(slot, _)| slot.0 == server.id)?.1;
    let is_up = view.nodes.get(home)?.status != NodeStatus::Down;
    let mut tasks = view
        .tasks
        .values()
        .filter(|task| is_up && task.node == *home);
    let task = tasks
        .find(|task| task.report.service == server.id && task.report.state == TaskState::Running)?;
    Some((task.node, task.report.pid))
}

fn is_mounted_by(spec: &shoal_scheduler::spec::ServiceSpec, volume: &str) -> bool {
    let mut mounts = spec.container().mounts.iter();
    mounts.any(|mount| mount.is_shared() && mount.source == volume)
}

/// Whether a worker may use a volume: it runs a service that mounts the volume.
pub(super) fn may_mount(view: &ClusterView, worker: NodeId, volume: &str) -> bool {
    let placed = view
        .nodes
        .get(&worker)
        .into_iter()
        .flat_map(|node| &node.placed);
    let mut services = placed.filter_map(|service| view.services.get(service));
    services.any(|service| is_mounted_by(&service.spec, volume))
}

/// Connects the mount of a node to the server of a volume on this machine.
async fn connect(machine: &Machine, from: NodeId, volume: &str) -> io::Result<UnixStream> {
    let server = server_of(&machine.view.borrow(), volume);
    let pid = server.and_then(|(node, pid)| pid.filter(|_| node == machine.me()));
    let path = format!(
        "/proc/{}/cwd/{}",
        pid.ok_or(io::ErrorKind::NotFound)?,
        server::SOCKET
    );
    // A link in the server's container could lead to any socket of this machine.
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let socket = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    if !socket.metadata()?.file_type().is_socket() {
        return Err(io::ErrorKind::NotFound.into());
    }
    let mut server = UnixStream::connect(format!("/proc/self/fd/{}", socket.as_raw_fd())).await?;
    server.write_all(from.as_bytes()).await?;
    Ok(server)
}

/// Connects another node's mount to the server on this machine.
pub(super) async fn serve(
    machine: &Machine,
    from: NodeId,
    volume: &str,
    send: &mut SendStream,
    recv: &mut RecvStream,
) {
    let server = connect(machine, from, volume).await;
    let answer = server.as_ref().map(drop);
    let answer = answer
        .map_err(|error| CopyFailure::interruption(format!("the server does not answer: {error}")));
    wire::answer(send, &answer).await;
    let Ok(mut server) = server else {
        return;
    };
    let is_refused = async {
        let mut view = machine.view.clone();
        let is_manager =
            |view: &ClusterView| view.nodes.get(&from).is_some_and(|node| !node.is_demoted);
        let _ = view
            .wait_for(|view| !is_manager(view) && !may_mount(view, from, volume))
            .await;
        // The worker's last task may still be stopping.
        sleep(Duration::from_secs(30)).await;
    };
    let mut stream = join(recv, send);
    tokio::select! {
        _ = copy_bidirectional_with_sizes(&mut server, &mut stream, BUFFER_BYTES, BUFFER_BYTES) => {}
        () = is_refused => {}
    }
}

/// Connects a mount of this machine to its server. If that fails, the mount's link tries again.
async fn forward(machine: &Machine, link: UnixStream) -> Option<()> {
    let (mut link, mut line) = (BufReader::new(link), String::new());
    (&mut link).take(256).read_line(&mut line).await.ok()?;
    let volume = line.trim_end();
    let (node, _) = server_of(&machine.view.borrow(), volume)?;
    if node == machine.me() {
        let mut server = connect(machine, node, volume).await.ok()?;
        return copy_bidirectional_with_sizes(&mut link, &mut server, BUFFER_BYTES, BUFFER_BYTES)
            .await
            .ok()
            .map(drop);
    }
    let carried = async {
        let request = Request::Mount {
            volume: volume.to_owned(),
        };
        let mut call = Call::open(machine, node, &request).await.ok()?;
        call.answer::<()>().await.ok()?;
        let mut stream = join(call.recv, call.send);
        copy_bidirectional_with_sizes(&mut link, &mut stream, BUFFER_BYTES, BUFFER_BYTES)
            .await
            .ok()
    };
    let mut view = machine.view.clone();
    let is_gone = view.wait_for(|view| {
        view.nodes
            .get(&node)
            .is_none_or(|one| one.status == NodeStatus::Down)
    });
    tokio::select! {
        carried = carried => carried.map(drop),
        _ = is_gone => None,
    }
}

/// Serves this machine's mounts, from the moment at which the cluster has a shared volume.
pub(super) async fn run(machine: Arc<Machine>) {
    let Some(mounts) = machine.engine.mounts() else {
        return;
    };
    let mut view = machine.view.clone();
    let has_servers = |view: &Arc<ClusterView>| {
        view.services
            .values()
            .any(|one| one.spec.served_volume().is_some())
    };
    if mounts.list().is_empty() && view.wait_for(has_servers).await.is_err() {
        return;
    }
    let _ = fs::remove_file(mounts.socket());
    let listener = match mounts
        .create()
        .and_then(|()| UnixListener::bind(mounts.socket()))
    {
        Ok(listener) => listener,
        Err(error) => {
            return tracing::warn!(%error, socket = %mounts.socket().display(), "this node can't mount shared volumes: it can't listen on its socket for them");
        }
    };
    let accepting = async {
        loop {
            let Ok((link, _)) = listener.accept().await else {
                sleep(CHECK_EVERY).await;
                continue;
            };
            let (stop, machine) = (machine.stop.clone(), machine.clone());
            tokio::spawn(
                stop.run_until_cancelled_owned(async move { forward(&machine, link).await }),
            );
        }
    };
    let checking = async {
        loop {
            sleep(CHECK_EVERY).await;
            check(&machine, &mounts).await;
        }
    };
    tokio::join!(accepting, checking);
}

/// Removes the mounts that nothing uses, and those whose sshfs has ended.
async fn check(machine: &Machine, mounts: &Mounts) -> Option<()> {
    let listed = mounts.clone();
    for (volume, runs) in tokio::task::spawn_blocking(move || listed.list())
        .await
        .ok()?
    {
        let is_wanted = machine
            .view
            .borrow()
            .services
            .values()
            .any(|one| is_mounted_by(&one.spec, &volume));
        if runs && is_wanted {
            continue;
        }
        let name = Mounts::name_on_engine(&volume);
        let users = machine.engine.users_of(&name).await.ok()?;
        for user in users.iter().filter(|user| !runs && user.is_task) {
            tracing::warn!(%volume, container = %user.name, "the mount of a shared volume has ended: restarting a task that uses it");
            machine.engine.crash(&user.name).await.ok()?;
        }
        if runs && !users.is_empty() {
            continue;
        }
        let mounts = mounts.clone();
        tokio::task::spawn_blocking(move || mounts.unmount(&volume))
            .await
            .ok()?;
        if !is_wanted {
            // This fails if another container has used the volume. The engine's volume has no files of its own.
            let _ = machine.engine.remove_volume(&name).await;
        }
    }
    Some(())
}
