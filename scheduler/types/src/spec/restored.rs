//! Merges the settings of a backup into those of a cluster.

use super::{ClusterSpec, floating};

impl ClusterSpec {
    /// These settings, with those of a backup wherever they have their defaults, and with the floating addresses of both.
    #[must_use]
    pub fn completed_by(&self, saved: &Self) -> Self {
        fn complete(
            own: &mut serde_json::Value,
            default: &serde_json::Value,
            saved: &serde_json::Value,
        ) {
            match saved.as_object() {
                _ if own == default => own.clone_from(saved),
                Some(all) if own.is_object() => all
                    .iter()
                    .for_each(|(key, saved)| complete(&mut own[key], &default[key], saved)),
                _ => {}
            }
        }
        let [mut own, default, other] =
            [self, &Self::default(), saved].map(|spec| serde_json::json!(spec));
        complete(&mut own, &default, &other);
        let mut whole: Self = serde_json::from_value(own).unwrap_or_else(|_| self.clone());
        for (zone, _) in saved.floating_zones() {
            let all = &self.floating_addresses(zone) | &saved.floating_addresses(zone);
            if all.len() <= floating::ADDRESSES_MAX {
                whole.labels.insert(
                    format!("{}{zone}", floating::LABEL),
                    Vec::from_iter(all.iter().map(ToString::to_string)).join(","),
                );
            }
        }
        whole
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> ClusterSpec {
        serde_json::from_str(text).unwrap()
    }

    #[test]
    fn a_backup_adds_its_addresses_and_replaces_no_setting() {
        let own = read(
            r#"{"Labels": {"a": "own", "shoal.addresses.x": "10.0.0.2"}, "Orchestration": {"TaskHistoryRetentionLimit": 3}}"#,
        );
        let saved =
            read(r#"{"Labels": {"a": "old", "b": "old", "shoal.addresses.x": "10.0.0.1"}}"#);
        let whole = own.completed_by(&saved);
        assert_eq!(
            Vec::from_iter(whole.labels.values()),
            ["own", "old", "10.0.0.1,10.0.0.2"]
        );
        assert_eq!(whole.orchestration, own.orchestration);
        assert_eq!(ClusterSpec::default().completed_by(&own), own);
    }
}
