//! What a replay reports. Nodes are named as in the recording, and slots as `web.2`.

use std::{collections::BTreeMap, fmt};

/// Something that happens in a replay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Happening {
    /// A cause from the recording or from a change to it, in words.
    Cause(String),
    /// A node has found another one dead.
    Down {
        /// The node that has found it.
        by: String,
        /// The node that counts as dead.
        node: String,
    },
    /// A node has seen another one return or join.
    Up {
        /// The node that has seen it.
        by: String,
        /// The node that counts as alive.
        node: String,
    },
    /// A node starts a task.
    Start {
        /// The slot of the task.
        slot: String,
        /// The node.
        on: String,
        /// The slot's previous node, if the slot has moved.
        from: Option<String>,
    },
    /// The new task of a slot has ended, and an older one goes on.
    Stays {
        /// The slot.
        slot: String,
        /// The node of the older task.
        on: String,
    },
}

impl fmt::Display for Happening {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cause(text) => write!(f, "cause   {text}"),
            Self::Down { by, node } => write!(f, "death   {by} finds {node} dead"),
            Self::Up { by, node } => write!(f, "alive   {by} finds {node} alive"),
            Self::Stays { slot, on } => write!(f, "stay    {slot} stays on {on}"),
            Self::Start { slot, on, from } => match from {
                Some(from) => write!(f, "move    {slot} from {from} to {on}"),
                None => write!(f, "start   {slot} on {on}"),
            },
        }
    }
}

/// The cluster at the end of a replay.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ending {
    /// The slots that each node runs, in order. Nodes without any are left out.
    pub running: BTreeMap<String, Vec<String>>,
    /// The slots for which the first running manager has no node, with the reasons.
    pub pending: BTreeMap<String, String>,
    /// What the replay could not know or could not do, for users.
    pub warnings: Vec<String>,
}
