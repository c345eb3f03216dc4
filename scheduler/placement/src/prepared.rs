//! A service as the walk needs it: its demand, the nodes that qualify, and the best nodes for each slot.

use std::sync::Arc;

use shoal_scheduler_types::{spec::ServiceSpec, task::ServiceId};

use super::{demand::Demand, field::Field, score::slot_hash, shortlist::Shortlist};

/// The maximum number of replicated slots of all services together. Their short lists take about 50 MB. Above the
/// limit, the slots of the services with the largest ids are pending. For each of these services, only the first slot
/// above the limit is reported.
pub const SLOTS_MAX: usize = 250_000;

/// A service that is prepared for the walk.
#[derive(Debug)]
pub(super) struct Prepared {
    pub(super) id: ServiceId,
    pub(super) spec: Arc<ServiceSpec>,
    pub(super) demand: Demand,
    pub(super) field: Arc<Field>,
    /// The short list of each slot.
    pub(super) lists: Vec<Shortlist>,
}

impl Prepared {
    /// Adds or drops short lists, so that each slot has one, up to a limit.
    pub(super) fn fit_slots(&mut self, limit: usize) {
        let slots = (self.demand.slots as usize).min(limit);
        self.lists.truncate(slots);
        self.lists.reserve_exact(slots - self.lists.len());
        for number in self.lists.len() + 1..=slots {
            let hash = slot_hash(self.id, number as u64);
            self.lists.push(Shortlist::new(hash, &self.field));
        }
    }
}
