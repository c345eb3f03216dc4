//! The slots that a node runs: the part of its report that placement uses.

use std::sync::Arc;

use super::{ServiceId, Slot, TaskReport};

/// A slot that a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RunningSlot {
    /// The service.
    pub service: ServiceId,
    /// The slot.
    pub slot: Slot,
    /// How many times the slot had moved to another node when the node started it.
    pub moves: u64,
}

impl RunningSlot {
    /// The service and the slot.
    #[must_use]
    pub fn key(&self) -> (ServiceId, Slot) {
        (self.service, self.slot)
    }
}

/// The slots that a node runs, in order, each only once. Copies share memory.
pub type RunningSlots = Arc<Vec<RunningSlot>>;

/// The slots of the tasks that have not ended.
#[doc(hidden)]
pub fn running_slots<'a>(tasks: impl Iterator<Item = &'a TaskReport>) -> RunningSlots {
    let live = tasks.filter(|task| !task.state.is_terminal());
    let mut slots = Vec::from_iter(live.map(|task| RunningSlot {
        service: task.service,
        slot: task.slot,
        moves: task.moves,
    }));
    slots.sort_unstable();
    // While an update replaces a task, the slot may have two tasks.
    slots.dedup_by_key(|running| running.key());
    RunningSlots::new(slots)
}
