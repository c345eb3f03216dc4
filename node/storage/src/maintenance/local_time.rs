//! The time in the time zone of this machine.

use jiff::{Timestamp, tz::TimeZone};
use shoal_host::wall_time;
use shoal_scheduler::maintenance::WeekTime;

/// A machine without a time zone has UTC.
pub(crate) fn time_zone() -> TimeZone {
    let file = std::fs::read("/etc/localtime").unwrap_or_default();
    TimeZone::tzif("local", &file).unwrap_or(TimeZone::UTC)
}

/// The present time, for windows.
pub fn week_time() -> WeekTime {
    let now = wall_time::now();
    let at = Timestamp::from_second(now.as_secs().cast_signed()).unwrap_or_default();
    WeekTime::at(now, time_zone().to_offset(at).seconds())
}
