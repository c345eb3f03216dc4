//! Floating addresses: one machine of a LAN holds such an address, and another one takes it when that machine is gone.
//!
//! Each node reports its [`Standing`]. From these reports, [`advise`] says whose turn it is. A [`Keeper`] follows that advice,
//! but the LAN has the last word: a machine asks there before it takes the address, and two holders that hear each other
//! settle it there. So no majority is needed, and a false report can only delay a takeover.

mod choice;
mod keeper;

use std::net::IpAddr;

use shoal_membership::{NodeId, numbered, ranked};

pub use self::{
    choice::{Advice, Candidate, Fitness, advise},
    keeper::{Action, Keeper, LIFETIME, Mac},
};

/// How a node stands to a floating address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Standing {
    /// Its machine is not on the address's LAN.
    #[default]
    Absent,
    /// Its machine can't hold the address.
    Unable,
    /// It would take the address, but another device answers for it.
    Blocked,
    /// It can take the address.
    Standby,
    /// It holds the address until a fitter node has taken it.
    Yielding,
    /// It holds the address.
    Holding,
}

ranked!(Standing { 0 Absent, 10 Unable, 20 Blocked, 30 Standby, 40 Yielding, 50 Holding });

impl Standing {
    /// Whether the machine has the address.
    #[must_use]
    pub const fn holds(self) -> bool {
        matches!(self, Self::Yielding | Self::Holding)
    }

    pub(crate) const fn can_take(self) -> bool {
        matches!(self, Self::Blocked | Self::Standby)
    }
}

/// A node's report about one address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The address.
    pub address: IpAddr,
    /// How the node stands to it.
    pub standing: Standing,
    /// Why the node is unable or blocked, for users.
    pub reason: String,
}

numbered!(Claim { 1 address required, 2 standing, 3 reason });

/// A floating address of any zone, as one node sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AddressView {
    /// The address.
    pub address: IpAddr,
    /// Its zone.
    pub zone: String,
    /// The nodes that hold it.
    pub holders: Vec<NodeId>,
    /// The nodes that can take it.
    pub standby: Vec<NodeId>,
    /// Why no node can hold it.
    pub trouble: Option<String>,
    /// Whether no node of its zone can be reached.
    pub is_offline: bool,
}
