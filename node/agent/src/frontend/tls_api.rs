//! Serves the API by TLS, to people with a client certificate: `--api-tls`.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use axum::{extract::Request, middleware::map_request};
use sha2::{Digest, Sha256};
use shoal_api as api;
use shoal_api::{AgentHandle, Entrance};
use shoal_api_types::{certificates, signing::Login};
use shoal_host::{http_server, http_server::ClientCertificate};
use shoal_membership::SecretKey;
use shoal_scheduler::{access::PersonKey, view::ClusterView};
use tokio::sync::watch;
use tokio_rustls::rustls::{
    self, DigitallySignedStruct, DistinguishedName, ServerConfig, SignatureScheme,
    client::danger::HandshakeSignatureValid,
    crypto::{self, CryptoProvider},
    pki_types::{CertificateDer, UnixTime},
    server::{
        ClientHello, ResolvesServerCert,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
    sign::CertifiedKey,
};
use tokio_util::sync::CancellationToken;

const CONNECTIONS_MAX: usize = 256;
const RETRY_EVERY: Duration = Duration::from_secs(3);

/// Serves until it is dropped. If the port can't be opened, it tries again.
pub(crate) async fn serve(
    address: SocketAddr,
    secret: SecretKey,
    handle: AgentHandle,
    stop: CancellationToken,
) {
    #[expect(deprecated, reason = "see `aws-lc-sys` in deny.toml")]
    let provider = Arc::new(crypto::ring::default_provider());
    let own = OwnCertificates {
        secret,
        view: handle.view.clone(),
        provider: provider.clone(),
    };
    let config = match ServerConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
    {
        Ok(builder) => builder
            .with_client_cert_verifier(Arc::new(AnyCertificate(provider)))
            .with_cert_resolver(Arc::new(own)),
        Err(error) => return tracing::error!(%error, "can't serve the API by TLS"),
    };
    let mut is_first = true;
    let listener = loop {
        match http_server::bind(address) {
            Ok(listener) => break listener,
            Err(error) if std::mem::take(&mut is_first) => {
                tracing::warn!(%error, "can't serve the API by TLS: trying again every few seconds")
            }
            Err(_) => {}
        }
        tokio::time::sleep(RETRY_EVERY).await;
    };
    tracing::info!(%address, "serving the API by TLS, to people with a certificate from `shoal user add --docker-context`");
    let routes = axum::Router::new()
        .fallback_service(api::router(handle, stop))
        .layer(map_request(identify));
    http_server::serve(
        listener,
        Some(Arc::new(config).into()),
        routes,
        CONNECTIONS_MAX,
    )
    .await;
}

async fn identify(mut request: Request) -> Request {
    let certificate = request
        .extensions()
        .get::<ClientCertificate>()
        .map(|one| one.0.to_vec());
    let key = PersonKey::of_certificate(&Sha256::digest(certificate.unwrap_or_default()));
    request.extensions_mut().insert(Entrance::Person(Login {
        key,
        ..Login::default()
    }));
    request
}

/// Makes a certificate for each connection, because the node's addresses change, and clients may use any name for it.
struct OwnCertificates {
    secret: SecretKey,
    view: watch::Receiver<Arc<ClusterView>>,
    provider: Arc<CryptoProvider>,
}

impl std::fmt::Debug for OwnCertificates {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("OwnCertificates")
    }
}

impl ResolvesServerCert for OwnCertificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let view = self.view.borrow().clone();
        let addresses = view
            .nodes
            .get(&view.this_node)
            .into_iter()
            .flat_map(|node| &node.addresses);
        let addresses = addresses.map(|address| address.ip().to_string());
        let names = hello
            .server_name()
            .into_iter()
            .chain(["127.0.0.1", "::1"])
            .map(str::to_owned);
        let (certificate, key) =
            certificates::of_server(&self.secret, names.chain(addresses).collect()).ok()?;
        CertifiedKey::from_der(vec![certificate], key, &self.provider)
            .ok()
            .map(Arc::new)
    }
}

/// Accepts every certificate whose holder has signed the handshake. The API then looks for its grant, and can say what is wrong.
#[derive(Debug)]
struct AnyCertificate(Arc<CryptoProvider>);

impl ClientCertVerifier for AnyCertificate {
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
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls12_signature(
            message,
            certificate,
            signed,
            &self.0.signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls13_signature(
            message,
            certificate,
            signed,
            &self.0.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
