//! Asks the engines about the health of a project's containers, so that `ps` and `--wait` say what Docker Compose says.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::Value;
use shoal_api_types::objects::Task;
use shoal_client::{
    error::CliError,
    query::{Filters, Target},
};
use tokio::time::{Instant, sleep};

use super::cluster::has_ended;
use crate::{format::words::harmless, session::Session};

/// An engine may be slow or out of reach.
const INSPECT_TIME_MAX: Duration = Duration::from_secs(2);
const PACE: Duration = Duration::from_millis(500);

/// What its engine says about a task's running container.
pub(super) async fn inspect(session: &Session, task: &Task) -> Option<Value> {
    let id = Some(task.container_id()).filter(|id| !id.is_empty() && !has_ended(task))?;
    let target = Target::new("/containers").segment(id).segment("json");
    let client = session.client.patient(INSPECT_TIME_MAX);
    client.get(target).await.ok()
}

/// Waits until no container of these services is starting. Its task may have passed a check before its engine has run one,
/// but programs such as Traefik go by the engine.
pub(super) async fn until_healthy(
    session: &Session,
    services: &[String],
    began: Instant,
    limit: Duration,
) -> Result<(), CliError> {
    let running = Filters::default().and("desired-state", "running");
    let filters = services
        .iter()
        .fold(running, |all, id| all.and("service", id));
    let step = session.out.step("Waiting for the health checks");
    loop {
        let target = Target::new("/tasks").filtered(&filters);
        let tasks: Vec<Task> = session.client.get(target).await?;
        let found = join_all(tasks.iter().map(|task| inspect(session, task))).await;
        let with_health = |health: &str| {
            let mut found = found.iter().flatten();
            let one = found.find(|one| {
                one["State"]["Status"] == "running" && one["State"]["Health"]["Status"] == health
            })?;
            Some(harmless(one["Name"].as_str()?.trim_start_matches('/')))
        };
        match (with_health("unhealthy"), with_health("starting")) {
            (Some(name), _) => {
                return Err(CliError::failed(format!("container {name} is unhealthy")));
            }
            (None, None) => return Ok(()),
            (None, Some(name)) if began.elapsed() >= limit => {
                return Err(CliError::failed(format!(
                    "container {name} is not healthy yet, and --wait-timeout has passed"
                )));
            }
            (None, Some(name)) => {
                step.set(&format!("Waiting until {name} is healthy"));
                sleep(PACE).await;
            }
        }
    }
}
