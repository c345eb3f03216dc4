//! Mirrored volumes: stands for the helpers, and for the agents' work with them. The rules for records are the real ones.
//!
//! A write counts only if its flush can return at once. Otherwise the app has not acknowledged it.

use std::{sync::Arc, time::Duration};

use shoal_membership::NodeId;
use shoal_scheduler::{
    mirror::{Duty, Record, Roster, Serving},
    peer::Input,
    recovery::Finding,
    spec::ServiceSpec,
    task::TaskId,
};

use super::World;
use crate::{
    event::EventKind,
    machine::{Contents, Origin},
    replica::{Helper, Primary},
    runtime::between,
};

const PACE: Duration = Duration::from_millis(200);
const SILENCE_MAX: Duration = Duration::from_secs(5);

impl World {
    /// Lets the agent look after its images, if it has any.
    pub(super) fn plan_mirrors(&mut self, index: usize) {
        let machine = &mut self.machines[index];
        if machine.supervised_in != machine.life
            && machine
                .peer
                .as_ref()
                .is_some_and(|peer| peer.duties().next().is_some() || !machine.helpers.is_empty())
        {
            machine.supervised_in = machine.life;
            self.schedule(PACE, index, EventKind::Mirrors);
        }
    }

    pub(super) fn supervise_mirrors(&mut self, index: usize) {
        let duties = self.machines[index]
            .peer
            .iter()
            .flat_map(|peer| peer.duties());
        for (image, duty) in
            Vec::from_iter(duties.map(|(image, duty)| (image.clone(), duty.clone())))
        {
            match duty {
                Duty::Serve(serving) => self.serve(index, &image, &serving),
                Duty::Remove {
                    header,
                    is_abandoned,
                } if self.header(index, &image).stamp == header => {
                    self.demote(index, &image);
                    self.discard(index, &image, is_abandoned);
                }
                _ => self.demote(index, &image),
            }
        }
        self.schedule(PACE, index, EventKind::Mirrors);
        if self.report_images(index, false) {
            self.input(index, Input::Tick);
        }
    }

    /// Returns whether the peer has got news. `is_new`: the agent has just started.
    pub(super) fn report_images(&mut self, index: usize, is_new: bool) -> bool {
        let (machine, mut has_news) = (&mut self.machines[index], false);
        for image in machine.disk.replicas.keys() {
            machine.helpers.entry(image.clone()).or_default();
        }
        for (image, helper) in &mut machine.helpers {
            let status = helper.status(machine.disk.replicas.get(image), self.now);
            if let Some(peer) = machine
                .peer
                .as_mut()
                .filter(|_| is_new || status != helper.told)
            {
                (helper.told, has_news) = (status.clone(), true);
                peer.report_finding(Finding::Image(image.clone(), Box::new(status)));
            }
        }
        has_news
    }

    fn header(&self, index: usize, image: &str) -> Record {
        self.machines[index]
            .disk
            .replicas
            .get(image)
            .map(|one| one.header.clone())
            .unwrap_or_default()
    }

    fn helper(&mut self, index: usize, image: &str) -> &mut Helper {
        self.machines[index]
            .helpers
            .entry(image.to_owned())
            .or_default()
    }

    pub(super) fn demote(&mut self, index: usize, image: &str) {
        let machine = &mut self.machines[index];
        let Some(helper) = machine.helpers.get_mut(image) else {
            return;
        };
        helper.primary = None;
        for volume in std::mem::take(&mut helper.attached) {
            machine
                .contents
                .entry(volume)
                .and_modify(|data| (data.copy_of, data.origin) = (Some(0), Origin::Mirrored));
        }
    }

    fn discard(&mut self, index: usize, image: &str, sets_aside: bool) {
        self.helper(index, image).session = None;
        let machine = &mut self.machines[index];
        if let Some(replica) = machine.disk.replicas.remove(image).filter(|_| sets_aside) {
            let files = replica.files.into_iter().map(|(name, writes)| {
                (
                    name,
                    Contents {
                        writes,
                        ..Contents::default()
                    },
                )
            });
            machine.snapshots.insert(
                format!("n{}r{}", index + 1, machine.snapshots.len()),
                files.collect(),
            );
        }
    }

    fn promote(&mut self, index: usize, image: &str, serving: &Serving) -> Option<Primary> {
        let claim = serving.claim.clone()?;
        let header =
            Some(self.header(index, image)).filter(|header| header.stamp == claim.header)?;
        let claim = &claim.keeping(&header, &serving.replicas);
        if claim.starts_empty {
            self.discard(index, image, claim.first.abandons(&header));
        }
        self.helper(index, image).session = None;
        self.machines[index]
            .disk
            .replicas
            .entry(image.to_owned())
            .or_default()
            .header = claim.first.clone();
        Some(Primary {
            roster: Roster::new(claim),
            proposal: claim.first.clone(),
            heard_at: Default::default(),
            resyncs: Default::default(),
            awaited: &claim.first.current - &[self.machines[index].id()].into(),
            flushed_at: self.now,
        })
    }

    /// The machine of a replica that takes the frames of this primary's session now.
    fn follower(&self, index: usize, image: &str, node: &NodeId) -> Option<usize> {
        let other = self.reach(index, node).ok().filter(|other| {
            self.machines[*other].frozen_until <= self.now && self.machines[index].peer.is_some()
        })?;
        (self.machines[other].helpers.get(image)?.session?.0
            == self.header(index, image).stamp.term)
            .then_some(other)
    }

    /// The machines that a flush reaches. `None`: it has to wait.
    fn flush(&self, index: usize, image: &str, roster: &Roster) -> Option<Vec<usize>> {
        let others = roster
            .latest()
            .current
            .iter()
            .filter(|node| **node != self.machines[index].id());
        others
            .map(|node| self.follower(index, image, node))
            .chain([Some(index)])
            .collect()
    }

    fn serve(&mut self, index: usize, image: &str, serving: &Serving) {
        let primary = self.helper(index, image).primary.take();
        let Some(mut primary) = primary.or_else(|| self.promote(index, image, serving)) else {
            return;
        };
        if self.open(index, image, &mut primary) {
            self.helper(index, image).primary = Some(primary);
            return;
        }
        primary.roster.note_stored(serving.stored.stamp);
        for node in Vec::from_iter(primary.heard_at.keys().copied()) {
            if let Some(other) = self.follower(index, image, &node) {
                primary.heard_at.insert(node, self.now);
                self.helper(other, image).session = Some((primary.proposal.stamp.term, self.now));
            }
            if !serving.replicas.contains(&node) || self.now > primary.heard_at[&node] + SILENCE_MAX
            {
                primary.heard_at.remove(&node);
                primary.roster.remove(node);
            }
        }
        for node in &serving.replicas - &primary.roster.latest().current {
            if self.resync(index, image, &mut primary, node).is_none() {
                primary.resyncs.remove(&node);
            }
        }
        let flushed = self.flush(index, image, &primary.roster);
        if let Some(all) = flushed.as_ref().filter(|_| primary.roster.is_binding()) {
            primary.flushed_at = self.now;
            if serving.stored.stamp == primary.roster.latest().stamp
                && !self.machines[index].has_lost_engine()
            {
                self.arrange(index, image, serving, (&mut primary.roster, all));
            }
        }
        let latest = primary.roster.latest();
        for machine in Vec::from_iter(
            latest
                .current
                .iter()
                .filter_map(|node| self.follower(index, image, node))
                .chain([index]),
        ) {
            self.machines[machine]
                .disk
                .replicas
                .entry(image.to_owned())
                .or_default()
                .header = latest.clone();
        }
        if flushed.is_some() {
            primary.proposal = latest.clone();
            let known = self.audit.records.entry(image.to_owned()).or_default();
            if known.stamp < latest.stamp {
                *known = latest.clone();
            }
        }
        match self.now > primary.flushed_at + serving.patience {
            true => self.demote(index, image),
            false => self.helper(index, image).primary = Some(primary),
        }
    }

    /// Makes one awaited replica equal, or drops those that are silent. Returns whether the opening goes on.
    fn open(&mut self, index: usize, image: &str, primary: &mut Primary) -> bool {
        for node in primary.awaited.clone() {
            primary.resyncs.insert(node, self.now);
            if self.resync(index, image, primary, node).is_some() {
                primary.awaited.remove(&node);
                return true;
            }
            primary.resyncs.remove(&node);
        }
        let patience = if primary.heard_at.is_empty() {
            SILENCE_MAX
        } else {
            Duration::from_secs(1)
        };
        if self.now > primary.flushed_at + patience {
            std::mem::take(&mut primary.awaited)
                .into_iter()
                .for_each(|node| primary.roster.remove(node));
        }
        !primary.awaited.is_empty()
    }

    /// `None`: it has to begin anew.
    fn resync(
        &mut self,
        index: usize,
        image: &str,
        primary: &mut Primary,
        node: NodeId,
    ) -> Option<()> {
        let (other, latest) = (
            self.reach(index, &node).ok()?,
            primary.roster.latest().clone(),
        );
        let (header, session) = (self.header(other, image), self.helper(other, image).session);
        if !(primary.roster.is_binding() || primary.awaited.contains(&node))
            || header.stamp > latest.stamp
            || session.is_some_and(|(term, _)| term > latest.stamp.term)
        {
            return None;
        }
        self.demote(other, image);
        let time = between(&self.runtime.copy, &mut self.machines[index].rng);
        if *primary.resyncs.entry(node).or_insert(self.now + time) <= self.now {
            self.discard(other, image, latest.abandons(&header));
            let replica = self.machines[index].disk.replicas[image].clone();
            self.machines[other]
                .disk
                .replicas
                .insert(image.to_owned(), replica);
            primary.resyncs.remove(&node);
            primary.heard_at.insert(node, self.now);
            primary.roster.add(node);
        }
        self.helper(other, image).session = Some((latest.stamp.term, self.now));
        self.plan_mirrors(other);
        Some(())
    }

    /// Copies volumes in and out, and attaches them. `all`: the machines that a flush reaches.
    fn arrange(
        &mut self,
        index: usize,
        image: &str,
        serving: &Serving,
        (roster, all): (&mut Roster, &[usize]),
    ) {
        let (Some(wanted), mut listed) = (&serving.volumes, roster.latest().volumes.clone()) else {
            return;
        };
        let names =
            std::collections::BTreeSet::from_iter(listed.keys().chain(wanted.keys()).cloned());
        for name in &names - &serving.in_use {
            let machine = &mut self.machines[index];
            if !listed.contains_key(&name) {
                let own = machine.contents.get(&name).cloned().unwrap_or_default();
                if own.origin != Origin::Mirrored || own.copy_of.is_none() {
                    for one in all {
                        self.machines[*one]
                            .disk
                            .replicas
                            .entry(image.to_owned())
                            .or_default()
                            .files
                            .insert(name.clone(), own.writes.clone());
                    }
                    listed.insert(name.clone(), wanted[&name].generation);
                }
                continue;
            }
            let writes = machine.disk.replicas[image].files[&name].clone();
            let hidden = machine.contents.insert(
                name.clone(),
                Contents {
                    writes: writes.clone(),
                    ..Contents::default()
                },
            );
            if let Some(hidden) =
                hidden.filter(|data| data.copy_of.is_none() && !writes.starts_with(&data.writes))
            {
                let snapshot = format!("n{}h{}", index + 1, machine.snapshots.len());
                (machine.snapshots).insert(snapshot.clone(), [(name.clone(), hidden)].into());
                if let Some((peer, one)) = machine.peer.as_mut().zip(wanted.get(&name)) {
                    let service = one.saved.volume.service.clone();
                    peer.report_finding(Finding::SetAside { service, snapshot });
                }
            }
            let service = wanted
                .get(&name)
                .map(|one| one.saved.volume.service.clone());
            machine.volumes.entry(name.clone()).or_insert_with(|| {
                Arc::new(ServiceSpec {
                    name: service.unwrap_or_default(),
                    ..ServiceSpec::default()
                })
            });
            if wanted.contains_key(&name) {
                self.helper(index, image).attached.insert(name);
            } else {
                self.helper(index, image).attached.remove(&name);
                listed.remove(&name);
            }
        }
        roster.list(&listed);
    }

    /// Mirrors a task's write, if the volume is in an image. Returns whether the write counts.
    pub(super) fn mirror_write(&mut self, index: usize, volume: &str, task: TaskId) -> bool {
        let machine = &self.machines[index];
        let Some((image, helper)) = machine
            .helpers
            .iter()
            .find(|(_, helper)| helper.attached.contains(volume))
        else {
            return machine
                .contents
                .get(volume)
                .is_none_or(|data| data.origin != Origin::Mirrored);
        };
        let roster = helper
            .primary
            .as_ref()
            .map(|one| &one.roster)
            .filter(|roster| roster.is_binding());
        let (Some(all), image) = (
            roster.and_then(|roster| self.flush(index, image, roster)),
            image.clone(),
        ) else {
            return false;
        };
        for one in all {
            self.machines[one]
                .disk
                .replicas
                .entry(image.clone())
                .or_default()
                .files
                .entry(volume.to_owned())
                .or_default()
                .push(task);
        }
        self.helper(index, &image)
            .primary
            .iter_mut()
            .for_each(|primary| primary.roster.renew());
        true
    }
}
