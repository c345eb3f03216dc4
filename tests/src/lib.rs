//! Runs whole clusters of real agents, and uses them as people do.
//!
//! The agents of a [`Cluster`] run on this machine. Each has a folder, a socket and a loopback address of its own.
//! Their tasks are usually processes. The links between nodes may go through relays ([`Links`]), which can drop
//! packets. When a cluster is dropped, it ends all processes that it started. A [`Lab`] has machines with container
//! engines instead.
//!
//! Tests control the agents through the command line and the API. This library does not link the code that it tests.
//!
//! Tests wait for a condition, with a deadline ([`within`]). They don't sleep for a fixed time in the hope that the
//! condition holds afterwards.

mod binary;
mod cluster;
mod difference;
mod disk;
mod http;
mod lab;
mod ledger;
mod load;
mod nas;
mod network_namespace;
mod node;
mod observe;
mod pauses;
mod person;
mod process;
mod programs;
mod relay;
mod room;
mod root;
mod said;
mod service_manager;
mod shape;
pub mod site;
pub mod twin;
mod wait;

pub use binary::{earlier_binary, latest_binary, leaves_out, released_binary, shoal_binary};
pub use cluster::Cluster;
pub use difference::Differences;
pub use disk::SmallDisk;
pub use http::Api;
pub use lab::{LAB_IMAGE, Lab};
pub use ledger::{Answer, Ledger};
pub use load::{Failure, Load, get, page, page_within};
pub use nas::Nas;
pub use network_namespace::in_network_of;
pub use node::Node;
pub use observe::{Running, Task, Usage};
pub use pauses::Pauses;
pub use person::Person;
pub use process::{end_all_below, is_alive, processor_time};
pub use programs::{Background, curl, docker_compose, free_port, has_programs};
pub use relay::Links;
pub use root::as_root;
pub use said::Said;
pub use service_manager::ServiceManager;
pub use shape::missing;
pub use wait::{always_for, within};
