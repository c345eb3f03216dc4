//! Runs tasks only while their devices are plugged in, and their shares are mounted.

use super::{Running, missing::Missing};
use crate::{
    peer::{Knowledge, Outbox},
    reconcile::LocalTask,
    spec::{ServiceSpec, equipment_words},
    task::TaskId,
};

/// Checks that this machine has not lost a device of a service. The plan may be older than that news.
pub(super) fn check(known: &Knowledge, spec: &ServiceSpec) -> Result<(), Missing> {
    let devices = &known.config.facts.devices;
    match spec
        .needed_equipment()
        .find(|path| devices.get(*path) == Some(&false))
    {
        Some(path) => Err(Missing::here(format!(
            "{} is missing",
            equipment_words(&[path])
        ))),
        None => Ok(()),
    }
}

impl Running {
    /// Stops the tasks that have lost a device. Their containers would not get it back when it is plugged in again.
    pub(super) fn stop_tasks_without_devices(&mut self, known: &mut Knowledge, out: &mut Outbox) {
        if known.config.facts.devices.is_empty() {
            return;
        }
        let lacks_device = |task: &&LocalTask| {
            task.starts_at.is_none()
                && self
                    .specs
                    .get(&task.report.id)
                    .is_some_and(|spec| check(known, spec).is_err())
        };
        let tasks: Vec<TaskId> = known
            .tasks
            .own
            .live()
            .filter(lacks_device)
            .map(|task| task.report.id)
            .collect();
        for id in tasks {
            self.stop_task(
                known,
                out,
                id,
                "its device was unplugged, or its share was unmounted",
            );
        }
    }
}
