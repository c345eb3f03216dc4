//! The effects that [`crate::Membership`] asks its driver to carry out, in order.

use std::collections::VecDeque;

use crate::{Addresses, Member, NodeId, view::Change};

/// While this many outputs wait, further packets are dropped. So the queue stays bounded if the driver stops taking
/// outputs. SWIM tolerates lost packets.
const SENDS_MAX: usize = 65_536;

/// An effect. The driver carries effects out one after another.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Output {
    /// Send this packet as one datagram. It may get lost, but it must not wait behind bulk traffic.
    Send {
        /// The receiver. The peer at the other end of the connection must have proved this node's key.
        to: NodeId,
        /// If there is no connection, dial these addresses and drop the packet.
        addresses: Addresses,
        /// At most [`crate::MAX_PACKET`] bytes.
        packet: Vec<u8>,
    },
    /// Persist this incarnation. It must be on the disk (fsynced) before any later output is carried out.
    PersistIncarnation(u64),
    /// A member is up, for the first time or again.
    Up(Member),
    /// A member left the cluster or is dead.
    Down(NodeId),
    /// A member has a new incarnation without having been down: it restarted, renewed itself or changed its addresses.
    Changed(Member),
    /// This node has a new incarnation. For example, others had declared it dead, or its addresses changed.
    Renewed(Member),
    /// The others know a later incarnation of this node than the node itself, so its disk is an old image or a clone.
    /// The node goes above that incarnation. All other data on this disk is outdated too.
    RestoredImage {
        /// The incarnation that the others know.
        heard: u64,
    },
    /// This member did not answer a probe in time. Its connection may be dead, so dial a second one.
    ProbeFailed(NodeId),
    /// This node now suspects that the member is dead, and asks it for a sign of life.
    Suspect(NodeId),
}

/// The queue of outputs.
#[derive(Debug, Default)]
pub(crate) struct Outputs(VecDeque<Output>);

impl Outputs {
    pub(crate) fn push(&mut self, output: Output) {
        self.0.push_back(output);
    }

    pub(crate) fn send(&mut self, to: &Member, packet: Vec<u8>) {
        if self.0.len() < SENDS_MAX {
            self.push(Output::Send {
                to: to.id,
                addresses: to.addresses.clone(),
                packet,
            });
        }
    }

    pub(crate) fn change(&mut self, change: Change) {
        self.push(match change {
            Change::Up(member) => Output::Up(member),
            Change::Down(id) => Output::Down(id),
            Change::Changed(member) => Output::Changed(member),
        });
    }

    pub(crate) fn pop(&mut self) -> Option<Output> {
        if self.0.is_empty() {
            // `clear` moves the head of the ring buffer back to its first place, which is likely in the processor's cache.
            self.0.clear();
        }
        self.0.pop_front()
    }
}
