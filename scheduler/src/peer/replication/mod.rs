//! Makes the state of all nodes equal, whatever got lost on the way.
//!
//! `sync.rs` reads the digests that come with each packet, and asks peers for what differs (`calls.rs`). `purging.rs`
//! drops tombstones that all nodes have held. If members refuse writes of removed or demoted nodes, `endorsing.rs`
//! decides whether these writes stay. `restored.rs` handles a disk with an old state.
//!
//! Nothing here processes the writes that peers send. `intake.rs` does that, since all parts must react to them.

pub(super) mod answering;
pub(super) mod calls;
pub(super) mod detours;
pub(super) mod endorsing;
pub(super) mod purging;
mod relaying;
pub(super) mod restored;
pub(super) mod sync;
