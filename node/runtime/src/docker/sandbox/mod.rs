//! Runs the containers of a drill. They are no tasks, and reach only each other and a throwaway copy of their data.

mod confining;

use std::{
    collections::{BTreeSet, HashMap},
    path::PathBuf,
    sync::Arc,
};

use bollard::{
    Docker,
    models::{HealthStatusEnum as Health, NetworkCreateRequest},
    query_parameters::{
        CreateContainerOptionsBuilder, ListContainersOptionsBuilder, LogsOptionsBuilder,
        RemoveContainerOptionsBuilder,
    },
};
use futures_util::StreamExt;
use shoal_scheduler::spec::ServiceSpec;

use super::{
    EngineClient, error::EngineError, image_fit::NoImage, terminal_lines::by_line, watchers::Shared,
};
use crate::Assignment;

/// The label of the containers and their network. Its value is the agent's name in labels.
const LABEL: &str = "shoal.drill";

/// Why a container of a drill does not run.
#[derive(Debug, thiserror::Error)]
pub enum SandboxError {
    /// This says nothing about the app.
    #[error("the container engine does not answer")]
    NoEngine,
    /// A task would not start either.
    #[error("{0}")]
    Refused(String),
}

impl From<bollard::errors::Error> for SandboxError {
    fn from(error: bollard::errors::Error) -> Self {
        match EngineError::of(&error) {
            EngineError::Unreachable => Self::NoEngine,
            other => Self::Refused(other.message().to_owned()),
        }
    }
}

/// How far a container is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Its health check has not passed yet.
    Starting,
    /// It runs, and has no health check.
    Running,
    /// Its health check passes.
    Healthy,
    /// Its health check has failed too often.
    Unhealthy,
    /// It has ended with this status.
    Exited(i64),
}

/// An agent has one at a time.
pub struct Sandbox {
    shared: Arc<Shared>,
    docker: Docker,
    /// The folder with a folder for each copied volume.
    data: PathBuf,
}

impl EngineClient {
    /// `data`: the folder with a folder for each copied volume.
    pub fn sandbox(&self, data: PathBuf) -> Result<Sandbox, SandboxError> {
        let (shared, docker) = self
            .0
            .clone()
            .zip(self.now())
            .ok_or(SandboxError::NoEngine)?;
        Ok(Sandbox {
            shared,
            docker,
            data,
        })
    }
}

impl Sandbox {
    fn network(&self) -> String {
        format!("shoal-drill-{}", self.shared.owner)
    }

    fn container(&self, service: &str) -> String {
        format!("{}-{service}", self.network())
    }

    fn labels(&self) -> HashMap<String, String> {
        HashMap::from([(LABEL.to_owned(), self.shared.owner.clone())])
    }

    /// The machine has no address on it, so its published ports are out of reach, too.
    pub async fn create_network(&self) -> Result<(), SandboxError> {
        let option = (
            "com.docker.network.bridge.inhibit_ipv4".to_owned(),
            "true".to_owned(),
        );
        let request = NetworkCreateRequest {
            name: self.network(),
            internal: Some(true),
            enable_ipv6: Some(false),
            options: Some([option].into()),
            labels: Some(self.labels()),
            ..Default::default()
        };
        Ok(self.docker.create_network(request).await.map(drop)?)
    }

    /// Gets an image as a task would. Returns its name on the engine.
    pub async fn image(&self, launch: &Assignment) -> Result<String, SandboxError> {
        let (shared, image) = (&self.shared, &launch.spec.container().image);
        let (engine, credentials) = (
            shared.images_of(&self.docker),
            shared.credentials.find(launch.service),
        );
        shared
            .images
            .ensure(&engine, image, None, credentials, drop)
            .await
            .map_err(|no| match no {
                NoImage::Unreachable => SandboxError::NoEngine,
                NoImage::Refused(words) => SandboxError::Refused(words),
            })
    }

    /// Creates the container of a service. Returns what a task would have, and it lacks.
    pub async fn create(
        &self,
        launch: &Assignment,
        image: String,
    ) -> Result<BTreeSet<String>, SandboxError> {
        let (mut body, lacking) = self.confined(launch)?;
        body.image = Some(image);
        let options =
            CreateContainerOptionsBuilder::default().name(&self.container(&launch.spec.name));
        self.docker
            .create_container(Some(options.build()), body)
            .await?;
        Ok(lacking)
    }

    /// Starts the container of a service, perhaps again.
    pub async fn start(&self, spec: &ServiceSpec) -> Result<(), SandboxError> {
        let name = self.container(&spec.name);
        self.docker.start_container(&name, None).await?;
        Ok(())
    }

    /// How far the container of a service is.
    pub async fn progress(&self, spec: &ServiceSpec) -> Result<Progress, SandboxError> {
        let state = self
            .docker
            .inspect_container(&self.container(&spec.name), None)
            .await?
            .state
            .unwrap_or_default();
        Ok(match state.health.and_then(|health| health.status) {
            _ if state.running != Some(true) => Progress::Exited(state.exit_code.unwrap_or(-1)),
            Some(Health::STARTING) => Progress::Starting,
            Some(Health::HEALTHY) => Progress::Healthy,
            Some(Health::UNHEALTHY) => Progress::Unhealthy,
            _ => Progress::Running,
        })
    }

    /// The end of the output of a service's container.
    pub async fn last_lines(&self, service: &str) -> Vec<String> {
        let options = LogsOptionsBuilder::default()
            .stdout(true)
            .stderr(true)
            .tail("10");
        let log = (self.docker).logs(&self.container(service), Some(options.build()));
        let lines: Vec<_> = by_line(log).take(10).collect().await;
        lines
            .into_iter()
            .flatten()
            .map(|line| format!("{:.300}", line.to_string().trim_end()))
            .collect()
    }

    /// Removes the containers and the network, also those of an earlier run of the agent.
    pub async fn clear(&self) -> Result<(), SandboxError> {
        let filters = HashMap::from([("label", vec![format!("{LABEL}={}", self.shared.owner)])]);
        let options = ListContainersOptionsBuilder::default()
            .all(true)
            .filters(&filters);
        for id in self
            .docker
            .list_containers(Some(options.build()))
            .await?
            .into_iter()
            .filter_map(|one| one.id)
        {
            let options = RemoveContainerOptionsBuilder::default().force(true).v(true);
            self.docker
                .remove_container(&id, Some(options.build()))
                .await?;
        }
        match self.docker.remove_network(&self.network()).await {
            Err(error) if !matches!(EngineError::of(&error), EngineError::NotFound(_)) => {
                Err(error.into())
            }
            _ => Ok(()),
        }
    }
}
