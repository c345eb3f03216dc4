//! The schedule of backups. It is a secret of the cluster, because it has the repository's password.

use shoal_api_types::{jobs::FullSchedule, protection::schedule_secret};
use shoal_scheduler::{view::FileView, volume::CopyFailure};

use crate::machine::Machine;

pub(super) fn missing() -> CopyFailure {
    CopyFailure::lasting("the schedule's repository is missing. If its disk is not mounted, mount it. To begin a new repository, set the schedule again".to_owned())
}

/// The schedule with its secret, if this node can open it.
pub(super) fn current(machine: &Machine) -> Option<(FileView, FullSchedule)> {
    let secret = schedule_secret(&machine.view.borrow())?.clone();
    let schedule = serde_json::from_slice(&machine.vault.open_view(&secret).ok()?).ok()?;
    Some((secret, schedule))
}
