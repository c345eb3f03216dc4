//! Snapshots that a user asks for. Data with copies gets them at once. Other data gets a snapshot on its own machine.

use std::time::Duration;

use futures_util::future::join_all;
use shoal_api_types::jobs::{MadeSnapshot, Purpose};
use shoal_membership::NodeId;
use shoal_scheduler::{
    recovery::Step,
    view::NodeStatus,
    volume::{CopyFailure, short_id},
};

use crate::{
    backups::volumes,
    care::Care,
    copies::{Copying, taking::next_copies},
    machine::Machine,
    snapshots::{before_updates, keeping, pausing::ReservedVolumes},
    standbys::history,
    wire::{self, Request, Wanted},
};

/// How long a request waits while an earlier copy or a backup reads the volumes.
const WAIT_MAX: Duration = Duration::from_secs(3_600);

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

/// `zone`: see `DataJob::CreateSnapshots`.
fn parts(machine: &Machine, zone: Option<&str>) -> Vec<Part> {
    let data = machine.data.borrow().clone();
    let (view, overview) = (
        machine.view.borrow().clone(),
        machine.overview.borrow().clone(),
    );
    let mut all = Vec::<Part>::new();
    for (home, part, care) in volumes::parts(&view, &data, &mut Vec::new()) {
        let (volumes, Some((service, Some(number)))) = (part.names(), part.slots.first()) else {
            continue;
        };
        let Some(first) = view.services.values().find(|one| one.spec.name == *service) else {
            continue;
        };
        let is_wanted = match first.spec.is_per_zone() {
            true => view.zone_of(home) == zone.unwrap_or(view.zone_of(view.this_node)),
            false => zone.is_none() && machine.calls.is_manager(home),
        };
        if !is_wanted {
            continue;
        }
        let copied = overview.copied.iter().find(|one| {
            one.home == home.to_string() && volumes.iter().any(|name| one.volumes.contains(name))
        });
        let slot = copied.map_or_else(|| format!("{service}.{number}"), |one| one.name.clone());
        let services = Vec::from_iter(part.slots.into_iter().map(|(service, _)| service));
        // Only its zone knows the name of data that stays together.
        let is_together = |other: &Part| {
            let mut specs = view
                .services
                .values()
                .map(|one| &one.spec)
                .filter(|spec| other.services.contains(&spec.name));
            zone.is_some() && other.home == home && specs.any(|spec| spec.stays_with(&first.spec))
        };
        match all
            .iter_mut()
            .find(|other| other.slot == slot || is_together(other))
        {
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
    copying: &Copying,
    services: &[String],
    purpose: Purpose,
    zone: Option<&str>,
) -> Result<Vec<MadeSnapshot>, CopyFailure> {
    let machine = &*copying.machine;
    let mut parts = parts(machine, zone);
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
        if machine
            .view
            .borrow()
            .nodes
            .get(home)
            .is_none_or(|node| node.status != NodeStatus::Ready)
        {
            return Err(CopyFailure::lasting(format!(
                "the data of {slot} is on {}, which is down or can't be reached",
                machine.name_of(*home)
            )));
        }
    }
    if zone.is_some() && !parts.is_empty() {
        copying.snapshots.create_key(zone).await?;
    }
    let making =
        copying
            .snapshots
            .meetings
            .hold(machine.me().to_string(), parts.len(), |index, seat| {
                let (home, wanted) = (
                    parts[index].home,
                    Wanted {
                        slot: parts[index].slot.clone(),
                        purpose,
                        seat,
                    },
                );
                async move {
                    match home == machine.me() {
                        true => create_here(copying, wanted).await,
                        false => wire::ask(machine, home, &Request::Snapshot(wanted)).await,
                    }
                }
            });
    making.await.into_iter().collect()
}

pub(crate) async fn create_here(
    copying: &Copying,
    wanted: Wanted,
) -> Result<MadeSnapshot, CopyFailure> {
    let machine = &*copying.machine;
    let slot = wanted.slot.clone();
    let (service, _) = slot.rsplit_once('.').unwrap_or_default();
    let own = parts(machine, None)
        .into_iter()
        .filter(|part| part.home == machine.me());
    let part = own
        .filter(|part| part.slot == slot || part.services.iter().any(|one| one == service))
        .min_by_key(|part| part.slot != slot);
    let part = part.ok_or_else(|| {
        CopyFailure::interruption(format!("the data of {slot} has just moved: try again"))
    })?;
    let slot = part.slot.clone();

    if part.state.is_some()
        && let Some(results) =
            next_copies(copying, &slot, Some(wanted.purpose), wanted.seat.clone()).await
    {
        let results = Vec::from_iter(results.into_iter().map(|(_, result)| result));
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
    let name = format!("{}/{slot}", copying.snapshots.current_key(&slot).await?);
    let mut subject = ReservedVolumes::reserve(&copying.snapshots, &part.volumes, WAIT_MAX).await?;
    subject.seat = wanted.seat;
    let (mut care, is_stopped) = (
        part.care,
        part.services
            .iter()
            .any(|one| machine.is_stopped_for_snapshot(one)),
    );
    let is_unasked = wanted.purpose == Purpose::Update && part.state.is_none();
    if is_unasked && !is_stopped {
        subject.admit(&name, true).await?;
        care.pause_max = care.pause_max.min(before_updates::PAUSE_MAX);
    }
    let tags = [keeping::tag_of(wanted.purpose)];
    let captured = subject.capture_at_home(&name, &care, &tags).await;
    if is_unasked {
        subject.note_update(&name);
    }
    let ids = vec![captured?];
    if !is_stopped {
        // If this fails, old snapshots stay until the next time.
        let _ = keeping::tidy(&copying.snapshots, &name, &ids, false).await;
    }
    Ok(MadeSnapshot {
        slot,
        ids,
        is_at_home: true,
    })
}

/// Does most of the work for the snapshots of this node's data while the services still run. An error means that these
/// snapshots would fail.
pub(crate) async fn prepare(copying: &Copying, services: &[String]) -> Result<(), CopyFailure> {
    let mut parts = parts(&copying.machine, None);
    parts.retain(|part| {
        part.home == copying.machine.me()
            && part.services.iter().any(|name| services.contains(name))
    });
    for part in parts {
        if let Some(copies) = next_copies(copying, &part.slot, None, None).await {
            let made = copies
                .iter()
                .filter_map(|(keeper, copy)| Some((*keeper, copy.as_ref().ok()?.as_ref()?)));
            // After a failure, the snapshot only takes longer.
            join_all(
                made.map(|(keeper, copy)| {
                    history::as_snapshot(&copying.standbys, keeper, copy, None)
                }),
            )
            .await;
            continue;
        }
        let name = format!(
            "{}/{}",
            copying.snapshots.current_key(&part.slot).await?,
            part.slot
        );
        let subject = ReservedVolumes::reserve(&copying.snapshots, &part.volumes, WAIT_MAX).await?;
        subject.admit(&name, false).await?;
        let drafted = subject.draft_at_home(&name).await;
        if part.state.is_none() {
            subject.note_update(&name);
        }
        drafted?;
    }
    Ok(())
}
