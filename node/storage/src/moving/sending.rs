//! Sends volumes to another node, in passes. Each pass sends what has changed since the one before.
//!
//! If that node has a standby, these are its rounds. Otherwise, rsync makes them.
//! While the tasks run, the first pass sends what the other node lacks. The second one verifies the whole copy by
//! checksums. Further ones follow until a pass is short. After the tasks have stopped, a last pass makes the copy exact.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use shoal_membership::NodeId;
use shoal_runtime::docker::LocalVolume;
use shoal_scheduler::{
    peer::{Ticket, VolumeCopy},
    volume::{CopyFailure, MovedVolume},
};

use super::Moving;
use crate::{
    checkpoint::Checkpoint,
    files, locked,
    rsync::{Compare, Run, RunFailure},
    standbys::{
        Standbys,
        rounds::{self, Moved},
    },
    wire::{self, Call, Offered, Request},
};

/// After a pass that took less than this time, the last one will be short, too.
const SHORT: Duration = Duration::from_secs(2);
/// The maximum number of passes with checkpoints while the tasks run. Tasks may write faster than the link carries.
const PASSES_MAX: usize = 4;
/// How often a pass is tried if tasks change files while rsync reads them.
const ATTEMPTS_MAX: usize = 5;
/// A copy is given up if it sends nothing for this long, plus the time to read the volumes from a slow disk.
const SILENCE_MAX: Duration = Duration::from_secs(120);
const SLOW_BYTES_PER_SECOND: u64 = 1 << 20;
/// The time between two reports of the progress.
const PROGRESS_EVERY: Duration = Duration::from_secs(1);

/// What the last copy has left on the other node, for the copy that follows it.
#[derive(Default)]
pub(crate) struct LastCopy(Mutex<Option<Copied>>);

/// Copies that another node has, each with the checkpoint before its last complete pass.
struct Copied {
    to: NodeId,
    volumes: Vec<MovedVolume>,
    checkpoints: Vec<Arc<Checkpoint>>,
}

struct Sender<'a> {
    standbys: &'a Standbys,
    copy: &'a VolumeCopy,
    volumes: Vec<LocalVolume>,
    /// How many bytes of files rsync has sent, or has found on the other node.
    done: AtomicU64,
}

/// Carries out a copy. `tell_progress` gets the bytes that the other node has, and the size of the volumes.
pub(crate) async fn copy(
    moving: &Moving,
    copy: &VolumeCopy,
    tell_progress: &(impl Fn(u64, u64) + Sync),
) -> Result<(), CopyFailure> {
    let sender = Sender::new(&moving.standbys, copy).await?;
    let earlier = locked(&moving.copied.0).take();
    let has_used_rsync = copy.is_last
        && earlier
            .as_ref()
            .is_some_and(|earlier| earlier.to == copy.to);
    if let Some(name) = rounds::standby_for(&moving.machine, copy).filter(|_| !has_used_rsync)
        && sender.use_standby(&name, tell_progress).await?
    {
        return Ok(());
    }
    if copy.is_last {
        let earlier =
            earlier.filter(|earlier| (earlier.to, &earlier.volumes) == (copy.to, &copy.volumes));
        return sender
            .finish(
                &earlier
                    .map(|earlier| earlier.checkpoints)
                    .unwrap_or_default(),
            )
            .await;
    }
    let (had, bytes) = sender.offer().await?;
    let checkpoints = tokio::select! {
        checkpoints = sender.catch_up() => checkpoints?,
        failure = sender.watch(had, bytes, tell_progress) => return Err(failure),
    };
    // Check again now: a writer that is not a task would make the last pass fail, after the tasks have stopped.
    sender.check_writers().await?;
    *locked(&moving.copied.0) = Some(Copied {
        to: copy.to,
        volumes: copy.volumes.clone(),
        checkpoints,
    });
    Ok(())
}

/// Makes one pass for volumes that belong to no move. It needs no standby and no earlier pass, so it can follow any interruption.
pub(crate) async fn copy_once(
    moving: &Moving,
    to: NodeId,
    volumes: Vec<MovedVolume>,
    is_last: bool,
) -> Result<(), CopyFailure> {
    let copy = VolumeCopy {
        // The peer hears nothing of it.
        ticket: Ticket(0),
        to,
        volumes,
        services: Vec::new(),
        rate_max: 0,
        is_last,
    };
    let sender = Sender::new(&moving.standbys, &copy).await?;
    // This pass changes the partial copies, so a move must compare them in full.
    locked(&moving.copied.0).take_if(|earlier| earlier.to == to);
    sender.offer().await?;
    match is_last {
        true => sender.finish(&[]).await,
        false => sender.send_most().await,
    }
}

impl<'a> Sender<'a> {
    async fn new(standbys: &'a Standbys, copy: &'a VolumeCopy) -> Result<Self, CopyFailure> {
        let mut sender = Self {
            standbys,
            copy,
            volumes: Vec::new(),
            done: AtomicU64::new(0),
        };
        for volume in &copy.volumes {
            sender
                .volumes
                .push(standbys.machine.existing(&volume.name).await?);
        }
        sender.check_writers().await.map(|()| sender)
    }

    /// Checks that only tasks write to the volumes, and nobody during the last pass.
    async fn check_writers(&self) -> Result<(), CopyFailure> {
        for volume in &self.volumes {
            let writers = self.standbys.machine.engine.users_of(&volume.name).await;
            let mut writers = writers
                .map_err(|refusal| self.standbys.machine.engine_failure(refusal))?
                .into_iter()
                .filter(|user| user.may_write);
            if let Some(writer) = writers.find(|writer| self.copy.is_last || !writer.is_task) {
                let (container, me, volume) =
                    (writer.name, self.standbys.machine.own_name(), &volume.name);
                return Err(CopyFailure::lasting(format!(
                    "container {container} on {me} may write to volume {volume}: stop it first"
                )));
            }
        }
        Ok(())
    }

    /// Makes a round for the other node's standby, which the last one turns into the volumes. Returns false if it lacks room.
    async fn use_standby(
        &self,
        name: &str,
        tell_progress: &(impl Fn(u64, u64) + Sync),
    ) -> Result<bool, CopyFailure> {
        let copy = match rounds::for_move(self.standbys, name, self.copy, tell_progress).await? {
            Moved::NoRoom => return Ok(false),
            Moved::Mostly => None,
            Moved::Wholly(id) => Some(format!("{name}/{id}")),
        };
        self.check_writers().await?;
        let request = Request::Promote {
            copy,
            volumes: self.offered(),
            services: self.copy.services.clone(),
        };
        wire::ask(&self.standbys.machine, self.copy.to, &request)
            .await
            .map(|()| true)
    }

    /// The volumes, without their sizes.
    fn offered(&self) -> Vec<Offered> {
        let volumes = self.copy.volumes.iter().zip(&self.volumes);
        let offered = volumes.map(|(volume, here)| Offered {
            volume: volume.clone(),
            labels: here.labels.clone(),
            bytes: 0,
        });
        offered.collect()
    }

    /// Asks the other node to get ready. Returns how many bytes it has already, and the size of the volumes.
    async fn offer(&self) -> Result<(u64, u64), CopyFailure> {
        let mut volumes = self.offered();
        for (offered, here) in volumes.iter_mut().zip(&self.volumes) {
            let usage = files::usage(&here.contents(), Duration::MAX).await;
            offered.bytes = usage
                .map_err(|error| self.standbys.machine.file_failure(&here.name, &error))?
                .bytes;
        }
        let bytes = volumes
            .iter()
            .map(|offered| offered.bytes)
            .fold(0, u64::saturating_add);
        let services = self.copy.services.clone();
        let had = wire::ask(
            &self.standbys.machine,
            self.copy.to,
            &Request::Offer { volumes, services },
        )
        .await?;
        Ok((had, bytes))
    }

    /// Reports the progress. Returns only when the copy has stalled. The other node `had` some of the `bytes` before.
    async fn watch(
        &self,
        had: u64,
        bytes: u64,
        tell_progress: &(impl Fn(u64, u64) + Sync),
    ) -> CopyFailure {
        let limit = SILENCE_MAX + Duration::from_secs(bytes / SLOW_BYTES_PER_SECOND);
        let (mut done, mut since) = (0, Instant::now());
        while since.elapsed() < limit {
            let now = self.done.load(Ordering::Relaxed);
            if now != done {
                (done, since) = (now, Instant::now());
            }
            tell_progress(done.max(had).min(bytes), bytes);
            tokio::time::sleep(PROGRESS_EVERY).await;
        }
        CopyFailure::interruption(format!("rsync has sent nothing for {} s", limit.as_secs()))
    }

    /// The first pass while the tasks run.
    async fn send_most(&self) -> Result<(), CopyFailure> {
        for volume in &self.volumes {
            // The next pass sends the files that this one has missed.
            if let Err(RunFailure::Other(failure)) = self.run(volume, Compare::SizeAndTime).await {
                return Err(failure);
            }
        }
        Ok(())
    }

    /// All passes while the tasks run.
    async fn catch_up(&self) -> Result<Vec<Arc<Checkpoint>>, CopyFailure> {
        self.send_most().await?;
        let (mut checkpoints, mut passes, mut attempts) = (Vec::new(), 0, 1);
        loop {
            let started = Instant::now();
            match self.pass(&checkpoints).await {
                Ok(next) if started.elapsed() < SHORT || passes + 1 == PASSES_MAX => {
                    return Ok(next);
                }
                Ok(next) => (checkpoints, passes, attempts) = (next, passes + 1, 1),
                Err(RunFailure::Disturbed(_)) if attempts < ATTEMPTS_MAX => attempts += 1,
                Err(failure) => return Err(failure.into()),
            }
        }
    }

    async fn finish(&self, earlier: &[Arc<Checkpoint>]) -> Result<(), CopyFailure> {
        self.pass(earlier).await?;
        self.check_writers().await?;
        let volumes = self.offered();
        wire::ask(
            &self.standbys.machine,
            self.copy.to,
            &Request::Place { volumes },
        )
        .await
    }

    /// Sends what has changed since the checkpoints. A volume without one is compared in full.
    async fn pass(&self, earlier: &[Arc<Checkpoint>]) -> Result<Vec<Arc<Checkpoint>>, RunFailure> {
        let (mut earlier, mut checkpoints) = (earlier.iter().cloned(), Vec::new());
        for volume in &self.volumes {
            let (folder, earlier, has_writers) =
                (volume.contents(), earlier.next(), !self.copy.is_last);
            let taken =
                files::blocking(move || Checkpoint::take(&folder, earlier.as_deref(), has_writers))
                    .await;
            let (checkpoint, changes) =
                taken.map_err(|error| self.standbys.machine.file_failure(&volume.name, &error))?;
            for compare in Compare::of(changes.as_ref()) {
                self.run(volume, compare).await?;
            }
            checkpoints.push(Arc::new(checkpoint));
        }
        Ok(checkpoints)
    }

    async fn run(&self, volume: &LocalVolume, compare: Compare<'_>) -> Result<(), RunFailure> {
        let request = Request::Write {
            volume: volume.name.clone(),
        };
        let call = Call::open(&self.standbys.machine, self.copy.to, &request).await?;
        let run = Run {
            folder: &volume.contents(),
            compare,
            rate_max: self.copy.rate_max,
            has_writers: !self.copy.is_last,
            sent: &self.done,
        };
        run.send(call, &self.standbys.machine.own_name()).await
    }
}
