//! Notices that firewall rules may have been deleted. nftables reports its changes, but the legacy iptables does not.

use std::{
    io,
    os::fd::{AsRawFd, OwnedFd},
    time::Duration,
};

use nix::sys::socket::{
    AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, recv, socket,
};
use tokio::{
    io::{Interest, unix::AsyncFd},
    time::{Instant, sleep_until, timeout_at},
};

/// `NFNLGRP_NFTABLES`, as a bit.
const NFTABLES: u32 = 1 << 6;
/// The other program may have more to do.
const PAUSE: Duration = Duration::from_secs(1);
const CHECK_EVERY: Duration = Duration::from_secs(120);

pub(crate) struct Deletions {
    /// None: this process may not listen.
    reports: Option<AsyncFd<OwnedFd>>,
    due: Instant,
}

#[expect(
    deprecated,
    reason = "its successor is unsafe, and this call is sound: the value owns its descriptor"
)]
fn subscribe() -> io::Result<AsyncFd<OwnedFd>> {
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let socket = socket(
        AddressFamily::Netlink,
        SockType::Raw,
        flags,
        SockProtocol::NetlinkNetFilter,
    )?;
    bind(socket.as_raw_fd(), &NetlinkAddr::new(0, NFTABLES))?;
    AsyncFd::with_interest(socket, Interest::READABLE)
}

impl Deletions {
    pub(crate) fn watch() -> Self {
        Self {
            reports: subscribe().ok(),
            due: Instant::now() + CHECK_EVERY,
        }
    }

    /// Waits until the rules should be checked. No report is lost if this is cancelled.
    pub(crate) async fn suspected(&mut self) {
        let read = |socket: &OwnedFd| Ok(recv(socket.as_raw_fd(), &mut [0], MsgFlags::empty())?);
        // An error of the socket means that reports were lost, and counts as one.
        while let Some(reports) = &self.reports
            && Instant::now() < self.due
            && timeout_at(self.due, reports.async_io(Interest::READABLE, read))
                .await
                .is_ok()
        {
            self.due = self.due.min(Instant::now() + PAUSE);
        }
        sleep_until(self.due).await;
        self.due = Instant::now() + CHECK_EVERY;
    }
}
