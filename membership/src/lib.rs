//! Node identity, SWIM membership and failure detection.
//!
//! This crate does no I/O and owns no socket, file, thread or clock. The driver passes in packets, the time
//! and a random seed. It gets back what to send, what to persist, and which members have changed. The same inputs with
//! the same seed give the same outputs, byte for byte. The simulator and the agent run the same code.
//!
//! This crate knows nothing of services, except for the form of their ids, and nothing of the registry or QUIC.

mod addresses;
mod admitted;
mod advance;
pub mod bugs;
mod claims;
pub mod codec;
mod compat;
mod config;
mod confirm;
mod deafness;
pub mod dial_pause;
mod effects;
mod exchange;
pub mod forged;
mod health;
pub mod identity;
mod indirect_questions;
mod member;
mod membership;
mod no_news;
mod others;
mod output;
mod packet;
mod probe;
mod receive;
mod round_trips;
mod snapshot;
mod standstills;
mod swim_codec;
mod time;
mod timers;
mod view;
mod view_updates;
mod wronged;

pub use addresses::{ADDRESSES_MAX, Addresses, TooManyAddresses};
pub use claims::INCARNATIONS_AHEAD_MAX;
pub use config::{Config, Profile, UnknownProfile};
pub use identity::{
    ClusterId, NetworkId, NodeId, PublicKey, SecretKey, ServiceId, Signature, TaskId,
};
pub use member::{INCARNATION_MAX, Liveness, Member, MemberRecord, SoughtId};
pub use membership::{MEMBERS_MAX, Membership};
pub use others::Others;
pub use output::Output;
pub use packet::{MAX_PACKET, PacketError};
pub use snapshot::Snapshot;
pub use time::Now;

#[allow(deprecated, reason = "released paths")]
pub use crate::compat::Image;
