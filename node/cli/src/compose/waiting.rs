//! Waits until the services of a project have started.

use std::time::Duration;

use shoal_api_types::objects::Service;
use shoal_client::error::CliError;

use crate::{
    session::Session,
    wait,
    wait::{EarlierUpdates, Goal, Wait},
};

/// With `--wait`, tasks must run for this long. That detects those that fail at once.
const SETTLE: Duration = Duration::from_secs(1);

/// Waits for the services with these ids. `before`: what the cluster had before the change.
pub(super) async fn wait_for(
    session: &mut Session,
    services: Vec<String>,
    before: &[Service],
    goal: Goal,
    limit: Duration,
) -> Result<(), CliError> {
    let wait = Wait {
        services,
        earlier: EarlierUpdates::of(before),
        settle: if goal == Goal::Started {
            Duration::ZERO
        } else {
            SETTLE
        },
        limit,
        quiet: false,
        rollback_ordered: false,
        on_interrupt: "The services go on starting in the background: see `shoal compose ps`."
            .to_owned(),
    };
    wait::run_until(session, &wait, goal).await
}
