//! Preparing a task that starts later.

use shoal_scheduler::task::TaskId;

use super::*;
use crate::RuntimeEvent;

fn prepare(runtime: &DockerRuntime) -> TaskId {
    let launch = launch_of(r#"{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"app"}}}"#);
    let task = launch.task;
    runtime.prepare_assigned(launch);
    assert!(runtime.knows(task));
    task
}

async fn next(receiver: &mut EventReceiver) -> RuntimeEvent {
    let event = tokio::time::timeout(Duration::from_secs(20), receiver.next());
    event.await.unwrap().unwrap()
}

#[tokio::test]
async fn a_task_is_ready_when_its_image_is_there_and_refused_when_the_image_can_not_be_pulled() {
    for has_image in [true, false] {
        let folder = serve(Fake {
            has_image,
            ..Fake::default()
        });
        let (runtime, mut news, mut receiver) = runtime(folder.path());
        first_news(&mut news).await.unwrap();
        let task = prepare(&runtime);
        match next(&mut receiver).await.change {
            Change::Ready => assert!(has_image),
            Change::Refused { reason } => assert!(!has_image && reason.contains(FULL), "{reason}"),
            other => panic!("{other:?}"),
        }
        assert!(!runtime.knows(task), "no prepared task is kept");
    }
}

#[tokio::test]
async fn a_preparation_can_be_stopped_although_the_engine_hangs() {
    let fake = Fake::default();
    let hangs = fake.hangs.clone();
    let folder = serve(fake);
    let (runtime, mut news, mut receiver) = runtime(folder.path());
    first_news(&mut news).await.unwrap();
    hangs.store(true, Ordering::Relaxed);
    let task = prepare(&runtime);
    // Lets the preparation send its first request.
    tokio::task::yield_now().await;
    runtime.stop(task);
    let change = next(&mut receiver).await.change;
    assert_eq!(change.state(), TaskState::Shutdown);
}
