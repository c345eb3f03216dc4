//! Reserves volumes for a snapshot, and makes their tasks hold still: by a command, or by a pause.

use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use shoal_runtime::docker::{PauseGuard, Paused};
use shoal_scheduler::{recovery::RoundCost, view::harmless, volume::CopyFailure};
use tokio::time::timeout;

use super::Snapshots;
use crate::{
    files,
    files::Fingerprint,
    locked,
    machine::{Machine, reservation::Reservation},
    wire::{Seat, Stage},
};

/// Reading a snapshot of a mirror slows its app down. So many seconds of that count as a pause of one.
const READING_PER_PAUSE: u32 = 10;
/// Time limit for the command before a snapshot.
const COMMAND_TIME_MAX: Duration = Duration::from_secs(600);

/// The containers in which the command before a snapshot runs.
#[derive(Default)]
pub(crate) struct Commanded(Arc<Mutex<BTreeSet<String>>>);

pub(crate) fn long_pause(limit: Duration) -> CopyFailure {
    CopyFailure::lasting(format!(
        "the snapshot needs a longer pause of the task than {:.0} s. Its changing files are too large: use --mirror, or raise the volume's setting `pause`",
        limit.as_secs_f64()
    ))
}

pub(crate) fn restarted() -> CopyFailure {
    CopyFailure::interruption("the task has restarted during the snapshot".to_owned())
}

/// Resumes the tasks that an earlier run of the agent has paused, as soon as the engine answers.
pub(crate) async fn resume_tasks(machine: Arc<Machine>) {
    let notes = machine.paused_folder();
    while files::is_empty(&notes).is_ok_and(|is_empty| !is_empty) {
        if let Some(socket) = machine.engine.socket().map(PathBuf::from) {
            tokio::task::spawn_blocking(move || Paused::resume_all(&socket, &notes));
            return;
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

/// Volumes of this machine that are reserved for a snapshot. Two snapshots at a time would end each other's pauses.
pub(crate) struct ReservedVolumes<'a> {
    pub(crate) snapshots: &'a Snapshots,
    /// Each volume's name, and the folder with its files.
    pub(crate) volumes: Vec<(String, PathBuf)>,
    /// Set if other snapshots must be from the same moment.
    pub(crate) seat: Option<Seat>,
    /// Whether an app is down until this work has ended.
    pub(crate) is_awaited: bool,
    /// Whether the copy replaces them, so that it must lack no file.
    pub(crate) is_moving: bool,
    /// Whether the engine did not answer, so that no task can be paused.
    pub(crate) lacks_engine: bool,
    /// For how long tasks were paused so far.
    pub(crate) paused_for: Mutex<Duration>,
    /// For how long a snapshot of their mirror was read.
    pub(crate) read_for: Mutex<Duration>,
    /// The cost of the last round for standbys, and the fingerprint that it has found.
    pub(crate) last_round: Mutex<Option<(RoundCost, Option<u64>)>>,
    _reservation: Reservation<'a>,
}

impl<'a> ReservedVolumes<'a> {
    /// Waits until no other snapshot of these volumes is under way, for at most `limit`.
    pub(crate) async fn reserve(
        snapshots: &'a Snapshots,
        names: &[String],
        limit: Duration,
    ) -> Result<Self, CopyFailure> {
        let machine = &*snapshots.machine;
        let (_reservation, mut volumes) =
            (Reservation::of(machine, names, limit).await?, Vec::new());
        for name in names {
            volumes.push((name.clone(), machine.existing(name).await?.contents()));
        }
        Ok(Self {
            snapshots,
            volumes,
            seat: None,
            is_awaited: false,
            is_moving: false,
            lacks_engine: !machine.has_engine(),
            paused_for: Mutex::default(),
            read_for: Mutex::default(),
            last_round: Mutex::default(),
            _reservation,
        })
    }

    /// The time that counts against `pause_share` since the last call.
    pub(crate) fn take_burden(&self) -> Duration {
        let [paused, read] =
            [&self.paused_for, &self.read_for].map(|time| std::mem::take(&mut *locked(time)));
        paused + read / READING_PER_PAUSE
    }

    /// Does some work with the folder of each volume, on a thread that may wait.
    pub(crate) async fn for_each_folder(
        &self,
        work: impl Fn(&Path) -> io::Result<()> + Copy + Send + 'static,
    ) -> Result<(), CopyFailure> {
        for (name, folder) in self.volumes.clone() {
            let done = files::blocking(move || work(&folder)).await;
            done.map_err(|error| self.snapshots.machine.file_failure(&name, &error))?;
        }
        Ok(())
    }

    /// Whether the files of all volumes are still in their folders. Restored data moves just before its task starts.
    pub(crate) async fn are_in_place(&self) -> Result<bool, CopyFailure> {
        for (name, folder) in &self.volumes {
            if self.snapshots.machine.existing(name).await?.contents() != *folder {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(crate) async fn fingerprint(&self) -> Result<Fingerprint, CopyFailure> {
        let folders: Vec<PathBuf> = self.volumes.iter().map(|(_, path)| path.clone()).collect();
        if let Some(missing) = folders.iter().find(|folder| !folder.exists()) {
            return Err(CopyFailure::lasting(format!(
                "{} is missing on {}",
                missing.display(),
                self.snapshots.machine.own_name()
            )));
        }
        let names: Vec<&str> = self.volumes.iter().map(|(name, _)| name.as_str()).collect();
        let taken = files::blocking(move || Fingerprint::of(&folders)).await;
        taken.map_err(|error| {
            self.snapshots
                .machine
                .file_failure(&names.join(", "), &error)
        })
    }

    /// The containers of the tasks that write to the volumes.
    pub(crate) async fn writers(&self) -> Result<BTreeSet<String>, CopyFailure> {
        let mut writers = BTreeSet::new();
        for (name, _) in self.volumes.iter().filter(|_| !self.lacks_engine) {
            let users = self.snapshots.machine.engine.users_of(name).await;
            let users = users
                .map_err(|refusal| self.snapshots.machine.engine_failure(refusal))?
                .into_iter();
            writers.extend(
                users
                    .filter(|user| user.is_task && user.may_write)
                    .map(|user| user.name),
            );
        }
        Ok(writers)
    }

    pub(crate) async fn run_command(&self, command: &str) -> Result<(), CopyFailure> {
        let failure = |words: String| {
            CopyFailure::lasting(format!("the command before the snapshot {words}"))
        };
        let minutes = COMMAND_TIME_MAX.as_secs() / 60;
        for container in self.writers().await? {
            // An engine can't end such a command. So it runs on if nobody waits for it, and no second one starts.
            let (engine, commanded, command) = (
                self.snapshots.machine.engine.clone(),
                self.snapshots.commanded.0.clone(),
                command.to_owned(),
            );
            if !locked(&commanded).insert(container.clone()) {
                return Err(failure(
                    "still runs since an earlier attempt: end it, or restart the task".to_owned(),
                ));
            }
            let running = tokio::spawn(async move {
                let ran = engine.run_in(&container, &command).await;
                locked(&commanded).remove(&container);
                ran
            });
            let Ok(Ok(ran)) = timeout(COMMAND_TIME_MAX, running).await else {
                return Err(failure(format!("has not ended within {minutes} minutes")));
            };
            let (status, output) =
                ran.map_err(|refusal| self.snapshots.machine.engine_failure(refusal))?;
            if status != 0 {
                return Err(failure(format!(
                    "has failed with status {status}: {}",
                    harmless(&output)
                )));
            }
        }
        Ok(())
    }

    async fn pause(
        &self,
        writers: BTreeSet<String>,
        limit: Duration,
    ) -> Result<(Vec<Paused>, Option<PauseGuard>), CopyFailure> {
        let notes = self.snapshots.machine.paused_folder();
        let socket = self
            .snapshots
            .machine
            .engine
            .socket()
            .unwrap_or(&notes)
            .to_owned();
        let paused = files::blocking(move || {
            let guard = (!writers.is_empty())
                .then(|| PauseGuard::start(&socket, &notes, &writers, limit))
                .transpose()?;
            Ok((Paused::all(&socket, &notes, &writers)?, guard))
        });
        paused.await.map_err(|error| {
            CopyFailure::interruption(format!("can't pause the task for the snapshot: {error}"))
        })
    }

    async fn meet(&self, stage: Stage) -> Result<(), CopyFailure> {
        match &self.seat {
            Some(seat) => seat.reach(self.snapshots, stage).await,
            None => Ok(()),
        }
    }

    /// Does some work while the tasks are paused, within about the time `limit`. `None`: another task has started meanwhile.
    pub(crate) async fn while_paused<T>(
        &self,
        limit: Duration,
        work: impl Future<Output = T>,
    ) -> Result<Option<T>, CopyFailure> {
        self.meet(Stage::Ready).await?;
        let writers = self.writers().await?;
        let _commands_wait = self.snapshots.machine.engine.begin_pause(&writers).await;
        let began = Instant::now();
        let pause = self.pause(writers.clone(), limit).await?;
        self.meet(Stage::Paused).await?;
        let done = work.await;
        let (paused, guard) = pause;
        let is_overdue =
            guard.as_ref().is_some_and(PauseGuard::is_overdue) || !paused.iter().all(Paused::holds);
        let _ = tokio::task::spawn_blocking(move || Paused::end_all(paused)).await;
        if !writers.is_empty() {
            *locked(&self.paused_for) += began.elapsed();
        }
        if is_overdue {
            return Err(CopyFailure::interruption(
                "the pause has ended before the snapshot".to_owned(),
            ));
        }
        Ok(self.writers().await?.is_subset(&writers).then_some(done))
    }
}
