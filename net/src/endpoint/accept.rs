//! Accepts incoming connections, limits their number, and decides which ones are kept.
//!
//! This node checks the protocol name and the key of a connection before it reads anything. Then it reads the hello of
//! a trusted peer. From any other node it reads a single message, and only on the protocol for joining.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use shoal_membership::{NodeId, PublicKey, codec::Versions};
use tokio::time::{sleep, timeout};

use super::{admitter, copies, inner::Inner, serve};
use crate::{
    alpn::{self, Class, Purpose},
    close_reason::CloseReason,
    config::{HANDSHAKES_AT_ONCE, HANDSHAKES_OF_ONE_SOURCE},
    hello::{self, Hello, NoHello},
    peers::{Link, Verdict},
    places::{Place, Places},
    tls, transport,
};

/// A peer is alive if packets arrive from it in this many of [`ROUNDS`] rounds. One round is not enough, because its
/// packet may have been sent before the check.
const SIGNS_OF_LIFE: u32 = 2;
const ROUNDS: u32 = 6;

/// Accepts connections until the endpoint is closed.
pub(super) async fn accept(inner: Arc<Inner>) {
    let places = Places::new(HANDSHAKES_AT_ONCE, HANDSHAKES_OF_ONE_SOURCE);
    while let Some(incoming) = inner.quic.accept().await {
        let from = incoming.remote_address().ip();
        if places.are_scarce_for(from)
            && incoming.may_retry()
            && !incoming.remote_address_validated()
        {
            // The peer must first prove that it receives packets at its address.
            if incoming.retry().is_err() {
                inner.counters.handshakes_turned_away.increment();
            }
            continue;
        }
        let Some(place) = places.take(from) else {
            inner.counters.handshakes_turned_away.increment();
            incoming.refuse();
            continue;
        };
        inner.spawn(receive(inner.clone(), incoming, place));
    }
}

async fn receive(inner: Arc<Inner>, incoming: quinn::Incoming, place: Place) {
    let peer = incoming.remote_address();
    // The handshake begins when this future is polled: never, if the connection has lost its place already.
    let handshake = timeout(inner.settings.handshake_timeout, async { incoming.await });
    let connection = match place.wait_for(handshake).await {
        Some(Ok(Ok(connection))) => connection,
        Some(Ok(Err(error))) => {
            inner.log_close(peer, None, &error);
            return tracing::debug!(%peer, %error, "an incoming handshake failed");
        }
        Some(Err(_)) => return tracing::debug!(%peer, "an incoming handshake took too long"),
        None => {
            inner.counters.handshakes_turned_away.increment();
            return tracing::debug!(%peer, "ended an incoming handshake to make room for another one");
        }
    };
    match examine(&inner, &connection) {
        Err(reason) => inner.refuse(&connection, reason),
        Ok((Purpose::Join, key)) => {
            drop(place);
            admitter::serve(&inner, &connection, key).await;
        }
        Ok((Purpose::Member(class), key)) => {
            if let Some(link) = welcome(&inner, &connection, class, key).await {
                // A new Tokio task, because the future of a handshake is large, and serving lasts as long as the
                // connection.
                inner.spawn(serve::serve(inner.clone(), link));
            }
        }
    }
}

/// Returns the purpose of a connection and the peer's key, if both are allowed. Reads nothing. Allows this node's own
/// key, which the callers refuse later.
pub(super) fn examine(
    inner: &Inner,
    connection: &quinn::Connection,
) -> Result<(Purpose, PublicKey), CloseReason> {
    let key = tls::peer_key(connection).ok_or(CloseReason::UnknownKey)?;
    let peers = inner.peers();
    let purpose = alpn::purpose(
        tls::agreed_alpn(connection).as_deref(),
        &peers.trust.cluster,
    )?;
    if purpose != Purpose::Join && key.node_id() != inner.identity.id {
        peers.trust.judge(&key)?;
    }
    Ok((purpose, key))
}

/// Receives the hello of a trusted peer, and decides whether the connection is kept.
async fn welcome(
    inner: &Arc<Inner>,
    connection: &quinn::Connection,
    class: Class,
    key: PublicKey,
) -> Option<Arc<Link>> {
    let (hello, answer) = match hello::hear(connection, inner.settings.handshake_timeout).await {
        Ok(heard) => heard,
        Err(NoHello::Lost(error)) => {
            inner.log_close(connection.remote_address(), Some(key.node_id()), &error);
            return None;
        }
        Err(NoHello::Late) => {
            inner.refuse(connection, CloseReason::Late);
            return None;
        }
        Err(NoHello::Bad) => {
            inner.refuse(connection, CloseReason::BadHello);
            return None;
        }
        Err(NoHello::Foreign(versions)) => {
            tracing::debug!(node = %key.node_id(), %versions, ours = %Versions::OURS, "refusing a peer: it and this node have no protocol version in common");
            inner.refuse(connection, CloseReason::AnotherMajor);
            return None;
        }
    };
    if key.node_id() == inner.identity.id {
        refuse_own_key(inner, connection, &hello).await;
        return None;
    }
    let link = Arc::new(Link {
        connection: connection.clone(),
        peer: key.node_id(),
        class,
        hello,
        dialled_by_smaller: key.node_id() < inner.identity.id,
        in_use: Arc::new(()),
        retired: false.into(),
        doubted: false.into(),
        retiring: tokio::sync::Notify::new(),
    });
    if !enrol(inner, &link, false).await {
        return None;
    }
    // If this fails, the connection is gone. The Tokio task that serves it will notice.
    let _ = hello::answer(
        answer,
        &inner.hello(hello.epoch, connection.remote_address()),
    )
    .await;
    Some(link)
}

/// Refuses a peer with this node's own key. The peer is this node itself, or a machine with a copy of its disk.
async fn refuse_own_key(inner: &Inner, connection: &quinn::Connection, hello: &Hello) {
    if hello.run == inner.identity.run {
        return inner.refuse(connection, CloseReason::OwnIdentity);
    }
    copies::refuse(inner, connection, inner.local_address(), None).await;
}

/// Decides about a connection with a trusted peer: keeps it, or closes it with the reason. Returns whether it is kept.
/// `answered` means that the peer has kept it already.
pub(super) async fn enrol(inner: &Arc<Inner>, link: &Arc<Link>, answered: bool) -> bool {
    let mut dead = None;
    // Usually the first round decides. A second one is needed if another run of the peer was connected but is dead, and
    // a third one if yet another run has connected meanwhile.
    for _ in 0..3 {
        let verdict = inner.peers().enrol(link, answered, dead);
        match verdict {
            Verdict::Kept => {
                transport::raise_limits(&link.connection, link.class, inner.settings.data_streams);
                inner.counters.connections_made.increment();
                inner.announce.notify_one();
                if link.class == Class::Control {
                    // The route of the old control connection may be gone, and the data connection probably uses the
                    // same route.
                    doubt_data(inner, link.peer);
                }
                return true;
            }
            Verdict::Refused(reason) => {
                inner.refuse(&link.connection, reason);
                return false;
            }
            Verdict::AskIfAlive(old) if is_alive(&old.connection).await => {
                let statement = copies::ask(inner, &old, link.hello.run).await;
                copies::refuse(inner, &link.connection, old.address(), statement).await;
                return false;
            }
            Verdict::AskIfAlive(old) => dead = Some(old.hello.run),
        }
    }
    inner.refuse(&link.connection, CloseReason::Busy);
    false
}

/// Checks whether the data connection with a peer is alive, one check at a time. If it is dead, new streams don't use
/// it any more. Streams that are open on it may still end normally.
pub(super) fn doubt_data(inner: &Arc<Inner>, peer: NodeId) {
    doubt(inner, peer, Class::Data);
    doubt(inner, peer, Class::Tunnel);
}

/// Waits for a sign of life on the data connection, if there is one. Without it, the next stream opens a new connection.
pub(super) async fn check_data(inner: &Inner, peer: NodeId) {
    let Some(data) = inner.peers().standing(peer, Class::Data) else {
        return;
    };
    let heard = || data.connection.stats().udp_rx.datagrams;
    let before = heard();
    let first_sign = async {
        while heard() == before {
            sleep((data.connection.rtt() / 4).max(Duration::from_millis(2))).await;
        }
    };
    tokio::select! {
        () = first_sign => {}
        is_alive = is_alive(&data.connection) => if !is_alive { inner.peers().give_up(&data) },
    }
}

fn doubt(inner: &Arc<Inner>, peer: NodeId, class: Class) {
    let Some(data) = inner.peers().standing(peer, class) else {
        return;
    };
    if data.doubted.swap(true, Ordering::Relaxed) {
        return;
    }
    let asking = inner.clone();
    inner.spawn(async move {
        if !is_alive(&data.connection).await {
            tracing::debug!(%peer, "a data connection is dead: the next stream opens a new one");
            asking.peers().give_up(&data);
        }
        data.doubted.store(false, Ordering::Relaxed);
    });
}

/// Finds out whether the other end of a connection still answers. Sends empty datagrams, which peers ignore and QUIC
/// acknowledges.
async fn is_alive(connection: &quinn::Connection) -> bool {
    let step = (connection.rtt() * 2).clamp(Duration::from_millis(50), Duration::from_millis(500));
    let mut heard = connection.stats().udp_rx.datagrams;
    let mut signs = 0;
    for _ in 0..ROUNDS {
        if connection.send_datagram(bytes::Bytes::new()).is_err() {
            return false;
        }
        sleep(step).await;
        let now = connection.stats().udp_rx.datagrams;
        signs += u32::from(now > heard);
        heard = now;
        if signs >= SIGNS_OF_LIFE {
            return connection.close_reason().is_none();
        }
    }
    false
}
