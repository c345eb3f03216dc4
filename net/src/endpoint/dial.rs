//! Makes outgoing connections on demand. Dials all addresses of a peer in the background, with backoff.

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use shoal_membership::NodeId;
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{
    accept, copies,
    inner::{Inner, jitter},
    serve,
};
use crate::{
    alpn::{self, Class, Purpose},
    close_reason::CloseReason,
    hello::{self, Hello, NoHello},
    incoming::Incoming,
    peers::{Link, canonical},
    tls,
};

/// The next address is tried when the previous one has not answered for this long (RFC 8305).
const STAGGER: Duration = Duration::from_millis(250);

/// While a dial runs, the peer may call from other addresses. The dial tries these only until it has tried this many.
const TRIED_MAX: usize = 32;

/// If the peer prefers a connection that it dialled itself, this node waits this long for that connection. It usually
/// arrives within a round trip.
const WINNER_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a dial failed if a node with another key, which is not in this cluster, answers at the peer's address.
const HAS_LEFT: &str = "the machine there is not in this cluster any more, or another machine has the address. If \
    the node has left, remove it from the list with `shoal node rm`";

/// Why there is no connection with a peer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unconnected {
    /// The peer is not trusted, is this node itself, or can't be remembered because there are too many peers.
    #[error("the peer is refused: {0}")]
    Untrusted(CloseReason),
    /// No address of the peer is known.
    #[error("no address of the peer is known")]
    NoAddress,
    /// No dial has succeeded: the peer did not answer, or one of the two nodes refused the other.
    #[error("the peer can't be reached: {0}")]
    Unreachable(String),
    /// The endpoint is closed.
    #[error("this node's endpoint is closed")]
    Closed,
}

/// Why a connection is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wish {
    /// There is something to send, and no caller waits.
    Background,
    /// A caller waits for the connection.
    Urgent,
    /// The current connection may be dead.
    Anew,
}

/// Starts a dial, unless one is running or the backoff forbids it. Returns whether a dial is running now.
pub(super) fn start_dial(
    inner: &Arc<Inner>,
    to: NodeId,
    class: Class,
    wish: Wish,
) -> Result<bool, Unconnected> {
    if inner.is_stopping() {
        return Err(Unconnected::Closed);
    }
    let mut peers = inner.peers();
    let cluster = peers.trust.cluster;
    if to == inner.identity.id {
        return Err(Unconnected::Untrusted(CloseReason::OwnIdentity));
    }
    let peer = peers.trusted(to).map_err(Unconnected::Untrusted)?;
    let addresses = peer.dial_addresses();
    let links = peer.links_of(class);
    if links.dialling {
        return Ok(true);
    }
    if addresses.is_empty() {
        return Err(Unconnected::NoAddress);
    }
    let now = Instant::now();
    let is_allowed = match wish {
        Wish::Anew => links.backoff.is_rested(now),
        _ => links.backoff.allows(now, wish == Wish::Urgent),
    };
    if !is_allowed {
        return Ok(false);
    }
    links.backoff.record_attempt(now);
    links.begin_dial();
    let epoch = links.epoch.saturating_add(1);
    drop(peers);
    let dial = Dial {
        to,
        class,
        epoch,
        alpn: alpn::offered(class, &cluster),
    };
    inner.spawn(run(inner.clone(), dial, addresses));
    Ok(true)
}

/// A dial to be made.
struct Dial {
    to: NodeId,
    class: Class,
    epoch: u32,
    alpn: Vec<Vec<u8>>,
}

async fn run(inner: Arc<Inner>, dial: Dial, addresses: Vec<SocketAddr>) {
    let dial = Arc::new(dial);
    let result = match race(&inner, &dial, addresses).await {
        Ok(connection) => introduce(&inner, &dial, connection).await,
        Err(error) => Err(error),
    };
    settle(&inner, &dial, result.as_ref().err());
    if let Ok(link) = result {
        // A new Tokio task, because the future of a dial is large, and serving lasts as long as the connection.
        inner.spawn(serve::serve(inner.clone(), link));
    }
}

/// Records how a dial ended, and wakes the callers that wait for it.
fn settle(inner: &Inner, dial: &Dial, failure: Option<&String>) {
    let mut peers = inner.peers();
    let Some(peer) = peers.peers.get_mut(&dial.to) else {
        return;
    };
    let links = peer.links_of(dial.class);
    links.dialling = false;
    if let Some(failure) = failure {
        links.record_failure(Instant::now(), failure);
        inner.misses.notify_one();
    }
    if let Some(failure) = failure
        && links.live.is_none()
    {
        inner.counters.dials_failed.increment();
        links.backoff.record_failure(Instant::now(), jitter());
        links.last_failure = Some(failure.clone());
        tracing::debug!(peer = %dial.to, %failure, "a dial failed");
    }
    links.changed.notify_waiters();
    // Nobody probes a node of another zone, so only such a dial shows whether it can be reached.
    if peer.is_distant && peer.live(Class::Control).is_none() {
        peer.links_of(Class::Control).last_failure = failure.cloned();
    }
}

/// Dials the addresses, each a moment after the previous one. Addresses from which the peer calls have priority, even
/// those of calls that come while the dial runs. Returns the first connection that completes a handshake with the right
/// key.
async fn race(
    inner: &Arc<Inner>,
    dial: &Arc<Dial>,
    addresses: Vec<SocketAddr>,
) -> Result<quinn::Connection, String> {
    let mut attempts = JoinSet::new();
    let mut failures = Vec::new();
    let mut rest = addresses.into_iter();
    let mut tried = BTreeSet::new();
    loop {
        let called = inner.peers().next_called_from(dial.to, &tried);
        let called = called.filter(|_| tried.len() < TRIED_MAX);
        let next = called.or_else(|| rest.find(|address| !tried.contains(address)));
        if let Some(address) = next {
            tried.insert(address);
            let (inner, dial) = (inner.clone(), dial.clone());
            attempts.spawn(async move { attempt(&inner, &dial, address).await });
        }
        tokio::select! {
            done = attempts.join_next() => match done {
                Some(Ok(Ok(connection))) => return Ok(connection),
                Some(Ok(Err(failure))) => failures.push(failure),
                Some(Err(_)) => {}
                None => return Err(failures.join("; ")),
            },
            () = sleep(STAGGER) => {}
        }
    }
}

async fn attempt(
    inner: &Arc<Inner>,
    dial: &Dial,
    address: SocketAddr,
) -> Result<quinn::Connection, String> {
    let because = |why: String| format!("{address}: {why}");
    let connecting = inner
        .dial_with(dial.alpn.clone(), address)
        .map_err(because)?;
    let connection = timeout(inner.settings.handshake_timeout, connecting)
        .await
        .map_err(|_| because("no answer".to_owned()))?
        .map_err(|error| {
            inner.log_close(address, None, &error);
            because(error.to_string())
        })?;
    let examined = match accept::examine(inner, &connection) {
        Ok((Purpose::Join, _)) => Err(CloseReason::AnotherMajor),
        Ok((_, key)) if key.node_id() == inner.identity.id => {
            meet_oneself(inner, dial, &connection).await;
            Err(CloseReason::OwnIdentity)
        }
        Ok((_, key)) if key.node_id() != dial.to => Err(CloseReason::AnotherNode),
        Ok(_) => Ok(()),
        Err(reason) => Err(reason),
    };
    match examined {
        Ok(()) => Ok(connection),
        Err(reason) => {
            let key = tls::peer_key(&connection);
            let is_other = key.is_some_and(|key| key.node_id() != dial.to);
            inner.refuse(&connection, reason);
            Err(because(match reason {
                CloseReason::AnotherCluster if is_other => HAS_LEFT.to_owned(),
                reason => reason.to_string(),
            }))
        }
    }
}

/// Finds out which machine answered with this node's own key at an address of a peer. Usually it is this node itself,
/// because the bridge of the container engine has the same address on every machine. It may also be a machine with a
/// copy of this node's disk, which is reported to the agent. The answer to the hello tells the two cases apart.
async fn meet_oneself(inner: &Inner, dial: &Dial, connection: &quinn::Connection) {
    let ours = inner.hello(dial.epoch, connection.remote_address());
    let answer = hello::say(connection, &ours, inner.settings.handshake_timeout).await;
    let Err(NoHello::Lost(error)) = answer else {
        return;
    };
    if CloseReason::given_by_peer(&error) == Some(CloseReason::Clone) {
        // Neither machine can tell which one was first. The other members refuse the second one.
        let clone = Incoming::Clone {
            id: inner.identity.id,
            ours: inner.local_address(),
            theirs: canonical(connection.remote_address()),
            is_refused: false,
        };
        inner.deliver(clone, None).await;
    }
}

/// Exchanges hellos with the right peer, and decides whether the connection is kept.
async fn introduce(
    inner: &Arc<Inner>,
    dial: &Dial,
    connection: quinn::Connection,
) -> Result<Arc<Link>, String> {
    let address = canonical(connection.remote_address());
    let ours = inner.hello(dial.epoch, address);
    let theirs = match hello::say(&connection, &ours, inner.settings.handshake_timeout).await {
        Ok(hello) if hello.epoch == ours.epoch => hello,
        Err(NoHello::Lost(error)) => {
            handle_refusal(inner, dial, &connection, &error).await;
            return Err(match CloseReason::given_by_peer(&error) {
                Some(reason) => format!("{address}: closed by peer: {reason}"),
                None => format!("{address}: {error}"),
            });
        }
        other => {
            let reason = match other {
                Err(NoHello::Late) => CloseReason::Late,
                Err(NoHello::Foreign(_)) => CloseReason::AnotherMajor,
                _ => CloseReason::BadHello,
            };
            inner.refuse(&connection, reason);
            return Err(format!("{address}: {reason}"));
        }
    };
    let link = new_link(inner, dial, connection, theirs);
    if accept::enrol(inner, &link, true).await {
        Ok(link)
    } else {
        Err(format!("{address}: not kept"))
    }
}

fn new_link(inner: &Inner, dial: &Dial, connection: quinn::Connection, hello: Hello) -> Arc<Link> {
    Arc::new(Link {
        connection,
        peer: dial.to,
        class: dial.class,
        hello,
        dialled_by_smaller: inner.identity.id < dial.to,
        in_use: Arc::new(()),
        retired: false.into(),
        doubted: false.into(),
        retiring: tokio::sync::Notify::new(),
    })
}

/// Handles a peer that closed the connection instead of answering.
async fn handle_refusal(
    inner: &Inner,
    dial: &Dial,
    connection: &quinn::Connection,
    error: &quinn::ConnectionError,
) {
    let ends = inner.ends(connection);
    inner.log_close(ends.peer, ends.node, error);
    inner.report_removal(dial.to, error).await;
    copies::report_copy(inner, dial.to, error).await;
    match CloseReason::given_by_peer(error) {
        Some(CloseReason::Duplicate) => await_winner(inner, dial).await,
        Some(CloseReason::UnknownKey) => {
            let by = dial.to;
            inner.deliver(Incoming::Unknown { by }, None).await;
        }
        _ => {}
    }
}

/// The peer prefers a connection that it dialled itself. Waits for that connection, so that callers who wait for this
/// dial don't get an error.
async fn await_winner(inner: &Inner, dial: &Dial) {
    let changed = {
        let mut peers = inner.peers();
        let Some(peer) = peers.peers.get_mut(&dial.to) else {
            return;
        };
        let links = peer.links_of(dial.class);
        if links.live.is_some() {
            return;
        }
        links.changed.clone().notified_owned()
    };
    // If the connection does not come, the dial has failed after all.
    let _ = timeout(WINNER_TIMEOUT, changed).await;
}

/// Returns the connection with a peer. Dials the peer if there is none.
pub(super) async fn connect(
    inner: &Arc<Inner>,
    to: NodeId,
    class: Class,
    wish: Wish,
) -> Result<Arc<Link>, Unconnected> {
    let mut waited = false;
    loop {
        let (changed, failure) = {
            let mut peers = inner.peers();
            let peer = peers.trusted(to).map_err(Unconnected::Untrusted)?;
            if let Some(link) = peer.live(class)
                && link.connection.close_reason().is_none()
            {
                return Ok(link.clone());
            }
            let links = peer.links_of(class);
            // Created before the lock is released, so that no change is missed.
            let changed = links.changed.clone().notified_owned();
            (
                changed,
                (!links.dialling).then(|| links.last_failure.clone()),
            )
        };
        if waited && let Some(failure) = failure {
            return Err(Unconnected::Unreachable(failure.unwrap_or_default()));
        }
        if !start_dial(inner, to, class, wish)? {
            let failure = failure.flatten().unwrap_or_default();
            return Err(Unconnected::Unreachable(format!(
                "{failure} (waiting to try again)"
            )));
        }
        changed.await;
        waited = true;
    }
}
