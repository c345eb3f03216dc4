//! Chooses the holder of a floating address. A holder keeps it unless a fitter node can take it.

use std::net::IpAddr;

use shoal_membership::NodeId;

use super::Standing;

/// How well a node can serve clients, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Fitness {
    /// It serves all ports.
    Good,
    /// Another program of its machine has a published port, or a firewall hides one.
    ClosedPorts,
    /// It is drained.
    Drained,
    /// Its container engine or its disk has failed.
    Sick,
    /// It stops with its tasks.
    Leaving,
}

/// A node of the address's zone.
#[derive(Clone, Copy, Debug)]
pub struct Candidate {
    /// The node.
    pub node: NodeId,
    /// Whether it is up, and not suspected.
    pub is_up: bool,
    /// How well it can serve clients.
    pub fitness: Fitness,
    /// `None`: it has not reported on this address yet.
    pub standing: Option<Standing>,
}

/// What the cluster's state means for one node and one address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Advice {
    /// How many nodes should try to take the address before this one.
    pub(super) rank: u32,
    /// Whether no other node is known to keep it.
    pub(super) is_vacant: bool,
    /// Whether the holder waits for this node to take it.
    pub(super) is_offered: bool,
    /// Whether a fitter node can take it.
    pub(crate) should_yield: bool,
    /// Whether another node may hold it, perhaps beyond a partition.
    pub(super) may_have_rival: bool,
    /// Whether a node is suspected or down. The holder may be cut off with it, and not be missed yet.
    pub(super) misses_a_node: bool,
    pub(super) is_alone: bool,
    pub(super) is_leaving: bool,
}

impl Advice {
    /// Whether the node stops with its tasks, so that the address must not outlive its agent.
    #[must_use]
    pub const fn is_leaving(&self) -> bool {
        self.is_leaving
    }
}

/// The advice for the node `me`. `others` are the rest of its zone.
#[must_use]
pub fn advise(address: IpAddr, me: &Candidate, others: &[Candidate]) -> Advice {
    let place = |one: &Candidate| {
        let score = blake3::Hasher::new()
            .update(one.node.as_bytes())
            .update(address.to_string().as_bytes())
            .finalize();
        (one.fitness, *score.as_bytes())
    };
    let up = || others.iter().filter(|one| one.is_up);
    let own = place(me);
    let rank = up()
        .filter(|one| one.standing.is_none_or(Standing::can_take) && place(one) < own)
        .count();
    let is_vacant = up().all(|one| one.standing != Some(Standing::Holding));
    Advice {
        rank: u32::try_from(rank).unwrap_or(u32::MAX),
        is_vacant,
        is_offered: is_vacant
            && rank == 0
            && up().any(|one| one.standing == Some(Standing::Yielding) && one.fitness > me.fitness),
        should_yield: up()
            .any(|one| one.fitness < me.fitness && one.standing >= Some(Standing::Blocked)),
        may_have_rival: others
            .iter()
            .any(|one| !one.is_up || one.standing.is_some_and(Standing::holds)),
        misses_a_node: up().count() < others.len(),
        is_alone: up().next().is_none(),
        is_leaving: me.fitness == Fitness::Leaving,
    }
}
