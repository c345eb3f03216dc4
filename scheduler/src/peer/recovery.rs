//! Takes the driver's findings about data, and gives it the results of the [rule for recovery](crate::recovery).

use super::running::Copying;
use super::{
    Peer,
    orders::volume::survey::{self, Purpose},
    running,
    viewing::{self, upkeep},
};
use crate::{
    capacity::Cluster,
    file::TaskFile,
    payload::json,
    recovery::{DataOverview, Finding},
    registry::{Key, kind},
    spec::ServiceSpec,
    task::{ServiceId, Slot, TaskId},
};

impl Peer {
    /// Takes a finding about the data on this machine. The next input acts on it.
    pub fn report_finding(&mut self, finding: Finding) {
        if self.running.copying.mends_volume(&finding) {
            self.running
                .withdraw_refusals(&mut self.known, &mut self.out);
        }
        self.known.life.idle_until = None;
        match finding {
            Finding::Measured(sample) => {
                return self.running.measure(&self.known, &mut self.out, sample);
            }
            Finding::Drilled(drill) => {
                let key = Key::system(kind::DRILL, format!("{}.{}", drill.source, drill.app));
                self.out.record_fact(&self.known.desired, key, json(&drill));
            }
            Finding::Maintained(report) => {
                let key = upkeep::report_key(&self.known.desired, &self.known.me());
                self.out
                    .record_fact(&self.known.desired, key, json(&report));
            }
            Finding::Gate(gate) => {
                self.out
                    .record_fact(&self.known.desired, upkeep::gate_key(), json(&gate));
            }
            Finding::Updates(app, updates) => {
                let payload = json(&updates).filter(|_| *updates != Default::default());
                let key = Key::system(kind::IMAGE_UPDATES, app);
                self.out.record_fact(&self.known.desired, key, payload);
            }
            Finding::SetAside { service, snapshot } => {
                Copying::note_set_aside(&self.known, &mut self.out, &service, snapshot);
            }
            // This comes with each round, but matters only once a home has failed.
            Finding::Kept(..) if !self.running.copying.has_orphans() => {
                return self.running.copying.note(finding);
            }
            // The result of the round follows.
            Finding::Cost(..) => return self.running.copying.note(finding),
            Finding::Image(name, status) => self.running.mirroring.note(name, *status),
            other => self.running.copying.note(other),
        }
        self.known.revisions.own += 1;
    }

    /// What the driver must do with the images of mirrored volumes. Any input may change this. Other images stay as they are.
    pub fn duties(&self) -> impl Iterator<Item = (&String, &crate::mirror::Duty)> {
        self.running.mirroring.duties()
    }

    /// Whether an [`Effect::Extend`](super::Effect::Extend) for this task also thaws it. If not, a frozen task stays frozen.
    /// See [`freezes_without_lease`](crate::spec::ServiceSpec::freezes_without_lease). A driver may kill such tasks instead.
    #[must_use]
    pub fn may_thaw(&self, task: TaskId) -> bool {
        self.running.may_thaw(task)
    }

    /// What the driver must store with each [`Effect::Keep`](super::Effect::Keep).
    #[must_use]
    pub fn more_votes(&self) -> super::MoreVotes {
        super::MoreVotes {
            zone: self.out.votes.zone.clone(),
            records: self.out.votes.records.clone(),
        }
    }

    /// What happens to the data of the cluster.
    #[must_use]
    pub fn data_overview(&self) -> DataOverview {
        let mut overview = viewing::recovery::overview(&self.known);
        overview.disagreement = viewing::warnings::difference(&self.known);
        overview.updates = upkeep::updates(&self.known.desired);
        overview.maintenance = upkeep::maintenance(&self.known.desired);
        overview.planned = upkeep::planned_work(&self.known, &overview);
        overview.current_keepers = self.running.copying.current_keepers(&self.known);
        let voters = self.voters().into_iter().flat_map(|all| all.members);
        overview.maintenance.absent_voters = voters
            .filter(|one| !one.can_vote)
            .map(|one| one.node)
            .collect();
        overview
    }

    /// What the apps use, and where they could run. This is slow with many apps.
    #[must_use]
    pub fn capacity(&self) -> Cluster {
        survey::cluster(&self.known, Purpose::Forecast)
    }

    /// The secrets and configs that a task with this spec would get on this node.
    ///
    /// # Errors
    /// Which one the node lacks, for users.
    pub fn files_for(&self, spec: &ServiceSpec) -> Result<Vec<TaskFile>, String> {
        running::files::for_drill(&self.known.desired, spec)
    }

    /// What would follow the death of the node with a slot's data, for users. `None`: the slot gets no copies.
    #[must_use]
    pub fn prospect_of(&self, service: ServiceId, slot: Slot) -> Option<String> {
        viewing::recovery::prospect(&self.known, &(service, slot))
    }
}
