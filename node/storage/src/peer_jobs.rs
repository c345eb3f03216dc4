//! Starts and ends the work that the peer asks for, and gives it the results.

use shoal_runtime::docker::CopyMark;
use shoal_scheduler::{
    peer::{Input, Ticket, VolumeCopy},
    volume::{CopyFailure, CopyNews, MovedVolume, SnapshotJob, SnapshotWork},
};
use tokio::sync::mpsc;

use crate::{
    Storage, copies, files,
    machine::Machine,
    moving::sending,
    standbys::{self, replacing},
};

impl Storage {
    /// Starts jobs with snapshots. The copies of one slot among them share a pause. `inputs` gets the results.
    pub fn snapshots(&self, all: &[(Ticket, SnapshotJob)], inputs: &mpsc::Sender<Input>) {
        let is_copy = |job: &SnapshotJob| matches!(job.work, SnapshotWork::Take { .. });
        for together in all.chunk_by(|(_, one), (_, other)| {
            one.slot == other.slot && is_copy(one) && is_copy(other)
        }) {
            let (tickets, jobs): (Vec<_>, Vec<_>) = together.iter().cloned().unzip();
            let (copying, inputs) = (self.0.copying.clone(), inputs.clone());
            self.begin(&tickets.clone(), async move {
                let results = copies::work(&copying, &jobs).await;
                for (ticket, result) in tickets.into_iter().zip(results) {
                    copying.tickets.end(ticket);
                    // This fails if the agent is stopping.
                    let _ = inputs.send(Input::Snapshot { ticket, result }).await;
                }
            });
        }
    }

    /// Starts a copy. `inputs` gets the news about it.
    pub fn copy(&self, copy: VolumeCopy, inputs: mpsc::Sender<Input>) {
        let (moving, copying, ticket) =
            (self.0.moving.clone(), self.0.copying.clone(), copy.ticket);
        self.begin(&[ticket], async move {
            let tell_progress = |bytes_done, bytes| {
                let news = CopyNews::Progress { bytes_done, bytes };
                // If the queue is full, the next report counts.
                let _ = inputs.try_send(Input::Copy { ticket, news });
            };
            let news = match sending::copy(&moving, &copy, &tell_progress).await {
                Ok(()) => CopyNews::Done,
                Err(failure) => CopyNews::Failed(failure),
            };
            copying.tickets.end(ticket);
            // This fails if the agent is stopping.
            let _ = inputs.send(Input::Copy { ticket, news }).await;
        });
    }

    fn begin(&self, tickets: &[Ticket], work: impl Future<Output = ()> + Send + 'static) {
        let machine = &self.0.machine;
        let cancelled = machine.stop.child_token();
        self.0.copying.tickets.begin(tickets, &cancelled);
        (machine.threads).spawn(cancelled.run_until_cancelled_owned(work));
    }

    /// Ends a copy or a job with snapshots, if it is still under way.
    pub fn cancel(&self, ticket: Ticket) {
        if let Some(copy) = self.0.copying.tickets.end(ticket) {
            copy.cancel();
        }
    }

    /// Marks volumes as outdated copies.
    pub fn mark_outdated(&self, volumes: Vec<MovedVolume>) {
        let standbys = self.0.standbys.clone();
        self.0.machine.threads.spawn(async move {
            for volume in volumes {
                standbys::note_departure(&standbys, &volume.name).await;
                if let Err(failure) = mark_as_left(&standbys.machine, &volume).await {
                    tracing::warn!(volume = %volume.name, error = %failure.reason, "can't mark a volume as an outdated copy: remove it before its data moves back to this node");
                }
            }
        });
    }
}

async fn mark_as_left(machine: &Machine, volume: &MovedVolume) -> Result<(), CopyFailure> {
    let found = machine.engine.volume(&volume.name).await;
    let Some(found) = found.map_err(|refusal| machine.engine_failure(refusal))? else {
        return Ok(());
    };
    let mark = CopyMark {
        service: volume.service.clone(),
        first_used_at: volume.first_used_at,
        sent_by: None,
        is_saved: false,
    };
    let marked = files::blocking(move || replacing::mark_as_left(&found, &mark)).await;
    marked.map_err(|error| machine.file_failure(&volume.name, &error))
}
