//! A node as placement sees it.

use std::{collections::BTreeMap, net::IpAddr};

use super::{NodeFacts, Weight};
use crate::spec::Availability;

/// The properties of a node that placement uses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Node {
    /// Its name for users.
    pub hostname: String,
    /// Its IP addresses, for the constraint `node.ip`.
    pub addresses: Vec<IpAddr>,
    /// Its labels, for constraints, spreading and its [`Weight`].
    pub labels: BTreeMap<String, String>,
    /// What is known of its machine.
    pub facts: NodeFacts,
    /// Whether it takes tasks.
    pub availability: Availability,
    /// Whether it was demoted. Then it is a worker for the constraint `node.role`.
    pub is_demoted: bool,
}

impl Node {
    /// The node's share of the load, relative to others.
    #[must_use]
    pub fn weight(&self) -> Weight {
        Weight::of(&self.labels)
    }
}
