//! The alarms about websites and floating addresses.

use std::time::Duration;

use shoal_scheduler::{
    floating::AddressView,
    sites::{Health, SiteState},
    spec::zone,
};

use super::{
    alarms::{Alarms, Subject},
    patience::{Failing, Patience},
};

/// Tasks start and addresses move within this time.
const PATIENCE: Duration = Duration::from_secs(30);
/// A new site gets its certificate within this time.
const FIRST_CERTIFICATE: Duration = Duration::from_secs(90);

/// A new task counts as answering until its first check has failed. So an alarm ends only after this time.
const RECOVERY: Duration = Duration::from_secs(15);

#[derive(Default)]
pub(super) struct SiteAlarms {
    beginning: Patience,
    ending: Patience,
}

impl SiteAlarms {
    pub(super) fn is_waiting(&self) -> bool {
        self.beginning.is_waiting() || self.ending.is_waiting()
    }

    pub(super) fn current(
        &mut self,
        sites: &[SiteState],
        addresses: &[AddressView],
        before: &Alarms,
        now: Duration,
    ) -> Alarms {
        let mut alarms = self
            .beginning
            .alarms(failures(sites, addresses, before), before, now);
        let mut recovering = before.clone();
        recovering.retain(|subject, _| {
            matches!(subject, Subject::Site(_) | Subject::SiteWarning(_))
                && !alarms.contains_key(subject)
        });
        let ends = recovering
            .keys()
            .map(|subject| (subject.clone(), String::new(), RECOVERY));
        let ended = self.ending.alarms(ends.collect(), &Alarms::new(), now);
        alarms.extend(
            recovering
                .into_iter()
                .filter(|(subject, _)| !ended.contains_key(subject)),
        );
        alarms
    }
}

fn failures(sites: &[SiteState], addresses: &[AddressView], before: &Alarms) -> Vec<Failing> {
    let mut all = Vec::new();
    for site in sites {
        let (url, Some((health, words))) = (&site.url, site.troubles.first()) else {
            continue;
        };
        let warning = Subject::SiteWarning(url.clone());
        if *health == Health::Broken {
            let is_new = site.certificate.is_none() && url.starts_with("https:");
            all.push((
                Subject::Site(url.clone()),
                format!("{url} is broken: {words}"),
                if is_new { FIRST_CERTIFICATE } else { PATIENCE },
            ));
            // A warning has not ended because it came true.
            all.extend(
                before
                    .get(&warning)
                    .map(|text| (warning, text.clone(), PATIENCE)),
            );
        } else {
            all.push((warning, format!("{url} needs attention: {words}"), PATIENCE));
        }
    }
    for one in addresses.iter().filter(|one| one.holders.is_empty()) {
        let subject = Subject::Address(one.zone.clone(), one.address);
        let place = if one.zone == zone::DEFAULT {
            String::new()
        } else {
            format!(" of zone {}", one.zone)
        };
        let text = one
            .trouble
            .as_ref()
            .map(|why| format!("No machine{place} holds {}: {why}", one.address));
        all.extend(
            text.or_else(|| before.get(&subject).cloned())
                .map(|text| (subject, text, PATIENCE)),
        );
    }
    all
}

#[cfg(test)]
mod tests {
    use shoal_samples as samples;
    use shoal_scheduler::{sites::states, view::ServiceView};

    use super::*;

    #[test]
    fn neither_a_short_failure_nor_a_short_recovery_is_news() {
        let web = ServiceView {
            desired_tasks: 1,
            ..samples::service(1, r#"{"Name":"web","Labels":{"shoal.host":"web"}}"#)
        };
        let broken = states(&samples::view("n", &[web]), &[].into(), Duration::ZERO);
        let (mut of_sites, mut alarms) = (SiteAlarms::default(), Alarms::new());
        for (second, is_broken, count) in [
            (0, true, 0),
            (29, true, 0),
            (30, true, 1),
            (31, false, 1),
            (42, true, 1),
            (50, false, 1),
            (65, false, 0),
        ] {
            alarms = of_sites.current(
                if is_broken { &broken } else { &[] },
                &[],
                &alarms,
                Duration::from_secs(second),
            );
            assert_eq!(alarms.len(), count, "{second}");
        }
    }
}
