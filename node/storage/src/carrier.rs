//! Connects rsync to the agent.
//!
//! rsync reaches another machine through a program such as `ssh`. Here that program is `shoal __carry NAME`, which copies
//! bytes between rsync and a socket of the agent. The socket has no file, so it also works with a full disk.

use std::{
    ffi::OsString,
    io::{self, Read, Write},
    net::Shutdown,
    os::{
        fd::AsFd,
        linux::net::SocketAddrExt,
        unix::{ffi::OsStrExt, net},
    },
    process::ExitCode,
};

use shoal_host::entropy;
use tokio::net::{UnixListener, UnixStream};

pub(crate) const SUBCOMMAND: &str = "__carry";

/// Runs `shoal __carry NAME`.
pub(crate) fn run(mut arguments: impl Iterator<Item = OsString>) -> Option<ExitCode> {
    // rsync reports a connection that ends too early.
    Some(match carry(arguments.next()?.as_bytes()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    })
}

fn carry(name: &[u8]) -> io::Result<()> {
    let agent = net::UnixStream::connect_addr(&net::SocketAddr::from_abstract_name(name)?)?;
    let to_agent = agent.try_clone()?;
    // rsync gives this process sockets that don't block. Unlike `Stdout`, these have no buffer either.
    let [from_rsync, to_rsync] =
        [io::stdin().as_fd(), io::stdout().as_fd()].map(|one| one.try_clone_to_owned());
    let [from_rsync, to_rsync] = [from_rsync?, to_rsync?].map(net::UnixStream::from);
    from_rsync.set_nonblocking(false)?;
    to_rsync.set_nonblocking(false)?;
    std::thread::spawn(move || {
        // After an error, the other direction ends, too.
        let _ = copy(&from_rsync, &to_agent);
        to_agent.shutdown(Shutdown::Write)
    });
    copy(&agent, &to_rsync)
}

fn copy(mut from: &net::UnixStream, mut to: &net::UnixStream) -> io::Result<()> {
    let mut buffer = vec![0; 64 << 10];
    loop {
        match from.read(&mut buffer)? {
            0 => return Ok(()),
            length => to.write_all(&buffer[..length])?,
        }
    }
}

/// The agent's socket for one run of rsync.
pub(super) struct Socket {
    listener: UnixListener,
    name: String,
}

impl Socket {
    pub(super) fn listen() -> io::Result<Self> {
        let random: [u8; 16] = entropy::bytes().map_err(io::Error::other)?;
        let name = format!("shoal-{}", hex::encode(random));
        let listener = UnixListener::bind(format!("\0{name}"))?;
        Ok(Self { listener, name })
    }

    /// The command with which rsync connects. Its path works even if the agent's program was upgraded since its start.
    pub(super) fn command(&self) -> String {
        format!(
            "/proc/{}/exe {SUBCOMMAND} {}",
            std::process::id(),
            self.name
        )
    }

    /// Waits for the connection. Every local user can connect to such a socket, so other users are turned away.
    pub(super) async fn accept(self) -> io::Result<UnixStream> {
        loop {
            let (stream, _) = self.listener.accept().await?;
            let user = stream.peer_cred().map(|other| other.uid());
            if user.is_ok_and(|user| user == nix::unistd::geteuid().as_raw()) {
                return Ok(stream);
            }
        }
    }
}
