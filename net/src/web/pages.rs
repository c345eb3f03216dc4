//! The proxy's own answers.

use std::net::IpAddr;

use bytes::Bytes;
use hyper::{
    Response, StatusCode,
    header::{CONTENT_TYPE, HeaderName, HeaderValue, LOCATION, RETRY_AFTER},
};

use super::delivery::Body;

const TEXT: &str = "text/plain; charset=utf-8";
const HTML: &str = "text/html; charset=utf-8";
/// With this type, phones offer to install the certificate.
const CERTIFICATE: &str = "application/x-x509-ca-cert";

fn page(status: StatusCode, kind: &'static str, contents: impl Into<Bytes>) -> Response<Body> {
    let mut page = Response::new(Body::page(contents.into()));
    *page.status_mut() = status;
    let kind = HeaderValue::from_static(kind);
    page.headers_mut().insert(CONTENT_TYPE, kind);
    page
}

pub(super) fn text(status: StatusCode, text: impl Into<Bytes>) -> Response<Body> {
    page(status, TEXT, text)
}

/// No service answers this host and path.
pub(super) fn no_site(host: &str) -> Response<Body> {
    let is_address = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    let (which, host) = match is_address {
        true => ("a host name, not an address", "blog.example.org"),
        false => ("this host name", host),
    };
    let words = format!(
        "No site answers here.\n\nIf this cluster is yours: give a service {which}, and deploy its stack again.\n\n    \
         x-shoal:\n      host: {host}\n\nThe docker command ignores x-shoal. Write a label for it:\n\n    \
         deploy:\n      labels:\n        shoal.host: {host}\n"
    );
    text(StatusCode::NOT_FOUND, words)
}

fn later(status: StatusCode, words: impl Into<Bytes>) -> Response<Body> {
    let mut answer = text(status, words);
    let seconds = HeaderValue::from_static("5");
    answer.headers_mut().insert(RETRY_AFTER, seconds);
    answer
}

/// The service has no task that takes clients on this port.
pub(super) fn no_task(port: u16) -> Response<Body> {
    let words = format!(
        "This site does not answer at the moment. Try again soon.\n\nIf this cluster is yours: shoal service ps says \
         whether the site's tasks run. If they do, they don't listen on port {port}. Then replace NUMBER by the port on \
         which they listen:\n\n    x-shoal:\n      port: NUMBER\n"
    );
    later(StatusCode::SERVICE_UNAVAILABLE, words)
}

/// A task took the request, but did not answer.
pub(super) fn no_answer() -> Response<Body> {
    let words = "The site's task closed the connection before it answered. Try again soon.\n\nIf this cluster is yours: \
                 see shoal site ls, and shoal service logs\n";
    later(StatusCode::BAD_GATEWAY, words)
}

fn with_header(mut page: Response<Body>, name: HeaderName, value: &str) -> Response<Body> {
    match HeaderValue::from_str(value) {
        Ok(value) => {
            page.headers_mut().insert(name, value);
            page
        }
        Err(_) => bad_path(),
    }
}

/// The path has bytes that no path can have, or some programs read it as another path, as in `/shop/../admin`.
pub(super) fn bad_path() -> Response<Body> {
    text(
        StatusCode::BAD_REQUEST,
        "The request's path is not valid.\n",
    )
}

/// Sends the client to the same page over HTTPS. `path` includes the query.
pub(super) fn over_https(host: &str, path: &str) -> Response<Body> {
    let page = text(StatusCode::PERMANENT_REDIRECT, "Use HTTPS.\n");
    with_header(page, LOCATION, &format!("https://{host}{path}"))
}

/// The certificate of the cluster's own authority.
pub(super) fn authority(der: Vec<u8>) -> Response<Body> {
    page(StatusCode::OK, CERTIFICATE, der)
}

/// Explains how to install the certificate that is at `path`.
pub(super) fn about_authority(path: &str) -> Response<Body> {
    let html = format!(
        r#"<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>Trust this cluster</title>
<style>body{{font:1.1em/1.5 sans-serif;max-width:36em;margin:2em auto;padding:0 1em}}pre{{overflow:auto}}</style>
<h1>Trust this cluster</h1>
<p>The private sites of this cluster have certificates of its own authority. Install its certificate once on each
device. Do this only on a network that you trust.</p>
<p><a href="{path}">Download the certificate</a></p>
<ul>
<li><b>iPhone, iPad:</b> open Settings, then <i>Profile Downloaded</i>, and install it. Then open General, About,
Certificate Trust Settings, and turn it on.</li>
<li><b>Android:</b> open Settings, search for <i>CA certificate</i>, and choose the downloaded file.</li>
<li><b>Windows:</b> open the file, and install it for <i>Trusted Root Certification Authorities</i>.</li>
<li><b>macOS:</b> open the file, and set it to <i>Always Trust</i> in Keychain Access.</li>
<li><b>Debian, Ubuntu:</b> type these commands in the folder with the downloaded file:
<pre>sudo openssl x509 -inform der -in authority.crt \
  -out /usr/local/share/ca-certificates/shoal.crt
sudo update-ca-certificates</pre></li>
<li><b>Firefox</b> on a computer has its own list: see Settings, Certificates, View Certificates, Authorities.</li>
</ul></html>
"#
    );
    page(StatusCode::OK, HTML, html)
}
