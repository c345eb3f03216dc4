//! Checks the rule's promises in every combination of its inputs.

use super::*;

const MINUTE: Duration = Duration::from_secs(60);

fn homes() -> Vec<Home> {
    let mut all = vec![Home::Healthy, Home::Removed];
    for persistence in [
        Persistence::Brief,
        Persistence::Lasting,
        Persistence::Chronic,
    ] {
        for is_readable in [true, false] {
            all.extend(
                [None, Some("no room".to_owned())].map(|failure| Home::Sick {
                    why: "a disk is full".to_owned(),
                    persistence,
                    is_readable,
                    failure,
                }),
            );
        }
    }
    for cause in [
        Silence::Sudden,
        Silence::Unwitnessed,
        Silence::Shutdown,
        Silence::Reboot,
    ] {
        all.extend(
            [MINUTE / 2, MINUTE, BOOT_TIME].map(|missed_for| Home::Silent { missed_for, cause }),
        );
    }
    all
}

fn situations() -> Vec<Situation> {
    let mut all = Vec::new();
    for home in homes() {
        for standby in [
            Standby::Steady,
            Standby::Unsteady,
            Standby::Failed("no room".to_owned()),
            Standby::Missing("all are drained".to_owned()),
        ] {
            all.extend((0..16).map(|bits| Situation {
                subject: "shop".to_owned(),
                home_name: "pi-1".to_owned(),
                home: home.clone(),
                is_shutting_down: false,
                restore_after: (bits & 1 != 0).then_some(MINUTE),
                has_majority: bits & 2 != 0,
                copy: (bits & 4 != 0).then(|| NewestCopy {
                    id: "1".to_owned(),
                    taken_at: MINUTE,
                    is_last: bits & 8 != 0,
                }),
                absent_keepers: Vec::new(),
                standby: standby.clone(),
                replicas: None,
            }));
        }
    }
    all
}

#[test]
fn writes_are_given_up_only_if_they_are_out_of_reach_for_the_whole_wait() {
    let mut losses = situations();
    losses.retain(|one| one.step() == Step::Restore && !one.has_last_copy());
    assert!(!losses.is_empty());
    for one in losses {
        let is_justified = match one.home {
            Home::Healthy => false,
            Home::Sick {
                is_readable,
                persistence,
                ..
            } => !is_readable && persistence > Persistence::Brief,
            Home::Silent {
                missed_for,
                cause: Silence::Sudden,
            } => missed_for >= MINUTE,
            Home::Silent { missed_for, .. } => missed_for >= BOOT_TIME,
            Home::Removed => true,
        };
        assert!(
            is_justified && one.has_majority && one.restore_after.is_some() && one.copy.is_some(),
            "{one:?}"
        );
    }
}

#[test]
fn whatever_needs_a_person_says_what_to_do() {
    for one in situations()
        .iter()
        .filter(|one| matches!(one.step(), Step::Alone | Step::Blocked(_)))
    {
        let words = one.words().to_lowercase();
        let helpful: &[&str] = match one.has_lost_all() {
            true => &["restore a backup"],
            false => &["shoal recover shop", "start pi-1", "repair pi-1"],
        };
        assert!(
            helpful.iter().any(|advice| words.contains(advice)),
            "{words}"
        );
        let has_lease = one.has_majority && one.restore_after.is_some();
        assert!(!words.contains("--force") || !has_lease, "{words}");
    }
}

#[test]
fn mirrored_data_leaves_only_for_a_current_replica() {
    let mut takeovers = 0;
    for (mut one, is_one_up) in situations()
        .into_iter()
        .flat_map(|one| [(one.clone(), false), (one, true)])
    {
        one.replicas = Some(Replicas {
            is_one_up,
            absent: Vec::new(),
        });
        assert!(
            !matches!(one.step(), Step::Restore | Step::LastCopy),
            "{one:?}"
        );
        if let Home::Sick {
            persistence: Persistence::Lasting,
            is_readable: false,
            ..
        } = one.home
        {
            assert_ne!(one.step(), Step::AwaitHealth, "the app is down: {one:?}");
        }
        if one.step() == Step::TakeOver {
            assert!(
                is_one_up && one.has_majority && one.home != Home::Healthy,
                "{one:?}"
            );
            takeovers += 1;
        }
    }
    assert!(takeovers > 0);
}
