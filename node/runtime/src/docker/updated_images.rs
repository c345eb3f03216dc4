//! Finds the tasks whose containers an updater has replaced with another image than that of their service.

use std::{sync::Arc, time::Duration};

use bollard::query_parameters::TagImageOptionsBuilder;
use shoal_scheduler::task::ServiceId;

use super::{
    EngineClient, EngineRefusal, ImageName, client::absent, local_volumes::refusal, observed,
};
use crate::Assignment;

/// A task whose container has another image than its spec.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct UpdatedImage {
    /// The task.
    pub launch: Arc<Assignment>,
    /// The container's image, with its digest.
    pub image: String,
    /// When the container was started, since 1970. `None`: it does not run, or its health check has no result yet.
    pub runs_since: Option<Duration>,
}

impl EngineClient {
    /// The tasks whose containers have other images than their specs.
    pub async fn updated_images(&self) -> Vec<UpdatedImage> {
        let Some(shared) = &self.0 else {
            return Vec::new();
        };
        let live = Vec::from_iter(
            shared
                .tasks()
                .values()
                .filter(|task| !task.has_ended && !task.has_own_image)
                .filter_map(|task| Some((task.launch.clone(), task.container.clone()?))),
        );
        let mut all = Vec::new();
        for (launch, container) in live {
            if launch.spec.keeps_containers() {
                all.extend(self.updated_image(launch, &container).await);
            }
        }
        all
    }

    async fn updated_image(
        &self,
        launch: Arc<Assignment>,
        container: &str,
    ) -> Option<UpdatedImage> {
        let (images, pinned) = (self.images()?, &launch.spec.container().image);
        let (written, _) = pinned.split_once('@')?;
        let found = self.now()?.inspect_container(container, None).await.ok()?;
        let (id, used) = (
            found.image.clone()?,
            found.config.as_ref()?.image.as_deref()?,
        );
        // An updater may have deleted the old image.
        if images
            .image(pinned)
            .await
            .ok()?
            .is_some_and(|old| old.id == id)
        {
            self.0.as_ref()?.change(launch.task, |task| {
                task.has_own_image = task.container == found.id
            });
            return None;
        }
        let tagged = ImageName::of(used).tagged();
        let is_same_name = used.starts_with("sha256:")
            || [
                ImageName::of(pinned).tagged(),
                ImageName::of(pinned).when_loaded(),
            ]
            .contains(&tagged);
        let name = if is_same_name { written } else { &tagged };
        let named = images.image(used).await.ok()?.filter(|one| one.id == id);
        let image = format!(
            "{name}@{}",
            named.and_then(|one| one.registry_digest).unwrap_or(id)
        );
        let runs = matches!(
            observed::observe(&found, Vec::new(), &[], 0, false),
            observed::Observed::Live(crate::Change::Running(_)) | observed::Observed::Unhealthy(_)
        );
        (image != *pinned).then(|| UpdatedImage {
            launch: launch.clone(),
            image,
            runs_since: runs.then(|| observed::started_at(&found)),
        })
    }

    /// Fetches `NAME:TAG@DIGEST`, and gives it the tag, as an updater's pull has done on its own machine.
    ///
    /// # Errors
    /// If the image is found nowhere, or the engine refuses.
    pub async fn fetch_and_tag(
        &self,
        service: ServiceId,
        image: &str,
    ) -> Result<(), EngineRefusal> {
        self.fetch_image(service, image).await?;
        let found = self.images().ok_or_else(absent)?.image(image).await;
        let (found, name) = (
            found.ok().flatten().ok_or_else(absent)?,
            ImageName::of(image),
        );
        let options = TagImageOptionsBuilder::default()
            .repo(name.repository)
            .tag(name.tag);
        self.docker()?
            .tag_image(&found.id, Some(options.build()))
            .await
            .map_err(|error| refusal(&error))
    }
}
