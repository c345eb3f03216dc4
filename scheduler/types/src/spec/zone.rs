//! Zones: groups of nodes that share an uplink, and the services that run in each of them.

use std::collections::BTreeMap;

use super::{NodeSpec, ServiceSpec, SpecError};

/// The label of a node with its zone.
pub const LABEL: &str = "shoal.zone";
/// The zone of all nodes without that label.
pub const DEFAULT: &str = "default";
/// The feature level that all nodes of a cluster with zones need.
pub const LEVEL: u32 = 3;
/// The feature level that has tokens for workers, jobs and secrets for each zone, and news that stay in their zone.
pub const FLEET_LEVEL: u32 = 4;
const NAME_BYTES_MAX: usize = 40;
const AT_ONCE: usize = 3;

/// A text that can't be the name of a zone.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid zone {0:?}: {rule}", rule = rule())]
pub struct InvalidZone(String);

impl From<InvalidZone> for SpecError {
    fn from(InvalidZone(text): InvalidZone) -> Self {
        Self::Label(LABEL, text.escape_debug().to_string(), rule())
    }
}

fn rule() -> String {
    format!(
        "use 1 to {NAME_BYTES_MAX} lower-case letters, digits, - and _, and begin with a letter or a digit"
    )
}

fn is_name(text: &str) -> bool {
    text.len() <= NAME_BYTES_MAX
        && text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text
            .bytes()
            .all(|one| matches!(one, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'))
}

/// Reads the name of a zone.
///
/// # Errors
/// If it is not valid.
pub fn parse(text: &str) -> Result<String, InvalidZone> {
    match is_name(text) {
        true => Ok(text.to_owned()),
        false => Err(InvalidZone(text.chars().take(2 * NAME_BYTES_MAX).collect())),
    }
}

/// The zone that these labels name.
#[must_use]
pub fn of(labels: &BTreeMap<String, String>) -> &str {
    labels
        .get(LABEL)
        .filter(|name| is_name(name))
        .map_or(DEFAULT, String::as_str)
}

/// A zone that hears all others: `default` if it has a node, and else that of the oldest node. Each node comes with the time
/// of its admission.
#[doc(hidden)]
pub fn main<'a>(nodes: impl Iterator<Item = (std::time::Duration, &'a str)>) -> &'a str {
    nodes
        .min_by_key(|(at, zone)| (*zone != DEFAULT, *at))
        .map_or(DEFAULT, |(_, zone)| zone)
}

impl super::FileSpec {
    /// Whether this secret or config only stands for others: a task gets `NAME.ZONE` in its place.
    #[must_use]
    pub fn is_per_zone(&self) -> bool {
        self.labels
            .get(ServiceSpec::PER_LABEL)
            .is_some_and(|value| value == "zone")
    }
}

impl NodeSpec {
    /// The node's zone.
    #[must_use]
    pub fn zone(&self) -> &str {
        of(&self.labels)
    }
}

impl ServiceSpec {
    /// With the value `zone`, each zone runs the service for itself.
    pub const PER_LABEL: &'static str = "shoal.per";
    /// The zones that get an update before all others, separated by commas.
    pub const FIRST_ZONES_LABEL: &'static str = "shoal.first_zones";
    /// The number of zones that are updated at a time. 0: all.
    pub const ZONES_AT_ONCE_LABEL: &'static str = "shoal.zones_at_once";

    /// Whether each zone runs the service for itself.
    #[must_use]
    pub fn is_per_zone(&self) -> bool {
        self.labels
            .get(Self::PER_LABEL)
            .is_some_and(|value| value == "zone")
    }

    /// The zones that get an update before all others.
    #[doc(hidden)]
    pub fn first_zones(&self) -> impl Iterator<Item = &str> {
        self.labels
            .get(Self::FIRST_ZONES_LABEL)
            .into_iter()
            .flat_map(|list| list.split(','))
            .map(str::trim)
    }

    /// How many zones may be updated at the same time.
    #[must_use]
    #[doc(hidden)]
    pub fn zones_at_once(&self) -> usize {
        match self
            .labels
            .get(Self::ZONES_AT_ONCE_LABEL)
            .and_then(|number| number.parse().ok())
        {
            Some(0) => usize::MAX,
            number => number.unwrap_or(AT_ONCE),
        }
    }

    pub(super) fn check_zones(&self) -> Result<(), SpecError> {
        self.read_label(Self::PER_LABEL, |value| match value {
"zone" if self.container().mounts.iter().any(super::Mount::is_shared) => Err("a shared volume is on one machine, which other zones can't always reach. Use a volume with copies".to_owned()),
"zone" | "cluster" => Ok(()),
_ => Err("use zone or cluster".to_owned()), })?;
        self.read_label(Self::FIRST_ZONES_LABEL, |_| {
            self.first_zones()
                .try_for_each(|name| parse(name).map(drop))
                .map_err(|error| error.to_string())
        })?;
        self.read_label(Self::ZONES_AT_ONCE_LABEL, |value| {
            value
                .parse::<u32>()
                .map_err(|_| "use a number, or 0 for all".to_owned())
        })?;
        for label in [Self::FIRST_ZONES_LABEL, Self::ZONES_AT_ONCE_LABEL] {
            self.read_label(label, |_| {
                self.is_per_zone()
                    .then_some(())
                    .ok_or_else(|| "it needs shoal.per=zone".to_owned())
            })?;
        }
        Ok(())
    }
}
