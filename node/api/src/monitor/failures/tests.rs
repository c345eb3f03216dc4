//! Tests of failures, and samples for other tests.

use std::{sync::Arc, time::Duration};

use shoal_samples as samples;
use shoal_scheduler::{
    task::{TaskReport, TaskState},
    view::{ClusterView, ServiceView},
};

use super::*;

pub(in crate::monitor) const SECOND: Duration = Duration::from_secs(1);

/// `web.1` ran from second 100 to 108, and its fourth restart is due at second 113.
pub(in crate::monitor) fn crashed(change_successor: impl FnOnce(&mut TaskReport)) -> ClusterView {
    let web = ServiceView {
        template: 1,
        desired_tasks: 1,
        ..samples::service(1, r#"{"Name":"web","Mode":{"Replicated":{"Replicas":1}}}"#)
    };
    let mut view = samples::view("n", &[web]);
    view.nodes = [1, 2].map(samples::node).map(|node| (node.id, node)).into();
    let [mut ended, mut next] = [1, 2].map(|id| samples::task(id, 1, 1, 1));
    let report = Arc::make_mut(&mut ended.report);
    (report.state, report.ran_at, report.state_at) =
        (TaskState::Failed, Some(SECOND * 100), SECOND * 108);
    (report.exit_code, report.error) = (Some(127), "task: non-zero exit (127)".into());
    report.retry_after = Some(SECOND * 5);
    let report = Arc::make_mut(&mut next.report);
    (report.state, report.desired, report.restarts) = (TaskState::Ready, TaskState::Ready, 4);
    change_successor(report);
    view.tasks = [ended, next].map(|task| (task.key(), task)).into();
    view
}

pub(in crate::monitor) fn run(report: &mut TaskReport) {
    (report.state, report.desired, report.ran_at) =
        (TaskState::Running, TaskState::Running, Some(SECOND * 113));
}

#[test]
fn a_crash_is_told_with_its_code_its_meaning_the_restarts_and_the_next_try() {
    let (view, now) = (crashed(|_| ()), SECOND * 110);
    let lines = all(&view, now).pop_first().unwrap().1.lines(&view, now);
    assert_eq!(
        lines[0],
        "web.1 does not stay up: 4 restarts; next try in 3 seconds"
    );
    assert_eq!(
        lines[1],
        "  It ended 2 seconds ago on pi, after running for 8 seconds, with exit code 127: a command was not found"
    );
}

#[test]
fn a_slot_has_recovered_when_its_task_has_run_twice_as_long_as_the_last_one() {
    let view = crashed(run);
    let is_failing = |second| {
        all(&view, SECOND * second)
            .pop_first()
            .unwrap()
            .1
            .is_failing
    };
    assert!(is_failing(128) && !is_failing(129));
}

#[test]
fn a_crash_after_a_long_run_is_no_crash_loop() {
    let mut view = crashed(|_| ());
    Arc::make_mut(&mut view.tasks.values_mut().next().unwrap().report).state_at = SECOND * 9_000;
    assert!(!all(&view, SECOND * 9_001).pop_first().unwrap().1.is_failing);
}

/// A user's healthy task was lost in a power cut. When its next machine died, it counted as failing.
#[test]
fn the_death_of_a_machine_does_not_bring_an_old_failure_back() {
    let mut view = crashed(|next| {
        run(next);
        next.state_at = SECOND * 113;
    });
    view.tasks.values_mut().last().unwrap().node_is_alive = false;
    assert!(!all(&view, SECOND * 300).pop_first().unwrap().1.is_failing);
}

#[test]
fn a_worker_can_not_report_failures_of_a_service_that_it_does_not_run() {
    let mut view = crashed(|_| ());
    view.nodes
        .values_mut()
        .for_each(|node| node.is_demoted = true);
    assert!(all(&view, SECOND * 110).is_empty());
}

#[test]
fn the_restart_delay_is_no_part_of_a_life() {
    let (mut view, now) = (crashed(|_| ()), SECOND * 110);
    Arc::make_mut(&mut view.tasks.values_mut().next().unwrap().report).ran_at = None;
    let [_, end] = all(&view, now).pop_first().unwrap().1.lines(&view, now);
    assert!(
        end.contains("on pi during its start, with exit code 127"),
        "{end}"
    );
}
