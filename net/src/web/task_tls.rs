//! TLS to tasks that speak nothing else.
//!
//! Their certificates are not checked. Most are self-signed, and the connection needs no protection: nodes encrypt it
//! anyway, and the task's own node makes its last part.

use std::{
    io,
    net::Ipv4Addr,
    sync::{Arc, LazyLock},
    time::Duration,
};

use rustls::{
    ClientConfig, DigitallySignedStruct, Error, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    pki_types::{CertificateDer, ServerName, UnixTime},
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::timeout,
};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tokio_util::either::Either;

use crate::ciphers::provider;

const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(10);

static HTTP1: LazyLock<TlsConnector> = LazyLock::new(|| connector(b"http/1.1"));
static HTTP2: LazyLock<TlsConnector> = LazyLock::new(|| connector(b"h2"));

/// How to speak to a task.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Dialect {
    pub(crate) is_tls: bool,
    pub(crate) is_http2: bool,
}

impl Dialect {
    /// Begins TLS on a connection if the task expects it.
    pub(crate) async fn begin<C>(
        self,
        connection: C,
        host: &str,
    ) -> io::Result<Either<C, Box<TlsStream<C>>>>
    where
        C: AsyncRead + AsyncWrite + Unpin,
    {
        if !self.is_tls {
            return Ok(Either::Left(connection));
        }
        let name =
            ServerName::try_from(host.to_owned()).unwrap_or_else(|_| Ipv4Addr::LOCALHOST.into());
        let connector = if self.is_http2 { &HTTP2 } else { &HTTP1 };
        let secured = timeout(
            HANDSHAKE_TIME_MAX,
            Box::pin(connector.connect(name, connection)),
        )
        .await??;
        Ok(Either::Right(Box::new(secured)))
    }
}

fn connector(protocol: &[u8]) -> TlsConnector {
    let mut config = ClientConfig::builder_with_provider(Arc::new(provider()))
        .with_safe_default_protocol_versions()
        .expect("ring has ciphers for all versions of TLS")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyCertificate))
        .with_no_client_auth();
    config.alpn_protocols = vec![protocol.to_vec()];
    Arc::new(config).into()
}

#[derive(Debug)]
struct AnyCertificate;

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider()
            .signature_verification_algorithms
            .supported_schemes()
    }
}
