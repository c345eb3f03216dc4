//! Apps must behave as under Docker Compose. `tests/src/twin/` has the judge.

use std::{collections::BTreeMap, env};

use shoal_tests::twin::{Engines, History, Report, Settings, in_labs, run, shorten};

/// Each has shown a fault once. They share a lab, so they have the same events.
const SHORTENED: &[&str] = &[
    // Health.
    "folder port slow-check: JOIN begin restart move leave",
    "volume port quick-check: JOIN begin copies wait leave",
    "volume front failing-check always: JOIN begin up-and-wait copies move docker-stop leave",
    // Data.
    "folder port always cache: JOIN begin quick-copies fill-cache down-into-copies move-app read-folder leave",
    "volume port always share: JOIN begin quick-copies move-app use-share leave",
    // Updates.
    "volume front unless-stopped: JOIN begin docker-stop-front update leave",
    "volume port always two-platforms: JOIN begin update-other-platform update-and-undo update-by-itself leave",
    "volume port always pull-always two-platforms: JOIN begin update-other-platform up up@2 pull-and-up leave",
    "folder port unless-stopped profile: JOIN begin up-with-profile pull-and-up down-one-and-up down-and-up leave",
    "folder host-network always quick-check: JOIN begin copies update-badly leave",
    // What has ended or was stopped.
    "volume port always migration: JOIN begin move-migration leave",
    "volume port always: begin copies docker-stop JOIN wait leave",
    // Edits of a config, with `up` on other machines.
    "folder port read-only-config: JOIN begin down@2 edit-config up@3 edit-config up@2 edit-config leave",
    // Plain Compose.
    "volume port always: JOIN begin update back-to-compose",
    "volume port profile: JOIN begin-with-compose up-in-copy up-with-profile take-over stop start down-and-up leave",
    "folder port always: JOIN begin back-to-compose up-elsewhere interrupt-take-over interrupt-leave",
];

fn assert_no_difference(histories: &[History]) {
    let reports = run(histories, Settings::new(Engines::Installed)).unwrap_or_default();
    let failed = reports.iter().filter(|one| one.failed().is_some());
    let failed = Vec::from_iter(failed.map(Report::to_string));
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

#[test]
fn histories_that_have_shown_a_fault_show_no_difference() {
    assert_no_difference(&Vec::from_iter(
        SHORTENED.iter().map(|text| text.parse().unwrap()),
    ));
}

#[test]
fn a_few_seeds_show_no_difference() {
    assert_no_difference(&Vec::from_iter((20..24).map(History::of_seed)));
}

/// `SHOAL_TWIN` has seeds such as `100..200`, or histories with `;` between them. `LAB_NEWEST=yes` chooses the newest Docker, and
/// `SHOAL_SHORTEN=yes` shortens what fails.
#[test]
#[ignore = "takes long: see CONTRIBUTING.md"]
fn the_histories_of_your_choice() {
    let wanted = env::var("SHOAL_TWIN").expect("SHOAL_TWIN has seeds or histories");
    let all: Vec<History> = match wanted.split_once("..") {
        Some((first, end)) => (first.parse().unwrap()..end.parse().unwrap())
            .map(History::of_seed)
            .collect(),
        None => wanted.split(';').map(|one| one.parse().unwrap()).collect(),
    };
    let settings = Settings::new(match env::var_os("LAB_NEWEST") {
        Some(_) => Engines::Newest,
        None => Engines::Installed,
    });
    let run = |histories: &[History]| run(histories, settings).expect("this machine can run a lab");
    let (mut failures, mut steps, mut accepted) = (0, 0, BTreeMap::<_, u32>::new());
    for report in in_labs(&all).flat_map(run) {
        steps += report.outcomes.len();
        let differences = report.outcomes.iter().flat_map(|one| &one.differences);
        for name in differences.filter_map(|one| one.accepted_as) {
            *accepted.entry(name).or_default() += 1;
        }
        if report.failed().is_none() {
            println!("same: {report}");
            continue;
        }
        failures += 1;
        println!("DIFFERENT: {report}");
        if env::var_os("SHOAL_SHORTEN").is_some() {
            println!("shortened: {}", shorten(report, run));
        }
    }
    println!(
        "{} histories, {steps} steps, accepted: {accepted:?}",
        all.len()
    );
    assert_eq!(failures, 0, "histories with a difference");
}
