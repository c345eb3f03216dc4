//! Adapters for programs that were written against an earlier release.
#![allow(deprecated, reason = "the adapters use each other")]

use std::net::{Ipv4Addr, Ipv6Addr};

use crate::directory::Range;

/// The earlier name of `CloseReason`.
#[deprecated(note = "use `CloseReason`")]
pub type Refusal = crate::CloseReason;

impl crate::balancer::Balancer {
    /// The earlier name of `closed_ports`.
    #[deprecated(note = "use `closed_ports`")]
    #[must_use]
    pub fn port_troubles(&self) -> crate::balancer::ClosedPortChanges {
        self.closed_ports()
    }
}

impl crate::directory::LocalNetwork {
    /// The earlier name of `v6_for`.
    #[deprecated(note = "use `v6_for`")]
    #[must_use]
    pub fn behind(&self, address: Ipv4Addr) -> Option<Ipv6Addr> {
        self.v6_for(address)
    }
}

impl crate::directory::Range6 {
    /// The earlier name of `v6_for`.
    #[deprecated(note = "use `v6_for`")]
    #[must_use]
    pub fn behind(&self, address: Ipv4Addr, range: &Range) -> Ipv6Addr {
        self.v6_for(address, range)
    }

    /// The earlier name of `v4_for`.
    #[deprecated(note = "use `v4_for`")]
    #[must_use]
    pub fn before(&self, address: Ipv6Addr, range: &Range) -> Option<Ipv4Addr> {
        self.v4_for(address, range)
    }
}

impl crate::CloseReason {
    /// The earlier name of `OwnIdentity`.
    #[deprecated(note = "use `OwnIdentity`")]
    #[allow(non_upper_case_globals, reason = "it was a variant")]
    pub const Oneself: Self = Self::OwnIdentity;
}

impl Range {
    /// The addresses of containers.
    #[deprecated(note = "use the field")]
    #[must_use]
    pub fn containers(&self) -> ipnet::Ipv4Net {
        self.containers
    }

    /// The virtual addresses.
    #[deprecated(note = "use the field")]
    #[must_use]
    pub fn virtuals(&self) -> ipnet::Ipv4Net {
        self.virtuals
    }
}
