//! Makes a standby the app's data, by a rename for each volume. An attempt that was interrupted can be repeated.

use std::{
    collections::HashMap,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use shoal_membership::NodeId;
use shoal_runtime::docker::{CopyMark, LocalVolume, copy_files};
use shoal_scheduler::{
    recovery::Holding,
    volume::{CopyFailure, SavedVolume, SnapshotResult},
};
use shoal_standby::{Aliases, Pass, Round, Standby};
use tokio::sync::OwnedMutexGuard;

use super::{
    Held, Standbys, answers, origin, replacing, session::Session, slot_of, threads::Priority,
    whole_round,
};
use crate::{
    files, locked,
    machine::{Machine, reservation::Reservation},
    repository,
    snapshots::Snapshots,
    wire::{self, Request, RoundOffer},
};

const WAIT_MAX: Duration = Duration::from_secs(60);

/// The round from which a slot's data on this machine descends. Without this note, the next round only takes longer.
#[derive(Default)]
pub(super) struct Descent {
    pub(super) round: u64,
    pub(super) aliases: Aliases,
}

impl Descent {
    fn file(machine: &Machine, slot: &str) -> PathBuf {
        origin::note_of(machine, slot).with_extension("round")
    }

    pub(super) fn of(machine: &Machine, slot: &str) -> Self {
        let bytes = fs::read(Self::file(machine, slot)).unwrap_or_default();
        let parts = bytes.split_first_chunk();
        parts
            .map(|(round, aliases)| Self {
                round: u64::from_le_bytes(*round),
                aliases: Aliases::from_bytes(aliases),
            })
            .unwrap_or_default()
    }
}

/// The file in a standby whose round may be older than the files that a move has left on this machine.
const UNKNOWN_DESCENT: &str = "unknown-descent";

impl Held {
    /// Whether a later home has sent its round, after the data had left this machine.
    fn follows_own_files(&self) -> bool {
        !self.standby.folder().join(UNKNOWN_DESCENT).exists()
    }

    /// This blocks.
    pub(crate) fn note_unknown_descent(&self) -> io::Result<()> {
        let folder = self.standby.folder();
        File::create(folder.join(UNKNOWN_DESCENT))?;
        File::open(folder)?.sync_all()
    }

    pub(super) fn note_round_of_home(&self) {
        // If it stays, a failover saves the old files although it need not.
        let _ = fs::remove_file(self.standby.folder().join(UNKNOWN_DESCENT));
    }
}

/// Gets a keeper's copy into this machine's standby. Returns false if that copy is a snapshot.
pub(crate) async fn bring(
    standbys: &Standbys,
    keeper: NodeId,
    copy: &str,
) -> Result<bool, CopyFailure> {
    let machine = &*standbys.machine;
    // The keeper may have passed it on before.
    let is_here = standbys
        .standby_with(copy)
        .await
        .is_some_and(|held| keeper == machine.me() || !held.standby.is_bad());
    if is_here || keeper == machine.me() || !machine.knows_standbys(keeper) {
        return Ok(is_here);
    }
    struct Expecting(Arc<Held>);
    impl Drop for Expecting {
        fn drop(&mut self) {
            locked(&self.0.state).expected = None;
        }
    }
    let expecting = Expecting(standbys.standby(repository::split(copy)?.0).await?);
    locked(&expecting.0.state).expected = Some(keeper);
    std::mem::take(&mut locked(&expecting.0.state).readers).cancel();
    wire::ask(
        machine,
        keeper,
        &Request::PassOn {
            copy: copy.to_owned(),
        },
    )
    .await
}

/// The other side of [`bring`].
pub(crate) async fn pass_on(
    standbys: &Standbys,
    to: NodeId,
    copy: &str,
) -> Result<bool, CopyFailure> {
    let machine = &*standbys.machine;
    crate::other_disk::check(machine)?;
    let Some(held) = standbys.standby_with(copy).await else {
        return Ok(false);
    };
    let (_locks, (round, aliases)) = held
        .work(machine, (held.seize().await, Priority::High), |standby| {
            Ok((whole_round(standby)?, standby.aliases().unwrap_or_default()))
        })
        .await?;
    let volumes = repository::entries(&held.standby.files())
        .into_iter()
        .map(|name| (name.clone(), held.standby.files().join(name)));
    let mut session = Session::new(machine, &held.name, volumes.collect(), aliases);
    // The round may be older than a pattern.
    session.exclusions.clear();
    session.recorded = vec![repository::split(copy)?.1.to_owned()];
    let offer = RoundOffer {
        name: held.name.clone(),
        bytes: round.bytes,
        data: round.data,
        continues: round.number,
        is_patient: false,
        is_awaited: true,
    };
    if !session.connect(&[to], &offer, 0).await.remove(0)? {
        return Err(CopyFailure::lasting(format!(
            "{} has too little room on its disk for {} MiB",
            machine.name_of(to),
            round.bytes.div_ceil(1 << 20)
        )));
    }
    session.pass(Pass::Whole).await?;
    session.finish_one(Some(round)).await.map(|_| true)
}

/// A standby that was checked, and that nothing else uses.
pub(crate) struct Promotion<'a> {
    snapshots: &'a Snapshots,
    held: Arc<Held>,
    locks: Arc<[OwnedMutexGuard<()>; 2]>,
    pub(crate) round: Round,
    /// `None`: an earlier attempt has noted them.
    aliases: Option<Aliases>,
}

impl<'a> Promotion<'a> {
    pub(crate) async fn begin(standbys: &'a Standbys, copy: &str) -> Result<Self, CopyFailure> {
        let machine = &*standbys.machine;
        let (name, id) = repository::split(copy)?;
        let held = standbys.standby(name).await?;
        // Its repair may take long.
        if held.standby.is_bad() {
            return Err(held.failure(machine, &shoal_standby::Error::Bad));
        }
        let checking = |standby: &Standby| {
            Ok(match standby.round().filter(|_| standby.is_taken()) {
                Some(round) => (round, None),
                None => (
                    whole_round(standby)?,
                    Some(standby.aliases().unwrap_or_default()),
                ),
            })
        };
        let (locks, (round, aliases)) = held
            .work(machine, (held.seize().await, Priority::High), checking)
            .await?;
        match answers(&round, id) {
            true => Ok(Self {
                snapshots: &standbys.snapshots,
                held,
                locks: locks.into(),
                round,
                aliases,
            }),
            false => Err(CopyFailure::interruption(format!(
                "{} no longer has standby {id}",
                machine.own_name()
            ))),
        }
    }

    fn source(&self, volume: &str) -> PathBuf {
        self.held.standby.files().join(volume)
    }

    /// Replaces volumes of this machine. Returns the snapshot with their earlier data, if they had any of their own.
    pub(crate) async fn restore(mut self, slot: &str, volumes: &[SavedVolume]) -> SnapshotResult {
        let (snapshots, mut waiting, mut replaced) = (self.snapshots, Vec::new(), Vec::new());
        for saved in volumes
            .iter()
            .filter(|one| !one.is_former || self.round.volumes.contains(&one.volume.name))
        {
            let name = &saved.volume.name;
            let found = snapshots
                .machine
                .volume(name)
                .await
                .map_err(|refusal| snapshots.machine.engine_failure(refusal))?;
            if self.source(name).exists() {
                replacing::check_unused(&snapshots.machine, name, true).await?;
                waiting.push(saved);
                if !self.succeeds(found, saved).await {
                    replaced.push(saved.clone());
                }
            } else if !self.round.volumes.contains(name)
                || found.is_none_or(|found| CopyMark::of(&found.data).is_none())
            {
                return Err(CopyFailure::lasting(format!(
                    "standby {} has no volume {name}",
                    self.round.id
                )));
            }
        }
        let aside = replacing::set_aside(snapshots, slot, &replaced, true).await?;
        for saved in waiting {
            // No snapshot need have this data, and the takeover may still fail.
            let mark = CopyMark {
                is_saved: false,
                ..replacing::mark_of(saved)
            };
            self.place(
                &saved.volume.name,
                saved.labels.clone().into_iter().collect(),
                mark,
            )
            .await?;
        }
        Ok(aside)
    }

    /// Whether a volume only has what a move has left behind before this round.
    async fn succeeds(&self, found: Option<LocalVolume>, saved: &SavedVolume) -> bool {
        let Some(found) = found.filter(|one| {
            self.round.home != self.snapshots.machine.me().to_string()
                && one.mismatch().is_none()
                && !one.is_mirrored()
                && !self.snapshots.machine.has_exclusions([&one.name])
        }) else {
            return false;
        };
        CopyMark::of(&found.data).is_some_and(|mark| {
            mark.sent_by.is_none() && mark.first_used_at == saved.volume.first_used_at
        }) && self.held.follows_own_files()
            && replacing::holding(&found)
                .await
                .is_ok_and(|holding| holding != Holding::Own)
    }

    /// Replaces one volume, whatever it has.
    pub(crate) async fn place(
        &mut self,
        name: &str,
        labels: HashMap<String, String>,
        mark: CopyMark,
    ) -> Result<(), CopyFailure> {
        let (snapshots, slot) = (self.snapshots, slot_of(&self.held.name));
        let real = snapshots
            .machine
            .engine
            .create_volume(name, labels)
            .await
            .map_err(|refusal| snapshots.machine.engine_failure(refusal))?;
        if let Some(aliases) = self.aliases.take() {
            let descent = [&self.round.number.to_le_bytes()[..], &aliases.to_bytes()].concat();
            origin::note(&snapshots.machine, slot, self.round.fingerprint)
                .and_then(|()| fs::write(Descent::file(&snapshots.machine, slot), descent))
                .map_err(|error| snapshots.machine.file_failure(name, &error))?;
        }
        crate::folders::departures::note_arrival(&snapshots.machine, name, mark.sent_by.is_some())
            .await;
        let (source, is_mirrored) = (self.source(name), snapshots.mirrors.has_replica_of(name));
        let _alone = Reservation::of(
            &snapshots.machine,
            &Vec::from_iter(is_mirrored.then(|| name.to_owned())),
            WAIT_MAX,
        )
        .await?;
        snapshots.mirrors.note_detached(name);
        let placing = self.held.work(
            &snapshots.machine,
            (self.locks.clone(), Priority::High),
            move |standby| {
                let source = within_reach(standby, source, &real.data)?;
                real.prepare_arrival(&source)?;
                mark.put(&real.data)?;
                move_over(&source, &real.data)?;
                // It must be newer than the files.
                mark.put(&real.data)?;
                Ok(if is_mirrored {
                    real.note_restore()
                } else {
                    Ok(())
                }?)
            },
        );
        placing.await.map(drop)
    }
}

/// Returns files that a rename can put in the target's place. A standby on another disk is copied, and stays whole.
fn within_reach(standby: &Standby, source: PathBuf, target: &Path) -> io::Result<PathBuf> {
    let (probe, near) = (
        standby.folder().join("probe"),
        target.with_file_name("shoal-arriving"),
    );
    source.symlink_metadata()?;
    // Only an interrupted attempt leaves it.
    let _ = fs::remove_dir_all(&near);
    fs::create_dir_all(&probe)?;
    match fs::rename(probe, &near) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
            let needed = files::Fingerprint::of_unused(std::slice::from_ref(&source))?.bytes
                + files::SPARE_BYTES;
            if files::free_bytes(&target.with_file_name(""))? < needed {
                return Err(io::Error::other(format!(
                    "the disk for volumes lacks room for {} MiB",
                    needed.div_ceil(1 << 20)
                )));
            }
            copy_files(&source, &near).inspect_err(|_| drop(fs::remove_dir_all(&near)))?;
            Ok(near)
        }
        renamed => renamed
            .and_then(|()| fs::remove_dir(near))
            .and_then(|()| standby.give_up())
            .map(|()| source),
    }
}

/// Replaces a folder.
fn move_over(source: &Path, target: &Path) -> io::Result<()> {
    let above = target.with_file_name("");
    let spent = tempfile::Builder::new()
        .prefix("shoal-spent")
        .tempdir_in(&above)?;
    if target.exists() {
        fs::rename(target, spent.path().join("data"))?;
    }
    // The app need not wait until the replaced files are deleted.
    std::thread::spawn(move || drop(spent));
    fs::rename(source, target)?;
    File::open(above)?.sync_all()
}
