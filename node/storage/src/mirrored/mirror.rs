//! What the loops of one image share.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::DirBuilder,
    os::unix::fs::DirBuilderExt,
    path::PathBuf,
    sync::Mutex,
    time::{Duration, Instant},
};

use shoal_mirror::{Place, Status};
use shoal_scheduler::{
    mirror::{Duty, ImageStatus, Term},
    volume::CopyFailure,
};
use tokio::sync::watch;

use crate::{Shared, locked};

/// If mounts fail for this long, another replica takes over.
const MOUNT_TIME_MAX: Duration = Duration::from_secs(30);

pub(crate) struct Mirror {
    pub(super) name: String,
    /// The folder with the replica, and the one with sockets and mounts.
    pub(super) folders: [PathBuf; 2],
    pub(super) place: Place,
    /// `None`: the peer has not decided yet.
    pub(super) duty: watch::Sender<Option<Duty>>,
    /// The helper's last answer.
    pub(super) helper: watch::Sender<Status>,
    pub(super) work: Mutex<Work>,
}

#[derive(Default)]
pub(super) struct Work {
    pub(super) attached: BTreeSet<String>,
    /// The list of volumes that the helper should record in this term.
    pub(super) listing: Option<(Term, BTreeMap<String, u64>)>,
    /// The size that the image needs for the volumes that it is about to get, in bytes. 0: they are not measured yet.
    pub(super) size: u64,
    pub(super) trouble: Option<CopyFailure>,
    /// Since when mounts have failed, and when and why that was last found to take too long.
    failing_since: Option<Instant>,
    gave_up: Option<(Instant, String)>,
    /// When a primary last called.
    pub(super) called_at: Option<Instant>,
}

impl Mirror {
    /// Finds out what an earlier run of the agent has left. `None`: this machine runs no containers.
    pub(super) fn find(shared: &Shared, name: &str) -> Option<Self> {
        let (disk, run) = (
            shared.mirrored_folder().join(name),
            shared.engine.mounts()?.of_mirror(name),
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
                shared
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

    pub(super) fn status(&self) -> ImageStatus {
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
