//! Which nodes belong to the cluster, and which of them are alive.
//!
//! `swim.rs` passes packets to the membership protocol, and tells the driver which nodes came up or went down. Machines
//! join with a token (`tokens.rs`, `joining.rs`). A member that others refuse shows its admission, or learns of its
//! removal (`vouching.rs`). A node that stops says so first (`stopping.rs`). After a long silence, a node is evicted
//! until it returns (`evicting.rs`).
//!
//! Nothing here decides where tasks run.

pub(super) mod datagrams;
pub(super) mod distant;
pub(super) mod evicting;
pub(super) mod introducing;
mod joining;
pub(super) mod relaying;
pub(super) mod stopping;
pub(super) mod swim;
pub(super) mod tokens;
pub(super) mod uplinks;
pub(super) mod vouching;

use evicting::Evicting;
use tokens::Tokens;
use vouching::Vouching;

/// What this node has to do about members that don't answer, members that doubt its own admission, and join tokens.
pub(super) struct Members {
    pub(super) linking: uplinks::Linking,
    pub(super) distant: distant::Distant,
    pub(super) evicting: Evicting,
    pub(super) vouching: Vouching,
    pub(super) tokens: Tokens,
}
