//! The scheduler: decides which node runs which task.
//!
//! It has the desired state (a registry of signed, multi-value CRDT entries), the observed state, placement by
//! rendezvous hashing, and the reconciler. [`Peer`](peer::Peer) puts them together: it is a whole node without its I/O.
//!
//! Like `shoal_membership`, this crate does no I/O and reads no clock. It knows nothing of QUIC, disks or engines. A
//! driver does the I/O: the agent, or the simulator. The driver must tell the peer when a question has been answered or
//! has failed.
//!
//! # What happens to an order
//!
//! 1. The driver passes [`Input::Order`](peer::Input::Order) to the peer. `peer/orders/` checks the order against the
//!    registry (names, versions, ports, the rules of specs), and the registry signs a write.
//! 2. `peer/outbox/disk.rs` has the write persisted. Only then is it applied and sent.
//! 3. `peer/outbox/rumours.rs` sends the write to a few random peers, and each of them passes it on once.
//!    `peer/orders/concern.rs` delays the answer until another node has stored the write (write concern `one`). If that
//!    takes too long, the order succeeds with a warning.
//! 4. On every node, `peer/intake.rs` checks and accepts the write, `peer/planning/` asks the driver for a new plan,
//!    and `peer/running/` starts the slots that this node owns and no node runs.
//! 5. `peer/outbox/publishing.rs` reports the state of each task. The reports spread like entries. Managers confirm
//!    that the node runs its slots by right (`peer/knowledge/tasks/running.rs`). From then on, all plans leave the slots
//!    there.
//!
//! A node that missed all this finds out by the digests in the heartbeats. If a peer's digests stay different,
//! `peer/replication/sync.rs` compares the states and exchanges what differs.
//!
//! # What happens when a node dies
//!
//! 1. `shoal_membership` suspects the node, asks it directly and through others, and reports it down if it stays
//!    silent.
//! 2. `peer/members/swim.rs` removes the dead node from the nodes that get tasks, unless it had announced that it would
//!    be back soon. Its reports no longer count, and no write waits for its disk.
//! 3. All nodes make a new plan. The other nodes keep the slots that they run, so only the dead node's slots move.
//! 4. The new owners start the dead node's slots at once. Only slots with a local volume wait for the node that has
//!    their data, unless the service says `x-shoal.data: move`.
//! 5. When the node returns, it syncs before it decides anything, and keeps the tasks that still run. If none do, it
//!    draws its share of all slots. It takes these over after a hold-down, a few at a time ([`reconcile`]). A task that
//!    must not run twice stops before its successor starts.
//!
//! The top of `peer/running/moves.rs` says how a slot takes its data along when it moves on purpose. The top of
//! `peer/running/copying/mod.rs` says how it gets a copy of its data if its node fails, and [`recovery`] says when.

pub mod access;
pub mod addressing;
pub mod app;
pub mod capacity;
mod compat;
#[doc(hidden)]
pub mod condition;
pub mod file;
pub mod floating;
pub mod gossip;
pub mod job;
pub mod lease;
pub mod maintenance;
mod marks;
pub mod mirror;
pub mod observed;
pub mod order;
pub mod payload;
pub mod peer;
pub mod ports;
pub mod reconcile;
pub mod recording;
pub mod recovery;
pub mod registry;
pub mod sites;
pub mod timetable;
pub mod turn;
pub mod update;
pub mod view;
pub mod volume;

pub use shoal_placement as placement;
#[doc(hidden)]
pub use shoal_scheduler_types::phrases;
pub use shoal_scheduler_types::{generic, spec, task};
