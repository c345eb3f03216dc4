//! Starts one container for each service of a drill, in the order of their dependencies, and judges them.

use std::{collections::BTreeSet, time::Duration};

use shoal_runtime::{
    Assignment,
    docker::sandbox::{Progress, Sandbox, SandboxError},
};
use shoal_scheduler::{
    placement::runs_programs_for,
    spec::{Condition, RestartCondition, ServiceSpec},
};
use tokio::time::{Instant, sleep};

use super::{Halt, app::App};
use crate::machine::{Machine, inquiries::Inquiry};

const PACE: Duration = Duration::from_millis(500);
/// Without a health check, a service must keep running for so long after all have started.
const STEADY_FOR: Duration = Duration::from_secs(10);
const TIME_MAX: Duration = Duration::from_secs(900);
/// A service with a restart policy may fail until its database is ready. It is started again after a pause, up to so many times
/// after the last other service has become ready.
const RESTARTS_MAX: u32 = 3;
const RESTART_PAUSE: Duration = Duration::from_secs(3);

pub(super) struct Service {
    launch: Assignment,
    image: String,
    may_end: bool,
    /// `None`: it was not started yet.
    progress: Option<Progress>,
    restarts: u32,
    lacking: BTreeSet<String>,
}

fn failed(spec: &ServiceSpec, what: String) -> Halt {
    Halt::Service {
        service: spec.name.clone(),
        what,
    }
}

fn unable(spec: &ServiceSpec, error: SandboxError) -> Halt {
    match error {
        SandboxError::NoEngine => error.into(),
        SandboxError::Refused(why) => failed(spec, format!("can't start: {why}")),
    }
}

/// Gets the images, secrets and configs.
pub(super) async fn prepare(
    machine: &Machine,
    app: &App,
    sandbox: &Sandbox,
) -> Result<Vec<Service>, Halt> {
    let own = app
        .view
        .nodes
        .get(&machine.me())
        .map_or("", |node| &node.facts.architecture);
    let mut all = Vec::new();
    for (service, task) in Vec::from_iter(app.tasks()) {
        let (spec, platforms) = (
            &service.spec,
            &service.spec.task_template.placement.platforms,
        );
        if !platforms.is_empty()
            && !platforms
                .iter()
                .any(|one| one.architecture.is_empty() || runs_programs_for(own, &one.architecture))
        {
            return Err(failed(
                spec,
                format!("has no image for this machine's architecture, {own}"),
            ));
        }
        let launch = machine
            .inquire(|reply| Inquiry::Assignment(service.id, task, reply))
            .await;
        let launch = launch.ok_or_else(|| Halt::Refused(format!("{} was removed", spec.name)))?;
        let image = sandbox
            .image(&launch)
            .await
            .map_err(|error| unable(spec, error))?;
        all.push(Service {
            launch,
            image,
            may_end: app.may_end(service),
            progress: None,
            restarts: 0,
            lacking: BTreeSet::new(),
        });
    }
    Ok(all)
}

/// Returns the time until all were ready.
pub(super) async fn start(sandbox: &Sandbox, all: &mut [Service]) -> Result<Duration, Halt> {
    let (began, mut ready_at) = (Instant::now(), None);
    loop {
        for at in 0..all.len() {
            let others_start = (0..all.len()).any(|other| {
                other != at
                    && all[other].progress == Some(Progress::Starting)
                    && all[other].restarts == 0
            });
            if all[at].progress.is_some() {
                all[at].watch(sandbox, others_start).await?;
            } else if all[at].may_start(all) {
                all[at].start(sandbox).await?;
            }
        }
        match all
            .iter()
            .filter(|one| !one.is_ready())
            .min_by_key(|one| one.progress.is_none())
        {
            Some(late) if began.elapsed() > TIME_MAX => {
                return Err(failed(
                    &late.launch.spec,
                    format!("is not ready after {} minutes", TIME_MAX.as_secs() / 60),
                ));
            }
            Some(_) => ready_at = None,
            None => {
                let since = *ready_at.get_or_insert_with(Instant::now);
                if since.elapsed() >= STEADY_FOR
                    || all
                        .iter()
                        .all(|one| one.progress != Some(Progress::Running))
                {
                    return Ok(since - began);
                }
            }
        }
        sleep(PACE).await;
    }
}

impl Service {
    fn is_ready(&self) -> bool {
        match self.may_end {
            true => self.progress == Some(Progress::Exited(0)),
            false => matches!(self.progress, Some(Progress::Running | Progress::Healthy)),
        }
    }

    fn may_start(&self, all: &[Self]) -> bool {
        let (spec, named) = (&self.launch.spec, |name: &str| {
            all.iter().find(|one| one.launch.spec.name == name)
        });
        let are_joined_up = spec
            .joined_services()
            .values()
            .filter_map(|name| named(name))
            .all(|one| one.progress.is_some());
        are_joined_up
            && spec.dependencies().iter().all(|wanted| {
                wanted.find(spec, named).is_none_or(|other| {
                    other.is_ready()
                        || (wanted.condition == Condition::Started && other.progress.is_some())
                })
            })
    }

    async fn start(&mut self, sandbox: &Sandbox) -> Result<(), Halt> {
        let spec = &self.launch.spec;
        if self.progress.replace(Progress::Starting).is_none() {
            self.lacking = sandbox
                .create(&self.launch, self.image.clone())
                .await
                .map_err(|error| unable(spec, error))?;
        }
        sandbox
            .start(spec)
            .await
            .map_err(|error| unable(spec, error))
    }

    async fn watch(&mut self, sandbox: &Sandbox, others_start: bool) -> Result<(), Halt> {
        let spec = &self.launch.spec;
        let restarts = spec.restart_policy().condition != RestartCondition::None;
        match *self.progress.insert(sandbox.progress(spec).await?) {
            Progress::Exited(0) if self.may_end => Ok(()),
            Progress::Exited(_) | Progress::Unhealthy if others_start => Ok(()),
            Progress::Exited(_) if restarts && self.restarts < RESTARTS_MAX => {
                self.restarts += 1;
                sleep(RESTART_PAUSE).await;
                self.start(sandbox).await
            }
            Progress::Exited(code) => Err(failed(spec, format!("has ended with exit code {code}"))),
            Progress::Unhealthy => Err(failed(spec, "fails its health check".to_owned())),
            _ => Ok(()),
        }
    }

    /// What the drill does not prove about it.
    pub(super) fn notes(&self) -> Vec<String> {
        let (name, lacking) = (
            &self.launch.spec.name,
            Vec::from_iter(self.lacking.iter().map(String::as_str)).join(", "),
        );
        let unchecked = self.progress == Some(Progress::Running);
        let notes = [
            (!lacking.is_empty()).then(|| format!("{name} ran without {lacking}")),
            unchecked
                .then(|| format!("{name} has no health check, so it only had to keep running")),
        ];
        notes.into_iter().flatten().collect()
    }
}
