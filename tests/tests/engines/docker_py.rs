//! docker-py's own tests of Docker Swarm, which `tests/docker-py` runs unchanged.

use std::{collections::BTreeMap, process::Command};

use shoal_tests::{Lab, Said};

/// The exit status of `tests/docker-py` if docker-py is not available.
const UNAVAILABLE: i32 = 3;
/// The number of its tests.
const ALL: usize = 118;
/// The names of the images that the tests use.
const IMAGES: [&str; 3] = ["alpine:3.10", "alpine:latest", "busybox:latest"];

/// The tests that don't pass, each with the reason.
const NOT_PASSED: [(&str, &str); 5] = [
    (
        "api_swarm_test::test_init_swarm_force_new_cluster",
        "docker-py skips it, because it stalled an old engine",
    ),
    (
        "api_swarm_test::test_init_swarm_with_log_driver",
        "it fails with Docker's Swarm, too: a swarm has no default log driver",
    ),
    (
        "api_swarm_test::test_init_swarm_with_autolock_managers",
        "Shoal refuses --autolock: users would rely on a protection that is not there",
    ),
    (
        "api_swarm_test::test_rotate_manager_unlock_key",
        "Shoal refuses --autolock: users would rely on a protection that is not there",
    ),
    (
        "api_swarm_test::test_update_swarm",
        "a rotation ends the join tokens for workers and for managers",
    ),
];

/// Reads the lines of `tests/docker-py`: for each test its outcome, and the reason if it has not passed.
fn outcomes(said: &str) -> BTreeMap<&str, (&str, &str)> {
    let lines = said.lines().filter_map(|line| {
        let (outcome, rest) = line.split_once(' ')?;
        let (name, reason) = rest.split_once(' ').unwrap_or((rest, ""));
        Some((name, (outcome, reason)))
    });
    lines.collect()
}

#[test]
fn docker_pys_own_tests_of_swarm_pass() {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/docker-py");
    let check = Command::new(script).arg("check").output();
    let check = Said::from(check.expect("tests/docker-py is executable"));
    if check.status == UNAVAILABLE {
        println!("skipped: {}", check.err.trim());
        return;
    }
    check.ok();
    // The tests make the agent leave its cluster, so they can't use the labs of the others.
    let Some(lab) = Lab::up(1) else { return };
    for image in IMAGES {
        lab.run(&["image", image]).ok();
    }
    let said = lab.run(&["run", "1", script, "run"]);
    let said = said.ok();
    let outcomes = outcomes(said);
    assert_eq!(outcomes.len(), ALL, "{said}");
    let has_reason = |name: &str| NOT_PASSED.iter().any(|(known, _)| *known == name);
    let wrong = outcomes.iter().filter(|(name, (outcome, _))| {
        let is_passed = *outcome == "passed";
        is_passed == has_reason(name)
    });
    let wrong: Vec<String> = wrong
        .map(|(name, (outcome, reason))| format!("{name}: {outcome} {reason}"))
        .collect();
    assert!(
        wrong.is_empty(),
        "these tests have failed, or have passed although NOT_PASSED lists them:\n{}",
        wrong.join("\n")
    );
}
