//! Connects the standbys of `node/standby/` to the cluster: a home's rounds, and a keeper's work with its standbys.
//!
//! A standby has the name of the repository with its history, and its round has an id like that of a snapshot. So the peer
//! treats both alike. Older nodes can restore only snapshots, so copies are those until all nodes are upgraded.

mod demoted;
pub(crate) mod history;
mod mirror_snapshot;
pub(crate) mod origin;
pub(crate) mod promoting;
pub(crate) mod replacing;
pub(crate) mod rounds;
mod seeding;
pub(crate) mod serving;
pub(crate) mod session;
mod threads;
pub(crate) mod upkeep;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Instant,
};

use shoal_api_types::repository::Folder;
use shoal_membership::NodeId;
use shoal_scheduler::volume::CopyFailure;
use shoal_standby::{Error, Round, Standby};
use tokio::sync::OwnedMutexGuard;
use tokio_util::sync::CancellationToken;

use self::threads::Priority;
use crate::{
    locked,
    machine::Machine,
    mirrors::Mirrors,
    other_disk::{STANDBYS, STANDBYS_IN_ENGINE},
    repository,
    snapshots::Snapshots,
};

/// The level of features with which a node knows standbys.
const LEVEL: u32 = 6;

/// This machine's standbys, and what it knows about those of its own data.
pub(crate) struct Standbys {
    pub(crate) machine: Arc<Machine>,
    pub(crate) mirrors: Arc<Mirrors>,
    pub(crate) snapshots: Arc<Snapshots>,
    held: Mutex<BTreeMap<String, Arc<Held>>>,
    baselines: session::Baselines,
    /// The rounds that users' restores have chosen, by the names that partial copies would have.
    pub(crate) chosen: Mutex<BTreeMap<String, String>>,
}

impl Standbys {
    pub(crate) fn new(snapshots: &Arc<Snapshots>) -> Self {
        Self {
            machine: snapshots.machine.clone(),
            mirrors: snapshots.mirrors.clone(),
            snapshots: snapshots.clone(),
            held: Default::default(),
            baselines: Default::default(),
            chosen: Default::default(),
        }
    }
}

/// A standby of this machine.
pub(crate) struct Held {
    name: String,
    standby: Standby,
    /// Who needs both locks takes this one first.
    index: Arc<tokio::sync::Mutex<()>>,
    files: Arc<tokio::sync::Mutex<()>>,
    /// Held by the work that follows a round.
    tending: tokio::sync::Mutex<()>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// These end the present round, and the readers of the files.
    session: CancellationToken,
    readers: CancellationToken,
    /// The keeper that this machine has asked for its round.
    expected: Option<NodeId>,
    /// Since when no home has called.
    idle_since: Option<Instant>,
    history_failed_at: Option<Instant>,
    /// Whether the log has said that this demoted machine can't remove it.
    was_left_on_worker: bool,
    /// When a round has filled the disk, and the free bytes without that round.
    ran_full: Option<(Instant, u64)>,
}

/// Whether a round stands for the copy with this id.
fn answers(round: &Round, id: &str) -> bool {
    round.id == id || round.replaces.iter().any(|earlier| earlier == id)
}

pub(crate) fn slot_of(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

impl Machine {
    pub(crate) fn uses_standbys(&self) -> bool {
        self.view
            .borrow()
            .nodes
            .values()
            .all(|node| !node.facts.lacks_level(LEVEL))
    }

    pub(crate) fn knows_standbys(&self, node: NodeId) -> bool {
        self.view
            .borrow()
            .nodes
            .get(&node)
            .is_some_and(|node| !node.facts.lacks_level(LEVEL))
    }

    /// The node that has the data of a standby's slot.
    pub(crate) fn home_of(&self, name: &str) -> Option<NodeId> {
        self.overview
            .borrow()
            .copied
            .iter()
            .find(|one| one.name == slot_of(name))?
            .home
            .parse()
            .ok()
    }

    /// Whether the data of a slot moves, or its app has an operation.
    pub(crate) fn has_planned_work(&self, slot: &str) -> bool {
        let overview = self.overview.borrow();
        let own = overview.copied.iter().filter(|one| one.name == slot);
        (own.flat_map(|one| &one.services)).any(|id| overview.planned.services.contains(id))
    }

    /// Whether copies leave out files of one of these volumes.
    pub(crate) fn has_exclusions<'a>(&self, volumes: impl IntoIterator<Item = &'a String>) -> bool {
        !self.excluding.of(&self.view.borrow(), volumes).is_empty()
    }

    /// Whether a node has the data of a standby's slot, and no service uses it.
    fn has_left_data(&self, node: NodeId, name: &str) -> bool {
        let data = self.data.borrow();
        let mut left = data
            .volumes
            .iter()
            .filter(|one| one.is_left && !one.is_released);
        left.any(|one| one.node == node && format!("{}.{}", one.service, one.slot) == slot_of(name))
    }

    pub(crate) async fn standbys_folder(&self) -> Option<PathBuf> {
        let own = self.data_dir.join(STANDBYS);
        match own.symlink_metadata().is_ok() || self.engine.mounts().is_none() {
            true => Some(own),
            false => Some(
                self.engine_folder()
                    .await
                    .filter(|folder| folder.exists())?
                    .join(STANDBYS_IN_ENGINE),
            ),
        }
    }
}

impl Standbys {
    /// It need not exist on the disk.
    pub(crate) async fn standby(&self, name: &str) -> Result<Arc<Held>, CopyFailure> {
        let folder = self.machine.standbys_folder().await.ok_or_else(|| {
            CopyFailure::interruption(format!(
                "the container engine of {} does not answer",
                self.machine.own_name()
            ))
        })?;
        let standby = Standby::at(Folder::Copies(name.to_owned()).path(&folder)?);
        let new = || {
            Arc::new(Held {
                name: name.to_owned(),
                standby,
                index: Arc::default(),
                files: Arc::default(),
                tending: Default::default(),
                state: Mutex::default(),
            })
        };
        Ok(locked(&self.held)
            .entry(name.to_owned())
            .or_insert_with(new)
            .clone())
    }

    /// Whether the standby of a slot is getting its first round now.
    pub(crate) fn is_filling_standby(&self, slot: &str) -> bool {
        let all = Vec::from_iter(locked(&self.held).values().cloned());
        all.iter().any(|held| {
            slot_of(&held.name) == slot
                && held.standby.round().is_none()
                && held.index.try_lock().is_err()
        })
    }

    /// The size of the volumes of a slot of this node, as of their last round.
    pub(crate) fn copied_bytes(&self, slot: &str) -> Option<u64> {
        let all = locked(&self.baselines);
        all.iter()
            .filter(|((name, _), _)| slot_of(name) == slot)
            .map(|(_, (_, bytes))| *bytes)
            .max()
    }

    /// Those on the disk.
    pub(crate) async fn all_standbys(&self) -> Vec<Arc<Held>> {
        let mut all = Vec::new();
        for name in self
            .machine
            .standbys_folder()
            .await
            .as_deref()
            .map(names_in)
            .unwrap_or_default()
        {
            all.extend(self.standby(&name).await);
        }
        all
    }

    /// The standby that has the round with this name, or a later one.
    pub(crate) async fn standby_with(&self, snapshot: &str) -> Option<Arc<Held>> {
        let (name, id) = repository::split(snapshot).ok()?;
        self.standby(name).await.ok().filter(|held| {
            held.standby
                .newest_round()
                .is_some_and(|round| answers(&round, id))
        })
    }
}

/// Notes that a volume's data leaves this machine. A standby from before its arrival is older than the files that stay here.
pub(crate) async fn note_departure(standbys: &Standbys, volume: &String) {
    for held in standbys.all_standbys().await {
        let round = held.standby.newest_round();
        if round.is_some_and(|round| round.volumes.contains(volume))
            && let Err(error) = held.note_unknown_descent()
        {
            tracing::warn!(standby = %held.name, %error, "can't note that a standby is outdated");
        }
    }
}

fn names_in(folder: &Path) -> Vec<String> {
    let of_key = |key: String| {
        repository::entries(&folder.join(&key))
            .into_iter()
            .map(move |slot| format!("{key}/{slot}"))
    };
    repository::entries(folder)
        .into_iter()
        .flat_map(of_key)
        .collect()
}

impl Held {
    /// Also tells users if the standby is bad.
    fn failure(&self, machine: &Machine, error: &Error) -> CopyFailure {
        if matches!(error, Error::NoRoom) {
            locked(&self.state).ran_full = Some((
                Instant::now(),
                crate::files::free_bytes(self.standby.folder()).unwrap_or(0),
            ));
        }
        if self.standby.is_bad() {
            machine.mark_damaged(&self.name);
        }
        CopyFailure::lasting(format!("on {}, {error}", machine.own_name()))
    }

    /// Does blocking work. It keeps its locks until it has ended, even if nobody waits for it any more.
    async fn work<L: Send + 'static, T: Send + 'static>(
        &self,
        machine: &Machine,
        (locks, priority): (L, Priority),
        work: impl FnOnce(&Standby) -> Result<T, Error> + Send + 'static,
    ) -> Result<(L, T), CopyFailure> {
        let standby = self.standby.clone();
        let done = threads::run(priority, move || work(&standby).map(|done| (locks, done))).await;
        done.map_err(|error| self.failure(machine, &error))
    }

    /// The folder with a folder for each volume. See [`Self::read`].
    pub(crate) fn files(&self) -> PathBuf {
        self.standby.files()
    }

    pub(crate) async fn lock_index(&self) -> OwnedMutexGuard<()> {
        self.index.clone().lock_owned().await
    }

    /// Ends all other work with it.
    async fn seize(&self) -> [OwnedMutexGuard<()>; 2] {
        let mut locking = std::pin::pin!(async {
            [
                self.index.clone().lock_owned().await,
                self.files.clone().lock_owned().await,
            ]
        });
        loop {
            std::mem::take(&mut locked(&self.state).session).cancel();
            std::mem::take(&mut locked(&self.state).readers).cancel();
            if let Ok(locks) =
                tokio::time::timeout(std::time::Duration::from_secs(1), &mut locking).await
            {
                return locks;
            }
        }
    }

    /// Reads the files of the newest round. Further rounds wait in the journal, and a failover ends the reading.
    pub(crate) async fn read<T, F: Future<Output = Result<T, CopyFailure>>>(
        &self,
        machine: &Machine,
        reading: impl FnOnce(Round) -> F,
    ) -> Result<T, CopyFailure> {
        let stop = locked(&self.state).readers.clone();
        let work = async {
            let lock = self.files.clone().lock_owned().await;
            let (_lock, round) = self
                .work(machine, (lock, Priority::Low), whole_round)
                .await?;
            reading(round).await
        };
        stop.run_until_cancelled(work).await.unwrap_or_else(|| {
            Err(CopyFailure::interruption(format!(
                "{} needs its standby for the app",
                machine.own_name()
            )))
        })
    }
}

fn whole_round(standby: &Standby) -> Result<Round, Error> {
    if standby.is_taken() {
        return Err(Error::Refused(
            "the standby has become the app's data".to_owned(),
        ));
    }
    standby.apply()?;
    standby
        .check()?
        .ok_or_else(|| Error::Refused("the standby has no whole round yet".to_owned()))
}
