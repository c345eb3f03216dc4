//! What the nodes report about floating addresses, and the advice that follows for this one.

use std::{collections::BTreeMap, net::IpAddr};

use shoal_membership::{Liveness, NodeId, codec};

use super::Knowledge;
use crate::{
    floating::{Advice, Candidate, Claim, Fitness, advise},
    observed::{Phase, PortTrouble, Topic},
    spec::Availability,
};

/// A larger record of claims is ignored.
const CLAIMS_BYTES_MAX: usize = 8 << 10;

impl Knowledge {
    pub(crate) fn floating_advice(&self) -> BTreeMap<IpAddr, Advice> {
        let (desired, me) = (&self.desired, self.me());
        let addresses = desired
            .catalog
            .cluster_spec()
            .floating_addresses(desired.zone());
        let advice = addresses
            .into_iter()
            .filter(|_| !desired.was_removed)
            .map(|address| {
                let others = desired
                    .catalog
                    .nodes_in(desired.zone())
                    .iter()
                    .filter(|node| **node != me);
                let others = Vec::from_iter(others.map(|node| self.candidate(*node, address)));
                (
                    address,
                    advise(address, &self.candidate(me, address), &others),
                )
            });
        advice.collect()
    }

    pub(crate) fn claim_of(&self, node: NodeId, address: IpAddr) -> Option<Claim> {
        let nodes = &self.nodes;
        let claims = if node == self.me() {
            nodes.claims.clone()
        } else {
            let record = nodes
                .observed
                .get(&node, Topic::FLOATING)
                .filter(|record| record.body.len() <= CLAIMS_BYTES_MAX)?;
            let is_void = nodes.presence.is_alive(&node)
                && !nodes.presence.is_current(&node, record.incarnation);
            codec::decode_known(&record.body)
                .ok()
                .filter(|_| !is_void)?
        };
        claims.into_iter().find(|claim| claim.address == address)
    }

    fn candidate(&self, node: NodeId, address: IpAddr) -> Candidate {
        let nodes = &self.nodes;
        let phase = nodes.phase_of(&self.clock, &node);
        let fitness = if phase == Phase::Leaving || node == self.me() && self.life.is_leaving() {
            Fitness::Leaving
        } else if self.sickness_of(&node).is_some() {
            Fitness::Sick
        } else if self
            .desired
            .catalog
            .member(&node)
            .is_some_and(|one| one.spec.availability == Availability::Drain)
        {
            Fitness::Drained
        } else if nodes
            .port_troubles_of(&self.clock, &node)
            .iter()
            .any(PortTrouble::is_of_port)
        {
            Fitness::ClosedPorts
        } else {
            Fitness::Good
        };
        Candidate {
            node,
            is_up: phase != Phase::Away
                && matches!(nodes.membership.member(node), Some((_, Liveness::Alive))),
            fitness,
            standing: self.claim_of(node, address).map(|claim| claim.standing),
        }
    }

    /// Whether this node holds an address that another one is about to take.
    pub(crate) fn hands_address_over(&self) -> bool {
        self.nodes.claims.iter().any(|claim| {
            claim.standing.holds()
                && self
                    .floating_advice()
                    .get(&claim.address)
                    .is_some_and(|advice| advice.should_yield)
        })
    }
}
