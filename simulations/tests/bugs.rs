//! Puts each known bug back, and checks that the right rule finds it.
//!
//! Needs the feature `bugs`: `cargo test -p shoal-sim --features bugs --test bugs`. If the runs have changed and a seed
//! no longer finds its bug, `shoal-sim fuzz --bug NAME` names other seeds.

use shoal_sim::{
    bugs::{self, PlantedBug},
    fuzz::{self, Case, Feature},
    hostile::Lies,
};

/// For each bug, the first seed to try. This seed or one of the next finds the bug.
const SEEDS: [(PlantedBug, u64); 29] = [
    (PlantedBug::IncarnationNotPersisted, 0),
    (PlantedBug::DotsReused, 2),
    (PlantedBug::TombstoneDroppedEarly, 16),
    (PlantedBug::RefutedSuspectToldDead, 1),
    (PlantedBug::AckBeforeFsync, 0),
    (PlantedBug::BreakBeforeMake, 0),
    (PlantedBug::StartsBesideTheOld, 0),
    (PlantedBug::CapFromLiveAverage, 0),
    (PlantedBug::DigestWithoutTombstones, 0),
    (PlantedBug::RemovalBeatsConcurrentUpdate, 0),
    (PlantedBug::RumourWithoutAntiEntropy, 1),
    (PlantedBug::EqualComparedForEver, 0),
    (PlantedBug::SyncsWithoutLimit, 4),
    (PlantedBug::SuspectAskedDirectlyOnly, 368),
    (PlantedBug::OldDiskBelieved, 10),
    (PlantedBug::UnsignedReportsBelieved, 0),
    (PlantedBug::LeaseOutlived, 7),
    (PlantedBug::WaitCountsAlone, 24),
    (PlantedBug::SickHomeKeepsData, 5),
    (PlantedBug::VotersAskedDirectlyOnly, 20),
    (PlantedBug::SpareVotesAlone, 9),
    (PlantedBug::WaitingTaskUnnoticed, 0),
    (PlantedBug::LostTaskKeepsAlarm, 0),
    (PlantedBug::RemedyRefused, 0),
    (PlantedBug::StaleReplicaTakesOver, 105),
    (PlantedBug::ThawsTooEarly, 0),
    (PlantedBug::DownMakesNoRound, 11),
    (PlantedBug::MoveOutrunsCopies, 11),
    (PlantedBug::MarkJudgedByClock, 11),
];
/// The number of seeds that are tried for each bug.
const TRIED: u64 = 10;

#[test]
fn every_known_bug_is_found_by_its_rule() {
    let mut missed = Vec::new();
    // A replica gets stale only while it is away. Short runs without orders reach that sooner.
    let only_faults =
        Vec::from_iter((0..60).map(|step| format!("s{step},m{step},p{step}"))).join(",");
    for known in bugs::CATALOG {
        let seed = SEEDS.iter().find(|(bug, _)| *bug == known.bug);
        let first = seed.expect(known.name).1;
        // Only a hostile member can use this bug.
        let lies = match known.bug {
            PlantedBug::UnsignedReportsBelieved => "forged-tasks",
            _ => "none",
        };
        let lies: Lies = lies.parse().unwrap();
        // Some machines behind NATs never hear each other. This bug shows there, even if nothing else happens.
        // The drills before the first act find some other bugs.
        let (acts, features) = match known.bug {
            PlantedBug::StaleReplicaTakesOver => (
                only_faults.as_str(),
                &[Feature::Copies, Feature::Mirror, Feature::Outages][..],
            ),
            PlantedBug::SuspectAskedDirectlyOnly => ("", Feature::STATELESS),
            PlantedBug::LostTaskKeepsAlarm => ("", &[Feature::Drills, Feature::Singletons][..]),
            PlantedBug::DownMakesNoRound
            | PlantedBug::MoveOutrunsCopies
            | PlantedBug::MarkJudgedByClock => ("", &[Feature::DataLife][..]),
            PlantedBug::RemedyRefused => ("", &[Feature::Projects][..]),
            PlantedBug::ThawsTooEarly => ("", &[Feature::Copies, Feature::Breaks][..]),
            PlantedBug::WaitCountsAlone => (
                "",
                &[Feature::Drills, Feature::Copies, Feature::Outages][..],
            ),
            PlantedBug::SickHomeKeepsData => (
                "",
                &[Feature::Drills, Feature::Copies, Feature::Sickness][..],
            ),
            PlantedBug::VotersAskedDirectlyOnly => (
                "",
                &[
                    Feature::Drills,
                    Feature::Copies,
                    Feature::Singletons,
                    Feature::Nat,
                ][..],
            ),
            PlantedBug::SpareVotesAlone | PlantedBug::WaitingTaskUnnoticed => (
                "",
                &[Feature::Drills, Feature::Singletons, Feature::Pair][..],
            ),
            _ => ("whole", Feature::STATELESS),
        };
        let mut reports = (first..first + TRIED).map(|seed| {
            let case = Case {
                script: acts.parse().unwrap(),
                machines: (known.bug == PlantedBug::StaleReplicaTakesOver).then_some(3),
                ..Case::of(seed).with(lies.clone())
            };
            bugs::with_planted(Some(known.bug), || fuzz::explore(&case, features).report)
        });
        let found = reports.find_map(|report| {
            let violation = report.violation?;
            println!(
                "{}: seed {}: {}: {}",
                known.name, report.seed, violation.rule, violation.what
            );
            (violation.rule == known.rule).then_some(report.seed)
        });
        missed.extend(found.is_none().then_some(known.name));
    }
    assert_eq!(missed, [""; 0], "these bugs are not found");
}

#[test]
fn a_failing_seed_is_shortened_and_still_fails() {
    let bug = Some(PlantedBug::AckBeforeFsync);
    let whole = Case::of(0);
    let mut progress = |_, _| {};
    let shortest = bugs::with_planted(bug, || fuzz::minimise(&whole, 60, &mut progress)).unwrap();
    assert!(shortest.runs <= 60);
    assert!(
        shortest.report.acts.len() < shortest.acts_before,
        "{shortest:?}"
    );
    println!(
        "{} of {} acts: {}",
        shortest.report.acts.len(),
        shortest.acts_before,
        shortest.case.script
    );
    let case = Case {
        script: shortest.case.script.to_string().parse().unwrap(),
        ..shortest.case
    };
    let again = bugs::with_planted(bug, || fuzz::run_case(&case));
    assert_eq!(again.violation, shortest.report.violation);
    let none = bugs::with_planted(None, || fuzz::minimise(&whole, 60, &mut progress));
    assert!(
        none.is_none(),
        "without the bug there is nothing to shorten"
    );
}

#[test]
fn a_bug_does_not_affect_later_runs_without_it() {
    let with_none = bugs::with_planted(None, || fuzz::run(0));
    assert_eq!(with_none.violation, None);
    let after_one = bugs::with_planted(Some(PlantedBug::AckBeforeFsync), || fuzz::run(0));
    assert_ne!(after_one.violation, None);
    assert_eq!(
        fuzz::run(0).trace,
        with_none.trace,
        "the bug is still there"
    );
}

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
