//! The program in the container that serves a shared volume. It runs OpenSSH's `sftp-server` for each session.
//!
//! The container has no network, and an empty, read-only image. Its programs come from the machine, through read-only
//! mounts. Clients can name any path, so `sftp-server` runs in a chroot, in which only the volume is writable.

use std::{
    fs, io,
    os::fd::OwnedFd,
    path::{Path, PathBuf},
    time::Duration,
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{UnixListener, UnixStream},
    process::Command,
    signal::unix::{SignalKind, signal},
    sync::mpsc,
    time::timeout,
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{
    mount::Mounts,
    session::{RECONNECT_TIME_MAX, Session, Stop, UNKNOWN, VERSION},
};

pub(super) const SUBCOMMAND: &str = "__serve";
/// The server's socket, in its current folder.
pub const SOCKET: &str = "shoal.sock";
/// That folder. It is a tmpfs outside of the chroot.
pub(crate) const FOLDER: &str = "/run";
/// The chroot. The spec of the service mounts the volume at `data` below it.
const CHROOT: &str = "/volume";
/// The path of this program in the container.
const PROGRAM: &str = "/shoal";
/// The folders of the machine with programs and libraries.
pub const PROGRAMS: [&str; 6] = [
    "/usr/lib",
    "/usr/lib64",
    "/usr/libexec",
    "/lib",
    "/lib64",
    "/lib32",
];
/// The places of `sftp-server` in the common distributions.
const SFTP_SERVERS: [&str; 4] = [
    "/usr/lib/openssh/sftp-server",
    "/usr/libexec/openssh/sftp-server",
    "/usr/lib/ssh/sftp-server",
    "/usr/libexec/sftp-server",
];
/// The maximum number of sessions of one node. A mount has only one, but the server may not know yet that it has ended.
const SESSIONS_MAX: usize = 4;
const HELLO_TIME_MAX: Duration = Duration::from_secs(10);

/// What the container needs to run the server.
pub(crate) struct Needs {
    pub(crate) command: Vec<String>,
    /// Read-only mounts: each has a path on the machine, and the path in the container.
    pub(crate) mounts: Vec<(String, String)>,
}

/// The only capabilities of the container.
pub(crate) const CAPABILITIES: [&str; 5] =
    ["CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "SYS_CHROOT"];

/// The path of `sftp-server`. `node`: the name of this node.
///
/// # Errors
/// That it is missing, for users. Shoal's package only suggests it, because it recommends an SSH server.
pub fn sftp_server(node: &str) -> Result<&'static str, String> {
    let mut paths = SFTP_SERVERS.into_iter();
    paths.find(|path| Path::new(path).exists()).ok_or_else(|| {
        format!(
            "{node} lacks sftp-server. To install it there: sudo apt install --no-install-recommends openssh-sftp-server"
        )
    })
}

/// `node`: the name of this node. The error is for users.
pub(crate) fn needs(node: &str, mounts: &Mounts) -> Result<Needs, String> {
    let exists = |path: &&str| Path::new(path).exists();
    let sftp_server = sftp_server(node)?;
    let program =
        super::program().map_err(|error| format!("{node} can't find Shoal's program: {error}"))?;
    let folders = PROGRAMS.into_iter().filter(exists);
    let folders = folders.flat_map(|path| {
        [path.to_owned(), format!("{CHROOT}{path}")].map(|target| (path.to_owned(), target))
    });
    let users = mounts
        .users_file()
        .map_err(|error| format!("{node} can't write a file in /run: {error}"))?;
    let files = [
        (program.display().to_string(), PROGRAM.to_owned()),
        (users.display().to_string(), format!("{CHROOT}/etc/passwd")),
        ("/dev/null".to_owned(), format!("{CHROOT}/dev/null")),
    ];
    Ok(Needs {
        command: [PROGRAM, SUBCOMMAND, sftp_server].map(str::to_owned).into(),
        mounts: folders.chain(files).collect(),
    })
}

/// Identifies a session.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Id {
    /// The node with the mount. This machine's agent sends it before the bytes of the link.
    node: u128,
    session: u128,
}

/// A new connection of a session, and how many bytes the link has delivered.
type Attempt = (UnixStream, u64);

pub(super) async fn run(sftp_server: PathBuf) -> io::Result<()> {
    // The server holds the open files of all tasks of a machine, and Docker 29 allows only 1,024 by default.
    shoal_host::descriptors::raise();
    let mut terminated = signal(SignalKind::terminate())?;
    let _ = fs::remove_file(SOCKET);
    let listener = UnixListener::bind(SOCKET)?;
    // The current folder stays, because the agent finds the socket there.
    std::os::unix::fs::chroot(CHROOT)?;
    let (stop, tasks) = (CancellationToken::new(), TaskTracker::new());
    let (greeted, mut hellos) = mpsc::channel(16);
    // The oldest comes first.
    let mut sessions: Vec<(Id, mpsc::Sender<Attempt>)> = Vec::new();
    loop {
        let (id, is_new, mut attempt) = tokio::select! {
            accepted = listener.accept() => {
                tokio::spawn(timeout(HELLO_TIME_MAX, read_hello(accepted?.0, greeted.clone())));
                continue;
            }
            Some(hello) = hellos.recv() => hello,
            _ = terminated.recv() => break,
        };
        sessions.retain(|(_, session)| !session.is_closed());
        if is_new && sessions.iter().all(|(other, _)| *other != id) {
            let mut of_node = (0..sessions.len())
                .rev()
                .filter(|at| sessions[*at].0.node == id.node);
            if let Some(oldest) = of_node.nth(SESSIONS_MAX - 1) {
                sessions.remove(oldest);
            }
            let (session, attempts) = mpsc::channel(1);
            sessions.push((id, session));
            let (ended, program) = (stop.child_token(), sftp_server.clone());
            tasks.spawn(async move {
                let _ends_program = ended.clone().drop_guard();
                match start(&program, ended) {
                    Ok(session) => serve(session, attempts).await,
                    Err(error) => super::complain(&format!("can't start sftp-server: {error}")),
                }
            });
        }
        // If one of these fails, the link tries again.
        match sessions.iter().find(|(other, _)| *other == id) {
            Some((_, session)) => drop(session.try_send(attempt)),
            None => drop(attempt.0.write_u64(UNKNOWN).await),
        }
    }
    // Each session tells its link about the end. Further operations then wait for the next server instead of failing.
    stop.cancel();
    tasks.close();
    let _ = timeout(Duration::from_secs(2), tasks.wait()).await;
    Ok(())
}

async fn read_hello(
    mut connection: UnixStream,
    hellos: mpsc::Sender<(Id, bool, Attempt)>,
) -> io::Result<()> {
    let node = connection.read_u128().await?;
    if connection.read_u8().await? != VERSION {
        return Ok(());
    }
    let is_new = connection.read_u8().await? != 0;
    let id = Id {
        node,
        session: connection.read_u128().await?,
    };
    let delivered = connection.read_u64().await?;
    hellos
        .send((id, is_new, (connection, delivered)))
        .await
        .map_err(io::Error::other)
}

/// Starts `sftp-server`. It ends when `stop` is cancelled.
fn start(sftp_server: &Path, stop: CancellationToken) -> io::Result<Session> {
    let (own, theirs) = std::os::unix::net::UnixStream::pair()?;
    own.set_nonblocking(true)?;
    let mut command = Command::new(sftp_server);
    // The client's kernel has already applied the umask of the program that creates a file.
    command
        .args(["-u", "0"])
        .current_dir("/")
        .kill_on_drop(true);
    command
        .stdin(OwnedFd::from(theirs.try_clone()?))
        .stdout(OwnedFd::from(theirs));
    let mut child = command.spawn()?;
    tokio::spawn(stop.run_until_cancelled_owned(async move { child.wait().await }));
    Ok(Session::new(UnixStream::from_std(own)?))
}

/// Carries a session over one connection after the other. A new connection replaces the old one, which may be dead.
async fn serve(mut session: Session, mut attempts: mpsc::Receiver<Attempt>) {
    let mut next = attempts.recv().await;
    while let Some((mut connection, theirs)) = next {
        let carried = async {
            match connection.write_u64(session.delivered).await {
                Ok(()) => session.carry(connection, theirs).await,
                Err(_) => Stop::Broken,
            }
        };
        next = tokio::select! {
            attempt = attempts.recv() => attempt,
            stop = carried => match stop {
                Stop::Broken => timeout(RECONNECT_TIME_MAX, attempts.recv()).await.ok().flatten(),
                Stop::Ended => None,
            },
        };
    }
}
