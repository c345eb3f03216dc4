//! Questions about the current state of the whole cluster, for checkers and tests.

use shoal_scheduler::{observed::Record, peer::Peer, registry::Key, task::TaskId};

use super::World;

fn are_equal<T: PartialEq>(mut all: impl Iterator<Item = T>) -> bool {
    all.next().is_none_or(|first| all.all(|one| one == first))
}

/// A zone's own nodes and the head office need its news, whatever they think.
fn needs_zone(peer: &Peer, zone: &str) -> bool {
    [zone, shoal_scheduler::spec::zone::DEFAULT].contains(&peer.zone_of(&peer.me()))
        || peer.follows(zone)
}

pub(crate) fn needs_entry(peer: &Peer, key: &Key) -> bool {
    key.zone().is_none_or(|zone| needs_zone(peer, zone))
}

impl World {
    /// Whether the agents of all `watchers` run, and each of them sees all other machines of `watched` as alive.
    #[must_use]
    pub fn all_see(&self, watchers: &[usize], watched: &[usize]) -> bool {
        watchers.iter().all(|watcher| {
            if let Some(rival) = &self.machines[*watcher].rival {
                return watched.iter().all(|one| one == watcher || rival.sees(*one));
            }
            let Some(peer) = &self.machines[*watcher].peer else {
                return false;
            };
            watched
                .iter()
                .all(|one| one == watcher || peer.sees_alive(&self.machines[*one].id()))
        })
    }

    /// The machines whose agents run. A hacked machine is not among them.
    #[must_use]
    pub fn running(&self) -> Vec<usize> {
        (0..self.machines.len())
            .filter(|index| self.machines[*index].has_agent())
            .collect()
    }

    pub(crate) fn running_by_zone(&self) -> Vec<Vec<usize>> {
        let is_same =
            |one: &usize, other: &usize| self.machines[*one].zone() == self.machines[*other].zone();
        self.running()
            .chunk_by(is_same)
            .map(<[usize]>::to_vec)
            .collect()
    }

    /// Whether a machine accepts orders from people: its agent runs and knows of no demotion of this machine.
    #[must_use]
    pub fn accepts_orders(&self, index: usize) -> bool {
        let peer = self.machines[index].peer.as_ref();
        peer.is_some_and(|peer| !peer.registry().trust().is_demoted(&peer.me()))
    }

    /// Whether all running agents hold the same registry. A branch needs no entries of other zones.
    #[must_use]
    pub fn registries_agree(&self) -> bool {
        let peers = || self.machines.iter().filter_map(|one| one.peer.as_ref());
        let is_shared = |key: &Key| {
            are_equal(
                peers()
                    .filter(|peer| needs_entry(peer, key))
                    .map(|peer| peer.registry().entry(key).map(|entry| entry.leaf(key))),
            )
        };
        are_equal(peers().map(|peer| peer.registry().digests().root()))
            || are_equal(peers().map(|peer| peer.registry().common_digest()))
                && peers().all(|peer| {
                    peer.registry()
                        .entries()
                        .all(|(key, _)| key.zone().is_none() || is_shared(key))
                })
    }

    /// Whether all running agents hold the same reports about nodes and tasks. A branch needs none that belong to other zones.
    #[must_use]
    pub fn reports_agree(&self) -> bool {
        let peers = self.machines.iter().filter_map(|one| one.peer.as_ref());
        are_equal(peers.map(|peer| peer.observed().digests().root()))
            || self.lacking_report().is_none()
    }

    /// A machine, and a report that it needs and lacks.
    pub(crate) fn lacking_report(&self) -> Option<(usize, &Record)> {
        let peers = || {
            self.machines
                .iter()
                .enumerate()
                .filter_map(|(index, one)| Some((index, one.peer.as_ref()?)))
        };
        let needs = |peer: &Peer, record: &Record| {
            !record.topic.is_of_zone() || needs_zone(peer, peer.zone_of(&record.node))
        };
        let mut all = peers().flat_map(|(_, peer)| {
            peer.observed()
                .records()
                .filter(move |record| needs(peer, record))
        });
        all.find_map(|record| {
            let (index, _) = peers().find(|(_, peer)| {
                needs(peer, record)
                    && peer.observed().get(&record.node, record.topic) != Some(record)
            })?;
            Some((index, record))
        })
    }

    /// Whether all running agents know the admission of every member.
    #[must_use]
    pub fn admissions_are_known(&self) -> bool {
        let members: Vec<_> = self
            .machines
            .iter()
            .filter(|machine| machine.is_member)
            .map(crate::Machine::id)
            .collect();
        let running = self.machines.iter().filter_map(|one| one.peer.as_ref());
        running.map(|peer| peer.registry().trust()).all(|trust| {
            let is_known = |id| trust.key_of(id).is_some();
            members.iter().all(is_known)
        })
    }

    /// Machines that run an agent, but no agent knows their admission. The node that admitted them was demoted before
    /// another node heard of the admission.
    #[must_use]
    pub fn unadmitted(&self) -> Vec<usize> {
        let peers = self.machines.iter().filter_map(|one| one.peer.as_ref());
        let is_admitted = |one: &usize| {
            let id = self.machines[*one].id();
            let mut trusts = peers.clone().map(|peer| peer.registry().trust());
            trusts.any(|trust| trust.key_of(&id).is_some())
        };
        let mut running = self.running();
        running.retain(|one| !is_admitted(one));
        running
    }

    /// The running tasks of a service with their machines, in the order of their slots.
    #[must_use]
    pub fn running_tasks(&self, service: &str) -> Vec<(usize, TaskId)> {
        let mut tasks: Vec<_> = self
            .machines
            .iter()
            .enumerate()
            .flat_map(|(index, machine)| machine.tasks.values().map(move |task| (index, task)))
            .filter(|(_, task)| task.is_running && task.report.service_name == service)
            .map(|(index, task)| (task.report.slot, index, task.report.id))
            .collect();
        tasks.sort();
        tasks
            .into_iter()
            .map(|(_, index, id)| (index, id))
            .collect()
    }

    /// Whether the service runs this number of slots, each exactly once. Those of a service for each zone count in each.
    #[must_use]
    pub fn runs_exactly(&self, service: &str, replicas: usize) -> bool {
        let slots: Vec<_> = self
            .machines
            .iter()
            .flat_map(|machine| machine.tasks.values().map(move |task| (machine, task)))
            .filter(|(_, task)| task.is_running && task.report.service_name == service)
            .map(|(machine, task)| (task.report.slot, machine.area(&task.spec)))
            .collect();
        let distinct: std::collections::BTreeSet<_> = slots.iter().collect();
        slots.len() == replicas && distinct.len() == replicas
    }
}
