//! Looks after the folders of this machine whose data is elsewhere: marks them, and asks for the data that a failure or a
//! drain has driven away. The return is an ordinary move.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::Duration,
};

use shoal_api_types::{apps::outdated, jobs::DataJob};
use shoal_membership::NodeId;
use shoal_runtime::docker::CopyMark;
use shoal_scheduler::{
    order::Order,
    recovery::{CopiedData, Step},
    spec::{Availability, Folder, ServiceSpec},
    task::Slot,
    view::{ClusterView, NodeStatus, NodeView},
};
use tokio::time::{Instant, sleep};

use crate::drained::Drained;
use crate::{Shared, Storage, files, reservation::Reservation};

const PACE: Duration = Duration::from_secs(2);
/// This machine must have been healthy for so long. The time doubles with each attempt, so that data does not commute.
const STEADY_FOR: Duration = Duration::from_secs(60);
/// The time in which a standby that has caught up gets its round, and the cluster hears of that.
const AFTER_CATCHING_UP: Duration = Duration::from_secs(10);
/// The file beside the data of a volume that a user has sent to this machine.
const CHOSEN: &str = "shoal-chosen";

/// Records whether a user has chosen this machine for the data that has just arrived in a volume.
pub(crate) async fn note_arrival(shared: &Shared, volume: &str, is_chosen: bool) {
    if let Ok(found) = shared.existing(volume).await {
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

/// The attempts to get some data back.
#[derive(Default)]
struct Attempts {
    count: u32,
    possible_since: Option<Instant>,
    /// When this machine was last seen filling its standby, or setting its old data aside.
    busy_at: Option<Instant>,
}

impl Attempts {
    fn is_due(&mut self, is_possible: bool, now: Instant) -> bool {
        self.possible_since = is_possible.then(|| self.possible_since.unwrap_or(now));
        let wait = STEADY_FOR * (1 << self.count.min(10));
        // A move without the standby would send all the data once more.
        let is_ready = self.busy_at.is_none_or(|at| now - at >= AFTER_CATCHING_UP);
        let is_due = self
            .possible_since
            .take_if(|since| is_ready && now - *since >= wait)
            .is_some();
        self.count += u32::from(is_due);
        is_due
    }
}

pub(crate) async fn run(storage: &Storage) {
    let (shared, mut attempts, mut noted) = (
        &storage.0,
        BTreeMap::<String, Attempts>::new(),
        BTreeMap::new(),
    );
    let mut released = BTreeSet::new();
    let mut drained = Drained::new(&shared.data_dir);
    loop {
        sleep(PACE).await;
        let (view, copied) = (
            shared.view.borrow().clone(),
            shared.overview.borrow().copied.clone(),
        );
        let wanted = notes(shared, &view);
        if wanted != noted {
            noted.clone_from(&wanted);
            tokio::task::spawn_blocking(move || write_notes(wanted));
        }
        release_names(shared, &view, &mut released).await;
        attempts.retain(|name, _| copied.iter().any(|data| data.name == *name));
        for data in &copied {
            let displaced = Displaced::of(&view, data, drained.follow(&view, data))
                .filter(|_| shared.has_engine() && data.mirror.is_none());
            let own = attempts.entry(data.name.clone()).or_default();
            if displaced.is_some()
                && (shared.is_filling_standby(&data.name)
                    || Reservation::of(shared, &data.volumes, Duration::ZERO)
                        .await
                        .is_err())
            {
                own.busy_at = Some(Instant::now());
            }
            if own.is_due(displaced.is_some(), Instant::now())
                && let Some(displaced) = displaced
                && displaced.may_return(storage).await == Some(true)
            {
                tracing::info!(slot = %data.name, "this machine is healthy again: asking for the data of its folders");
                (shared.order)(displaced.order);
            }
        }
    }
}

/// Takes Compose's names from the containers whose data has left. With `--volumes-from NAME`, a script would back up outdated files.
async fn release_names(shared: &Shared, view: &ClusterView, released: &mut BTreeSet<String>) {
    let elsewhere = view
        .homes
        .iter()
        .filter(|(_, home)| **home != view.this_node);
    let names = BTreeSet::from_iter(elsewhere.filter_map(|((service, slot), _)| {
        view.services
            .get(service)?
            .spec
            .container_name(Some(slot.number()?))
    }));
    released.retain(|name| names.contains(name));
    for name in &names - released {
        if shared.engine.release_name(&name, view.this_node).await {
            released.insert(name);
        }
    }
}

/// The folders of this machine that can move, each with the note that it needs.
fn notes(shared: &Shared, view: &ClusterView) -> BTreeMap<PathBuf, Option<String>> {
    let mut all = BTreeMap::new();
    for ((service, slot), home) in &view.homes {
        let Some(spec) = view.services.get(service).map(|one| &one.spec) else {
            continue;
        };
        for folder in spec
            .extras()
            .folders
            .into_iter()
            .filter(|one| one.moves && one.node == view.this_node.to_string())
        {
            let note = (*home != view.this_node).then(|| format!(
                "The app does not use {} now: its data is on {}.\nChanges that you make here don't reach it.\n\n\
                 To change a file of the app:  shoal compose cp FILE {}:PATH\nTo bring the data back:       shoal volume move {} {slot} {}\n\n\
                 Shoal removes this note when the data is back.\n",
                folder.path, shared.name_of(*home), spec.short_name(), spec.name, shared.own_name()
            ));
            all.insert(folder.path.into(), note);
        }
    }
    all
}

fn write_notes(notes: BTreeMap<PathBuf, Option<String>>) {
    for (folder, note) in notes {
        // Without its disk, the note would be left in the bare mount point.
        if let Err(error) = outdated::set(&folder, note.as_deref().filter(|_| folder.exists())) {
            tracing::warn!(folder = %folder.display(), %error, "can't mark whether a folder is outdated");
        }
    }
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

/// The restored apps that a machine asks back, unless a user has moved them or changed their folders. Only it knows that.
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
        view.nodes.get(&node).is_some_and(is_active) && folders_on(node, specs).is_some()
    })
    .collect()
}

/// Data of an app that is protected as a whole, which was restored or drained away from its folders on this machine.
struct Displaced {
    home: NodeId,
    folders: Vec<Folder>,
    /// In seconds since 1970.
    left_at: u64,
    was_drained: bool,
    order: Order,
}

impl Displaced {
    /// `None`: it is no such data, or the cluster is not calm enough for a move.
    fn of(view: &ClusterView, data: &CopiedData, drained_at: Option<u64>) -> Option<Self> {
        let (me, home) = (
            view.nodes.get(&view.this_node)?,
            view.nodes.get(&data.home.parse().ok()?)?,
        );
        let first = view.copies.iter().find(|one| {
            home.id != me.id
                && data.services.contains(&one.service)
                && one.home == Some(home.id)
                && matches!(one.slot, Slot::Number(_))
        })?;
        let specs = data
            .services
            .iter()
            .filter_map(|id| view.services.get(id))
            .map(|one| &one.spec);
        let folders = folders_on(me.id, specs.map(|spec| &**spec))?;
        let is_calm =
            data.step == Step::Stay && !data.lacks_voters && home.status == NodeStatus::Ready;
        let is_fit = me.spec.availability == Availability::Active
            && me.disk_trouble().is_none()
            && me.facts.full_disks.is_empty();
        (is_calm && is_fit).then_some(Self {
            home: home.id,
            folders,
            left_at: drained_at.or(first.restore.map(|one| one.restored_at.as_secs()))?,
            was_drained: drained_at.is_some(),
            order: Order::MoveVolume {
                service: first.service,
                slot: first.slot,
                node: Some(me.id),
                rate_max: 0,
            },
        })
    }

    /// Whether no user has moved the data, or changed a folder since. `None`: that is not known.
    async fn may_return(&self, storage: &Storage) -> Option<bool> {
        for folder in &self.folders {
            let (volume, path) = (
                folder.anchor.strip_prefix(Folder::ANCHORS)?.to_owned(),
                Path::new(&folder.path),
            );
            let anchor = storage.0.existing(&volume).await.ok()?;
            let changed_at = files::usage(path, Duration::MAX)
                .await
                .ok()?
                .changed_at
                .max(path.metadata().ok()?.ctime().try_into().ok()?);
            // A failed return leaves a mark with its sender.
            let was_moved_away = CopyMark::of(&anchor.data)
                .is_some_and(|mark| !mark.is_saved && mark.sent_by.is_none());
            let is_chosen = storage
                .run_data_job(self.home, DataJob::IsChosenHome { volume })
                .await
                .ok()?
                != false;
            if ((was_moved_away || is_chosen) && !self.was_drained) || changed_at > self.left_at {
                tracing::info!(folder = %folder.path, "data stays away from its folder, because a user has moved it or changed the folder");
                return Some(false);
            }
        }
        Some(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_returns_only_after_its_machine_has_caught_up() {
        let (mut attempts, start) = (Attempts::default(), Instant::now());
        assert!(!attempts.is_due(true, start));
        let busy_at = *attempts.busy_at.insert(start + STEADY_FOR * 5);
        assert!(!attempts.is_due(true, busy_at + PACE));
        assert!(attempts.is_due(true, busy_at + AFTER_CATCHING_UP));
    }

    #[test]
    fn a_machine_must_be_steady_for_longer_each_time() {
        let (mut attempts, start) = (Attempts::default(), Instant::now());
        let due = (0..500)
            .filter(|second| attempts.is_due(*second != 50, start + Duration::from_secs(*second)));
        assert_eq!(Vec::from_iter(due), [111, 232, 473]);
    }
}
