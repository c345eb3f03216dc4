//! Reads what a member sends on one connection, until the connection is gone.

use std::sync::{Arc, atomic::Ordering};

use bytes::Bytes;
use tokio::sync::Semaphore;
use tokio::{
    sync::oneshot,
    time::{sleep, timeout},
};

use super::{copies, inner::Inner, packets};
use crate::transport::FIRST_STREAMS;
use crate::{
    alpn::Class,
    budget::{Budget, Queue, Share},
    close_reason::CloseReason,
    config::{BODY_TIMEOUT, MAX_REPLY, MAX_REQUEST, MAX_RUMOUR, RETIRED_LINGER},
    copies::asked,
    incoming::{Incoming, IncomingStream, Reply},
    peers::Link,
    stream,
};

/// The error code of a stream that breaks the protocol, or that the agent drops.
const NOT_SERVED: quinn::VarInt = quinn::VarInt::from_u32(1);

pub(super) async fn serve(inner: Arc<Inner>, link: Arc<Link>) {
    let budget = inner.budgets.of(link.peer);
    let error = match link.class {
        Class::Control => {
            tokio::select! {
                error = link.connection.closed() => error,
                error = datagrams(&inner, &link, &budget) => error,
                error = rumours(&inner, &link, &budget) => error,
                error = requests(&inner, &link, &budget) => error,
                error = close_when_idle(&inner, &link) => error,
            }
        }
        Class::Tunnel => {
            tokio::select! {
                error = super::tunnel_state::receive(&inner.tunnel, &link) => error,
                error = close_when_idle(&inner, &link) => error,
            }
        }
        Class::Data => {
            tokio::select! {
                error = link.connection.closed() => error,
                error = streams(&inner, &link, &budget) => error,
                error = packets::small(&inner, &link, &budget) => error,
                error = packets::large(&inner, &link, &budget) => error,
                error = close_when_idle(&inner, &link) => error,
            }
        }
    };
    inner.log_close(link.address(), Some(link.peer), &error);
    inner.forget(&link);
    inner.report_removal(link.peer, &error).await;
    copies::report_copy(&inner, link.peer, &error).await;
}

/// Closes a connection that is not needed any more: a replaced connection soon after its last use, and a data
/// connection, or any with another zone, after it had no streams and no packets for a while.
async fn close_when_idle(inner: &Inner, link: &Link) -> quinn::ConnectionError {
    let mut idle_before = false;
    let mut packets_before = 0;
    loop {
        let period = if link.retired.load(Ordering::Relaxed) {
            RETIRED_LINGER
        } else {
            inner.settings.idle_timeout
        };
        tokio::select! {
            () = sleep(period) => {}
            () = link.retiring.notified() => {
                idle_before = false;
                continue;
            }
        }
        let packets = match link.class {
            Class::Control if link.retired.load(Ordering::Relaxed) => 0,
            Class::Control
                if inner
                    .peers()
                    .peers
                    .get(&link.peer)
                    .is_some_and(|peer| peer.is_distant) =>
            {
                let stats = link.connection.stats();
                packets::moved(&link.connection) + stats.frame_rx.stream + stats.frame_tx.stream
            }
            Class::Control => continue,
            Class::Data | Class::Tunnel => packets::moved(&link.connection),
        };
        let is_quiet = std::mem::replace(&mut packets_before, packets) == packets;
        let idle = is_quiet && Arc::strong_count(&link.in_use) == 1;
        if idle && idle_before {
            let reason = if link.retired.load(Ordering::Relaxed) {
                CloseReason::Duplicate
            } else {
                CloseReason::Idle
            };
            reason.close(&link.connection);
            return link.connection.closed().await;
        }
        idle_before = idle;
    }
}

async fn datagrams(inner: &Inner, link: &Link, budget: &Arc<Budget>) -> quinn::ConnectionError {
    loop {
        let bytes = match link.connection.read_datagram().await {
            Ok(bytes) if bytes.is_empty() => continue,
            Ok(bytes) => bytes,
            Err(error) => return error,
        };
        let from = link.peer;
        let event = Incoming::Datagram { from, bytes };
        let place = budget.try_take(Queue::Datagrams, 1);
        let queued = |place: Share| inner.events.try_send((event, Some(place.into()))).is_ok();
        match place.is_some_and(queued) {
            true => inner.counters.datagrams_received.increment(),
            false => inner.counters.datagrams_not_received.increment(),
        }
    }
}

/// Reads one rumour after another, which limits the memory that a peer can take up.
async fn rumours(inner: &Inner, link: &Link, budget: &Arc<Budget>) -> quinn::ConnectionError {
    loop {
        let mut recv = match link.connection.accept_uni().await {
            Ok(recv) => recv,
            Err(error) => return error,
        };
        let body = stream::read_body(&mut recv, MAX_RUMOUR, budget, &inner.room);
        let Ok(Some((bytes, room))) = timeout(BODY_TIMEOUT, body).await else {
            // This fails if the peer has ended the stream.
            let _ = recv.stop(NOT_SERVED);
            continue;
        };
        let from = link.peer;
        inner.counters.rumours_received.increment();
        inner
            .deliver(Incoming::Rumour { from, bytes }, Some(room))
            .await;
    }
}

/// Serves each request in its own Tokio task. A peer can't cause more Tokio tasks than it may have open requests.
async fn requests(
    inner: &Arc<Inner>,
    link: &Arc<Link>,
    budget: &Arc<Budget>,
) -> quinn::ConnectionError {
    loop {
        match link.connection.accept_bi().await {
            Ok(stream) => {
                inner.spawn(request(inner.clone(), link.clone(), budget.clone(), stream));
            }
            Err(error) => return error,
        }
    }
}

async fn request(
    inner: Arc<Inner>,
    link: Arc<Link>,
    budget: Arc<Budget>,
    (mut send, mut recv): (quinn::SendStream, quinn::RecvStream),
) {
    let _in_use = link.in_use.clone();
    let body = stream::read_body(&mut recv, MAX_REQUEST, &budget, &inner.room);
    let Ok(Some((bytes, room))) = timeout(BODY_TIMEOUT, body).await else {
        // Both fail only if the peer has ended the stream.
        let _ = recv.stop(NOT_SERVED);
        let _ = send.reset(NOT_SERVED);
        return;
    };
    if let Some(run) = asked(&bytes) {
        let statement = copies::answer(&inner, link.peer, run);
        let answer = statement.map(|statement| statement.to_bytes().into());
        if !answer_with(&mut send, answer).await {
            let _ = send.reset(NOT_SERVED);
        }
        return;
    }
    let (reply, answer) = oneshot::channel();
    let event = Incoming::Request {
        from: link.peer,
        bytes,
        reply: Reply(reply),
    };
    inner.counters.requests_received.increment();
    inner.deliver(event, Some(room)).await;
    let answer = tokio::select! {
        answer = answer => answer.ok(),
        _ = send.stopped() => None,
    };
    if !answer_with(&mut send, answer).await {
        let _ = send.reset(NOT_SERVED);
    }
}

async fn answer_with(send: &mut quinn::SendStream, answer: Option<Bytes>) -> bool {
    let Some(bytes) = answer.filter(|bytes| bytes.len() <= MAX_REPLY) else {
        return false;
    };
    send.write_chunk(bytes).await.is_ok() && send.finish().is_ok()
}

async fn streams(
    inner: &Arc<Inner>,
    link: &Arc<Link>,
    budget: &Arc<Budget>,
) -> quinn::ConnectionError {
    let (mut limit, opening) = (
        FIRST_STREAMS,
        Arc::new(Semaphore::new(FIRST_STREAMS as usize)),
    );
    loop {
        // Only so many streams wait for their header or for the agent, however many are open.
        let place = opening.clone().acquire_owned().await;
        let stream = match link.connection.accept_bi().await {
            Ok(stream) => stream,
            Err(error) => return error,
        };
        // Both halves of each open stream hold `in_use`. So half of the limit is reached.
        if Arc::strong_count(&link.in_use) > limit as usize && limit < inner.settings.data_streams {
            limit = limit.saturating_mul(2).min(inner.settings.data_streams);
            link.connection.set_max_concurrent_bi_streams(limit.into());
        }
        let opened = open(inner.clone(), link.clone(), budget.clone(), stream);
        inner.spawn(async move {
            opened.await;
            drop(place);
        });
    }
}

async fn open(
    inner: Arc<Inner>,
    link: Arc<Link>,
    budget: Arc<Budget>,
    stream: (quinn::SendStream, quinn::RecvStream),
) {
    let (mut send, mut recv) = stream::halves(stream, &link.connection, &link.in_use);
    let header = timeout(BODY_TIMEOUT, stream::read_header(&mut recv)).await;
    let Ok(Some(header)) = header else {
        // Both fail only if the peer has ended the stream.
        let _ = recv.stop(NOT_SERVED);
        let _ = send.reset(NOT_SERVED);
        return;
    };
    let stream = IncomingStream {
        from: link.peer,
        header,
        send,
        recv,
    };
    let Some(place) = budget.take(Queue::Streams, 1).await else {
        return;
    };
    // This fails if the agent takes no more streams. The stream is then dropped, which ends it.
    let _ = inner.streams.queue.send((stream, place)).await;
}
