//! Questions about the current state of the whole cluster, for checkers and tests.

use shoal_scheduler::task::TaskId;

use super::World;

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

    /// Whether all running agents hold the same registry.
    #[must_use]
    pub fn registries_agree(&self) -> bool {
        let roots = self
            .machines
            .iter()
            .filter_map(|machine| machine.peer.as_ref());
        let mut roots = roots.map(|peer| peer.registry().digests().root());
        let first = roots.next();
        roots.all(|root| Some(root) == first)
    }

    /// Whether all running agents hold the same reports about nodes and tasks.
    #[must_use]
    pub fn reports_agree(&self) -> bool {
        let peers = self.machines.iter().filter_map(|one| one.peer.as_ref());
        let mut roots = peers.map(|peer| peer.observed().digests().root());
        let first = roots.next();
        roots.all(|root| Some(root) == first)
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

    /// Whether the service runs this number of slots, each exactly once.
    #[must_use]
    pub fn runs_exactly(&self, service: &str, replicas: usize) -> bool {
        let slots: Vec<_> = self
            .machines
            .iter()
            .flat_map(|machine| machine.tasks.values())
            .filter(|task| task.is_running && task.report.service_name == service)
            .map(|task| task.report.slot)
            .collect();
        let distinct: std::collections::BTreeSet<_> = slots.iter().collect();
        slots.len() == replicas && distinct.len() == replicas
    }
}
