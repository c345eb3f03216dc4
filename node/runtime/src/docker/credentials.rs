//! Credentials for image registries. Clients send them with a service.
//!
//! They are never written to the cluster's state or to a log, and reach a disk only encrypted.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Mutex, MutexGuard, PoisonError},
};

use base64::{Engine, engine::general_purpose};
use bollard::auth::DockerCredentials;
use shoal_scheduler::task::ServiceId;

use crate::BoxFuture;

/// How many services may have credentials here. The credentials of a further service replace the oldest.
const SERVICES_MAX: usize = 1_000;
/// Maximum size of the credentials of one service, in bytes.
pub const CREDENTIALS_BYTES_MAX: usize = 16 * 1024;

/// The credentials for a registry: Docker's `AuthConfig` as JSON.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials(String);

/// Prints no secrets.
impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credentials")
    }
}

impl Credentials {
    /// Reads the header `X-Registry-Auth`, which is JSON in base64. `None` if it is invalid or has no credentials.
    #[must_use]
    pub fn of_header(header: &str) -> Option<Self> {
        if header.len() > CREDENTIALS_BYTES_MAX {
            return None;
        }
        let engines = [
            &general_purpose::URL_SAFE,
            &general_purpose::STANDARD,
            &general_purpose::URL_SAFE_NO_PAD,
        ];
        let decoded = engines
            .iter()
            .find_map(|one| one.decode(header.trim()).ok());
        Self::of_json(String::from_utf8(decoded?).ok()?)
    }

    /// Reads JSON. `None` if it is invalid or has no credentials.
    #[must_use]
    pub fn of_json(json: String) -> Option<Self> {
        let read: DockerCredentials = serde_json::from_str(&json).ok()?;
        let fields = [
            &read.username,
            &read.auth,
            &read.identitytoken,
            &read.registrytoken,
        ];
        let has_any = fields
            .into_iter()
            .any(|one| one.as_ref().is_some_and(|text| !text.is_empty()));
        (has_any && json.len() <= CREDENTIALS_BYTES_MAX).then_some(Self(json))
    }

    /// The JSON, to send it to another node.
    #[must_use]
    pub fn json(&self) -> &str {
        &self.0
    }

    /// The credentials for the engine's client.
    pub(super) fn docker(&self) -> Option<DockerCredentials> {
        serde_json::from_str(&self.0).ok()
    }
}

/// The credentials of services. Each has a number, which is higher for those that were stored later.
#[derive(Debug, Default)]
pub struct CredentialStore(Mutex<BTreeMap<ServiceId, (u64, Credentials)>>);

impl CredentialStore {
    fn held(&self) -> MutexGuard<'_, BTreeMap<ServiceId, (u64, Credentials)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stores the credentials of a service and replaces older ones.
    pub fn keep(&self, service: ServiceId, credentials: Credentials) {
        let mut held = self.held();
        if held.len() >= SERVICES_MAX && !held.contains_key(&service) {
            let oldest = held.iter().min_by_key(|(_, (number, _))| *number);
            if let Some(oldest) = oldest.map(|(service, _)| *service) {
                held.remove(&oldest);
            }
        }
        let newest = held.values().map(|(number, _)| *number).max();
        held.insert(service, (newest.unwrap_or(0) + 1, credentials));
    }

    /// The credentials of a service.
    #[must_use]
    pub fn get(&self, service: ServiceId) -> Option<Credentials> {
        let held = self.held();
        held.get(&service)
            .map(|(_, credentials)| credentials.clone())
    }

    /// Deletes the credentials of a service.
    pub fn forget(&self, service: ServiceId) {
        self.held().remove(&service);
    }
}

/// Finds the credentials of services.
pub trait CredentialSource: Send + Sync {
    /// The credentials of a service, from this node or from another one.
    fn find(&self, service: ServiceId) -> BoxFuture<'_, Option<Credentials>>;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_are_read_and_those_without_credentials_are_ignored() {
        // This password is encoded differently in the two alphabets of base64.
        let json = r#"{"username":"u","password":"~~~???>>>","serveraddress":"r"}"#;
        let standard = general_purpose::STANDARD.encode(json);
        let url = general_purpose::URL_SAFE.encode(json);
        assert_ne!(standard, url);
        for header in [standard, url] {
            let read = Credentials::of_header(&header).unwrap();
            assert_eq!(read.json(), json);
            assert_eq!(
                read.docker().unwrap().password.as_deref(),
                Some("~~~???>>>")
            );
            assert_eq!(format!("{read:?}"), "Credentials");
        }
        // Docker sends this when nobody is logged in.
        assert_eq!(
            Credentials::of_header(&general_purpose::URL_SAFE.encode("{}")),
            None
        );
        assert_eq!(Credentials::of_header("%%%"), None);
        assert_eq!(
            Credentials::of_header(&"A".repeat(CREDENTIALS_BYTES_MAX + 1)),
            None
        );
    }

    #[test]
    fn the_number_of_stored_credentials_is_limited_and_the_oldest_go_first() {
        let store = CredentialStore::default();
        let one = Credentials::of_json(r#"{"username":"u"}"#.into()).unwrap();
        let last = SERVICES_MAX as u128 + 4;
        for number in (0..=last).rev() {
            store.keep(ServiceId(number), one.clone());
        }
        assert_eq!(store.held().len(), SERVICES_MAX);
        assert_eq!(store.get(ServiceId(last)), None);
        assert!(store.get(ServiceId(0)).is_some());
        store.forget(ServiceId(100));
        assert_eq!(store.get(ServiceId(100)), None);
        assert!(store.get(ServiceId(101)).is_some());
    }
}
