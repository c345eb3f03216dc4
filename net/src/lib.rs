//! Connections between nodes, and the data path that brings clients to tasks.
//!
//! **The transport**: QUIC with raw public keys, trust, streams and joining. An [`Endpoint`] owns one UDP port. It
//! carries datagrams, rumours (messages without an answer), requests and streams between nodes that trust each other's
//! keys. From any other node it reads a single message: a request to join, a proof that the node was admitted
//! already, or the login of a [`person`].
//!
//! **The data path**: published ports, virtual addresses, names and websites of services ([`balancer`], [`names`],
//! [`web`]). It uses the transport, and knows services only as the plain data of a [`directory`]. The transport does not
//! know the data path.
//!
//! This crate does not know specs, plans, task reports or the registry. It keeps nothing on disk.
//!
//! # How a container reaches a service by name
//!
//! 1. A container asks its engine's resolver for `db`. The engine forwards the question to the address of the
//!    container's bridge, where [`names`] answers. The question's source address tells which networks the container is
//!    on.
//! 2. The answer is usually a virtual address. The tasks of `db` have addresses of their own, which other names lead to.
//!    Usually, all of these are the same on all machines ([`virtual_addresses`]).
//! 3. The container connects to this address. nftables replaces it by the address of a task (`packet_filter`).
//! 4. If the task runs on another machine, the kernel routes the packets into the [`tunnel`]. The other agent checks their
//!    addresses, and gives them to its kernel.
//!
//! # How a client reaches a published port
//!
//! 1. The [`balancer`] accepts the connection. `backends` chooses the task with the fewest connections from this node. If
//!    several have the same number, it prefers one on this node. Tasks that failed recently are tried later.
//! 2. The balancer connects to the task, or asks the task's node to connect. That node checks the request itself, and
//!    connects from the client's own address if it can.
//! 3. `copying` copies the bytes. If the two nodes can't reach each other, a third one relays the connection.
//!
//! UDP packets take the same steps (`balancer/flows`). So does traffic between containers where the tunnel can't serve,
//! for example with an older node: nftables then redirects it to the balancer.
//!
//! Other systems than Linux get only what the command line needs: tokens, and the connections of people.

#![cfg_attr(
    not(target_os = "linux"),
    allow(dead_code, reason = "only agents use the rest of these modules")
)]

mod alpn;
#[cfg(target_os = "linux")]
mod backends;
#[cfg(target_os = "linux")]
mod backoff;
#[cfg(target_os = "linux")]
pub mod balancer;
mod budget;
mod ciphers;
mod close_reason;
#[cfg(target_os = "linux")]
mod compat;
#[cfg(target_os = "linux")]
mod complaints;
mod config;
mod congestion;
#[cfg(target_os = "linux")]
mod copies;
#[cfg(target_os = "linux")]
mod copying;
#[cfg(target_os = "linux")]
pub mod directory;
#[cfg(target_os = "linux")]
mod endpoint;
#[cfg(target_os = "linux")]
mod halves;
#[cfg(target_os = "linux")]
mod hello;
#[cfg(target_os = "linux")]
mod incoming;
mod join;
mod mtu;
#[cfg(target_os = "linux")]
pub mod names;
mod pace;
#[cfg(target_os = "linux")]
mod packet_filter;
#[cfg(target_os = "linux")]
mod peers;
pub mod person;
#[cfg(target_os = "linux")]
mod places;
#[cfg(target_os = "linux")]
mod rumours;
mod service_traffic;
#[cfg(target_os = "linux")]
mod stats;
mod stream;
#[cfg(target_os = "linux")]
mod take_once;
mod tls;
pub mod token;
mod transport;
mod trust;
#[cfg(target_os = "linux")]
pub mod tunnel;
#[cfg(target_os = "linux")]
pub mod virtual_addresses;
#[cfg(target_os = "linux")]
pub mod web;

/// The targets under which the data path logs. People may filter the log by them (`SHOAL_LOG`), so they stay the same
/// when a module is renamed.
const BALANCER_LOG: &str = "shoal::balancer";
const NAMES_LOG: &str = "shoal::names";
const WEB_LOG: &str = "shoal::web";

pub use alpn::PROTOCOL_MAJOR;
pub use close_reason::CloseReason;
pub use config::{
    EndpointConfig, MAX_ADDRESSES, MAX_DATAGRAM, MAX_JOIN_HELLO, MAX_PACKET, MAX_REPLY,
    MAX_REQUEST, MAX_RUMOUR, MAX_SNAPSHOT, MAX_STREAM_HEADER,
};
#[cfg(target_os = "linux")]
pub use endpoint::{BindError, Endpoint, RequestError, StreamError, Unconnected};
#[cfg(target_os = "linux")]
pub use incoming::{Inbox, Incoming, IncomingStream, Packets, Reply, Streams};
pub use join::{JoinAnswer, JoinError, JoinRefusal, JoinReply, JoinRequest, VouchRequest};
pub use service_traffic::Traffic;
#[cfg(target_os = "linux")]
pub use stats::{LinkStats, Stats};
pub use stream::{RecvStream, SendStream, StreamHeader};
pub use tls::TlsError;
pub use token::JoinToken;
pub use trust::TrustSet;

#[allow(deprecated, reason = "released paths")]
#[cfg(target_os = "linux")]
pub use crate::compat::Refusal;
#[cfg(target_os = "linux")]
#[doc(hidden)]
pub use packet_filter::crossings::Crossings;
