//! Tells the peer what endangers the data on this machine: failed disks, and containers that are no tasks.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    time::Duration,
};

use shoal_runtime::docker::LocalVolume;
use shoal_scheduler::{
    recovery::{DiskFault, Finding, OtherWriter},
    task::TaskState,
};
use tokio::{
    task::spawn_blocking,
    time::{sleep, timeout},
};

use crate::{
    Shared,
    disks::{self, Defect},
    locked,
};

const PACE: Duration = Duration::from_secs(5);
/// A disk that takes longer for a few reads counts as unreadable.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(120);

pub(crate) async fn run(shared: &Shared) {
    tokio::join!(watch_disks(shared), watch_writers(shared));
}

fn fault(volume: Option<String>, path: &Path, defect: Defect) -> DiskFault {
    DiskFault {
        volume,
        words: format!("the disk with {} {defect}", path.display()),
        is_readable: defect != Defect::Unreadable,
    }
}

async fn watch_disks(shared: &Shared) {
    let (mut told, mut engine) = (Vec::new(), None);
    loop {
        sleep(PACE).await;
        if engine.is_none() {
            engine = shared.engine_folder().await;
        }
        let mut faults = Vec::new();
        for (volume, path) in watched(shared, engine.clone()) {
            let name = volume.as_ref().map(|one| one.name.clone());
            let bad = name
                .as_ref()
                .and_then(|name| locked(&shared.bad_files).remove(name));
            let hanging = fault(name.clone(), &path, Defect::Unreadable);
            let mut examining = spawn_blocking(move || {
                let path = volume.map_or(path, |one| one.contents());
                let bad = bad.and_then(|file| disks::bad_file(&file));
                (
                    bad.as_ref()
                        .map(|_| Defect::Unreadable)
                        .or_else(|| disks::defect_at(&path)),
                    path,
                    bad,
                )
            });
            let examined = match timeout(ANSWER_TIME_MAX, &mut examining).await {
                Ok(examined) => examined,
                Err(_) => {
                    told.push(hanging);
                    shared.tell(Finding::DiskFaults(told.clone())).await;
                    examining.await
                }
            };
            if let Ok((defect, path, bad)) = examined {
                locked(&shared.bad_files).extend(name.clone().zip(bad));
                faults.extend(defect.map(|defect| fault(name, &path, defect)));
            }
        }
        if faults != told {
            for fault in faults.iter().filter(|fault| !told.contains(fault)) {
                tracing::warn!(fault = %fault.words, "a disk of this machine has failed");
            }
            told.clone_from(&faults);
            shared.tell(Finding::DiskFaults(faults)).await;
        }
    }
}

/// The volumes with copies, and the folders of the agent and the engine.
fn watched(shared: &Shared, engine: Option<PathBuf>) -> Vec<(Option<LocalVolume>, PathBuf)> {
    let (me, overview) = (shared.me().to_string(), shared.overview.borrow().clone());
    let names = overview
        .copied
        .iter()
        // A full image is full on all machines, and its helper reports a failed disk.
        .filter(|one| one.home == me && one.mirror.is_none())
        .flat_map(|one| &one.volumes);
    let volumes = names
        .filter_map(|name| shared.expected_volume(name))
        .map(|one| (Some(one.clone()), one.data));
    let folders = [shared.data_dir.clone()].into_iter().chain(engine);
    volumes
        .chain(folders.map(|folder| (None, folder)))
        .collect()
}

/// After a copy has failed with an error of a disk, finds out whether that is the disk with these volumes.
pub(crate) async fn look_for_bad_files(shared: &Shared, names: Vec<String>) {
    let volumes = Vec::from_iter(names.iter().filter_map(|name| shared.expected_volume(name)));
    let found = spawn_blocking(move || {
        volumes
            .into_iter()
            .find_map(|one| disks::bad_file(&one.contents()).map(|file| (one.name, file)))
    });
    let found = found.await.ok().flatten();
    locked(&shared.bad_files).extend(found);
}

async fn watch_writers(shared: &Shared) {
    let mut told = BTreeSet::new();
    loop {
        sleep(PACE).await;
        if let Some(writers) = other_writers(shared)
            .await
            .filter(|writers| *writers != told)
        {
            told.clone_from(&writers);
            shared
                .tell(Finding::OtherWriters(writers.into_iter().collect()))
                .await;
        }
    }
}

/// Only running tasks count: without one, the other container is the only writer. `None`: the engine does not answer.
async fn other_writers(shared: &Shared) -> Option<BTreeSet<OtherWriter>> {
    let (view, mut volumes, mut found) = (
        shared.view.borrow().clone(),
        shared.own_volumes(),
        BTreeSet::new(),
    );
    volumes.retain(|(_, service)| {
        view.tasks.values().any(|task| {
            task.node == view.this_node
                && task.report.service == *service
                && matches!(task.report.state, TaskState::Starting | TaskState::Running)
        })
    });
    if volumes.is_empty() {
        return Some(found);
    }
    let mounts = shared.engine.foreign_mounts().await.ok()?;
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
            shared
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
