//! Tests of tasks whose engine stops or restarts. While the fake engine hangs, it counts as lost.

use std::{
    fs::{self, File},
    process::Command,
    time::SystemTime,
};

use super::*;

async fn is_down(news: &mut mpsc::Receiver<EngineNews>) {
    let change = news.recv().await;
    assert!(
        matches!(change, Some(EngineNews::Down { .. })),
        "{change:?}"
    );
}

/// No option says that this machine has an engine, but the engine has answered before.
#[tokio::test]
async fn a_stopped_engine_is_soon_reported_although_it_has_removed_its_socket() {
    let fake = Fake::default();
    let folder = serve(fake.clone());
    let timeouts = EngineTimeouts {
        absence: Duration::from_secs(60),
        ..PATIENCE
    };
    let (first, mut news, _receiver) = runtime_with(folder.path(), false, timeouts);
    first_news(&mut news).await.unwrap();
    fs::remove_file(folder.path().join("s")).unwrap();
    fake.hangs.store(true, Ordering::Relaxed);
    is_silent(&mut news).await;
    // The next run of the agent has never seen the engine itself.
    drop(first);
    let (_second, mut news, _receiver) = runtime_with(folder.path(), false, timeouts);
    is_silent(&mut news).await;
}

async fn is_silent(news: &mut mpsc::Receiver<EngineNews>) {
    let Some(EngineNews::Silent { trouble }) = news.recv().await else {
        panic!("the engine is not reported as silent");
    };
    assert!(
        trouble.contains("it is not running; restart it"),
        "{trouble}"
    );
}

#[tokio::test]
async fn a_container_that_ended_with_its_engine_is_reported_although_the_engine_is_gone() {
    let mut process = Command::new("sleep").arg("1000").spawn().unwrap();
    let fake = Fake {
        pid: process.id(),
        ..Fake::default()
    };
    let folder = serve(fake.clone());
    let (runtime, mut news, mut receiver) = runtime(folder.path());
    first_news(&mut news).await.unwrap();
    runtime.start_assigned(launch_of(WEB));
    assert_eq!(next_state(&mut receiver).await.state(), TaskState::Running);
    fake.hangs.store(true, Ordering::Relaxed);
    process.kill().unwrap();
    process.wait().unwrap();
    assert_eq!(next_state(&mut receiver).await.state(), TaskState::Shutdown);
}

#[tokio::test]
async fn a_container_that_ended_while_its_engine_restarted_has_not_failed_or_completed() {
    let fake = Fake::default();
    let folder = serve(fake.clone());
    let (runtime, mut news, mut receiver) = runtime(folder.path());
    first_news(&mut news).await.unwrap();
    runtime.start_assigned(launch_of(WEB));
    assert_eq!(next_state(&mut receiver).await.state(), TaskState::Running);
    fake.hangs.store(true, Ordering::Relaxed);
    is_down(&mut news).await;
    fake.is_stopped.store(true, Ordering::Relaxed);
    fake.hangs.store(false, Ordering::Relaxed);
    assert_eq!(next_state(&mut receiver).await.state(), TaskState::Shutdown);
}

/// Otherwise, a job that has finished would run again.
#[tokio::test]
async fn the_result_of_a_container_that_ended_while_its_engine_was_away_is_read_later() {
    let mut process = Command::new("sleep").arg("1000").spawn().unwrap();
    let mut fake = Fake {
        pid: process.id(),
        exit_code: 0,
        ..Fake::default()
    };
    fake.info["LiveRestoreEnabled"] = true.into();
    let folder = serve(fake.clone());
    let (runtime, mut news, mut receiver) = runtime(folder.path());
    first_news(&mut news).await.unwrap();
    runtime.start_assigned(launch_of(
        r#"{"Name":"job","Mode":{"ReplicatedJob":{}},"TaskTemplate":{"ContainerSpec":{"Image":"app"}}}"#,
    ));
    assert_eq!(next_state(&mut receiver).await.state(), TaskState::Running);
    fake.hangs.store(true, Ordering::Relaxed);
    is_down(&mut news).await;
    process.kill().unwrap();
    process.wait().unwrap();
    let early = tokio::time::timeout(Duration::from_secs(2), receiver.next()).await;
    assert!(early.is_err(), "nobody knows the result yet: {early:?}");
    fake.is_stopped.store(true, Ordering::Relaxed);
    fake.hangs.store(false, Ordering::Relaxed);
    assert_eq!(next_state(&mut receiver).await.state(), TaskState::Complete);
}

/// For example, somebody has restarted the engine and the agent together.
#[tokio::test]
async fn a_container_that_ended_with_its_engine_while_no_agent_ran_has_not_failed() {
    let fake = Fake::default();
    fake.is_stopped.store(true, Ordering::Relaxed);
    let folder = serve(fake.clone());
    let owner = installation::load_or_create(folder.path()).unwrap();
    let labels = labels::of(&launch_of(WEB), &owner);
    *fake.containers.lock().unwrap() = json!([{"Id": "c1", "Labels": labels}]);
    let file = File::create(folder.path().join("s.pid")).unwrap();
    let later = SystemTime::now() + Duration::from_secs(60);
    file.set_modified(later).unwrap();
    let (_runtime, mut news, _receiver) = runtime(folder.path());
    let (_, adopted) = first_news(&mut news).await.unwrap();
    assert_eq!(adopted[0].change.state(), TaskState::Shutdown);
}

#[tokio::test]
async fn a_new_task_is_given_up_if_its_engine_does_not_return_in_time() {
    let fake = Fake::default();
    let folder = serve(fake.clone());
    let (runtime, mut news, mut receiver) = runtime(folder.path());
    first_news(&mut news).await.unwrap();
    fake.hangs.store(true, Ordering::Relaxed);
    is_down(&mut news).await;
    runtime.start_assigned(launch_of(WEB));
    let Change::EngineLost { reason } = next_state(&mut receiver).await else {
        panic!("the task is not given up");
    };
    assert!(reason.contains("does not answer"), "{reason}");
}

#[tokio::test]
async fn an_engine_that_answers_slowly_is_not_lost() {
    let folder = serve(Fake {
        delay: Some(Duration::from_millis(1_700)),
        ..Fake::default()
    });
    let engine = Engine::new(folder.path().join("s"));
    engine.greet(Duration::from_secs(5)).await.unwrap();
}

#[tokio::test]
async fn the_images_of_an_engine_that_is_starting_can_be_awaited() {
    let folder = serve(Fake::default());
    let (runtime, _news, _receiver) = runtime(folder.path());
    let client = runtime.client();
    assert!(client.images().is_none());
    client.await_start().await;
    assert!(client.images().is_some());
}
