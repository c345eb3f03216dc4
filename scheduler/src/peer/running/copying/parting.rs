//! Makes a last round for data whose services were removed, as by `down`. An app may save its state only when it stops.
//!
//! The specs are gone by then, so this remembers what the last regular round was made of.

use std::{collections::BTreeSet, time::Duration};

use shoal_membership::{
    NodeId,
    bugs::{self, PlantedBug},
};

use super::{Jobs, round::Round};
use crate::{
    peer::{
        Knowledge, Outbox,
        orders::volume::{
            copies,
            group::{Group, names_of},
        },
    },
    reconcile::SlotKey,
    spec::Copies,
    volume::{SnapshotJob, SnapshotWork},
};

/// A shutdown waits for so many rounds that fail, and this node makes so many at all.
const AWAITED_MAX: u32 = 3;
const FAILURES_MAX: u32 = 20;
const AGAIN_AFTER: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct Parting(Vec<Remembered>);

#[derive(Debug)]
struct Remembered {
    /// The slots whose tasks write to the volumes.
    writers: BTreeSet<SlotKey>,
    /// Its slots are those under which the homes are recorded, because only these outlast their services.
    group: Group,
    generation: u64,
    job: SnapshotJob,
    settings: Copies,
    round: Option<Round>,
    /// The keepers that have the last writes.
    served: BTreeSet<NodeId>,
    failures: u32,
    /// When the next round may begin (monotonic).
    not_before: Duration,
    /// Whether a keeper that is up lacks the last writes.
    is_due: bool,
}

impl Parting {
    /// Remembers a group, in place of those with any of its volumes. `only_new`: unless one of those still has a service.
    pub(super) fn remember(
        &mut self,
        known: &Knowledge,
        (slot, group, settings): (&SlotKey, &Group, &Copies),
        only_new: bool,
    ) {
        let overlaps = |one: &Remembered| {
            let mut names = one.group.volumes.keys();
            names.any(|name| group.volumes.contains_key(name))
        };
        if only_new
            && self
                .0
                .iter()
                .any(|one| overlaps(one) && one.has_service(known))
        {
            return;
        }
        self.0.retain(|one| !overlaps(one));
        let recorded = group.slots.iter();
        self.0.push(Remembered {
            writers: group.slots.clone(),
            group: Group {
                slots: (recorded.map(|slot| known.desired.catalog.data_slot(slot))).collect(),
                ..group.clone()
            },
            generation: group.generation(&known.desired),
            job: copies::job(&known.desired, slot, group, SnapshotWork::SetAside),
            settings: Round::settings_at_rest(settings),
            round: None,
            served: BTreeSet::new(),
            failures: 0,
            not_before: Duration::ZERO,
            is_due: false,
        });
    }

    pub(super) fn owes_last_copy(&self) -> bool {
        (self.0.iter()).any(|one| one.is_due && one.failures < AWAITED_MAX)
    }

    pub(super) fn poll(&mut self, known: &Knowledge, out: &mut Outbox, jobs: &mut Jobs) {
        self.0.retain_mut(|one| {
            let is_current = one.is_current(known);
            one.is_due = is_current && one.has_lost_services(known);
            if one.is_due {
                one.advance(known, out, jobs);
                return true;
            }
            if let Some(round) = one.round.take() {
                round.cancel(out, jobs);
            }
            is_current
        });
    }
}

impl Remembered {
    /// Whether this node still has this data, and no service has ended its copies or mirrors it.
    fn is_current(&self, known: &Knowledge) -> bool {
        let (catalog, me) = (&known.desired.catalog, known.me().to_string());
        let homes = self.group.homes.iter().filter_map(|slot| {
            let home = catalog.home(slot)?;
            (home.node == me && !home.is_released).then(|| names_of(slot.1, home))
        });
        let names = BTreeSet::from_iter(homes.flatten());
        let mut services = (self.writers.iter()).filter_map(|slot| catalog.services().get(&slot.0));
        self.failures < FAILURES_MAX
            && self.generation == self.group.generation(&known.desired)
            && self.group.volumes.keys().all(|name| names.contains(name))
            && services.all(|one| one.spec.copies().is_some() && one.spec.mirror().is_none())
    }

    fn has_service(&self, known: &Knowledge) -> bool {
        let services = known.desired.catalog.services();
        self.writers
            .iter()
            .any(|slot| services.contains_key(&slot.0))
    }

    /// Whether no service at all uses the volumes.
    fn has_lost_services(&self, known: &Knowledge) -> bool {
        let catalog = &known.desired.catalog;
        if self.has_service(known) || bugs::is_planted(PlantedBug::DownMakesNoRound) {
            return false;
        }
        let used = catalog
            .homes()
            .filter(|(_, home)| home.node == self.group.from.to_string());
        let mut used = used.flat_map(|(slot, home)| names_of(slot.1, home));
        !used.any(|name| self.group.volumes.contains_key(&name))
    }

    fn advance(&mut self, known: &Knowledge, out: &mut Outbox, jobs: &mut Jobs) {
        let now = known.clock.now.monotonic;
        let Some(slot) = self.group.slots.first() else {
            return;
        };
        let copied = (slot, &self.group, &self.settings);
        if let Some(round) = (self.round).take_if(|round| !round.advance(known, out, jobs, copied))
        {
            self.failures += u32::from(round.has_failed());
            self.served.extend(round.keepers());
            let is_awaited = self.failures < AWAITED_MAX;
            self.not_before = now + AGAIN_AFTER / if is_awaited { 30 } else { 1 };
        }
        if self.round.is_some() {
            return;
        }
        let recorded = copies::copies_of_group(&known.desired, &self.group).into_iter();
        let lacking = Vec::from_iter(recorded.map(|(keeper, _)| keeper).filter(|keeper| {
            *keeper != known.me()
                && !self.served.contains(keeper)
                && known.nodes.presence.is_alive(keeper)
        }));
        self.is_due = !lacking.is_empty();
        let mut tasks = known.tasks.own.live();
        let has_stopped = !tasks.any(|task| self.writers.contains(&task.slot_key()));
        if self.is_due && has_stopped && jobs.is_due(self.not_before, now) {
            self.round = Some(Round::of(known, &self.group, self.job.clone(), lacking));
            jobs.is_due(now + Duration::from_millis(1), now);
        }
    }
}
