//! Finds the keys of a plan that have no effect. A sweep over such a key would report equal results as a finding.

use std::collections::BTreeSet;

use super::{FaultKind, Plan, rules::Rule};
use crate::{
    placement::{Algorithm, Fit},
    rivals::System,
};

/// The keys of `[protocol]` that are no part of the failure detector.
const BEYOND_MEMBERSHIP: [&str; 7] = [
    "anti_entropy",
    "load_cap",
    "boot_grace",
    "hold_down",
    "sync_delay",
    "question_timeout",
    "announce_delay",
];

impl Plan {
    /// Why a key such as `protocol.suspicion` has no effect in this plan. `None`: it may have one.
    pub(super) fn ignores(&self, key: &str) -> Option<String> {
        let mut parts = key.split('.');
        let (section, name) = (parts.next()?, parts.next().unwrap_or_default());
        let (system, rule) = (self.cluster.system, self.rule());
        let is_rival = system != System::Shoal;
        let has_own_parameters = is_rival && system != System::ShoalMembership;
        let fit = self.placement.as_ref().and_then(|one| one.fit);
        let why = match (section, name) {
            ("rival", "") => return None,
            ("rival", "blocking")
                if matches!(system, System::Memberlist | System::Lifeguard)
                    && self.faults.iter().all(|one| one.kind != FaultKind::Stall) =>
            {
                "it needs a fault of the kind stall"
            }
            ("rival", name) => return self.ignores_parameter(name),
            ("call_limit", _) if !self.has_own_rule() => "it is only for rules of your own",
            ("protocol", _) | ("cluster", "profile") if has_own_parameters => {
                "it is only for shoal and shoal-membership. The other systems have their parameters in [rival]"
            }
            ("protocol", name) if is_rival && BEYOND_MEMBERSHIP.contains(&name) => {
                "it is only for shoal"
            }
            ("disks", _) | ("cluster", "planning") if is_rival => "it is only for shoal",
            ("runtime", _) if self.services.is_empty() && self.workload.is_none() => {
                "it needs services or a workload"
            }
            ("protocol", "load_cap")
                if !matches!(
                    (&rule, fit.unwrap_or_default()),
                    (Rule::BuiltIn(Algorithm::BoundedHrw), Fit::Shipped)
                ) =>
            {
                "it is only for Shoal's own rule of placement"
            }
            ("placement", "virtual_nodes")
                if !matches!(rule, Rule::BuiltIn(Algorithm::Ring) | Rule::BoundedRing) =>
            {
                "it is only for ring and bounded-ring"
            }
            ("protocol", "ask_through_others")
                if self.protocol.confirm_suspicions == Some(false) =>
            {
                "it needs protocol.confirm_suspicions"
            }
            ("faults", place) if parts.next() == Some("every") => {
                let fault = self.faults.get(place.parse::<usize>().ok()?)?;
                (fault.repeat == 0).then_some("it needs repeat")?
            }
            ("links", "reorder_delay") if self.links.reordering.0 == 0.0 => {
                "it needs links.reordering"
            }
            ("links", "queue") if self.links.bandwidth.is_none() => "it needs links.bandwidth",
            _ => return None,
        };
        Some(why.to_owned())
    }

    fn ignores_parameter(&self, name: &str) -> Option<String> {
        let (what, keys) = match (&self.placement, self.rule()) {
            // Python refuses an argument that the function lacks.
            (Some(_), Rule::Python(_)) => return None,
            (Some(_), rule) => ("placement.algorithm", rule.tunable().map(|one| one.keys())),
            (None, _) => (
                "cluster.system",
                self.tunable_detector().map(|one| one.keys()),
            ),
        };
        let is_idle = || {
            self.rival()
                .ok()
                .flatten()
                .is_some_and(|one| one.idle_keys.contains(&name))
        };
        match keys.unwrap_or_default() {
            [] => Some(format!("this {what} has no keys in [rival]")),
            keys if !keys.contains(&name) => {
                Some(format!("this {what} has only {}", keys.join(", ")))
            }
            _ => is_idle().then(|| "the part that it belongs to is switched off".to_owned()),
        }
    }
}

/// The keys of these fields, with one more part for a field that is a whole section.
pub(crate) fn keys_of(fields: &[(String, toml::Value)]) -> BTreeSet<String> {
    let of_field = |(key, value): &(String, toml::Value)| match value.as_table() {
        Some(section) if !key.contains('.') => {
            Vec::from_iter(section.keys().map(|name| format!("{key}.{name}")))
        }
        _ => vec![key.clone()],
    };
    fields.iter().flat_map(of_field).collect()
}
