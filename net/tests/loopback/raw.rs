//! QUIC clients and servers that break Shoal's rules, as an attacker or another release may.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
};

use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use rustls::{
    DigitallySignedStruct, DistinguishedName, SignatureScheme,
    client::{
        AlwaysResolvesClientRawPublicKeys,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{CryptoProvider, ring},
    pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, UnixTime},
    server::{
        AlwaysResolvesServerRawPublicKeys,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
    sign::CertifiedKey,
};
use shoal_membership::{
    SecretKey,
    codec::{self, Versions},
    numbered,
};
use tokio::net::UdpSocket;

use crate::cluster::loopback;

pub(crate) const HERE: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
/// An address that looks like another machine's.
pub(crate) const ELSEWHERE: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));

/// Accepts every certificate and signature.
#[derive(Debug)]
struct Gullible;

impl ServerCertVerifier for Gullible {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

impl ClientCertVerifier for Gullible {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        ServerCertVerifier::verify_tls12_signature(self, message, key, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        ServerCertVerifier::verify_tls13_signature(self, message, key, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ServerCertVerifier::supported_verify_schemes(self)
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

/// A raw QUIC client at this address that offers one protocol. It has this key, or none.
pub(crate) fn client(from: IpAddr, key: Option<&SecretKey>, alpn: &[u8]) -> quinn::Endpoint {
    let builder = rustls::ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .expect("TLS 1.3")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Gullible));
    let mut tls = match key {
        Some(key) => {
            let resolver = AlwaysResolvesClientRawPublicKeys::new(certified(key));
            builder.with_client_cert_resolver(Arc::new(resolver))
        }
        None => builder.with_no_client_auth(),
    };
    tls.alpn_protocols = vec![alpn.to_vec()];
    let config = QuicClientConfig::try_from(tls).expect("a QUIC cipher");
    let mut endpoint = quinn::Endpoint::client((from, 0).into()).expect("a free port");
    endpoint.set_default_client_config(quinn::ClientConfig::new(Arc::new(config)));
    endpoint
}

/// A raw QUIC server with this key that accepts only one protocol.
pub(crate) fn server(key: &SecretKey, alpn: &[u8]) -> quinn::Endpoint {
    let mut tls = rustls::ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .expect("TLS 1.3")
        .with_client_cert_verifier(Arc::new(Gullible))
        .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(certified(
            key,
        ))));
    tls.alpn_protocols = vec![alpn.to_vec()];
    let config = QuicServerConfig::try_from(tls).expect("a QUIC cipher");
    let config = quinn::ServerConfig::with_crypto(Arc::new(config));
    quinn::Endpoint::server(config, loopback(0)).expect("a free port")
}

/// Passes the packets of a client on to a node, from this address. Of the answers, the client gets only those that ask
/// it to prove its address. So no handshake ends. Returns the address that the client must dial.
pub(crate) async fn stall(from: IpAddr, node: SocketAddr) -> SocketAddr {
    let near = UdpSocket::bind(loopback(0)).await.expect("a free port");
    let far = UdpSocket::bind((from, 0)).await.expect("a free port");
    far.connect(node).await.expect("a valid address");
    let address = near.local_addr().expect("it is bound");
    tokio::spawn(async move {
        let (mut sent, mut answer) = ([0; 2_048], [0; 2_048]);
        let mut client = None;
        loop {
            tokio::select! {
                Ok((length, from)) = near.recv_from(&mut sent) => {
                    client = Some(from);
                    let _ = far.send(&sent[..length]).await;
                }
                Ok(length) = far.recv(&mut answer) => {
                    let is_retry = answer[0] >> 4 == 0b1111;
                    if let Some(client) = client.filter(|_| is_retry) {
                        let _ = near.send_to(&answer[..length], client).await;
                    }
                }
                else => return,
            }
        }
    });
    address
}

fn certified(key: &SecretKey) -> Arc<CertifiedKey> {
    let der = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.to_pkcs8()));
    let signing = default_provider().key_provider.load_private_key(der);
    let public = CertificateDer::from(key.public().to_spki());
    Arc::new(CertifiedKey::new(vec![public], signing.expect("a key")))
}

/// A member's first message, with only the fields that these tests need.
struct Hello {
    epoch: u32,
    versions: Versions,
}

numbered!(Hello { 3 epoch, 5 versions });

/// The hello of a member that speaks these versions.
pub(crate) fn hello(versions: Versions) -> Vec<u8> {
    codec::encode(&Hello { epoch: 0, versions })
}

#[expect(deprecated, reason = "see `aws-lc-sys` in deny.toml")]
fn default_provider() -> CryptoProvider {
    ring::default_provider()
}
