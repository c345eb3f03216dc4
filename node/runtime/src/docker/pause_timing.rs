//! Keeps pauses of containers apart from the starts of commands in them.
//!
//! The engine refuses a command in a paused container, and can't resume one in which a command was just starting.

use std::{
    collections::{BTreeSet, HashMap},
    time::Duration,
};

use bollard::{Docker, query_parameters::ListContainersOptionsBuilder};
use futures_util::future::join_all;
use tokio::time::{sleep, timeout};

use super::{EngineClient, gate::Gate, other_containers::name_of};

/// How long a pause waits for a good moment.
const PAUSE_WAIT_MAX: Duration = Duration::from_secs(5);
/// How long a command waits for the end of a pause.
const COMMAND_WAIT_MAX: Duration = Duration::from_secs(120);
/// A pause must begin this long before a health check.
const LEAD: Duration = Duration::from_millis(500);
/// Docker's default.
const HEALTH_INTERVAL: Duration = Duration::from_secs(30);

impl EngineClient {
    fn gate(&self) -> Gate {
        self.0
            .as_ref()
            .map(|shared| shared.gate.clone())
            .unwrap_or_default()
    }

    /// Waits until no task is paused for a snapshot. No pause begins until the result is dropped.
    pub async fn begin_command(&self) -> impl Send + use<> {
        let gate = self.gate();
        let entering = async {
            loop {
                gate.pauses.until_zero().await;
                let command = gate.commands.enter();
                if gate.pauses.is_zero() {
                    return command;
                }
            }
        };
        timeout(COMMAND_WAIT_MAX, entering).await
    }

    /// Waits for a moment at which no command starts in these containers. Commands wait until the result is dropped.
    pub async fn begin_pause(&self, containers: &BTreeSet<String>) -> impl Send + use<> {
        let gate = self.gate();
        let pause = (!containers.is_empty()).then(|| gate.pauses.enter());
        let quiet = async {
            gate.commands.until_zero().await;
            let Some(docker) = self.now() else { return };
            let checked = with_health_checks(&docker).await;
            while join_all(
                containers
                    .intersection(&checked)
                    .map(|one| is_checked_soon(&docker, one)),
            )
            .await
            .contains(&Some(true))
            {
                sleep(LEAD / 4).await;
            }
        };
        // Otherwise the pause takes its chance: see `quiet_tasks.rs`.
        let _ = timeout(PAUSE_WAIT_MAX, quiet).await;
        pause
    }
}

/// The names of all such containers. Others are not inspected: while a command starts in a container, `inspect` waits for
/// it, and blocks the pause.
async fn with_health_checks(docker: &Docker) -> BTreeSet<String> {
    let filters = HashMap::from([("health", vec!["starting", "healthy", "unhealthy"])]);
    let options = ListContainersOptionsBuilder::default().filters(&filters);
    let listed = docker.list_containers(Some(options.build())).await;
    listed.into_iter().flatten().map(name_of).collect()
}

/// Whether a health check of a container is under way, or about to start.
async fn is_checked_soon(docker: &Docker, container: &str) -> Option<bool> {
    let found = docker.inspect_container(container, None).await.ok()?;
    let interval = found
        .config?
        .healthcheck?
        .interval
        .filter(|nanos| *nanos > 0);
    let interval = interval.map_or(HEALTH_INTERVAL, |nanos| {
        Duration::from_nanos(nanos.unsigned_abs())
    });
    let last: jiff::Timestamp = found.state?.health?.log?.pop()?.end?.parse().ok()?;
    let next = last.as_duration().unsigned_abs() + interval;
    Some(next.abs_diff(shoal_host::wall_time::now()) < LEAD.min(interval / 2))
}
