//! Who may visit the websites of a service.

use std::net::IpAddr;

use ipnet::IpNet;

use super::{ServiceSpec, SpecError};

/// The ranges that the internet does not route. `100.64.0.0/10` is missing, because a provider's other customers may be in it.
const PRIVATE: [&str; 8] = [
    "10.0.0.0/8",
    "127.0.0.0/8",
    "169.254.0.0/16",
    "172.16.0.0/12",
    "192.168.0.0/16",
    "::1/128",
    "fc00::/7",
    "fe80::/10",
];
const ENTRIES_MAX: usize = 256;

fn parse(list: &str) -> Option<Vec<IpNet>> {
    let mut ranges = Vec::new();
    for (count, entry) in list.split(',').map(str::trim).enumerate() {
        let texts = match entry {
            _ if count == ENTRIES_MAX => return None,
            "private" => &PRIVATE[..],
            "all" => &["0.0.0.0/0", "::/0"],
            _ => &[entry],
        };
        for text in texts {
            ranges.push(
                text.parse()
                    .ok()
                    .or_else(|| Some(text.parse::<IpAddr>().ok()?.to_canonical().into()))?,
            );
        }
    }
    Some(ranges)
}

impl ServiceSpec {
    /// The label for Compose's `x-shoal.allow`: addresses, ranges, `private` or `all`, separated by commas.
    pub const ALLOW_LABEL: &'static str = "shoal.allow";

    /// The ranges from which the sites may be visited. `None`: from everywhere. A label that can't be read allows nobody.
    #[must_use]
    pub fn allowed_visitors(&self) -> Option<Vec<IpNet>> {
        self.labels
            .get(Self::ALLOW_LABEL)
            .map(|list| parse(list).unwrap_or_default())
    }

    pub(super) fn check_allow(&self) -> Result<(), SpecError> {
        let read = self.read_label(Self::ALLOW_LABEL, |list| match parse(list) {
            None => Err(format!("write private, all, or up to {ENTRIES_MAX} addresses and ranges such as 192.168.1.0/24")),
            Some(_) if self.sites().is_empty() => Err("it guards only websites, and this service has no host".to_owned()),
            // `192.168.1.0/2` is a typo that would admit a quarter of the internet.
Some(ranges) => ranges.iter().find(|range| **range != range.trunc()).map_or(Ok(()), |range| Err(format!("{range} would allow all of {}. If you mean that, write it so", range.trunc()))),
        });
        read.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};

    use super::*;

    fn allows(list: &str, visitor: IpAddr) -> bool {
        parse(list)
            .unwrap()
            .iter()
            .any(|range| range.contains(&visitor))
    }

    #[test]
    fn lists_allow_exactly_what_they_name() {
        let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(1);
        for _ in 0..5_000 {
            let (visitor, other) = (
                std::net::Ipv4Addr::from(rng.random::<u32>()),
                rng.random::<u32>(),
            );
            let bits = rng.random_range(1..=8);
            let is_named = visitor.is_private()
                || visitor.is_loopback()
                || visitor.is_link_local()
                || (visitor.to_bits() ^ other) >> (32 - bits) == 0;
            let list = format!(
                "private, {}/{bits},2001:db8::1",
                std::net::Ipv4Addr::from(other)
            );
            assert_eq!(allows(&list, visitor.into()), is_named, "{list} {visitor}");
            assert!(allows("all", visitor.into()));
        }
    }

    #[test]
    fn a_wrong_list_is_refused_and_allows_nobody() {
        for list in [
            "",
            "privat",
            "private,",
            "10.0.0.0/33",
            "10.0.0.*",
            "nas.lan",
            &["all"; 257].join(","),
        ] {
            let labels = [
                (ServiceSpec::HOST_LABEL, "a.lan"),
                (ServiceSpec::ALLOW_LABEL, list),
            ];
            let spec = ServiceSpec {
                labels: labels
                    .map(|(name, value)| (name.into(), value.into()))
                    .into(),
                ..Default::default()
            };
            assert!(spec.check_labels(None).is_err(), "{list}");
            assert_eq!(spec.allowed_visitors(), Some(Vec::new()));
        }
    }
}
