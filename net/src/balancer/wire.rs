//! Messages between nodes for a connection to a task: a request in the stream's header, one byte as the answer, then
//! the connection's own bytes.
//!
//! A node that can't reach the task's node sends the request to a relay. The relay asks the task's node itself, so
//! there is never a second relay.

use std::net::Ipv4Addr;

use shoal_membership::{
    NetworkId, NodeId, TaskId,
    codec::{decode, encode},
    numbered,
};

use crate::directory::Directory;

/// The first byte of the header of a stream for a connection to a task.
const CONNECTION: u8 = 3;
/// The first byte of the header of a stream that a relay passes on.
const PASSED_ON: u8 = 6;
/// The first byte of the header of a stream that asks for a knock.
const KNOCK: u8 = 17;
/// The answer if the task was reached. The connection's bytes follow.
pub(super) const REACHED: u8 = 0;
/// The answer if the task was not reached.
pub(super) const NOT_REACHED: u8 = 1;
/// The answer if the task's node was not reached.
pub(super) const NO_NODE: u8 = 2;
/// Like [`REACHED`], but the bytes travel in frames. Only for a request with `knows_frames`.
pub(super) const REACHED_WITH_FRAMES: u8 = 3;

/// A request for a connection to a port of a task. It does not contain the task's address: the task's node finds this
/// address itself, and other nodes must not choose it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ConnectRequest {
    pub(super) task: TaskId,
    /// The port on which the task listens in its own network.
    pub(super) target: u16,
    /// The network through which a container connects. `None` if the request is for a published port.
    pub(super) network: Option<NetworkId>,
    /// The address of a client of a published port, which the task should see if possible.
    pub(super) client: Option<Ipv4Addr>,
    /// The client's address if it is a container on the network. The task should see it if possible.
    pub(super) container: Option<Ipv4Addr>,
    /// Whether the asking node knows the frames of a [`NodeStream`](crate::copying::NodeStream).
    pub(super) knows_frames: bool,
}

numbered!(ConnectRequest { 1 task required, 2 target required, 3 network, 4 client, 5 container, 6 knows_frames });

impl ConnectRequest {
    /// The answer if the task was reached.
    pub(super) fn reached(self) -> u8 {
        if self.knows_frames {
            REACHED_WITH_FRAMES
        } else {
            REACHED
        }
    }

    pub(super) fn to_header(self) -> Vec<u8> {
        let mut header = vec![CONNECTION];
        header.extend(encode(&self));
        header
    }

    pub(super) fn of_header(header: &[u8]) -> Option<Self> {
        let (kind, rest) = header.split_first()?;
        (*kind == CONNECTION).then(|| decode(rest).ok()).flatten()
    }

    /// The same request, as a relay sends it on for the node `from`. For the task's node, the relay is the node that
    /// asks. So `from` must not name a container of the relay, because the task would take it for its client.
    pub(super) fn relayed(self, from: NodeId, directory: &Directory) -> Self {
        let network = self.network;
        let container = self.container.filter(|address| {
            network.is_some_and(|network| directory.is_at(from, network, *address))
        });
        Self { container, ..self }
    }
}

/// A request to knock at a port of the asking node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct KnockRequest {
    /// The asking node's own address. Behind a NAT, the other node sees another one.
    pub(super) address: std::net::IpAddr,
    pub(super) port: u16,
    pub(super) is_udp: bool,
    /// Where to knock instead, if the port is published on one address.
    pub(super) only: Option<std::net::IpAddr>,
}

numbered!(KnockRequest { 1 address required, 2 port required, 3 is_udp, 4 only });

impl KnockRequest {
    pub(super) fn to_header(self) -> Vec<u8> {
        [&[KNOCK][..], &encode(&self)].concat()
    }

    pub(super) fn of_header(header: &[u8]) -> Option<Self> {
        decode(header.strip_prefix(&[KNOCK])?).ok()
    }
}

/// A request to a relay, with the node to which the relay passes it on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RelayRequest {
    pub(super) to: NodeId,
    pub(super) request: ConnectRequest,
}

numbered!(RelayRequest { 1 to required, 2 request required });

impl RelayRequest {
    pub(super) fn to_header(self) -> Vec<u8> {
        let mut header = vec![PASSED_ON];
        header.extend(encode(&self));
        header
    }

    pub(super) fn of_header(header: &[u8]) -> Option<Self> {
        let (kind, rest) = header.split_first()?;
        (*kind == PASSED_ON).then(|| decode(rest).ok()).flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::{AddressOwner, Backend, Network};

    #[test]
    fn the_format_of_a_request_does_not_change() {
        let request = ConnectRequest {
            task: TaskId(7),
            target: 80,
            network: None,
            client: None,
            container: None,
            knows_frames: false,
        };
        assert_eq!(request.to_header(), [3, 6, 1, 1, 7, 2, 1, 80]);
        let to = NodeId::from_bytes([5; 16]);
        let passed = RelayRequest { to, request }.to_header();
        assert_eq!(passed[..4], [6, 27, 1, 16]);
        assert_eq!(passed[20..], [2, 7, 6, 1, 1, 7, 2, 1, 80]);
    }

    #[test]
    fn a_relayed_request_names_only_containers_of_the_node_that_asks() {
        let [from, relay] = [1, 2].map(|id| NodeId::from_bytes([id; 16]));
        let address = |last| Ipv4Addr::new(10, 5, 3, last);
        let owned = |id, node| {
            let task = TaskId(id);
            AddressOwner::Task(Backend { task, node })
        };
        let network = Network {
            addresses: [(address(1), owned(1, from)), (address(2), owned(2, relay))].into(),
            ..Network::default()
        };
        let directory = Directory {
            networks: [(NetworkId(9), network)].into(),
            ..Directory::empty(relay)
        };
        let named = |last| {
            let request = ConnectRequest {
                task: TaskId(7),
                target: 80,
                network: Some(NetworkId(9)),
                client: None,
                container: Some(address(last)),
                knows_frames: false,
            };
            request.relayed(from, &directory).container
        };
        assert_eq!([1, 2, 3].map(named), [Some(address(1)), None, None]);
    }

    #[test]
    fn a_request_survives_encoding_and_other_headers_are_refused() {
        let request = ConnectRequest {
            task: TaskId(7),
            target: 80,
            network: Some(NetworkId(9)),
            client: Some(Ipv4Addr::new(192, 0, 2, 7)),
            container: Some(Ipv4Addr::new(10, 5, 3, 7)),
            knows_frames: false,
        };
        let header = request.to_header();
        assert_eq!(ConnectRequest::of_header(&header), Some(request));
        for kind in [0, 1, 2, 4, 255] {
            let mut other = header.clone();
            other[0] = kind;
            assert_eq!(ConnectRequest::of_header(&other), None);
        }
        for length in 0..header.len() {
            assert_eq!(
                ConnectRequest::of_header(&header[..length]),
                None,
                "{length} bytes"
            );
        }
        assert_eq!(
            ConnectRequest::of_header(&[&header[..], &[0]].concat()),
            None
        );
        let passed = RelayRequest {
            to: NodeId::from_bytes([5; 16]),
            request,
        };
        let onward = passed.to_header();
        assert_eq!(RelayRequest::of_header(&onward), Some(passed));
        assert_eq!(
            (
                ConnectRequest::of_header(&onward),
                RelayRequest::of_header(&header)
            ),
            (None, None)
        );
        assert_eq!(RelayRequest::of_header(&onward[..onward.len() - 1]), None);
    }
}
