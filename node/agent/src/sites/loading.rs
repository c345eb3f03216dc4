//! Opens the secrets with certificates, and gives the certificates to the data path.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use shoal_host::wall_time;
use shoal_net::web::{Certificate, Certificates};
use shoal_scheduler::sites::CertificateFacts;
use shoal_scheduler::{
    sites::{self, Issuer},
    task::FileId,
    view::{ClusterView, FileView},
};
use shoal_storage::vault::Vault;
use tokio::{sync::watch, time::sleep};

use super::{OfHosts, validity};
use super::{SiteTroubles, report};

/// The pause after each look at the cluster, which may change often.
const PACE: Duration = Duration::from_millis(200);
/// Certificates expire without any change of the cluster.
const CLOCK_CHECK_EVERY: Duration = Duration::from_secs(60);

/// What the data path has got. It gets new certificates only if this changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Known {
    of_hosts: BTreeMap<String, FileId>,
    thumbprints: BTreeMap<String, String>,
    authority: Option<String>,
}

/// The certificates that this node has opened, or why it can't use them.
type Opened = BTreeMap<FileId, Result<Certificate, String>>;

/// Gives the data path the current certificates whenever the cluster changes.
pub(super) async fn follow(
    mut view: watch::Receiver<Arc<ClusterView>>,
    vault: Arc<Vault>,
    certificates: watch::Sender<Arc<Certificates>>,
    troubles: watch::Sender<SiteTroubles>,
    facts: watch::Sender<BTreeMap<String, CertificateFacts>>,
) {
    let (mut opened, mut known) = (Opened::new(), Known::default());
    loop {
        let now = view.borrow_and_update().clone();
        let issuers = sites::issuers(&now);
        opened.retain(|id, _| now.secrets.contains_key(id));
        let next = look(&now, &issuers, &vault, &mut opened, &known);
        if next != known {
            known = next;
            let new = usable(&known, &opened);
            facts.send_replace(
                new.of_hosts
                    .iter()
                    .filter_map(|(host, one)| Some((host.clone(), validity::facts(one, host)?)))
                    .collect(),
            );
            certificates.send_replace(Arc::new(new));
        }
        let is_given = |host: &str| matches!(issuers.get(host), Some(Issuer::Given(_)) | None);
        let mut of_given = OfHosts::from_iter(
            facts
                .borrow()
                .iter()
                .filter(|(host, _)| is_given(host))
                .filter_map(|(host, facts)| {
                    Some((
                        host.clone(),
                        facts.fault(issuers.get(host)?, wall_time::now())?.1,
                    ))
                }),
        );
        of_given.extend(given_troubles(&now, &issuers, &opened, &known));
        report(&troubles, is_given, of_given);
        if let Ok(Err(_)) = tokio::time::timeout(CLOCK_CHECK_EVERY, view.changed()).await {
            return;
        }
        sleep(PACE).await;
    }
}

/// Finds the secrets with the current certificates, and opens the new ones. `before`: what the data path has now.
fn look(
    view: &ClusterView,
    issuers: &BTreeMap<String, Issuer>,
    vault: &Vault,
    opened: &mut Opened,
    before: &Known,
) -> Known {
    let mut known = Known::default();
    for (host, issuer) in issuers {
        let newest = sites::certificate(view, host, issuer);
        if let Some(secret) = newest
            && !opened.contains_key(&secret.id)
            && let Some(result) = open(secret, vault)
        {
            if let Err(error) = &result {
                tracing::warn!(host, secret = %secret.spec.name, %error, "can't use the certificate of a website");
            }
            opened.insert(secret.id, result);
        }
        if let Some(id) = usable_id(
            newest.map(|secret| secret.id),
            before.of_hosts.get(host),
            opened,
        ) {
            known.of_hosts.insert(host.clone(), id);
        }
        if let Issuer::Acme(url) = issuer
            && let Some((_, thumbprint)) = sites::account(view, url)
        {
            known.thumbprints.insert(host.clone(), thumbprint);
        }
    }
    known.authority = sites::authority(view).map(|(_, certificate)| certificate);
    known
}

/// The certificate that a host has now: the newest one, or the one before until this node can use the newest.
fn usable_id(newest: Option<FileId>, before: Option<&FileId>, opened: &Opened) -> Option<FileId> {
    newest
        .into_iter()
        .chain(before.copied())
        .find(|id| matches!(opened.get(id), Some(Ok(_))))
}

/// Opens a certificate. `None`: this node has not got all parts of the secret yet.
fn open(secret: &FileView, vault: &Vault) -> Option<Result<Certificate, String>> {
    let contents = secret.contents.as_ref()?.bytes();
    let sealed = secret.own_key.as_ref()?;
    let value = vault.open_secret(secret.id, &secret.spec.name, sealed, &contents);
    let value = value.map_err(|error| error.to_string());
    Some(value.and_then(|value| Certificate::from_pem(&value).map_err(|error| error.to_string())))
}

fn usable(known: &Known, opened: &Opened) -> Certificates {
    let of_hosts = known.of_hosts.iter().filter_map(|(host, id)| {
        let certificate = opened.get(id)?.as_ref().ok()?;
        Some((host.clone(), certificate.clone()))
    });
    let authority = known.authority.as_ref();
    Certificates {
        of_hosts: of_hosts.collect(),
        thumbprints: known.thumbprints.clone(),
        authority: authority.and_then(|text| BASE64.decode(text).ok()),
    }
}

/// The sites whose certificate a user gave, and why it can't be used.
fn given_troubles(
    view: &ClusterView,
    issuers: &BTreeMap<String, Issuer>,
    opened: &Opened,
    known: &Known,
) -> OfHosts {
    let given = issuers.iter().filter_map(|(host, issuer)| {
        let Issuer::Given(name) = issuer else {
            return None;
        };
        let mut words = match sites::certificate(view, host, issuer) {
            None => format!("there is no secret {name}"),
            Some(secret) => {
                let error = opened.get(&secret.id)?.as_ref().err()?;
                format!("secret {name} can't be used: {error}")
            }
        };
        if known.of_hosts.contains_key(host) {
            words += ". The previous certificate is served until the agents restart";
        }
        Some((host.clone(), words))
    });
    given.collect()
}

#[cfg(test)]
mod tests {
    use shoal_membership::ClusterId;

    use super::*;
    use crate::sites::authority;

    #[test]
    fn a_host_keeps_its_certificate_until_the_next_one_can_be_opened() {
        let (cluster, now) = (ClusterId::from_bytes([7; 16]), Duration::ZERO);
        let authority = authority::create(cluster, now).unwrap();
        let pem = authority::certify(cluster, &authority.key, "nas.lan", now).unwrap();
        let certificate = Certificate::from_pem(pem.as_bytes()).unwrap();
        let [first, next] = [1, 2].map(FileId);
        let mut opened = Opened::from([(first, Ok(certificate.clone()))]);
        assert_eq!(usable_id(Some(first), None, &opened), Some(first));
        assert_eq!(usable_id(Some(next), None, &opened), None);
        assert_eq!(usable_id(Some(next), Some(&first), &opened), Some(first));
        opened.insert(next, Ok(certificate));
        assert_eq!(usable_id(Some(next), Some(&first), &opened), Some(next));
        opened.insert(next, Err("it is not PEM".into()));
        assert_eq!(usable_id(Some(next), Some(&first), &opened), Some(first));
        assert_eq!(usable_id(None, Some(&first), &opened), Some(first));
        opened.remove(&first);
        assert_eq!(usable_id(Some(next), Some(&first), &opened), None);
    }
}
