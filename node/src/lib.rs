//! The agent that runs on each machine, and the command line.
//!
//! The agent drives a `Peer` of `shoal_scheduler`, which makes all decisions about the cluster. The crates below
//! `node/` do the I/O for it: tasks, disk, network, Docker's API and the command line. This crate puts them together.

mod compat;

pub use shoal_agent as agent;
pub use shoal_api::{self as api, monitor};
pub use shoal_cli::{self as cli, demo};
pub use shoal_compose as compose;
pub use shoal_host::{hidden_token, systemd};
pub use shoal_runtime as runtime;
pub use shoal_storage::{self as storage, store};

#[allow(deprecated, reason = "released paths")]
pub use crate::compat::{balancer, whole};

/// All parts that the command line can call.
#[must_use]
pub fn all_parts() -> cli::Parts {
    cli::Parts {
        agent: Some(|args| Box::pin(agent::run(args))),
        demo: Some(|args| Box::pin(demo::run(args))),
        task_shim: Some(runtime::shim_main),
        load_stack: Some(cli::load_stack),
    }
}
