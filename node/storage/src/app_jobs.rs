//! Does the jobs that the peer has for the operations of apps.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use shoal_api_types::{
    apps::PARKED_ENDING,
    jobs::{DataJob, FoundSnapshot, Job, Purpose, Reverted},
};
use shoal_membership::NodeId;
use shoal_net::Crossings;
use shoal_scheduler::{
    app::{AppJob, DataSnapshot, JobOutput, JobResult, Part},
    peer::Ticket,
    task::NetworkId,
    view::NodeStatus,
    volume::{CopyFailure, short_id},
};
use tokio::task::{AbortHandle, JoinSet};

use crate::{Storage, machine::Machine, requested_snapshots};

/// The jobs that are under way. They end when this is dropped.
#[derive(Default)]
pub struct AppJobs {
    tasks: JoinSet<(Ticket, JobResult)>,
    begun: BTreeMap<Ticket, AbortHandle>,
}

impl AppJobs {
    /// Starts the new ones of these jobs, and ends all others.
    pub fn follow<'a>(
        &mut self,
        storage: &Storage,
        wanted: impl Iterator<Item = (Ticket, &'a AppJob)>,
    ) {
        let mut before = std::mem::take(&mut self.begun);
        for (ticket, job) in wanted {
            let task = before.remove(&ticket).unwrap_or_else(|| {
                let (own, job) = (storage.clone(), job.clone());
                self.tasks.spawn_on(
                    async move { (ticket, run(&own, job).await) },
                    &storage.0.machine.threads,
                )
            });
            self.begun.insert(ticket, task);
        }
        before.values().for_each(AbortHandle::abort);
    }

    /// The next result. `None`: no job is under way.
    pub async fn finished(&mut self) -> Option<(Ticket, JobResult)> {
        loop {
            if let Ok(result) = self.tasks.join_next().await? {
                return Some(result);
            }
        }
    }
}

async fn run(storage: &Storage, job: AppJob) -> JobResult {
    let parts = &*storage.0;
    match job {
        AppJob::TakeOver { project, networks } => {
            let stopped = parts
                .machine
                .engine
                .take_over(&project, PARKED_ENDING, &networks)
                .await;
            stopped
                .map(|()| JobOutput::Done)
                .map_err(|refusal| parts.machine.engine_failure(refusal))
        }
        AppJob::Snapshot(services) => {
            let made =
                requested_snapshots::create(&parts.copying, &services, Purpose::Update, None)
                    .await?;
            Ok(JobOutput::Snapshots(
                made.into_iter()
                    .map(|one| DataSnapshot::new(one.slot, one.ids))
                    .collect(),
            ))
        }
        AppJob::Fetch(mut part) => {
            find_copies(storage, &mut part).await?;
            if revert(storage, &part, None).await != Some(Reverted::Fetched) {
                fetch(storage, &part).await?;
            }
            Ok(JobOutput::Fetched(part.into()))
        }
        AppJob::Place(part) => place(storage, part).await,
        _ => Err(CopyFailure::lasting(format!(
            "{} does not know the job",
            parts.machine.own_name()
        ))),
    }
}

/// Begins the count of an app's traffic with others. Without networks, this ends it.
pub(crate) async fn count_traffic(
    machine: &Machine,
    app: &str,
    networks: &[NetworkId],
) -> Result<(), CopyFailure> {
    let (counter, bridges) = (
        Crossings::named(&machine.data_dir, app),
        bridges(machine, networks).await?,
    );
    counter
        .begin(&bridges)
        .await
        .map_err(|error| CopyFailure::lasting(error.to_string()))
}

/// The number of packets since [`count_traffic`].
pub(crate) async fn counted_traffic(
    machine: &Machine,
    app: &str,
    networks: &[NetworkId],
) -> Result<u64, CopyFailure> {
    let (counter, bridges) = (
        Crossings::named(&machine.data_dir, app),
        bridges(machine, networks).await?,
    );
    counter
        .read(&bridges)
        .await
        .map_err(|error| CopyFailure::lasting(error.to_string()))
}

/// Fails if a network has other containers than tasks. No counter sees their traffic.
async fn bridges(machine: &Machine, networks: &[NetworkId]) -> Result<Vec<String>, CopyFailure> {
    let mut all = Vec::new();
    for network in networks.iter().filter_map(|id| machine.engine.network(*id)) {
        if machine.engine.other_containers(network.id).await != Some(Vec::new()) {
            return Err(CopyFailure::lasting(format!(
                "network {} has other containers",
                network.name
            )));
        }
        all.push(network.bridge);
    }
    Ok(all)
}

fn node_of(part: &Part) -> Result<NodeId, CopyFailure> {
    part.node
        .parse()
        .map_err(|_| CopyFailure::lasting("the id of a node is not valid".to_owned()))
}

/// Finds the keepers of a part's snapshots, and leaves out the volumes that these lack.
async fn find_copies(storage: &Storage, part: &mut Part) -> Result<(), CopyFailure> {
    let (view, service) = (
        storage.0.machine.view.borrow().clone(),
        part.slots.first().map(|(name, _)| name.clone()),
    );
    let up = view.nodes.values().filter(|node| {
        node.status == NodeStatus::Ready && !(node.is_demoted && view.is_distant(node.id))
    });
    let nodes = Vec::from_iter(up.map(|node| node.id));
    let answers = join_all(nodes.iter().map(|node| {
        storage.run_on(
            *node,
            Job::ListSnapshots {
                service: service.clone(),
            },
        )
    }))
    .await;
    for (node, answer) in nodes.into_iter().zip(answers) {
        let (listed, _): (Vec<FoundSnapshot>, Vec<String>) =
            serde_json::from_value(answer.unwrap_or_default()).unwrap_or_default();
        if let Some(found) = listed
            .into_iter()
            .find(|one| part.ids.contains(&short_id(&one.name)))
        {
            part.volumes
                .retain(|one| found.volumes.contains(&one.volume.name));
            part.copies.insert(node.to_string(), found.name);
        }
    }
    match part.copies.is_empty() || part.volumes.is_empty() {
        true => Err(CopyFailure::lasting(format!(
            "no machine that is up has snapshot {} of {}",
            part.ids.join(" or "),
            part.slot()
        ))),
        false => Ok(()),
    }
}

/// `None`: it has failed with each keeper. A whole restore then tells why, or works.
async fn revert(storage: &Storage, part: &Part, slot: Option<String>) -> Option<Reverted> {
    for (keeper, snapshot) in part.copies.clone() {
        let job = DataJob::Revert {
            keeper,
            snapshot,
            volumes: part.volumes.clone(),
            slot: slot.clone(),
        };
        match storage.run_data_job(node_of(part).ok()?, job).await {
            Ok(answer) => return serde_json::from_value(answer).ok(),
            Err(failure) => {
                tracing::info!(error = %failure.reason, "can't restore only the differences of a snapshot")
            }
        }
    }
    None
}

/// Tries one keeper after the other. Returns the id of the snapshot.
async fn fetch(storage: &Storage, part: &Part) -> Result<String, CopyFailure> {
    let mut copies = Vec::from_iter(part.copies.clone());
    copies.sort_by_key(|(keeper, _)| *keeper != part.node);
    let mut failure = CopyFailure::lasting(format!(
        "the backup of {} has to be fetched again: type the command of the restore again",
        part.slot()
    ));
    for (keeper, snapshot) in copies {
        let id = short_id(&snapshot);
        match storage
            .run_on(
                node_of(part)?,
                Job::FetchCopy {
                    keeper,
                    snapshot,
                    volumes: part.volumes.clone(),
                },
            )
            .await
        {
            Ok(_) => return Ok(id),
            Err(last) => failure = last,
        }
    }
    Err(failure)
}

async fn place(storage: &Storage, part: Part) -> JobResult {
    let node = node_of(&part)?;
    let fetched = storage
        .run_data_job(
            node,
            DataJob::Fetched {
                volumes: part.volumes.clone(),
            },
        )
        .await?;
    let id = match part.ids.iter().find(|id| fetched == **id) {
        Some(id) => id.clone(),
        None => match revert(storage, &part, Some(part.slot())).await {
            Some(Reverted::Placed(aside)) => return Ok(JobOutput::Placed(aside)),
            _ => fetch(storage, &part).await?,
        },
    };
    let aside = storage
        .run_on(
            node,
            Job::Place {
                slot: part.slot(),
                id,
                volumes: part.volumes,
            },
        )
        .await?;
    Ok(JobOutput::Placed(aside.as_str().map(str::to_owned)))
}
