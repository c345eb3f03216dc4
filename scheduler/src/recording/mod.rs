//! Recordings of a live cluster: what has happened to its machines, links and tasks, and what people have ordered.
//!
//! While `shoal record` runs, each agent keeps a [`Journal`] in memory, and sends beacons to all other members. The
//! [`Recorder`] collects the journals and turns them into the lines of a file. The simulator [`read`]s that file.
//!
//! A recording has causes, never the cluster's decisions. It does not say that a node was found dead or that a slot has
//! moved. It has no keys, secrets, environment variables, commands or images: `outline.rs` lists what it keeps of a
//! spec.

mod beacon;
mod entry;
mod file;
mod journal;
mod link_state;
mod notes;
mod orders;
mod outline;
mod page;
mod recorder;
mod source;
mod tasks;

pub use beacon::MEMBERS_MAX;
pub use entry::{Entry, Event, Stop};
pub use file::{BYTES_MAX, DURATION_MAX, Header, ReadError, Recording, UNHEARD_MAX, VERSION, read};
pub use journal::Journal;
pub use page::{Agent, Page, Request};
pub use recorder::Recorder;
