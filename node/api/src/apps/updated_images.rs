//! Gives a service the image to which an updater has moved its container. Otherwise the next new container, as after a
//! failover, would run the old program on newer data.

use std::time::Duration;

use shoal_host::wall_time;

use super::stopping;
use crate::backend::handle::AgentHandle;

/// The order restarts the container, so the new program first gets this time to migrate its data.
const SETTLING: Duration = Duration::from_secs(60);

/// Gives the orders that are due. Returns whether others remain.
pub(super) async fn record(handle: &AgentHandle) -> bool {
    let all = handle.engine.updated_images().await;
    for updated in &all {
        let (launch, image) = (&updated.launch, &updated.image);
        let has_settled = updated
            .runs_since
            .is_some_and(|since| wall_time::now().abs_diff(since) >= SETTLING);
        let service = handle.view.borrow().services.get(&launch.service).cloned();
        let Some(service) = service.filter(|one| has_settled && one.template == launch.template)
        else {
            continue;
        };
        let ordered = stopping::update(handle, &service, |spec| {
            spec["TaskTemplate"]["ContainerSpec"]["Image"] = image.as_str().into()
        });
        match ordered.await {
            Ok(()) => {
                tracing::info!(service = %launch.service_name, %image, "a service gets the image that an updater has given its container")
            }
            Err(error) => {
                let words = format!(
                    "an updater has changed its image, but a new container would get the old one. Type `shoal compose pull` and `up -d`, because this node can't update the service: {error}"
                );
                handle.engine.report_trouble(launch.task, words, None);
            }
        }
    }
    !all.is_empty()
}
