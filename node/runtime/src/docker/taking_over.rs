//! Stops the containers of Docker Compose when Shoal takes their project over.
//!
//! They are not removed. They remember their anonymous volumes, so `docker compose up` can continue with all data later.

use std::{collections::HashMap, time::Duration};

use bollard::{
    Docker,
    errors::Error,
    models::{
        ContainerSummary, ContainerUpdateBody, NetworkDisconnectRequest, RestartPolicy,
        RestartPolicyNameEnum,
    },
    query_parameters::{ListContainersOptions, ListNetworksOptions, RenameContainerOptions},
};

use super::{EngineClient, EngineRefusal, local_volumes::refusal};

const STOP_TIME_MAX: Duration = Duration::from_secs(3_600);

impl EngineClient {
    /// Stops a project's containers for good, adds an ending to their names, and removes these of its networks. This can
    /// be repeated.
    pub async fn take_over(
        &self,
        project: &str,
        ending: &str,
        networks: &[String],
    ) -> Result<(), EngineRefusal> {
        let docker = self.docker()?.with_timeout(STOP_TIME_MAX);
        take_over(&docker, project, ending, networks)
            .await
            .map_err(|error| refusal(&error))
    }
}

async fn take_over(
    docker: &Docker,
    project: &str,
    ending: &str,
    networks: &[String],
) -> Result<(), Error> {
    let filters = Some(HashMap::from([(
        "label".to_owned(),
        vec![format!("com.docker.compose.project={project}")],
    )]));
    // The newest come first. They depend on the older ones.
    let mut containers = docker
        .list_containers(Some(ListContainersOptions {
            all: true,
            filters: filters.clone(),
            ..Default::default()
        }))
        .await?;
    containers.retain(|one| {
        one.labels.as_ref().is_some_and(|all| {
            all.contains_key("com.docker.compose.config-hash")
                && !all.contains_key("com.docker.swarm.task.id")
        })
    });
    for id in containers.iter().flat_map(|one| &one.id) {
        park(docker, id, ending).await?;
    }
    let listed = docker
        .list_networks(Some(ListNetworksOptions { filters }))
        .await?;
    let of_compose = listed.into_iter().filter(|one| {
        one.labels
            .as_ref()
            .is_some_and(|all| all.contains_key("com.docker.compose.network"))
    });
    for name in of_compose
        .filter_map(|one| one.name)
        .filter(|name| networks.contains(name))
    {
        let is_attached = |one: &&ContainerSummary| {
            one.network_settings
                .iter()
                .flat_map(|settings| &settings.networks)
                .any(|all| all.contains_key(&name))
        };
        for container in containers
            .iter()
            .filter(is_attached)
            .filter_map(|one| one.id.clone())
        {
            docker
                .disconnect_network(
                    &name,
                    NetworkDisconnectRequest {
                        container,
                        force: Some(true),
                    },
                )
                .await?;
        }
        docker.remove_network(&name).await?;
    }
    Ok(())
}

async fn park(docker: &Docker, id: &str, ending: &str) -> Result<(), Error> {
    let found = docker.inspect_container(id, None).await?;
    // Otherwise the engine would start the container at the next boot, beside the task that has its data.
    if found
        .host_config
        .and_then(|config| config.restart_policy?.name)
        == Some(RestartPolicyNameEnum::ALWAYS)
    {
        let policy = RestartPolicy {
            name: Some(RestartPolicyNameEnum::UNLESS_STOPPED),
            maximum_retry_count: None,
        };
        docker
            .update_container(
                id,
                ContainerUpdateBody {
                    restart_policy: Some(policy),
                    ..Default::default()
                },
            )
            .await?;
    }
    if found.state.and_then(|state| state.running) == Some(true) {
        docker.stop_container(id, None).await?;
    }
    if let Some(name) = found.name.filter(|name| !name.ends_with(ending)) {
        // If this fails, the task says that its name is taken.
        let _ = docker
            .rename_container(
                id,
                RenameContainerOptions {
                    name: format!("{}{ending}", name.trim_start_matches('/')),
                },
            )
            .await;
    }
    Ok(())
}
