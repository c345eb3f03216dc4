//! Asks machines which volumes they have and how large these are, and how long a move would take.
//!
//! This happens only when a user asks. An idle cluster reads no volume.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use shoal_membership::NodeId;
use shoal_runtime::docker::{CopyMark, EngineRefusal, LocalVolume};
use shoal_scheduler::{
    recovery::Holding,
    volume::{CopyFailure, SERVICE_LABEL},
};
use tokio::{io::AsyncWriteExt, time::timeout};

use crate::{
    Storage, files,
    machine::Machine,
    standbys::replacing,
    wire::{self, Call, Request},
};

/// The label of a volume that collects the files of a move. Its value is the name of the service.
pub(super) const PARTIAL_LABEL: &str = "shoal.partial";
/// A machine adds up its volumes for at most this time. The sizes of the remaining ones stay unknown.
const COUNTING_TIME_MAX: Duration = Duration::from_secs(3);
/// Time limit for a machine's list of volumes.
const LIST_TIME_MAX: Duration = Duration::from_secs(6);
/// Time limit for the engine's list of all volumes.
const ENGINE_TIME_MAX: Duration = Duration::from_millis(1_500);
/// Time limit for an estimate.
const ESTIMATE_TIME_MAX: Duration = Duration::from_secs(25);
/// To measure a link, bytes are sent for about this time.
const MEASURED_FOR: Duration = Duration::from_millis(500);

/// A volume on a machine's engine.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct FoundVolume {
    /// Its name in the engine.
    pub name: String,
    /// The service whose data it has. `None`: Shoal has neither created nor moved it.
    pub service: Option<String>,
    /// When it was created, in the engine's words.
    pub created_at: Option<String>,
    /// The space that it takes, in bytes. `None`: its files can't be read, or are too many to count in time.
    pub bytes: Option<u64>,
    /// If it is an unchanged copy that a move has left: when its data was first used, in milliseconds since 1970.
    /// For files that a mirror has outdated, that may be 0.
    pub copy_of: Option<u64>,
    /// Whether it collects the files of a move that is not complete.
    pub is_partial: bool,
}

/// What a move would have to do.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Estimate {
    /// The size of the volumes, in bytes.
    pub bytes: u64,
    /// The rate of the link, in bytes per second.
    pub rate: u64,
}

impl Storage {
    /// The volumes of services on a node, and those with these names. `None`: the node does not tell them.
    pub async fn volumes_on(&self, node: NodeId, names: Vec<String>) -> Option<Vec<FoundVolume>> {
        let found = async {
            match node == self.0.machine.me() {
                true => here(&self.0.machine, &names).await,
                false => wire::ask(&self.0.machine, node, &Request::Survey { names }).await,
            }
        };
        timeout(LIST_TIME_MAX, found).await.ok()?.ok()
    }

    /// Estimates a move of volumes between two nodes.
    pub async fn estimate_move(
        &self,
        from: NodeId,
        to: NodeId,
        names: Vec<String>,
    ) -> Result<Estimate, CopyFailure> {
        let to = to.to_string();
        let estimated = async {
            match from == self.0.machine.me() {
                true => estimate(&self.0.machine, &names, &to).await,
                false => wire::ask(&self.0.machine, from, &Request::Estimate { names, to }).await,
            }
        };
        timeout(ESTIMATE_TIME_MAX, estimated)
            .await
            .unwrap_or_else(|_| {
                let from = self.0.machine.name_of(from);
                Err(CopyFailure::interruption(format!(
                    "{from} needs too long to add up the files and to measure the link"
                )))
            })
    }
}

/// The volumes with the label of a service, and those with these names: one that is not listed is shown as missing.
async fn labelled_or_named(
    machine: &Machine,
    names: &[String],
) -> Result<Vec<LocalVolume>, EngineRefusal> {
    let mut volumes = machine
        .engine
        .volumes(Some(("label", SERVICE_LABEL)))
        .await?;
    for name in names {
        if volumes.iter().all(|volume| volume.name != *name) {
            volumes.extend(machine.engine.volume(name).await?);
        }
    }
    Ok(volumes)
}

/// The volumes of services on this machine, and those with these names.
pub(super) async fn here(
    machine: &Machine,
    names: &[String],
) -> Result<Vec<FoundVolume>, CopyFailure> {
    let volumes = match timeout(ENGINE_TIME_MAX, machine.engine.volumes(None)).await {
        Ok(volumes) => volumes,
        // Older engines hang at the mount of a shared volume whose machine is down.
        Err(_) => labelled_or_named(machine, names).await,
    };
    let volumes = volumes.map_err(|refusal| machine.engine_failure(refusal))?;
    let (started, mut found) = (Instant::now(), Vec::new());
    for volume in volumes {
        let (mark, partial) = (CopyMark::of(&volume.data), volume.labels.get(PARTIAL_LABEL));
        let service = volume
            .labels
            .get(SERVICE_LABEL)
            .filter(|_| !volume.was_given_back())
            .or(partial);
        let service = mark.as_ref().map(|mark| &mark.service).or(service).cloned();
        if service.is_none() && !names.contains(&volume.name) {
            continue;
        }
        // One large volume leaves time for the others.
        let limit = COUNTING_TIME_MAX.saturating_sub(started.elapsed()) / 2;
        let usage = files::usage(&volume.contents(), limit).await.ok();
        let is_unchanged = usage.is_none()
            || mark.is_none()
            || !matches!(replacing::holding(&volume).await, Ok(Holding::Own));
        found.push(FoundVolume {
            service,
            bytes: usage.map(|usage| usage.bytes),
            copy_of: mark
                .filter(|_| is_unchanged)
                .map(|mark| mark.first_used_at)
                .or((volume.is_mirrored() && !volume.has_mirror_mounted()).then_some(0)),
            is_partial: partial.is_some(),
            name: volume.name,
            created_at: volume.created_at,
        });
    }
    Ok(found)
}

/// Adds up volumes of this machine, and measures the link to the node with this id.
pub(super) async fn estimate(
    machine: &Machine,
    names: &[String],
    to: &str,
) -> Result<Estimate, CopyFailure> {
    let to: NodeId = to
        .parse()
        .map_err(|_| CopyFailure::lasting("the id of the other node is not valid".to_owned()))?;
    let mut bytes = 0;
    for name in names {
        let usage =
            files::usage(&machine.existing(name).await?.contents(), ESTIMATE_TIME_MAX).await;
        bytes = usage
            .map_err(|error| machine.file_failure(name, &error))?
            .bytes
            .saturating_add(bytes);
    }
    // A connection buffers megabytes, which a slow link would carry for minutes. So the amount grows step by step.
    let mut amount: u32 = 64 << 10;
    loop {
        let mut call = Call::open(machine, to, &Request::Discard).await?;
        let started = Instant::now();
        let mut zeros = tokio::io::AsyncReadExt::take(tokio::io::repeat(0), amount.into());
        // After an error, there is no answer.
        let _ = tokio::io::copy(&mut zeros, &mut call.send).await;
        let _ = call.send.shutdown().await;
        call.answer::<()>().await?;
        let took = started.elapsed();
        if took >= MEASURED_FOR || amount >= 16 << 20 {
            let rate = u128::from(amount) * 1_000_000 / took.as_micros().max(1);
            let rate = u64::try_from(rate).unwrap_or(u64::MAX);
            return Ok(Estimate { bytes, rate });
        }
        amount *= 4;
    }
}
