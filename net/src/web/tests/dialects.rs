//! Tasks that speak TLS or gRPC, and proxies in front that end TLS.

use std::convert::Infallible;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::{HeaderMap, Request, Response, body::Incoming, client, server, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio_util::either::Either;

use super::*;

/// A task that speaks only one dialect. It echoes the body, and adds the trailer of gRPC.
struct Only(task_tls::Dialect);

async fn echo(
    request: Request<Incoming>,
) -> Result<Response<impl hyper::body::Body<Data = Bytes, Error = hyper::Error>>, Infallible> {
    let status = if request.headers().contains_key("te") {
        0
    } else {
        13
    };
    let trailers = HeaderMap::from_iter([("grpc-status".parse().unwrap(), status.into())]);
    Ok(Response::new(
        request
            .into_body()
            .with_trailers(async { Some(Ok(trailers)) }),
    ))
}

impl Tasks for Only {
    type Connection = DuplexStream;

    fn connect<'a>(
        &'a self,
        _: &'a Route,
        _: Visitor,
        _: usize,
        _: &'a mut Vec<Backend>,
    ) -> BoxFuture<'a, Option<Connected<DuplexStream>>> {
        let ((connection, task), dialect) = (duplex(4096), self.0);
        let of_hosts = [(
            "a.org".into(),
            Certificate::from_pem(A_ORG.as_bytes()).unwrap(),
        )]
        .into();
        let tls = certificates::acceptor(
            watch::channel(Arc::new(Certificates {
                of_hosts,
                ..Certificates::default()
            }))
            .1,
        );
        tokio::spawn(async move {
            let task = TokioIo::new(match dialect.is_tls {
                true => Either::Left(tls.accept(task).await.unwrap()),
                false => Either::Right(task),
            });
            match dialect.is_http2 {
                true => {
                    server::conn::http2::Builder::new(TokioExecutor::new())
                        .serve_connection(task, service_fn(echo))
                        .await
                }
                false => {
                    server::conn::http1::Builder::new()
                        .serve_connection(task, service_fn(echo))
                        .await
                }
            }
        });
        Box::pin(async move { Some(connected(connection)) })
    }
}

#[tokio::test(start_paused = true)]
async fn tasks_are_reached_over_tls_and_grpc_keeps_its_trailers() {
    for (is_tls, is_http2, kind) in [
        (true, false, "text/plain"),
        (false, false, "application/grpc-web"),
        (false, true, "application/grpc"),
        (true, true, "application/grpc+proto"),
    ] {
        let overlay = Overlay {
            tls_services: is_tls.then_some(ServiceId(1)).into_iter().collect(),
            ..Overlay::default()
        };
        let web = web_with(
            Only(task_tls::Dialect { is_tls, is_http2 }),
            Certificates::default(),
            overlay,
        );
        let (near, far) = duplex(4096);
        tokio::spawn(web.serve(far, VISITOR));
        let (mut client, connection) =
            client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(near))
                .await
                .unwrap();
        tokio::spawn(connection);
        let request = Request::post("http://a.org/a.B/C").header("content-type", kind);
        let body = Bytes::from(vec![7; 1 << 20]);
        let answer = client
            .send_request(request.body(Full::new(body.clone())).unwrap())
            .await
            .unwrap();
        let answer = answer.into_body().collect().await.unwrap();
        assert_eq!(
            answer
                .trailers()
                .is_some_and(|all| all["grpc-status"] == "0"),
            is_http2,
            "{kind}"
        );
        assert!(answer.to_bytes() == body, "{kind}");
        drop(client);
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(
            tokio::runtime::Handle::current()
                .metrics()
                .num_alive_tasks(),
            0,
            "{kind}"
        );
    }
}

#[tokio::test]
async fn a_site_without_its_certificate_needs_https_but_a_proxy_in_front_may_end_it() {
    for (header, expected) in [
        ("a: b", "HTTP/1.1 308"),
        ("x-forwarded-proto: http, https", "HTTP/1.1 308"),
        ("x-forwarded-proto: https", "x-forwarded-proto: https"),
        (
            "forwarded: for=a; Proto=\"https\", proto=http",
            "x-forwarded-proto: https",
        ),
    ] {
        let overlay = Overlay {
            https_hosts: ["a.org".to_owned()].into(),
            ..Overlay::default()
        };
        let (mut client, connection) = duplex(4096);
        tokio::spawn(
            web_with(EchoTask, Certificates::default(), overlay).serve(connection, VISITOR),
        );
        let request =
            format!("GET / HTTP/1.1\r\nhost: a.org\r\n{header}\r\nconnection: close\r\n\r\n");
        client.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        client.read_to_string(&mut answer).await.unwrap();
        assert!(answer.contains(expected), "{header}: {answer}");
    }
}
