//! The times at which a job runs. The settings are those of Kubernetes' CronJob. All times are in seconds since 1970.

use std::time::Duration;

use croner::{
    Cron,
    parser::{CronParser, FixedTimeRule, Seconds, Year},
};
use jiff::{
    Timestamp, ZonedDateTime,
    tz::{TimeZone, TimeZoneDatabase},
};

use super::{ServiceSpec, SpecError};

/// What happens if a run is due while an earlier one has not ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Overlap {
    /// Both run.
    #[default]
    Allow,
    /// The new run waits.
    Forbid,
    /// The earlier run is stopped.
    Replace,
}

/// The times at which a job runs.
#[derive(Clone, Debug)]
pub struct Schedule {
    cron: Cron,
    zone: TimeZone,
    /// What happens if a run is due while an earlier one has not ended.
    pub overlap: Overlap,
    /// How late a run may start. `None`: until the next one is due.
    pub deadline: Option<Duration>,
}

impl Schedule {
    /// The last time of a run up to this time.
    #[must_use]
    pub fn last_until(&self, time: u64) -> Option<u64> {
        seconds(
            &self
                .cron
                .find_previous_occurrence(&self.zoned(time)?, true)
                .ok()?,
        )
    }

    /// The first time of a run after this time.
    #[must_use]
    pub fn next_after(&self, time: u64) -> Option<u64> {
        seconds(
            &self
                .cron
                .find_next_occurrence(&self.zoned(time)?, false)
                .ok()?,
        )
    }

    /// A time for users, in the schedule's time zone: `2026-12-24 03:00:00 CET`.
    #[must_use]
    pub fn show(&self, time: u64) -> String {
        let shown = self
            .zoned(time)
            .map(|time| time.strftime("%F %T %Z").to_string());
        shown.unwrap_or_default()
    }

    fn zoned(&self, time: u64) -> Option<ZonedDateTime> {
        let time = Timestamp::from_second(time.try_into().ok()?).ok()?;
        Some(time.to_zoned_datetime(self.zone.clone()))
    }
}

fn seconds(time: &ZonedDateTime) -> Option<u64> {
    time.timestamp().as_second().try_into().ok()
}

impl ServiceSpec {
    /// The label for Compose's `x-shoal.schedule`, in the format of cron.
    pub const SCHEDULE_LABEL: &'static str = "shoal.schedule";
    /// The label for Compose's `x-shoal.time_zone`, such as `Europe/Berlin`.
    pub const TIME_ZONE_LABEL: &'static str = "shoal.time_zone";
    /// The label for Compose's `x-shoal.overlap`: `allow`, `forbid` or `replace`.
    pub const OVERLAP_LABEL: &'static str = "shoal.overlap";
    /// The label for Compose's `x-shoal.deadline`.
    pub const DEADLINE_LABEL: &'static str = "shoal.deadline";

    /// The times at which this job runs. `None`: it runs when a user asks for that, or is no job.
    #[must_use]
    pub fn schedule(&self) -> Option<Schedule> {
        self.read_schedule().ok().flatten()
    }

    pub(super) fn read_schedule(&self) -> Result<Option<Schedule>, SpecError> {
        let Some(cron) = self.read_label(Self::SCHEDULE_LABEL, |value| self.read_cron(value))?
        else {
            for label in [
                Self::TIME_ZONE_LABEL,
                Self::OVERLAP_LABEL,
                Self::DEADLINE_LABEL,
            ] {
                self.read_label::<()>(label, |_| {
                    Err("it has no effect without a schedule".to_owned())
                })?;
            }
            return Ok(None);
        };
        let zone = self.read_label(Self::TIME_ZONE_LABEL, |name| {
            let zone = TimeZoneDatabase::bundled()
                .get(name)
                .ok()
                .filter(|zone| !zone.is_unknown());
            zone.ok_or_else(|| {
                "it must be the name of a time zone, such as Europe/Berlin".to_owned()
            })
        })?;
        let overlap = self.read_label(Self::OVERLAP_LABEL, |value| match value {
            "allow" => Ok(Overlap::Allow),
            "forbid" => Ok(Overlap::Forbid),
            "replace" => Ok(Overlap::Replace),
            _ => Err("it can be allow, forbid or replace".to_owned()),
        })?;
        let deadline = self.read_label(Self::DEADLINE_LABEL, |_| {
            let deadline = self
                .span(Self::DEADLINE_LABEL)
                .filter(|time| time.as_secs() >= 10);
            deadline.ok_or_else(|| "it must be a duration of at least 10s".to_owned())
        })?;
        Ok(Some(Schedule {
            cron,
            zone: zone.unwrap_or(TimeZone::UTC),
            overlap: overlap.unwrap_or_default(),
            deadline,
        }))
    }

    fn read_cron(&self, text: &str) -> Result<Cron, String> {
        if !self.mode.is_job() {
            return Err("only a job can have a schedule: give the service the mode replicated-job or global-job".to_owned());
        }
        if !self.mode.is_global() && self.mode.slots() != self.mode.completions() {
            return Err(
                "all tasks of a run start at once, so the job can't have a lower --max-concurrent"
                    .to_owned(),
            );
        }
        let parser = CronParser::builder()
            .seconds(Seconds::Optional)
            .year(Year::Disallowed)
            .sloppy_ranges(true);
        let cron = parser
            .fixed_time_rule(FixedTimeRule::NoWildcard)
            .build()
            .parse(text);
        cron.map_err(|error| format!("it must have the fields minute, hour, day, month and weekday, as in \"0 3 * * *\" ({error})"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(labels: &[(&str, &str)]) -> Result<Option<Schedule>, SpecError> {
        let mut spec: ServiceSpec =
            serde_json::from_str(r#"{"Mode":{"ReplicatedJob":{}}}"#).unwrap();
        spec.labels.extend(
            labels
                .iter()
                .map(|(key, value)| (format!("shoal.{key}"), (*value).to_owned())),
        );
        spec.read_schedule()
    }

    /// The next three times, which are also found backwards.
    fn runs(cron: &str, after: &str) -> [String; 3] {
        let schedule = read(&[("schedule", cron), ("time_zone", "Europe/Berlin")])
            .unwrap()
            .unwrap();
        let mut time = after
            .parse::<Timestamp>()
            .unwrap()
            .as_second()
            .unsigned_abs();
        [(); 3].map(|()| {
            time = schedule.next_after(time).unwrap();
            for later in [0, 1, 3_000, 4_000] {
                assert_eq!(schedule.last_until(time + later), Some(time));
            }
            schedule.show(time)
        })
    }

    #[test]
    fn a_daily_job_runs_once_on_the_days_when_clocks_are_changed() {
        assert_eq!(
            runs("30 2 * * *", "2027-03-27T00:00:00Z"),
            [
                "2027-03-27 02:30:00 CET",
                "2027-03-28 03:00:00 CEST",
                "2027-03-29 02:30:00 CEST"
            ]
        );
        assert_eq!(
            runs("30 2 * * *", "2027-10-30T00:00:00Z"),
            [
                "2027-10-30 02:30:00 CEST",
                "2027-10-31 02:30:00 CEST",
                "2027-11-01 02:30:00 CET"
            ]
        );
        assert_eq!(
            runs("@weekly", "2027-01-01T00:00:00Z")[0],
            "2027-01-03 00:00:00 CET"
        );
    }

    #[test]
    fn wrong_settings_are_refused() {
        let daily = ("schedule", "0 3 * * *");
        for wrong in [
            &[("schedule", "3 am")][..],
            &[("schedule", "61 * * * *")],
            &[("schedule", "")],
            &[("time_zone", "UTC")],
            &[daily, ("time_zone", "Berlin")],
            &[daily, ("overlap", "skip")],
            &[daily, ("deadline", "1s")],
        ] {
            assert!(read(wrong).is_err(), "{wrong:?}");
        }
    }
}
