//! Drills: the machine that would take an app over starts it from a throwaway copy, while the app goes on.
//!
//! The copy's folder is made first and removed last. While it exists without a drill, something is left to clear away.

mod app;
mod data;
pub(crate) mod scheduled;
mod starting;

use std::{
    fs,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use shoal_api_types::jobs::{DataJob, DrillReport};
use shoal_host::wall_time;
use shoal_runtime::docker::sandbox::SandboxError;
use shoal_scheduler::{
    recovery::{Drill, DrillSource, Finding},
    view::harmless,
    volume::CopyFailure,
};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use self::app::App;
use crate::{
    files,
    machine::{Machine, inquiries::Inquiry},
    standbys::Standbys,
    wire::{self, Request},
};

/// How long a drill waits for the one before, which may be an automatic one of another app.
const TURN_WAIT_MAX: Duration = Duration::from_secs(15 * 60);
/// The engine may still carry out the last request of a drill that was interrupted.
const LAST_REQUEST: Duration = Duration::from_secs(2);

const TIME_MAX: Duration = Duration::from_secs(12 * 3_600);

/// The drills on this machine.
pub(crate) struct Drills {
    pub(crate) machine: Arc<Machine>,
    pub(crate) standbys: Arc<Standbys>,
    /// Held during a drill.
    turn: tokio::sync::Mutex<()>,
}

impl Drills {
    pub(crate) fn new(standbys: &Arc<Standbys>) -> Self {
        Self {
            machine: standbys.machine.clone(),
            standbys: standbys.clone(),
            turn: Default::default(),
        }
    }

    pub(crate) fn is_under_way(&self) -> bool {
        self.turn.try_lock().is_err()
    }
}

/// Why a drill has not passed.
#[derive(Debug, thiserror::Error)]
enum Halt {
    /// This says nothing about the app, and is not recorded.
    #[error("{0}")]
    Refused(String),
    #[error("{0}")]
    Data(String),
    #[error("{service} {what}")]
    Service { service: String, what: String },
}

impl From<Halt> for CopyFailure {
    fn from(halt: Halt) -> Self {
        Self::lasting(halt.to_string())
    }
}

impl From<CopyFailure> for Halt {
    fn from(failure: CopyFailure) -> Self {
        match failure.is_interruption {
            true => Self::Refused(failure.reason),
            false => Self::Data(failure.reason),
        }
    }
}

impl From<SandboxError> for Halt {
    fn from(error: SandboxError) -> Self {
        Self::Refused(error.to_string())
    }
}

/// Does a [`DataJob::Drill`]. If the future is dropped, the drill ends, and is cleared away all the same.
pub(crate) async fn run(
    drills: &Arc<Drills>,
    name: String,
    source: DrillSource,
    is_here: bool,
) -> Result<DrillReport, CopyFailure> {
    let app = App::find(&drills.machine, &name, source).await?;
    if !is_here && app.standby != drills.machine.me() {
        return wire::ask(
            &drills.machine,
            app.standby,
            &Request::DataJob(DataJob::Drill {
                app: name,
                source,
                is_here: true,
            }),
        )
        .await;
    }
    let (own, stop) = (drills.clone(), drills.machine.stop.child_token());
    let _ends = stop.clone().drop_guard();
    let drill = drills
        .machine
        .threads
        .spawn(async move { run_here(&own, &app, &stop).await });
    Ok(drill
        .await
        .map_err(|error| Halt::Refused(error.to_string()))??)
}

async fn run_here(
    drills: &Drills,
    app: &App,
    stop: &CancellationToken,
) -> Result<DrillReport, Halt> {
    let interrupted = || Halt::Refused("the drill was interrupted".to_owned());
    let turn = stop.run_until_cancelled(timeout(TURN_WAIT_MAX, drills.turn.lock()));
    let turn = turn.await.ok_or_else(interrupted)?;
    let _alone = turn.map_err(|_| {
        Halt::Refused(format!(
            "another drill is under way on {}",
            drills.machine.own_name()
        ))
    })?;
    app.check_room(&drills.machine)?;
    let folder = folder(&drills.machine).await?;
    clear(&drills.machine, &folder).await?;
    let mut report = DrillReport::default();
    let result = tokio::select! {
        result = attempt(&drills.standbys, app, &folder, &mut report) => result,
        () = sleep(TIME_MAX) => Err(Halt::Data("its images and data have not arrived within 12 hours".to_owned())),
        () = stop.cancelled() => Err(interrupted()),
        () = app.until_machine_fails(&drills.machine) => Err(Halt::Refused("the drill has ended, because a machine has failed".to_owned())),
    };
    if matches!(result, Err(Halt::Refused(_))) {
        sleep(LAST_REQUEST).await;
    }
    if let Err(error) = clear(&drills.machine, &folder).await {
        tracing::warn!(%error, "can't clear a drill away: trying again later");
    }
    for (_, task) in app.tasks() {
        drills
            .machine
            .inquire::<()>(|_| Inquiry::Release(task))
            .await;
    }
    if let Err(refusal @ Halt::Refused(_)) = result {
        return Err(refusal);
    }
    report.drill = record(&drills.machine, app, result).await;
    report.notes.extend(app.doubt(&drills.machine));
    Ok(report)
}

/// Returns how long the app has needed to start.
async fn attempt(
    standbys: &Standbys,
    app: &App,
    folder: &Path,
    report: &mut DrillReport,
) -> Result<Duration, Halt> {
    let created = fs::DirBuilder::new().mode(0o700).create(folder);
    created
        .map_err(|error| Halt::Refused(format!("can't create {}: {error}", folder.display())))?;
    // A copy also brings the rights of its top folder.
    let copies = folder.join("volumes");
    let sandbox = standbys.machine.engine.sandbox(copies.clone())?;
    let mut services = starting::prepare(&standbys.machine, app, &sandbox).await?;
    data::fill(standbys, app, &copies).await?;
    sandbox.create_network().await?;
    let result = starting::start(&sandbox, &mut services).await;
    report.notes = services.iter().flat_map(starting::Service::notes).collect();
    if let Err(Halt::Service { service, .. }) = &result {
        report.last_lines = sandbox.last_lines(service).await;
    }
    result
}

/// Tells all nodes the result.
async fn record(machine: &Machine, app: &App, result: Result<Duration, Halt>) -> Drill {
    let mut drill = last_drill(machine, &app.name, app.source).unwrap_or_default();
    (drill.app, drill.service, drill.source) = (app.name.clone(), app.services[0].id, app.source);
    (drill.node, drill.at) = (machine.own_name(), wall_time::now().as_secs());
    match result {
        Ok(start) => {
            (drill.failure, drill.passed_at, drill.start) =
                (None, Some(drill.at), start.as_secs() + 1)
        }
        Err(halt) => drill.failure = Some(harmless(&format!("{:.400}", halt.to_string()))),
    }
    tracing::info!(app = %app.name, source = %app.source, failure = drill.failure, "a drill has ended");
    machine
        .tell(Finding::Drilled(Box::new(drill.clone())))
        .await;
    drill
}

fn last_drill(machine: &Machine, app: &str, source: DrillSource) -> Option<Drill> {
    machine
        .overview
        .borrow()
        .drills
        .iter()
        .find(|one| one.app == app && one.source == source)
        .cloned()
}

/// It is on the disk for volumes, as the data would be after a failover.
async fn folder(machine: &Machine) -> Result<PathBuf, Halt> {
    Ok(machine
        .engine_folder()
        .await
        .ok_or(SandboxError::NoEngine)?
        .join("shoal-drill"))
}

async fn clear(machine: &Machine, folder: &Path) -> Result<(), Halt> {
    if !folder.exists() {
        return Ok(());
    }
    machine.engine.sandbox(folder.to_owned())?.clear().await?;
    let path = folder.to_owned();
    let removed = files::blocking(move || fs::remove_dir_all(path)).await;
    removed.map_err(|error| Halt::Refused(format!("can't remove {}: {error}", folder.display())))
}
