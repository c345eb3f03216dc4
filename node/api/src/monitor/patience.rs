//! Lets a failure become an alarm only after it has lasted for a while.

use std::{collections::BTreeMap, time::Duration};

use super::alarms::{Alarms, Subject};

/// A failure, its sentence, and how long it must last to be an alarm.
pub(super) type Failing = (Subject, String, Duration);

/// The failures that are no alarms yet, each with the time at which it was first seen.
#[derive(Default)]
pub(super) struct Patience(BTreeMap<Subject, Duration>);

impl Patience {
    pub(super) fn is_waiting(&self) -> bool {
        !self.0.is_empty()
    }

    pub(super) fn alarms(
        &mut self,
        failures: Vec<Failing>,
        before: &Alarms,
        now: Duration,
    ) -> Alarms {
        let (seen, mut alarms) = (std::mem::take(&mut self.0), Alarms::new());
        for (subject, text, wait) in failures {
            let since = seen.get(&subject).map_or(now, |since| now.min(*since));
            match before.contains_key(&subject) || now - since >= wait {
                true => drop(alarms.insert(subject, text)),
                false => drop(self.0.insert(subject, since)),
            }
        }
        alarms
    }
}
