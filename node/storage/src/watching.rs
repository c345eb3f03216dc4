//! Tells the peer what endangers the data on this machine: missing data, failed disks, and containers that are no tasks.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};

use shoal_runtime::docker::LocalVolume;
use shoal_scheduler::{
    recovery::{Finding, OtherWriter},
    task::{ServiceId, TaskState},
    view::ClusterView,
};
use tokio::{
    task::spawn_blocking,
    time::{sleep, timeout},
};

use crate::{
    disks::{self, Defect},
    examining::{Examiner, Usage, fault},
    locked,
    machine::Machine,
    stop_order::StopOrder,
};

const PACE: Duration = Duration::from_secs(5);
/// A disk that takes longer for a few reads counts as unreadable.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(120);

/// The watch over this machine's disks.
pub(crate) struct Watching {
    pub(crate) machine: Arc<Machine>,
    /// The volumes that a copy could not read, each with the file that has failed.
    bad_files: Mutex<BTreeMap<String, PathBuf>>,
}

impl Watching {
    pub(crate) fn new(machine: &Arc<Machine>) -> Self {
        Self {
            machine: machine.clone(),
            bad_files: Default::default(),
        }
    }
}

pub(crate) async fn run(watching: &Watching) {
    tokio::join!(watch_disks(watching), watch_writers(&watching.machine));
}

async fn watch_disks(watching: &Watching) {
    let (mut told, mut engine) = (Vec::new(), None);
    let (mut examiner, mut order, mut overview) = (
        Examiner::default(),
        StopOrder::default(),
        watching.machine.overview.subscribe(),
    );
    loop {
        // A user who has stopped an app may unmount its disk at once.
        let releasing = async {
            while overview.changed().await.is_ok() {
                let names = copied_here(&watching.machine);
                examiner.retain(|name| names.contains(name));
            }
        };
        let _ = timeout(PACE, releasing).await;
        if engine.is_none() {
            engine = watching.machine.engine_folder().await;
        }
        let mut faults = Vec::new();
        for (volume, path) in watched(&watching.machine, engine.clone()) {
            let name = volume.as_ref().map(|one| one.name.clone());
            let bad = name
                .as_ref()
                .and_then(|name| locked(&watching.bad_files).remove(name));
            let usage = name
                .as_ref()
                .map(|name| usage_of(&watching.machine, name))
                .unwrap_or_default();
            let hanging = fault(name.clone(), &path, Defect::Unreadable);
            let mut examining = spawn_blocking(move || {
                let bad = bad.and_then(|file| disks::bad_file(&file));
                let found = match volume {
                    Some(volume) if bad.is_some() => Some(fault(
                        Some(volume.name.clone()),
                        &volume.contents(),
                        Defect::Unreadable,
                    )),
                    Some(volume) => examiner.volume(&volume, usage),
                    None => examiner
                        .disk(&path)
                        .map(|defect| fault(None, &path, defect)),
                };
                (examiner, found, bad)
            });
            let examined = match timeout(ANSWER_TIME_MAX, &mut examining).await {
                Ok(examined) => examined,
                Err(_) => {
                    told.push(hanging);
                    watching
                        .machine
                        .tell(Finding::DiskFaults(told.clone()))
                        .await;
                    examining.await
                }
            };
            let (found, bad);
            (examiner, found, bad) = examined.unwrap_or_default();
            locked(&watching.bad_files).extend(name.zip(bad));
            faults.extend(found);
        }

        let own = [
            watching.machine.data_dir.clone(),
            watching.machine.copies_folder(),
            watching.machine.mirrored_folder(),
        ];
        order
            .follow(
                examiner
                    .folders()
                    .into_iter()
                    .chain(own)
                    .chain(engine.clone())
                    .collect(),
            )
            .await;
        if faults != told {
            for fault in faults.iter().filter(|fault| !told.contains(fault)) {
                tracing::warn!(fault = %fault.words, "a disk of this machine has failed");
            }
            told.clone_from(&faults);
            watching
                .machine
                .tell(Finding::Exchanged(examiner.exchanged.clone()))
                .await;
            watching.machine.tell(Finding::DiskFaults(faults)).await;
        }
    }
}

/// The names of the volumes with copies whose home is this machine.
fn copied_here(machine: &Machine) -> BTreeSet<String> {
    let (me, overview) = (machine.me().to_string(), machine.overview.borrow());
    // A full image is full on all machines, and its helper reports a failed disk.
    let own = overview
        .copied
        .iter()
        .filter(|one| one.home == me && one.mirror.is_none());
    own.flat_map(|one| one.volumes.clone()).collect()
}

fn runs_here(view: &ClusterView, service: ServiceId) -> bool {
    view.tasks.values().any(|task| {
        task.node == view.this_node
            && task.report.service == service
            && matches!(task.report.state, TaskState::Starting | TaskState::Running)
    })
}

fn usage_of(machine: &Machine, volume: &str) -> Usage {
    let (view, mut usage) = (machine.view.borrow().clone(), Usage::default());
    for service in view.services.values() {
        let spec = &service.spec;
        for mount in spec
            .container()
            .mounts
            .iter()
            .filter(|one| one.is_local_data() && one.source == volume)
        {
            let folder = spec
                .extras()
                .folders
                .into_iter()
                .find(|one| one.anchor == mount.target);
            usage.must_exist |= folder.is_none();
            usage.is_protected |= folder.is_none_or(|folder| spec.protects(&folder));
            usage.is_running |= runs_here(&view, service.id);
        }
    }
    usage
}

/// The volumes with copies, and the folders of the agent and the engine.
fn watched(machine: &Machine, engine: Option<PathBuf>) -> Vec<(Option<LocalVolume>, PathBuf)> {
    let volumes = copied_here(machine)
        .into_iter()
        .filter_map(|name| machine.expected_volume(&name))
        .map(|one| (Some(one.clone()), one.data));
    let folders = [machine.data_dir.clone()].into_iter().chain(engine);
    volumes
        .chain(folders.map(|folder| (None, folder)))
        .collect()
}

/// After a copy has failed with an error of a disk, finds out whether that is the disk with these volumes.
pub(crate) async fn look_for_bad_files(watching: &Watching, names: Vec<String>) {
    let volumes = Vec::from_iter(
        names
            .iter()
            .filter_map(|name| watching.machine.expected_volume(name)),
    );
    let found = spawn_blocking(move || {
        volumes
            .into_iter()
            .find_map(|one| disks::bad_file(&one.contents()).map(|file| (one.name, file)))
    });
    let found = found.await.ok().flatten();
    locked(&watching.bad_files).extend(found);
}

async fn watch_writers(machine: &Machine) {
    let mut told = BTreeSet::new();
    loop {
        sleep(PACE).await;
        if let Some(writers) = other_writers(machine)
            .await
            .filter(|writers| *writers != told)
        {
            told.clone_from(&writers);
            machine
                .tell(Finding::OtherWriters(writers.into_iter().collect()))
                .await;
        }
    }
}

/// Only running tasks count: without one, the other container is the only writer. `None`: the engine does not answer.
async fn other_writers(machine: &Machine) -> Option<BTreeSet<OtherWriter>> {
    let view = machine.view.borrow().clone();
    let (mut volumes, mut found) = (machine.own_volumes(), BTreeSet::new());
    volumes.retain(|(_, service)| runs_here(&view, *service));
    if volumes.is_empty() {
        return Some(found);
    }
    let mounts = machine.engine.foreign_mounts().await.ok()?;
    for (name, service) in volumes.into_iter().filter(|_| !mounts.is_empty()) {
        let folders = view
            .services
            .get(&service)
            .into_iter()
            .flat_map(|one| one.spec.extras().folders);
        let mut places = Vec::from_iter(
            folders
                .filter(|folder| folder.node == view.this_node.to_string())
                .map(|folder| PathBuf::from(folder.path)),
        );
        places.extend(
            machine
                .volume(&name)
                .await
                .ok()
                .flatten()
                .map(|one| one.contents()),
        );
        let writers = mounts
            .iter()
            .filter(|(_, path)| places.iter().any(|place| path.starts_with(place)));
        found.extend(writers.map(|(container, _)| OtherWriter {
            service,
            container: container.clone(),
        }));
    }
    Some(found)
}
