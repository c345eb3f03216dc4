//! Mirrored volumes: which replicas of an app's disk image have all flushed writes.
//!
//! One node, the primary, mounts the image and sends each write to the other replicas. The voters for leases store a
//! [`Record`] of the current replicas, as acceptors of Paxos do. Each replica has the last record that it got as its header.
//!
//! # Why no flushed write is lost
//!
//! 1. A flush returns when each replica in the primary's latest record has it on its disk ([`Roster`]).
//! 2. The primary may drop a replica from the record. Flushes then wait until most voters have stored that.
//! 3. A replica is current if its header lists it, and most voters have no later record ([`Record::is_current_on`]).
//! 4. Only a current replica becomes the primary ([`Claim`]). Most voters first promise it a higher [`Term`], so the old
//!    primary can't drop it. Then it takes no more writes, so the old primary's flushes never return.
//! 5. A voter confirms its successors only when most of them have its records ([`Archive`]).
//!
//! No clock takes part. Leases only keep two nodes from interrupting each other.
//!
//! While an app writes, the primary renews the record every few seconds. So rule 3 also finds an old copy of a whole disk.
//! A replica without a primary gives the voters its header, which only makes that rule stricter.
//!
//! A user can go on without a current replica: by restoring a snapshot, or by starting new voters. The record then notes a
//! fork, and replicas of the abandoned history are set aside instead of overwritten. So are replicas whose records
//! all reachable voters have forgotten.

mod archive;
mod driver;
mod exchange;
mod record;
mod roster;
#[cfg(test)]
mod tests;

pub use archive::Archive;
pub use driver::{Duty, ImageStatus, MirroredVolume, Serving};
pub use exchange::{Exchange, RecordAnswer, RecordQuestion};
pub use record::{Claim, Record, Records, Register, Stamp, Term};
pub use roster::Roster;

/// How many machines have an image, with the primary.
pub const REPLICAS: usize = 3;
