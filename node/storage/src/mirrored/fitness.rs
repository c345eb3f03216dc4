//! Finds out whether the cluster could mirror some data of this machine, before anything changes.

use std::{path::PathBuf, time::Duration};

use shoal_membership::NodeId;
use shoal_mirror::needs;
use shoal_scheduler::{mirror::REPLICAS, view::NodeStatus, volume::CopyFailure};
use tokio::{
    task::spawn_blocking,
    time::{Instant, timeout},
};

use crate::{
    files,
    machine::Machine,
    mirrors::Mirrors,
    survey,
    wire::{self, Request},
};

/// Each flush of the app waits for a round trip.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(20);
/// In bytes per second. On a slower link, a replica would need too long for the writes that may be under way.
const RATE_MIN: u64 = 2 << 20;
const CHECK_TIME_MAX: Duration = Duration::from_secs(20);

/// The size of those volumes that this machine has. Each comes with the folder for which it stands.
pub(super) async fn bytes_of(machine: &Machine, volumes: Vec<(String, Option<String>)>) -> u64 {
    let mut bytes = 0;
    for (name, folder) in volumes {
        let found = machine
            .volume(&name)
            .await
            .ok()
            .flatten()
            .map(|one| one.contents());
        if let Some(path) = found.or(folder.map(PathBuf::from)) {
            bytes += files::usage(&path, Duration::MAX)
                .await
                .map_or(0, |usage| usage.bytes);
        }
    }
    bytes
}

/// Checks that this machine could have a replica of this size.
pub(crate) async fn check_here(machine: &Machine, size: u64) -> Result<(), CopyFailure> {
    let (folder, has_engine) = (machine.mirrored_folder(), machine.engine.mounts().is_some());
    let checked = spawn_blocking(move || {
        needs::check_machine()?;
        has_engine
            .then_some(())
            .ok_or(shoal_mirror::Error::Lacks("a container engine"))?;
        needs::check_room(&folder, size)
    });
    let checked = checked
        .await
        .unwrap_or_else(|error| Err(std::io::Error::from(error).into()));
    checked.map_err(|error| CopyFailure::lasting(format!("{}: {error}", machine.own_name())))
}

/// Checks this machine, and enough others with their links, unless the data is still in its mirror.
pub(crate) async fn check(
    mirrors: &Mirrors,
    volumes: Vec<(String, Option<String>)>,
) -> Result<(), CopyFailure> {
    let machine = &*mirrors.machine;
    if volumes.iter().any(|(name, _)| mirrors.has_replica_of(name)) {
        return Ok(());
    }
    let (size, view) = (
        shoal_mirror::size_for(bytes_of(machine, volumes).await),
        machine.view.borrow().clone(),
    );
    check_here(machine, size).await?;
    let (mut fit, mut reasons) = (1, Vec::new());
    for node in view
        .nodes
        .values()
        .filter(|node| node.id != view.this_node && !node.is_demoted && !view.is_distant(node.id))
    {
        let checked = match node.status {
            NodeStatus::Ready => timeout(CHECK_TIME_MAX, check_other(machine, node.id, size))
                .await
                .ok(),
            _ => None,
        };
        match checked {
            Some(Ok(())) if fit + 1 == REPLICAS => return Ok(()),
            Some(Ok(())) => fit += 1,
            Some(Err(failure)) => reasons.push(failure.reason),
            None => reasons.push(format!("{} does not answer", node.hostname)),
        }
    }
    reasons.insert(
        0,
        format!("that needs {REPLICAS} fit managers in one zone, and there are {fit}"),
    );
    Err(CopyFailure::lasting(reasons.join(". ")))
}

async fn check_other(machine: &Machine, node: NodeId, size: u64) -> Result<(), CopyFailure> {
    wire::ask::<()>(machine, node, &Request::FitsMirror { size }).await?;
    let (mut round_trip, mut rate, name) = (Duration::MAX, 0, machine.name_of(node));
    // A busy machine may be slow for a moment.
    for _ in 0..3 {
        for _ in 0..5 {
            let began = Instant::now();
            wire::ask::<Option<u64>>(
                machine,
                node,
                &Request::Origin {
                    slot: String::new(),
                },
            )
            .await?;
            round_trip = round_trip
                .min(began.elapsed())
                .min(machine.calls.round_trip(node).unwrap_or(Duration::MAX));
        }
        rate = rate.max(
            survey::estimate(machine, &[], &node.to_string())
                .await?
                .rate,
        );
        if round_trip <= ROUND_TRIP_MAX && rate >= RATE_MIN {
            return Ok(());
        }
    }
    Err(CopyFailure::lasting(format!(
        "The link to {name} is too slow: it carries {} KiB/s with round trips of {} ms, and a mirror needs {} KiB/s and {} ms",
        rate >> 10,
        round_trip.as_millis(),
        RATE_MIN >> 10,
        ROUND_TRIP_MAX.as_millis()
    )))
}

/// Checks that these volumes would fit on the engine's disk.
pub(crate) async fn check_leaving(
    machine: &Machine,
    volumes: Vec<(String, Option<String>)>,
) -> Result<(), CopyFailure> {
    let needed = bytes_of(machine, volumes).await + files::SPARE_BYTES;
    match machine
        .engine_folder()
        .await
        .and_then(|folder| files::free_bytes(&folder).ok())
    {
        Some(free) if free < needed => Err(CopyFailure::lasting(format!(
            "{} has {} MiB free on its disk for volumes, but needs {} MiB",
            machine.own_name(),
            free >> 20,
            needed >> 20
        ))),
        _ => Ok(()),
    }
}
