//! The metrics of websites and floating addresses.

use shoal_scheduler::sites::{Answer, Health};

use super::text::{Text, labels};
use crate::AgentHandle;

/// The maximum number of sites with series, and that of addresses. Those with a problem come first.
const SERIES_MAX: usize = 200;

pub(super) fn add(text: &mut Text, handle: &AgentHandle) {
    let mut sites = handle.monitor.observations.borrow().sites.clone();
    sites.retain(|site| site.answer != Answer::Stopped);
    sites.sort_by_key(|site| site.troubles.is_empty());
    sites.truncate(SERIES_MAX);
    let up = sites.iter().map(|site| {
        (
            site.url.as_str(),
            f64::from(site.health() != Health::Broken),
        )
    });
    text.by(
        "shoal_site_up",
        "1 if a task answers the website, and its certificate is valid.",
        "url",
        up,
    );
    let ends = sites.iter().filter_map(|site| {
        Some((
            site.url.as_str(),
            site.certificate.as_ref()?.not_after.as_secs_f64(),
        ))
    });
    text.by(
        "shoal_site_certificate_expiry_timestamp_seconds",
        "When the website's certificate expires.",
        "url",
        ends,
    );

    let mut addresses = handle.monitor.addresses.borrow().clone();
    addresses.sort_by_key(|one| one.holders.len() == 1);
    let known = addresses
        .iter()
        .filter(|one| !one.is_offline)
        .take(SERIES_MAX);
    let holders = known.map(|one| {
        (
            labels([("address", &one.address.to_string()), ("zone", &one.zone)]),
            one.holders.len() as f64,
        )
    });
    text.add(
        "shoal_address_holders",
        "Machines that hold the floating address.",
        holders,
    );
}
