//! What a balancer needs from the agent to start.

use std::{net::IpAddr, path::Path, sync::Arc};

use shoal_membership::TaskId;
use tokio::sync::watch;

use super::kept_listeners::KeptListeners;
use crate::directory::{Overlay, PortAddresses};
use crate::{
    Endpoint,
    directory::{Directory, LocalNetworks},
    names::Names,
    virtual_addresses::VirtualAddresses,
    web::Certificates,
};

/// Finds the addresses of this node's tasks.
pub trait TaskAddresses: Send + Sync {
    /// The address at which this machine reaches the task's container. Returns `None` if there is no container, or if
    /// the container has no address.
    fn of(&self, task: TaskId) -> Option<IpAddr>;
}

/// Everything that a balancer needs to start.
pub struct BalancerSettings<'a> {
    /// The address to listen on. `[::]` means all addresses, and `0.0.0.0` means all IPv4 addresses.
    pub listen: IpAddr,
    /// The names of the nftables tables are derived from this path. So the agent replaces the rules that an earlier run
    /// left, even if the node had another key then.
    pub data_dir: &'a Path,
    /// The limit of open files of this process.
    pub files_max: usize,
    /// Connects to other nodes.
    pub endpoint: Endpoint,
    /// The networks, services and tasks of the cluster.
    pub directory: watch::Receiver<Arc<Directory>>,
    /// Finds the addresses of this node's tasks.
    pub addresses: Arc<dyn TaskAddresses>,
    /// The networks of this node's engine.
    pub networks: watch::Receiver<Arc<LocalNetworks>>,
    /// The virtual addresses of services and tasks on this node. The balancer updates them.
    pub virtual_addresses: VirtualAddresses,
    /// Answers the DNS queries of containers.
    pub names: Arc<Names>,
    /// The certificates of the cluster's websites.
    pub certificates: watch::Receiver<Arc<Certificates>>,
    /// Keeps published ports open while the agent restarts.
    pub kept_listeners: Arc<dyn KeptListeners>,
}

/// The optional settings of a balancer.
#[derive(Default)]
#[non_exhaustive]
pub struct BalancerOptions {
    /// The ports that listen only on certain addresses. Change them within the `send_modify` that replaces the directory, so
    /// that no port is ever open on other addresses.
    pub addresses: Option<watch::Receiver<PortAddresses>>,
    /// Change this within the same `send_modify`.
    pub overlay: Option<watch::Receiver<Arc<Overlay>>>,
    /// Whether [`crate::tunnel::check`] has passed, and the other nodes are told so.
    pub has_tunnel: bool,
    /// The same, if it can change. It counts instead of `has_tunnel`, from the next change of the directory on.
    pub tunnel: Option<watch::Receiver<bool>>,
    /// The maximum number of connections. By default, it depends on the memory and on the limit of open files.
    pub connections_max: Option<usize>,
    /// The machine's memory.
    pub memory_bytes: Option<u64>,
}
