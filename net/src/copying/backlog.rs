//! Lets a stalled reader hold up only itself.
//!
//! All streams from a node share one window of QUIC, which unread bytes use up. So the window grows by the share of each
//! stream whose reader is behind. That takes memory. At the limit, the stream that has been stalled longest is cut.

use std::{
    collections::BTreeMap,
    pin::pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll},
};

use bytes::Bytes;
use quinn::VarInt;

use crate::{
    RecvStream,
    transport::{DATA_WINDOW, STREAM_WINDOW},
};

/// The error code of a stream whose connection was cut off.
pub(super) const CUT_OFF: u32 = 1;
/// So many readers that are behind leave half of the usual window free.
const FITTING: usize = (DATA_WINDOW / STREAM_WINDOW / 2) as usize;
/// A reader that has taken so many bytes is not stalled.
const PROGRESS: usize = 64 << 10;

/// None: it was cut.
type Shared = Arc<Mutex<Option<RecvStream>>>;

#[derive(Default)]
struct Behind {
    /// The one that has been stalled longest comes first.
    streams: BTreeMap<u64, Shared>,
    last: u64,
    cut: u64,
}

/// The streams whose readers have not taken all that has arrived.
pub(crate) struct Backlog {
    behind: Mutex<Behind>,
    limit: usize,
}

fn held<T>(of: &Mutex<T>) -> MutexGuard<'_, T> {
    of.lock().unwrap_or_else(PoisonError::into_inner)
}

fn cut(stream: &Shared) {
    if let Some(mut stream) = held(stream).take() {
        // An error means that it has already ended.
        let _ = stream.stop(CUT_OFF.into());
    }
}

impl Backlog {
    pub(crate) fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self {
            behind: Mutex::default(),
            limit,
        })
    }

    /// The number of streams that were cut at the limit.
    pub(crate) fn cut(&self) -> u64 {
        held(&self.behind).cut
    }

    fn add(&self, stream: Shared, connection: &quinn::Connection) -> u64 {
        let mut behind = held(&self.behind);
        if behind.streams.len() >= self.limit
            && let Some((_, oldest)) = behind.streams.pop_first()
        {
            cut(&oldest);
            behind.cut += 1;
            if behind.cut.is_power_of_two() {
                tracing::warn!(target: crate::BALANCER_LOG, limit = self.limit, cut = behind.cut, "too many stalled connections: the oldest are closed. To allow more, raise SHOAL_MAX_CONNECTIONS");
            }
        }
        behind.last += 1;
        let number = behind.last;
        behind.streams.insert(number, stream);
        if behind.streams.len() > FITTING {
            let window =
                u64::from(DATA_WINDOW) + u64::from(STREAM_WINDOW) * behind.streams.len() as u64;
            connection.set_receive_window(VarInt::from_u64(window).unwrap_or(VarInt::MAX));
        }
        number
    }
}

/// A stream that is in the backlog from when it gives bytes until its reader waits for more.
pub(super) struct WatchedStream {
    stream: Shared,
    connection: quinn::Connection,
    backlog: Arc<Backlog>,
    number: Option<u64>,
    /// The bytes that were read since it got its number.
    taken: usize,
}

impl WatchedStream {
    pub(super) fn new(
        stream: RecvStream,
        connection: quinn::Connection,
        backlog: Arc<Backlog>,
    ) -> Self {
        Self {
            stream: Arc::new(Mutex::new(Some(stream))),
            connection,
            backlog,
            number: None,
            taken: 0,
        }
    }

    pub(super) fn poll_chunk(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Result<Option<Bytes>, quinn::ReadError>> {
        let read = match held(&self.stream).as_mut() {
            Some(stream) => pin!(stream.read_chunk(usize::MAX, true)).poll(context),
            None => Poll::Ready(Err(quinn::ReadError::ClosedStream)),
        };
        match &read {
            Poll::Ready(Ok(Some(chunk))) => {
                self.taken += chunk.bytes.len();
                if self.taken > PROGRESS {
                    self.catch_up();
                }
                self.fall_behind();
            }
            _ => self.catch_up(),
        }
        read.map_ok(|chunk| chunk.map(|chunk| chunk.bytes))
    }

    /// The reader has bytes to deliver before it reads again.
    pub(super) fn fall_behind(&mut self) {
        self.number
            .get_or_insert_with(|| self.backlog.add(self.stream.clone(), &self.connection));
    }

    fn catch_up(&mut self) {
        self.taken = 0;
        if let Some(number) = self.number.take() {
            held(&self.backlog.behind).streams.remove(&number);
        }
    }
}

impl Drop for WatchedStream {
    fn drop(&mut self) {
        self.catch_up();
        cut(&self.stream);
    }
}
