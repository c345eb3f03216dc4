//! Stops the containers of Docker Compose when Shoal takes their project over.
//!
//! They are not removed. They remember their anonymous volumes, so `docker compose up` can continue with all data later.

mod giving_back;
mod rivals;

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
use futures_util::future::try_join_all;
use shoal_api_types::apps::{PROJECT_LABEL, SERVICE_LABEL, plain};

use super::{EngineClient, EngineRefusal, local_volumes::refusal};

const STOP_TIME_MAX: Duration = Duration::from_secs(3_600);
/// Its value is a list such as `db:service_started:false,cache:service_healthy:true`.
const DEPENDENCIES_LABEL: &str = "com.docker.compose.depends_on";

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

fn of_project(project: &str) -> Option<HashMap<String, Vec<String>>> {
    let label = format!("{PROJECT_LABEL}={project}");
    Some(HashMap::from([("label".to_owned(), vec![label])]))
}

/// The containers of Docker Compose and of tasks, also those that don't run.
async fn containers_of(docker: &Docker, project: &str) -> Result<Vec<ContainerSummary>, Error> {
    let options = ListContainersOptions {
        all: true,
        filters: of_project(project),
        ..Default::default()
    };
    docker.list_containers(Some(options)).await
}

fn label<'a>(container: &'a ContainerSummary, name: &str) -> Option<&'a str> {
    container.labels.as_ref()?.get(name).map(String::as_str)
}

fn is_of_compose(container: &ContainerSummary) -> bool {
    plain::is_of_compose(|name| label(container, name).is_some())
}

fn has_clients(container: &ContainerSummary) -> bool {
    let network = container
        .host_config
        .as_ref()
        .and_then(|config| config.network_mode.as_deref());
    network == Some("host")
        || container
            .ports
            .iter()
            .flatten()
            .any(|port| port.public_port.is_some())
}

/// The containers in the order in which they stop: each wave at once, and before those on which it depends. Those with
/// clients go as late as possible, so that their outage does not include the grace period of a sidecar.
fn waves(containers: &[ContainerSummary]) -> Vec<Vec<&ContainerSummary>> {
    let (mut open, mut waves) = (Vec::from_iter(containers), Vec::new());
    while !open.is_empty() {
        // Compose 1 does not record dependencies. The engine lists the newest first, and those depend on the older ones.
        let lists = open.iter().map(|one| label(one, DEPENDENCIES_LABEL));
        let lists = lists.collect::<Option<Vec<_>>>();
        let is_needed = |one: &ContainerSummary| {
            lists.as_ref().is_none_or(|lists| {
                let mut all = lists.iter().flat_map(|list| list.split(','));
                all.any(|item| item.split(':').next() == label(one, SERVICE_LABEL))
            })
        };
        let are_all_served = open.iter().all(|one| is_needed(one) || has_clients(one));
        let wave = Vec::from_iter(open.extract_if(.., |one| {
            !is_needed(one) && (are_all_served || !has_clients(one))
        }));
        waves.push(if wave.is_empty() {
            vec![open.remove(0)]
        } else {
            wave
        });
    }
    waves
}

async fn take_over(
    docker: &Docker,
    project: &str,
    ending: &str,
    networks: &[String],
) -> Result<(), Error> {
    let mut containers = containers_of(docker, project).await?;
    containers.retain(is_of_compose);
    for wave in waves(&containers) {
        let ids = wave.iter().flat_map(|one| &one.id);
        try_join_all(ids.map(|id| park(docker, id, ending))).await?;
    }
    let filters = of_project(project);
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

#[cfg(test)]
mod tests {
    use super::*;

    fn order(services: &[(&str, Option<&str>)]) -> String {
        let containers = Vec::from_iter(services.iter().map(|(name, needs)| {
            let labels = needs
                .map(|needs| (DEPENDENCIES_LABEL, needs))
                .into_iter()
                .chain([(SERVICE_LABEL, *name)]);
            let ports = serde_json::json!([{"PrivatePort": 80, "PublicPort": 80, "Type": "tcp"}]);
            ContainerSummary {
                ports: (*name == "w").then(|| serde_json::from_value(ports).unwrap()),
                labels: Some(
                    labels
                        .map(|(name, value)| (name.into(), value.into()))
                        .collect(),
                ),
                ..ContainerSummary::default()
            }
        }));
        let names = |wave: Vec<_>| {
            String::from_iter(wave.into_iter().filter_map(|one| label(one, SERVICE_LABEL)))
        };
        Vec::from_iter(waves(&containers).into_iter().map(names)).join(" ")
    }

    #[test]
    fn containers_stop_together_unless_one_needs_the_other() {
        let needs = Some("d:service_healthy:false");
        assert_eq!(
            order(&[("d", Some("")), ("a", needs), ("b", needs), ("c", Some(""))]),
            "abc d"
        );
        assert_eq!(
            order(&[("w", needs), ("d", Some("")), ("c", Some(""))]),
            "c w d"
        );
        assert_eq!(order(&[("a", None), ("d", None)]), "a d");
    }
}
