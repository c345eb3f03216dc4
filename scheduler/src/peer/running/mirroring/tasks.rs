//! Keeps tasks away from volumes that are not where they belong: in their image, or copied out of it.

use std::collections::BTreeSet;

use super::{Mirroring, Usage, image::Image};
use crate::{
    marks::mark,
    mirror::Duty,
    peer::{
        Knowledge, Outbox,
        orders::volume::{group::Group, mirrors},
        running::{Running, missing::Missing, singletons::is_with_runtime},
    },
    reconcile::LocalTask,
    spec::ServiceSpec,
    volume::name_on_engine,
};

fn volumes_of(spec: &ServiceSpec) -> impl Iterator<Item = String> {
    let mounts = spec
        .container()
        .mounts
        .iter()
        .filter(|mount| mount.is_local_volume());
    mounts.map(|mount| name_on_engine(&mount.source, &spec.name, "1", ""))
}

impl Image {
    /// Whether the replica has a volume that has not left the image since.
    fn lists(&self, volume: &str) -> bool {
        mark!(
            "stale-replica-lists-a-volume",
            self.status.header.volumes.contains_key(volume)
                && !self.record().volumes.contains_key(volume)
        );
        [&self.status.header, self.record()]
            .iter()
            .all(|record| record.volumes.contains_key(volume))
    }

    /// Whether a task has the right files of a volume, and the driver leaves them alone.
    fn is_in_place(&self, volume: &str) -> bool {
        match self.app.volumes.contains_key(volume) {
            true => {
                self.status.attached.contains(volume) && self.app.is_in(&self.status.header, volume)
            }
            false => !self.lists(volume),
        }
    }

    /// Whether the voters know that, too.
    fn is_ready(&self, volume: &str) -> bool {
        let stored = &self.claiming.stored;
        self.is_in_place(volume)
            && stored.exists()
            && stored.volumes.get(volume) == self.status.header.volumes.get(volume)
            && matches!(&self.duty, Some(Duty::Serve(serving)) if serving.volumes.is_some())
    }

    /// Whether a worker has a volume outside of the image, and no replica can take its place.
    fn is_left_to_worker(&self, known: &Knowledge, name: &str, volume: &str) -> bool {
        let lacks_it = |node| {
            known.nodes.presence.is_alive(&node)
                && mirrors::report_of(known, &node, name)
                    .is_none_or(|one| !one.volumes.contains(volume))
        };
        known.desired.is_demoted()
            && !self.lists(volume)
            && self.status.proposal.is_none()
            && Group::names_on(&known.desired, &known.me()).contains(volume)
            && known.life.has_synced
            && known.desired.promoted().all(lacks_it)
    }

    /// Whether a task must stop using a volume.
    fn evicts(&self, volume: &str) -> bool {
        let (is_attached, is_listed) = (self.status.attached.contains(volume), self.lists(volume));
        match &self.duty {
            Some(Duty::Serve(serving)) if serving.volumes.is_some() && serving.stored.exists() => {
                !self.is_in_place(volume)
            }
            Some(Duty::Serve(serving)) if is_attached => {
                serving.volumes.is_none() && serving.stored.exists()
            }
            _ => is_attached || (self.is_home && is_listed),
        }
    }

    fn lack(&self, known: &Knowledge, name: &str, service: &str) -> Missing {
        let elsewhere = self.app.home.filter(|home| *home != known.me());
        let why = match (&self.status.trouble, elsewhere) {
            (_, Some(home)) => format!(
                "it is on {0}. To move this task's data there: shoal volume move {service} 1 {0}",
                known.desired.name_for_people(&home)
            ),
            _ if known.desired.is_demoted() && !self.stays_on_worker(known) => {
                "only managers have replicas. See shoal node promote".to_owned()
            }
            _ if self.is_stale => "this machine's replica lacks the latest writes".to_owned(),
            (Some(trouble), _) => trouble.clone(),
            _ if self.claiming.stored.exists() => {
                "its volumes are being copied or mounted".to_owned()
            }
            _ => "most voters must agree that this machine has all writes".to_owned(),
        };
        let words = format!("preparing; waits for the mirror of {name}: {why}");
        match self.app.home.is_none() && (known.desired.is_demoted() || self.is_stale) {
            true => Missing::here(words),
            false => Missing::anywhere(words),
        }
    }
}

impl Mirroring {
    /// Checks that no image keeps a new task from its data.
    pub(in crate::peer::running) fn check(
        &self,
        known: &Knowledge,
        spec: &ServiceSpec,
    ) -> Result<(), Missing> {
        for (name, image) in &self.images {
            let (header, is_mirrored) = (
                &image.status.header,
                spec.mirror() == Some(name) && !image.app.volumes.is_empty(),
            );
            let is_here = image.is_home || (header.primary == Some(known.me()) && !image.is_stale);
            let concerns = |volume: &String| {
                let may_be_listed = header.exists() && spec.stack() == Some(name);
                is_mirrored
                    || (is_here
                        && (may_be_listed
                            || image.app.volumes.contains_key(volume)
                            || header.volumes.contains_key(volume)))
            };
            if !volumes_of(spec).filter(concerns).all(|volume| {
                image.is_ready(&volume) || image.is_left_to_worker(known, name, &volume)
            }) {
                return Err(image.lack(known, name, &spec.name));
            }
        }
        Ok(())
    }

    /// Whether the volumes of a group can't be read now, because their image is not mounted.
    pub(in crate::peer::running) fn withholds(&self, group: &Group) -> bool {
        self.images.values().any(|image| {
            group.volumes.keys().any(|name| {
                !image.is_in_place(name)
                    && (image.is_stale
                        || image.claiming.read_at.is_none()
                        || image.status.header.volumes.contains_key(name))
            })
        })
    }

    /// Whether a volume on this node has the files from an image.
    pub(in crate::peer::running) fn has_attached(&self, spec: &ServiceSpec, source: &str) -> bool {
        let image = spec.stack().and_then(|name| self.images.get(name));
        image.is_some_and(|image| {
            image
                .status
                .attached
                .contains(&name_on_engine(source, &spec.name, "1", ""))
        })
    }
}

impl Running {
    /// Checks that a new task would find its data.
    pub(in crate::peer::running) fn check_mirror(
        &mut self,
        known: &Knowledge,
        spec: &ServiceSpec,
    ) -> Result<(), Missing> {
        if let Some(name) = spec.mirror()
            && self.mirroring.awaited.insert(name.to_owned())
        {
            self.based_on = None;
            return Err(Missing::anywhere("preparing".to_owned()));
        }
        self.mirroring.check(known, spec)
    }

    /// Decides about all images, and stops the tasks that are in the way.
    pub(in crate::peer::running) fn poll_mirrors(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
    ) {
        if !self.mirroring.find_images(known) && self.mirroring.awaited.is_empty() {
            return;
        }
        let with_spec =
            |task: &LocalTask| Some((task.report.id, self.specs.get(&task.report.id)?.clone()));
        let live = Vec::from_iter(known.tasks.own.live().filter_map(with_spec));
        let users = Vec::from_iter(
            known
                .tasks
                .own
                .live()
                .filter(|task| is_with_runtime(task) && !self.has_ended(known, task))
                .filter_map(with_spec),
        );
        let Mirroring { images, awaited } = &mut self.mirroring;
        awaited.retain(|name| live.iter().any(|(_, spec)| spec.mirror() == Some(name)));
        let usage = Usage {
            awaited,
            in_use: BTreeSet::from_iter(users.iter().flat_map(|(_, spec)| volumes_of(spec))),
            frozen: self
                .moves
                .frozen()
                .into_iter()
                .chain(self.copying.frozen())
                .collect(),
            moving: self.moves.under_way(),
        };
        for (name, image) in images {
            image.poll(known, out, name, &usage);
        }
        for (id, spec) in users {
            if volumes_of(&spec).any(|volume| {
                self.mirroring
                    .images
                    .values()
                    .any(|image| image.evicts(&volume))
            }) {
                self.stop_task(known, out, id, "its mirrored volumes are mounted anew");
            }
        }
    }
}
