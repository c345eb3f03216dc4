//! Tests of how containers start and become healthy.

use serde_json::json;

use super::*;

#[tokio::test]
async fn a_container_does_not_start_without_one_of_its_networks() {
    let fake = Fake::default();
    *fake.attaching.lock().unwrap() = vec![StatusCode::SERVICE_UNAVAILABLE; 2];
    let first = becomes(fake.clone()).await;
    assert!(matches!(first, Change::Running(_)), "{first:?}");
    let left = fake.attaching.lock().unwrap().len();
    assert_eq!(left, 0, "the container started before it was attached");
    *fake.attaching.lock().unwrap() = vec![StatusCode::INTERNAL_SERVER_ERROR];
    let Change::Refused { reason } = becomes(fake.clone()).await else {
        panic!("the task is not refused");
    };
    assert!(reason.contains("to network back"), "{reason}");
    assert!(reason.contains(FULL), "{reason}");
    assert_eq!(*fake.removed.lock().unwrap(), ["c1"]);
}

/// Seen by a user: a machine never used a range that had become free, because ended containers are kept for a while.
#[tokio::test]
async fn an_ended_task_needs_no_network_whose_range_was_not_free() {
    for (trouble, is_needed) in [("", true), ("the range is not free here", false)] {
        let fake = Fake::default();
        *fake.networks.lock().unwrap() = json!([{
            "Name": "front.1",
            "Id": "n1",
            "Labels": {"shoal.network": NetworkId(1).to_string(), "shoal.trouble": trouble},
            "IPAM": {"Config": [{"Subnet": "172.16.0.0/20", "Gateway": "172.16.0.1"}]},
            "Options": {"com.docker.network.bridge.name": "sh0"},
        }]);
        let folder = serve(fake);
        let (runtime, mut news, mut receiver) = runtime(folder.path());
        first_news(&mut news).await.unwrap();
        let launch = launch_of(
            r#"{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"app"},"Networks":[{"Target":"front"}]}}"#,
        );
        let task = launch.task;
        runtime.start_assigned(launch);
        assert_eq!(next_state(&mut receiver).await.state(), TaskState::Running);
        assert_eq!(runtime.shared.needed(), [NetworkId(1)].into());
        runtime.stop(task);
        assert_eq!(next_state(&mut receiver).await.state(), TaskState::Shutdown);
        assert_eq!(runtime.shared.needed().contains(&NetworkId(1)), is_needed);
    }
}

#[tokio::test]
async fn an_adopted_container_is_started_although_the_engine_can_not_describe_it() {
    let fake = Fake::default();
    fake.is_slow.store(true, Ordering::Relaxed);
    let folder = serve(fake.clone());
    let owner = installation::load_or_create(folder.path()).unwrap();
    let labels = labels::of(&launch_of(WEB), &owner);
    *fake.containers.lock().unwrap() = json!([{"Id": "c1", "State": "created", "Labels": labels}]);
    let (_runtime, mut news, mut receiver) = runtime(folder.path());
    let (_, adopted) = first_news(&mut news).await.unwrap();
    assert_eq!(adopted[0].change, Change::Preparing);
    let next = next_state(&mut receiver).await;
    assert!(matches!(next, Change::Running(_)), "{next:?}");
}

/// Clients that have waited for the agent's restart come at once.
#[tokio::test]
async fn an_adopted_task_has_its_address_as_soon_as_it_is_reported() {
    let fake = Fake::default();
    let folder = serve(fake.clone());
    let owner = installation::load_or_create(folder.path()).unwrap();
    let launch = launch_of(WEB);
    *fake.containers.lock().unwrap() = json!([{"Id": "c1", "Labels": labels::of(&launch, &owner)}]);
    let (runtime, mut news, _receiver) = runtime(folder.path());
    let (_, adopted) = first_news(&mut news).await.unwrap();
    assert_eq!(adopted[0].change.state(), TaskState::Running);
    assert_eq!(runtime.address(launch.task), Some([172, 17, 0, 2].into()));
}

#[tokio::test]
async fn a_task_runs_since_the_first_success_of_its_health_check() {
    let fake = Fake::default();
    *fake.health.lock().unwrap() = vec!["healthy", "starting"];
    let folder = serve(fake);
    let (runtime, mut news, mut receiver) = runtime(folder.path());
    first_news(&mut news).await.unwrap();
    runtime.start_assigned(launch_of(WEB));
    let Change::Starting(before) = next_state(&mut receiver).await else {
        panic!("it is not starting");
    };
    // The engine reports an event of the container.
    runtime.shared.look();
    let Change::Running(after) = next_state(&mut receiver).await else {
        panic!("it does not run");
    };
    assert_ne!(after.since, before.since);
}

#[tokio::test]
async fn an_unhealthy_task_stays_unhealthy_if_a_later_check_succeeds() {
    let fake = Fake::default();
    *fake.health.lock().unwrap() = vec!["healthy", "unhealthy"];
    let folder = serve(fake);
    let (runtime, mut news, mut receiver) = runtime(folder.path());
    first_news(&mut news).await.unwrap();
    runtime.start_assigned(launch_of(WEB));
    let next = next_state(&mut receiver).await;
    assert!(matches!(next, Change::Unhealthy(_)), "{next:?}");
    let Change::Exited { error, .. } = next_state(&mut receiver).await else {
        panic!("it has not ended");
    };
    assert!(error.contains("unhealthy container"), "{error}");
}
