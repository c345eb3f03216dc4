//! Takes the volumes of another node: collects their files in partial copies, and gives the exact copies their names.

use std::{
    collections::HashMap,
    fs, io,
    path::Path,
    sync::Mutex,
    time::{Duration, Instant},
};

use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};
use shoal_host::{flush, wall_time};
use shoal_membership::NodeId;
use shoal_net::{RecvStream, SendStream};
use shoal_runtime::docker::{CopyMark, LocalVolume};
use shoal_scheduler::{task::ServiceId, volume::CopyFailure};

use super::Moving;
use crate::{
    files::{self, SPARE_BYTES},
    locked,
    rsync::{self, Server},
    survey::PARTIAL_LABEL,
    wire::{self, Offered},
};

/// When the partial copies of arriving volumes were last flushed, by the wall clock and the monotonic one.
#[derive(Default)]
pub(crate) struct Flushes(Mutex<HashMap<String, (Duration, Instant)>>);

/// Serves the requests of one other node.
pub(crate) struct Receiver<'a> {
    pub(crate) moving: &'a Moving,
    pub(crate) from: NodeId,
}

impl Receiver<'_> {
    /// The name of the volume in which the files of a volume are collected. Two nodes may send volumes of one name.
    fn partial_name(&self, volume: &str) -> String {
        format!("{volume}.from-{:.8}", self.from.to_string())
    }

    async fn usage(&self, volume: &LocalVolume) -> Result<files::Usage, CopyFailure> {
        let usage = files::usage(&volume.data, Duration::MAX).await;
        usage.map_err(|error| self.moving.machine.file_failure(&volume.name, &error))
    }

    /// Checks that this node can take the volumes, and fetches the images. Returns the bytes that it has already.
    pub(crate) async fn get_ready(
        &self,
        volumes: &[Offered],
        services: &[ServiceId],
    ) -> Result<u64, CopyFailure> {
        let moving = self.moving;
        let mut replaced = Vec::new();
        for offered in volumes {
            replaced.push(self.check_replaceable(offered).await?);
        }
        for service in services {
            self.fetch_image(*service).await?;
        }
        let (mut had, mut needed) = (0, SPARE_BYTES);
        for (offered, replaced) in volumes.iter().zip(replaced) {
            let name = &offered.volume.name;
            let failure = |error| moving.machine.file_failure(name, &error);
            let labels =
                HashMap::from([(PARTIAL_LABEL.to_owned(), offered.volume.service.clone())]);
            let partial = moving
                .machine
                .engine
                .create_volume(&self.partial_name(name), labels)
                .await;
            let partial = partial.map_err(|refusal| moving.machine.engine_failure(refusal))?;
            locked(&moving.flushed.0).remove(&partial.name);
            // A crash may have come in the middle of `swap`.
            fs::create_dir_all(&partial.data).map_err(failure)?;
            let is_new = files::is_empty(&partial.data).map_err(failure)?;
            let missing = offered
                .bytes
                .saturating_sub(self.usage(&partial).await?.bytes);
            needed = needed.saturating_add(missing);
            let free = files::free_bytes(&partial.data).map_err(failure)?;
            if free < needed {
                if is_new {
                    self.remove(&partial.name).await;
                }
                return Err(self.no_room(free, needed, replaced.as_ref()));
            }
            // Fill the partial copy from the outdated copy, so that only the differences cross the link. The outdated
            // copy stays unchanged, because it is the last resort if the sender is lost meanwhile.
            if let Some(outdated) = replaced.filter(|_| is_new)
                && self.usage(&outdated).await?.bytes <= free - SPARE_BYTES
            {
                rsync::copy_locally(&outdated.data, &partial.data).await;
            }
            had = self
                .usage(&partial)
                .await?
                .bytes
                .min(offered.bytes)
                .saturating_add(had);
        }
        Ok(had)
    }

    async fn fetch_image(&self, service: ServiceId) -> Result<(), CopyFailure> {
        let moving = self.moving;
        let spec = moving
            .machine
            .view
            .borrow()
            .services
            .get(&service)
            .map(|one| one.spec.clone());
        let unknown = || {
            CopyFailure::interruption(format!(
                "{} does not know the service yet",
                moving.machine.own_name()
            ))
        };
        let spec = spec.ok_or_else(unknown)?;
        let fetched = moving
            .machine
            .engine
            .fetch_image(service, &spec.container().image)
            .await;
        fetched.map_err(|refusal| moving.machine.engine_failure(refusal))
    }

    fn no_room(&self, free: u64, needed: u64, outdated: Option<&LocalVolume>) -> CopyFailure {
        let (me, needed, free) = (
            self.moving.machine.own_name(),
            needed.div_ceil(1 << 20),
            free >> 20,
        );
        let advice = outdated.map(|volume| {
            format!(
                ". To delete its outdated copy: shoal volume rm {}, on {me}",
                volume.name
            )
        });
        CopyFailure::lasting(format!(
            "{me} has {free} MiB free on its disk for volumes, but needs {needed} MiB{}",
            advice.unwrap_or_default()
        ))
    }

    /// Checks that a volume with the real name may be replaced, if there is one: it must be empty, or an unchanged copy
    /// of the same data. Returns it if it is such a copy.
    async fn check_replaceable(
        &self,
        offered: &Offered,
    ) -> Result<Option<LocalVolume>, CopyFailure> {
        let (moving, name, me) = (
            self.moving,
            &offered.volume.name,
            self.moving.machine.own_name(),
        );
        let engine_failure = |refusal| moving.machine.engine_failure(refusal);
        let Some(existing) = moving
            .machine
            .engine
            .volume(name)
            .await
            .map_err(engine_failure)?
        else {
            return Ok(None);
        };
        // Even a container that only reads would keep the replaced folder.
        if let Some(user) = moving
            .machine
            .engine
            .users_of(name)
            .await
            .map_err(engine_failure)?
            .first()
        {
            let container = &user.name;
            return Err(CopyFailure::lasting(format!(
                "{me} has a volume {name} already, and container {container} uses it"
            )));
        }
        if files::is_empty(&existing.data)
            .map_err(|error| moving.machine.file_failure(name, &error))?
        {
            return Ok(None);
        }
        if has_only_outdated_files(&existing).await {
            return Ok(Some(existing));
        }
        let (mark, data) = (
            CopyMark::of(&existing.data).unwrap_or_default(),
            existing.data.clone(),
        );
        let holding = files::blocking(move || CopyMark::holding(&data, &data)).await;
        let holding = holding.map_err(|error| moving.machine.file_failure(name, &error))?;
        let is_same_data = mark.first_used_at == offered.volume.first_used_at;
        match holding.yields_to_move(is_same_data)
            && (is_same_data || mark.service == offered.volume.service)
            && mark
                .sent_by
                .is_none_or(|sender| sender == self.from.to_string())
        {
            true => Ok(Some(existing)),
            false => Err(CopyFailure::lasting(format!(
                "{me} has a volume {name} with other data. To delete it: shoal volume rm {name}, on {me}"
            ))),
        }
    }

    async fn remove(&self, volume: &str) {
        if let Err(refusal) = self.moving.machine.engine.remove_volume(volume).await {
            tracing::info!(%volume, error = %refusal.message, "can't remove a volume that a move no longer needs");
        }
    }

    /// Flushes what has changed in a partial copy since the last call.
    async fn flush(&self, partial: &LocalVolume) -> Result<(), CopyFailure> {
        let (folder, now) = (partial.data.clone(), (wall_time::now(), Instant::now()));
        let last = locked(&self.moving.flushed.0).remove(&partial.name);
        // The clock may have been set back since.
        let since = last.map_or(Duration::ZERO, |(wall, at)| {
            wall.min(now.0.saturating_sub(at.elapsed()))
        });
        let flushed = files::blocking(move || flush::changes(&folder, since)).await;
        flushed.map_err(|error| self.moving.machine.file_failure(&partial.name, &error))?;
        locked(&self.moving.flushed.0).insert(partial.name.clone(), now);
        Ok(())
    }

    /// Lets the other node write to the partial copy of a volume.
    pub(crate) async fn write(&self, volume: &str, send: &mut SendStream, recv: &mut RecvStream) {
        let started = async {
            let partial = self
                .moving
                .machine
                .existing(&self.partial_name(volume))
                .await?;
            // So little is left to flush while the app is stopped.
            let ((), usage) = tokio::try_join!(self.flush(&partial), self.usage(&partial))?;
            Ok((
                Server::start(&partial.data, &self.moving.machine.own_name())?,
                usage,
            ))
        };
        match started.await {
            Ok((server, usage)) => {
                wire::answer(send, &Ok(usage.has_hard_links)).await;
                server.receive(send, recv).await;
            }
            Err(failure) => wire::answer(send, &Err::<(), _>(failure)).await,
        }
    }

    /// Gives the copies their real names. When this returns, they are on the disk.
    pub(crate) async fn place(&self, volumes: &[Offered]) -> Result<(), CopyFailure> {
        let moving = self.moving;
        for offered in volumes {
            let name = &offered.volume.name;
            let failure = |error| moving.machine.file_failure(name, &error);
            let partial = moving.machine.existing(&self.partial_name(name)).await?;
            self.flush(&partial).await?;
            locked(&moving.flushed.0).remove(&partial.name);
            let is_outdated = self.check_replaceable(offered).await?.is_some();
            let real = moving
                .machine
                .engine
                .create_volume(name, offered.labels.clone())
                .await;
            let real = real.map_err(|refusal| moving.machine.engine_failure(refusal))?;
            let mark = self.mark(offered);
            let placed = files::blocking(move || {
                real.prepare_arrival(&partial.data)?;
                mark.put(&real.data)?;
                swap(&partial.data, &real.data, is_outdated)?;
                flush::surroundings(&real.data)
            });
            placed.await.map_err(failure)?;
            crate::folders::departures::note_arrival(&moving.machine, name, true).await;
        }
        Ok(())
    }

    fn mark(&self, offered: &Offered) -> CopyMark {
        CopyMark {
            service: offered.volume.service.clone(),
            first_used_at: offered.volume.first_used_at,
            sent_by: Some(self.from.to_string()),
            is_saved: false,
        }
    }

    /// Checks that this node can take the volumes, and fetches the images. With the name of a round, that becomes their data.
    pub(crate) async fn promote(
        &self,
        copy: Option<&str>,
        volumes: &[Offered],
        services: &[ServiceId],
    ) -> Result<(), CopyFailure> {
        for offered in volumes {
            self.check_replaceable(offered).await?;
        }
        let Some(copy) = copy else {
            return self.get_ready(&[], services).await.map(drop);
        };
        let mut promotion =
            crate::standbys::promoting::Promotion::begin(&self.moving.standbys, copy).await?;
        if promotion.round.home != self.from.to_string() {
            return Err(CopyFailure::interruption(
                "the standby has got a round of another machine".to_owned(),
            ));
        }
        for offered in volumes {
            promotion
                .place(
                    &offered.volume.name,
                    offered.labels.clone(),
                    self.mark(offered),
                )
                .await?;
        }
        Ok(())
    }

    /// Removes the partial copies after they were placed. They now have what the real volumes had before.
    pub(crate) async fn clean_up(&self, volumes: &[Offered]) {
        for offered in volumes {
            self.remove(&self.partial_name(&offered.volume.name)).await;
        }
    }
}

/// Atomically moves the data of a copy into the real volume. If `is_outdated`, the two folders are exchanged.
/// Otherwise, the rename fails unless the real volume is empty.
pub(crate) fn swap(copy: &Path, real: &Path, is_outdated: bool) -> io::Result<()> {
    match is_outdated {
        true => Ok(renameat2(
            AT_FDCWD,
            copy,
            AT_FDCWD,
            real,
            RenameFlags::RENAME_EXCHANGE,
        )?),
        false => fs::rename(copy, real).and_then(|()| fs::create_dir(copy)),
    }
}

/// Whether the data of a volume has gone into a mirror, and nobody has changed its own files since.
pub(crate) async fn has_only_outdated_files(volume: &LocalVolume) -> bool {
    let Some(since) = volume
        .mirrored_at()
        .filter(|_| !volume.has_mirror_mounted())
    else {
        return false;
    };
    files::usage(&volume.data, Duration::MAX)
        .await
        .is_ok_and(|usage| usage.changed_at <= since)
}
