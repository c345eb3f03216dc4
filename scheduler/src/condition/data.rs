//! The conditions of data that a peer knows: other writers, failed drills, and restores.

use std::time::Duration;

use super::{Cause, Condition, Loss, Subject};
use crate::{
    recovery::{DataOverview, Drill, DrillSource},
    task::ServiceId,
    view::{ClusterView, CopiesView, failures::node_name},
};

/// How long a restore stays among the conditions.
const RESTORE_SHOWN_FOR: Duration = Duration::from_secs(3_600);

pub(super) fn all(view: &ClusterView, overview: &DataOverview, now: Duration) -> Vec<Condition> {
    let writers = overview.other_writers.iter().cloned();
    let writers = writers
        .map(|(id, words)| Condition::new(Subject::OtherWriter(id), Cause::OtherWriter { words }));
    let drills = (overview.drills.iter()).filter_map(|drill| failed(view, overview, drill));
    let restores = (view.copies.iter()).filter_map(|copies| restored(view, copies, now));
    writers.chain(drills).chain(restores).collect()
}

fn failed(view: &ClusterView, overview: &DataOverview, drill: &Drill) -> Option<Condition> {
    let cause = Cause::DrillFailed {
        why: drill.failure.clone()?,
        app: drill.app.clone(),
        machine: drill.node.clone(),
        is_of_backup: drill.source == DrillSource::Backup,
    };
    let app = view.app_of(drill.service)?;
    let is_copied =
        |id: &ServiceId| (overview.copied.iter()).any(|data| data.services.contains(id));
    let subject = match drill.source {
        DrillSource::Backup => Subject::BackupDrill(app.to_owned()),
        DrillSource::Copy => {
            let mut own = (view.copies.iter()).filter(|one| view.app_of(one.service) == Some(app));
            Subject::Drill(view.slot_of(own.find(|one| is_copied(&one.service))?)?)
        }
    };
    Some(Condition::new(subject, cause))
}

fn restored(view: &ClusterView, copies: &CopiesView, now: Duration) -> Option<Condition> {
    let restore =
        (copies.restore).filter(|one| now.abs_diff(one.restored_at) < RESTORE_SHOWN_FOR)?;
    let (slot, service) = (view.slot_of(copies)?, view.services.get(&copies.service)?);
    let cause = Cause::Restored {
        slot: slot.clone(),
        machine: node_name(view, copies.home?),
        loss: match restore.is_lossless() {
            true if service.spec.mirror().is_some() => Loss::NoneOfMirror,
            true => Loss::None,
            false => Loss::Since(restore.taken_at),
        },
    };
    let subject = Subject::Restore(slot, restore.restored_at.as_secs());
    Some(Condition::new(subject, cause))
}

#[doc(hidden)]
impl ClusterView {
    /// The name of a service's project or stack, or else its own.
    #[must_use]
    pub fn app_of(&self, service: ServiceId) -> Option<&str> {
        let spec = &self.services.get(&service)?.spec;
        Some(spec.stack().unwrap_or(&spec.name))
    }

    /// The name of a slot in subjects.
    #[must_use]
    pub fn slot_of(&self, copies: &CopiesView) -> Option<String> {
        let name = &self.services.get(&copies.service)?.spec.name;
        let slot = self.slot_on(copies.service, copies.slot, copies.home?);
        Some(format!("{name}.{slot}"))
    }
}
