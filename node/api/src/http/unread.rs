//! Lets a client finish an upload that was refused. If the connection closed, it would report a broken pipe instead of the
//! refusal.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use axum::{
    body::{Body, Bytes, HttpBody},
    extract::Request,
};
use http_body_util::BodyExt;
use hyper::body::{Frame, SizeHint};

/// A client has read the answer by then.
const DISCARD_TIME_MAX: Duration = Duration::from_secs(5);

/// The same request. What its handler does not read of the body is discarded.
pub(crate) fn discarding(request: Request) -> Request {
    request.map(|body| Body::new(Upload(body)))
}

struct Upload(Body);

impl HttpBody for Upload {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let frame = ready!(Pin::new(&mut self.0).poll_frame(context));
        if frame.is_none() {
            self.0 = Body::empty();
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.0.size_hint()
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        let mut rest = std::mem::take(&mut self.0);
        if !rest.is_end_stream()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            runtime.spawn(async move {
                tokio::time::timeout(DISCARD_TIME_MAX, async {
                    while let Some(Ok(_)) = rest.frame().await {}
                })
                .await
            });
        }
    }
}
