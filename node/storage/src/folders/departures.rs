//! Tells the peer how the data of this machine's folders has left. The peer decides about its return
//! (`scheduler/src/peer/running/copying/returning.rs`).

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
    time::Duration,
};

use shoal_api_types::jobs::DataJob;
use shoal_membership::NodeId;
use shoal_runtime::docker::CopyMark;
use shoal_scheduler::{
    placement,
    recovery::{CopiedData, Departure, Finding},
    spec::{Availability, Folder, ServiceSpec},
    task::Slot,
    view::{ClusterView, NodeView},
};
use tokio::time::{Instant, sleep, timeout};

use super::{PACE, drained::Drained};
use crate::{
    Storage,
    machine::{Machine, reservation::Reservation},
};

/// The file beside the data of a volume that a user has sent to this machine.
const CHOSEN: &str = "shoal-chosen";
/// A home's answer that no user has chosen it counts for so long.
const ANSWER_LASTS: Duration = Duration::from_secs(20);

/// Records whether a user has chosen this machine for the data that has just arrived in a volume.
pub(crate) async fn note_arrival(machine: &Machine, volume: &str, is_chosen: bool) {
    if let Ok(found) = machine.existing(volume).await {
        let note = found.data.with_file_name(CHOSEN);
        // At worst, the data goes back to its folder.
        let _ = if is_chosen {
            fs::write(note, "")
        } else {
            fs::remove_file(note)
        };
    }
}

pub(crate) fn is_chosen(data: &Path) -> bool {
    data.with_file_name(CHOSEN).exists()
}

/// By the names of anchors: the home that was asked, when, and whether a user has chosen it.
type Answers = BTreeMap<String, (NodeId, Instant, bool)>;

pub(super) async fn run(storage: &Storage) {
    let parts = &storage.0;
    let (mut drained, mut answers) = (Drained::new(&parts.machine.data_dir), Answers::new());
    let mut told = BTreeMap::new();
    loop {
        sleep(PACE).await;
        let view = parts.machine.view.borrow().clone();
        let (copied, mut all) = (
            parts.machine.overview.borrow().copied.clone(),
            BTreeMap::new(),
        );
        let away = copied
            .iter()
            .filter(|data| data.home != view.this_node.to_string());
        let away = BTreeSet::from_iter(away.flat_map(|data| &data.volumes));
        answers.retain(|volume, _| away.contains(volume));
        for data in &copied {
            let was_drained = drained.follow(&view, data);
            if let Some(departure) = departure(storage, &view, data, &mut answers).await {
                let departure = Departure {
                    was_drained,
                    ..departure
                };
                all.insert(data.name.clone(), departure);
            }
        }
        if all != told {
            told.clone_from(&all);
            parts.machine.tell(Finding::Departures(all)).await;
        }
    }
}

/// `None`: the data has no folders here, is here, or this machine can't take it now.
async fn departure(
    storage: &Storage,
    view: &ClusterView,
    data: &CopiedData,
    answers: &mut Answers,
) -> Option<Departure> {
    let parts = &storage.0;
    let home = data
        .home
        .parse()
        .ok()
        .filter(|home| *home != view.this_node)?;
    let services = data.services.iter().filter_map(|id| view.services.get(id));
    let folders = folders_on(view.this_node, services.map(|one| &*one.spec))?;
    let mut was_moved = false;
    for folder in &folders {
        let volume = folder.anchor.strip_prefix(Folder::ANCHORS)?;
        let anchor = parts.machine.existing(volume).await.ok()?;
        // A failed return leaves a mark with its sender.
        was_moved = was_moved
            || CopyMark::of(&anchor.data)
                .is_some_and(|mark| !mark.is_saved && mark.sent_by.is_none())
            || is_chosen_home(storage, home, volume, answers).await?;
    }
    let mut writers = parts
        .machine
        .engine
        .foreign_mounts()
        .await
        .ok()?
        .into_iter();
    let is_busy = parts.standbys.is_filling_standby(&data.name)
        || writers.any(|(_, path)| folders.iter().any(|folder| path.starts_with(&folder.path)))
        || Reservation::of(&parts.machine, &data.volumes, Duration::ZERO)
            .await
            .is_err();
    Some(Departure {
        was_drained: false,
        was_moved,
        is_busy,
    })
}

async fn is_chosen_home(
    storage: &Storage,
    home: NodeId,
    volume: &str,
    answers: &mut Answers,
) -> Option<bool> {
    let known = answers
        .get(volume)
        .filter(|(node, ..)| *node == home)
        .copied();
    if known.is_none_or(|(_, at, is_chosen)| !is_chosen && at.elapsed() > ANSWER_LASTS) {
        let volume = volume.to_owned();
        let asking = storage.run_data_job(
            home,
            DataJob::IsChosenHome {
                volume: volume.clone(),
            },
        );
        let is_chosen = timeout(ANSWER_LASTS, asking).await.ok()?.ok()? != false;
        answers.insert(volume, (home, Instant::now(), is_chosen));
    }
    answers.get(volume).map(|(.., is_chosen)| *is_chosen)
}

/// The folders of these services, if they are protected as a whole, and all their folders are on this machine.
fn folders_on<'a>(
    node: NodeId,
    mut specs: impl Iterator<Item = &'a ServiceSpec> + Clone,
) -> Option<Vec<Folder>> {
    let folders = Vec::from_iter(specs.clone().flat_map(|spec| spec.extras().folders));
    let is_own = !folders.is_empty()
        && folders.iter().all(|one| one.node == node.to_string())
        && specs.all(ServiceSpec::stays_together);
    is_own.then_some(folders)
}

/// The restored apps that a machine asks back, unless a user has moved them. Only it knows that.
#[doc(hidden)]
#[must_use]
pub fn apps_returning_to(view: &ClusterView, node: NodeId) -> BTreeSet<&str> {
    let is_active = |one: &NodeView| one.spec.availability == Availability::Active;
    let restored = view.copies.iter().filter(|one| {
        one.restore.is_some() && one.home != Some(node) && matches!(one.slot, Slot::Number(_))
    });
    let apps = restored.filter_map(|one| view.app_of(one.service));
    apps.filter(|app| {
        let services = view.services.values();
        let specs = (services.filter(|one| view.app_of(one.id) == Some(app)))
            .map(|one| &*one.spec)
            .filter(|spec| spec.copies().is_some() && spec.mirror().is_none());
        let may_run = |own: &NodeView| {
            (specs.clone()).all(|spec| placement::may_run(spec, node, &own.for_placement(spec)))
        };
        let own = view.nodes.get(&node);
        own.is_some_and(|own| is_active(own) && may_run(own)) && folders_on(node, specs).is_some()
    })
    .collect()
}
