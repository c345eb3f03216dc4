//! Gives the driver the records of [apps](crate::app), and the jobs of their operations.

use std::sync::Arc;

use super::{Peer, Ticket};
use crate::app::{AppJob, Apps, JobResult};

impl Peer {
    /// The records of all apps.
    #[must_use]
    pub fn apps(&self) -> &Arc<Apps> {
        self.known.desired.catalog.apps()
    }

    /// The jobs that the driver must be doing. Any input may change them: the driver starts new ones, and ends those that
    /// are gone. If a driver never calls this, updates of single services wait for no snapshot.
    pub fn app_jobs(&mut self) -> impl Iterator<Item = (Ticket, &AppJob)> {
        self.known.life.does_app_jobs = true;
        self.operating.jobs()
    }

    /// Takes the result of a job. The next input acts on it.
    pub fn finish_app_job(&mut self, ticket: Ticket, result: JobResult) {
        self.operating.hear(ticket, result);
        self.known.life.idle_until = None;
    }
}
