//! Carries out the peer's duties for mirrored volumes. `node/mirror/` has the data path.
//!
//! Each image on this machine has a [`Mirror`], with three loops: one runs and asks the helper (`supervising.rs`), one carries
//! its bytes (`carrying.rs`), and one puts volumes into the image and takes them out (`volumes.rs`).

pub(crate) mod carrying;
pub(crate) mod fitness;
mod mirror;
pub(crate) mod supervising;
mod volumes;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

pub(crate) use mirror::Mirror;
use shoal_scheduler::{mirror::Duty, recovery::Finding, spec::ServiceSpec};

use crate::{Shared, Storage, locked, repository};

/// The images of mirrored volumes, by their names.
#[derive(Default)]
pub(crate) struct Mirrors(Mutex<BTreeMap<String, Arc<Mirror>>>);

impl Storage {
    /// Finds the images of earlier runs. This blocks. The peer must get the findings before its first input.
    pub fn find_images(&self) -> Vec<Finding> {
        let all = repository::entries(&self.0.mirrored_folder())
            .into_iter()
            .filter_map(|name| open(&self.0, &name));
        all.map(|mirror| Finding::Image(mirror.name.clone(), Box::new(mirror.status())))
            .collect()
    }

    /// Takes what the peer wants done with images.
    pub fn follow_duties<'a>(&self, duties: impl Iterator<Item = (&'a String, &'a Duty)>) {
        for (name, duty) in duties {
            let mirror = match duty {
                Duty::Serve(_) => open(&self.0, name),
                _ => self.0.mirror(name),
            };
            if let Some(mirror) =
                mirror.filter(|mirror| mirror.duty.borrow().as_ref() != Some(duty))
            {
                mirror.duty.send_replace(Some(duty.clone()));
            }
        }
    }
}

impl Shared {
    /// Notes that a restore is about to unmount a volume. The caller must have reserved it.
    pub(crate) fn note_detached(&self, volume: &str) {
        for mirror in locked(&self.mirrored.0).values() {
            locked(&mirror.work).attached.remove(volume);
        }
    }

    pub(crate) fn mirror(&self, name: &str) -> Option<Arc<Mirror>> {
        locked(&self.mirrored.0).get(name).cloned()
    }

    pub(crate) fn places_of_mirrors(&self) -> Vec<shoal_mirror::Place> {
        locked(&self.mirrored.0)
            .values()
            .map(|mirror| mirror.place.clone())
            .collect()
    }

    /// Whether the replica of an image on this machine has a volume.
    pub(crate) fn has_replica_of(&self, volume: &str) -> bool {
        locked(&self.mirrored.0).values().any(|mirror| {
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

/// Finds a mirror, or starts its loops.
pub(crate) fn open(shared: &Arc<Shared>, name: &str) -> Option<Arc<Mirror>> {
    let mut all = locked(&shared.mirrored.0);
    if !all.contains_key(name) && ServiceSpec::may_name_mirror(name) {
        let mirror = Arc::new(Mirror::find(shared, name)?);
        all.insert(name.to_owned(), mirror.clone());
        let own = shared.clone();
        shared
            .threads
            .spawn(shared.stop.clone().run_until_cancelled_owned(async move {
                tokio::join!(
                    supervising::run(&own, &mirror),
                    carrying::run(&own, &mirror),
                    volumes::run(&own, &mirror)
                )
            }));
    }
    all.get(name).cloned()
}
