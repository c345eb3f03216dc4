//! Sends calls of gRPC to tasks over HTTP/2, which gRPC needs for its trailers and its streams in both directions.

use std::{error::Error, sync::Arc};

use hyper::{
    Request, Response, Uri, Version,
    client::conn::http2,
    header::{CONNECTION, CONTENT_TYPE, HOST, HeaderValue, TE, TRANSFER_ENCODING},
    http::request::Parts,
    rt::Executor,
};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{
    Connected, UNREAD_BYTES_MAX,
    delivery::{Answered, Body, Sent, Waiting},
    headers,
};

/// gRPC-Web does not count: it works over HTTP/1.1.
pub(super) fn is_call(request: &Parts) -> bool {
    let kind = request.headers.get(CONTENT_TYPE);
    let rest = kind.and_then(|kind| kind.as_bytes().strip_prefix(b"application/grpc"));
    request.version == Version::HTTP_2 && matches!(rest, Some([] | [b'+' | b';', ..]))
}

/// Runs the Tokio tasks of one connection, so that they end with its permit.
#[derive(Clone, Default)]
struct Scope {
    tasks: TaskTracker,
    end: CancellationToken,
}

impl<F: Future<Output: Send> + Send + 'static> Executor<F> for Scope {
    fn execute(&self, task: F) {
        self.tasks
            .spawn(self.end.clone().run_until_cancelled_owned(task));
    }
}

/// Sends a request that was written for HTTP/1.1, and returns the answer as soon as its headers are there.
pub(super) async fn send<C>(
    connected: Connected<C>,
    mut request: Request<Sent>,
    is_tls: bool,
    waiting: &Arc<Waiting>,
) -> Result<Response<Body>, Box<dyn Error + Send + Sync>>
where
    C: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let [host, ..] =
        [HOST, CONNECTION, TRANSFER_ENCODING].map(|name| request.headers_mut().remove(name));
    request
        .headers_mut()
        .insert(TE, HeaderValue::from_static("trailers"));
    *request.uri_mut() = Uri::builder()
        .scheme(if is_tls { "https" } else { "http" })
        .authority(host.as_ref().map_or(&[][..], HeaderValue::as_bytes))
        .path_and_query(request.uri().to_string())
        .build()?;
    let scope = Scope::default();
    let guard = scope.end.clone().drop_guard();
    let (mut sender, connection) = http2::Builder::new(scope.clone())
        .initial_stream_window_size(UNREAD_BYTES_MAX as u32)
        .max_send_buf_size(super::BUFFER_BYTES_MAX)
        .handshake(TokioIo::new(connected.connection))
        .await?;
    let exchange = async move {
        let _guard = guard;
        // `send_request` returns the same error, or the body ends with it.
        let _ = connection.await;
        scope.tasks.close();
        scope.tasks.wait().await;
    };
    let (permit, answered) = Answered::follow(waiting.clone());
    (connected.run)(Box::pin(exchange), Box::pin(answered.wait()));
    let mut answer = sender.send_request(request).await?;
    headers::for_client(&mut answer);
    Ok(answer.map(|body| Body::of_task(body, permit)))
}
