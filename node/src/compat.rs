//! Adapters for programs that were written against an earlier release.
#![allow(deprecated, reason = "the adapters use each other")]

/// The earlier name of `all_parts`.
#[deprecated(note = "use `all_parts`")]
#[must_use]
pub fn whole() -> shoal_cli::Parts {
    crate::all_parts()
}

/// The earlier name of `shoal_net::balancer`.
#[deprecated(note = "use `shoal_net::balancer`")]
pub mod balancer {
    pub use shoal_net::balancer::{
        Balancer, ClosedPortChanges as PortTroubles, TaskAddresses as Addresses,
    };
}
