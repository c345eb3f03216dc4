//! The volumes of a backup: which ones go into one snapshot, and which node stores it.

use std::{collections::BTreeMap, time::Duration};

use shoal_api_types::{
    contents::Part,
    protection::{DataState, Protection},
    repository::{Folder, Location, Repository},
};
use shoal_membership::NodeId;
use shoal_scheduler::{
    spec::{ServiceSpec, zone},
    task::Slot,
    view::{ClusterView, NodeStatus, NodeView},
    volume::CopyFailure,
};

use super::staging;
use crate::{
    care::Care,
    machine::Machine,
    snapshots::{Snapshots, meeting::ATTEMPTS_MAX, pausing::ReservedVolumes, restic::Restic},
    wire,
    wire::{Request, Seat},
};

/// How long a task may be paused for a backup, unless its volume has settings.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// How long a backup waits while a copy reads the same volumes.
const WAIT_MAX: Duration = Duration::from_secs(3_600);
/// At most so many parts of an app are stored at the same time. restic needs much memory.
const PARTS_AT_ONCE_MAX: usize = 12;

/// The volumes to which tasks write, in parts that have no volume in common. `left_out` gets the volumes that no backup
/// can have.
pub(crate) fn parts(
    view: &ClusterView,
    data: &DataState,
    left_out: &mut Vec<String>,
) -> Vec<(NodeId, Part, Care)> {
    let mut parts: Vec<(NodeId, Part, Care)> = Vec::new();
    for ((service, slot), node) in Protection::all_places(view, data) {
        let Some(spec) = view.services.get(&service).map(|one| &one.spec) else {
            continue;
        };
        let name = view
            .nodes
            .get(&node)
            .map_or_else(|| node.to_string(), |one| one.hostname.clone());
        let mut volumes = Protection::volumes_of(spec, slot, &name);
        let is_old_worker = view
            .nodes
            .get(&node)
            .is_some_and(|one| one.is_demoted && one.facts.lacks_level(zone::FLEET_LEVEL));
        volumes.retain(|one| {
            let volume = &one.volume.name;
            let why = volume
                .contains("{{")
                .then_some("its name depends on the task")
                .or(is_old_worker.then_some("upgrade Shoal on that worker"));
            left_out.extend(why.map(|why| format!("volume {volume} on {name}: {why}")));
            why.is_none()
        });
        let number = if let Slot::Number(number) = slot {
            Some(number)
        } else {
            None
        };
        let mut part = Part {
            node: name,
            slots: vec![(spec.name.clone(), number)],
            volumes,
            ..Part::default()
        };
        let mut care = care_of(spec);
        let overlaps = |one: &Part, other: &Part| {
            one.volumes.iter().any(|own| {
                other
                    .volumes
                    .iter()
                    .any(|it| it.volume.name == own.volume.name)
            })
        };
        while let Some(at) = parts
            .iter()
            .position(|(other, it, _)| *other == node && overlaps(&part, it))
        {
            let (_, mut earlier, earlier_care) = parts.remove(at);
            part.volumes.retain(|own| {
                earlier
                    .volumes
                    .iter()
                    .all(|it| it.volume.name != own.volume.name)
            });
            earlier.volumes.append(&mut part.volumes);
            earlier.slots.append(&mut part.slots);
            part = earlier;
            care = if care.before.is_some() {
                care
            } else {
                earlier_care
            };
        }
        parts.extend((!part.volumes.is_empty()).then_some((node, part, care)));
    }
    parts
}

/// The services for each zone whose data another zone should have, but that are in none of its parts. Each comes with that
/// zone and one of its nodes.
pub(super) fn without_parts<'a>(
    view: &'a ClusterView,
    parts: &[(NodeId, Part, Care)],
) -> impl Iterator<Item = (&'a str, &'a str, NodeId)> + use<'a> {
    let mut all = BTreeMap::new();
    for service in view
        .services
        .values()
        .filter(|one| one.desired_tasks > 0 && one.job.is_none())
    {
        let has_data = !Protection::volumes_of(&service.spec, Slot::Number(1), "").is_empty();
        let nodes = view
            .nodes
            .values()
            .filter(|node| has_data && view.other_zone(service.id, node.id).is_some());
        for node in nodes.filter(|node| crate::images::may_run(service, node)) {
            all.insert((service.spec.name.as_str(), node.spec.zone()), node.id);
        }
    }
    all.retain(|(service, zone), _| {
        !parts.iter().any(|(node, part, _)| {
            view.zone_of(*node) == *zone && part.slots.iter().any(|(other, _)| other == service)
        })
    });
    all.into_iter()
        .map(|((service, zone), node)| (service, zone, node))
}

/// Sorts parts into those that are stored from one moment: the parts of a stack, except those of its global services.
/// Each zone has its own moment for services for each zone.
pub(super) fn by_app(
    view: &ClusterView,
    parts: Vec<(NodeId, Part, Care)>,
) -> Vec<Vec<(NodeId, Part, Care)>> {
    let mut apps: Vec<(_, Vec<_>)> = Vec::new();
    for part in parts {
        let name = part
            .1
            .slots
            .first()
            .filter(|(_, slot)| slot.is_some())
            .map(|(name, _)| name);
        let service = view
            .services
            .values()
            .find(|one| Some(&one.spec.name) == name);
        let app = service.and_then(|one| {
            Some((
                shoal_scheduler::spec::namespace::of(&one.spec.name),
                one.spec.stack()?,
                view.other_zone(one.id, part.0),
            ))
        });
        match apps
            .iter_mut()
            .find(|(other, all)| app.is_some() && *other == app && all.len() < PARTS_AT_ONCE_MAX)
        {
            Some((_, all)) => all.push(part),
            None => apps.push((app, vec![part])),
        }
    }
    apps.into_iter().map(|(_, all)| all).collect()
}

/// The volumes of this machine that would be lost together with a repository.
pub(crate) async fn on_same_disk(machine: &Machine, repository: &Repository) -> Vec<String> {
    let (view, mut found) = (machine.view.borrow().clone(), Vec::new());
    let Location::OnNode {
        node,
        folder: Folder::Path(folder),
    } = &repository.location
    else {
        return found;
    };
    let mut parts = parts(&view, &DataState::default(), &mut Vec::new());
    parts.retain(|(home, ..)| *home == view.this_node && home.to_string() == *node);
    for name in Vec::from_iter(parts.iter().flat_map(|(_, part, _)| part.names())) {
        if machine
            .existing(&name)
            .await
            .is_ok_and(|volume| crate::disks::share_a_disk(&volume.contents(), folder))
        {
            found.push(name);
        }
    }
    found
}

fn care_of(spec: &ServiceSpec) -> Care {
    let is_shared = spec.served_volume().is_some();
    Care::of(
        spec.copies(),
        if is_shared { Duration::ZERO } else { PAUSE_MAX },
    )
}

/// Stores a snapshot of volumes on this machine. Returns its id.
pub(crate) async fn back_up_here(
    snapshots: &Snapshots,
    repository: &Repository,
    volumes: &[String],
    care: &Care,
    tag: String,
    seat: Option<Seat>,
) -> Result<String, CopyFailure> {
    let (restic, tags, mut attempts) = (Restic(&snapshots.machine, repository), [tag], 1);
    let is_staged = *repository == staging::on(snapshots.machine.me(), volumes);
    loop {
        let mut subject = ReservedVolumes::reserve(snapshots, volumes, WAIT_MAX).await?;
        subject.seat.clone_from(&seat);
        if is_staged && !matches!(restic.id().await, Ok(Some(_))) {
            staging::discard_if_damaged(restic, volumes).await;
            subject.check_room(&staging::name_for(volumes)).await?;
            restic.create().await?;
        }
        match subject.capture(restic, care, &tags).await {
            Err(failure)
                if failure.is_interruption && seat.is_none() && attempts < ATTEMPTS_MAX =>
            {
                attempts += 1
            }
            Ok(id) if is_staged => {
                drop(subject);
                // If this fails, old snapshots stay until the next backup.
                let _ = staging::forget_unneeded(restic, volumes, &id).await;
                return Ok(id);
            }
            Err(failure) if is_staged && !failure.is_interruption => {
                staging::discard_if_damaged(restic, volumes).await;
                return Err(failure);
            }
            captured => return captured,
        }
    }
}

pub(super) async fn back_up(
    snapshots: &Snapshots,
    repository: &Repository,
    (node, part, care): &(NodeId, Part, Care),
    tag: String,
    seat: Option<Seat>,
) -> Result<String, CopyFailure> {
    let view = snapshots.machine.view.borrow().clone();
    let is_old = |one: &NodeView| {
        staging::is_needed(&view, *node) && one.facts.lacks_level(zone::FLEET_LEVEL)
    };
    let known = view.nodes.get(node).map(|one| (one.status, is_old(one)));
    let volumes = part.names();
    match known {
        _ if *node == snapshots.machine.me() => {
            back_up_here(snapshots, repository, &volumes, care, tag, seat).await
        }
        Some(_) if view.is_offline(*node) => {
            Err(CopyFailure::interruption("the zone is offline".to_owned()))
        }
        None | Some((NodeStatus::Down, _)) => {
            Err(CopyFailure::lasting("the machine is down".to_owned()))
        }
        Some((_, true)) => Err(CopyFailure::lasting(
            "upgrade Shoal on that machine".to_owned(),
        )),
        Some(_) => {
            let request = Request::BackUp {
                repository: repository.clone(),
                volumes,
                care: care.clone(),
                seat,
                tag,
            };
            wire::ask(&snapshots.machine, *node, &request).await
        }
    }
}
