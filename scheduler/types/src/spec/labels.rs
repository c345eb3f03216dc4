//! Refuses labels that look like settings of Shoal, but have no effect. Without this, a typo would stay unnoticed:
//! `docker stack deploy` does not show the warnings about a new service.

use super::{ServiceSpec, SpecError};

/// The beginning of the names of Shoal's own labels.
const OWN: &str = "shoal.";
/// The labels of a service that change what Shoal does.
const SETTINGS: [&str; 29] = [
    ServiceSpec::ACME_LABEL,
    ServiceSpec::ALLOW_LABEL,
    ServiceSpec::CERTIFICATE_LABEL,
    ServiceSpec::DATA_LABEL,
    ServiceSpec::DEADLINE_LABEL,
    ServiceSpec::DEPENDS_LABEL,
    ServiceSpec::DEVICES_LABEL,
    ServiceSpec::DNS_LABEL,
    ServiceSpec::EXCLUDE_LABEL,
    ServiceSpec::FIRST_ZONES_LABEL,
    ServiceSpec::GPUS_LABEL,
    ServiceSpec::GROUPS_LABEL,
    ServiceSpec::HOST_LABEL,
    ServiceSpec::KEEP_LABEL,
    ServiceSpec::OVERLAP_LABEL,
    ServiceSpec::PER_LABEL,
    ServiceSpec::PORT_LABEL,
    ServiceSpec::PRIORITY_LABEL,
    ServiceSpec::PRIVILEGED_LABEL,
    ServiceSpec::PROXY_LABEL,
    ServiceSpec::REPLACE_AFTER_LABEL,
    ServiceSpec::SCHEDULE_LABEL,
    ServiceSpec::SCHEME_LABEL,
    ServiceSpec::SHARES_LABEL,
    ServiceSpec::SINGLETON_LABEL,
    ServiceSpec::SOCKET_LABEL,
    ServiceSpec::STOP_AFTER_LABEL,
    ServiceSpec::TIME_ZONE_LABEL,
    ServiceSpec::ZONES_AT_ONCE_LABEL,
];

impl ServiceSpec {
    /// A label of this service that needs a [level of features](crate::machine::NodeFacts::feature_level) of at least 1.
    #[must_use]
    #[doc(hidden)]
    pub fn label_of_level_one(&self) -> Option<&'static str> {
        let mut all = Self::HOST_ACCESS_LABELS
            .into_iter()
            .chain([Self::DEPENDS_LABEL, Self::SCHEDULE_LABEL]);
        all.find(|label| self.labels.contains_key(*label))
    }

    /// Reads a label. `read` returns the value's meaning, or says what the value should be.
    pub(super) fn read_label<'a, T>(
        &'a self,
        label: &'static str,
        read: impl FnOnce(&'a str) -> Result<T, String>,
    ) -> Result<Option<T>, SpecError> {
        let read = |value: &'a String| {
            read(value).map_err(|why| SpecError::Label(label, value.clone(), why))
        };
        self.labels.get(label).map(read).transpose()
    }

    /// Refuses a label of Shoal that does not exist, and a setting that is a label of the container instead of the
    /// service. `before`: the spec that the service has now. Its labels are accepted, so that such a service can still
    /// be scaled.
    ///
    /// Only new specs are checked. [`Self::validate`] must accept such a spec, because nodes ignore stored services
    /// that it refuses.
    ///
    /// # Errors
    /// The first such label.
    pub fn check_labels(&self, before: Option<&Self>) -> Result<(), SpecError> {
        let is_known = |label: &String| {
            SETTINGS.contains(&label.as_str())
                || [
                    Self::X_SHOAL_LABEL,
                    Self::EXTRAS_LABEL,
                    Self::FIRST_HOME_LABEL,
                ]
                .contains(&label.as_str())
                || before.is_some_and(|before| before.labels.contains_key(label))
        };
        let mut own = self.labels.keys().filter(|label| label.starts_with(OWN));
        if let Some(unknown) = own.find(|label| !is_known(label)) {
            return Err(SpecError::UnknownLabel {
                label: unknown.clone(),
                known: SETTINGS.join(", "),
            });
        }
        self.check_allow()?;
        self.check_scheme()?;
        self.check_shares()?;
        self.read_exclusions()?;
        let held = before.map(|before| &before.container().labels);
        let is_new = |label: &&String| held.is_none_or(|held| !held.contains_key(*label));
        let mut misplaced = self.container().labels.keys().filter(is_new);
        match misplaced.find(|label| SETTINGS.contains(&label.as_str())) {
            Some(label) => Err(SpecError::LabelOfContainer(label.clone())),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn spec(of_service: &str, of_container: &str) -> ServiceSpec {
        let container = json!({"Labels": {of_container: "a.org"}});
        let spec =
            json!({"Labels": {of_service: "a.org"}, "TaskTemplate": {"ContainerSpec": container}});
        serde_json::from_value(spec).unwrap()
    }

    #[test]
    fn a_label_without_effect_is_refused_unless_the_service_has_it_already() {
        for right in ["shoal.host", "shoal.x-shoal", "shoaling", "org.shoal.hots"] {
            assert_eq!(spec(right, "app").check_labels(None), Ok(()), "{right}");
        }
        let typo = spec("shoal.hots", "app");
        let error = typo.check_labels(None).unwrap_err().to_string();
        assert!(error.starts_with("unknown label shoal.hots"), "{error}");
        assert!(error.contains("shoal.host,"), "{error}");
        let misplaced = spec("app", "shoal.host");
        let error = misplaced.check_labels(None).unwrap_err().to_string();
        assert!(error.contains("under deploy.labels"), "{error}");
        for held in [typo, misplaced] {
            assert_eq!(held.check_labels(Some(&held)), Ok(()));
        }
    }
}
