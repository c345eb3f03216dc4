//! What a node reports about the data that it moves to other nodes.

use shoal_membership::{NodeId, numbered, ranked};

use crate::task::{ServiceId, Slot};

/// The maximum number of moves that a node may report.
pub const MOVES_MAX: usize = 64;

/// How far a move has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MoveStage {
    /// It has not begun, or was interrupted and will go on.
    #[default]
    Waiting,
    /// The data is copied while the tasks run.
    Copying,
    /// The tasks stop.
    Stopping,
    /// The tasks have stopped, and their last changes are copied.
    Finishing,
    /// The data can't move. It stays where it is.
    Failed,
}

ranked!(MoveStage { 0 Waiting, 10 Copying, 20 Stopping, 30 Finishing, 40 Failed });

/// The move of a slot's data, as the node that has the data reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MoveReport {
    /// The service of the slot.
    pub service: ServiceId,
    /// The slot.
    pub slot: Slot,
    /// The node that gets the data.
    pub to: NodeId,
    /// The id of the user's order. 0: the data moves because the slot may not stay on its node.
    pub order: u32,
    /// How far the move has come.
    pub stage: MoveStage,
    /// How many bytes the other node has so far.
    pub bytes_done: u64,
    /// The size of the data, in bytes. 0: it is not known yet.
    pub bytes: u64,
    /// Why the move waits or has failed, for users.
    pub reason: String,
}

numbered!(MoveReport {
    1 service required,
    2 slot required,
    3 to required,
    4 order,
    5 stage,
    6 bytes_done,
    7 bytes,
    8 reason,
});

impl MoveReport {
    /// The report of a move that waits for this reason.
    pub(crate) fn waiting(slot: (ServiceId, Slot), to: NodeId, order: u32, reason: &str) -> Self {
        Self {
            service: slot.0,
            slot: slot.1,
            to,
            order,
            stage: MoveStage::Waiting,
            bytes_done: 0,
            bytes: 0,
            reason: reason.to_owned(),
        }
    }
}
