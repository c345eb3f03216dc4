//! The labels that a service got from the key `x-shoal` of its Compose file.
//!
//! The docker client drops `x-shoal`. So if `docker stack deploy` updates the service, the new spec lacks these labels,
//! although nobody wants to remove them. To notice that, `shoal stack deploy` lists the keys in one more label.

use std::collections::BTreeMap;

use super::ServiceSpec;

impl ServiceSpec {
    /// The label that lists the keys under Compose's `x-shoal`, separated by commas. The label for each key is `shoal.`
    /// and the key. A list without keys says that the file has no `x-shoal` any more.
    pub const X_SHOAL_LABEL: &'static str = "shoal.x-shoal";

    /// The labels from `x-shoal` that an update to the spec `next` would remove only because its sender does not know
    /// `x-shoal`. If there are any, the label that lists their keys is among them.
    #[must_use]
    pub fn labels_lost_in(&self, next: &Self) -> BTreeMap<String, String> {
        let mut lost = BTreeMap::new();
        let listed = self.labels.get(Self::X_SHOAL_LABEL);
        let Some(listed) = listed.filter(|_| !next.labels.contains_key(Self::X_SHOAL_LABEL)) else {
            return lost;
        };
        let mut keys = Vec::new();
        for key in listed.split(',') {
            let label = format!("shoal.{key}");
            if let Some(value) = self.labels.get(&label)
                && !next.labels.contains_key(&label)
            {
                lost.insert(label, value.clone());
                keys.push(key);
            }
        }
        if !keys.is_empty() {
            lost.insert(Self::X_SHOAL_LABEL.to_owned(), keys.join(","));
        }
        lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(labels: &[(&str, &str)]) -> ServiceSpec {
        let labels = labels.iter();
        ServiceSpec {
            labels: labels
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect(),
            ..ServiceSpec::default()
        }
    }

    #[test]
    fn only_a_sender_that_does_not_know_x_shoal_loses_labels() {
        let marked = ("shoal.x-shoal", "priority,singleton");
        let (priority, singleton) = (("shoal.priority", "3"), ("shoal.singleton", "true"));
        let before = spec(&[marked, priority, singleton, ("app", "x")]);
        // The docker client sends only the labels in `deploy.labels`.
        let lost = before.labels_lost_in(&spec(&[("app", "y")]));
        assert_eq!(lost, spec(&[marked, priority, singleton]).labels);
        let lost = before.labels_lost_in(&spec(&[("shoal.singleton", "false")]));
        let rest = spec(&[("shoal.x-shoal", "priority"), priority]);
        assert_eq!(lost, rest.labels);
        // `service update --label-rm shoal.singleton` sends all other labels again.
        let removed = spec(&[marked, priority, ("app", "x")]);
        assert!(before.labels_lost_in(&removed).is_empty());
        assert_eq!(removed.labels_lost_in(&spec(&[])), rest.labels);
        // `shoal stack deploy` with a file that has no `x-shoal` any more.
        let emptied = spec(&[("shoal.x-shoal", "")]);
        assert!(before.labels_lost_in(&emptied).is_empty());
        assert!(emptied.labels_lost_in(&spec(&[])).is_empty());
        // Nobody knows whether these labels come from `x-shoal`.
        assert!(spec(&[singleton]).labels_lost_in(&spec(&[])).is_empty());
    }
}
