//! Waits until the services of a project have started.

use std::time::Duration;

use shoal_api_types::objects::Service;
use shoal_client::error::CliError;

use super::{cluster::Deployed, health};
use crate::{
    session::Session,
    wait,
    wait::{EarlierUpdates, Goal, Wait},
};

/// With `--wait`, tasks must run for this long. That detects those that fail at once.
const SETTLE: Duration = Duration::from_secs(1);

const FREE_TIME_MAX: Duration = Duration::from_secs(10);
pub(super) const POLL_EVERY: Duration = Duration::from_millis(200);
/// What commands wait for unless they have [`WaitArgs`].
pub(super) const START: (Goal, Duration) = (Goal::Started, Duration::from_secs(600));

#[derive(clap::Args, Debug)]
pub(super) struct WaitArgs {
    /// Return when all services run and are healthy, and fail if some are not
    #[arg(long)]
    pub(super) wait: bool,
    /// Stop waiting after this time
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = seconds_or_span)]
    wait_timeout: Duration,
}

impl WaitArgs {
    pub(super) const fn goal(&self) -> (Goal, Duration) {
        (
            if self.wait {
                Goal::RunningOrComplete
            } else {
                Goal::Started
            },
            self.wait_timeout,
        )
    }
}

fn seconds_or_span(text: &str) -> Result<Duration, String> {
    text.parse()
        .map(Duration::from_secs)
        .or_else(|_| shoal_options::values::span(text))
}

/// Tries a request for as long as the machines may take to remove the stopped containers that are in its way.
pub(super) async fn once_free<T>(
    request: impl AsyncFn() -> Result<T, CliError>,
) -> Result<T, CliError> {
    let began = tokio::time::Instant::now();
    loop {
        match request().await {
            Err(_) if began.elapsed() < FREE_TIME_MAX => tokio::time::sleep(POLL_EVERY).await,
            result => return result,
        }
    }
}

/// Waits until the containers of all services of a project have started.
pub(super) async fn until_started(session: &mut Session, project: &str) -> Result<(), CliError> {
    let services = Deployed::objects(&Deployed::named(session, project, &[]).await?);
    until_running(session, &services).await
}

/// The same for any services.
pub(crate) async fn until_running(
    session: &mut Session,
    services: &[Service],
) -> Result<(), CliError> {
    let ids = services.iter().map(|one| one.id.clone()).collect();
    wait_for(session, ids, services, START.0, START.1).await
}

/// Waits for the services with these ids. `before`: what the cluster had before the change.
pub(super) async fn wait_for(
    session: &mut Session,
    services: Vec<String>,
    before: &[Service],
    goal: Goal,
    limit: Duration,
) -> Result<(), CliError> {
    if services.is_empty() {
        return Ok(());
    }
    let wait = Wait {
        services,
        earlier: EarlierUpdates::of(before),
        settle: if goal == Goal::Started {
            Duration::ZERO
        } else {
            SETTLE
        },
        limit,
        quiet: session.out.is_quiet,
        rollback_ordered: false,
        on_interrupt: "The services go on starting in the background: see `shoal compose ps`."
            .to_owned(),
    };
    let began = tokio::time::Instant::now();
    wait::run_until(session, &wait, goal).await?;
    match goal {
        Goal::RunningOrComplete => {
            health::until_healthy(session, &wait.services, began, limit).await
        }
        _ => Ok(()),
    }
}
