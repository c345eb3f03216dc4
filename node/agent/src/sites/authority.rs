//! The cluster's own authority, for host names that no public authority certifies.
//!
//! Browsers trust its certificates only after somebody has installed the authority's own certificate on the device. Each
//! node offers it at `http://NODE/.well-known/shoal/`. It limits the authority to private names. So a thief of the key
//! can't certify public sites for these devices.

use std::time::Duration;

use jiff::Timestamp;
use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, GeneralSubtree, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    NameConstraints, date_time_ymd,
};
use shoal_membership::ClusterId;
use shoal_scheduler::spec::{PRIVATE_ENDS, is_public_name};
use zeroize::Zeroizing;

const DAY: Duration = Duration::from_secs(86_400);
/// How long the authority's own certificate is valid.
const AUTHORITY_LASTS: Duration = DAY.saturating_mul(3_650);
/// How long the certificate of a host is valid.
const HOST_LASTS: Duration = DAY.saturating_mul(90);
/// Certificates are valid from this time before now. All nodes use the certificate that lasts longest, so it must be
/// valid even if the clock of the node that made it is far ahead. Apple's devices refuse certificates of hosts that are
/// valid for more than 825 days in all.
const BEGINS_EARLIER: Duration = DAY.saturating_mul(700);
/// A common name has at most this length.
const COMMON_NAME_MAX: usize = 64;

/// A private key as PEM, with a certificate.
pub(super) struct Certified {
    pub(super) key: Zeroizing<String>,
    /// In DER.
    pub(super) certificate: Vec<u8>,
}

/// Whether the authority can certify a host name. Names without a dot are private, too. But if the authority could
/// certify `cloud`, it could also certify all public names that end with `.cloud`.
pub(super) fn may_certify(host: &str) -> bool {
    host.contains('.') && !is_public_name(host)
}

/// Creates the key and the certificate of a cluster's authority.
pub(super) fn create(cluster: ClusterId, now: Duration) -> Result<Certified, rcgen::Error> {
    let key = KeyPair::generate()?;
    let mut params = authority_params(cluster);
    set_validity(&mut params, now, AUTHORITY_LASTS);
    let certificate = params.self_signed(&key)?;
    Ok(Certified {
        key: Zeroizing::new(key.serialize_pem()),
        certificate: certificate.der().to_vec(),
    })
}

/// Makes a key for a host, and certifies it with the authority's key. Returns the certificate and its key as PEM.
pub(super) fn certify(
    cluster: ClusterId,
    authority_key: &str,
    host: &str,
    now: Duration,
) -> Result<Zeroizing<String>, rcgen::Error> {
    let authority = Issuer::new(authority_params(cluster), KeyPair::from_pem(authority_key)?);
    let mut params = CertificateParams::new(vec![host.to_owned()])?;
    params.distinguished_name = name(host);
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;
    set_validity(&mut params, now, HOST_LASTS);
    let key = KeyPair::generate()?;
    let certificate = params.signed_by(&key, &authority)?;
    let key = Zeroizing::new(key.serialize_pem());
    Ok(Zeroizing::new(format!(
        "{}{}",
        certificate.pem(),
        key.as_str()
    )))
}

/// What the authority's certificate says about the authority. Certificates that it signs repeat the name.
fn authority_params(cluster: ClusterId) -> CertificateParams {
    let mut params = CertificateParams::default();
    let id = cluster.to_string();
    let id = id.get(..8).unwrap_or(&id);
    params.distinguished_name = name(&format!("Shoal cluster {id}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.name_constraints = Some(private_names());
    params
}

/// The limits of the authority: only names with a private end, and no addresses.
fn private_names() -> NameConstraints {
    let names = PRIVATE_ENDS.map(|end| GeneralSubtree::DnsName(end.to_owned()));
    let addresses = [
        CidrSubnet::V4([0; 4], [0; 4]),
        CidrSubnet::V6([0; 16], [0; 16]),
    ];
    NameConstraints {
        permitted_subtrees: names.into(),
        excluded_subtrees: addresses.map(GeneralSubtree::IpAddress).into(),
    }
}

fn name(text: &str) -> DistinguishedName {
    let mut name = DistinguishedName::new();
    if text.len() <= COMMON_NAME_MAX {
        name.push(DnType::CommonName, text);
    }
    name
}

/// Sets when a certificate is valid. `lasts`: from now.
fn set_validity(params: &mut CertificateParams, now: Duration, lasts: Duration) {
    let (year, month, day) = date(now.saturating_sub(BEGINS_EARLIER));
    params.not_before = date_time_ymd(year, month, day);
    let (year, month, day) = date(now.saturating_add(lasts));
    params.not_after = date_time_ymd(year, month, day);
}

/// The year, month and day of a wall time since 1970.
fn date(wall: Duration) -> (i32, u8, u8) {
    let seconds = i64::try_from(wall.as_secs()).unwrap_or_default();
    let text = Timestamp::from_second(seconds)
        .unwrap_or_default()
        .to_string();
    let year = text.get(..4).and_then(|year| year.parse().ok());
    let part = |from: usize, to: usize| {
        let part = text.get(from..to).and_then(|part| part.parse().ok());
        part.unwrap_or(1)
    };
    (year.unwrap_or(1970), part(5, 7), part(8, 10))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use shoal_net::web::Certificate;
    use tokio_rustls::rustls::{
        RootCertStore,
        client::{WebPkiServerVerifier, danger::ServerCertVerifier},
        crypto::ring,
        pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject},
    };

    use super::*;
    use crate::sites::validity::validity;

    #[test]
    fn the_authority_certifies_a_host_and_lasts_for_ten_years() {
        let (cluster, now) = (
            ClusterId::from_bytes([7; 16]),
            Duration::from_secs(1_798_070_400),
        );
        let authority = create(cluster, now).unwrap();
        let certified = certify(cluster, &authority.key, "nas.lan", now).unwrap();
        assert!(Certificate::from_pem(certified.as_bytes()).is_ok());
        let (from, until) = validity(&authority.certificate).unwrap();
        let expected = (now - BEGINS_EARLIER, now + AUTHORITY_LASTS);
        assert_eq!((from, until), expected);
    }

    #[test]
    fn a_certificate_is_valid_at_once_even_if_the_clock_of_its_node_is_a_year_ahead() {
        let (cluster, now) = (
            ClusterId::from_bytes([7; 16]),
            Duration::from_secs(1_798_070_400),
        );
        let ahead = now + 365 * DAY;
        let authority = create(cluster, ahead).unwrap();
        let certified = certify(cluster, &authority.key, "nas.lan", ahead).unwrap();
        let host = CertificateDer::from_pem_slice(certified.as_bytes()).unwrap();
        for certificate in [&authority.certificate[..], &host[..]] {
            let (from, _) = validity(certificate).unwrap();
            assert!(from < now);
        }
        let (from, until) = validity(&host).unwrap();
        assert!(until - from <= 825 * DAY, "Apple's devices accept it");
    }

    #[test]
    fn devices_believe_the_authority_only_about_private_names() {
        let (cluster, now) = (
            ClusterId::from_bytes([7; 16]),
            Duration::from_secs(1_798_070_400),
        );
        let authority = create(cluster, now).unwrap();
        let mut roots = RootCertStore::empty();
        let root = CertificateDer::from(authority.certificate);
        roots.add(root).unwrap();
        #[expect(deprecated, reason = "see `aws-lc-sys` in deny.toml")]
        let provider = Arc::new(ring::default_provider());
        let device = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider);
        let device = device.build().unwrap();
        for (host, is_believed) in [
            ("nas.lan", true),
            ("photos.home.arpa", true),
            ("bank.example.org", false),
            ("nas", false),
            ("192.0.2.1", false),
        ] {
            let certified = certify(cluster, &authority.key, host, now).unwrap();
            let certificate = CertificateDer::from_pem_slice(certified.as_bytes()).unwrap();
            let (name, now) = (
                ServerName::try_from(host).unwrap(),
                UnixTime::since_unix_epoch(now),
            );
            let checked = device.verify_server_cert(&certificate, &[], &name, &[], now);
            assert_eq!(checked.is_ok(), is_believed, "{host}: {checked:?}");
            assert_eq!(may_certify(host), is_believed, "{host}");
        }
    }
}
