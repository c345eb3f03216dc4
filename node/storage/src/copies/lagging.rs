//! A keeper that is new, or was away, may need hours to catch up. The other keepers get their rounds meanwhile.

use std::time::Duration;

use shoal_scheduler::volume::{SnapshotJob, SnapshotWork, short_id};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::{Shared, care::Care, snapshots::pausing::ReservedVolumes};

/// The wait after such a round is at least so many times as long as its pause.
const WAIT_PER_PAUSE: u32 = 100;

/// When the recorded copy of a job's keeper was made.
fn copied_at(shared: &Shared, job: &SnapshotJob) -> Option<Duration> {
    let SnapshotWork::Take { previous, .. } = &job.work else {
        return None;
    };
    let (id, view) = (short_id(previous.as_ref()?), shared.view.borrow());
    let mut kept = view.copies.iter().flat_map(|one| &one.kept);
    kept.find(|one| one.id == id).map(|one| one.taken_at)
}

/// Sends most changes to the keepers that are behind the others. The common round that follows reports any failure.
pub(super) async fn catch_up(
    subject: &ReservedVolumes<'_>,
    name: &str,
    jobs: &[SnapshotJob],
    care: &Care,
    every: Duration,
) {
    let newest = jobs
        .iter()
        .filter_map(|job| copied_at(subject.shared, job))
        .max();
    let (behind, current): (Vec<_>, Vec<_>) = jobs
        .iter()
        .cloned()
        .partition(|job| copied_at(subject.shared, job) < newest);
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
        let _ = subject.send_ahead(name, &behind, &for_behind).await;
        caught_up.cancel();
    };
    let rounds = async {
        // The first round is due already. But a keeper that lacks little is not worth a pause of its own.
        let mut wait = every / 10;
        while timeout(wait, caught_up.cancelled()).await.is_err() {
            let _ = subject.round(name, &current, &for_current, false).await;
            wait = every.max(subject.take_burden() * WAIT_PER_PAUSE);
        }
    };
    tokio::join!(sending, rounds);
}
