//! Serves the connection of one client: HTTP/1.1 or HTTP/2.

use std::{convert::Infallible, pin::pin, sync::Arc, time::Duration};

use hyper::{
    Request, Response, StatusCode,
    body::Incoming,
    header::{CONNECTION, HeaderValue},
    server::conn::{http1, http2},
    service::service_fn,
};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::timeout,
};

use super::{
    BUFFER_BYTES_MAX, Tasks, UNREAD_BYTES_MAX, Visitor, Web,
    cancelled::{CancelledRequests, OpenRequest},
    delivery::{Delivery, Waiting},
};

/// Time limit for the TLS handshake.
const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(10);
/// Time limit for the headers of a request. It begins when the previous answer is complete, so it also ends idle
/// connections.
const HEADERS_TIME_MAX: Duration = Duration::from_secs(60);
/// The maximum number of requests at a time on one HTTP/2 connection.
const STREAMS_MAX: u32 = 64;
/// The first bytes of a client that speaks HTTP/2 without TLS, as those of gRPC do.
const HTTP2_START: &[u8] = b"PRI ";

impl<T: Tasks> Web<T> {
    /// Serves a client until its connection ends.
    pub(crate) async fn serve<C>(self: Arc<Self>, connection: C, visitor: Visitor)
    where
        C: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        if !visitor.is_secure {
            let mut connection = BufReader::with_capacity(HTTP2_START.len(), connection);
            return match timeout(HEADERS_TIME_MAX, connection.fill_buf()).await {
                Ok(Ok(HTTP2_START)) => self.serve_http2(connection, visitor).await,
                Ok(Ok(_)) => self.serve_http1(connection, visitor).await,
                _ => log_closed(visitor, "it sent no request"),
            };
        }
        let connection = match timeout(HANDSHAKE_TIME_MAX, self.tls.accept(connection)).await {
            Ok(Ok(connection)) => connection,
            failed => {
                let failed = failed.map(|accepted| accepted.err());
                tracing::debug!(target: crate::WEB_LOG, client = %visitor.address, ?failed, "a TLS handshake failed");
                return;
            }
        };
        let is_http2 = connection.get_ref().1.alpn_protocol() == Some(b"h2".as_slice());
        match is_http2 {
            true => self.serve_http2(connection, visitor).await,
            false => self.serve_http1(connection, visitor).await,
        }
    }

    async fn serve_http1<C>(self: Arc<Self>, connection: C, visitor: Visitor)
    where
        C: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let waiting = Arc::new(Waiting::default());
        let client = waiting.clone();
        let service = service_fn(move |request| {
            let (web, client) = (self.clone(), client.clone());
            async move {
                let mut answer = web.deliver(request, visitor, client).await;
                let stays_http = answer.status() != StatusCode::SWITCHING_PROTOCOLS;
                if stays_http && web.resting.is_cancelled() {
                    let close = HeaderValue::from_static("close");
                    answer.headers_mut().insert(CONNECTION, close);
                }
                Ok::<_, Infallible>(answer)
            }
        });
        let serving = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEADERS_TIME_MAX)
            .max_buf_size(BUFFER_BYTES_MAX)
            .serve_connection(TokioIo::new(connection), service)
            .with_upgrades();
        match waiting.close.run_until_cancelled(serving).await {
            Some(ended) => log_end(visitor, ended),
            None => log_closed(visitor, MADE_ROOM),
        }
    }

    pub(super) async fn serve_http2<C>(self: Arc<Self>, connection: C, visitor: Visitor)
    where
        C: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let resting = self.resting.clone();
        let cancelled = Arc::new(CancelledRequests::default());
        let too_many = cancelled.too_many.clone();
        let waiting = Arc::new(Waiting::default());
        let client = waiting.clone();
        let service = service_fn(move |request| {
            let (web, client) = (self.clone(), client.clone());
            let open = OpenRequest::new(&cancelled);
            // hyper keeps the space of this future until the client has taken the answer. So it only gets a pointer.
            Box::pin(async move {
                let answer = web.deliver(request, visitor, client).await;
                open.end();
                Ok::<_, Infallible>(answer)
            })
        });
        let serving = http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .max_concurrent_streams(STREAMS_MAX)
            .max_header_list_size(BUFFER_BYTES_MAX as u32)
            .max_send_buf_size(BUFFER_BYTES_MAX)
            .initial_stream_window_size(UNREAD_BYTES_MAX as u32)
            .initial_connection_window_size(UNREAD_BYTES_MAX as u32)
            .serve_connection(TokioIo::new(connection), service);
        let mut serving = pin!(serving);
        let serving = async {
            tokio::select! {
                ended = serving.as_mut() => return ended,
                // Tells the client to send no more requests on this connection.
                () = resting.cancelled() => serving.as_mut().graceful_shutdown(),
            }
            serving.await
        };
        tokio::select! {
            ended = serving => log_end(visitor, ended),
            () = too_many.cancelled() => log_closed(visitor, "it cancelled too many requests"),
            () = waiting.close.cancelled() => log_closed(visitor, MADE_ROOM),
            () = waiting.until_stalled() => log_closed(visitor, "it had not read its answers for minutes"),
        }
    }

    /// Answers a request, and follows the answer until the client has taken it.
    async fn deliver(
        &self,
        request: Request<Incoming>,
        visitor: Visitor,
        client: Arc<Waiting>,
    ) -> Response<Delivery> {
        let answer = self.answer(request, visitor, &client).await;
        answer.map(|body| body.deliver(client))
    }
}

/// Why a connection was closed.
const MADE_ROOM: &str = "it had not read its answers yet, and other requests needed room";

fn log_closed(visitor: Visitor, why: &str) {
    tracing::debug!(target: crate::WEB_LOG, client = %visitor.address, why, "closed a client's connection");
}

fn log_end(visitor: Visitor, ended: hyper::Result<()>) {
    if let Err(error) = ended {
        tracing::debug!(target: crate::WEB_LOG, client = %visitor.address, %error, "a client's connection was cut off");
    }
}
