//! Copies volumes into an image and out of it, and mounts them where tasks look for them.
//!
//! The voters' record says whether a volume's data is in the image. It changes only after a copy is whole and flushed, so
//! any step may be interrupted.

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use shoal_host::flush;
use shoal_runtime::docker::{CopyMark, LocalVolume, copy_files};
use shoal_scheduler::{
    mirror::{Duty, MirroredVolume, Record, Serving, Term},
    recovery::{Finding, Holding},
    volume::{CopyFailure, MovedVolume, SavedVolume},
};
use tokio::time::sleep;

use super::Mirror;
use crate::{
    files, locked, machine::reservation::Reservation, moving::receiving::swap,
    snapshots::Snapshots, standbys::replacing,
};

const AGAIN_AFTER: Duration = Duration::from_secs(2);
/// How long this work waits for a snapshot of the same volume.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// The room that an image needs for each file, because ext4 has one inode for so many bytes.
const BYTES_PER_FILE: u64 = 16 << 10;

pub(super) async fn run(snapshots: &Snapshots, mirror: &Mirror) {
    let (mut duty, mut helper) = (mirror.duty.subscribe(), mirror.helper.subscribe());
    let mut mounted_in = helper
        .borrow()
        .is_mounted
        .then(|| helper.borrow().image.header.stamp.term);
    loop {
        let (wanted, status) = (
            duty.borrow_and_update().clone(),
            helper.borrow_and_update().clone(),
        );
        let volumes = Volumes {
            snapshots,
            mirror,
            header: &status.image.header,
        };
        let is_served = status.is_mounted && matches!(wanted, None | Some(Duty::Serve(_)));
        let term = is_served.then_some(volumes.term());
        if std::mem::replace(&mut mounted_in, term) != term || term.is_none() {
            volumes.unmount_all().await;
        }
        let result = match &wanted {
            Some(Duty::Serve(serving)) => volumes.arrange(serving, status.is_mounted).await,
            _ => Ok(()),
        };
        let trouble = result.err();
        if std::mem::replace(&mut locked(&mirror.work).trouble, trouble.clone()) != trouble
            && let Some(CopyFailure { reason: error, .. }) = &trouble
        {
            tracing::warn!(app = %mirror.name, %error, "can't put mirrored volumes in place");
        }
        tokio::select! {
            _ = duty.changed() => {}
            _ = helper.changed() => {}
            () = sleep(AGAIN_AFTER), if trouble.is_some() || term.is_some() => {}
        }
    }
}

struct Volumes<'a> {
    snapshots: &'a Snapshots,
    mirror: &'a Mirror,
    header: &'a Record,
}

impl Volumes<'_> {
    const fn term(&self) -> Term {
        self.header.stamp.term
    }

    fn path_of(&self, volume: &str) -> PathBuf {
        self.mirror.place.mount_point().join("volumes").join(volume)
    }

    async fn with_files<T: Send + 'static>(
        &self,
        volume: &str,
        work: impl FnOnce(PathBuf) -> io::Result<T> + Send + 'static,
    ) -> Result<T, CopyFailure> {
        let path = self.path_of(volume);
        files::blocking(move || work(path))
            .await
            .map_err(|error| self.snapshots.machine.file_failure(volume, &error))
    }

    /// This needs no engine.
    async fn unmount_all(&self) {
        for volume in self
            .header
            .volumes
            .keys()
            .filter_map(|name| self.snapshots.machine.expected_volume(name))
        {
            // Mounting tries this again, and reports the error.
            let _ = files::blocking(move || volume.unmount_mirror()).await;
        }
        locked(&self.mirror.work).attached.clear();
    }

    async fn arrange(&self, serving: &Serving, is_mounted: bool) -> Result<(), CopyFailure> {
        let (Some(wanted), listed) = (&serving.volumes, &self.header.volumes) else {
            return Ok(());
        };
        if serving
            .claim
            .as_ref()
            .is_some_and(|claim| claim.starts_empty)
        {
            let bytes = super::fitness::bytes_of(
                &self.snapshots.machine,
                wanted
                    .iter()
                    .map(|(name, one)| (name.clone(), one.folder.clone()))
                    .collect(),
            )
            .await;
            locked(&self.mirror.work).size = shoal_mirror::size_for(bytes);
        }
        let is_listing = locked(&self.mirror.work)
            .listing
            .as_ref()
            .is_some_and(|(term, volumes)| *term == self.term() && volumes != listed);
        if !is_mounted
            || is_listing
            || serving.stored.stamp.term != self.term()
            || serving.stored.volumes != *listed
        {
            return Ok(());
        }
        let (mut next, mut result) = (listed.clone(), self.delete_unlisted().await);
        for name in listed
            .keys()
            .filter(|name| !wanted.contains_key(*name) && !serving.in_use.contains(*name))
        {
            result = result.and(
                self.copy_out(name, serving.restored.contains(name))
                    .await
                    .map(|()| next.retain(|other, _| other != name)),
            );
        }
        for (name, volume) in wanted
            .iter()
            .filter(|(name, _)| !serving.in_use.contains(*name))
        {
            if listed
                .get(name)
                .is_none_or(|generation| *generation < volume.generation)
            {
                result =
                    result.and(self.copy_in(name, volume).await.map(|exists| {
                        next.extend(exists.then(|| (name.clone(), volume.generation)))
                    }));
            } else if !locked(&self.mirror.work).attached.contains(name) {
                result = result.and(self.mount(name, volume).await);
            }
        }
        // Meanwhile, a task may have started on a volume that is no longer wanted.
        if matches!(&*self.mirror.duty.borrow(), Some(Duty::Serve(now)) if now.volumes.as_ref().is_some_and(|now| now.keys().eq(wanted.keys())))
        {
            locked(&self.mirror.work).listing = Some((self.term(), next));
        }
        result
    }

    /// Frees the room of volumes that were copied out, and of half copies.
    async fn delete_unlisted(&self) -> Result<(), CopyFailure> {
        let listed = self.header.volumes.clone();
        self.with_files("", move |folder| {
            let names = crate::repository::entries(&folder).into_iter();
            names
                .filter(|name| !listed.contains_key(name))
                .try_for_each(|name| fs::remove_dir_all(folder.join(name)))
        })
        .await
    }

    /// Keeps snapshots and restores away from a volume that no container uses.
    async fn reserve(&self, name: &str) -> Result<Reservation<'_>, CopyFailure> {
        let alone = Reservation::of(&self.snapshots.machine, &[name.to_owned()], WAIT_MAX).await?;
        replacing::check_unused(&self.snapshots.machine, name, true).await?;
        locked(&self.mirror.work).attached.remove(name);
        Ok(alone)
    }

    async fn create(
        &self,
        name: &str,
        wanted: Option<&MirroredVolume>,
    ) -> Result<LocalVolume, CopyFailure> {
        let labels = wanted
            .into_iter()
            .flat_map(|one| one.saved.labels.clone())
            .collect();
        self.snapshots
            .machine
            .engine
            .create_volume(name, labels)
            .await
            .map_err(|refusal| self.snapshots.machine.engine_failure(refusal))?;
        self.snapshots.machine.existing(name).await
    }

    /// Saves the files that the image is about to hide or replace, unless they are a copy.
    async fn save_hidden(
        &self,
        volume: &LocalVolume,
        wanted: Option<&MirroredVolume>,
    ) -> Result<(), CopyFailure> {
        if volume.is_mirrored() || volume.folder().is_some() {
            return Ok(());
        }
        let saved = wanted.map_or_else(
            || SavedVolume {
                volume: MovedVolume {
                    name: volume.name.clone(),
                    service: self.mirror.name.clone(),
                    first_used_at: 0,
                },
                labels: Default::default(),
                is_former: true,
            },
            |one| one.saved.clone(),
        );
        let (service, holding) = (
            saved.volume.service.clone(),
            replacing::holding(volume).await,
        );
        if let Some(snapshot) =
            replacing::set_aside(self.snapshots, &format!("{service}.1"), &[saved], true).await?
        {
            tracing::warn!(volume = %volume.name, %snapshot, "a mirror has replaced the files of a volume, which are kept as a snapshot: see shoal snapshot ls");
            if !matches!(holding, Ok(Holding::Left)) {
                let finding = Finding::SetAside { service, snapshot };
                self.snapshots.machine.tell(finding).await;
            }
        }
        Ok(())
    }

    async fn mount(&self, name: &str, wanted: &MirroredVolume) -> Result<(), CopyFailure> {
        let (volume, folder) = (
            self.create(name, Some(wanted)).await?,
            wanted.folder.clone(),
        );
        self.save_hidden(&volume, Some(wanted)).await?;
        let _alone = self.reserve(name).await?;
        self.with_files(name, move |path| {
            volume.mount_mirror(&path, folder.as_deref().map(Path::new))
        })
        .await?;
        locked(&self.mirror.work).attached.insert(name.to_owned());
        Ok(())
    }

    /// Returns false for a volume that only an earlier spec had, and that is gone.
    async fn copy_in(&self, name: &str, wanted: &MirroredVolume) -> Result<bool, CopyFailure> {
        let (snapshots, is_listed) = (self.snapshots, self.header.volumes.contains_key(name));
        let found = snapshots
            .machine
            .engine
            .volume(name)
            .await
            .map_err(|refusal| snapshots.machine.engine_failure(refusal))?;
        let is_restored = found.as_ref().is_some_and(LocalVolume::is_restored);
        let refusal = match &found {
            // The restored snapshot did not have this volume.
            _ if is_listed && !is_restored => return Ok(true),
            None if wanted.saved.is_former => return Ok(false),
            None if wanted.has_home && wanted.folder.is_none() => {
                Some("is missing. If its disk is not mounted, mount it")
            }
            Some(found) if found.is_mirrored() && !is_restored => {
                Some("has only outdated files. Restore a snapshot or a backup")
            }
            Some(found)
                if !wanted.has_home
                    && CopyMark::of(&found.data).is_some_and(|mark| !mark.is_saved) =>
            {
                Some("is an outdated copy. Remove it, or use shoal volume adopt")
            }
            _ => None,
        };
        if let Some(why) = refusal {
            return Err(CopyFailure::lasting(format!("volume {name} {why}")));
        }
        let (volume, _alone) = (
            self.create(name, Some(wanted)).await?,
            self.reserve(name).await?,
        );
        let (own, folder, may_create) = (volume.clone(), wanted.folder.clone(), !wanted.has_home);
        let source = self
            .with_files(name, move |_| {
                own.uncover(folder.as_deref().map(Path::new), may_create)
            })
            .await?;
        self.make_room(name, source.clone()).await?;
        let mark = replacing::mark_of(&wanted.saved);
        self.with_files(name, move |path| {
            let new = path.with_file_name(".new");
            match fs::create_dir(path.with_file_name("")) {
                Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
                _ => copy_files(&source, &new)?,
            }
            swap(&new, &path, is_listed)?;
            fs::remove_dir_all(new)?;
            flush::surroundings(&path)?;
            volume.note_copied_into_mirror(&mark)
        })
        .await?;
        Ok(true)
    }

    /// Asks the helper for a larger image if the files at `source` would not fit.
    async fn make_room(&self, name: &str, source: PathBuf) -> Result<(), CopyFailure> {
        let point = self.mirror.place.mount_point();
        let (needed, disk) = self
            .with_files(name, move |_| {
                Ok((
                    files::Fingerprint::of_unused(&[source])?,
                    rustix::fs::statvfs(point)?,
                ))
            })
            .await?;
        if needed.bytes + files::SPARE_BYTES < disk.f_bavail * disk.f_frsize
            && needed.entries < disk.f_ffree
        {
            return Ok(());
        }
        let used = ((disk.f_blocks - disk.f_bavail) * disk.f_frsize + needed.bytes)
            .max((disk.f_files - disk.f_ffree + needed.entries) * BYTES_PER_FILE);
        locked(&self.mirror.work).size = shoal_mirror::size_for(used);
        Err(CopyFailure::interruption(format!(
            "volume {name} waits until the image has grown"
        )))
    }

    /// If a user has `restored` the volume meanwhile, its own files stay.
    async fn copy_out(&self, name: &str, restored: bool) -> Result<(), CopyFailure> {
        let volume = self.create(name, None).await?;
        let (alone, own) = (self.reserve(name).await?, volume.clone());
        self.with_files(name, move |_| own.unmount_mirror()).await?;
        if restored && volume.is_restored() {
            return self
                .with_files(name, move |_| {
                    volume.forget_mirror().and(volume.leave_mirror())
                })
                .await;
        }
        if !crate::moving::receiving::has_only_outdated_files(&volume).await {
            volume
                .forget_mirror()
                .map_err(|error| self.snapshots.machine.file_failure(name, &error))?;
        }
        drop(alone);
        self.save_hidden(&volume, None).await?;
        let _alone = self.reserve(name).await?;
        let bytes = files::usage(&self.path_of(name), Duration::MAX)
            .await
            .map_err(|error| self.snapshots.machine.file_failure(name, &error))?
            .bytes;
        self.with_files(name, move |path| {
            let new = volume.data.with_file_name("shoal-arriving");
            if files::free_bytes(&volume.data.with_file_name(""))? < bytes + files::SPARE_BYTES {
                return Err(io::Error::other(format!(
                    "to leave the mirror, they need {} MiB of room",
                    (bytes + files::SPARE_BYTES) >> 20
                )));
            }
            copy_files(&path, &new)?;
            volume.prepare_arrival(&new)?;
            // A crash may have come while the files went into a folder.
            fs::create_dir_all(&volume.data)?;
            swap(&new, &volume.data, true)?;
            volume.leave_mirror()?;
            fs::remove_dir_all(new)?;
            flush::surroundings(&volume.data)
        })
        .await
    }
}
