//! What a peer and its driver tell each other while volumes move to another node. The top of `peer/running/moves.rs`
//! describes a move.

use serde::{Deserialize, Serialize};
use shoal_membership::NodeId;

use crate::observed::{MoveReport, MoveStage};

/// While the data of a slot is on its way to another node, the state of the move begins with these words.
pub const MOVING: &str = crate::phrases::MOVING;

/// A volume that moves to another node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct MovedVolume {
    /// Its name on the engines.
    pub name: String,
    /// The name of a service that writes to it.
    pub service: String,
    /// When the data was first used, in milliseconds since 1970. This time stays the same in all moves. So it tells an
    /// outdated copy of this data from other data in a volume with the same name.
    pub first_used_at: u64,
}

/// News about a copy of volumes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyNews {
    /// The copy is under way.
    Progress {
        /// How many bytes the other node has so far.
        bytes_done: u64,
        /// The size of the volumes, in bytes.
        bytes: u64,
    },
    /// The copy is complete.
    Done,
    /// The copy has ended before it was complete.
    Failed(CopyFailure),
}

/// Why a copy is not complete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct CopyFailure {
    /// The reason, for users.
    pub reason: String,
    /// Whether another attempt may succeed although nobody has changed anything, as after a broken connection.
    pub is_interruption: bool,
}

impl CopyFailure {
    /// A failure that lasts until somebody changes something.
    #[must_use]
    pub fn lasting(reason: String) -> Self {
        Self {
            reason,
            is_interruption: false,
        }
    }

    /// A failure after which another attempt may succeed.
    #[must_use]
    pub fn interruption(reason: String) -> Self {
        Self {
            reason,
            is_interruption: true,
        }
    }
}

/// A move, as all nodes know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownMove {
    /// The node that has the data.
    pub from: NodeId,
    /// The report of that node. For an order that the node has not begun, the stage is `Waiting`.
    pub report: MoveReport,
    /// The state of the move, for users.
    pub words: String,
}

impl KnownMove {
    /// Describes a move. `to`: the name of the node that gets the data.
    pub(crate) fn new(from: NodeId, report: MoveReport, to: &str) -> Self {
        let reason = &report.reason;
        let words = match report.stage {
            MoveStage::Waiting => format!("waits to move to {to}: {reason}"),
            MoveStage::Copying if report.bytes == 0 => {
                format!("{MOVING}{to}: fetching the image, and counting the files")
            }
            MoveStage::Copying => {
                let percent = report.bytes_done.saturating_mul(100);
                // Files may have grown since they were counted.
                let percent = percent.checked_div(report.bytes).unwrap_or(0).min(99);
                format!("{MOVING}{to}: {percent}% copied")
            }
            MoveStage::Stopping => format!("{MOVING}{to}: the task stops"),
            MoveStage::Finishing => format!("{MOVING}{to}: copying the last changes"),
            MoveStage::Failed => format!("can't move to {to}: {reason}"),
        };
        Self {
            from,
            report,
            words,
        }
    }
}
