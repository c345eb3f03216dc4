//! Decides whether this node is the primary of one image, and takes the image over when its home fails.

use std::{collections::BTreeSet, time::Duration};

use shoal_membership::NodeId;

use super::{Usage, app::App, claiming::Claiming, replicas};
use crate::{
    lease::{Voters, length},
    marks::mark,
    mirror::{Duty, ImageStatus, REPLICAS, Record, Serving},
    observed::ImageReport,
    payload::{Restore, VolumeHome},
    peer::{
        Knowledge, Outbox,
        knowledge::leased::{lease_key, lease_of},
        orders::volume::{assessment::Assessment, copies, group::names_of, mirrors},
        outbox::write_requests::{Takeover, WriteRequest},
    },
    reconcile::SlotKey,
    recovery::{Home, Obstacle, Step},
    task::ServiceId,
};

/// Each standby waits this much longer than the one before it.
const TURN: Duration = Duration::from_secs(15);
/// A flush may wait this much longer than a lease lasts.
const FLUSH_MARGIN: Duration = Duration::from_secs(20);
/// The same while tasks use the image. They are frozen meanwhile, and go on after a reboot of the router.
const FROZEN_FLUSH_MARGIN: Duration = Duration::from_secs(600);
/// The time after which a takeover is written again, because the disk may have failed.
const WRITE_AGAIN_AFTER: Duration = Duration::from_secs(5);

/// A stale replica reads the record only to learn that it can go.
const STALE_READS_EVERY: Duration = Duration::from_secs(20);

/// All times are monotonic.
#[derive(Debug, Default)]
pub(super) struct Image {
    pub(super) status: ImageStatus,
    pub(super) app: App,
    pub(super) claiming: Claiming,
    /// `None`: this run of the agent has not decided yet.
    pub(super) duty: Option<Duty>,
    pub(super) leases: BTreeSet<ServiceId>,
    /// Whether the app's tasks belong on this node.
    pub(super) is_home: bool,
    /// Whether the voters have shown that this node must not become the primary.
    pub(super) is_stale: bool,
    /// Whether anything depends on the time now.
    pub(super) is_waiting: bool,
    takeover_due_since: Option<Duration>,
    is_taking_over: bool,
    /// Whether it can't run the tasks, but lets a stale node catch up that can.
    is_donor: bool,
    writes_at: Duration,
}

impl Image {
    /// The latest record that this node knows.
    pub(super) fn record(&self) -> &Record {
        std::cmp::max_by_key(
            &self.claiming.latest.record,
            &self.status.header,
            |record| record.stamp,
        )
    }

    fn is_current(&self, known: &Knowledge) -> bool {
        self.status
            .header
            .is_current_on(known.me(), &self.claiming.latest.record)
    }

    pub(super) fn poll(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        name: &str,
        usage: &Usage<'_>,
    ) {
        self.claiming.update(known, name, &self.status);
        self.app = App::of(&known.desired, name, self.record());
        let (me, is_awaited) = (Some(known.me()), usage.awaited.contains(name));
        self.is_home = self.app.home == me || (self.app.home.is_none() && is_awaited);
        self.is_stale = !self.is_current(known) && !self.may_start_empty(known);
        self.is_waiting = false;
        self.note_takeover(known);
        // Without a home, the last primary copies the volumes out, or lets other replicas catch up.
        let is_caretaker =
            self.app.home.is_none() && self.status.header.primary == me && self.is_current(known);
        let has_work = self.status.header.exists() || !self.app.volumes.is_empty();
        let is_wanted = has_work
            && (self.is_home
                || is_caretaker
                || self.is_heir(known)
                || self.is_donor
                || self.is_taking_over);
        let must_yield = known.life.is_leaving()
            || (known.desired.is_demoted() && !self.stays_on_worker(known))
            || self
                .app
                .copied
                .as_ref()
                .is_some_and(|(_, group, _)| usage.frozen.contains(&group));
        let leads = is_wanted && !must_yield;

        self.leases.clear();
        let duty = match self.status.proposal.clone() {
            Some(proposal) => self.as_primary(
                known,
                out,
                name,
                &proposal,
                leads
                    || self
                        .status
                        .attached
                        .iter()
                        .any(|one| usage.in_use.contains(one)),
            ),
            None => self.as_replica(known, out, name, leads),
        };
        let may_change = leads
            && (self.is_home || self.app.volumes.is_empty())
            && !self.is_taking_over
            && !self.is_donor;
        if may_change && duty.is_none() && self.claiming.stored.exists() {
            self.adopt_strays(known, out);
        }
        self.duty = Some(duty.unwrap_or_else(|| self.serving(known, name, usage, may_change)));
    }

    /// Whether this node is the home, and no manager has all writes. It then goes on without replicas, even as a worker.
    pub(super) fn stays_on_worker(&self, known: &Knowledge) -> bool {
        self.app.home == Some(known.me())
            && self.is_current(known)
            && mirrors::is_left_to(&known.desired, self.record(), known.me())
    }

    /// Whether this node copies the volumes out for a home that was demoted before it could do so.
    fn is_heir(&self, known: &Knowledge) -> bool {
        let (me, trust) = (known.me(), known.desired.registry.trust());
        let mut able = self.record().current.iter().filter(|node| {
            !trust.is_demoted(node) && (**node == me || known.nodes.presence.is_alive(node))
        });
        self.app.volumes.is_empty()
            && self.app.home.is_some_and(|home| trust.is_demoted(&home))
            && self.is_current(known)
            && able.next() == Some(&me)
    }

    /// Whether no replica can have data that the app needs.
    fn may_start_empty(&self, known: &Knowledge) -> bool {
        let record = self.record();
        let is_lost = self.app.home.is_none()
            && record
                .current
                .iter()
                .all(|node| known.desired.catalog.member(node).is_none());
        !self.app.volumes.is_empty()
            && (is_lost
                || !record
                    .volumes
                    .keys()
                    .any(|name| self.app.is_in(record, name)))
    }

    /// Once this node has a term, it goes on even if the home returns, whose replica is stale by then.
    fn note_takeover(&mut self, known: &Knowledge) {
        let (now, since) = (known.clock.now.monotonic, self.takeover_due_since.take());
        let Some(copied) = self
            .app
            .copied
            .as_ref()
            .filter(|(_, group, _)| group.from != known.me() && self.is_current(known))
        else {
            (self.is_taking_over, self.is_donor) = (false, false);
            return;
        };
        let Assessment {
            situation,
            standbys,
            delay,
            ..
        } = Assessment::of(known, copied);
        self.is_waiting = situation.home != Home::Healthy;
        let (slot, group, _) = copied;
        let is_worker = known.desired.registry.trust().is_demoted(&group.from);
        let could_run = |node: &NodeId| {
            known.nodes.presence.is_alive(node)
                && known.sickness_of(node).is_none()
                && !group.is_current_on(known, node)
        };
        self.is_donor = situation.step() == Step::Blocked(Obstacle::NoStandby)
            && (is_worker || !situation.is_readable())
            && group
                .targets(&known.desired, &known.placing, slot)
                .0
                .iter()
                .chain((!is_worker).then_some(&group.from))
                .any(could_run);
        self.takeover_due_since = since
            .or(Some(now))
            .filter(|_| situation.step() == Step::TakeOver);
        let turn = (0..).zip(standbys).find(|(_, node)| *node == known.me());
        self.is_taking_over &= (self.claiming.claim.is_some() || self.status.proposal.is_some())
            && self.app.listed_in(&self.status.header).len() == self.status.header.volumes.len();
        self.is_taking_over |= self
            .takeover_due_since
            .zip(turn)
            .is_some_and(|(since, (turn, _))| now >= since + delay + TURN * turn);
    }

    /// `None`: it goes on serving.
    fn as_primary(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        name: &str,
        proposal: &Record,
        is_needed: bool,
    ) -> Option<Duty> {
        if self.claiming.is_over(known, proposal.stamp.term) {
            return Some(Duty::Abort);
        }
        if !self.status.is_opening {
            self.claiming.store(known, out, name, proposal);
        }
        if self.is_home || self.is_taking_over || self.is_donor {
            self.want_leases(known, name);
        }
        let is_stored = self.claiming.stored.stamp == self.status.header.stamp;
        if is_stored && self.app.volumes.is_empty() && proposal.volumes.is_empty() {
            return Some(self.removal());
        }
        if self.is_taking_over
            && self.claiming.stored.exists()
            && let Some((_, group, _)) = &self.app.copied
        {
            self.record_takeover(
                known,
                out,
                group.from,
                group.homes.iter().copied().collect(),
            );
        }
        (!is_needed).then_some(Duty::Follow)
    }

    /// `None`: it has a claim.
    fn as_replica(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        name: &str,
        leads: bool,
    ) -> Option<Duty> {
        let (latest, header) = (&self.claiming.latest.record, &self.status.header);
        let is_over = self.app.volumes.is_empty() && self.app.listed_in(latest).is_empty();
        let is_spare =
            !leads && latest.current.len() >= REPLICAS && !latest.current.contains(&known.me());
        let must_empty = leads && self.is_current(known) && !header.volumes.is_empty();
        if (is_over || is_spare)
            && !must_empty
            && !self.status.is_fed
            && self.claiming.read_at.is_some()
            && latest.stamp >= header.stamp
        {
            return Some(self.removal());
        }
        let may_lead = leads && !self.is_stale && !self.status.is_broken;
        self.claiming.claim.take_if(|_| !may_lead);
        if may_lead {
            self.want_leases(known, name);
            known.leased.keep_order(&mut self.leases);
            if self
                .leases
                .iter()
                .all(|lease| known.leased.lasting(lease, known.clock.now.boot).is_some())
            {
                self.claiming.advance(known, out, name, &self.status.header);
            }
        }
        let is_idle = !self.status.is_fed && self.status != ImageStatus::default();
        self.is_waiting |= leads || is_idle;
        let rests = !may_lead
            && !self.is_current(known)
            && self
                .claiming
                .read_at
                .is_some_and(|at| known.clock.now.monotonic < at + STALE_READS_EVERY);
        mark!("stale-replica-rests", self.is_waiting && rests);
        if self.is_waiting && !rests {
            mark!(
                "replica-reminds-the-voters",
                self.claiming.read_at.is_some()
                    && self
                        .reminder(known, name)
                        .is_some_and(|one| one.stamp > self.claiming.latest.record.stamp)
            );
            self.claiming
                .read(known, out, name, self.reminder(known, name));
        }
        self.claiming.claim.is_none().then_some(Duty::Follow)
    }

    /// A header that the voters never got, or that an old image of a disk has made them forget. With it, they can tell that
    /// such an image is stale. That is of no use once the home writes again.
    fn reminder(&self, known: &Knowledge, name: &str) -> Option<Record> {
        let is_served = self.app.home.is_some_and(|home| {
            known.nodes.presence.is_alive(&home)
                && mirrors::report_of(known, &home, name).is_some_and(|one| one.is_primary)
        });
        (self.is_current(known) && !self.status.is_fed && !is_served && !known.desired.is_demoted())
            .then(|| self.status.header.clone())
    }

    fn removal(&self) -> Duty {
        let latest = &self.claiming.latest.record;
        Duty::Remove {
            header: self.status.header.stamp,
            is_abandoned: latest.abandons(&self.status.header)
                || self.app.listed_in(latest).len() < latest.volumes.len(),
        }
    }

    /// With the leases of the tasks, a new primary knows that those of the old one have ended. A donor runs no tasks.
    fn want_leases(&mut self, known: &Knowledge, name: &str) {
        mark!(
            "replica-feeds-a-stale-home",
            self.is_donor && !self.is_taking_over
        );
        let slots = self
            .app
            .copied
            .iter()
            .filter(|_| !self.is_donor || self.is_taking_over)
            .flat_map(|(_, group, _)| &group.slots);
        self.leases.extend(slots.filter_map(|(service, slot)| {
            lease_of(&known.desired.catalog.services().get(service)?.spec, *slot)
        }));
        // A worker gets only the leases of its tasks.
        if !known.desired.is_demoted() {
            self.leases.insert(lease_key(&format!("{name}/mirror")));
        }
    }

    fn serving(&self, known: &Knowledge, name: &str, usage: &Usage<'_>, may_change: bool) -> Duty {
        let target = usage.moving.filter(|(group, _)| {
            self.app
                .copied
                .as_ref()
                .is_some_and(|(_, own, _)| own == *group)
        });
        // A registry that is being refilled lacks services.
        let is_sure = known.life.has_synced
            || self
                .status
                .header
                .volumes
                .keys()
                .all(|one| self.app.volumes.contains_key(one))
            || known.nodes.living_members().next().is_none();
        let strays = self.app.strays(&known.desired, &self.status.header);
        Duty::Serve(Box::new(Serving {
            claim: self.claiming.claim.clone(),
            stored: self.claiming.stored.clone(),
            replicas: replicas::choose(
                known,
                name,
                &self.app,
                &self.status,
                target.map(|(_, to)| to),
            ),
            volumes: (may_change && is_sure).then(|| self.app.volumes.clone()),
            in_use: strays
                .iter()
                .flat_map(|(slot, home)| names_of(slot.1, home))
                .chain(usage.in_use.clone())
                .collect(),
            restored: &self
                .status
                .header
                .volumes
                .keys()
                .cloned()
                .collect::<BTreeSet<_>>()
                - &self.app.listed_in(&self.status.header),
            patience: known
                .leased
                .voters
                .as_ref()
                .map_or(length::DEFAULT, Voters::longest)
                + if self.status.attached.is_disjoint(&usage.in_use) {
                    FLUSH_MARGIN
                } else {
                    FROZEN_FLUSH_MARGIN
                },
        }))
    }

    /// Volumes may be copied out only on the node where the registry has them.
    fn adopt_strays(&mut self, known: &Knowledge, out: &mut Outbox) {
        let strays = self.app.strays(&known.desired, &self.status.header);
        if let Some(from) = strays.iter().find_map(|(_, home)| home.node.parse().ok()) {
            self.record_takeover(
                known,
                out,
                from,
                strays.iter().map(|(slot, _)| *slot).collect(),
            );
        }
    }

    /// Records this node as the home, as after the restore of a last copy.
    fn record_takeover(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        from: NodeId,
        homes: Vec<SlotKey>,
    ) {
        let now = known.clock.now;
        self.is_waiting = true;
        if now.monotonic < self.writes_at {
            return;
        }
        self.writes_at = now.monotonic + WRITE_AGAIN_AFTER;
        tracing::warn!(volumes = ?self.status.header.volumes.keys(), home = %known.desired.name_for_people(&from), "this node takes mirrored volumes over from another one");
        let former = homes
            .iter()
            .filter_map(|slot| known.desired.catalog.home(slot))
            .map(VolumeHome::generation)
            .max()
            .unwrap_or(0);
        let numbers = self
            .leases
            .iter()
            .filter_map(|lease| known.leased.held.get(lease))
            .map(|hold| hold.number);
        let at = copies::millis(now.wall);
        let takeover = Takeover {
            homes,
            from,
            volumes: self.status.header.volumes.keys().cloned().collect(),
            restore: Restore {
                generation: numbers.fold(former.saturating_add(1), u64::max),
                first_generation: 0,
                taken_at: at,
                restored_at: at,
            },
        };
        out.request_write(&known.desired, WriteRequest::Takeover(Box::new(takeover)));
    }

    /// `None`: this node has nothing of the image.
    pub(super) fn report(&self, known: &Knowledge) -> Option<ImageReport> {
        let status = &self.status;
        (*status != ImageStatus::default()).then(|| ImageReport {
            volumes: &self.app.listed_in(&status.header) & &self.app.listed_in(self.record()),
            is_current: self.is_current(known) && !status.is_broken,
            is_primary: status.proposal.is_some(),
            current: status
                .proposal
                .as_ref()
                .unwrap_or(self.record())
                .current
                .clone(),
            refusals: status.refusals.clone(),
            trouble: status.trouble.clone().unwrap_or_default(),
            set_aside: status.set_aside.clone(),
        })
    }
}
