//! Tests of the rules of an app's record.

use super::*;
use crate::spec::FileSpec;

/// A record whose deployment has its snapshot to make.
fn deploying(before: &AppRecord, id: u32, ran_well: bool) -> AppRecord {
    let snapshots = vec![DataSnapshot::new("db.1".into(), vec![id.to_string()])];
    let operation = Operation {
        id,
        steps: vec![
            Step::Snapshot { is_required: true },
            Step::Apply {
                services: [].into(),
                writes: Vec::new(),
            },
        ],
        commit: Commit {
            replaced: Some(Version {
                snapshots,
                ran_well,
                ..Version::default()
            }),
            ..Commit::default()
        },
        ..Operation::default()
    };
    let mut record = before.clone();
    record.begin(operation, 0);
    record
}

fn after(steps: usize, mut record: AppRecord) -> AppRecord {
    (0..steps).for_each(|_| record.advance(0));
    record
}

fn numbers(record: &AppRecord) -> Vec<u64> {
    record.versions.iter().map(|one| one.number).collect()
}

#[test]
fn bad_versions_never_evict_the_last_good_one() {
    let all = (1..=20).fold(AppRecord::default(), |record, id| {
        after(2, deploying(&record, id, id <= 4))
    });
    assert_eq!(numbers(&all), [1, 4, 18, 19, 20]);
}

#[test]
fn a_rollback_wins_against_a_preparation_but_not_against_a_change() {
    let begun = deploying(&AppRecord::default(), 1, true);
    let (mut cancelled, applying) = (begun.clone(), after(1, begun.clone()));
    cancelled.give_up("cancelled".into(), 0);
    assert!(cancelled.versions.is_empty());
    for (loser, winner) in [(&begun, &cancelled), (&cancelled, &applying)] {
        assert_eq!(&loser.clone().merged(winner.clone()), winner);
        assert_eq!(&winner.clone().merged(loser.clone()), winner);
    }
}

#[test]
fn two_deployments_at_once_keep_both_versions_and_say_so() {
    let [one, other] = [1, 2].map(|id| after(2, deploying(&AppRecord::default(), id, true)));
    let both = one.merged(other);
    assert_eq!(numbers(&both), [1, 2]);
    assert!(both.warnings("shop")[0].contains("two orders"));
    assert!(!deploying(&both, 3, true).has_conflict);
}

#[test]
fn the_undo_point_of_an_earlier_release_is_read_and_a_damaged_one_is_left_out() {
    let config = FileSpec {
        name: "a.b.undo-7".into(),
        labels: [("shoal.undo-of".into(), "a.b".into())].into(),
        ..FileSpec::default()
    };
    let json = br#"{"TakenAt":"1970-01-01T00:00:02Z","Services":[{"Name":"db"}],"Objects":{},"Snapshots":[{"Slot":"db.1","Ids":["ab"],"IsAtHome":false}]}"#;
    let ((app, kind), mut record) = (FormerConfig::of(&config).unwrap(), AppRecord::default());
    (0..=json.len()).for_each(|length| kind.import(&config, &json[..length], &mut record));
    assert_eq!((app, numbers(&record)), ("a.b", vec![7]));
    assert_eq!(
        (
            record.versions[0].replaced_at,
            &record.versions[0].snapshots[0].ids[0][..]
        ),
        (2_000, "ab")
    );
}
