//! Messages to systemd (`sd_notify(3)`): the agent is ready, its status, its heartbeat, and which listening sockets
//! systemd keeps while the agent restarts (`systemd.service(5)`, `FileDescriptorStoreMax=`).
//!
//! A separate thread sends the messages: systemd may be slow to read them, and nothing else should wait for it. An
//! agent that systemd did not start sends nothing.

mod inherited;
mod listeners;

use std::{
    net::{IpAddr, Shutdown, TcpListener},
    os::{
        fd::{AsFd, OwnedFd},
        unix::net::UnixListener,
    },
    path::Path,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        mpsc::{Receiver, SyncSender, TrySendError, sync_channel},
    },
    time::Duration,
};

use sd_notify::NotifyState;
use socket2::SockRef;

use self::inherited::Inherited;

/// The maximum number of messages that wait for systemd. Further ones are dropped. A dropped heartbeat does no harm,
/// because the next one follows soon. A listening socket in a dropped message is not kept.
const QUEUE: usize = 2_048;
/// Heartbeats per watchdog timeout. systemd kills an agent that sends none for the whole timeout.
const HEARTBEATS_PER_TIMEOUT: u32 = 4;
/// The heartbeat interval if systemd has no watchdog for this agent.
const NEVER: Duration = Duration::from_secs(86_400);

/// Each heartbeat of a stopping agent asks for this much more time. The agent limits its stop itself.
const STOP_EXTENSION_MICROS: u32 = 60_000_000;

enum Message {
    Ready,
    Alive,
    Stopping,
    Status(String),
    Keep { name: String, socket: OwnedFd },
    Forget(String),
}

/// The connection to systemd, if systemd started this agent. Clones share it.
#[derive(Clone, Default)]
pub struct Systemd {
    /// None: systemd did not start this agent.
    messages: Option<SyncSender<Message>>,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    inherited: Inherited,
    is_ready: bool,
    status: String,
}

impl Systemd {
    /// Connects to the systemd that the environment names, and takes over the sockets that it kept. Call it once,
    /// before starting any process that could inherit the sockets.
    ///
    /// # Errors
    /// If the thread can't be started.
    pub fn of_environment() -> Result<Self, String> {
        if std::env::var_os("NOTIFY_SOCKET").is_none() {
            return Ok(Self::default());
        }
        let (messages, queue) = sync_channel(QUEUE);
        std::thread::Builder::new()
            .name("shoal-systemd".to_owned())
            .spawn(move || tell(&queue))
            .map_err(|error| format!("can't start the thread for systemd: {error}"))?;
        let systemd = Self {
            messages: Some(messages),
            state: Arc::default(),
        };
        let (inherited, unknown) = Inherited::of_environment();
        systemd.state().inherited = inherited;
        for name in unknown {
            systemd.forget(&name);
        }
        Ok(systemd)
    }

    /// Whether systemd started this agent.
    #[must_use]
    pub fn is_there(&self) -> bool {
        self.messages.is_some()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn say(&self, message: Message) {
        let Some(messages) = &self.messages else {
            return;
        };
        if let Err(TrySendError::Full(_)) = messages.try_send(message) {
            tracing::debug!("dropped a message to systemd: systemd does not read fast enough");
        }
    }

    /// Reports that the API answers. Only the first call counts.
    pub fn ready(&self) {
        if !std::mem::replace(&mut self.state().is_ready, true) {
            self.say(Message::Ready);
        }
    }

    /// Reports that the agent is stopping.
    pub fn stopping(&self) {
        self.say(Message::Stopping);
    }

    /// Sets the sentence that `systemctl status` shows.
    pub fn status(&self, sentence: String) {
        let is_news = self.state().status != sentence;
        if is_news {
            self.state().status.clone_from(&sentence);
            self.say(Message::Status(sentence));
        }
    }

    /// Sends a heartbeat. Call it only from the Tokio task that must not get stuck: if its heartbeats stop, systemd
    /// restarts the agent.
    pub fn alive(&self) {
        self.say(Message::Alive);
    }

    /// Sends heartbeats forever, while the Tokio task that must not get stuck waits for something else.
    pub async fn wait_alive(&self) -> std::convert::Infallible {
        loop {
            self.alive();
            tokio::time::sleep(self.alive_every()).await;
        }
    }

    /// The time between two calls of [`Self::alive`].
    #[must_use]
    pub fn alive_every(&self) -> Duration {
        let timeout = self.messages.as_ref().and(sd_notify::watchdog_enabled());
        timeout
            .map(|timeout| timeout / HEARTBEATS_PER_TIMEOUT)
            .filter(|every| !every.is_zero())
            .unwrap_or(NEVER)
    }

    /// Asks systemd to keep a listening socket until [`Self::close`]. Then clients can connect while the agent
    /// restarts: they wait for its answer.
    pub fn keep(&self, name: &str, socket: impl AsFd) {
        if !self.is_there() {
            return;
        }
        match socket.as_fd().try_clone_to_owned() {
            Ok(socket) => self.say(Message::Keep {
                name: name.to_owned(),
                socket,
            }),
            Err(error) => {
                tracing::warn!(socket = name, %error, "can't hand a listening socket to systemd: clients are refused while the agent restarts");
            }
        }
    }

    /// Asks systemd to close the socket that it keeps under this name.
    fn forget(&self, name: &str) {
        self.say(Message::Forget(name.to_owned()));
    }

    /// Closes this listening socket, and the copy that systemd keeps under this name.
    pub fn close(&self, name: &str, socket: &impl AsFd) {
        stop_listening(socket);
        self.forget(name);
    }

    /// Takes over the TCP listener that systemd has kept under this name since the agent's last run. `None` if there is
    /// no such listener. A listener with another IP address is closed, and the result is `None`, too.
    #[must_use]
    pub fn take_tcp(&self, name: &str, address: IpAddr) -> Option<TcpListener> {
        let taken = self.state().inherited.take_tcp(name)?;
        let is_same = taken.local_addr().is_ok_and(|own| own.ip() == address);
        if is_same && taken.set_nonblocking(true).is_ok() {
            return Some(taken);
        }
        // The agent listens on another address now.
        self.close(name, &taken);
        None
    }

    /// Takes over the Unix listener that systemd has kept under this name since the agent's last run. `None` if there
    /// is no such listener. A listener that clients can't reach at this path is closed, and the result is `None`, too.
    #[must_use]
    pub fn take_unix(&self, name: &str, path: &Path) -> Option<UnixListener> {
        let taken = self.state().inherited.take_unix(name)?;
        let own = taken.local_addr().ok();
        let is_same = own.is_some_and(|own| own.as_pathname() == Some(path));
        // The socket's file may have been removed. Then clients can't find this socket.
        if is_same && path.exists() && taken.set_nonblocking(true).is_ok() {
            return Some(taken);
        }
        self.forget(name);
        None
    }

    /// Closes the sockets of the agent's last run that were not taken over, unless `is_awaited` accepts their names.
    pub fn close_untaken(&self, is_awaited: impl Fn(&str) -> bool) {
        let closed = self.state().inherited.close(is_awaited);
        for name in closed {
            tracing::info!(socket = %name, "closed a listening socket of the agent's last run: it is not needed any more");
            self.forget(&name);
        }
    }
}

/// Shuts a listening socket down: clients are refused at once, and the port is free. Closing alone is not enough:
/// systemd has a copy of the socket, and on a busy machine closes it only seconds later.
fn stop_listening(socket: &impl AsFd) {
    if let Err(error) = SockRef::from(socket).shutdown(Shutdown::Both) {
        tracing::debug!(%error, "can't shut a listening socket down: its port stays taken until systemd closes it");
    }
}

/// Sends the messages to systemd in order, until all senders are dropped.
fn tell(queue: &Receiver<Message>) {
    let (mut has_failed, mut is_stopping) = (false, false);
    while let Ok(message) = queue.recv() {
        is_stopping |= matches!(message, Message::Stopping);
        let told = match &message {
            Message::Ready => sd_notify::notify(&[NotifyState::Ready]),
            Message::Alive if is_stopping => sd_notify::notify(&[
                NotifyState::Watchdog,
                NotifyState::ExtendTimeoutUsec(STOP_EXTENSION_MICROS),
            ]),
            Message::Alive => sd_notify::notify(&[NotifyState::Watchdog]),
            Message::Stopping => sd_notify::notify(&[NotifyState::Stopping]),
            Message::Status(sentence) => sd_notify::notify(&[NotifyState::Status(sentence)]),
            Message::Keep { name, socket } => sd_notify::notify_with_fds(
                &[NotifyState::FdStore, NotifyState::FdName(name)],
                &[socket.as_fd()],
            ),
            Message::Forget(name) => {
                sd_notify::notify(&[NotifyState::FdStoreRemove, NotifyState::FdName(name)])
            }
        };
        if let Err(error) = told
            && !std::mem::replace(&mut has_failed, true)
        {
            tracing::warn!(%error, "can't send messages to systemd: it may restart this agent");
        }
    }
}
