//! `shoal compose stop`, `start` and `restart`. A stopped service has no replicas, and a label remembers their number.

use std::time::Duration;

use shoal_api_types::objects::{Containers, Service, Task};
use shoal_client::{
    error::CliError,
    query::{Filters, Target},
};
use shoal_options::values::WriteArgs;
use tokio::time::{Instant, sleep};

use super::{
    cluster::Deployed,
    draft::{CONSTRAINTS, Draft},
    project::ProjectArgs,
    travelling,
    waiting::wait_for,
};
use crate::{
    StackPlan,
    registry::RegistryArgs,
    session::Session,
    stack::{Changes, Resolve},
    wait::Goal,
};

const STOPPED_LABEL: &str = "com.docker.stack.stopped";
/// Stops a service that has no number of replicas.
const NOWHERE: &str = "node.id==stopped";
/// A container may take this much longer to stop than its grace period.
const STOP_MARGIN: Duration = Duration::from_secs(90);
const START_TIME_MAX: Duration = Duration::from_secs(600);
pub(super) const POLL_EVERY: Duration = Duration::from_millis(200);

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

pub(super) async fn stop(session: &mut Session, services: &[Deployed]) -> Result<(), CliError> {
    for wave in waves(services) {
        for service in wave
            .iter()
            .filter(|one| !one.spec.labels.contains_key(STOPPED_LABEL))
        {
            session
                .out
                .line(&format!("Stopping service {}", service.spec.name))?;
            // An update may have ended meanwhile, which changes the version.
            let now: Service = session
                .client
                .get(
                    Target::new("/services")
                        .segment(service.id())
                        .with("as-written", true),
                )
                .await?;
            let mut draft = Draft::new((service.name.clone(), now.spec.json().clone()));
            draft.json["Labels"][STOPPED_LABEL] = service.spec.mode.slots().to_string().into();
            match service.spec.mode.replicated {
                Some(_) => draft.json["Mode"]["Replicated"]["Replicas"] = 0.into(),
                None => draft.change(CONSTRAINTS, |all| all.push(NOWHERE.into())),
            }
            session
                .client
                .post(
                    Target::update("/services", &now, WriteArgs::default()),
                    Some(&draft.json),
                )
                .await?;
        }
        until_stopped(session, &wave).await?;
    }
    Ok(())
}

/// Whether a service would not run now unless its tasks are replaced: they have ended, or a machine has refused them.
pub(super) async fn needs_new_tasks(
    session: &Session,
    service: &Deployed,
) -> Result<bool, CliError> {
    let tasks = service.tasks(&session.client).await?;
    let is_idle = |task: &Task| super::cluster::has_ended(task) || task.status.state == "pending";
    Ok(!service.spec.mode.is_job() && !tasks.is_empty() && tasks.iter().all(is_idle))
}

/// Starts services with the specs that they have, and the present contents of the files that travel with them.
/// `restarts`: whether running tasks are replaced, too.
pub(super) async fn start(
    session: &mut Session,
    project: &ProjectArgs,
    names: Vec<String>,
    restarts: bool,
) -> Result<(), CliError> {
    let (name, project) = project.read_if_needed(&names)?;
    if Deployed::named(session, &name, &names).await?.is_empty() {
        return Err(CliError::failed(format!(
            "project {name} has no services in the cluster: use shoal compose up -d"
        )));
    }
    let is_chosen =
        |service: &String| {
            names.is_empty()
                || names.contains(service)
                || project.as_ref().is_some_and(|project| match restarts {
                    true => project.loaded.origins.get(service).is_some_and(|one| {
                        names.iter().any(|name| one.restarts_with.contains(name))
                    }),
                    false => project.selected(&names, true).contains(service.as_str()),
                })
        };
    let (mut plan, mut existing) = (StackPlan::default(), Vec::new());
    for service in Deployed::named(session, &name, &[]).await? {
        let stopped = service
            .spec
            .labels
            .get(STOPPED_LABEL)
            .and_then(|replicas| replicas.parse::<u64>().ok());
        if !is_chosen(&service.name)
            || !(restarts || stopped.is_some() || needs_new_tasks(session, &service).await?)
        {
            continue;
        }
        let mut draft = Draft::new((service.name, service.object.spec.json().clone()));
        draft.force_update(&service.spec);
        draft.json["Labels"]
            .as_object_mut()
            .map(|labels| labels.remove(STOPPED_LABEL));
        match (stopped, service.spec.mode.replicated) {
            (Some(replicas), Some(_)) => {
                draft.json["Mode"]["Replicated"]["Replicas"] = replicas.into()
            }
            (Some(_), None) => draft.change(CONSTRAINTS, |all| all.retain(|one| one != NOWHERE)),
            (None, _) => {}
        }
        project
            .iter()
            .try_for_each(|project| travelling::refresh(project, &mut draft, &mut plan.files))?;
        plan.services.push(draft.finish());
        existing.push(service.object);
    }
    let changes = Changes::of(
        session,
        &name,
        &plan,
        &existing,
        false,
        (RegistryArgs::default(), Resolve::Never),
    )
    .await?;
    let ids = changes.make(session, WriteArgs::default()).await?;
    wait_for(session, ids, &existing, Goal::Started, START_TIME_MAX).await
}
