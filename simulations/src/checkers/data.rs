//! Only one machine writes to a volume, and it has all earlier writes. The exception is a restore while the machine with
//! these writes is out of reach. That machine then keeps them, and says so.
//!
//! Why: an app has told its users that these writes are safe.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::NodeId;
use shoal_scheduler::{
    peer::Peer,
    registry::{Key, kind},
    task::TaskId,
};

use super::{
    Checker, Happening,
    absence::{Absences, FOUND_WITHIN},
    demand::is_given_up,
};
use crate::{
    Machine, SimTask, World,
    audit::{Exemption, TakenCopy},
    machine::Origin,
};

/// An absence is measured no more exactly than this.
const MEASURED_WITHIN: Duration = Duration::from_secs(2);
/// One of two writers stops within this time after their nodes have met.
const STOPPED_WITHIN: Duration = Duration::from_secs(20);

/// A volume's name, and its zone if each zone has one.
type VolumeKey = (String, Option<String>);

/// What a machine has written to a volume.
#[derive(Debug)]
struct Version {
    machine: usize,
    node: NodeId,
    writes: Vec<TaskId>,
    /// When the volume came to this machine. If that was because of a lost entry: when it came to the one before.
    since: Duration,
    /// Since when the data has only grown.
    began_at: Duration,
    /// Whether this machine has created the volume.
    is_first: bool,
    /// Whether it has restored a copy, outside of a zone.
    is_restored: bool,
    /// Whether another manager has known the service while its task wrote. Of a restored copy: has known its new home.
    is_announced: bool,
    /// The node that has restored an older copy in its place.
    restorer: Option<NodeId>,
    /// The machine from which it has moved here, if nothing was written since. The others may still take that one for the home.
    giver: Option<usize>,
}

impl Version {
    fn is_destroyed(&self, world: &World) -> bool {
        let machine = &world.machines[self.machine];
        machine.id() != self.node || machine.is_condemned || world.is_hacked(self.machine)
    }

    /// Whether a worker has the data by an order or a restore of its own, which the others have refused since its demotion.
    fn is_void(&self, judge: &Machine) -> bool {
        let is_worker = |peer: &Peer| peer.registry().trust().is_demoted(&self.node);
        (self.is_first || self.is_restored)
            && !self.is_announced
            && judge.peer.iter().any(is_worker)
    }
}

#[derive(Debug, Default)]
pub(super) struct Data {
    latest: BTreeMap<VolumeKey, Version>,
    /// The versions that a restore has replaced, each with its volume.
    replaced: Vec<(String, Version)>,
    absences: Absences,
    /// When each machine has got the restored volume to which it has not written yet.
    restored_at: BTreeMap<(usize, String), Duration>,
    /// When two machines last wrote to a volume out of each other's reach.
    unseen_at: BTreeMap<VolumeKey, Duration>,
    /// When a removed box of a zone last wrote beside its heir, out of its reach.
    given_up_at: Option<Duration>,
    /// When each machine last lost entries, or first ran after that.
    forgot_at: BTreeMap<usize, Duration>,
    /// The machines that have not run since.
    unaware: BTreeSet<usize>,
    /// The volumes whose replica on a machine was replaced by an old image of its disk, since it last wrote to them.
    erased: BTreeSet<(usize, String)>,
    /// The volumes that machines have got from a node that a person had removed, and so given up.
    rescued: BTreeSet<(usize, String)>,
}

fn writers(machine: &Machine) -> impl Iterator<Item = (&String, &SimTask)> {
    let running = machine.tasks.values().filter(|task| task.is_running);
    running.flat_map(|task| {
        task.spec
            .container()
            .mounts
            .iter()
            .map(move |mount| (&mount.source, task))
    })
}

impl Checker for Data {
    fn name(&self) -> &'static str {
        "no acknowledged data is dropped while a reachable machine has it"
    }

    fn heard(&mut self, world: &World, happening: &Happening) {
        if let Happening::DiskLost { machine } | Happening::DiskSetBack { machine } = happening {
            self.forgot_at.insert(*machine, world.now());
            self.unaware.insert(*machine);
        }
        if let Happening::DiskSetBack { machine } = happening {
            let mirrored = world.machines[*machine]
                .contents
                .iter()
                .filter(|(_, data)| data.origin == Origin::Mirrored);
            self.erased
                .extend(mirrored.map(|(volume, _)| (*machine, volume.clone())));
        }
    }

    fn after_event(&mut self, world: &World, machine: usize) -> Result<(), String> {
        self.absences.look(world);
        let own = &world.machines[machine];
        if own.has_agent() && self.unaware.remove(&machine) {
            self.forgot_at.insert(machine, world.now());
        }
        for (volume, _) in own
            .contents
            .iter()
            .filter(|(_, data)| data.copy_of.is_some() && data.origin == Origin::Saved)
        {
            self.restored_at
                .entry((machine, volume.clone()))
                .or_insert(world.now());
        }
        self.follow_moves(world, machine);
        // A task whose mirror has failed gets only errors.
        writers(own)
            .filter(|(volume, _)| own.contents[*volume].origin != Origin::Mirrored)
            .try_for_each(|(volume, task)| self.wrote(world, machine, volume, task))
    }

    fn at_rest(&self, world: &World) -> Result<(), String> {
        for (volume, version) in self
            .replaced
            .iter()
            .filter(|(_, one)| !one.is_destroyed(world))
        {
            let machine = &world.machines[version.machine];
            let mut kept = machine
                .snapshots
                .values()
                .chain([&machine.contents])
                .filter_map(|all| all.get(volume));
            if !kept.any(|data| data.writes.starts_with(&version.writes)) {
                return Err(format!(
                    "n{} has not kept the data of {volume} that a restore has replaced",
                    version.machine + 1
                ));
            }
            let (audit, view) = (&world.audit, world.audit.views.get(&version.machine));
            let is_told = view.is_none_or(|view| {
                view.copies
                    .iter()
                    .flat_map(|one| &one.set_aside)
                    .any(|one| one.node == version.node)
            });
            let node = |id: &NodeId| view?.nodes.get(id);
            if let Some(restorer) = version.restorer.filter(|_| !is_told)
                && !audit.exempts(
                    Exemption::VoidWrite,
                    [restorer, version.node]
                        .iter()
                        .filter_map(node)
                        .any(|one| one.is_demoted),
                )
                && !audit.exempts(
                    Exemption::RestorerWiped,
                    world.machines.iter().all(|one| one.id() != restorer),
                )
            {
                return Err(format!(
                    "n{} has not told users of its replaced data of {volume}",
                    version.machine + 1
                ));
            }
        }
        Ok(())
    }
}

impl Data {
    /// After a move, the other machine answers for the data, even before it writes.
    fn follow_moves(&mut self, world: &World, machine: usize) {
        let copy = |index: usize, volume: &str, origin| {
            world.machines[index]
                .contents
                .get(volume)
                .filter(|data| data.copy_of.is_some() && data.origin == origin)
        };
        let receiver = |volume: &str, writes: &[TaskId]| {
            (0..world.machines.len()).find(|to| {
                copy(*to, volume, Origin::Sent).is_some_and(|sent| sent.writes == writes)
            })
        };
        // A home may move its data before it hears of the restore.
        for (volume, old) in self
            .replaced
            .iter_mut()
            .filter(|(_, old)| old.machine == machine)
        {
            let left = copy(machine, volume, Origin::Left)
                .filter(|left| left.writes.starts_with(&old.writes));
            if let Some(to) = left.and_then(|left| receiver(volume, &left.writes)) {
                (old.machine, old.node) = (to, world.machines[to].id());
            }
        }
        for ((volume, _), last) in self
            .latest
            .iter_mut()
            .filter(|(_, last)| last.machine == machine)
        {
            let Some(left) = copy(machine, volume, Origin::Left) else {
                continue;
            };
            if let Some(to) = receiver(volume, &left.writes) {
                match world.machines[machine].is_condemned {
                    true => self.rescued.insert((to, volume.clone())),
                    false => self.rescued.remove(&(to, volume.clone())),
                };
                *last = Version {
                    machine: to,
                    node: world.machines[to].id(),
                    writes: left.writes.clone(),
                    since: world.now(),
                    is_first: false,
                    is_restored: false,
                    is_announced: true,
                    began_at: last.began_at,
                    restorer: None,
                    giver: Some(machine),
                };
            }
        }
    }

    /// Why a machine may go on without the writes of `last`, or beside its writer. `at`: when it has got its data.
    fn excuse_for_loss(
        &self,
        world: &World,
        (machine, task): (usize, &SimTask),
        (last, is_second): (&Version, bool),
        at: Duration,
    ) -> Option<Exemption> {
        let is_removed = |one: usize| world.machines[one].is_condemned;
        if world.is_hacked(last.machine) {
            return Some(Exemption::Hostile);
        }
        // A lease also keeps a removed node from writing beside its heir.
        if is_second && task.spec.needs_lease() {
            // Once it is within reach, the removed box needs a moment to hear of that.
            let is_recent = |at| world.now() < at + STOPPED_WITHIN;
            return (self.given_up_at.is_some_and(is_recent)
                && is_removed(last.machine) != is_removed(machine))
            .then_some(Exemption::RemovedVoters);
        }
        if is_removed(machine) {
            return Some(Exemption::WriterRemoved);
        }
        if last.is_destroyed(world) {
            return Some(Exemption::HomeGone);
        }
        let wait = task.spec.copies()?.restore_after?;
        let away_of = |one| (self.absences).time_away(one, at.saturating_sub(wait + FOUND_WITHIN));
        let giver = last.giver.filter(|one| self.absences.is_missed(*one, at));
        let away = away_of(last.machine).max(giver.map_or(Duration::ZERO, away_of));
        let is_lossless = (world.audit.drill.as_ref()).is_some_and(|drill| drill.is_lossless);
        (!is_second
            && !is_lossless
            && task.spec.mirror().is_none()
            && self.absences.is_missed(last.machine, at)
            && away + MEASURED_WITHIN >= wait)
            .then_some(Exemption::HomeAway)
    }

    /// A machine within reach whose copy has writes of `last` that this machine's data lacks.
    fn keeper_of_more(
        &self,
        world: &World,
        (machine, volume): (usize, &str),
        last: &Version,
        at: Duration,
    ) -> Option<usize> {
        let is_steady = |one: usize, since: Duration| {
            !self.absences.is_missed(one, at)
                && self.forgot_at.get(&one).is_none_or(|at| *at < since)
                && !world.machines[one].is_condemned
                && !world.machines[one].has_sick_disk
        };
        let writes = &world.machines[machine].contents[volume].writes;
        let mut better = self.absences.known_copies(volume).filter(|copy| {
            last.writes.starts_with(&copy.writes)
                && !writes.starts_with(&copy.writes)
                && world.machines[copy.keeper].id() == copy.keeper_node
                && is_steady(copy.keeper, copy.at)
                && is_steady(machine, copy.at)
        });
        let is_superseded = |copy: &TakenCopy| {
            let mut chosen = world.audit.chosen.iter();
            chosen.any(|(name, _, at)| name == volume && *at >= copy.at)
        };
        let newest = better.next_back()?;
        (!world
            .audit
            .exempts(Exemption::CopyBeforeRestore, is_superseded(newest)))
        .then_some(newest.keeper)
    }

    /// Records what a machine has written. `None`: nothing has changed. Otherwise the version before, if there is one.
    fn note_writes(
        &mut self,
        world: &World,
        machine: usize,
        key: &VolumeKey,
        task: &SimTask,
    ) -> Option<Option<Version>> {
        let own = &world.machines[machine];
        let writes = &own.contents[&key.0].writes;
        let is_announced = |is_restored: bool| {
            let others = (0..world.machines.len())
                .filter(|one| *one != machine && world.accepts_orders(*one));
            let service = Key::of(kind::SERVICE, &task.spec.name);
            let mut peers = others.flat_map(|one| &world.machines[one].peer);
            peers.any(|peer| match is_restored {
                true => (peer.data_of(task.report.service, task.report.slot))
                    .is_some_and(|data| data.0 == own.id()),
                false => peer.registry().entry(&service).is_some(),
            })
        };
        let has_restored = self.restored_at.contains_key(&(machine, key.0.clone()));
        let last = self.latest.get_mut(key);
        let began_at = (last.as_ref())
            .filter(|last| writes.starts_with(&last.writes))
            .map_or(world.now(), |last| last.began_at);
        let mut own_last = last.filter(|last| last.machine == machine);
        if let Some(last) = &mut own_last {
            last.is_announced = last.is_announced || is_announced(last.is_restored);
            if last.writes == *writes {
                return None;
            }
        }
        let own_last = own_last.as_deref();
        let is_restored = own_last.map_or(has_restored && key.1.is_none(), |last| last.is_restored);
        let version = Version {
            machine,
            node: own.id(),
            writes: writes.clone(),
            began_at,
            since: own_last.map_or(world.now(), |last| last.since),
            is_first: own_last.map_or(writes.iter().all(|id| own.tasks.contains_key(id)), |last| {
                last.is_first
            }),
            is_restored,
            is_announced: own_last
                .map_or_else(|| is_announced(is_restored), |last| last.is_announced),
            restorer: None,
            giver: None,
        };
        Some(self.latest.insert(key.clone(), version))
    }

    /// Whether the old or the new writer has lost entries since the data came to the old one.
    fn is_forgotten(
        &mut self,
        world: &World,
        (machine, task): (usize, &SimTask),
        (last, is_second): (&Version, bool),
        key: &VolumeKey,
    ) -> bool {
        let [own, other] = [machine, last.machine].map(|one| &world.machines[one]);
        // Only a task without a lease, whose machine can't ask the other one, may go unnoticed. It may have started first.
        let is_blind = |(one, task): (&Machine, &SimTask), other: &Machine| {
            !task.spec.needs_lease()
                && (!other.has_agent()
                    || one.is_behind_nat
                    || other.is_behind_nat
                    || world.links.is_cut(last.machine, machine)
                    || world.links.is_cut(machine, last.machine)
                    || !one.peer.iter().any(|peer| peer.sees_alive(&other.id())))
        };
        let is_unseen = is_blind((own, task), other)
            || writers(other).any(|(name, first)| *name == key.0 && is_blind((other, first), own));
        if is_second && is_unseen {
            self.unseen_at.insert(key.clone(), world.now());
        }
        let may_overlap = self
            .unseen_at
            .get(key)
            .is_some_and(|at| world.now() < *at + STOPPED_WITHIN);
        (!is_second || may_overlap)
            && [machine, last.machine]
                .iter()
                .any(|one| self.forgot_at.get(one).is_some_and(|at| *at >= last.since))
    }

    /// Whether two machines have created the volume at about the same time, out of each other's reach.
    fn is_race(&self, world: &World, volume: &str, new: &Version, last: &Version) -> bool {
        let is_first = |one: &Version| {
            one.is_first || self.rescued.contains(&(one.machine, volume.to_owned()))
        };
        is_first(new)
            && is_first(last)
            && last.machine != new.machine
            && world.now() < last.since + FOUND_WITHIN
            && [new.machine, last.machine]
                .iter()
                .any(|one| self.absences.is_missed(*one, world.now()))
    }

    fn wrote(
        &mut self,
        world: &World,
        machine: usize,
        volume: &str,
        task: &SimTask,
    ) -> Result<(), String> {
        let (own, audit) = (&world.machines[machine], &world.audit);
        let key = (volume.to_owned(), own.area(&task.spec).map(str::to_owned));
        let Some(last) = self.note_writes(world, machine, &key, task) else {
            return Ok(());
        };
        let place = |machine: usize| (machine, volume.to_owned());
        let is_erased =
            (last.as_ref()).is_some_and(|one| self.erased.contains(&place(one.machine)));
        self.erased.remove(&place(machine));
        let got_at = self.restored_at.remove(&place(machine));
        let got_at = got_at.unwrap_or(world.now());
        let Some(mut last) = last else {
            return Ok(());
        };
        let (other, writes) = (&world.machines[last.machine], &own.contents[volume].writes);
        if let Some(later) = other
            .contents
            .get(volume)
            .filter(|data| data.writes.starts_with(&last.writes))
        {
            last.writes.clone_from(&later.writes);
        }
        let is_second = last.machine != machine && writers(other).any(|(name, _)| name == volume);
        let has_forgotten = (self.forgot_at.get(&machine)).is_some_and(|at| *at >= last.since);
        if !is_second && writes.starts_with(&last.writes) {
            // It has forgotten a move. The other machine may be about to start on the same files.
            if let Some(new) =
                (self.latest.get_mut(&key)).filter(|_| has_forgotten && last.giver == Some(machine))
            {
                new.since = last.since;
            }
            return Ok(());
        }
        // A user has asked for this data. What it replaces must be kept all the same.
        if !is_second
            && audit.chosen.iter().any(|(name, chosen, at)| {
                name == volume && writes.starts_with(chosen) && *at >= last.began_at
            })
        {
            // An old disk may have the same files as the snapshot that was chosen on another machine.
            if let Some(new) = self.latest.get_mut(&key).filter(|_| has_forgotten) {
                new.since = last.since;
            }
            self.replaced.push((volume.to_owned(), last));
            return Ok(());
        }
        if is_second && is_given_up(world, last.machine, machine, &task.spec) {
            self.given_up_at = Some(world.now());
        }
        let excuse = self.excuse_for_loss(world, (machine, task), (&last, is_second), got_at);
        if matches!(excuse, Some(Exemption::HomeGone | Exemption::HomeAway))
            && let Some(keeper) = self.keeper_of_more(world, (machine, volume), &last, got_at)
        {
            return Err(format!(
                "n{} writes to {volume} without writes that the copy on n{} has",
                machine + 1,
                keeper + 1
            ));
        }
        let is_forgotten = self.is_forgotten(world, (machine, task), (&last, is_second), &key);
        let is_race = self.is_race(world, volume, &self.latest[&key], &last);
        let (is_gone, may_restore) = (excuse.is_some(), excuse == Some(Exemption::HomeAway));
        if excuse.is_some_and(|one| audit.exempts(one, true))
            || audit.exempts(Exemption::HomeForgotten, is_forgotten)
            || audit.exempts(Exemption::FirstDataApart, is_race)
            || audit.exempts(Exemption::VoidWrite, !is_second && last.is_void(own))
        {
            if let Some(new) = self
                .latest
                .get_mut(&key)
                .filter(|_| !is_gone && is_forgotten)
            {
                new.since = last.since;
            }
            last.restorer = (may_restore && !is_forgotten).then(|| own.id());
            self.replaced
                .extend((!is_erased).then(|| (volume.to_owned(), last)));
            return Ok(());
        }
        let how = if is_second {
            "at the same time as"
        } else {
            "without the last writes of"
        };
        Err(format!(
            "n{} writes to {volume} {how} n{}",
            machine + 1,
            last.machine + 1
        ))
    }
}
