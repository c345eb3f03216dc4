//! Upgrades and reboots this machine when the [rule for rounds](shoal_scheduler::turn) says so.

pub(crate) mod local_time;
pub(crate) mod packages;
mod upgrading;

use std::{fs, path::Path, time::Duration};

use shoal_host::boot_time;
use shoal_scheduler::{
    maintenance::{Round, Step},
    turn::{Action, Machine as MachineState, Maintainer, Progress, Supply},
    view::{ClusterView, NodeStatus},
};
use tokio::{
    process::Command,
    time::{Instant, sleep},
};

pub use self::{local_time::week_time, packages::PackageError};
use self::{packages::Packages, upgrading::Upgrade};
use crate::machine::Machine;

const PACE: Duration = Duration::from_secs(3);
const FETCH_AGAIN_AFTER: Duration = Duration::from_secs(15);
/// A new agent has come up when it has run for so long, and has found its cluster.
const PROVEN_AFTER: Duration = Duration::from_secs(15);
/// A shutdown waits for the apps and for their last copies.
const SHUTDOWN_MAX: Duration = Duration::from_secs(1_800);
/// Debian's packages create this file.
const REBOOT_REQUIRED: &str = "/run/reboot-required";

/// Why a step can't begin.
#[derive(Debug, thiserror::Error)]
enum StepError {
    #[error("its agent does not run as systemd's shoal.service")]
    NoService,
    #[error("systemctl says: {0}")]
    Systemd(String),
    #[error("it can't prepare its turn: {0}")]
    Io(#[from] std::io::Error),
}

struct Driver<'a> {
    machine: &'a Machine,
    started_at: Instant,
    /// Why the last fetch has failed, and when.
    unfetched: Option<(String, Instant)>,
    /// The step that this run has begun: when, or why not.
    begun: Option<(Step, Result<Instant, String>)>,
}

pub(crate) async fn run(machine: &Machine) {
    let (mut maintainer, mut kept) = (Maintainer::default(), None);
    let mut driver = Driver {
        machine,
        started_at: Instant::now(),
        unfetched: None,
        begun: None,
    };
    loop {
        sleep(PACE).await;
        let (view, data) = (
            machine.view.borrow().clone(),
            machine.overview.borrow().clone(),
        );
        let report = data.maintenance.reports.get(&view.this_node);
        let step = report.and_then(|own| own.step.as_ref());
        let wanted = (Maintainer::kept_packages(&view, &data), step.cloned());
        if view.nodes.contains_key(&view.this_node) && kept.as_ref() != Some(&wanted) {
            Packages::of(machine).keep_only(&wanted.0);
            Upgrade::remove_ended(&machine.data_dir, step.map(|one| one.round));
            kept = Some(wanted);
        }
        if view.spec.labels.is_empty() && report.is_none() {
            continue;
        }
        for action in maintainer.poll(&view, &data, &driver.machine(&view, step)) {
            match action {
                Action::Record(finding) => machine.tell(finding).await,
                Action::Fetch(hash) => driver.fetch(&hash).await,
                Action::Begin(step) => {
                    let begun = begin(machine, &step)
                        .await
                        .map_err(|error| error.to_string());
                    driver.begun = Some((step, begun.map(|()| Instant::now())));
                }
                _ => {}
            }
        }
    }
}

impl Driver<'_> {
    fn machine(&mut self, view: &ClusterView, step: Option<&Step>) -> MachineState {
        let mut machine = MachineState::default();
        (machine.now, machine.time) = (boot_time::now(), week_time());
        machine.boot = shoal_runtime::boot_id().unwrap_or_default();
        machine.wants_reboot = Path::new(REBOOT_REQUIRED).exists();
        let round = Round::of(&view.spec).unwrap_or_default();
        let own = view
            .nodes
            .get(&view.this_node)
            .and_then(|me| round.package_for(me));
        machine.supply = match &self.unfetched {
            _ if own.is_some_and(|hash| Packages::of(self.machine).has(hash)) => Supply::Ready,
            Some((why, _)) => Supply::Failing(why.clone()),
            None => Supply::Missing,
        };
        self.begun.take_if(|(begun, _)| Some(&*begun) != step);
        if let Some(step) = step {
            machine.progress = self.progress(view, step, &machine.boot);
        }
        machine
    }

    fn progress(&self, view: &ClusterView, step: &Step, boot: &str) -> Progress {
        match (&step.package, self.begun.as_ref().map(|(_, result)| result)) {
            (_, Some(Err(why))) => Progress::Failed(why.clone()),
            (Some(_), _) => {
                let upgrade = Upgrade::of(&self.machine.data_dir, step.round);
                let mut others = view
                    .nodes
                    .values()
                    .filter(|node| node.id != view.this_node && !node.has_left);
                let has_company = others.clone().next().is_none()
                    || others.any(|node| node.status == NodeStatus::Ready);
                if has_company && self.started_at.elapsed() >= PROVEN_AFTER {
                    upgrade.confirm();
                }
                upgrade.progress()
            }
            (None, _) if step.boot != boot => Progress::Done,
            (None, Some(Ok(at))) if at.elapsed() < SHUTDOWN_MAX => Progress::Running,
            (None, Some(Ok(_))) => Progress::Failed("it does not reboot".to_owned()),
            (None, None) => Progress::Open,
        }
    }

    async fn fetch(&mut self, hash: &str) {
        let packages = Packages::of(self.machine);
        let is_due = self
            .unfetched
            .as_ref()
            .is_none_or(|(_, at)| at.elapsed() >= FETCH_AGAIN_AFTER);
        if is_due && !packages.has(hash) {
            let failure = packages.fetch(self.machine, hash).await.err();
            self.unfetched = failure.map(|error| (error.to_string(), Instant::now()));
        }
    }
}

async fn begin(machine: &Machine, step: &Step) -> Result<(), StepError> {
    // An agent in a terminal, as in the demo, is not in charge of its machine.
    let groups = fs::read_to_string("/proc/self/cgroup")?;
    if !groups.lines().any(|line| line.ends_with("/shoal.service")) {
        return Err(StepError::NoService);
    }
    tracing::info!(round = step.round, package = ?step.package, "it is this machine's turn to upgrade or reboot");
    match &step.package {
        Some(hash) => {
            let upgrade = Upgrade::of(&machine.data_dir, step.round);
            upgrade.prepare(&Packages::of(machine).path(hash))?;
            systemctl(&["enable", "--now", upgrading::UNIT]).await
        }
        None => systemctl(&["--no-block", "reboot"]).await,
    }
}

async fn systemctl(arguments: &[&str]) -> Result<(), StepError> {
    let output = Command::new("systemctl").args(arguments).output().await?;
    let said = String::from_utf8_lossy(&output.stderr);
    match output.status.success() {
        true => Ok(()),
        false => Err(StepError::Systemd(said.trim().to_owned())),
    }
}
