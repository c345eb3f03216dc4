//! `shoal compose stop`, `kill`, `start` and `restart`.

use std::time::Duration;

use clap::Args;
use futures_util::future::try_join_all;
use shoal_api_types::{
    apps::{
        request::{AppRequest, Change},
        stopped,
    },
    objects::{Containers, Service, Task},
};
use shoal_client::{
    error::CliError,
    query::{Filters, Target},
};
use shoal_options::values::WriteArgs;
use tokio::time::{Instant, sleep};

use super::{
    Selection,
    cluster::{Cluster, Deployed},
    containers::Running,
    draft::Draft,
    reading::ProjectArgs,
    summary, travelling,
    waiting::{POLL_EVERY, START, WaitArgs, wait_for},
};
use crate::{
    StackPlan,
    app::App,
    plan as forecast,
    registry::RegistryArgs,
    revisions::Revisions,
    session::Session,
    stack::{Changes, Resolve},
    wait::Goal,
};

/// A container may take this much longer to stop than its grace period.
const STOP_MARGIN: Duration = Duration::from_secs(90);

#[derive(Args, Clone, Copy, Debug, Default)]
pub(super) struct GraceArgs {
    /// Kill containers that have not stopped after this time [default: their stop_grace_period]
    #[arg(short, long, value_name = "SECONDS")]
    timeout: Option<u32>,
}

/// How containers end.
#[derive(Clone, Copy)]
pub(super) enum Ending {
    /// Their nodes stop them, as their specs say.
    Usual,
    Within(u32),
    Killed,
}

impl GraceArgs {
    pub(super) fn ending(self) -> Ending {
        self.timeout.map_or(Ending::Usual, Ending::Within)
    }
}

#[derive(Args, Debug)]
pub(super) struct StopArgs {
    #[command(flatten)]
    grace: GraceArgs,
    #[command(flatten)]
    only: Selection,
}

#[derive(Args, Debug)]
pub(super) struct KillArgs {
    /// The signal
    #[arg(short, long, default_value = "SIGKILL")]
    signal: String,
    /// Include services that the files no longer contain (the default)
    #[arg(long)]
    remove_orphans: bool,
    #[command(flatten)]
    only: Selection,
}

#[derive(Args, Debug)]
pub(super) struct StartArgs {
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    only: Selection,
}

#[derive(Args, Debug)]
pub(super) struct RestartArgs {
    /// Don't restart the services that depend on the named ones with `restart: true`
    #[arg(long)]
    no_deps: bool,
    #[command(flatten)]
    stop: StopArgs,
}

/// The containers that the user wants to end with another grace period than their nodes would give them.
pub(super) struct Halt {
    waves: Vec<Vec<Target>>,
    seconds: u32,
}

impl Halt {
    pub(super) async fn of<'a>(
        session: &Session,
        services: impl IntoIterator<Item = Vec<&'a Deployed>>,
        ending: Ending,
    ) -> Result<Self, CliError> {
        let mut waves = Vec::new();
        let (action, seconds) = match ending {
            Ending::Usual => return Ok(Self { waves, seconds: 0 }),
            Ending::Within(seconds) => ("stop", seconds),
            Ending::Killed => ("kill", 0),
        };
        for wave in services {
            waves.push(
                Running::of(session, wave, None)
                    .await?
                    .iter()
                    .map(|one| one.target(action).with("t", seconds))
                    .collect(),
            );
        }
        Ok(Self { waves, seconds })
    }

    /// The order for their services must be given at about the same time: a node of an earlier version replaces such a
    /// container after a second.
    pub(super) async fn run(self, session: &Session) -> Result<(), CliError> {
        let client = session
            .client
            .patient(Duration::from_secs(self.seconds.into()) + STOP_MARGIN);
        let _step = session
            .out
            .step("Waiting until the containers have stopped");
        for wave in self.waves {
            // If a container has ended or is out of reach, the order does the rest.
            try_join_all(wave.into_iter().map(|target| client.try_post(target, None))).await?;
        }
        Ok(())
    }
}

/// The named services of a project, or else its active ones.
async fn selected(
    session: &Session,
    chosen: &ProjectArgs,
    project: &str,
    only: &Selection,
) -> Result<Vec<Deployed>, CliError> {
    let mut services = Deployed::named(session, project, &only.services).await?;
    let inactive = chosen.inactive(&only.services);
    services.retain(|one| !inactive.contains(&one.name));
    Ok(services)
}

pub(super) async fn stop_command(
    session: &mut Session,
    chosen: &ProjectArgs,
    project: &str,
    args: &StopArgs,
) -> Result<(), CliError> {
    App::ready(session, project).await?.check_idle()?;
    let services = selected(session, chosen, project, &args.only).await?;
    if !chosen.dry_run {
        return stop(session, &services, args.grace.ending()).await;
    }
    let changes = waves(&services)
        .into_iter()
        .flatten()
        .map(|one| forecast::planned_change(Some(one.id()), Some(&stopped_spec(&one.object))));
    forecast::show(session, changes.collect()).await
}

pub(super) async fn kill(
    session: &mut Session,
    chosen: &ProjectArgs,
    project: &str,
    args: &KillArgs,
) -> Result<(), CliError> {
    let services = selected(session, chosen, project, &args.only).await?;
    if matches!(
        args.signal.to_uppercase().trim_start_matches("SIG"),
        "KILL" | "9"
    ) {
        return stop(session, &services, Ending::Killed).await;
    }
    let all = Running::of(session, &services, None).await?;
    try_join_all(all.iter().map(|one| {
        session
            .client
            .post(one.target("kill").with("signal", &args.signal), None)
    }))
    .await
    .map(drop)
}

fn stopped_spec(service: &Service) -> serde_json::Value {
    let mut spec = service.spec.json().clone();
    stopped::set(&mut spec, true);
    spec
}

/// The services in the order in which they stop: each wave before the services on which it depends.
pub(super) fn waves(services: &[Deployed]) -> Vec<Vec<&Deployed>> {
    let (mut open, mut waves) = (
        Vec::from_iter(
            services
                .iter()
                .filter(|one| one.spec.served_volume().is_none()),
        ),
        Vec::new(),
    );
    while !open.is_empty() {
        let needed = Vec::from_iter(
            open.iter()
                .flat_map(|one| one.spec.dependencies())
                .map(|one| one.name),
        );
        let wave = Vec::from_iter(open.extract_if(.., |one| !needed.contains(&one.name.as_str())));
        waves.push(if wave.is_empty() {
            std::mem::take(&mut open)
        } else {
            wave
        });
    }
    waves
}

/// Waits until no machine that is up has a running container of these services.
pub(super) async fn until_stopped(
    session: &mut Session,
    services: &[&Deployed],
) -> Result<(), CliError> {
    session.out.flush()?;
    for service in services {
        let filters = Filters::default().and(
            "label",
            &format!("com.docker.swarm.service.id={}", service.id()),
        );
        let _step = session
            .out
            .step(&format!("Waiting until {} has stopped", service.name));
        let (target, began) = (
            Target::new("/shoal/v1/containers").filtered(&filters),
            Instant::now(),
        );
        while !session
            .client
            .get::<Containers>(&target)
            .await?
            .containers
            .is_empty()
        {
            if began.elapsed()
                > service
                    .spec
                    .container()
                    .stop_grace()
                    .saturating_add(STOP_MARGIN)
            {
                return Err(CliError::failed(format!(
                    "a container of service {} still runs: see shoal ps",
                    service.name
                )));
            }
            sleep(POLL_EVERY).await;
        }
    }
    Ok(())
}

pub(super) async fn stop(
    session: &mut Session,
    services: &[Deployed],
    ending: Ending,
) -> Result<(), CliError> {
    let Some(project) = services.first().and_then(|one| one.spec.stack()) else {
        return Ok(());
    };
    let (app, order) = (
        App::ready(session, project).await?,
        waves(services).concat(),
    );
    app.check_idle()?;
    Halt::of(session, waves(services), ending)
        .await?
        .run(session)
        .await?;
    let mut request = AppRequest {
        changes: Vec::new(),
        options: Default::default(),
    };
    request.options.no_snapshot = true;
    for service in order.iter().filter(|one| !stopped::is_stopped(&one.spec)) {
        // An update may have ended meanwhile, which changes the version.
        let now: Service = session
            .client
            .get(
                Target::new("/services")
                    .segment(service.id())
                    .with("as-written", true),
            )
            .await?;
        request
            .changes
            .push(Change::put(Some(&now), stopped_spec(&now), None));
    }
    app.order(session, request, WriteArgs::default()).await?;
    until_stopped(session, &order).await?;
    until_scaled_down(session, project).await
}

/// Waits until this agent has heard of the end of the tasks that a project no longer has, so that the next command does not list them.
pub(super) async fn until_scaled_down(session: &Session, project: &str) -> Result<(), CliError> {
    let began = Instant::now();
    for service in Deployed::named(session, project, &[]).await? {
        let (spec, limit) = (
            &service.spec,
            service
                .spec
                .container()
                .stop_grace()
                .saturating_add(STOP_MARGIN),
        );
        let is_surplus = |task: &Task| {
            stopped::is_stopped(spec)
                || (spec.mode.replicated.is_some() && task.slot > Some(spec.mode.slots()))
        };
        let _step = session
            .out
            .step(&format!("Waiting until {} has stopped", service.name));
        while began.elapsed() < limit {
            let mut tasks = service.running(&session.client, None).await?;
            tasks.retain(is_surplus);
            if tasks.is_empty() {
                break;
            }
            let cluster = Cluster::fetch(&session.client).await?;
            if !tasks.iter().any(|task| {
                cluster
                    .node(&task.node_id)
                    .is_some_and(|node| node.status.state == "ready")
            }) {
                break;
            }
            sleep(POLL_EVERY).await;
        }
    }
    Ok(())
}

/// Whether a service needs tasks that can be told from its last ones: it is stopped, they have ended, or a machine has refused them.
pub(super) async fn needs_new_tasks(
    session: &Session,
    service: &Deployed,
) -> Result<bool, CliError> {
    let tasks = service.tasks(&session.client).await?;
    let is_idle = |task: &Task| super::cluster::has_ended(task) || task.status.state == "pending";
    Ok(!service.spec.mode.is_job()
        && (stopped::is_stopped(&service.spec) || (!tasks.is_empty() && tasks.iter().all(is_idle))))
}

pub(super) async fn start(
    session: &mut Session,
    project: &ProjectArgs,
    args: StartArgs,
) -> Result<(), CliError> {
    renew(
        session,
        project,
        &args.only.services,
        None,
        args.wait.goal(),
    )
    .await
}

pub(super) async fn restart(
    session: &mut Session,
    project: &ProjectArgs,
    args: RestartArgs,
) -> Result<(), CliError> {
    renew(
        session,
        project,
        &args.stop.only.services,
        Some(&args),
        START,
    )
    .await
}

/// Starts services with the specs that they have, and the present contents of the files that travel with them. With
/// `restart`, running tasks are replaced, too.
async fn renew(
    session: &mut Session,
    args: &ProjectArgs,
    names: &[String],
    restart: Option<&RestartArgs>,
    (goal, limit): (Goal, Duration),
) -> Result<(), CliError> {
    let (name, project) = args.read_if_needed(session, names).await?;
    let app = App::ready(session, &name).await?;
    app.check_idle()?;
    if Deployed::named(session, &name, names).await?.is_empty() {
        return Err(CliError::failed(format!(
            "project {name} has no services in the cluster: use shoal compose up -d"
        )));
    }
    let inactive = args.inactive(names);
    let is_chosen = |service: &String| {
        (names.is_empty() && !inactive.contains(service))
            || names.contains(service)
            || project.as_ref().is_some_and(|project| match restart {
                Some(restart) => {
                    !restart.no_deps
                        && project.loaded.origins.get(service).is_some_and(|one| {
                            names.iter().any(|name| one.restarts_with.contains(name))
                        })
                }
                None => project.selected(names, true).contains(service.as_str()),
            })
    };
    let (revisions, mut folder) = (
        Revisions::of(session, &name).await?,
        project.as_ref().filter(|one| !one.is_stored()),
    );
    if folder
        .take_if(|one| revisions.is_shared() && !revisions.is_known_to(one.folder()))
        .is_some()
    {
        session.out.note("warning: this folder is outdated, so its files are not used. To get the newer ones: shoal compose checkout")?;
    }
    let (mut plan, mut chosen) = (StackPlan::default(), Vec::new());
    for service in Deployed::named(session, &name, &[])
        .await?
        .into_iter()
        .filter(|one| is_chosen(&one.name))
    {
        if restart.is_some()
            || stopped::is_stopped(&service.spec)
            || needs_new_tasks(session, &service).await?
        {
            let mut draft = Draft::new((service.name.clone(), service.object.spec.json().clone()));
            stopped::restart(&mut draft.json, &service.spec);
            stopped::set(&mut draft.json, false);
            folder.iter().try_for_each(|project| {
                travelling::refresh(project, &mut draft, &mut plan.files)
            })?;
            plan.services.push(draft.finish());
            chosen.push(service);
        }
    }
    // A task waits only for those dependents whose restart is already known.
    let order = waves(&chosen).concat();
    plan.services
        .sort_by_key(|(name, _)| order.iter().position(|one| one.name == *name));
    let existing = Deployed::objects(&chosen);
    let changes = Changes::of(
        session,
        &name,
        &plan,
        &existing,
        false,
        (RegistryArgs::default(), Resolve::Never),
    )
    .await?;
    if args.dry_run {
        return forecast::show(session, changes.planned()).await;
    }
    let ending = restart.map_or(Ending::Usual, |restart| restart.stop.grace.ending());
    Halt::of(session, waves(&chosen), ending)
        .await?
        .run(session)
        .await?;
    let ids = changes
        .make(session, &app, true, WriteArgs::default())
        .await?;
    if let Some(project) = folder
        && Cluster::fetch(&session.client).await?.is_local
    {
        travelling::watch(session, project).await?;
    }
    wait_for(session, ids, &existing, goal, limit).await?;
    summary::warn(session, &name).await
}
