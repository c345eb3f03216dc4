//! The volumes of a backup: which ones go into one snapshot, and which node stores it.

use std::time::Duration;

use shoal_api_types::{
    contents::Part,
    protection::Protection,
    repository::{Folder, Location, Repository},
};
use shoal_membership::NodeId;
use shoal_scheduler::{
    spec::ServiceSpec,
    task::Slot,
    view::{ClusterView, NodeStatus},
    volume::CopyFailure,
};

use crate::{
    Shared,
    care::Care,
    snapshots::{meeting::ATTEMPTS_MAX, pausing::ReservedVolumes, restic::Restic},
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
pub(crate) fn parts(view: &ClusterView, left_out: &mut Vec<String>) -> Vec<(NodeId, Part, Care)> {
    let mut parts: Vec<(NodeId, Part, Care)> = Vec::new();
    for ((service, slot), node) in Protection::places(view) {
        let Some(spec) = view.services.get(&service).map(|one| &one.spec) else {
            continue;
        };
        let name = view
            .nodes
            .get(&node)
            .map_or_else(|| node.to_string(), |one| one.hostname.clone());
        let mut volumes = Protection::volumes_of(spec, slot, &name);
        let is_worker = view.nodes.get(&node).is_some_and(|node| node.is_demoted);
        volumes.retain(|one| {
            let (volume, is_of_task) = (&one.volume.name, one.volume.name.contains("{{"));
            let why = if is_worker {
                "the machine is a worker, which must not get the password"
            } else {
                "its name depends on the task"
            };
            left_out.extend(
                (is_worker || is_of_task).then(|| format!("volume {volume} on {name}: {why}")),
            );
            !is_worker && !is_of_task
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

/// Sorts parts into those that are stored from one moment: the parts of a stack, except those of its global services.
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
pub(crate) async fn on_same_disk(shared: &Shared, repository: &Repository) -> Vec<String> {
    let (view, mut found) = (shared.view.borrow().clone(), Vec::new());
    let Location::OnNode {
        node,
        folder: Folder::Path(folder),
    } = &repository.location
    else {
        return found;
    };
    let mut parts = parts(&view, &mut Vec::new());
    parts.retain(|(home, ..)| *home == view.this_node && home.to_string() == *node);
    for name in Vec::from_iter(parts.iter().flat_map(|(_, part, _)| part.names())) {
        if shared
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
    shared: &Shared,
    repository: &Repository,
    volumes: &[String],
    care: &Care,
    tag: String,
    seat: Option<Seat>,
) -> Result<String, CopyFailure> {
    let (restic, tags, mut attempts) = (Restic(shared, repository), [tag], 1);
    loop {
        let mut subject = ReservedVolumes::reserve(shared, volumes, WAIT_MAX).await?;
        subject.seat.clone_from(&seat);
        match subject.capture(restic, care, &tags).await {
            Err(failure)
                if failure.is_interruption && seat.is_none() && attempts < ATTEMPTS_MAX =>
            {
                attempts += 1
            }
            captured => return captured,
        }
    }
}

pub(super) async fn back_up(
    shared: &Shared,
    repository: &Repository,
    (node, part, care): &(NodeId, Part, Care),
    tag: String,
    seat: Option<Seat>,
) -> Result<String, CopyFailure> {
    let known = shared
        .view
        .borrow()
        .nodes
        .get(node)
        .map(|one| (one.status, one.is_demoted));
    let volumes = part.names();
    match known {
        _ if *node == shared.me() => {
            back_up_here(shared, repository, &volumes, care, tag, seat).await
        }
        None | Some((NodeStatus::Down, _)) => {
            Err(CopyFailure::lasting("the machine is down".to_owned()))
        }
        Some((_, true)) => Err(CopyFailure::lasting(
            "the machine is a worker, and must not get the backup's password".to_owned(),
        )),
        Some(_) => {
            let request = Request::BackUp {
                repository: repository.clone(),
                volumes,
                care: care.clone(),
                seat,
                tag,
            };
            wire::ask(shared, *node, &request).await
        }
    }
}
