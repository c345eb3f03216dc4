//! Gives several snapshots the same moment, on one machine or on several: all their tasks are paused before any goes on.
//!
//! Each part tells the node that has asked for the snapshots how far it has come, and waits for the others.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use futures_util::future::join_all;
use shoal_scheduler::volume::CopyFailure;
use tokio::{sync::watch, time::timeout};

use super::Snapshots;
use crate::{
    locked,
    wire::{self, Request, Seat, Stage},
};

/// How long paused tasks wait until the others are paused, too.
const PAUSED_WAIT_MAX: Duration = Duration::from_secs(20);
/// Each task that starts may interrupt a snapshot twice: when it takes its folders, and when it runs.
pub(crate) const ATTEMPTS_MAX: u32 = 5;

/// The meetings that this node holds, each with the stages of its parts.
#[derive(Default)]
pub(crate) struct Meetings {
    open: Mutex<BTreeMap<u64, std::sync::Weak<watch::Sender<Vec<Stage>>>>>,
}

impl Meetings {
    /// Makes so many snapshots at the same time. After an interruption, all are made again. A single one gets no seat.
    pub(crate) async fn hold<T, F: Future<Output = Result<T, CopyFailure>>>(
        &self,
        node: String,
        parts: usize,
        make: impl Fn(usize, Option<Seat>) -> F,
    ) -> Vec<Result<T, CopyFailure>> {
        let mut attempts = 1;
        loop {
            let (meeting, stages) = (
                shoal_host::entropy::bytes().map_or(0, u64::from_le_bytes),
                &std::sync::Arc::new(watch::Sender::new(vec![Stage::Preparing; parts])),
            );
            locked(&self.open).retain(|_, stages| stages.strong_count() > 0);
            locked(&self.open).insert(meeting, std::sync::Arc::downgrade(stages));
            let making = Vec::from_iter((0..parts).map(|part| {
                let made = make(
                    part,
                    (parts > 1).then(|| Seat {
                        node: node.clone(),
                        meeting,
                        part,
                    }),
                );
                async move {
                    let made = made.await;
                    // Nobody waits for a part that has failed, or that needed no pause.
                    stages.send_modify(|stages| stages[part] = Stage::Paused);
                    made
                }
            }));
            let results = join_all(making).await;
            let is_interrupted = results
                .iter()
                .any(|made| made.as_ref().is_err_and(|failure| failure.is_interruption));
            if !is_interrupted || parts == 1 || attempts == ATTEMPTS_MAX {
                return results;
            }
            attempts += 1;
        }
    }

    /// Notes the stage of a part, and waits until all parts have reached it.
    pub(crate) async fn attend(&self, seat: &Seat, stage: Stage) -> Result<(), CopyFailure> {
        let stages = locked(&self.open)
            .get(&seat.meeting)
            .and_then(std::sync::Weak::upgrade)
            .ok_or_else(missed)?;
        stages.send_modify(|stages| {
            stages
                .get_mut(seat.part)
                .into_iter()
                .for_each(|own| *own = stage)
        });
        let mut changes = stages.subscribe();
        drop(stages);
        let reached = changes
            .wait_for(|stages| stages.iter().all(|other| *other >= stage))
            .await;
        reached.map(drop).map_err(|_| missed())
    }
}

fn missed() -> CopyFailure {
    CopyFailure::interruption("the other tasks of the app were not paused in time".to_owned())
}

impl Seat {
    pub(super) async fn reach(
        &self,
        snapshots: &Snapshots,
        stage: Stage,
    ) -> Result<(), CopyFailure> {
        let node = self.node.parse().map_err(|_| missed())?;
        let waiting = async {
            match node == snapshots.machine.me() {
                true => snapshots.meetings.attend(self, stage).await,
                false => {
                    wire::ask(
                        &snapshots.machine,
                        node,
                        &Request::Meet {
                            seat: self.clone(),
                            stage,
                        },
                    )
                    .await
                }
            }
        };
        let limit = if stage == Stage::Paused {
            PAUSED_WAIT_MAX
        } else {
            Duration::MAX
        };
        timeout(limit, waiting).await.map_err(|_| missed())?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn all_parts_are_paused_before_any_goes_on_and_a_failed_one_keeps_nobody_waiting() {
        let (meetings, events) = (&Meetings::default(), &Mutex::new(Vec::new()));
        let results = meetings.hold(String::new(), 3, |part, seat| async move {
            let seat = seat
                .filter(|_| part != 1)
                .ok_or_else(|| CopyFailure::lasting("down".to_owned()))?;
            for (event, stage) in [("ready", Stage::Ready), ("paused", Stage::Paused)] {
                locked(events).push(event);
                meetings.attend(&seat, stage).await?;
            }
            locked(events).push("resumed");
            Ok(())
        });
        assert_eq!(
            Vec::from_iter(results.await.iter().map(Result::is_ok)),
            [true, false, true]
        );
        assert_eq!(
            *locked(events),
            ["ready", "ready", "paused", "paused", "resumed", "resumed"]
        );
    }
}
