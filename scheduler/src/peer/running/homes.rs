//! Records which node holds the local data of each slot: the slot's home.
//!
//! A node becomes the home of a slot when a task of the slot has started there. Until then, the slot has no data that
//! could bind it to the node.
//!
//! If a slot with data moves to another node, the epoch of its home grows. During a partition, two nodes may run
//! the same slot, each with its own data. The node with the lower epoch has the original data and has used it all
//! the time, so it claims the home back. This compares no clocks, since a machine that boots alone may have a
//! wrong one.

use std::collections::BTreeSet;

use shoal_membership::NodeId;

use super::{Running, missing::Missing, updating};
use crate::{
    job::Job,
    marks::mark,
    payload::{VolumeHome, json},
    peer::{
        Knowledge, Outbox,
        knowledge::{
            Desired, Tasks,
            desired::{
                catalog::{name_of_slot, slot_of_name},
                zones::plain_key,
            },
        },
        orders::volume::{self, ownership},
        outbox::publishing,
    },
    reconcile::{LocalTask, SlotKey},
    registry::{Key, kind},
    spec::{Availability, ServiceSpec},
    task::{TaskId, TaskReport, TaskState},
    volume::{home_of, is_mounted},
};

impl Running {
    /// Records this node as the home of a task's slot, because the task has started.
    pub(super) fn record_home(&mut self, known: &Knowledge, out: &mut Outbox, id: TaskId) {
        let (Some(task), Some(spec)) = (known.tasks.own.get(&id), self.specs.get(&id)) else {
            return;
        };
        if self.housed.contains(&id) {
            return;
        }
        let (slot, me) = (task.slot_key(), known.me());
        let is_owner = known.placing.slots.get(&slot) == Some(&Some(me));
        // A container may start just after its task was told to stop. Without a home, the slot's next task here would
        // refuse the volume as a leftover.
        let starts_late = is_owner && task.report.state <= TaskState::Starting;
        if task.is_stopping() && !starts_late {
            return;
        }
        let former = known.desired.catalog.home(&slot);
        let epoch = match former {
            Some(home) if home.node == me.to_string() => home.epoch,
            Some(home) if is_owner => home.epoch.saturating_add(1),
            // The slot has moved away meanwhile.
            Some(_) => return,
            None => 0,
        };
        if let Some(home) = home_of(slot.1, spec, me, epoch) {
            self.housed.insert(id);
            self.home_epochs.insert(slot, epoch);
            let taken = ownership::taken_by_first_use(&known.desired, slot.1, &home, former);
            write_home(&known.desired, out, &slot, home.keeping(former));
            // In reverse order: the new entry of a slot comes last, but must be written before the old one is removed.
            for (key, payload) in taken.into_iter().rev() {
                out.record_fact(&known.desired, key, payload);
            }
        }
    }

    /// Records the homes of adopted tasks that are missing or lack a volume: the agent may have died after a task
    /// started, but before it recorded the home.
    pub(super) fn record_adopted_homes(&mut self, known: &Knowledge, out: &mut Outbox) {
        for id in std::mem::take(&mut self.adopted) {
            let slot = known.tasks.own.get(&id).map(LocalTask::slot_key);
            let is_missing = |slot: SlotKey| {
                let is_owner = known.placing.slots.get(&slot) == Some(&Some(known.me()));
                let spec = self.specs.get(&id);
                let own = spec.and_then(|spec| home_of(slot.1, spec, known.me(), 0));
                let is_recorded = own
                    .zip(known.desired.catalog.home(&slot))
                    .is_some_and(|(own, home)| home.node != own.node || home.has_volumes_of(&own));
                is_owner && !is_recorded
            };
            if slot.is_some_and(is_missing) {
                self.housed.remove(&id);
                self.record_home(known, out, id);
            }
        }
    }

    /// The sources of the volumes on this node that a new task of this slot may use, although they exist already: those
    /// that belong to the slot, and those that it shares with other slots on this node. `spec`: the spec of the task.
    pub(super) fn own_volumes(
        &self,
        desired: &Desired,
        tasks: &Tasks,
        slot: &SlotKey,
        spec: &ServiceSpec,
    ) -> BTreeSet<String> {
        // A task that only reads a volume must also know whether the volume should exist.
        let mounts = spec.container().mounts.iter();
        let local = mounts.filter(|mount| mount.is_local_volume());
        let mut own: BTreeSet<String> = local.map(|mount| mount.source.clone()).collect();
        if own.is_empty() {
            return own;
        }
        let me = desired.me().to_string();
        let catalog = &desired.catalog;
        let here = catalog.homes();
        let here = here.filter(|(other, home)| {
            home.node == me && catalog.has_slot(other) && !catalog.is_left(other, home)
        });
        let here = here.flat_map(|(other, home)| {
            let is_own = other == *slot;
            let spec = catalog.services().get(&other.0).map(|one| &one.spec);
            // A template in the name gives each slot a volume of its own. Former volumes are kept for their own slot.
            let is_shared = move |source: &str| {
                let is_mounted = spec.is_some_and(|spec| is_mounted(spec, source));
                is_mounted && !source.contains("{{")
            };
            let sources = home.volumes();
            sources.filter(move |source| is_own || is_shared(source))
        });
        // The home of this slot may not be recorded yet.
        let has_home = desired.catalog.home(slot).is_some();
        let earlier = self.housed.iter().filter(|id| {
            let task = tasks.own.get(id);
            !has_home && task.is_some_and(|task| task.slot_key() == *slot)
        });
        let earlier = earlier.filter_map(|id| self.specs.get(id));
        let earlier = earlier.flat_map(|spec| &spec.container().mounts);
        let earlier = earlier.map(|mount| &mount.source);
        let existing: BTreeSet<&String> = here.chain(earlier).collect();
        own.retain(|source| existing.contains(source) || self.mirroring.has_attached(spec, source));
        own
    }

    /// Checks that no task which is stopping still writes to the volumes of a new task. This can happen if a service is
    /// removed and created again at once: the new task is in another slot, so nothing else makes it wait.
    pub(super) fn volumes_are_free(
        &self,
        tasks: &Tasks,
        id: TaskId,
        spec: &ServiceSpec,
    ) -> Result<(), Missing> {
        let slot = tasks.own.get(&id).map(|task| task.report.slot);
        let stopping = tasks.own.live().filter(|other| other.is_stopping());
        for other in stopping.filter(|other| other.report.id != id) {
            let Some(theirs) = self.specs.get(&other.report.id) else {
                continue;
            };
            let theirs = &theirs.container().mounts;
            let is_used = |source: &str| {
                let mut data = theirs.iter().filter(|mount| mount.is_local_data());
                data.any(|mount| mount.source == source)
            };
            // A template in the name gives each slot a volume of its own.
            let is_same_slot = slot == Some(other.report.slot);
            let mounts = spec.container().mounts.iter();
            let mut data = mounts.filter(|mount| mount.is_local_data());
            let used = data.find(|mount| {
                (is_same_slot || !mount.source.contains("{{")) && is_used(&mount.source)
            });
            if let Some(mount) = used {
                return Err(Missing::anywhere(format!(
                    "preparing; waits until a task of {} has stopped, which uses volume {}",
                    other.report.service_name, mount.source
                )));
            }
        }
        Ok(())
    }

    /// Claims back the homes that other nodes have recorded for slots that this node has been running all the time. Also
    /// claims those of removed nodes without a copy: otherwise, a task without data would replace this one.
    pub(super) fn claim_homes(&mut self, known: &Knowledge, out: &mut Outbox) {
        let me = known.me().to_string();
        let own = known.desired.catalog.roster().get(&known.me());
        let is_active = own.is_some_and(|node| node.spec.availability == Availability::Active);
        let mut epochs = std::mem::take(&mut self.home_epochs);
        let mut live = BTreeSet::new();
        let mut claims = Vec::new();
        for task in known.tasks.own.live() {
            let slot = task.slot_key();
            let spec = self.specs.get(&task.report.id);
            let Some(own) = spec.and_then(|spec| home_of(slot.1, spec, known.me(), 0)) else {
                continue;
            };
            live.insert(slot);
            let Some(home) = known.desired.catalog.home(&slot) else {
                continue;
            };
            if home.node == me {
                epochs.insert(slot, home.epoch);
                continue;
            }
            let is_running = task.report.state == TaskState::Running && !task.is_stopping();
            let trust = known.desired.registry.trust();
            let is_lost = home.node.parse().is_ok_and(|node| trust.is_revoked(&node))
                && epochs.get(&slot).is_none_or(|own| *own <= home.epoch)
                && home.generation() == 0
                && known.desired.may_keep_data(&known.me(), slot.0)
                && !volume::copies::has_copies(&known.desired, &slot);
            let is_tie = known.desired.has_lost_tie(&slot, home) && keeps_first_sharer(known, &own);
            let earlier = epochs.get(&slot).filter(|epoch| **epoch < home.epoch);
            let Some(epoch) = earlier.or((is_lost || is_tie).then_some(&home.epoch)) else {
                continue;
            };
            if is_running && is_active && known.life.stopping.is_none() {
                mark!("task-claims-lost-home", is_lost);
                mark!("homes-tie", is_tie);
                let epoch = *epoch;
                claims.push((slot, VolumeHome { epoch, ..own }));
            }
        }
        epochs.retain(|slot, _| live.contains(slot));
        self.home_epochs = epochs;
        self.forget_housed(&known.desired, &known.tasks);
        self.claimed = claims.iter().map(|(slot, _)| *slot).collect();
        for (slot, home) in claims {
            tracing::info!(service = %slot.0, slot = %slot.1, "claiming a volume back from another node: a task on this node has been using it all the time");
            write_home(&known.desired, out, &slot, home);
        }
    }

    /// Forgets ended tasks whose slots have a recorded home.
    fn forget_housed(&mut self, desired: &Desired, tasks: &Tasks) {
        self.housed.retain(|id| {
            let task = tasks.own.get(id);
            task.is_some_and(|task| {
                let has_home = desired.catalog.home(&task.slot_key()).is_some();
                !has_home || !task.report.state.is_terminal()
            })
        });
    }

    /// If these entries make this node the home of slots that it refuses, it tries them again at once: a user may have
    /// allowed it to use a volume.
    pub(crate) fn homes_changed(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        changed: &BTreeSet<Key>,
    ) {
        let homes = changed
            .iter()
            .map(|key| plain_key(key, known.desired.zone()).unwrap_or_else(|| key.clone()))
            .filter(|key| key.kind == kind::VOLUME_HOME);
        let homes: BTreeSet<SlotKey> = homes.filter_map(|key| slot_of_name(&key.name)).collect();
        if homes.is_empty() {
            return;
        }
        let (me, catalog) = (known.me().to_string(), &known.desired.catalog);
        let is_given = |slot: &SlotKey| {
            let home = catalog.home(slot).filter(|home| home.node == me);
            home.is_some() && homes.contains(&catalog.data_slot(slot))
        };
        let refused = known.tasks.refusals.keys().filter(|slot| is_given(slot));
        let given: Vec<SlotKey> = refused.copied().collect();
        for slot in &given {
            known.tasks.refusals.remove(slot);
            self.restarts.forget_refusals(slot);
        }
        if !given.is_empty() {
            publishing::refusals_changed(&mut known.revisions, out);
        }
    }
}

/// Whether this node is the home of the first of its running slots that share one of these volumes. If both sides of a partition
/// have created a volume, that slot decides for all, so that they go on with the same files.
fn keeps_first_sharer(known: &Knowledge, own: &VolumeHome) -> bool {
    let shares = |home: &VolumeHome| {
        let mut plain = home.volumes().filter(|source| !source.contains("{{"));
        plain.any(|source| own.volumes().any(|other| other == source))
    };
    let slots = known.tasks.own.live().map(LocalTask::slot_key);
    let homes = slots.filter_map(|slot| Some((slot, known.desired.catalog.home(&slot)?)));
    let first = homes
        .filter(|(_, home)| shares(home))
        .min_by_key(|(slot, _)| *slot);
    first.is_some_and(|(_, home)| home.node == own.node)
}

/// Records the homes of slots that demoted nodes run for the first time, or with a new volume. The other nodes
/// would refuse such an entry from the demoted node itself. Only slots that a plan has given to the node count, since
/// the node may report any task.
pub(super) fn record_homes_of_demoted(known: &Knowledge, out: &mut Outbox) {
    let trust = known.desired.registry.trust();
    if known.desired.is_demoted() || !trust.has_demoted() {
        return;
    }
    let mut found = Vec::new();
    let demoted = known.tasks.reports.iter();
    let demoted = demoted.filter(|(node, one)| trust.is_demoted(node) && known.holds(node, one));
    for (node, reports) in demoted {
        let tasks = reports.tasks.iter();
        for task in tasks.filter(|task| task.state == TaskState::Running) {
            let slot = (task.service, task.slot);
            let is_placed = known.placing.slots.get(&slot) == Some(&Some(*node));
            if (is_placed || has_first_data(known, *node, &slot))
                && !known.desired.catalog.per_zone().contains(&task.service)
                && let Some(home) = unrecorded_home(&known.desired, *node, task)
                && updating::is_first_manager_for(&known.desired, &known.nodes, task.service)
            {
                let former = known.desired.catalog.home(&slot);
                mark!("worker-has-started-before-the-plan-changed", !is_placed);
                mark!(
                    "worker-recreates-lost-data",
                    former.is_some_and(|one| one.node != home.node)
                );
                found.extend(ownership::taken_by_first_use(
                    &known.desired,
                    slot.1,
                    &home,
                    former,
                ));
                found.extend(volume::with_home(
                    &known.desired,
                    &known.desired.catalog.data_slot(&slot),
                    &home,
                ));
            }
        }
    }
    // In reverse order: the new entry of a slot comes last, but must be written before the old one is removed.
    for (key, payload) in found.into_iter().rev() {
        out.record_fact(&known.desired, key, payload);
    }
}

/// Whether a node's task has created the first data of a slot that an earlier plan gave it. Data that a user has released does not count.
fn has_first_data(known: &Knowledge, node: NodeId, slot: &SlotKey) -> bool {
    let catalog = &known.desired.catalog;
    let is_released = |(_, home): (_, &VolumeHome)| {
        home.is_released
            && home.node == node.to_string()
            && (catalog.services().get(&slot.0)).is_some_and(|one| one.spec.name == home.service)
    };
    known.placing.gave(slot, node)
        && catalog.home(slot).is_none()
        && !catalog.left_homes().any(is_released)
}

/// The home of a slot that runs on this node. `None`: it is recorded already, or the slot has its data on another
/// member, or has no data.
fn unrecorded_home(desired: &Desired, node: NodeId, task: &TaskReport) -> Option<VolumeHome> {
    let slot = (task.service, task.slot);
    let service = desired.catalog.services().get(&task.service)?;
    let former = desired.catalog.home(&slot);
    let is_removed = former.is_some_and(|former| {
        former
            .node
            .parse()
            .is_ok_and(|node| desired.registry.trust().is_revoked(&node))
    });
    let epoch = former.map_or(0, |former| former.epoch.saturating_add(is_removed.into()));
    // If the lost data has copies, a restore records the next home.
    let former = former.filter(|_| !is_removed || volume::copies::has_copies(desired, &slot));
    let home = home_of(task.slot, &service.spec, node, epoch)?;
    let template = match task.run.max(task.scheduled_for) {
        0 => service.template,
        run => Job::template(service.template, run),
    };
    let is_recorded = former.is_some_and(|former| {
        // Until the task has the current spec, the node may lack new volumes.
        let may_lack = task.template != template;
        former.node != home.node || may_lack || former.has_volumes_of(&home)
    });
    (!is_recorded).then(|| home.keeping(former))
}

fn write_home(desired: &Desired, out: &mut Outbox, slot: &SlotKey, home: VolumeHome) {
    let slot = desired.catalog.data_slot(slot);
    let home = ownership::to_record(desired, &slot, home);
    let key = Key::system(kind::VOLUME_HOME, name_of_slot(&slot));
    out.record_fact(desired, key, json(&home));
}
