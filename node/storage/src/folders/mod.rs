//! Looks after this machine's folders whose data is elsewhere, so that none of them passes old files off as current.
//!
//! Such a folder gets a read-only cover (`node/runtime/src/docker/cover.rs`) that shows the live data (`showing.rs`). While that is
//! impossible, a note stands beside it (`notes.rs`). The peer hears how the data has left (`departures.rs`), and decides about its return.

pub(crate) mod departures;
mod drained;
mod notes;
pub(crate) mod showing;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use shoal_api_types::apps::outdated;
use shoal_membership::NodeId;
use shoal_runtime::docker::{CopyMark, LocalVolume, cover};
use shoal_scheduler::{spec::Folder, view::ClusterView, volume::name_on_engine};
use tokio::time::{sleep, timeout};

use self::{notes::Notes, showing::Showing};
use crate::{Storage, files, machine::Machine};

const PACE: Duration = Duration::from_secs(2);
/// Changes of the cluster that come within this time are handled together.
const PACE_MIN: Duration = Duration::from_millis(200);

/// A folder of this machine that can move.
#[derive(Clone, Debug, PartialEq, Eq)]
struct OwnFolder {
    /// As the app has it. `None`: the app is down.
    path: Option<PathBuf>,
    home: NodeId,
    /// A mirror mounts its image on the folder, so that gets no cover.
    is_mirrored: bool,
}

/// The folders by the names of their anchors. Those of apps that are down may belong to other machines.
fn own_folders(machine: &Machine, view: &ClusterView) -> BTreeMap<String, OwnFolder> {
    let (data, mut all) = (machine.data.borrow().clone(), BTreeMap::new());
    for one in data
        .volumes
        .iter()
        .filter(|one| one.is_left && !one.is_released)
    {
        let name = name_on_engine(&one.name, &one.service, &one.slot.to_string(), "");
        let folder = OwnFolder {
            path: None,
            home: one.node,
            is_mirrored: false,
        };
        // Earlier apps of the same name may have left theirs on several machines.
        if one.node == view.this_node || !all.contains_key(&name) {
            all.insert(name, folder);
        }
    }
    let me = view.this_node.to_string();
    for service in view.services.values().filter(|one| one.spec.has_extras()) {
        let mut homes = view.homes.iter().filter(|((id, _), _)| *id == service.id);
        let home = homes.next().map(|(_, home)| *home);
        for folder in service.spec.extras().folders {
            let anchor = folder.anchor.trim_start_matches(Folder::ANCHORS).to_owned();
            if let Some(home) = home.filter(|_| folder.moves && folder.node == me) {
                let own = OwnFolder {
                    path: Some(folder.path.into()),
                    home,
                    is_mirrored: service.spec.mirror().is_some(),
                };
                all.insert(anchor, own);
            } else if all.get(&anchor).is_some_and(|one| one.path.is_none()) {
                all.remove(&anchor);
            }
        }
    }
    all
}

/// What this node has done about its folders.
#[derive(Default)]
struct Tending {
    /// By the folders' real paths.
    shown: BTreeMap<PathBuf, Showing>,
    notes: Notes,
    /// The folders whose trouble the log has told.
    troubled: BTreeSet<PathBuf>,
}

pub(crate) async fn run(storage: &Storage) {
    let parts = &storage.0;
    let tending = async {
        let (mut tending, mut data) = (Tending::default(), parts.machine.data.subscribe());
        let mut released = BTreeSet::new();
        loop {
            let _ = timeout(PACE, data.changed()).await;
            sleep(PACE_MIN).await;
            let view = parts.machine.view.borrow().clone();
            // Until then, the registry on the disk may be outdated, or empty.
            if view.nodes.contains_key(&view.this_node) {
                tending.tend(&parts.machine, &view).await;
                release_names(&parts.machine, &view, &mut released).await;
            }
        }
    };
    tokio::join!(tending, departures::run(storage));
}

impl Tending {
    async fn tend(&mut self, machine: &Arc<Machine>, view: &ClusterView) {
        let (own, mut covered) = (own_folders(machine, view), BTreeSet::new());
        let mut notes = BTreeMap::new();
        for (name, folder) in own {
            let volume = machine.expected_volume(&name);
            let real = volume.as_ref().and_then(LocalVolume::folder);
            let earlier = self.notes.path_of(&name);
            let Some(path) = folder.path.clone().or(earlier).or(real.clone()) else {
                continue;
            };
            let is_away = folder.home != view.this_node;
            let mut is_outdated = is_away;
            if let Some((volume, real)) = volume
                .zip(real)
                .filter(|(volume, _)| !folder.is_mirrored && !volume.is_mirrored())
            {
                let done = match is_away {
                    true => cover_up(volume, &path, &real).await,
                    false => settle(machine, volume, &real).await.map(|()| false),
                };
                is_outdated |= done.is_err();
                if self.checked(&real, done) {
                    covered.insert(real.clone());
                    let showing = self.shown.entry(real.clone()).or_default();
                    is_outdated = !showing.follow(machine, (&name, folder.home), (&real, &path));
                }
            }
            let note = is_outdated.then(|| notes::text(&path, &machine.name_of(folder.home)));
            notes.insert(name, (path, note));
        }
        self.shown.retain(|real, _| covered.contains(real));
        for real in cover::all()
            .into_iter()
            .filter(|real| !covered.contains(real))
        {
            let removing = real.clone();
            let done = files::blocking(move || cover::remove(&removing)).await;
            self.checked(&real, done.map(|()| false));
        }
        self.notes.keep(notes);
    }

    fn checked(&mut self, folder: &Path, done: io::Result<bool>) -> bool {
        match &done {
            Ok(_) => drop(self.troubled.remove(folder)),
            Err(error) if self.troubled.insert(folder.to_owned()) => {
                tracing::warn!(folder = %folder.display(), %error, "can't make a folder show the data of its app");
            }
            Err(_) => {}
        }
        done.unwrap_or(false)
    }
}

/// Returns whether the folder has a cover now. `path`: as the app has it.
async fn cover_up(volume: LocalVolume, path: &Path, real: &Path) -> io::Result<bool> {
    let (path, real) = (path.to_owned(), real.to_owned());
    files::blocking(move || {
        // After `down -v`, the user may delete the folder.
        if outdated::is_discarded(&path) || volume.mismatch().is_some() {
            return Ok(false);
        }
        let has_left = CopyMark::of(&volume.data).is_some_and(|mark| mark.sent_by.is_none());
        cover::put(&real, has_left && !volume.has_arrived(&real))
    })
    .await
}

/// Gives a folder the data that has returned, also if no task starts.
async fn settle(machine: &Machine, volume: LocalVolume, real: &Path) -> io::Result<()> {
    let (asked, real) = (volume.clone(), real.to_owned());
    let is_restoring = machine.apps().values().any(|app| app.operation.is_some());
    match !is_restoring && files::blocking(move || Ok(asked.has_arrived(&real))).await? {
        true => machine.engine.settle_folder(volume).await,
        false => Ok(()),
    }
}

/// Takes Compose's names from the containers whose data has left. With `--volumes-from NAME`, a script would back up outdated files.
async fn release_names(machine: &Machine, view: &ClusterView, released: &mut BTreeSet<String>) {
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
        if machine.engine.release_name(&name, view.this_node).await {
            released.insert(name);
        }
    }
}
