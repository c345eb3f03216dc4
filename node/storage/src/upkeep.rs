//! The regular work that protects data: checks copies, fetches the images that a restore would need, and deletes shadows.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    fs,
    time::{Duration, Instant},
};

use shoal_api_types::protection::{COPIES_LABEL, Protection, schedule_secret};
use shoal_membership::NodeId;
use shoal_scheduler::{
    placement::{Weight, may_run, score},
    spec::{Availability, ServiceSpec},
    task::{Slot, TaskState},
    view::{ClusterView, NodeStatus, ServiceView},
};
use tokio::time::sleep;

use crate::{
    copies::shadow,
    files,
    machine::{Machine, reservation::Reservation},
    mirrors::Mirrors,
    repository,
    snapshots::{
        checking::{self, Extent},
        keeping, repairing,
    },
    standbys::Standbys,
};

const PACE: Duration = Duration::from_secs(5);
/// Until then, the view may lack tasks, and the machine is busy starting them.
const FIRST_CHECK_AFTER: Duration = Duration::from_secs(30);
/// How long it takes until this node asks again who has an image that it lacks.
const IMAGE_AGAIN_AFTER: Duration = Duration::from_secs(60);

/// The same after a failure. Registries limit the number of requests.
const FAILED_IMAGE_AGAIN_AFTER: Duration = Duration::from_secs(900);

pub(super) async fn run(standbys: &Standbys) {
    let machine = &*standbys.machine;
    let checks = async {
        sleep(FIRST_CHECK_AFTER).await;
        loop {
            check_copies(machine).await;
            sleep(PACE * 6).await;
        }
    };
    let shadows = async {
        // Earlier versions have kept their shadows here. Mostly, there are none.
        let earlier = machine.data_dir.join("mirrors");
        let _ = files::blocking(move || fs::remove_dir_all(earlier)).await;
        loop {
            sleep(FIRST_CHECK_AFTER).await;
            delete_shadows(machine).await;
            crate::standbys::upkeep::remove_unused(standbys).await;
            crate::backups::staging::remove_unused(machine).await;
            crate::copies::restoring::remove_abandoned(machine).await;
            crate::snapshots::before_updates::remove_abandoned(machine).await;
        }
    };
    let images = async {
        let mut images = Images::default();
        loop {
            sleep(PACE).await;
            let view = machine.view.borrow().clone();
            images.note_volumes(machine, &view).await;
            images.fetch(&standbys.mirrors, &view).await;
        }
    };
    tokio::join!(checks, shadows, images);
}

/// Checks the repositories with snapshots on which the cluster counts.
async fn check_copies(machine: &Machine) {
    let (names, view, data) = (
        keeping::names(machine),
        machine.view.borrow().clone(),
        machine.data.borrow().clone(),
    );
    let snapshots = view
        .copies
        .iter()
        .flat_map(|copies| copies.kept.iter().chain(&copies.set_aside));
    let needed = BTreeSet::from_iter(
        snapshots
            .filter(|one| one.node == view.this_node)
            .filter_map(|one| data.repositories.get(&one.id)),
    );
    machine.update_report(|report| {
        report
            .copies
            .retain(|name, _| names.contains(name) || needed.contains(name));
        report
            .unchanged
            .retain(|name| data.repositories.values().any(|known| known == name));
    });
    for name in names.iter().filter(|name| needed.contains(name)) {
        let _turn = machine.budget.background.lock().await;
        let is_due = machine
            .report
            .borrow()
            .copies
            .get(name)
            .is_none_or(|check| !check.is_damaged && checking::is_due(check));
        if is_due
            && let Err(failure) = repairing::verify(machine, name, Extent::NextPart(256)).await
        {
            tracing::warn!(repository = %name, error = %failure.failure.reason, "the check of a copy has failed");
        }
    }
}

/// Deletes the shadows of volumes that get no regular snapshots here, and all shadows if the disk is filling up.
async fn delete_shadows(machine: &Machine) {
    for name in repository::entries(&machine.shadows_folder()) {
        let (view, data) = (machine.view.borrow().clone(), machine.data.borrow().clone());
        let is_copied = data.volumes.iter().any(|one| {
            one.node == view.this_node
                && one.name == name
                && view
                    .services
                    .get(&one.service_id)
                    .is_some_and(|service| service.spec.copies().is_some())
        });
        let is_needed = is_copied
            || Protection::of(&view, &data, None, 0)
                .volumes
                .iter()
                .any(|one| {
                    one.name == name
                        && one.node == machine.own_name()
                        && (one.copies_wanted > 0 || schedule_secret(&view).is_some())
                });
        if !(is_needed && shadow::has_room(&machine.data_dir, 0, 0))
            && let Ok(_alone) =
                Reservation::of(machine, std::slice::from_ref(&name), Duration::ZERO).await
        {
            let folder = machine.shadows_folder().join(&name);
            if let Err(error) = files::blocking(move || fs::remove_dir_all(folder)).await {
                tracing::warn!(volume = %name, %error, "can't delete the shadow of a volume");
            }
        }
    }
}

/// What this node has found out about images, by their names in the specs.
#[derive(Default)]
struct Images {
    /// The volumes that they declare.
    volumes: BTreeMap<String, Vec<String>>,
    /// When to look at them again, and what has failed.
    fetched: BTreeMap<String, (Instant, Option<String>)>,
}

impl Images {
    async fn note_volumes(&mut self, machine: &Machine, view: &ClusterView) {
        let Some(engine) = machine.engine.images() else {
            return;
        };
        let own = view
            .tasks
            .values()
            .filter(|task| task.node == view.this_node && task.report.state == TaskState::Running);
        let (before, mut found) = (std::mem::take(&mut self.volumes), BTreeMap::new());
        for service in own.filter_map(|task| view.services.get(&task.report.service)) {
            let image = &service.spec.container().image;
            let volumes = match before.get(image) {
                Some(known) => known.clone(),
                None if service.spec.container().is_process() => continue,
                None => match engine.image(image).await {
                    Ok(Some(image)) => image.volumes,
                    _ => continue,
                },
            };
            found.extend(
                (!shoal_api_types::protection::unnamed_volumes(&service.spec, &volumes).is_empty())
                    .then(|| (service.id, volumes.clone())),
            );
            self.volumes.insert(image.clone(), volumes);
        }
        machine.update_report(|report| report.image_volumes = found);
    }

    async fn fetch(&mut self, mirrors: &Mirrors, view: &ClusterView) {
        let (before, mut troubles) = (std::mem::take(&mut self.fetched), BTreeMap::new());
        for service in view.services.values().filter(|service| {
            keeps_image(view, service)
                || service
                    .spec
                    .mirror()
                    .is_some_and(|image| mirrors.mirror(image).is_some())
        }) {
            let image = &service.spec.container().image;
            let state = match self.fetched.get(image).or(before.get(image)) {
                Some(known) if Instant::now() < known.0 => known.clone(),
                _ => fetch_image(&mirrors.machine, service).await,
            };
            troubles.extend(state.1.clone().map(|trouble| (service.id, trouble)));
            self.fetched.insert(image.clone(), state);
        }
        mirrors
            .machine
            .update_report(|report| report.image_troubles = troubles);
    }
}

/// Fetches an image: its registry may be out of reach when it is needed. Returns when to look again, and what has failed.
async fn fetch_image(machine: &Machine, service: &ServiceView) -> (Instant, Option<String>) {
    let (image, again) = (
        &service.spec.container().image,
        Instant::now() + IMAGE_AGAIN_AFTER,
    );
    let Some(engine) = machine.engine.images() else {
        return (again, None);
    };
    if !matches!(engine.image(image).await, Ok(None)) {
        return (again, None);
    }
    match machine.images.holders_of_build(image).await.as_deref() {
        Some([]) => (again, None),
        builders => {
            let refusal = machine.engine.fetch_image(service.id, image).await.err();
            (
                if refusal.is_some() && builders.is_none() {
                    Instant::now() + FAILED_IMAGE_AGAIN_AFTER
                } else {
                    again
                },
                refusal.map(|refusal| {
                    format!(
                        "{} can't keep a copy of its image: {}",
                        machine.own_name(),
                        refusal.message
                    )
                }),
            )
        }
    }
}

/// The manager that would probably take over the only task of a Compose service without data. Any other one can get the image from it.
fn heir(view: &ClusterView, service: &ServiceView) -> Option<NodeId> {
    let spec = &service.spec;
    let can_move = spec.labels.contains_key(ServiceSpec::DIALECT_LABEL)
        && service.job.is_none()
        && !(spec.is_per_zone() || spec.is_one_off() || spec.mode.is_global())
        && view.homes.keys().all(|(id, _)| *id != service.id);
    let running = (view.tasks.values().filter(|_| can_move)).filter(|task| {
        task.report.service == service.id && task.report.state == TaskState::Running
    });
    let runners = BTreeSet::from_iter(running.map(|task| task.node));
    let runner = view
        .nodes
        .get(runners.first().filter(|_| runners.len() == 1)?)?;
    let able = view.nodes.values().filter(|node| {
        node.id != runner.id
            && !node.is_demoted
            && node.status == NodeStatus::Ready
            && node.spec.availability == Availability::Active
            && node.spec.zone() == runner.spec.zone()
            && node.facts.architecture == runner.facts.architecture
            && may_run(spec, node.id, &node.for_placement(spec))
    });
    let ids = able.map(|node| node.id);
    ids.max_by_key(|node| score(service.id, Slot::Number(1), *node, Weight::default()))
}

/// Whether this node keeps copies of a service's data. For a service without data, the best few managers keep the image.
fn keeps_image(view: &ClusterView, service: &ServiceView) -> bool {
    let spec = &service.spec;
    if spec.container().is_process() || spec.served_volume().is_some() {
        return false;
    }
    if spec.copies().is_some() {
        let mut kept = view
            .copies
            .iter()
            .filter(|copies| copies.service == service.id)
            .flat_map(|copies| &copies.kept);
        let architecture = |node| view.nodes.get(&node).map(|node| &node.facts.architecture);
        let is_alike = view.homes.iter().any(|((id, _), home)| {
            *id == service.id && architecture(*home) == architecture(view.this_node)
        });
        let is_restored = spec
            .copies()
            .is_some_and(|copies| copies.restore_after.is_some());
        return (is_alike || is_restored) && kept.any(|copy| copy.node == view.this_node);
    }
    let Some(count) = spec
        .labels
        .get(COPIES_LABEL)
        .and_then(|count| count.parse::<u8>().ok())
    else {
        return heir(view, service) == Some(view.this_node);
    };
    let runners = view
        .tasks
        .values()
        .filter(|task| task.report.service == service.id && task.report.ran_at.is_some());
    let architectures = BTreeSet::from_iter(
        runners.filter_map(|task| Some(&view.nodes.get(&task.node)?.facts.architecture)),
    );
    let mut managers = Vec::from_iter(view.nodes.values().filter(|node| {
        !node.is_demoted
            && node.status != NodeStatus::Down
            && (architectures.is_empty() || architectures.contains(&node.facts.architecture))
    }));
    managers.sort_by_key(|node| {
        Reverse(score(
            service.id,
            Slot::Number(1),
            node.id,
            Weight::default(),
        ))
    });
    managers
        .iter()
        .take(usize::from(count) + 1)
        .any(|node| node.id == view.this_node)
}
