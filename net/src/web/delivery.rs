//! Follows each answer until the client has taken it.
//!
//! An HTTP/2 client can ask for many answers and take none of them. They wait in this node's memory, even after their
//! tasks have sent everything. Two rules limit this memory:
//!
//! - A request keeps its permit until the client has taken the task's answer. If another request needs the permit, and
//!   a part of this answer still waits for the client, the client's connection is closed. Nothing else frees the memory.
//! - An HTTP/2 connection is also closed if something waits for the client, and the client neither takes nor sends
//!   anything for some minutes.
//!
//! The proxy's own pages need no permit, because they are short. If a task has nothing to send at the moment, its
//! answer may stay open without limit.

use std::{
    error::Error,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::{Buf, Bytes};
use http_body_util::{Either, Full};
use hyper::body::{Body as HttpBody, Frame, Incoming, SizeHint};
use tokio::{
    sync::oneshot::{self, error::TryRecvError},
    time::sleep,
};
use tokio_util::sync::CancellationToken;

/// A connection is closed if its client does nothing for at least this time. It may take twice as long to notice that.
/// A slow phone takes a part of a download much more often. Chrome reads long sound files a megabyte at a time. At 64
/// kbit/s, it then reads nothing for two minutes. A browser with a paused video connects again when the video goes on.
const STALLED_TIME_MAX: Duration = Duration::from_secs(300);

/// What waits for the client of one connection.
#[derive(Default)]
pub(super) struct Waiting {
    /// The bytes that the client has not taken yet.
    bytes: AtomicUsize,
    /// The number of times that bytes were added or taken, or that the client sent a part of a request's body.
    steps: AtomicUsize,
    /// Cancelled when the connection must end, because another request needs the permit of a waiting answer.
    pub(super) close: CancellationToken,
}

impl Waiting {
    /// Returns when the client has done nothing for some minutes although something waited for it.
    pub(super) async fn until_stalled(&self) {
        loop {
            let before = self.steps.load(Ordering::Relaxed);
            sleep(STALLED_TIME_MAX).await;
            // If these bytes were added just now, `steps` has changed, too.
            let is_waiting = self.bytes.load(Ordering::Acquire) > 0;
            if is_waiting && self.steps.load(Ordering::Relaxed) == before {
                return;
            }
        }
    }

    fn add(&self, bytes: usize) {
        self.steps.fetch_add(1, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Release);
    }

    fn take(&self, bytes: usize) {
        self.steps.fetch_add(1, Ordering::Relaxed);
        self.bytes.fetch_sub(bytes, Ordering::Release);
    }
}

/// The body of an answer: from a task, or a page of the proxy.
pub(super) struct Body {
    contents: Either<Incoming, Full<Bytes>>,
    permit: Option<KeptPermit>,
}

/// The request keeps its permit until this is dropped.
pub(super) struct KeptPermit {
    /// The bytes of the answer that the client has not taken yet.
    bytes: Arc<AtomicUsize>,
    _sender: oneshot::Sender<()>,
}

impl Body {
    pub(super) fn page(contents: Bytes) -> Self {
        Self {
            contents: Either::Right(Full::new(contents)),
            permit: None,
        }
    }

    /// The body of a task's answer. `permit` is from [`Answered::follow`].
    pub(super) fn of_task(contents: Incoming, permit: KeptPermit) -> Self {
        Self {
            contents: Either::Left(contents),
            permit: Some(permit),
        }
    }

    pub(super) fn deliver(self, client: Arc<Waiting>) -> Delivery {
        Delivery {
            contents: self.contents,
            shared: Arc::new(Shared {
                client,
                permit: self.permit,
            }),
        }
    }
}

/// The body of a request to a task: that of the client, or none.
pub(super) type Sent = Either<Upload, Full<Bytes>>;

/// The body of a request on its way to a task. While it moves, the client's connection is not closed.
pub(super) struct Upload {
    contents: Incoming,
    client: Arc<Waiting>,
}

impl Upload {
    pub(super) fn new(contents: Incoming, client: Arc<Waiting>) -> Self {
        Self { contents, client }
    }
}

impl HttpBody for Upload {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let upload = self.get_mut();
        let next = ready!(Pin::new(&mut upload.contents).poll_frame(context));
        upload.client.steps.fetch_add(1, Ordering::Relaxed);
        Poll::Ready(next)
    }

    fn is_end_stream(&self) -> bool {
        self.contents.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.contents.size_hint()
    }
}

/// Waits until the client has taken an answer. If this is dropped before that, another request needs the permit.
pub(super) struct Answered {
    client: Arc<Waiting>,
    /// The bytes of this answer that the client has not taken yet.
    bytes: Arc<AtomicUsize>,
    answer: oneshot::Receiver<()>,
}

impl Answered {
    /// Returns the permit for [`Body::of_task`], too.
    pub(super) fn follow(client: Arc<Waiting>) -> (KeptPermit, Self) {
        let (sender, answer) = oneshot::channel();
        let bytes = Arc::new(AtomicUsize::new(0));
        let permit = KeptPermit {
            bytes: bytes.clone(),
            _sender: sender,
        };
        let answered = Self {
            client,
            bytes,
            answer,
        };
        (permit, answered)
    }

    pub(super) async fn wait(mut self) {
        // The result is always an error, because the permit is dropped without a message.
        let _ = (&mut self.answer).await;
    }
}

impl Drop for Answered {
    fn drop(&mut self) {
        let is_open = self.answer.try_recv() == Err(TryRecvError::Empty);
        // If nothing waits, the answer alone ends, and the client's other downloads go on.
        if is_open && self.bytes.load(Ordering::Relaxed) > 0 {
            self.client.close.cancel();
        }
    }
}

/// What the body of an answer and its parts share.
struct Shared {
    client: Arc<Waiting>,
    /// `None` for a page of the proxy.
    permit: Option<KeptPermit>,
}

impl Shared {
    fn add(&self, bytes: usize) {
        if let Some(permit) = &self.permit {
            permit.bytes.fetch_add(bytes, Ordering::Relaxed);
        }
        self.client.add(bytes);
    }

    fn take(&self, bytes: usize) {
        if let Some(permit) = &self.permit {
            permit.bytes.fetch_sub(bytes, Ordering::Relaxed);
        }
        self.client.take(bytes);
    }
}

/// A body on its way to the client.
pub(super) struct Delivery {
    contents: Either<Incoming, Full<Bytes>>,
    shared: Arc<Shared>,
}

impl HttpBody for Delivery {
    type Data = Part;
    type Error = Box<dyn Error + Send + Sync>;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Part>, Self::Error>>> {
        let delivery = self.get_mut();
        let next = ready!(Pin::new(&mut delivery.contents).poll_frame(context));
        let shared = &delivery.shared;
        let part = |bytes| Part::new(bytes, shared.clone());
        Poll::Ready(next.map(|frame| frame.map(|frame| frame.map_data(part))))
    }

    fn is_end_stream(&self) -> bool {
        self.contents.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.contents.size_hint()
    }
}

/// A part of a body. The HTTP library drops it when the client has taken it.
pub(super) struct Part {
    bytes: Bytes,
    shared: Arc<Shared>,
}

impl Part {
    fn new(bytes: Bytes, shared: Arc<Shared>) -> Self {
        shared.add(bytes.len());
        Self { bytes, shared }
    }
}

impl Buf for Part {
    fn remaining(&self) -> usize {
        self.bytes.len()
    }

    fn chunk(&self) -> &[u8] {
        &self.bytes
    }

    fn advance(&mut self, taken: usize) {
        self.bytes.advance(taken);
        self.shared.take(taken);
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        self.shared.take(self.bytes.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_that_loses_its_permit_ends_the_connection_only_if_its_answer_waits() {
        let client = Arc::new(Waiting::default());
        let answer = |waiting: &'static [u8]| {
            let (permit, answered) = Answered::follow(client.clone());
            let shared = Arc::new(Shared {
                client: client.clone(),
                permit: Some(permit),
            });
            (answered, Part::new(Bytes::from_static(waiting), shared))
        };
        let (download, _waiting) = answer(b"a video");
        let (idle_events, _nothing) = answer(b"");
        drop(idle_events);
        assert!(!client.close.is_cancelled());
        drop(download);
        assert!(client.close.is_cancelled());
    }
}
