//! The alarms about websites and floating addresses.

use std::time::Duration;

use shoal_scheduler::{
    floating::AddressView,
    sites::{Health, SiteState},
    spec::zone,
};

use super::{
    alarms::{Alarms, Subject},
    patience::Failing,
};

/// Tasks start and addresses move within this time.
const PATIENCE: Duration = Duration::from_secs(30);
/// A new site gets its certificate within this time.
const FIRST_CERTIFICATE: Duration = Duration::from_secs(90);

pub(super) fn failures(
    sites: &[SiteState],
    addresses: &[AddressView],
    before: &Alarms,
) -> Vec<Failing> {
    let mut all = Vec::new();
    for site in sites {
        let (url, Some((health, words))) = (&site.url, site.troubles.first()) else {
            continue;
        };
        let warning = Subject::SiteWarning(url.clone());
        if *health == Health::Broken {
            let is_new = site.certificate.is_none() && url.starts_with("https:");
            all.push((
                Subject::Site(url.clone()),
                format!("{url} is broken: {words}"),
                if is_new { FIRST_CERTIFICATE } else { PATIENCE },
            ));
            // A warning has not ended because it came true.
            all.extend(
                before
                    .get(&warning)
                    .map(|text| (warning, text.clone(), PATIENCE)),
            );
        } else {
            all.push((warning, format!("{url} needs attention: {words}"), PATIENCE));
        }
    }
    for one in addresses.iter().filter(|one| one.holders.is_empty()) {
        let subject = Subject::Address(one.zone.clone(), one.address);
        let place = if one.zone == zone::DEFAULT {
            String::new()
        } else {
            format!(" of zone {}", one.zone)
        };
        let text = one
            .trouble
            .as_ref()
            .map(|why| format!("No machine{place} holds {}: {why}", one.address));
        all.extend(
            text.or_else(|| before.get(&subject).cloned())
                .map(|text| (subject, text, PATIENCE)),
        );
    }
    all
}
