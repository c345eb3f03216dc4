//! Tests of volumes: who creates them, and which tasks may use them.

use super::*;

const DB: &str = r#"{"Name":"db","TaskTemplate":{"ContainerSpec":{"Image":"app",
    "Mounts":[{"Type":"volume","Source":"data","Target":"/data"}]}}}"#;

/// The fake engine's answer to a request about volumes.
pub(super) async fn answer(fake: &Fake, path: &str, request: Request) -> Response {
    let body = axum::body::to_bytes(request.into_body(), 1 << 16);
    let body = body.await.unwrap();
    let mut volumes = fake.volumes.lock().unwrap();
    let mut name = path.trim_start_matches("/volumes/").to_owned();
    if name == "create" {
        let wanted: Value = serde_json::from_slice(&body).unwrap();
        name = wanted["Name"].as_str().unwrap().to_owned();
        volumes.insert(name.clone(), wanted["Labels"].clone());
    }
    match volumes.get(&name) {
        Some(labels) => Json(json!({"Name": name, "Driver": "local", "Mountpoint": "/v",
            "Labels": labels, "Scope": "local", "Options": {}}))
        .into_response(),
        None => {
            let no = json!({ "message": "no such volume" });
            (StatusCode::NOT_FOUND, Json(no)).into_response()
        }
    }
}

/// Starts a task on this engine, and returns its first state after `Preparing`. `own`: the volumes of its slot.
async fn db_becomes(fake: &Fake, own: &[&str]) -> Change {
    becomes_with(fake, DB, own).await
}

/// The same for a task with this spec.
async fn becomes_with(fake: &Fake, spec: &str, own: &[&str]) -> Change {
    run_becomes(fake, spec, 0, own).await
}

/// The same for a run of a job. 0: the service is not a job.
async fn run_becomes(fake: &Fake, spec: &str, run: u64, own: &[&str]) -> Change {
    let folder = serve(fake.clone());
    let (runtime, mut news, mut receiver) = runtime(folder.path());
    first_news(&mut news).await.unwrap();
    let mut launch = launch_of(spec);
    launch.run = run;
    launch.volumes = own.iter().map(ToString::to_string).collect();
    runtime.start_assigned(launch);
    next_state(&mut receiver).await
}

#[tokio::test]
async fn a_task_uses_a_volume_only_if_it_belongs_to_its_slot_or_to_nobody() {
    let fake = Fake::default();
    let first = db_becomes(&fake, &[]).await;
    assert!(matches!(first, Change::Running(_)), "{first:?}");
    let labels = fake.volumes.lock().unwrap()["data"].clone();
    assert_eq!(labels, json!({"shoal.service": "db"}));

    // The next runtime doesn't know the first task.
    let Change::Refused { reason } = db_becomes(&fake, &[]).await else {
        panic!("the task got data that it must not use");
    };
    assert!(reason.contains("shoal volume adopt db 3 pi"), "{reason}");
    let own = db_becomes(&fake, &["data"]).await;
    assert!(matches!(own, Change::Running(_)), "{own:?}");
    let by_hand = ("data".to_owned(), json!(null));
    fake.volumes.lock().unwrap().extend([by_hand]);
    let third = db_becomes(&fake, &[]).await;
    assert!(matches!(third, Change::Running(_)), "{third:?}");
}

/// Otherwise, a database would start empty while the engine's disk is not mounted.
#[tokio::test]
async fn a_task_is_refused_if_the_volume_of_its_slot_is_gone() {
    let fake = Fake::default();
    let Change::Refused { reason } = db_becomes(&fake, &["data"]).await else {
        panic!("the task started without its data");
    };
    assert!(reason.contains("shoal volume release db 3"), "{reason}");
    assert!(fake.volumes.lock().unwrap().is_empty());
}

#[tokio::test]
async fn a_volume_with_another_name_for_each_task_does_not_count_as_missing() {
    for (template, run, is_missing) in [
        ("Task.Slot", 0, true),
        ("Task.Slot", 4, false),
        ("Task.ID", 0, false),
        ("Service.ID", 0, false),
    ] {
        let source = format!("data-{{{{.{template}}}}}");
        let spec = DB.replace(r#""data""#, &format!(r#""{source}""#));
        let next = run_becomes(&Fake::default(), &spec, run, &[&source]).await;
        let is_refused = matches!(next, Change::Refused { .. });
        assert_eq!(is_refused, is_missing, "{source}: {next:?}");
    }
}

#[tokio::test]
async fn a_task_is_refused_if_its_external_volume_is_missing() {
    let stack = r#"{"com.docker.stack.namespace":"app"}"#;
    let spec = DB.replace(
        r#""Name":"db""#,
        &format!(r#""Name":"db","Labels":{stack}"#),
    );
    let spec = spec.replace(
        r#""Target":"/data""#,
        r#""Target":"/data","VolumeOptions":{}"#,
    );
    let fake = Fake::default();
    let Change::Refused { reason } = becomes_with(&fake, &spec, &[]).await else {
        panic!("the engine created an external volume");
    };
    assert!(reason.contains("docker volume create data"), "{reason}");
    let by_hand = ("data".to_owned(), json!(null));
    fake.volumes.lock().unwrap().extend([by_hand]);
    let next = becomes_with(&fake, &spec, &[]).await;
    assert!(matches!(next, Change::Running(_)), "{next:?}");
}

/// For example, a backup starts before its database, and then the agent is restarted.
#[tokio::test]
async fn a_volume_that_is_first_mounted_read_only_can_be_written_later() {
    let target = r#""Target":"/data""#;
    let backup = DB.replace(target, &format!(r#"{target},"ReadOnly":true"#));
    let backup = backup.replace(r#""Name":"db""#, r#""Name":"backup""#);
    let gone = becomes_with(&Fake::default(), &backup, &["data"]).await;
    assert!(matches!(gone, Change::Refused { .. }), "{gone:?}");

    let fake = Fake::default();
    for spec in [backup.as_str(), DB] {
        let next = becomes_with(&fake, spec, &[]).await;
        assert!(matches!(next, Change::Running(_)), "{next:?}");
    }
    let labels = fake.volumes.lock().unwrap()["data"].clone();
    assert_eq!(labels, json!({}));
}

#[tokio::test]
async fn a_volume_of_a_task_that_never_started_is_used_by_the_next_one() {
    let fake = Fake {
        refusal: FULL,
        ..Fake::default()
    };
    let folder = serve(fake.clone());
    let (runtime, mut news, mut receiver) = runtime(folder.path());
    first_news(&mut news).await.unwrap();
    for number in 1..3 {
        let mut launch = launch_of(DB);
        launch.task = shoal_scheduler::task::TaskId(number);
        runtime.start_assigned(launch);
        let Change::Refused { reason } = next_state(&mut receiver).await else {
            panic!("the engine creates no containers");
        };
        assert!(reason.contains(FULL), "{reason}");
    }
    assert_eq!(fake.volumes.lock().unwrap().len(), 1);
}

/// A user deployed a Compose file while `docker compose` still ran it, and two databases wrote to the same files.
#[tokio::test]
async fn a_task_is_refused_while_the_compose_project_of_its_volume_still_runs() {
    let fake = Fake::default();
    let project = json!({"com.docker.compose.project": "app"});
    let volume = ("data".to_owned(), project.clone());
    fake.volumes.lock().unwrap().extend([volume]);
    let container = json!({"Id": "c9", "Names": ["/app-db-1"], "Labels": project});
    *fake.containers.lock().unwrap() = json!([container]);
    let Change::Refused { reason } = db_becomes(&fake, &[]).await else {
        panic!("two programs write to the same volume");
    };
    assert!(reason.starts_with("container app-db-1 on pi "), "{reason}");
    *fake.containers.lock().unwrap() = json!([]);
    let next = db_becomes(&fake, &[]).await;
    assert!(matches!(next, Change::Running(_)), "{next:?}");
}
