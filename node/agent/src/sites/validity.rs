//! Reads from a certificate how long and for which names it is valid.

use std::time::Duration;

use shoal_net::web::Certificate;
use shoal_scheduler::{sites::CertificateFacts, view::harmless};
use x509_parser::extensions::GeneralName;
use x509_parser::{parse_x509_certificate, time::ASN1Time};

/// From when until when a certificate is valid (wall time since 1970). `None`: it is not a certificate in DER.
pub(super) fn validity(der: &[u8]) -> Option<(Duration, Duration)> {
    let (_, certificate) = parse_x509_certificate(der).ok()?;
    let since_1970 = |time: ASN1Time| time.timestamp().try_into().ok().map(Duration::from_secs);
    let validity = certificate.validity();
    since_1970(validity.not_before).zip(since_1970(validity.not_after))
}

/// What a certificate says. `None`: it can't be read.
pub(super) fn facts(certificate: &Certificate, host: &str) -> Option<CertificateFacts> {
    let own = certificate.chain().next()?;
    let ((_, parsed), (not_before, not_after)) =
        (parse_x509_certificate(own).ok()?, validity(own)?);
    // Browsers often know another way from there to a root, so the rest of the chain may be outdated.
    let not_after = certificate
        .chain()
        .nth(1)
        .and_then(validity)
        .map_or(not_after, |(_, end)| end.min(not_after));
    let issuer = parsed
        .issuer()
        .iter_organization()
        .chain(parsed.issuer().iter_common_name())
        .find_map(|name| name.as_str().ok());
    let names = parsed
        .subject_alternative_name()
        .ok()
        .flatten()
        .into_iter()
        .flat_map(|names| &names.value.general_names);
    let names = names.filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(format!("{name:.80}")),
        _ => None,
    });
    Some(CertificateFacts {
        issuer: harmless(&format!("{:.40}", issuer.unwrap_or("unnamed"))),
        not_before,
        not_after,
        is_for_servers: parsed
            .extended_key_usage()
            .ok()
            .flatten()
            .is_none_or(|usage| usage.value.server_auth || usage.value.any),
        other_names: (!certificate.covers(host)).then(|| names.take(3).collect()),
    })
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    #[test]
    fn both_forms_of_times_are_read() {
        let mut params = CertificateParams::new(vec!["a.org".to_owned()]).unwrap();
        params.not_before = date_time_ymd(2026, 12, 24);
        params.not_after = date_time_ymd(2051, 1, 1);
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        let expected = [1_798_070_400, 2_556_144_000].map(Duration::from_secs);
        assert_eq!(validity(certificate.der()), Some(expected.into()));
        for length in 0..60 {
            assert_eq!(validity(&certificate.der()[..length]), None);
        }
    }
}
