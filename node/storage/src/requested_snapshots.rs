//! Snapshots that a user asks for. Data with copies gets them at once. Other data gets a snapshot on its own machine.

use std::time::Duration;

use shoal_api_types::jobs::{MadeSnapshot, Purpose};
use shoal_membership::NodeId;
use shoal_scheduler::{
    recovery::{Finding, Step},
    view::NodeStatus,
    volume::{CopyFailure, SnapshotResult, short_id},
};
use tokio::{sync::oneshot, time::timeout};

use crate::{
    Shared,
    backups::volumes,
    care::Care,
    locked,
    snapshots::{keeping, pausing::ReservedVolumes, taking::Waiting},
    wire::{self, Request, Wanted},
};

/// How long a request waits while an earlier copy or a backup reads the volumes.
const WAIT_MAX: Duration = Duration::from_secs(3_600);
/// How long the peer may take to begin a round, if no other one is under way.
const BEGIN_TIME_MAX: Duration = Duration::from_secs(10);

/// Volumes that go into one snapshot.
struct Part {
    slot: String,
    home: NodeId,
    services: Vec<String>,
    volumes: Vec<String>,
    care: Care,
    /// What happens to them, if they have copies.
    state: Option<(Step, String)>,
}

fn parts(shared: &Shared) -> Vec<Part> {
    let (view, overview) = (
        shared.view.borrow().clone(),
        shared.overview.borrow().clone(),
    );
    let mut all = Vec::<Part>::new();
    for (home, part, care) in volumes::parts(&view, &mut Vec::new()) {
        let (volumes, Some((service, Some(number)))) = (part.names(), part.slots.first()) else {
            continue;
        };
        let copied = overview.copied.iter().find(|one| {
            one.home == home.to_string() && volumes.iter().any(|name| one.volumes.contains(name))
        });
        let slot = copied.map_or_else(|| format!("{service}.{number}"), |one| one.name.clone());
        let services = Vec::from_iter(part.slots.into_iter().map(|(service, _)| service));
        match all.iter_mut().find(|other| other.slot == slot) {
            Some(whole) => {
                whole.services.extend(services);
                whole.volumes.extend(volumes);
            }
            None => all.push(Part {
                slot,
                home,
                services,
                volumes,
                care,
                state: copied.map(|one| (one.step, one.words.clone())),
            }),
        }
    }
    all
}

/// Makes the snapshots of all data of these services, from one moment.
pub(crate) async fn create(
    shared: &Shared,
    services: &[String],
    purpose: Purpose,
) -> Result<Vec<MadeSnapshot>, CopyFailure> {
    let mut parts = parts(shared);
    parts.retain(|part| part.services.iter().any(|name| services.contains(name)));
    for Part {
        slot, home, state, ..
    } in &parts
    {
        if let Some((_, words)) = state
            .as_ref()
            .filter(|(step, _)| !matches!(step, Step::Stay | Step::Alone))
        {
            return Err(CopyFailure::lasting(format!("{slot}: {words}")));
        }
        if shared
            .view
            .borrow()
            .nodes
            .get(home)
            .is_none_or(|node| node.status != NodeStatus::Ready)
        {
            return Err(CopyFailure::lasting(format!(
                "the data of {slot} is on {}, which is down",
                shared.name_of(*home)
            )));
        }
    }
    let making = shared
        .meetings
        .hold(shared.me().to_string(), parts.len(), |index, seat| {
            let (home, wanted) = (
                parts[index].home,
                Wanted {
                    slot: parts[index].slot.clone(),
                    purpose,
                    seat,
                },
            );
            async move {
                match home == shared.me() {
                    true => create_here(shared, wanted).await,
                    false => wire::ask(shared, home, &Request::Snapshot(wanted)).await,
                }
            }
        });
    making.await.into_iter().collect()
}

pub(crate) async fn create_here(
    shared: &Shared,
    wanted: Wanted,
) -> Result<MadeSnapshot, CopyFailure> {
    let slot = wanted.slot.clone();
    let part = parts(shared)
        .into_iter()
        .find(|part| part.slot == slot && part.home == shared.me());
    let part = part.ok_or_else(|| {
        CopyFailure::interruption(format!("the data of {slot} has just moved: try again"))
    })?;
    if part.state.is_some()
        && let Some(results) = next_copies(shared, &wanted).await
    {
        let ids = Vec::from_iter(
            results
                .iter()
                .flatten()
                .flatten()
                .map(|snapshot| short_id(snapshot)),
        );
        match results.into_iter().find_map(Result::err) {
            _ if !ids.is_empty() => {
                return Ok(MadeSnapshot {
                    slot,
                    ids,
                    is_at_home: false,
                });
            }
            // The other parts have gone on.
            Some(failure) if wanted.seat.is_some() => return Err(failure),
            _ => {}
        }
    }
    let name = format!("{}/{slot}", shared.current_key(&slot).await?);
    let mut subject = ReservedVolumes::reserve(shared, &part.volumes, WAIT_MAX).await?;
    subject.seat = wanted.seat;
    let ids = vec![
        subject
            .capture_at_home(&name, &part.care, &[keeping::tag_of(wanted.purpose)])
            .await?,
    ];
    // If this fails, old snapshots stay until the next time.
    let _ = keeping::tidy(shared, &name, &ids, false).await;
    Ok(MadeSnapshot {
        slot,
        ids,
        is_at_home: true,
    })
}

/// Asks the peer for a round of copies. `None`: it makes none, for example because no keeper is up.
async fn next_copies(shared: &Shared, wanted: &Wanted) -> Option<Vec<SnapshotResult>> {
    let (reply, mut results) = oneshot::channel();
    locked(&shared.requests).insert(
        wanted.slot.clone(),
        Waiting {
            purpose: wanted.purpose,
            seat: wanted.seat.clone(),
            reply,
        },
    );
    shared.tell(Finding::CopyWanted(wanted.slot.clone())).await;
    loop {
        let was_idle = locked(&shared.copies).is_empty();
        match timeout(BEGIN_TIME_MAX, &mut results).await {
            Ok(results) => return results.ok(),
            Err(_) if was_idle && locked(&shared.requests).remove(&wanted.slot).is_some() => {
                return None;
            }
            Err(_) => {}
        }
    }
}
