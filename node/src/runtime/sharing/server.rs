//! The program in the container that serves a shared volume. It runs OpenSSH's `sftp-server` for each session.
//!
//! The container has no network, and an empty image. Its programs come from the machine, through read-only mounts.

use std::{
    collections::BTreeMap,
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

use super::session::{PATIENCE, Session, Stop, UNKNOWN, VERSION};

pub(super) const SUBCOMMAND: &str = "__serve";
/// The server's socket, in its container.
pub(crate) const SOCKET: &str = "/shoal.sock";
/// The path of this program in the container.
const PROGRAM: &str = "/shoal";
/// The folders of the machine with programs and libraries.
const PROGRAMS: [&str; 4] = ["/usr", "/lib", "/lib64", "/lib32"];
/// The places of `sftp-server` in the common distributions.
const SFTP_SERVERS: [&str; 4] = [
    "/usr/lib/openssh/sftp-server",
    "/usr/libexec/openssh/sftp-server",
    "/usr/lib/ssh/sftp-server",
    "/usr/libexec/sftp-server",
];
const SESSIONS_MAX: usize = 256;
const HELLO_TIME_MAX: Duration = Duration::from_secs(10);

/// What the container needs to run the server.
pub(in crate::runtime) struct Needs {
    pub(in crate::runtime) command: Vec<String>,
    /// Read-only mounts: each has a path on the machine, and the path in the container.
    pub(in crate::runtime) mounts: Vec<(String, String)>,
}

/// `node`: the name of this node. The error is for users.
pub(in crate::runtime) fn needs(node: &str) -> Result<Needs, String> {
    let exists = |path: &&str| Path::new(path).exists();
    let sftp_server = SFTP_SERVERS.into_iter().find(exists).ok_or_else(|| {
        format!(
            "{node} lacks sftp-server. To install it there: sudo apt install openssh-sftp-server"
        )
    })?;
    let program =
        super::program().map_err(|error| format!("{node} can't find Shoal's program: {error}"))?;
    let folders = PROGRAMS.into_iter().filter(exists);
    let folders = folders.map(|path| (path.to_owned(), path.to_owned()));
    Ok(Needs {
        command: [PROGRAM, SUBCOMMAND, sftp_server].map(str::to_owned).into(),
        mounts: folders
            .chain([(program.display().to_string(), PROGRAM.to_owned())])
            .collect(),
    })
}

/// A new connection of a session, and how many bytes the link has delivered.
type Attempt = (UnixStream, u64);

pub(super) async fn run(sftp_server: PathBuf) -> io::Result<()> {
    let mut terminated = signal(SignalKind::terminate())?;
    // sftp-server refuses to run without a name for its user.
    fs::write("/etc/passwd", "root:x:0:0::/volume:\n")?;
    let _ = fs::remove_file(SOCKET);
    let listener = UnixListener::bind(SOCKET)?;
    let (stop, tasks) = (CancellationToken::new(), TaskTracker::new());
    let (greeted, mut hellos) = mpsc::channel(16);
    let mut sessions: BTreeMap<u128, mpsc::Sender<Attempt>> = BTreeMap::new();
    loop {
        let (id, is_new, mut attempt) = tokio::select! {
            accepted = listener.accept() => {
                tokio::spawn(timeout(HELLO_TIME_MAX, read_hello(accepted?.0, greeted.clone())));
                continue;
            }
            Some(hello) = hellos.recv() => hello,
            _ = terminated.recv() => break,
        };
        sessions.retain(|_, session| !session.is_closed());
        if is_new && sessions.len() < SESSIONS_MAX && !sessions.contains_key(&id) {
            let (session, attempts) = mpsc::channel(1);
            sessions.insert(id, session);
            tasks.spawn(serve(start(&sftp_server, &stop, &tasks)?, attempts));
        }
        // If one of these fails, the link tries again.
        match sessions.get(&id) {
            Some(session) => drop(session.try_send(attempt)),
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
    hellos: mpsc::Sender<(u128, bool, Attempt)>,
) -> io::Result<()> {
    if connection.read_u8().await? != VERSION {
        return Ok(());
    }
    let is_new = connection.read_u8().await? != 0;
    let (id, delivered) = (connection.read_u128().await?, connection.read_u64().await?);
    hellos
        .send((id, is_new, (connection, delivered)))
        .await
        .map_err(io::Error::other)
}

/// Starts `sftp-server`. It ends with its session, or when `stop` is cancelled.
fn start(sftp_server: &Path, stop: &CancellationToken, tasks: &TaskTracker) -> io::Result<Session> {
    let (own, theirs) = std::os::unix::net::UnixStream::pair()?;
    own.set_nonblocking(true)?;
    let mut command = Command::new(sftp_server);
    // The client's kernel has already applied the umask of the program that creates a file.
    command.args(["-u", "0"]).kill_on_drop(true);
    command
        .stdin(OwnedFd::from(theirs.try_clone()?))
        .stdout(OwnedFd::from(theirs));
    let mut child = command.spawn()?;
    tasks.spawn(
        stop.clone()
            .run_until_cancelled_owned(async move { child.wait().await }),
    );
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
                Stop::Broken => timeout(PATIENCE, attempts.recv()).await.ok().flatten(),
                Stop::Ended => None,
            },
        };
    }
}
