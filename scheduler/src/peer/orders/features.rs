//! Refuses a service with settings that a member's version of Shoal does not know.

use crate::{order::OrderError, peer::knowledge::Desired, spec::ServiceSpec};

/// The level of features from which nodes know wildcard hosts and certificates by DNS.
const DNS_LEVEL: u32 = 6;

pub(super) fn check(desired: &Desired, spec: &ServiceSpec) -> Result<(), OrderError> {
    if spec.dns_secret().is_some() || spec.sites().iter().any(|site| site.host.starts_with('*')) {
        require(desired, DNS_LEVEL, "a site with a wildcard or with `dns`")?;
    }

    if spec.shares_in_use().next().is_some() {
        require(desired, ServiceSpec::SHARES_LEVEL, "a network share")?;
    }
    if !spec.extras().foreign_joins.is_empty() {
        require(
            desired,
            ServiceSpec::CONTAINERS_LEVEL,
            "`container:` with a container of another app",
        )?;
    }
    if let Some(setting) = spec.recovery_setting() {
        return require(
            desired,
            ServiceSpec::RECOVERY_LEVEL,
            &format!("the setting `{setting}`"),
        );
    }
    let (level, what) = match spec.label_of_level_one() {
        _ if spec.extras().is_one_off => (ServiceSpec::RECOVERY_LEVEL, "`compose run`"),
        _ if spec.site_speaks_tls() => (ServiceSpec::RECOVERY_LEVEL, ServiceSpec::SCHEME_LABEL),
        _ if spec.has_extras() => (ServiceSpec::EXTRAS_LEVEL, "a setting of this service"),
        _ if spec.labels.contains_key(ServiceSpec::KEEP_LABEL) => {
            (ServiceSpec::EXTRAS_LEVEL, ServiceSpec::KEEP_LABEL)
        }
        _ if spec.labels.contains_key(ServiceSpec::ALLOW_LABEL) => {
            (ServiceSpec::EXTRAS_LEVEL, ServiceSpec::ALLOW_LABEL)
        }
        Some(label) => (1, label),
        None => return Ok(()),
    };
    require(desired, level, what)
}

pub(super) fn require(desired: &Desired, level: u32, what: &str) -> Result<(), OrderError> {
    let facts = desired.catalog.roster().values().map(|node| &node.facts);
    let behind: Vec<&str> = facts
        .filter(|facts| facts.lacks_level(level))
        .map(|facts| facts.hostname.as_str())
        .collect();
    match behind.is_empty() {
        true => Ok(()),
        false => Err(OrderError::Unsupported(format!(
            "{what} needs a newer version of Shoal on all nodes: upgrade {} first",
            behind.join(", ")
        ))),
    }
}
