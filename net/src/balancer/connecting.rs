//! Connects to a task: directly if it runs on this node, or else through the node that runs it.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4, SocketAddrV6},
    time::Duration,
};

use shoal_membership::{NetworkId, NodeId, TaskId};
use tokio::{io::AsyncReadExt, net::TcpStream, time::timeout};

use super::{
    Forwarder,
    wire::{ConnectRequest, REACHED, REACHED_WITH_FRAMES},
};
use crate::{
    StreamError, StreamHeader,
    copying::{NodeStream, TaskConnection, TcpConnection},
    directory::{Port, Protocol},
    packet_filter::client_addresses::{self, VisibleClient},
    virtual_addresses::is_usable,
};

/// Time limit for connecting to a task, on any node.
pub(super) const REACH_TIME_MAX: Duration = Duration::from_secs(2);

/// Why a task can't be reached.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectError {
    #[error("the task takes no connections on that port")]
    Unknown,
    #[error("can't connect to the task: {0}")]
    Refused(#[from] io::Error),
    #[error("the task's node can't be reached: {0}")]
    NoNode(#[from] StreamError),
    #[error("the task's node can't be reached directly from here")]
    Apart,
    #[error("the task's node can't connect to the task")]
    NodeFailed,
    #[error("no answer within {} s", REACH_TIME_MAX.as_secs())]
    TooSlow,
}

impl Forwarder {
    /// Connects to a task on `node`.
    pub(super) async fn reach(
        &self,
        node: NodeId,
        request: ConnectRequest,
    ) -> Result<TaskConnection, ConnectError> {
        if !self.decide_direct(node) {
            return Err(ConnectError::Apart);
        }
        let reached = async {
            match node == self.me {
                true => self.dial(request, node).await.map(TaskConnection::Local),
                false => self
                    .request(node, request)
                    .await
                    .map(TaskConnection::Remote),
            }
        };
        timeout(REACH_TIME_MAX, reached)
            .await
            .unwrap_or(Err(ConnectError::TooSlow))
    }

    /// Connects to a task of this node, for a client of the node `from`.
    pub(super) async fn dial(
        &self,
        request: ConnectRequest,
        from: NodeId,
    ) -> Result<TcpConnection, ConnectError> {
        let address = self.address_of(
            request.task,
            (request.target, Protocol::Tcp),
            request.network,
        );
        let address = address.ok_or(ConnectError::Unknown)?;
        if let Some(client) = self.visible_client(request, from)
            && let Some(dialled) = self.client_addresses.dial(request.task, client).await
            // On its own network, a task may listen only on IPv6: see below.
            && (dialled.is_ok() || !client.is_container)
        {
            return Ok(TcpConnection::dialled(dialled?));
        }
        let dialled = TcpStream::connect(address).await;
        let is_refused = |error: &io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
        // The task may listen only on IPv6.
        let dialled = match (self.address6_of(request), dialled) {
            (Some(six), Err(error)) if is_refused(&error) => TcpStream::connect(six).await,
            (_, dialled) => dialled,
        };
        Ok(TcpConnection::dialled(dialled?))
    }

    /// The IPv6 address and port of a task of this node on the request's network, if the task has one.
    fn address6_of(&self, request: ConnectRequest) -> Option<SocketAddrV6> {
        let local = self.networks.borrow();
        let address = *local.tasks6.get(&request.task)?.get(&request.network?)?;
        Some(SocketAddrV6::new(address, request.target, 0, 0))
    }

    /// The address of a client that a task may see. A container that connects by IPv6 is seen at its IPv4 address.
    pub(super) fn shown(&self, network: Option<NetworkId>, client: IpAddr) -> IpAddr {
        let (Some(network), IpAddr::V6(address)) = (network, client.to_canonical()) else {
            return client;
        };
        let found = self.networks.borrow().v4_of(network, address);
        found.map_or(client, IpAddr::V4)
    }

    /// The client of the node `from`, if the task's answers to the client's own address pass through this machine. Only
    /// then can the task see that address.
    pub(super) fn visible_client(
        &self,
        request: ConnectRequest,
        from: NodeId,
    ) -> Option<VisibleClient> {
        if let (Some(network), Some(container)) = (request.network, request.container) {
            return self.visible_container(request, network, container, from);
        }
        let client = request.client?;
        let local = self.networks.borrow();
        let routed = local.routed.get(&request.task)?;
        // Another node may have sent this address, and could lie. So never accept an address of this machine or of its
        // networks.
        let ranges = local.networks.values().map(|one| &one.range.subnet);
        let is_kept = client_addresses::is_kept(client, ranges.chain(&routed.networks));
        is_kept.then(|| VisibleClient {
            address: client,
            is_container: false,
            task: SocketAddrV4::new(routed.own, request.target),
        })
    }

    /// Like [`Self::visible_client`], for a container on the task's network. The other node could lie. So this node's
    /// own directory must say that the container runs there. Containers of this node are not visible, because the task
    /// would answer them directly.
    fn visible_container(
        &self,
        request: ConnectRequest,
        network: NetworkId,
        address: Ipv4Addr,
        from: NodeId,
    ) -> Option<VisibleClient> {
        let directory = self.directory.borrow();
        let is_there = directory.may_speak_for(from, network, address);
        let subnet = directory.networks.get(&network)?.subnet;
        let local = self.networks.borrow();
        let is_usable = is_usable(local.networks.get(&network)?, subnet);
        let task = *local.tasks.get(&request.task)?.get(&network)?;
        (is_there && is_usable && from != self.me).then(|| VisibleClient {
            address,
            is_container: true,
            task: SocketAddrV4::new(task, request.target),
        })
    }

    /// Whether a node may ask for a connection through a network. If `network` is `None`, the port is published, and
    /// every node may ask.
    pub(super) fn admits(&self, node: NodeId, network: Option<NetworkId>) -> bool {
        let directory = self.directory.borrow();
        let is_admitted = network.is_none_or(|network| directory.may_enter(node, network));
        if !is_admitted {
            tracing::debug!(target: crate::BALANCER_LOG, %node, ?network, "refused traffic from a node that may not use the network");
        }
        is_admitted
    }

    /// The address at which a task of this node listens: its own address, or a port on localhost. Returns `None` if no
    /// address is known, if the task takes no connections, or if the client may not reach the task. Through a network,
    /// clients reach only tasks on that network. Otherwise they reach only ports that the task's service publishes.
    pub(super) fn address_of(
        &self,
        task: TaskId,
        port: Port,
        network: Option<NetworkId>,
    ) -> Option<SocketAddr> {
        let directory = self.directory.borrow();
        let known = directory.own_task(task)?;
        let service = directory.services.get(&known.service)?;
        let may_be_reached = match network {
            Some(network) => directory.is_on(known.service, network),
            None => service.published.contains(&port),
        };
        if !may_be_reached || !known.takes_connections {
            return None;
        }
        let own = network.and_then(|network| {
            let local = self.networks.borrow();
            local.tasks.get(&task)?.get(&network).copied()
        });
        if let Some(address) = own.map(IpAddr::V4).or_else(|| self.addresses.of(task)) {
            return Some(SocketAddr::new(address, port.0));
        }
        let host = *known.host_ports.get(&port)?;
        Some(SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), host))
    }

    /// Asks the task's node to connect to the task.
    async fn request(
        &self,
        node: NodeId,
        request: ConnectRequest,
    ) -> Result<NodeStream, ConnectError> {
        let header = StreamHeader(request.to_header());
        let (send, mut recv) = self.endpoint.open_stream(node, header).await?;
        match AsyncReadExt::read_u8(&mut recv).await {
            Ok(answer @ (REACHED | REACHED_WITH_FRAMES)) => Ok(NodeStream::new(
                send,
                recv,
                answer == REACHED_WITH_FRAMES,
                &self.backlog,
            )),
            _ => Err(ConnectError::NodeFailed),
        }
    }
}
