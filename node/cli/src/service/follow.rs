//! Waits for a service after a change, unless the options say not to.

use std::time::Duration;

use clap::Args;
use shoal_api_types::objects::Service;
use shoal_client::error::CliError;
use shoal_options::values::span;

use crate::{
    session::Session,
    wait,
    wait::{EarlierUpdates, Wait},
};

/// How long tasks must run to count as stable. Docker's default monitor time.
const SETTLE: Duration = Duration::from_secs(5);

/// Options for waiting after a change.
#[derive(Args, Debug)]
pub(super) struct FollowArgs {
    /// Don't wait until the tasks run
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true",
          default_value_t = false, value_name = "true|false", action = clap::ArgAction::Set)]
    detach: bool,
    /// Don't show progress
    #[arg(short, long)]
    quiet: bool,
    /// Stop waiting after this time
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = span)]
    wait_timeout: Duration,
}

/// Waits until the services run, unless the options say not to. `services` are the objects from before the command; for
/// a new service, an object with its id.
pub(super) async fn run(
    session: &mut Session,
    args: &FollowArgs,
    services: &[Service],
    rollback_ordered: bool,
) -> Result<(), CliError> {
    if args.detach {
        return Ok(());
    }
    let ids = services.iter().map(|service| service.id.clone());
    let ids: Vec<String> = ids.collect();
    let on_interrupt = format!(
        "Operation continuing in background.\nUse `shoal service ps {}` to check progress.",
        ids.join(" ")
    );
    let wait = Wait {
        services: ids,
        earlier: EarlierUpdates::of(services),
        settle: SETTLE,
        limit: args.wait_timeout,
        quiet: args.quiet,
        rollback_ordered,
        on_interrupt,
    };
    wait::run(session, &wait).await
}
