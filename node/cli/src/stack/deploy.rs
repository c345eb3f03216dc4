//! `shoal stack deploy` and `stack config`: deploy a stack, or print its Compose file.
//!
//! A deployment checks all its changes before it makes the first one. It does not update unchanged services, unless it
//! sends credentials. With `--wait`, the command then waits for the tasks, and succeeds only if all of them run.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use shoal_client::error::CliError;
use shoal_options::values::{WriteArgs, span};

use super::{LoadStack, StackPlan, changes::Changes, dialects, services::Resolve, stack_services};
use crate::{
    app::{App, UndoArgs},
    plan as forecast,
    question::confirm,
    registry::RegistryArgs,
    session::Session,
    wait,
    wait::{EarlierUpdates, Wait},
};

/// How long tasks must run to count as stable. This detects tasks that fail at once. Health checks detect later
/// failures.
const SETTLE: Duration = Duration::from_secs(1);

/// Options of `stack deploy`.
#[derive(Args, Debug)]
pub(crate) struct DeployArgs {
    /// Name of the stack
    stack: String,
    /// Compose file, or '-' for stdin; if repeated, later files override earlier ones
    #[arg(
        short = 'c',
        long = "compose-file",
        required = true,
        value_name = "FILE"
    )]
    compose_file: Vec<PathBuf>,
    /// Wait until all tasks run, and fail if some can't
    #[arg(long, conflicts_with = "detach")]
    wait: bool,
    /// Stop waiting after this time
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = span)]
    wait_timeout: Duration,
    /// Don't wait (the default); --detach=false is the same as --wait
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true",
          value_name = "true|false")]
    detach: Option<bool>,
    /// Remove services of the stack that the files no longer contain
    #[arg(long)]
    prune: bool,
    /// Only show which tasks would start, stop and move
    #[arg(long, conflicts_with_all = ["wait", "detach"])]
    plan: bool,
    /// Don't ask before changing a stack that `shoal compose up` has deployed
    #[arg(short, long)]
    yes: bool,
    /// Don't show progress
    #[arg(short, long)]
    quiet: bool,
    /// When to look up the version that the name of an image stands for
    #[arg(long, value_enum, default_value_t = Resolve::Always)]
    resolve_image: Resolve,
    #[command(flatten)]
    registry: RegistryArgs,
    #[command(flatten)]
    undo: UndoArgs,
    #[command(flatten)]
    write: WriteArgs,
}

/// Options of `stack config`.
#[derive(Args, Debug)]
pub(crate) struct ConfigArgs {
    /// Compose file, or '-' for stdin; if repeated, later files override earlier ones
    #[arg(
        short = 'c',
        long = "compose-file",
        required = true,
        value_name = "FILE"
    )]
    compose_file: Vec<PathBuf>,
    /// Name that the stack would have
    #[arg(default_value = "stack")]
    stack: String,
}

/// Runs `stack config`: prints the merged Compose file, as a deployment would use it.
pub(super) fn config(
    session: &mut Session,
    load: Option<LoadStack>,
    args: &ConfigArgs,
) -> Result<(), CliError> {
    let plan = read(session, load, &args.compose_file, &args.stack)?;
    session.out.data(plan.config)
}

/// Runs `stack deploy`.
pub(super) async fn run(
    session: &mut Session,
    load: Option<LoadStack>,
    args: DeployArgs,
) -> Result<(), CliError> {
    let stack = &args.stack;
    let plan = read(session, load, &args.compose_file, stack)?;
    let app = App::ready(session, stack).await?;
    app.check_idle()?;
    let existing = stack_services(session, stack).await?;
    let changes = Changes::of(
        session,
        stack,
        &plan,
        &existing,
        args.prune,
        (args.registry, args.resolve_image),
    );
    let changes = changes.await?;
    dialects::warn_of_new_services(session, &plan.services, &existing)?;
    let is_switch = dialects::show_switch(session, &plan.services, &existing)?;
    crate::mirror::check(session, &existing, &plan.services, false).await?;
    if args.plan {
        return forecast::show(session, changes.planned()).await;
    }
    forecast::check(session, changes.planned()).await?;
    confirm(
        session,
        "Deploy it with `stack deploy` from now on?",
        args.yes || !is_switch,
    )?;
    let ids = changes
        .make(session, &app, args.undo.no_snapshot, args.write)
        .await?;
    if !(args.wait || args.detach == Some(false)) || ids.is_empty() {
        return Ok(());
    }
    let wait = Wait {
        services: ids,
        earlier: EarlierUpdates::of(&existing),
        settle: SETTLE,
        limit: args.wait_timeout,
        quiet: args.quiet,
        rollback_ordered: false,
        on_interrupt: format!(
            "The deployment continues in the background.\nUse `shoal stack ps {stack}` to check \
             progress."
        ),
    };
    wait::run(session, &wait).await
}

fn read(
    session: &mut Session,
    load: Option<LoadStack>,
    files: &[PathBuf],
    stack: &str,
) -> Result<StackPlan, CliError> {
    let Some(load) = load else {
        return Err(CliError::failed(
            "this build of shoal can't read Compose files; use a build that contains the agent",
        ));
    };
    let plan = load(files, stack).map_err(CliError::Failed)?;
    for warning in &plan.warnings {
        session.out.note(warning)?;
    }
    if plan.services.is_empty() {
        return Err(CliError::failed("the Compose files contain no services"));
    }
    Ok(plan)
}
