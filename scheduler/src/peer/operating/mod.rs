//! Takes the steps of the [operations](crate::app::Operation) of apps, as far as it is this node's turn.
//!
//! `next.rs` decides what a step needs. This file keeps the jobs of the driver, and repeats what has failed. All progress is
//! in the registry, so another node or the next run of the agent can go on. `running/` stops and starts the tasks.

mod failover;
mod next;

use std::{collections::BTreeMap, time::Duration};

use self::next::Next;
use crate::{
    app::{AppJob, JobResult, Operation, Step},
    peer::{
        Knowledge, Outbox, Ticket,
        outbox::write_requests::{Progress, StepReport, WriteRequest},
    },
    registry::SignedBytes,
};

/// The time between two looks, and until a report that did not reach the disk is repeated.
const PACE: Duration = Duration::from_secs(1);
/// The wait after a failed job doubles up to this.
const BACKOFF_MAX: Duration = Duration::from_secs(120);
/// A job that only prepares something gets so many further attempts after an interruption.
const RETRIES_MAX: u32 = 2;

/// This node's work on operations.
#[derive(Debug, Default)]
pub(crate) struct Operating {
    /// By the names of the apps.
    attempts: BTreeMap<String, Attempt>,
    failover: failover::Failover,
    based_on: u64,
    looks_at: Option<Duration>,
}

/// The work on one step.
#[derive(Debug, Default)]
struct Attempt {
    /// The id of the operation, and the index of the step.
    step: (u32, usize),
    /// Since when it has been this node's turn (monotonic).
    since: Duration,
    job: Option<(Ticket, AppJob)>,
    result: Option<JobResult>,
    failures: u32,
    /// No job begins before this time (monotonic).
    not_before: Duration,
    /// Nothing is reported before this time (monotonic).
    reports_at: Duration,
    has_published: bool,
}

impl Operating {
    pub(crate) fn jobs(&self) -> impl Iterator<Item = (Ticket, &AppJob)> {
        let open = self.attempts.values().filter(|one| one.result.is_none());
        open.flat_map(|one| &one.job)
            .map(|(ticket, job)| (*ticket, job))
    }

    pub(crate) fn hear(&mut self, ticket: Ticket, result: JobResult) {
        if let Some(attempt) = self
            .attempts
            .values_mut()
            .find(|one| one.job.as_ref().is_some_and(|(own, _)| *own == ticket))
        {
            (attempt.result, self.looks_at) = (Some(result), Some(Duration::ZERO));
        }
    }

    pub(crate) const fn deadline(&self) -> Option<Duration> {
        self.looks_at
    }

    /// Takes the steps that are possible now. Returns the writes that this node must publish.
    pub(crate) fn poll(&mut self, known: &Knowledge, out: &mut Outbox) -> Vec<SignedBytes> {
        let (now, revision, mut due) = (
            known.clock.now.monotonic,
            known.revision_for_tasks(),
            Vec::new(),
        );
        if std::mem::replace(&mut self.based_on, revision) == revision
            && self.looks_at.is_none_or(|at| now < at)
        {
            return due;
        }
        let mut before = std::mem::take(&mut self.attempts);
        self.looks_at = None;
        if !known.life.is_settled
            || known.life.stopping.is_some()
            || known.desired.is_demoted()
            || known.desired.was_removed
        {
            return due;
        }
        self.looks_at = self.failover.poll(known, out);
        for (app, operation) in known.desired.operations() {
            self.looks_at = Some(now + PACE);
            if next::actor(known, operation) != Some(known.me()) {
                continue;
            }
            let step = (operation.id, operation.done);
            let mut attempt =
                before
                    .remove(app)
                    .filter(|one| one.step == step)
                    .unwrap_or(Attempt {
                        step,
                        since: now,
                        ..Attempt::default()
                    });
            let progress = attempt.advance(known, out, (app, operation), &mut due);
            let is_news = |progress: &Progress| !matches!(progress, Progress::Waits(why) if operation.obstacle.as_ref() == Some(why));
            if let Some(progress) =
                progress.filter(|progress| now >= attempt.reports_at && is_news(progress))
            {
                attempt.reports_at = now + PACE;
                out.request_write(
                    &known.desired,
                    WriteRequest::Step(Box::new(StepReport {
                        app: app.clone(),
                        step,
                        progress,
                    })),
                );
            }
            self.attempts.insert(app.clone(), attempt);
        }
        if !due.is_empty() {
            self.looks_at = Some(now + Duration::from_millis(1));
        }
        due
    }
}

impl Attempt {
    fn advance(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        (app, operation): (&str, &Operation),
        due: &mut Vec<SignedBytes>,
    ) -> Option<Progress> {
        let now = known.clock.now.monotonic;
        let next = next::next(known, app, operation, now.saturating_sub(self.since));
        if !matches!((&next, &self.job), (Next::Job(wanted, _), Some((_, job))) if wanted == job) {
            (self.job, self.result) = (None, None);
        }
        match next {
Next::Idle => None,
Next::Report(progress) => Some(progress),
Next::Publish(_) if self.has_published => Some(Progress::Failed("the cluster refuses its changes: the person or machine that ordered them has lost that right".to_owned())),
Next::Publish(writes) => { self.has_published = true; due.extend(writes); None }
Next::Job(job, node) => match self.result.clone() {
None => {
if self.job.is_none() && now >= self.not_before { self.job = Some((out.new_ticket(), job)); }
None
}
Some(Ok(output)) => Some(Progress::Done(output, node)),
Some(Err(failure)) => {
let is_needed = matches!(job, AppJob::Place(_) | AppJob::TakeOver { .. });
if !is_needed && (!failure.is_interruption || self.failures >= RETRIES_MAX) {
return Some(Progress::Failed(match operation.step() {
Some(Step::Snapshot { is_required: true }) => format!("can't take a snapshot: {}. To update without one, add --no-snapshot", failure.reason),
_ => failure.reason,
}));
}
self.failures = self.failures.saturating_add(1);
(self.job, self.result, self.not_before) = (None, None, now + BACKOFF_MAX.min(PACE * (1 << self.failures.min(8))));
is_needed.then_some(Progress::Waits(failure.reason))
}
},
}
    }
}
