//! Tests of snapshots of services.

use serde_json::{Value, json};

use shoal_samples::typed;

use super::*;

fn service(update: Value) -> Value {
    json!({"ID": "s1", "Spec": {"Name": "web", "Mode": {"Replicated": {"Replicas": 2}}},
               "UpdateStatus": update})
}

fn task(slot: u64, created: u64, desired: &str, state: &str, error: &str) -> Value {
    json!({"ServiceID": "s1", "Slot": slot, "DesiredState": desired,
               "CreatedAt": format!("2026-11-22T10:00:0{created}Z"),
               "Status": {"State": state, "Err": error}})
}

fn of(ids: &[String], services: &[Value], tasks: &[Value]) -> Snapshot {
    Snapshot::of(
        ids,
        &typed::<Vec<_>>(services),
        &typed::<Vec<_>>(tasks),
        &EarlierUpdates::default(),
    )
}

fn snapshot(update: Value, tasks: &[Value]) -> Snapshot {
    of(&["s1".into()], &[service(update)], tasks)
}

#[test]
fn complete_means_every_slot_runs() {
    let mut tasks = vec![task(1, 1, "running", "running", "")];
    assert!(!snapshot(Value::Null, &tasks).is_complete());
    // An older failure in the same slot doesn't count, whatever the order of the list.
    tasks.push(task(2, 3, "running", "running", ""));
    tasks.push(task(2, 1, "shutdown", "failed", "exit 1"));
    assert!(snapshot(Value::Null, &tasks).is_complete());
    assert!(!snapshot(json!({"State": "updating"}), &tasks).is_complete());
    assert!(snapshot(json!({"State": "completed"}), &tasks).is_final());
}

#[test]
fn blocked_means_a_reason_for_everything_that_does_not_run() {
    let running = task(1, 1, "running", "running", "");
    let pending = task(2, 1, "running", "pending", "no suitable node");
    let blocked = snapshot(Value::Null, &[running.clone(), pending.clone()]);
    assert_eq!(
        blocked.blocked().as_deref(),
        Some("web.2: pending: no suitable node")
    );
    let moving = task(2, 1, "running", "pending", "moving to pi-2: 99% copied");
    assert_eq!(
        snapshot(Value::Null, &[running.clone(), moving]).blocked(),
        None
    );
    let starting = task(1, 1, "running", "starting", "");
    assert_eq!(snapshot(Value::Null, &[starting, pending]).blocked(), None);
    // The second slot has no task yet.
    assert_eq!(snapshot(Value::Null, &[running]).blocked(), None);
}

#[test]
fn a_paused_update_or_a_rollback_or_a_removed_service_is_a_failure() {
    let paused = json!({"State": "paused", "Message": "task x failed"});
    let failure = snapshot(paused, &[]).failure(false).unwrap();
    assert_eq!(failure, "service web: update paused: task x failed");
    let paused = json!({"State": "paused", "Message": "update paused due to failure of x"});
    let failure = snapshot(paused, &[]).failure(false).unwrap();
    assert_eq!(failure, "service web: update paused due to failure of x");
    let back = json!({"State": "rollback_started", "Message": "task x failed"});
    assert!(snapshot(back.clone(), &[]).failure(false).is_some());
    assert_eq!(snapshot(back, &[]).failure(true), None);
    let gone = of(&["s2".into()], &[], &[]);
    assert!(gone.failure(false).unwrap().contains("s2"));
}

#[test]
fn an_earlier_rollback_does_not_fail_the_command() {
    let service = |id: &str, state: &str, started: u8| {
        json!({"ID": id, "Spec": {"Name": id, "Mode": {"Replicated": {"Replicas": 1}}},
                   "UpdateStatus": {"State": state, "StartedAt": format!("2026-11-22T10:00:0{started}Z")}})
    };
    let failure = |before: Value, now: Value, b: &str, running: &[&str]| {
        let earlier = EarlierUpdates::of([&typed(&before)]);
        let task = |id: &&str| json!({"ServiceID": id, "Slot": 1, "Status": {"State": "running"}});
        let tasks: Vec<Value> = running.iter().map(task).collect();
        let services = [now, service("b", b, 2)];
        Snapshot::of(
            &["a".into(), "b".into()],
            &typed::<Vec<_>>(&services),
            &typed::<Vec<_>>(&tasks),
            &earlier,
        )
        .failure(false)
    };
    let back = |started| service("a", "rollback_completed", started);
    assert_eq!(failure(back(1), back(1), "updating", &["a", "b"]), None);
    assert!(failure(back(1), back(2), "updating", &["a", "b"]).is_some());
    let begun = service("a", "rollback_started", 1);
    assert_eq!(failure(begun, back(1), "updating", &["a", "b"]), None);
    let paused = || service("a", "paused", 1);
    assert_eq!(failure(paused(), paused(), "updating", &["b"]), None);
    // Nothing continues a paused update, so waiting for its service alone would be useless.
    let held = failure(paused(), paused(), "completed", &["b"]);
    assert_eq!(held.unwrap(), "service a: update paused: ");
}

#[test]
fn a_global_service_needs_as_many_tasks_as_the_agent_says() {
    let service = json!({"ID": "s1", "Spec": {"Name": "g", "Mode": {"Global": {}}},
                             "ServiceStatus": {"DesiredTasks": 2}});
    let on = |node: &str| {
        json!({"ServiceID": "s1", "NodeID": node, "DesiredState": "running",
                   "Status": {"State": "running"}})
    };
    let snapshot = |tasks: &[Value]| of(&["s1".into()], std::slice::from_ref(&service), tasks);
    assert!(!snapshot(&[on("a")]).is_complete());
    assert!(snapshot(&[on("a"), on("b")]).is_complete());
}

#[test]
fn the_agent_counts_the_runs_of_a_job_because_its_list_of_tasks_may_lack_old_ones() {
    let job = |mode: Value, completed: u64, desired: u64| {
        let status = json!({"CompletedTasks": completed, "DesiredTasks": desired});
        let service =
            json!({"ID": "s1", "Spec": {"Name": "job", "Mode": mode}, "ServiceStatus": status});
        let snapshot = of(&["s1".into()], &[service], &[]);
        (snapshot.is_complete(), snapshot.is_final())
    };
    let runs =
        |total: u64| json!({"ReplicatedJob": {"MaxConcurrent": 2, "TotalCompletions": total}});
    assert!(!job(runs(7), 6, 2).0);
    assert_eq!(job(runs(7), 7, 2), (true, true));
    assert!(job(runs(0), 0, 0).0, "a job without runs is complete");
    let everywhere = || json!({"GlobalJob": {}});
    assert!(!job(everywhere(), 1, 1).0);
    assert_eq!(job(everywhere(), 2, 0), (true, true));
    // The agent has not chosen the nodes yet.
    assert!(!job(everywhere(), 0, 0).1);
}
