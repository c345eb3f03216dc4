//! The certificate of the page: the user's, or a self-signed one.

use std::{
    error::Error,
    path::Path,
    sync::{Arc, PoisonError, RwLock},
    time::Duration,
};

use sha2::{Digest, Sha256};
use shoal_host::replace::replace;
use tokio_rustls::{
    TlsAcceptor,
    rustls::{
        ServerConfig,
        crypto::{CryptoProvider, ring},
        pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
        server::{ClientHello, ResolvesServerCert},
        sign::CertifiedKey,
    },
};

use super::guard::AllowedHosts;
use crate::client::AgentClient;

/// The self-signed certificate and its key.
const FILE: &str = "page-certificate.pem";

const SHARE_EVERY: Duration = Duration::from_secs(5);

/// The certificate in use.
pub(super) struct Certificate {
    current: RwLock<Arc<CertifiedKey>>,
    /// This machine's self-signed certificate with its key. `None`: the user has given one.
    own: Option<String>,
}

impl std::fmt::Debug for Certificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Certificate").finish_non_exhaustive()
    }
}

impl ResolvesServerCert for Certificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.current.read().ok()?.clone())
    }
}

#[expect(deprecated, reason = "see `aws-lc-sys` in deny.toml")]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

impl Certificate {
    pub(super) fn acceptor(self: Arc<Self>) -> Result<TlsAcceptor, String> {
        let builder = ServerConfig::builder_with_provider(Arc::new(provider()))
            .with_safe_default_protocol_versions();
        Ok(Arc::new(
            builder
                .map_err(|error| error.to_string())?
                .with_no_client_auth()
                .with_cert_resolver(self),
        )
        .into())
    }

    /// Its SHA-256, if it is self-signed.
    pub(super) fn fingerprint(&self) -> Option<String> {
        self.own.as_ref()?;
        let digest = Sha256::digest(self.current.read().ok()?.cert.first()?);
        Some(Vec::from_iter(digest.iter().map(|byte| format!("{byte:02X}"))).join(":"))
    }

    /// Uses the self-signed certificate of the cluster once that has a floating address. Otherwise browsers would warn again
    /// after each move.
    pub(super) async fn share(self: Arc<Self>, client: Arc<AgentClient>) {
        while let Some(own) = &self.own {
            if let Ok(Some(serde_json::Value::String(pem))) =
                super::cluster::ask(&client, "certificate", own).await
                && let Ok(shared) = parse(pem.as_bytes(), pem.as_bytes())
            {
                *self.current.write().unwrap_or_else(PoisonError::into_inner) = shared;
            }
            tokio::time::sleep(SHARE_EVERY).await;
        }
    }
}

/// The user's certificate. The error is for users.
pub(super) fn given(certificate: &Path, key: &Path) -> Result<Certificate, String> {
    let read = |file: &Path| {
        std::fs::read(file).map_err(|error| format!("can't read {}: {error}", file.display()))
    };
    let both = parse(&read(certificate)?, &read(key)?);
    both.map(|key| Certificate {
        current: key.into(),
        own: None,
    })
    .map_err(|error| {
        format!("--http-cert and --http-key are not a certificate and its key in PEM: {error}")
    })
}

/// A self-signed certificate. In a folder it is kept, so that browsers warn only once.
pub(super) fn own(names: &AllowedHosts, folder: Option<&Path>) -> Result<Certificate, String> {
    let self_signed = |pem: String| {
        parse(pem.as_bytes(), pem.as_bytes()).map(|key| Certificate {
            current: key.into(),
            own: Some(pem),
        })
    };
    let file = folder.map(|folder| folder.join(FILE));
    let stored = file
        .as_ref()
        .and_then(|file| std::fs::read_to_string(file).ok())
        .unwrap_or_default();
    if let Ok(known) = self_signed(stored) {
        return Ok(known);
    }
    let failure = |error: &dyn Error| format!("can't make a certificate for the page: {error}");
    let names: Vec<String> = names
        .0
        .iter()
        .filter(|name| name.is_ascii())
        .cloned()
        .collect();
    let made = rcgen::generate_simple_self_signed(names).map_err(|error| failure(&error))?;
    let pem = made.cert.pem() + &made.signing_key.serialize_pem();
    if let Some(Err(error)) = file.map(|file| replace(&file, pem.as_bytes())) {
        tracing::warn!(%error, "can't store the page's certificate: the agent's next start makes another one");
    }
    self_signed(pem).map_err(|error| failure(&*error))
}

fn parse(certificate: &[u8], key: &[u8]) -> Result<Arc<CertifiedKey>, Box<dyn Error>> {
    let chain = CertificateDer::pem_slice_iter(certificate).collect::<Result<Vec<_>, _>>()?;
    chain.first().ok_or("there is no certificate")?;
    Ok(CertifiedKey::from_der(chain, PrivateKeyDer::from_pem_slice(key)?, &provider())?.into())
}
