//! Notices that firewall rules or routes may have changed. The kernel reports that, except for the legacy iptables and for
//! settings.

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
    time::{Instant, sleep_until},
};

/// `NFNLGRP_NFTABLES`, as a bit.
const NFTABLES: u32 = 1 << 6;
/// `RTMGRP_LINK`, `RTMGRP_IPV4_ROUTE` and `RTMGRP_IPV4_RULE`.
const ROUTING: u32 = 0x01 | 0x40 | 0x80;
/// The other program may have more to do.
const PAUSE: Duration = Duration::from_secs(1);
/// Some effects of a change show only later. So further checks follow, with growing pauses up to this one.
const CHECK_EVERY: Duration = Duration::from_secs(120);

/// After a check, a slow or busy machine gets this many times as long for other work, up to a limit.
const REST_FACTOR: u32 = 20;
const REST_MAX: Duration = Duration::from_secs(8);

/// `None`: this process may not listen.
type Reports = Option<AsyncFd<OwnedFd>>;

pub(crate) struct Changes {
    firewall: Reports,
    routing: Reports,
    pause: Duration,
    rest_until: Instant,
    due: Instant,
}

#[expect(
    deprecated,
    reason = "its successor is unsafe, and this call is sound: the value owns its descriptor"
)]
fn subscribe(protocol: SockProtocol, groups: u32) -> io::Result<AsyncFd<OwnedFd>> {
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let socket = socket(AddressFamily::Netlink, SockType::Raw, flags, protocol)?;
    bind(socket.as_raw_fd(), &NetlinkAddr::new(0, groups))?;
    AsyncFd::with_interest(socket, Interest::READABLE)
}

/// An error of the socket means that reports were lost, and counts as one.
async fn next(reports: &Reports) -> Option<io::Result<usize>> {
    let read = |socket: &OwnedFd| Ok(recv(socket.as_raw_fd(), &mut [0], MsgFlags::empty())?);
    Some(reports.as_ref()?.async_io(Interest::READABLE, read).await)
}

impl Changes {
    pub(crate) fn watch() -> Self {
        Self {
            firewall: subscribe(SockProtocol::NetlinkNetFilter, NFTABLES).ok(),
            routing: subscribe(SockProtocol::NetlinkRoute, ROUTING).ok(),
            pause: CHECK_EVERY,
            rest_until: Instant::now(),
            due: Instant::now() + CHECK_EVERY,
        }
    }

    /// Waits until the kernel should be checked. No report is lost if this is cancelled.
    pub(crate) async fn suspected(&mut self) {
        loop {
            tokio::select! {
                () = sleep_until(self.due.max(self.rest_until)) => break,
                Some(_) = next(&self.firewall) => {}
                Some(_) = next(&self.routing) => {}
            }
            self.check_soon();
        }
        self.pause = CHECK_EVERY.min(self.pause * 4);
        self.due = Instant::now() + self.pause;
    }

    pub(crate) fn rest_after(&mut self, check: Duration) {
        self.rest_until = Instant::now() + REST_MAX.min(check * REST_FACTOR);
    }

    pub(crate) fn check_soon(&mut self) {
        self.pause = PAUSE;
        self.due = self.due.min(Instant::now() + PAUSE);
    }
}
