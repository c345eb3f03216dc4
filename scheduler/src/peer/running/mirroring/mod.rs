//! This node's part in [mirrored volumes](crate::mirror). An app has one image, with the name of its stack.
//!
//! The registry says which node should be the primary, and the voters say which may. If the home's replica is stale, the
//! home counts as sick, and the [rule for recovery](crate::recovery) lets a current one take over. Tasks run only while their
//! volumes are where the record says (`tasks.rs`).

mod app;
mod claiming;
mod image;
mod replicas;
mod tasks;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use image::Image;
use shoal_membership::NodeId;

use crate::{
    mirror::{Duty, ImageStatus},
    observed::ImageReport,
    peer::{Knowledge, orders::volume::group::Group},
    recovery::DiskFault,
    task::ServiceId,
};

/// How often a node that waits for a lease or its turn looks again.
const PACE: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub(crate) struct Mirroring {
    images: BTreeMap<String, Image>,
    /// The images for which a task has waited that is still there.
    awaited: BTreeSet<String>,
}

/// What this node's tasks and moves do with volumes.
struct Usage<'a> {
    awaited: &'a BTreeSet<String>,
    in_use: BTreeSet<String>,
    /// The groups that are leaving this node.
    frozen: Vec<&'a Group>,
    moving: Option<(&'a Group, NodeId)>,
}

impl Mirroring {
    pub(crate) fn note(&mut self, image: String, status: ImageStatus) {
        let known = &mut self.images.entry(image.clone()).or_default().status;
        match [&*known, &status].map(|one| one.proposal.as_ref().map(|record| record.current.len()))
        {
            [Some(_), None] => {
                tracing::info!(app = %image, "this node no longer has the mirror mounted")
            }
            [before, Some(disks)] if before != Some(disks) => {
                tracing::info!(app = %image, disks, "this node writes to the mirror")
            }
            _ => {}
        }
        *known = status;
    }

    pub(crate) fn duties(&self) -> impl Iterator<Item = (&String, &Duty)> {
        self.images
            .iter()
            .filter_map(|(name, image)| Some((name, image.duty.as_ref()?)))
    }

    pub(super) fn leases(&self) -> impl Iterator<Item = ServiceId> {
        self.images
            .values()
            .flat_map(|image| image.leases.iter().copied())
    }

    pub(super) fn look_again_at(&self, now: Duration) -> Option<Duration> {
        self.images
            .values()
            .any(|image| image.is_waiting)
            .then(|| now + PACE)
    }

    pub(super) fn is_primary(&self) -> bool {
        self.images
            .values()
            .any(|image| image.status.proposal.is_some())
    }

    pub(super) fn reports(&self, known: &Knowledge) -> Vec<(String, ImageReport)> {
        self.images
            .iter()
            .filter_map(|(name, image)| Some((name.clone(), image.report(known)?)))
            .collect()
    }

    /// The volumes that this node can't get from their images.
    pub(super) fn faults(&self) -> Vec<DiskFault> {
        let mut all = Vec::new();
        for image in self.images.values().filter(|image| image.is_home) {
            let words = match image.status.is_broken {
                true => &format!(
                    "its replica can't be used: {}",
                    image.status.trouble.as_deref().unwrap_or_default()
                ),
                false if image.is_stale => "its replica lacks the latest writes",
                false => continue,
            };
            let volumes = image
                .app
                .listed_in(&image.claiming.latest.record)
                .into_iter();
            all.extend(volumes.map(|name| DiskFault {
                volume: Some(name),
                words: words.to_owned(),
                is_readable: false,
            }));
        }
        all
    }

    /// Adds the images that services want, and forgets those that are gone. Returns whether there are any.
    fn find_images(&mut self, known: &mut Knowledge) -> bool {
        let wanted = BTreeSet::from_iter(
            known
                .desired
                .catalog
                .services()
                .values()
                .filter_map(|one| one.spec.mirror()),
        );
        self.images.retain(|name, image| {
            wanted.contains(name.as_str()) || image.status != ImageStatus::default()
        });
        known
            .leased
            .exchanges
            .retain(|name, _| self.images.contains_key(name));
        for name in wanted {
            self.images.entry(name.to_owned()).or_default();
        }
        !self.images.is_empty()
    }
}
