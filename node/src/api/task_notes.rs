//! What users should know about the data of a task.

use std::time::Duration;

use shoal_scheduler::view::{ClusterView, TaskView};

use super::volume_names::server_of;

/// Tasks that are created within this time of a restore say how old their data is.
const RESTORE_SHOWN_FOR: Duration = Duration::from_secs(300);

/// The shared volumes that a task can't reach, why its data has too few copies, and how old the data is after a restore.
pub(super) fn notes_about_data(view: &ClusterView, task: &TaskView) -> Vec<String> {
    let service = view
        .services
        .get(&task.report.service)
        .filter(|_| task.node_is_alive);
    let mounts = service
        .into_iter()
        .flat_map(|one| &one.spec.container().mounts);
    let absent = mounts
        .filter(|mount| mount.is_shared())
        .filter_map(|mount| {
            let server = server_of(view, &mount.source)?;
            let is_pending = view.pending.iter().any(|slot| slot.service == server.id);
            is_pending.then(|| {
                format!(
                    "the shared volume {} is not available: see shoal service ps {}",
                    mount.source, server.spec.name
                )
            })
        });
    let copies = view.copies_of(task.report.service, task.report.slot);
    let Some(copies) = copies.filter(|copies| copies.home == Some(task.node)) else {
        return absent.collect();
    };
    // A task may be created a moment earlier, by another clock.
    let restore = copies
        .restore
        .filter(|one| task.report.created_at.abs_diff(one.restored_at) < RESTORE_SHOWN_FOR);
    let restore = restore.map(|restore| restore.words());
    absent
        .chain(restore)
        .chain(copies.troubles.clone())
        .collect()
}
