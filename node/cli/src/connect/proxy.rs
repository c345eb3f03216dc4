//! Passes the requests of local clients on to the node, and answers the node's wishes for signatures.

use std::{convert::Infallible, sync::Arc, time::Duration};

use axum::{
    body::Body,
    response::{IntoResponse, Response},
};
use base64::{Engine, prelude::BASE64_STANDARD};
use hyper::{
    Method, Request, StatusCode, body::Incoming, header, server::conn::http1, service::service_fn,
    upgrade::Upgraded,
};
use hyper_util::rt::TokioIo;
use serde_json::json;
use shoal_api_types::{
    signing,
    signing::{CHANNEL_HEADER, CHANNEL_PATH, SignatureRequest},
};
use shoal_scheduler::{access::Purpose, registry::Unsigned};
use tokio::{net::UnixListener, sync::mpsc};

use super::{checking::Asked, link::Link};

/// The largest body of an order, in bytes. The agent has the same limit.
const ORDER_BYTES_MAX: usize = 2 << 20;
/// The largest wish, in bytes.
const WISH_BYTES_MAX: u32 = 16 << 20;
/// The maximum number of signatures for one request. The node asks again if its draft has become stale.
const SIGNATURES_MAX: usize = 24;

pub(super) struct Proxy {
    pub(super) link: Link,
    /// Lines for the user about what was signed.
    pub(super) reports: mpsc::Sender<String>,
}

impl Proxy {
    /// Serves this user's programs for ever.
    pub(super) async fn serve(self: Arc<Self>, listener: UnixListener) {
        loop {
            let Ok((stream, _)) = listener.accept().await else {
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            };
            // Another user could have connected before the socket had its permissions.
            if !stream
                .peer_cred()
                .is_ok_and(|peer| [0, nix::unistd::geteuid().as_raw()].contains(&peer.uid()))
            {
                continue;
            }
            let proxy = self.clone();
            let service = service_fn(move |request| proxy.clone().answer(request));
            tokio::spawn(
                http1::Builder::new()
                    .serve_connection(TokioIo::new(stream), service)
                    .with_upgrades(),
            );
        }
    }

    async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Result<Response, Infallible> {
        let failure = |why| {
            let body = json!({ "message": format!("shoal connect: {why}") }).to_string();
            (
                StatusCode::BAD_GATEWAY,
                [(header::CONTENT_TYPE, "application/json")],
                body,
            )
                .into_response()
        };
        Ok(self
            .pass_on(request.map(Body::new))
            .await
            .unwrap_or_else(failure))
    }

    async fn pass_on(&self, mut request: Request<Body>) -> Result<Response, String> {
        let client = hyper::upgrade::on(&mut request);
        let mut asked = Asked::of(request.method(), request.uri());
        if asked.may_be_an_order() {
            let body =
                axum::body::to_bytes(std::mem::take(request.body_mut()), ORDER_BYTES_MAX).await;
            asked.body = body.map_err(|error| format!("can't read the request: {error}"))?;
            *request.body_mut() = asked.body.clone().into();
        }
        let channel = match asked.may_be_an_order() || asked.may_need_a_pass() {
            true => self.open_channel(&mut request).await?,
            false => None,
        };
        let mut answer = tokio::select! {
            answer = self.link.send(request) => answer?,
            never = self.sign_wishes(channel, &asked) => match never {},
        };
        if answer.status() == StatusCode::SWITCHING_PROTOCOLS {
            let node = hyper::upgrade::on(&mut answer);
            tokio::spawn(async move {
                let (client, node) = tokio::try_join!(client, node).ok()?;
                carry(client, node).await.ok()
            });
        }
        Ok(answer.map(Body::new))
    }

    /// Opens a signing channel, and names it in the request. `None`: the node refuses. The request will then get the reason.
    async fn open_channel(
        &self,
        request: &mut Request<Body>,
    ) -> Result<Option<TokioIo<Upgraded>>, String> {
        let opening = Request::builder()
            .method(Method::POST)
            .uri(CHANNEL_PATH)
            .header(header::HOST, "shoal");
        let opening = opening
            .header(header::CONNECTION, "Upgrade")
            .header(header::UPGRADE, "tcp")
            .body(Body::empty());
        let answer = self
            .link
            .send(opening.map_err(|error| error.to_string())?)
            .await?;
        let Some(name) = answer.headers().get(CHANNEL_HEADER) else {
            return Ok(None);
        };
        request.headers_mut().insert(CHANNEL_HEADER, name.clone());
        Ok(hyper::upgrade::on(answer).await.ok().map(TokioIo::new))
    }

    async fn sign_wishes(&self, channel: Option<TokioIo<Upgraded>>, asked: &Asked) -> Infallible {
        if let Some(mut channel) = channel {
            for _ in 0..SIGNATURES_MAX {
                let Ok(wish) = signing::receive(&mut channel, WISH_BYTES_MAX).await else {
                    break;
                };
                let signature = self.sign(wish, asked).await;
                if let Err(why) = &signature {
                    drop(self.reports.try_send(format!("not signed: {why}")));
                }
                if signing::send(&mut channel, &signature).await.is_err() {
                    break;
                }
            }
        }
        std::future::pending().await
    }

    async fn sign(&self, wish: SignatureRequest, asked: &Asked) -> Result<String, String> {
        let (own, cluster) = (&self.link.grant, self.link.about.cluster.as_str());
        let (purpose, message, words) = match wish {
            SignatureRequest::Order(writes, grant) => {
                let writes = BASE64_STANDARD
                    .decode(writes)
                    .ok()
                    .and_then(|bytes| Unsigned::from_bytes(&bytes));
                let is_own = |writes: &Unsigned| {
                    grant.namespace == own.namespace
                        && writes
                            .of_person()
                            .all(|write| write.cluster.to_string() == cluster)
                };
                let writes = writes.filter(is_own).ok_or(
                    "the machine's draft is malformed, or for another cluster or namespace",
                )?;
                let words = asked.check_order(&grant, &Vec::from_iter(writes.of_person()))?;
                (Purpose::Order, writes.message(), words)
            }
            SignatureRequest::Pass(text) => {
                let words = asked.check_pass(cluster, &text)?;
                (Purpose::Pass, text.into_bytes(), words)
            }
        };
        let signature = self.link.key.sign(purpose, &message).await?;
        drop(self.reports.try_send(format!("signed: {words}")));
        Ok(signature)
    }
}

/// Copies a raw stream until its output has ended. The client's input may end earlier, or never.
async fn carry(client: Upgraded, node: Upgraded) -> std::io::Result<()> {
    use tokio::io::{AsyncWriteExt, copy, split};
    let ((mut from_client, mut to_client), (mut from_node, mut to_node)) =
        (split(TokioIo::new(client)), split(TokioIo::new(node)));
    let input = async {
        // After an error, the output ends, too.
        let _ = copy(&mut from_client, &mut to_node).await;
        let _ = to_node.shutdown().await;
        std::future::pending().await
    };
    let output = async {
        copy(&mut from_node, &mut to_client).await?;
        to_client.shutdown().await
    };
    let ended = tokio::select! {
        ended = output => ended,
        never = input => never,
    };
    // If input is left unread, the kernel resets the connection, and the client reports that.
    drop(
        tokio::time::timeout(
            Duration::from_secs(5),
            copy(&mut from_client, &mut tokio::io::sink()),
        )
        .await,
    );
    ended
}
