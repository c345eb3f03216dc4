//! `shoal compose up`, `create` and `scale`.

use std::collections::BTreeSet;

use clap::Args;
use shoal_client::{client::AgentClient, error::CliError};

use super::{
    Selection,
    cluster::{Deployed, exit_status, has_ended},
    deploying::{DeployArgs, Deployment},
    docker,
    logs::{self, LogsArgs},
    planning,
    project::Project,
    reading::ProjectArgs,
    stopping, summary,
    takeover::Takeover,
    waiting::{START, WaitArgs},
};
use crate::session::Session;

/// The status of a program that SIGTERM has ended.
const TERMINATED: i64 = 143;

#[derive(Args, Debug)]
pub(super) struct UpArgs {
    /// Return when the containers have started. Otherwise, show their logs, and stop them at ^C
    #[arg(short, long)]
    detach: bool,
    #[command(flatten)]
    wait: WaitArgs,
    /// Don't start the services on which the named ones depend
    #[arg(long)]
    no_deps: bool,
    /// Only create the services
    #[arg(long)]
    no_start: bool,
    #[command(flatten)]
    deploy: DeployArgs,
    #[command(flatten)]
    attach: AttachArgs,
    /// Show the time of each line of the logs
    #[arg(long)]
    timestamps: bool,
    /// Show the logs without the names of services
    #[arg(long)]
    no_log_prefix: bool,
    /// Don't use colours (the default)
    #[arg(long)]
    no_color: bool,
    #[command(flatten)]
    only: Selection,
}

#[derive(Args, Debug)]
#[group(conflicts_with_all = ["wait", "detach"])]
struct AttachArgs {
    /// Stop all services when a container ends
    #[arg(long)]
    abort_on_container_exit: bool,
    /// Stop all services when a container fails
    #[arg(long, conflicts_with = "abort_on_container_exit")]
    abort_on_container_failure: bool,
    /// Stop all services when a container ends, and exit with the status of this service
    #[arg(long, value_name = "SERVICE")]
    exit_code_from: Option<String>,
    /// Only show the log of this service; may be repeated
    #[arg(long, value_name = "SERVICE")]
    attach: Vec<String>,
    /// Don't show the log of this service; may be repeated
    #[arg(long, value_name = "SERVICE")]
    no_attach: Vec<String>,
    /// Also show the logs of the services on which the named ones depend (the default)
    #[arg(long, conflicts_with = "attach")]
    attach_dependencies: bool,
}

#[derive(Args, Debug)]
pub(super) struct CreateArgs {
    #[command(flatten)]
    deploy: DeployArgs,
    #[command(flatten)]
    only: Selection,
}

#[derive(Args, Debug)]
pub(super) struct ScaleArgs {
    /// Don't start the services on which the named ones depend
    #[arg(long)]
    no_deps: bool,
    /// Don't ask before undoing newer files
    #[arg(short, long)]
    yes: bool,
    /// A service and its number of replicas
    #[arg(required = true, value_name = "SERVICE=COUNT", value_parser = planning::replicas)]
    replicas: Vec<(String, u64)>,
}

pub(super) async fn run(
    session: &mut Session,
    project: &ProjectArgs,
    mut args: UpArgs,
) -> Result<(), CliError> {
    args.deploy.plan |= project.dry_run;
    let named = &args.only.services;
    let (project, wanted) = &load_with_taken_over(session, project, named).await?;
    let selected = project.selected(wanted, !args.no_deps);
    if let Some(name) = args
        .attach
        .exit_code_from
        .iter()
        .chain(&args.attach.attach)
        .find(|name| !selected.contains(name.as_str()))
    {
        return Err(CliError::failed(format!(
            "no such service among those that would start: {name}"
        )));
    }
    let deployment = Deployment {
        project,
        args: &args.deploy,
        named,
        selected,
        goal: (!args.no_start).then(|| args.wait.goal()),
    };
    let Some(done) = deployment.run(session).await?.filter(|_| !args.no_start) else {
        return summary::warn(session, project.name()).await;
    };
    summary::print(session, project.name(), &done.lacking_shares).await?;
    if args.detach || args.wait.wait {
        return Ok(());
    }
    attend(session, &deployment, &args, done.began).await
}

/// Reads the project, and returns the names of the services to start. A takeover stops all containers of Docker Compose, so these
/// include its services that the user has not named, or whose profiles are not active.
async fn load_with_taken_over(
    session: &mut Session,
    args: &ProjectArgs,
    named: &[String],
) -> Result<(Project, Vec<String>), CliError> {
    let project = args.load(session, named).await?;
    if project.is_stored() || (named.is_empty() && project.loaded.inactive.is_empty()) {
        return Ok((project, named.to_vec()));
    }
    let takeover = Takeover::find(session, project.name()).await;
    let mut wanted = project.selected(named, false);
    let count = wanted.len();
    wanted.extend(takeover.running_services().filter(|name| project.has(name)));
    if wanted.len() == count {
        return Ok((project, named.to_vec()));
    }
    let wanted = Vec::from_iter(wanted.into_iter().map(str::to_owned));
    Ok((args.read(session, &wanted).await?, wanted))
}

pub(super) async fn create(
    session: &mut Session,
    project: &ProjectArgs,
    mut args: CreateArgs,
) -> Result<(), CliError> {
    args.deploy.plan |= project.dry_run;
    let named = &args.only.services;
    let project = &project.load(session, named).await?;
    Deployment {
        project,
        args: &args.deploy,
        named,
        selected: project.selected(named, true),
        goal: None,
    }
    .run(session)
    .await?;
    summary::warn(session, project.name()).await
}

pub(super) async fn scale(
    session: &mut Session,
    project: &ProjectArgs,
    args: ScaleArgs,
) -> Result<(), CliError> {
    let (named, mut deploy) = (
        &Vec::from_iter(args.replicas.iter().map(|(name, _)| name.clone())),
        DeployArgs::implied(args.yes),
    );
    (deploy.plan, deploy.recreate.scale) = (project.dry_run, args.replicas);
    let project = &project.load(session, named).await?;
    Deployment {
        project,
        args: &deploy,
        named,
        selected: project.selected(named, !args.no_deps),
        goal: Some(START),
    }
    .run(session)
    .await?;
    summary::warn(session, project.name()).await
}

/// Shows the logs until all tasks have ended. At ^C, or when the options say so, stops the services.
async fn attend(
    session: &mut Session,
    deployment: &Deployment<'_>,
    args: &UpArgs,
    since: jiff::Timestamp,
) -> Result<(), CliError> {
    let (project, attach) = (deployment.project, &args.attach);
    let names = Vec::from_iter(deployment.selected.iter().map(|name| (*name).to_owned()));
    let services = Deployed::named(session, project.name(), &names).await?;
    let shown = Vec::from_iter(services.iter().filter(|Deployed { name, .. }| {
        !attach.no_attach.contains(name)
            && (attach.attach.contains(name)
                || (attach.attach.is_empty() && project.loaded.origins[name].is_attached))
    }));
    let (client, options) = (
        AgentClient::new(session.client.address().clone()),
        LogsArgs::following(since, args.timestamps, args.no_log_prefix),
    );
    let ended = logs::until(
        session,
        &shown,
        &options,
        attach.end(&client, &services, &shown),
    )
    .await;
    if matches!(ended, Err(CliError::Interrupted(_)) | Ok(Some(_))) {
        stopping::stop(session, &services, args.deploy.grace.ending()).await?;
    }
    docker::exit_with(ended?.unwrap_or(0))
}

impl AttachArgs {
    /// Waits until the shown services have ended. Returns earlier, with an exit status, if all should stop.
    async fn end(
        &self,
        client: &AgentClient,
        services: &[Deployed],
        shown: &[&Deployed],
    ) -> Result<Option<i64>, CliError> {
        let at_any_end = !self.abort_on_container_failure
            && (self.abort_on_container_exit || self.exit_code_from.is_some());
        let mut has_ended_before = false;
        loop {
            let (mut statuses, mut live) = (Vec::new(), BTreeSet::new());
            for service in services {
                let tasks = service.tasks(client).await?;
                statuses.extend(
                    tasks
                        .iter()
                        .filter_map(|task| Some((&service.name, exit_status(task)?))),
                );
                live.extend(
                    (tasks.is_empty() || !tasks.iter().all(has_ended)).then_some(&service.name),
                );
            }
            if let Some((_, first)) = statuses
                .iter()
                .find(|(_, status)| at_any_end || (self.abort_on_container_failure && *status != 0))
            {
                let of = |wanted: &String| {
                    statuses
                        .iter()
                        .find(|(name, _)| *name == wanted)
                        .map_or(TERMINATED, |(_, status)| *status)
                };
                return Ok(Some(self.exit_code_from.as_ref().map_or(*first, of)));
            }
            // A task that has just ended may get a successor.
            let has_ended = shown.iter().all(|one| !live.contains(&one.name));
            if has_ended & std::mem::replace(&mut has_ended_before, has_ended) {
                return Ok(None);
            }
            tokio::time::sleep(logs::LAST_LINES).await;
        }
    }
}
