//! Carries out the peer's duties for mirrored volumes. `node/mirror/` has the data path.
//!
//! Each image on this machine (`mirrors.rs`) has three loops: one runs and asks the helper (`supervising.rs`), one carries
//! its bytes (`carrying.rs`), and one puts volumes into the image and takes them out (`volumes.rs`).

pub(crate) mod carrying;
pub(crate) mod fitness;
pub(crate) mod supervising;
mod volumes;

use std::sync::Arc;

use shoal_scheduler::{mirror::Duty, recovery::Finding};

use crate::{Storage, mirrors::Mirror, repository, snapshots::Snapshots};

impl Storage {
    /// Finds the images of earlier runs. This blocks. The peer must get the findings before its first input.
    pub fn find_images(&self) -> Vec<Finding> {
        let all = repository::entries(&self.0.machine.mirrored_folder())
            .into_iter()
            .filter_map(|name| open(&self.0.snapshots, &name));
        all.map(|mirror| Finding::Image(mirror.name.clone(), Box::new(mirror.status())))
            .collect()
    }

    /// Takes what the peer wants done with images.
    pub fn follow_duties<'a>(&self, duties: impl Iterator<Item = (&'a String, &'a Duty)>) {
        for (name, duty) in duties {
            let mirror = match duty {
                Duty::Serve(_) => open(&self.0.snapshots, name),
                _ => self.0.mirrors.mirror(name),
            };
            if let Some(mirror) =
                mirror.filter(|mirror| mirror.duty.borrow().as_ref() != Some(duty))
            {
                mirror.duty.send_replace(Some(duty.clone()));
            }
        }
    }
}

/// Finds a mirror, or starts its loops.
pub(crate) fn open(snapshots: &Arc<Snapshots>, name: &str) -> Option<Arc<Mirror>> {
    snapshots.mirrors.open(name, |mirror| {
        let (own, mirror) = (snapshots.clone(), mirror.clone());
        snapshots.machine.spawn(async move {
            tokio::join!(
                supervising::run(&own.machine, &mirror),
                carrying::run(&own.machine, &mirror),
                volumes::run(&own, &mirror)
            )
        });
    })
}
