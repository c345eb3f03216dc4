//! Tests of containers that may run only as long as this node has a lease. `/bin/true` stands in for the fence.

use shoal_host::boot_time;

use super::*;
use crate::{Fence, files::TaskFilesFolder};

#[tokio::test]
async fn a_container_that_the_fence_can_not_find_is_removed() {
    let fake = Fake::default();
    let folder = serve(fake.clone());
    let (runtime, mut news, mut receiver) = runtime(folder.path());
    first_news(&mut news).await.unwrap();
    let mut launch =
        launch_of(r#"{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"app"}}}"#);
    launch.fence = Some(Fence {
        lease: 1,
        until: boot_time::now() + Duration::from_secs(600),
    });
    runtime.start_assigned(launch);
    let refusal = async {
        loop {
            match receiver.next().await.unwrap().change {
                Change::Preparing => {}
                Change::Refused { reason } => return reason,
                other => panic!("{other:?}"),
            }
        }
    };
    let reason = tokio::time::timeout(Duration::from_secs(20), refusal).await;
    let reason = reason.unwrap();
    assert!(reason.contains("outside of containers"), "{reason}");
    assert_eq!(*fake.removed.lock().unwrap(), ["c1"]);
    let agent = installation::load_or_create(folder.path()).unwrap();
    TaskFilesFolder::of(&agent).remove();
}
