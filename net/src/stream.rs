//! Streams between members: their two halves, their header, and reading messages within limits.

use std::{
    io,
    ops::{Deref, DerefMut},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use bytes::{BufMut, Bytes, BytesMut};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::Semaphore,
    time::{Instant, Sleep, sleep_until},
};

use crate::{
    budget::{Budget, Queue, Room},
    config::{MAX_STREAM_HEADER, SMALL_BODY},
    pace::{Measured, Pace},
};

/// The header of a stream, in the agents' own format. It says what the stream is for. It has at most 64 KiB, and is
/// sent before everything else.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct StreamHeader(pub Vec<u8>);

/// Each user of a connection holds a clone of this. The connection counts as idle only after all clones are dropped.
pub(crate) type ConnectionUse = Arc<()>;

/// The sending half. Dropping it finishes the stream; `reset` aborts it.
#[derive(Debug)]
pub struct SendStream {
    inner: quinn::SendStream,
    connection: quinn::Connection,
    /// The rate of a bulk transfer, and the timer for its next write.
    pace: Option<Box<(Pace, Pin<Box<Sleep>>)>>,
    _in_use: ConnectionUse,
}

impl SendStream {
    pub(crate) fn connection(&self) -> &quinn::Connection {
        &self.connection
    }

    /// Marks the stream as a bulk transfer. The connection sends its other streams first, and writes through
    /// [`AsyncWrite`] slow down if they fill the queue of the link.
    pub fn yield_to_others(&mut self) {
        // This fails only if the stream has ended.
        let _ = self.inner.set_priority(-1);
        let now = Instant::now();
        self.pace = Some(Box::new((
            Pace::new(now, measure(&self.connection)),
            Box::pin(sleep_until(now)),
        )));
    }

    /// Like [`Self::yield_to_others`], and never writes more than this many bytes per second. `None`: no such limit.
    pub fn yield_and_limit(&mut self, rate: Option<std::num::NonZeroU64>) {
        self.yield_to_others();
        if let Some((pace, _)) = self.pace.as_deref_mut() {
            pace.limit = rate;
        }
    }
}

fn measure(connection: &quinn::Connection) -> Measured {
    let stats = connection.stats();
    Measured {
        round_trip: stats.path.rtt,
        round_trip_min: stats.path.min_rtt,
        sent: stats.udp_tx.bytes,
    }
}

/// The receiving half. Dropping it tells the peer to stop sending.
#[derive(Debug)]
pub struct RecvStream {
    inner: quinn::RecvStream,
    _in_use: ConnectionUse,
}

pub(crate) fn halves(
    (send, recv): (quinn::SendStream, quinn::RecvStream),
    connection: &quinn::Connection,
    in_use: &ConnectionUse,
) -> (SendStream, RecvStream) {
    let send = SendStream {
        inner: send,
        connection: connection.clone(),
        pace: None,
        _in_use: in_use.clone(),
    };
    let recv = RecvStream {
        inner: recv,
        _in_use: in_use.clone(),
    };
    (send, recv)
}

impl Deref for SendStream {
    type Target = quinn::SendStream;

    fn deref(&self) -> &quinn::SendStream {
        &self.inner
    }
}

impl DerefMut for SendStream {
    fn deref_mut(&mut self) -> &mut quinn::SendStream {
        &mut self.inner
    }
}

impl Deref for RecvStream {
    type Target = quinn::RecvStream;

    fn deref(&self) -> &quinn::RecvStream {
        &self.inner
    }
}

impl DerefMut for RecvStream {
    fn deref_mut(&mut self) -> &mut quinn::RecvStream {
        &mut self.inner
    }
}

impl AsyncWrite for SendStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let Self {
            inner,
            connection,
            pace,
            ..
        } = &mut *self;
        let Some((pace, timer)) = pace.as_deref_mut() else {
            return AsyncWrite::poll_write(Pin::new(inner), cx, bytes);
        };
        if pace.next_write() > Instant::now() {
            timer.as_mut().reset(pace.next_write());
            ready!(timer.as_mut().poll(cx));
        }
        let bytes = &bytes[..bytes.len().min(pace.write_max())];
        let written = ready!(AsyncWrite::poll_write(Pin::new(inner), cx, bytes))?;
        pace.count(written as u64, Instant::now(), || measure(connection));
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}

impl AsyncRead for RecvStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        AsyncRead::poll_read(Pin::new(&mut self.inner), cx, into)
    }
}

pub(crate) async fn write_header(
    send: &mut quinn::SendStream,
    header: &StreamHeader,
) -> Result<(), quinn::WriteError> {
    let length = u32::try_from(header.0.len()).unwrap_or(u32::MAX);
    let mut whole = BytesMut::with_capacity(4 + header.0.len());
    whole.put_u32(length);
    whole.put_slice(&header.0);
    send.write_chunk(whole.freeze()).await
}

/// Reads the header of a stream. Returns `None` if it is too large or truncated.
pub(crate) async fn read_header(recv: &mut quinn::RecvStream) -> Option<StreamHeader> {
    let mut length = [0; 4];
    recv.read_exact(&mut length).await.ok()?;
    let length = usize::try_from(u32::from_be_bytes(length)).ok()?;
    if length > MAX_STREAM_HEADER {
        return None;
    }
    let mut header = vec![0; length];
    recv.read_exact(&mut header).await.ok()?;
    Some(StreamHeader(header))
}

/// Reads a complete body of at most `limit` bytes. Returns it with the room that it takes.
///
/// Until a body is complete, it takes room only from its sender's budget. A large body reserves `limit` bytes there
/// before its rest is read, and gives back what it did not need. Only a complete body takes room from the total that
/// all peers share, so no peer waits for a sender that stopped.
pub(crate) async fn read_body(
    recv: &mut quinn::RecvStream,
    limit: usize,
    budget: &Arc<Budget>,
    room: &Arc<Semaphore>,
) -> Option<(Bytes, Room)> {
    let mut body = BytesMut::new();
    let mut own = None;
    while let Some(chunk) = recv.read_chunk(SMALL_BODY, true).await.ok()? {
        if body.len() + chunk.bytes.len() > limit {
            return None;
        }
        body.extend_from_slice(&chunk.bytes);
        if body.len() > SMALL_BODY && own.is_none() {
            own = Some(budget.take(Queue::Bodies, kib(limit)).await?);
        }
    }
    let needed = kib(body.len());
    let mut own = match own {
        Some(own) => own,
        None => budget.take(Queue::Bodies, needed).await?,
    };
    own.shrink(needed);
    let all = room.clone().acquire_many_owned(needed).await.ok()?;
    let room = Room {
        _own: own,
        _all: Some(all),
    };
    Some((body.freeze(), room))
}

fn kib(bytes: usize) -> u32 {
    u32::try_from(bytes.div_ceil(1024)).unwrap_or(u32::MAX)
}
