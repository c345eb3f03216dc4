//! The state of the images of mirrored volumes. `mirrored/` has the loops that work on them.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::DirBuilder,
    os::unix::fs::DirBuilderExt,
    path::PathBuf,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use shoal_mirror::{Place, Status};
use shoal_scheduler::{
    mirror::{Duty, ImageStatus, Term},
    spec::ServiceSpec,
    volume::CopyFailure,
};
use tokio::sync::watch;

use crate::{locked, machine::Machine};

/// If mounts fail for this long, another replica takes over.
const MOUNT_TIME_MAX: Duration = Duration::from_secs(30);

pub(crate) struct Mirror {
    pub(crate) name: String,
    /// The folder with the replica, and the one with sockets and mounts.
    pub(crate) folders: [PathBuf; 2],
    pub(crate) place: Place,
    /// `None`: the peer has not decided yet.
    pub(crate) duty: watch::Sender<Option<Duty>>,
    /// The helper's last answer.
    pub(crate) helper: watch::Sender<Status>,
    pub(crate) work: Mutex<Work>,
}

#[derive(Default)]
pub(crate) struct Work {
    pub(crate) attached: BTreeSet<String>,
    /// The list of volumes that the helper should record in this term.
    pub(crate) listing: Option<(Term, BTreeMap<String, u64>)>,
    /// The size that the image needs for the volumes that it is about to get, in bytes. 0: they are not measured yet.
    pub(crate) size: u64,
    pub(crate) trouble: Option<CopyFailure>,
    /// Since when mounts have failed, and when and why that was last found to take too long.
    failing_since: Option<Instant>,
    gave_up: Option<(Instant, String)>,
    /// When a primary last called.
    pub(crate) called_at: Option<Instant>,
}

impl Mirror {
    /// Finds out what an earlier run of the agent has left. `None`: this machine runs no containers.
    pub(crate) fn find(machine: &Machine, name: &str) -> Option<Self> {
        let (disk, run) = (
            machine.mirrored_folder().join(name),
            machine.engine.mounts()?.of_mirror(name),
        );
        // If this fails, so does the start of the helper.
        let _ = DirBuilder::new().recursive(true).mode(0o700).create(&run);
        let place = Place::new(disk.clone(), run.clone());
        let status = place.ask(None).unwrap_or_else(|_| place.status_on_disk());
        let volumes = status
            .image
            .header
            .volumes
            .keys()
            .filter(|_| status.is_mounted);
        let attached = volumes
            .filter(|name| {
                machine
                    .expected_volume(name)
                    .is_some_and(|volume| volume.has_mirror_mounted())
            })
            .cloned()
            .collect();
        Some(Self {
            name: name.to_owned(),
            folders: [disk, run],
            place,
            duty: watch::Sender::default(),
            helper: watch::Sender::new(status),
            work: Work {
                attached,
                ..Work::default()
            }
            .into(),
        })
    }

    /// Whether the replica still has one of these volumes. Fails if nobody is copying them out.
    pub(crate) fn has_any(&self, volumes: &[String]) -> Result<bool, CopyFailure> {
        let status = self.status();
        let is_listed = volumes
            .iter()
            .any(|name| status.header.volumes.contains_key(name));
        let is_idle = status.proposal.is_none() && !status.is_fed;
        let idleness = is_idle.then(|| {
            CopyFailure::interruption("its machine or most others are missing".to_owned())
        });
        locked(&self.work)
            .trouble
            .clone()
            .or(idleness)
            .filter(|_| is_listed)
            .map_or(Ok(is_listed), Err)
    }

    pub(crate) fn status(&self) -> ImageStatus {
        let (
            Status {
                mut image,
                is_mounted,
                ..
            },
            mut work,
        ) = (self.helper.borrow().clone(), locked(&self.work));
        if is_mounted {
            image.attached.clone_from(&work.attached);
        }
        image.trouble = image
            .trouble
            .or(work.trouble.clone().map(|failure| failure.reason));
        let lacks_volume = match &*self.duty.borrow() {
            Some(Duty::Serve(serving)) => serving.volumes.iter().flatten().any(|(name, _)| {
                image.header.volumes.contains_key(name) && !image.attached.contains(name)
            }),
            _ => false,
        };
        work.failing_since = (lacks_volume && image.trouble.is_some())
            .then(|| work.failing_since.unwrap_or_else(Instant::now));
        if work
            .failing_since
            .is_some_and(|since| since.elapsed() > MOUNT_TIME_MAX)
        {
            work.gave_up = Some(Instant::now()).zip(image.trouble.clone());
        }
        // The failure must outlast the handover, which ends the attempts.
        if let Some((_, words)) = work
            .gave_up
            .as_ref()
            .filter(|(at, _)| at.elapsed() < MOUNT_TIME_MAX)
        {
            (image.is_broken, image.trouble) = (true, Some(words.clone()));
        }
        image
    }
}

/// The images of mirrored volumes on this machine.
pub(crate) struct Mirrors {
    pub(crate) machine: Arc<Machine>,
    by_name: Mutex<BTreeMap<String, Arc<Mirror>>>,
}

impl Mirrors {
    pub(crate) fn new(machine: &Arc<Machine>) -> Self {
        Self {
            machine: machine.clone(),
            by_name: Default::default(),
        }
    }

    /// `start` gets a mirror that was not open yet.
    pub(crate) fn open(&self, name: &str, start: impl FnOnce(&Arc<Mirror>)) -> Option<Arc<Mirror>> {
        let mut all = locked(&self.by_name);
        if !all.contains_key(name) && ServiceSpec::may_name_mirror(name) {
            let mirror = Arc::new(Mirror::find(&self.machine, name)?);
            start(&mirror);
            all.insert(name.to_owned(), mirror);
        }
        all.get(name).cloned()
    }

    /// Notes that a restore is about to unmount a volume. The caller must have reserved it.
    pub(crate) fn note_detached(&self, volume: &str) {
        for mirror in locked(&self.by_name).values() {
            locked(&mirror.work).attached.remove(volume);
        }
    }

    pub(crate) fn mirror(&self, name: &str) -> Option<Arc<Mirror>> {
        locked(&self.by_name).get(name).cloned()
    }

    pub(crate) fn places_of_mirrors(&self) -> Vec<shoal_mirror::Place> {
        locked(&self.by_name)
            .values()
            .map(|mirror| mirror.place.clone())
            .collect()
    }

    /// Whether the replica of an image on this machine has a volume.
    pub(crate) fn has_replica_of(&self, volume: &str) -> bool {
        locked(&self.by_name).values().any(|mirror| {
            mirror
                .helper
                .borrow()
                .image
                .header
                .volumes
                .contains_key(volume)
        })
    }
}
