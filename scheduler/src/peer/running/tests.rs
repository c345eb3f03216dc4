//! When this node prepares and starts tasks, and when it refuses a slot.

use super::*;
use crate::{
    payload::{UpdateFinding, VolumeHome, json},
    peer::{
        TaskChange,
        knowledge::{
            desired::{catalog::name_of_slot, service::finding_key},
            plan::Placing,
            tasks::reports::Reports,
        },
        outbox::write_requests::WriteRequest,
        samples::{at, knowledge, meet, put, web},
    },
    placement::{Input, Owners, Plan},
    registry::{Key, kind},
    task::{Slot, TaskReport},
    update::Finding,
};

/// A node that owns the only slot of the service `web`. `container`: the rest of its container spec.
fn owner_of_web(container: &str) -> (Running, Knowledge, Outbox) {
    let (mut known, out) = knowledge(1, &[1, 2], at(0, 0));
    let owners = Owners {
        replicas: vec![Some(known.me())],
        ..Owners::default()
    };
    let plan = Plan {
        services: [(web(&mut known, container), owners)].into(),
        ..Plan::default()
    };
    known.placing = Placing::with(Input::default(), Arc::new(plan));
    (Running::new(Duration::ZERO), known, out)
}

fn started(out: &Outbox) -> usize {
    let effects = out.effects.iter();
    let started = effects.filter(|effect| matches!(effect, Effect::Start(_)));
    started.count()
}

#[test]
fn a_node_starts_its_slots_only_after_it_has_settled() {
    let (mut running, mut known, mut out) = owner_of_web("");
    running.poll(&mut known, &mut out);
    assert_eq!(started(&out), 0);
    known.life.is_settled = true;
    running.poll(&mut known, &mut out);
    assert_eq!(started(&out), 1);
    known.clock.now = at(60, 60);
    running.poll(&mut known, &mut out);
    assert_eq!(started(&out), 1, "the slot has its task");
}

#[test]
fn a_task_waits_for_its_secret_and_then_this_node_refuses_the_slot() {
    let secret = r#","Secrets":[{"SecretName":"password","File":{"Name":"password"}}]"#;
    let (mut running, mut known, mut out) = owner_of_web(secret);
    known.life.is_settled = true;
    let record =
        r#"{"ID":"0000000000000000000000005","CreatedAt":0,"Spec":{"Name":"password"},"Pieces":1}"#;
    put(
        &mut known,
        Key::of(kind::SECRET, "password"),
        Some(record.into()),
    );
    for (seconds, refusals) in [(0, 0), (9, 0), (10, 1)] {
        known.clock.now = at(seconds, seconds);
        running.poll(&mut known, &mut out);
        assert_eq!(known.tasks.refusals.len(), refusals, "after {seconds} s");
    }
    assert_eq!(started(&out), 0);
}

/// The report of a runtime that a task is in this state.
fn change(task: TaskId, state: TaskState) -> TaskChange {
    TaskChange {
        task,
        state,
        at: None,
        remark: String::new(),
        error: String::new(),
        pid: None,
        exit_code: None,
        container: String::new(),
        ports: Vec::new(),
        addresses: Vec::new(),
    }
}

#[test]
fn a_node_becomes_the_home_of_a_slot_when_its_task_has_started() {
    let volume = r#","Mounts":[{"Type":"volume","Source":"data","Target":"/data"}]"#;
    let (mut running, mut known, mut out) = owner_of_web(volume);
    known.life.is_settled = true;
    running.poll(&mut known, &mut out);
    let own = |out: &Outbox| {
        let mut effects = out.effects.iter().rev();
        effects.find_map(|effect| match effect {
            Effect::Start(start) => Some((start.report.id, start.volumes.len())),
            _ => None,
        })
    };
    let (task, volumes) = own(&out).expect("the task starts");
    // A volume with this name that exists already does not belong to the slot.
    assert_eq!((volumes, out.orders.waiting()), (0, 0));
    running.task_changed(&mut known, &mut out, change(task, TaskState::Preparing));
    assert_eq!(out.orders.waiting(), 0);
    running.task_changed(&mut known, &mut out, change(task, TaskState::Failed));
    assert_eq!(out.orders.waiting(), 1, "the home is recorded");
    known.clock.now = at(60, 60);
    running.poll(&mut known, &mut out);
    let (again, volumes) = own(&out).expect("the next task starts");
    assert_ne!(again, task);
    assert_eq!(volumes, 1);
}

/// Found with real engines: an update came while the first container was starting. The volume got no home, so the next
/// task refused it as a leftover.
#[test]
fn a_task_that_starts_after_it_was_told_to_stop_makes_its_node_the_home() {
    let volume = r#","Mounts":[{"Type":"volume","Source":"data","Target":"/data"}]"#;
    let (mut running, mut known, mut out) = owner_of_web(volume);
    known.life.is_settled = true;
    running.poll(&mut known, &mut out);
    let id = known.tasks.own.live().map(|task| task.report.id).next();
    let id = id.expect("the task starts");
    known.tasks.own.get_mut(&id).unwrap().report.desired = TaskState::Shutdown;
    running.task_changed(&mut known, &mut out, change(id, TaskState::Starting));
    assert_eq!(out.orders.waiting(), 1, "the home is recorded");
}

#[test]
fn the_missing_home_of_an_adopted_task_is_recorded() {
    assert_eq!(writes_for_adopted(None), 1);
}

/// The agent may have died after an update gave the task another volume.
#[test]
fn the_home_of_an_adopted_task_is_recorded_again_if_it_lacks_a_volume() {
    assert_eq!(writes_for_adopted(Some("data")), 0);
    assert_eq!(writes_for_adopted(Some("former")), 1);
}

/// How many homes this node records after it has adopted a task with the volume `data`. `recorded`: the volume of the
/// home that is recorded already.
fn writes_for_adopted(recorded: Option<&str>) -> usize {
    let volume = r#","Mounts":[{"Type":"volume","Source":"data","Target":"/data"}]"#;
    let (mut running, mut known, mut out) = owner_of_web(volume);
    known.life.is_settled = true;
    if let Some(volume) = recorded {
        record_home(&mut known, volume);
    }
    let service = &known.desired.catalog.services()[&ServiceId(1)];
    let spec = service.spec.clone();
    let report = TaskReport {
        template: service.template,
        update: service.update,
        ..TaskReport::running(TaskId(9), ServiceId(1), Slot::Number(1))
    };
    running.adopt(&mut known, &mut out, report, spec);
    assert_eq!(out.orders.waiting(), 0);
    running.poll(&mut known, &mut out);
    out.orders.waiting()
}

/// Records that this node is the home of the only slot of `web`, with this volume.
fn record_home(known: &mut Knowledge, volume: &str) {
    let home = VolumeHome {
        node: known.me().to_string(),
        volume: volume.into(),
        service: "web".into(),
        ..VolumeHome::default()
    };
    let name = name_of_slot(&(ServiceId(1), Slot::Number(1)));
    put(known, Key::system(kind::VOLUME_HOME, name), json(&home));
}

/// Otherwise, the former volume would count as old data, and the rollback could not start.
#[test]
fn a_slot_keeps_the_volume_of_its_former_spec_for_a_rollback() {
    let volume = |name: &str| {
        format!(r#","Mounts":[{{"Type":"volume","Source":"{name}","Target":"/data"}}]"#)
    };
    let (mut running, mut known, mut out) = owner_of_web(&volume("pg17"));
    known.life.is_settled = true;
    let slot = (ServiceId(1), Slot::Number(1));
    record_home(&mut known, "pg16");
    running.poll(&mut known, &mut out);
    let task = known.tasks.own.live().map(|task| task.report.id).next();
    let task = task.expect("the task starts");
    running.task_changed(&mut known, &mut out, change(task, TaskState::Running));
    let Some(WriteRequest::Machine { key, payload }) = out.next_request(false) else {
        panic!("the home is not recorded");
    };
    put(&mut known, key, payload);
    let volumes = known.desired.catalog.home(&slot).unwrap().volumes();
    assert_eq!(volumes.collect::<Vec<_>>(), ["pg17", "pg16"]);
    web(&mut known, &volume("pg16"));
    let spec = known.desired.catalog.services()[&slot.0].spec.clone();
    let pg16 = BTreeSet::from(["pg16".to_owned()]);
    assert_eq!(
        running.own_volumes(&known.desired, &known.tasks, &slot, &spec),
        pg16
    );
    // Another service shares the volume only while this one mounts it.
    let other = (ServiceId(2), Slot::Number(1));
    assert_eq!(
        running.own_volumes(&known.desired, &known.tasks, &other, &spec),
        pg16
    );
    web(&mut known, &volume("pg17"));
    assert_eq!(
        running.own_volumes(&known.desired, &known.tasks, &other, &spec),
        BTreeSet::new()
    );
}

/// A service that is removed and created again has a new id. Its task must not write to the volume beside the old one.
#[test]
fn a_task_waits_until_a_stopping_task_of_another_service_no_longer_uses_its_volume() {
    let volume = r#","Mounts":[{"Type":"volume","Source":"data","Target":"/data"}]"#;
    let (mut running, mut known, mut out) = owner_of_web(volume);
    known.life.is_settled = true;
    let spec = known.desired.catalog.services()[&ServiceId(1)].spec.clone();
    let report = TaskReport {
        service_name: "web".into(),
        desired: TaskState::Shutdown,
        ..TaskReport::running(TaskId(9), ServiceId(7), Slot::Number(1))
    };
    running.specs.insert(TaskId(9), spec);
    known.tasks.own.insert(LocalTask {
        report,
        starts_at: None,
        held: Held::No,
        running_since: None,
    });
    running.poll(&mut known, &mut out);
    assert_eq!(started(&out), 0);
    let waits = |task: &LocalTask| task.report.message.contains("waits until a task of web");
    assert!(known.tasks.own.live().any(waits));
    running.task_changed(&mut known, &mut out, change(TaskId(9), TaskState::Shutdown));
    known.clock.now = at(1, 1);
    running.poll(&mut known, &mut out);
    assert_eq!(started(&out), 1);
}

/// Lets node 2 report a task of `web` in this state.
fn report_elsewhere(known: &mut Knowledge, state: TaskState) {
    let task = TaskReport {
        state,
        ..TaskReport::running(TaskId(9), ServiceId(1), Slot::Number(1))
    };
    let reports = Reports {
        incarnation: 1,
        tasks: vec![Arc::new(task)].into(),
        ..Reports::default()
    };
    let other = meet(known, 2);
    known.tasks.set_reports(other, reports);
}

#[test]
fn a_single_replica_is_prepared_while_another_node_runs_it_and_starts_when_that_has_stopped() {
    let (mut running, mut known, mut out) = owner_of_web("");
    known.life.is_settled = true;
    report_elsewhere(&mut known, TaskState::Running);
    running.poll(&mut known, &mut out);
    let prepared = out.effects.iter().find_map(|effect| match effect {
        Effect::Prepare(start) => Some(start.report.id),
        _ => None,
    });
    let task = prepared.expect("the task is prepared");
    running.task_changed(&mut known, &mut out, change(task, TaskState::Ready));
    known.clock.now = at(1, 1);
    running.poll(&mut known, &mut out);
    let report = &known.tasks.own.get(&task).unwrap().report;
    assert_eq!(
        (report.state, report.message.as_str()),
        (
            TaskState::Ready,
            "ready; waits until the old task has stopped"
        )
    );
    assert_eq!(started(&out), 0);
    known.clock.now = at(2, 2);
    report_elsewhere(&mut known, TaskState::Shutdown);
    running.poll(&mut known, &mut out);
    assert_eq!(started(&out), 1);
}

#[test]
fn a_node_tries_a_refused_slot_again_at_once_when_a_container_engine_comes_up() {
    let (mut running, mut known, mut out) = owner_of_web("");
    known.life.is_settled = true;
    running.poll(&mut known, &mut out);
    let task = known.tasks.own.live().map(|task| task.report.id).next();
    let task = task.expect("the task starts");
    running.task_changed(&mut known, &mut out, change(task, TaskState::Rejected));
    known.clock.now = at(1, 1);
    running.poll(&mut known, &mut out);
    assert_eq!((known.tasks.refusals.len(), started(&out)), (1, 1));
    let mut facts = known.config.facts.clone();
    facts.runtimes.push("docker".into());
    running.facts_changed(&mut known, &mut out, facts);
    known.clock.now = at(2, 2);
    running.poll(&mut known, &mut out);
    assert_eq!((known.tasks.refusals.len(), started(&out)), (0, 2));
}

/// Seen by a user: new services waited for a machine whose engine hung, although other machines were idle.
#[test]
fn a_node_whose_engine_does_not_answer_refuses_slots_that_it_has_not_run() {
    let (mut running, mut known, mut out) = owner_of_web("");
    known.life.is_settled = true;
    let facts = known.config.facts.clone();
    known.config.facts.engine_trouble = "it does not answer".into();
    running.poll(&mut known, &mut out);
    assert_eq!((known.tasks.refusals.len(), started(&out)), (1, 0));
    running.facts_changed(&mut known, &mut out, facts);
    known.clock.now = at(1, 1);
    running.poll(&mut known, &mut out);
    assert_eq!((known.tasks.refusals.len(), started(&out)), (0, 1));
    let task = known.tasks.own.live().map(|task| task.report.id).next();
    let task = task.expect("the task starts");
    running.task_changed(&mut known, &mut out, change(task, TaskState::Running));
    running.task_changed(&mut known, &mut out, change(task, TaskState::Failed));
    known.config.facts.engine_trouble = "it does not answer".into();
    known.clock.now = at(60, 60);
    running.poll(&mut known, &mut out);
    assert_eq!((known.tasks.refusals.len(), started(&out)), (0, 2));
}

/// The previous spec never ran in these slots. It may even be one that fails.
#[test]
fn slots_that_a_paused_update_has_added_get_the_new_version() {
    let (mut running, mut known, mut out) = owner_of_web("");
    known.life.is_settled = true;
    let spec = |image: &str, replicas: u64| {
        let template = format!(r#"{{"ContainerSpec":{{"Image":"{image}"}}}}"#);
        let mode = format!(r#"{{"Replicated":{{"Replicas":{replicas}}}}}"#);
        format!(r#"{{"Name":"web","TaskTemplate":{template},"Mode":{mode}}}"#)
    };
    let (id, old, new) = (ServiceId(1), spec("web:1", 1), spec("web:2", 2));
    let specs = format!(r#""Spec":{new},"PreviousSpec":{old}"#);
    let record = format!(r#"{{"ID":"{id}","CreatedAt":0,{specs},"Update":"update"}}"#);
    put(
        &mut known,
        Key::of(kind::SERVICE, "web"),
        Some(record.into()),
    );
    let update = known.desired.catalog.services()[&id].update;
    let message = "update paused".to_owned();
    let paused = finding_key(id, update, Finding::Paused);
    put(&mut known, paused, json(&UpdateFinding { message }));
    let owners = Owners {
        replicas: vec![Some(known.me()); 2],
        ..Owners::default()
    };
    let plan = Plan {
        services: [(id, owners)].into(),
        ..Plan::default()
    };
    known.placing = Placing::with(Input::default(), Arc::new(plan));
    running.poll(&mut known, &mut out);
    let tasks = known.tasks.own.live().map(|task| &task.report);
    let images: BTreeMap<Slot, &str> = tasks
        .map(|report| (report.slot, report.image.as_str()))
        .collect();
    let expected = [(Slot::Number(1), "web:1"), (Slot::Number(2), "web:2")];
    assert_eq!(images, BTreeMap::from(expected));
}

#[test]
fn a_task_reports_its_addresses_before_it_is_healthy() {
    let (mut running, mut known, mut out) = owner_of_web("");
    known.life.is_settled = true;
    running.poll(&mut known, &mut out);
    let id = known.tasks.own.live().next().unwrap().report.id;
    let addresses = vec![crate::task::TaskAddress {
        network: shoal_membership::NetworkId(1),
        address: [10, 0, 0, 2].into(),
    }];
    let starting = TaskChange {
        container: "c".into(),
        addresses: addresses.clone(),
        ..change(id, TaskState::Starting)
    };
    running.task_changed(&mut known, &mut out, starting);
    assert_eq!(
        known.tasks.own.live().next().unwrap().report.addresses,
        addresses
    );
}

#[test]
fn a_task_reports_each_change_of_its_health() {
    let (mut running, mut known, mut out) = owner_of_web("");
    known.life.is_settled = true;
    running.poll(&mut known, &mut out);
    let id = known.tasks.own.live().next().unwrap().report.id;
    let fails = crate::spec::Extras::UNHEALTHY;
    for (state, remark) in [
        (TaskState::Starting, ""),
        (TaskState::Starting, fails),
        (TaskState::Running, ""),
        (TaskState::Running, fails),
        (TaskState::Running, ""),
    ] {
        let news = TaskChange {
            container: "c".into(),
            remark: remark.into(),
            ..change(id, state)
        };
        running.task_changed(&mut known, &mut out, news);
        let report = &known.tasks.own.live().next().unwrap().report;
        let found = (report.state, report.is_unhealthy());
        assert_eq!(found, (state, remark == fails), "{}", report.message);
    }
}
