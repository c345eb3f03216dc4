//! Containers that never start, and only keep the engine from pruning a volume or an image.

use std::collections::HashMap;

use bollard::{
    models::{ContainerCreateBody, HostConfig},
    query_parameters::{CreateContainerOptions, InspectImageOptions, ListContainersOptionsBuilder},
};
use shoal_scheduler::spec::ServiceSpec;

use super::{
    EngineClient, EngineRefusal, images::import_server_image, local_images, local_volumes::refusal,
    watcher,
};

const LABEL: &str = "shoal.pin";

impl EngineClient {
    /// Keeps the engine from pruning these volumes.
    pub async fn pin_volumes(&self, names: &[String]) -> Result<(), EngineRefusal> {
        if names.is_empty() {
            return Ok(());
        }
        let (docker, empty) = (self.docker()?, ServiceSpec::SERVER_IMAGE);
        if docker
            .inspect_image(empty, None::<InspectImageOptions>)
            .await
            .is_err()
        {
            import_server_image(&docker)
                .await
                .map_err(|error| refusal(&error))?;
        }
        self.pin(
            empty.to_owned(),
            names
                .iter()
                .map(|name| format!("{name}:/pinned/{name}:ro,nocopy"))
                .collect(),
        )
        .await
    }

    /// Pins the image of a service, if the engine has it.
    pub async fn pin_image(&self, image: &str) -> Result<(), EngineRefusal> {
        match local_images::find(&self.docker()?, image)
            .await
            .map_err(|error| refusal(&error))?
        {
            Some((name, _)) => self.pin(name, Vec::new()).await,
            None => Ok(()),
        }
    }

    async fn pin(&self, image: String, binds: Vec<String>) -> Result<(), EngineRefusal> {
        let body = container(image, binds);
        let created = self
            .docker()?
            .create_container(None::<CreateContainerOptions>, body)
            .await;
        created.map(drop).map_err(|error| refusal(&error))
    }

    /// Removes all pins. If that fails, the next prune removes them.
    pub async fn unpin(&self) {
        let Some(docker) = self.now() else { return };
        let options = ListContainersOptionsBuilder::default()
            .all(true)
            .filters(&HashMap::from([("label", vec![LABEL])]))
            .build();
        for id in docker
            .list_containers(Some(options))
            .await
            .into_iter()
            .flatten()
            .filter_map(|pin| pin.id)
        {
            watcher::remove(&docker, &id).await;
        }
    }
}

/// A container that never starts. If it is left behind, the next prune removes it.
pub(super) fn container(image: String, binds: Vec<String>) -> ContainerCreateBody {
    ContainerCreateBody {
        image: Some(image),
        entrypoint: Some(vec!["/never-started".to_owned()]),
        labels: Some([(LABEL.to_owned(), String::new())].into()),
        host_config: Some(HostConfig {
            binds: Some(binds),
            network_mode: Some("none".to_owned()),
            ..HostConfig::default()
        }),
        ..ContainerCreateBody::default()
    }
}
