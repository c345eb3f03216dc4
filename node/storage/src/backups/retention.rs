//! Which scheduled backups are deleted.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp, civil::Date, tz::TimeZone};
use shoal_api_types::jobs::Retention;
use shoal_scheduler::view::ClusterView;

use super::{MACHINE_TAG, PARTLY_TAG, TAG, zones_of};
use crate::snapshots::restic::{HOST, Listed};

/// A backup that has stored nothing for so long no longer runs. It may be one of another machine or cluster.
const ABANDONED_AFTER: SignedDuration = SignedDuration::from_hours(7 * 24);

/// The snapshots of the backups with this tag that can go. These stay: the last ones, as many complete ones, the same for each zone, those of
/// days, weeks and months in `zone`, and the last one of each removed machine. So does the one with the id `newest`, because clocks may be wrong.
pub(super) fn outdated(
    listed: &[Listed],
    view: &ClusterView,
    tag: &str,
    (retention, zone): (Retention, &TimeZone),
    newest: &str,
) -> Vec<String> {
    let has = |one: &Listed, tag: &str| one.tags.iter().any(|it| it == tag);
    let backups = listed.iter().filter(|one| has(one, TAG) && has(one, tag));
    let last_ones = last_of_removed(backups.clone(), view);
    let complete = backups.clone().filter(|one| has(one, "complete=true"));
    let (keep, of_periods) = (retention.last, last_of_periods(complete, retention, zone));
    // For the whole cluster (`None`) and each zone: how many newer backups have any of its data, and how many have all.
    let mut counts = BTreeMap::<Option<&str>, (usize, usize)>::new();
    let old = backups.rev().filter(|one| {
        let partly = one
            .tags
            .iter()
            .filter_map(|tag| tag.strip_prefix(PARTLY_TAG));
        let scopes = zones_of(one)
            .map(|zone| (Some(zone), true))
            .chain(partly.map(|zone| (Some(zone), false)))
            .chain([(None, has(one, "complete=true"))]);
        let mut is_kept = one.short_id == newest
            || of_periods.contains(one.short_id.as_str())
            || last_ones.iter().any(|(_, id)| *id == one.short_id);
        for (scope, is_whole) in scopes {
            let (all, whole) = counts.entry(scope).or_default();
            is_kept |= (if is_whole { *whole } else { *all }) < keep.max(1);
            (*all, *whole) = (*all + 1, *whole + usize::from(is_whole));
        }
        !is_kept
    });
    let old: Vec<&Listed> = old.collect();
    let complete = old.iter().find(|one| has(one, "complete=true"));
    let abandoned = complete.map(|one| abandoned_before(listed, one));
    let old = old.iter().filter_map(|one| one.tag("backup"));
    let old: Vec<&str> = old.chain(abandoned.unwrap_or_default()).collect();

    let snapshots = listed.iter().filter(|one| {
        one.tag("backup")
            .is_some_and(|backup| old.contains(&backup))
    });
    snapshots.map(|one| one.short_id.clone()).collect()
}

/// The ids of the last backups of the latest days, weeks and months that have any, as with restic's `forget`. The oldest comes first in `backups`.
fn last_of_periods<'a>(
    backups: impl DoubleEndedIterator<Item = &'a Listed> + Clone,
    retention: Retention,
    zone: &TimeZone,
) -> BTreeSet<&'a str> {
    let periods = |date: Date| {
        let week = date.iso_week_date();
        [
            (date.year(), date.day_of_year()),
            (week.year(), week.week().into()),
            (date.year(), date.month().into()),
        ]
    };
    let dated = backups.rev().filter_map(|one| {
        let date = zone.to_datetime(one.time.parse().ok()?).date();
        Some((periods(date), one.short_id.as_str()))
    });
    let counts = [retention.daily, retention.weekly, retention.monthly];
    let kept = counts.into_iter().enumerate().flat_map(|(kind, count)| {
        let mut seen = BTreeSet::new();
        let lasts = dated
            .clone()
            .filter(move |(periods, _)| seen.insert(periods[kind]));
        lasts.map(|(_, id)| id).take(count)
    });
    kept.collect()
}

/// The backups that were interrupted long before this one: they have parts, but no description.
fn abandoned_before<'a>(listed: &'a [Listed], later: &Listed) -> Vec<&'a str> {
    let time = |one: &Listed| one.time.parse::<Timestamp>().ok();
    let mut backups = BTreeMap::new();
    for one in listed {
        let Some(backup) = one.tag("backup") else {
            continue;
        };
        // Users may keep their own snapshots in the repository.
        let is_part = one.hostname == HOST
            && hex::decode(backup).is_ok()
            && !one.tags.iter().any(|tag| tag == TAG);
        let is_old = (time(one).zip(time(later)))
            .is_some_and(|(own, later)| later.duration_since(own) > ABANDONED_AFTER);
        *backups.entry(backup).or_insert(true) &= is_part && is_old;
    }
    backups.retain(|_, is_abandoned| *is_abandoned);
    backups.into_keys().collect()
}

/// For each removed machine of a fleet, its zone and the id of the last backup with its data. Later backups may have an empty
/// volume in place of that data. The oldest comes first, also in `listed`.
pub(super) fn last_of_removed<'a>(
    listed: impl DoubleEndedIterator<Item = &'a Listed>,
    view: &ClusterView,
) -> Vec<(&'a str, &'a str)> {
    let (mut seen, mut all) = (std::collections::BTreeSet::new(), Vec::new());
    for backup in listed
        .rev()
        .filter(|one| one.tags.iter().any(|tag| tag == TAG))
    {
        let machines = backup
            .tags
            .iter()
            .filter_map(|tag| tag.strip_prefix(MACHINE_TAG)?.split_once('/'));
        for (zone, node) in machines {
            let is_member = node
                .parse()
                .ok()
                .and_then(|id| view.nodes.get(&id))
                .is_some_and(|one| !one.has_left);
            if !is_member && seen.insert(node) {
                all.push((zone, backup.short_id.as_str()));
            }
        }
    }
    all.reverse();
    all
}

#[cfg(test)]
mod tests {
    use shoal_samples as samples;

    use super::*;

    fn listed<const N: usize>(all: [(&str, &str); N]) -> [Listed; N] {
        all.map(|(id, tags)| Listed {
            short_id: id.to_owned(),
            tags: tags.split(',').map(str::to_owned).collect(),
            ..Listed::default()
        })
    }

    static UTC: TimeZone = TimeZone::UTC;

    fn last(last: usize) -> (Retention, &'static TimeZone) {
        let retention = Retention {
            last,
            ..Retention::default()
        };
        (retention, &UTC)
    }

    #[test]
    fn the_last_complete_backup_of_each_day_week_and_month_stays() {
        let times = [
            "2026-11-30T01",
            "2026-12-02T01",
            "2026-12-27T01",
            "2026-12-31T01",
            "2027-01-03T01",
            "2027-01-04T01",
            "2027-01-04T13",
            "2027-01-05T01",
            "2027-01-05T13",
        ];
        let all = times.map(|time| Listed {
            short_id: time.to_owned(),
            time: format!("{time}:00:00Z"),
            tags: [
                TAG,
                "own",
                &format!("backup={time}"),
                &format!("complete={}", time != "2027-01-04T13"),
            ]
            .map(str::to_owned)
            .into(),
            ..Listed::default()
        });
        let retention = Retention {
            last: 1,
            daily: 2,
            weekly: 2,
            monthly: 2,
        };
        let gone = outdated(
            &all,
            &samples::view("n", &[]),
            "own",
            (retention, &UTC),
            times[8],
        );
        assert_eq!(gone, [0, 1, 2, 6, 7].map(|index| times[index]));
    }

    #[test]
    fn only_scheduled_backups_before_the_last_complete_ones_are_deleted() {
        let listed = listed([
            ("by hand", "shoal-backup,backup=0,complete=true"),
            (
                "last of a",
                "shoal-backup,own,backup=a,complete=true,zone=a",
            ),
            (
                "last of b",
                "shoal-backup,own,backup=b,complete=false,partly=b",
            ),
            ("volume", "backup=1"),
            ("old", "shoal-backup,own,backup=1,complete=true"),
            ("kept", "shoal-backup,own,backup=2,complete=true"),
            ("incomplete", "shoal-backup,own,backup=3,complete=false"),
            ("new", "shoal-backup,own,backup=4,complete=true"),
        ]);
        assert_eq!(
            outdated(&listed, &samples::view("n", &[]), "own", last(2), "new"),
            ["volume", "old"]
        );
    }

    #[test]
    fn the_parts_of_an_interrupted_backup_go_with_a_much_later_one() {
        let mut listed = listed([
            ("of a user", "backup=00"),
            ("abandoned", "backup=01"),
            ("described", "backup=02"),
            ("by hand", "shoal-backup,backup=02"),
            ("slow", "backup=03"),
            ("still at work", "backup=03"),
            ("old", "shoal-backup,own,backup=04,complete=true"),
            ("new", "shoal-backup,own,backup=05,complete=true"),
        ]);
        for (one, day) in listed.iter_mut().zip([10, 10, 10, 10, 10, 19, 20, 21]) {
            one.time = format!("2026-01-{day}T00:00:00Z");
            one.hostname = HOST.to_owned();
        }
        listed[0].hostname = "laptop".to_owned();
        let gone = |keep| outdated(&listed, &samples::view("n", &[]), "own", last(keep), "new");
        assert_eq!(gone(1), ["abandoned", "old"]);
        assert!(gone(2).is_empty());
    }

    #[test]
    fn the_last_backup_of_a_removed_box_outlasts_those_of_its_successor() {
        let (mut view, [burnt, new]) = (samples::view("n", &[]), [1, 2].map(samples::node));
        let tags =
            [(1, burnt.id), (2, burnt.id), (3, new.id), (4, new.id)].map(|(number, node)| {
                format!("shoal-backup,own,backup={number},complete=true,zone=a,machine=a/{node}")
            });
        let listed = listed([
            ("1", &tags[0]),
            ("2", &tags[1]),
            ("3", &tags[2]),
            ("4", &tags[3]),
        ]);
        view.nodes.insert(new.id, new);
        assert_eq!(outdated(&listed, &view, "own", last(1), "4"), ["1", "3"]);
        assert_eq!(last_of_removed(listed.iter(), &view), [("a", "2")]);
        view.nodes.insert(burnt.id, burnt);
        assert_eq!(
            outdated(&listed, &view, "own", last(1), "4"),
            ["1", "2", "3"]
        );
    }
}
