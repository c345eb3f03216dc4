//! What happens to the tasks of a node that can't reach the others. Each service chooses this with two labels.

use std::time::Duration;

use super::{ServiceSpec, SpecError, quantity};

/// The shortest `stop_after`. After a restart, an agent may need some seconds to find the other nodes.
const STOP_AFTER_MIN: Duration = Duration::from_secs(10);

impl ServiceSpec {
    /// The label for Compose's `x-shoal.stop_after`.
    pub const STOP_AFTER_LABEL: &'static str = "shoal.stop_after";
    /// The label for Compose's `x-shoal.replace_after`.
    pub const REPLACE_AFTER_LABEL: &'static str = "shoal.replace_after";

    /// If a node meets no other node for this long, it stops its tasks of this service. `None`: the tasks go on.
    #[must_use]
    pub fn stop_after(&self) -> Option<Duration> {
        self.span(Self::STOP_AFTER_LABEL)
    }

    /// How long the other nodes wait for a node that looks dead, before they replace its tasks of this service. Zero by
    /// default.
    #[must_use]
    pub fn replace_after(&self) -> Duration {
        self.span(Self::REPLACE_AFTER_LABEL).unwrap_or_default()
    }

    pub(super) fn span(&self, label: &str) -> Option<Duration> {
        let nanoseconds = quantity::duration(self.labels.get(label)?)?;
        u64::try_from(nanoseconds).ok().map(Duration::from_nanos)
    }

    pub(super) fn check_cut_off(&self) -> Result<(), SpecError> {
        for label in [Self::STOP_AFTER_LABEL, Self::REPLACE_AFTER_LABEL] {
            if let Some(value) = self.labels.get(label)
                && self.span(label).is_none()
            {
                let value = value.clone();
                return Err(SpecError::Span { label, value });
            }
        }
        match self.stop_after() {
            Some(time) if time < STOP_AFTER_MIN => Err(SpecError::StopsTooSoon),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(stop_after: &str, replace_after: &str) -> Result<ServiceSpec, String> {
        let labels = [
            (ServiceSpec::STOP_AFTER_LABEL, stop_after),
            (ServiceSpec::REPLACE_AFTER_LABEL, replace_after),
        ];
        let labels = labels.into_iter().filter(|(_, value)| !value.is_empty());
        let spec = ServiceSpec {
            labels: labels
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            ..ServiceSpec::default()
        };
        match spec.check_cut_off() {
            Ok(()) => Ok(spec),
            Err(error) => Err(error.to_string()),
        }
    }

    #[test]
    fn by_default_tasks_go_on_and_are_replaced_at_once() {
        let spec = checked("", "").unwrap();
        assert_eq!(
            (spec.stop_after(), spec.replace_after()),
            (None, Duration::ZERO)
        );
        let spec = checked("5m", "1h30m").unwrap();
        assert_eq!(spec.stop_after(), Some(Duration::from_secs(300)));
        assert_eq!(spec.replace_after(), Duration::from_secs(5_400));
    }

    #[test]
    fn a_label_that_is_no_duration_is_refused() {
        for (stop_after, replace_after, reason) in [
            ("soon", "", "invalid label shoal.stop_after=soon"),
            ("-5m", "", "invalid label shoal.stop_after=-5m"),
            ("5m", "10", "invalid label shoal.replace_after=10"),
            ("9s", "", "shoal.stop_after must be at least 10s"),
        ] {
            let refused = checked(stop_after, replace_after).unwrap_err();
            assert!(refused.starts_with(reason), "{refused}");
        }
    }
}
