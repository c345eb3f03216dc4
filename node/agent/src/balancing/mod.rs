//! Tells the data path of `shoal_net` what it needs to know about the cluster.
//!
//! The data path knows no specs, plans or reports. This module fills the service directory from the cluster's view. So
//! it decides which tasks get clients, and which nodes may use a network.

mod admission;
mod attached;
mod directory;
mod guests;
mod overlay;
mod port_troubles;
mod published;
mod service_variables;
mod sites;

pub(crate) use self::{
    directory::follow, guests::Guests, port_troubles::PortTroubles,
    service_variables::service_variables,
};
