//! Requests to ACME servers and for notifications. They trust the authorities that this machine trusts, and use the
//! proxies of `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`.

use std::{error::Error as StdError, iter::successors, net::IpAddr, time::Duration};

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::{Request, Response, Uri, body::Body};
use hyper_util::client::proxy::matcher::Matcher;
use reqwest::{Client, redirect::Policy};
use tokio::{net::TcpStream, time::timeout};
use tokio_rustls::rustls::crypto::ring;

/// Time limit for one request.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(30);
/// The maximum size of an answer in bytes. The largest is a chain of certificates.
const ANSWER_BYTES_MAX: usize = 256 << 10;

/// Why a request has failed.
pub type BoxError = Box<dyn StdError + Send + Sync>;

/// Sends a request on a connection of its own, and reads the whole answer. A user and password in the address are sent as
/// basic authentication. Errors name only the host.
pub async fn send<B>(request: Request<B>) -> Result<Response<Full<Bytes>>, BoxError>
where
    B: Body<Data: Send, Error: Into<BoxError>> + Send + 'static,
{
    let host = request.uri().host().unwrap_or_default().to_owned();
    match timeout(ANSWER_TIME_MAX, exchange(request)).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(error)) => {
            let cause = successors(error.source(), |&cause| cause.source())
                .last()
                .unwrap_or(&*error);
            Err(format!("{host}: {cause}").into())
        }
        Err(_) => Err(format!("{host} does not answer").into()),
    }
}

/// Connects to the host and port of an address, or to its proxy.
pub async fn connect(uri: &Uri) -> std::io::Result<TcpStream> {
    let proxy = Matcher::from_env()
        .intercept(uri)
        .filter(|_| !is_local(uri));
    let uri = proxy.as_ref().map_or(uri, |proxy| proxy.uri());
    TcpStream::connect((
        host_of(uri),
        uri.port_u16().unwrap_or(match uri.scheme_str() {
            Some("http") => 80,
            Some("smtp") => 25,
            Some("smtps") => 465,
            _ => 443,
        }),
    ))
    .await
}

fn host_of(uri: &Uri) -> &str {
    uri.host().unwrap_or_default().trim_matches(['[', ']'])
}

fn is_plain(uri: &Uri) -> bool {
    uri.scheme_str() == Some("http")
}

/// As in Docker, these addresses never use a proxy.
fn is_local(uri: &Uri) -> bool {
    host_of(uri) == "localhost"
        || host_of(uri)
            .parse()
            .is_ok_and(|ip: IpAddr| ip.is_loopback())
}

fn client(uri: &Uri) -> Result<Client, BoxError> {
    // This fails only if it is installed already.
    #[expect(deprecated, reason = "see `aws-lc-sys` in deny.toml")]
    let _ = ring::default_provider().install_default();
    let builder = || {
        // Firewalls in front of chat services refuse a request without a user agent.
        let builder = Client::builder()
            .user_agent(concat!("shoal/", env!("CARGO_PKG_VERSION")))
            .redirect(Policy::none());
        if is_local(uri) {
            builder.no_proxy()
        } else {
            builder
        }
    };
    builder().build().or_else(|_| match is_plain(uri) {
        true => Ok(builder().tls_certs_only([]).build()?),
        false => Err(
            "this machine has no list of trusted authorities: install the package ca-certificates"
                .into(),
        ),
    })
}

async fn exchange<B>(request: Request<B>) -> Result<Response<Full<Bytes>>, BoxError>
where
    B: Body<Data: Send, Error: Into<BoxError>> + Send + 'static,
{
    let (head, body) = request.into_parts();
    let body = body.collect().await.map_err(Into::into)?.to_bytes();
    let request = client(&head.uri)?
        .request(head.method, head.uri.to_string())
        .headers(head.headers)
        .body(body);
    let answer = request.send().await.map_err(reqwest::Error::without_url)?;
    let (head, body) = Response::<reqwest::Body>::from(answer).into_parts();
    let body = Limited::new(body, ANSWER_BYTES_MAX).collect().await?;
    Ok(Response::from_parts(head, Full::new(body.to_bytes())))
}
