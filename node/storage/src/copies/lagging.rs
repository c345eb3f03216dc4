//! A keeper that is new, or was away, may need hours to catch up. The other keepers get their rounds meanwhile.

use std::time::Duration;

use shoal_scheduler::volume::{SnapshotJob, SnapshotWork};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::{
    care::Care, machine::Machine, snapshots::pausing::ReservedVolumes, standbys::Standbys,
};

/// The wait after such a round is at least so many times as long as its pause.
const WAIT_PER_PAUSE: u32 = 100;

/// Whether the peer says that a job's keeper has the last round.
fn is_current(machine: &Machine, job: &SnapshotJob) -> bool {
    let overview = machine.overview.borrow();
    let current = overview.current_keepers.get(&job.slot);
    matches!(&job.work, SnapshotWork::Take { keeper, .. } if current.is_some_and(|all| all.contains(keeper)))
}

/// Sends most changes to the keepers that are behind the others. The common round that follows reports any failure.
pub(super) async fn catch_up(
    standbys: &Standbys,
    subject: &ReservedVolumes<'_>,
    name: &str,
    jobs: &[SnapshotJob],
    care: &Care,
    every: Duration,
) {
    let (current, behind): (Vec<_>, Vec<_>) = jobs
        .iter()
        .cloned()
        .partition(|job| is_current(&subject.snapshots.machine, job));
    if behind.is_empty() || current.is_empty() {
        return;
    }
    let [for_behind, for_current] = [&behind, &current].map(|some| Care {
        rate_max: care
            .rate_max
            .div_ceil(jobs.len() as u64)
            .saturating_mul(some.len() as u64),
        ..care.clone()
    });
    let caught_up = CancellationToken::new();
    let sending = async {
        let _ = subject
            .send_ahead(standbys, name, &behind, &for_behind)
            .await;
        caught_up.cancel();
    };
    let rounds = async {
        // The first round is due already. But a keeper that lacks little is not worth a pause of its own.
        let mut wait = every / 10;
        while timeout(wait, caught_up.cancelled()).await.is_err() {
            let _ = subject
                .round(standbys, name, &current, &for_current, false)
                .await;
            wait = every.max(subject.take_burden() * WAIT_PER_PAUSE);
        }
    };
    tokio::join!(sending, rounds);
}
