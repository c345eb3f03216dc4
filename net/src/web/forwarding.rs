//! Sends a request to a task of a service, and passes on the answer.

use std::sync::Arc;

use bytes::Bytes;
use http_body_util::{Either, Full};
use hyper::{
    Request, Response, StatusCode, Version,
    body::{Body as _, Incoming, SizeHint},
    client::conn::http1,
    header::{HeaderValue, TRANSFER_ENCODING},
    http::{request::Parts, uri::Authority},
    upgrade::{self, OnUpgrade},
};
use hyper_util::rt::TokioIo;
use tokio::{
    io::{AsyncRead, AsyncWrite, copy_bidirectional},
    sync::oneshot,
};

use super::{
    BUFFER_BYTES_MAX, Connected, Tasks, UNREAD_BYTES_MAX, Visitor,
    delivery::{Answered, Body, Upload, Waiting},
    headers, pages,
};
use super::{delivery::Sent, grpc, task_tls::Dialect};
use crate::directory::Route;

/// How many tasks get the same request if they don't answer it. The request itself may make them crash, and the others
/// should survive.
const TASKS_MAX: usize = 2;

/// A request that may take more memory than this counts as several connections, one for each of these parts.
const BYTES_OF_CONNECTION: usize = 64 << 10;
/// How many times the headers of a request are in memory while it waits for its answer.
const HEADER_COPIES: usize = 4;
/// What a header takes in memory apart from its name and value, as RFC 9113 (section 6.5.2) counts it.
const HEADER_BYTES: usize = 32;

/// The two ends of a connection that no longer speaks HTTP: the client's and the task's.
type Ends = (OnUpgrade, OnUpgrade);

/// Forwards a request to a task of the route's service. If a task accepts the request but does not answer, the request
/// goes to one other task, unless repeating it could do harm.
pub(super) async fn forward<T: Tasks>(
    tasks: &T,
    route: &Route,
    is_tls: bool,
    visitor: Visitor,
    authority: &Authority,
    mut request: Request<Incoming>,
    waiting: &Arc<Waiting>,
) -> Response<Body> {
    let protocol = headers::upgrade_of(request.version(), request.headers());
    let mut client = protocol.is_some().then(|| upgrade::on(&mut request));
    let (parts, body) = request.into_parts();
    let size = size(&parts, &body.size_hint());
    let mut body = (!body.is_end_stream()).then_some(body);
    let may_repeat = body.is_none() && client.is_none() && parts.method.is_idempotent();
    let dialect = Dialect {
        is_tls,
        is_http2: grpc::is_call(&parts),
    };
    let mut tried = Vec::new();
    let mut asked = 0;
    while let Some(connected) = tasks.connect(route, visitor, size, &mut tried).await {
        asked += 1;
        let body: Sent = match body.take() {
            Some(body) => Either::Left(Upload::new(body, waiting.clone())),
            None => Either::Right(Full::default()),
        };
        let has_length = body.is_end_stream() || body.size_hint().exact().is_some();
        let mut request = headers::for_task(&parts, authority, visitor, protocol.as_ref(), body);
        if !has_length {
            // Without this header, hyper would leave the body of a GET request out.
            let chunked = HeaderValue::from_static("chunked");
            request.headers_mut().insert(TRANSFER_ENCODING, chunked);
        }
        let sending = async {
            let Connected { connection, run } = connected;
            let connected = Connected {
                connection: dialect.begin(connection, authority.host()).await?,
                run,
            };
            match dialect.is_http2 {
                true => Box::pin(grpc::send(connected, request, is_tls, waiting)).await,
                false => Ok(send(connected, request, client.take(), waiting).await?),
            }
        };
        match sending.await {
            Ok(answer) => return answer,
            Err(error) => {
                tracing::debug!(target: crate::WEB_LOG, service = %route.service, %error, may_repeat, "a task has not answered a request");
            }
        }
        if !may_repeat || asked == TASKS_MAX {
            break;
        }
    }
    match asked {
        0 => pages::no_task(route.target),
        _ => pages::no_answer(),
    }
}

/// As how many connections a request counts. `length` is that of its body.
fn size(parts: &Parts, length: &SizeHint) -> usize {
    let headers = parts.headers.iter();
    let headers = headers.map(|(name, value)| name.as_str().len() + value.len() + HEADER_BYTES);
    let copies = HEADER_COPIES * headers.sum::<usize>();
    let length = length.upper().map(usize::try_from);
    let unread = match (parts.version, length) {
        (Version::HTTP_2, Some(Ok(length))) => length.min(UNREAD_BYTES_MAX),
        (Version::HTTP_2, _) => UNREAD_BYTES_MAX,
        // An HTTP/1.1 client sends no more than the task reads, apart from a small buffer.
        _ => 0,
    };
    1 + (copies + unread) / BYTES_OF_CONNECTION
}

/// Sends a request to one task, and returns its answer as soon as the headers are there. `client`: the client's end, if
/// the client wants to speak another protocol afterwards.
async fn send<C>(
    connected: Connected<C>,
    request: Request<Sent>,
    client: Option<OnUpgrade>,
    waiting: &Arc<Waiting>,
) -> hyper::Result<Response<Body>>
where
    C: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let Connected { connection, run } = connected;
    let (mut sender, connection) = http1::Builder::new()
        .max_buf_size(BUFFER_BYTES_MAX)
        .handshake(TokioIo::new(connection))
        .await?;
    let (ends, changed) = oneshot::channel();
    let exchange = async move {
        // `send_request` returns the same error, or the body ends with it.
        let _ = connection.with_upgrades().await;
        if let Ok(ends) = changed.await {
            join(ends).await;
        }
    };
    let (permit, answered) = Answered::follow(waiting.clone());
    run(Box::pin(exchange), Box::pin(answered.wait()));
    let mut answer = sender.send_request(request).await?;
    if answer.status() != StatusCode::SWITCHING_PROTOCOLS {
        headers::for_client(&mut answer);
        return Ok(answer.map(|body| Body::of_task(body, permit)));
    }
    let Some(client) = client else {
        // Nobody has asked for another protocol.
        return Ok(pages::no_answer());
    };
    // This fails if the connection has ended already. The client then sees that, too.
    let _ = ends.send((client, upgrade::on(&mut answer)));
    Ok(answer.map(|_| Body::page(Bytes::new())))
}

/// Copies bytes in both directions until both ends are closed.
async fn join((client, task): Ends) {
    if let (Ok(client), Ok(task)) = tokio::join!(client, task) {
        let (mut client, mut task) = (TokioIo::new(client), TokioIo::new(task));
        // An error means that one end was cut off. Then both are closed.
        let _ = copy_bidirectional(&mut client, &mut task).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_counts_by_the_memory_that_it_may_take() {
        let size = |version, headers: usize, length| {
            let mut request = Request::builder().version(version);
            for number in 0..headers {
                request = request.header("cookie", format!("{number}={}", "a".repeat(200)));
            }
            let (parts, ()) = request.body(()).unwrap().into_parts();
            size(&parts, &length)
        };
        let exact = SizeHint::with_exact;
        assert_eq!(size(Version::HTTP_2, 10, exact(0)), 1);
        assert_eq!(size(Version::HTTP_2, 10, exact(10_000)), 1);
        assert_eq!(size(Version::HTTP_2, 250, exact(0)), 4);
        for length in [exact(1 << 30), SizeHint::new()] {
            assert_eq!(size(Version::HTTP_11, 10, length), 1);
            assert_eq!(size(Version::HTTP_2, 10, length), 9);
        }
    }
}
