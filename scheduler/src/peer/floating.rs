//! Gives the driver's keepers of [floating addresses](crate::floating) their advice, and spreads their reports.

use std::{collections::BTreeMap, net::IpAddr};

use super::Peer;
use crate::{
    floating::{AddressView, Advice, Claim, Standing},
    view::{NodeStatus, harmless},
};

impl Peer {
    /// Replaces this node's reports about floating addresses. The next input publishes them.
    pub fn report_claims(&mut self, claims: Vec<Claim>) {
        if self.known.nodes.claims != claims {
            self.known.nodes.claims = claims;
            self.known.revisions.shown += 1;
            self.known.life.idle_until = None;
            self.out.publisher.claims_changed();
        }
    }

    /// The floating addresses of this node's zone, and what to do about each.
    #[must_use]
    pub fn floating_advice(&self) -> BTreeMap<IpAddr, Advice> {
        self.known.floating_advice()
    }

    /// The floating addresses of all zones.
    #[must_use]
    pub fn floating_addresses(&self) -> Vec<AddressView> {
        let spec = self.known.desired.catalog.cluster_spec();
        spec.floating_zones()
            .flat_map(|(zone, _)| {
                spec.floating_addresses(zone)
                    .into_iter()
                    .map(move |address| self.address_view(zone, address))
            })
            .collect()
    }

    fn address_view(&self, zone: &str, address: IpAddr) -> AddressView {
        let known = &self.known;
        let nodes = known.desired.catalog.nodes_in(zone);
        let up = Vec::from_iter(
            nodes
                .iter()
                .filter(|node| known.nodes.status_of(&known.clock, node) == NodeStatus::Ready),
        );
        let claims = Vec::from_iter(
            up.iter()
                .filter_map(|node| Some((**node, known.claim_of(**node, address)?))),
        );
        let with = |is_wanted: fn(Standing) -> bool| {
            Vec::from_iter(
                claims
                    .iter()
                    .filter(|(_, claim)| is_wanted(claim.standing))
                    .map(|(node, _)| *node),
            )
        };
        let first = |standing| claims.iter().find(|(_, claim)| claim.standing == standing);
        let (holders, standby) = (with(Standing::holds), with(Standing::can_take));
        let is_offline = up.is_empty() && !nodes.is_empty();
        let is_hopeless = !is_offline && claims.len() == up.len() && standby.is_empty();
        let trouble = match (first(Standing::Blocked), first(Standing::Unable)) {
            _ if !holders.is_empty() => None,
            (None, _) if !is_hopeless => None,
            (_, Some((node, claim))) => Some(format!(
                "on {}, {}",
                known.desired.name_for_people(node),
                claim.reason
            )),
            (Some((_, claim)), None) => {
                let last = nodes.iter().find(|node| {
                    known
                        .claim_of(**node, address)
                        .is_some_and(|claim| claim.standing.holds())
                });
                Some(last.map_or_else(
                    || claim.reason.clone(),
                    |node| {
                        format!(
                            "either {} still has it while its agent does not answer, or {}",
                            known.desired.name_for_people(node),
                            claim.reason
                        )
                    },
                ))
            }
            (None, None) if known.desired.catalog.uses_zones() => Some(format!(
                "it is on the LAN of no running machine of zone {zone}"
            )),
            (None, None) => Some(
                "it is on the LAN of no running machine. `shoal node ls` shows their addresses"
                    .to_owned(),
            ),
        };
        AddressView {
            address,
            zone: harmless(zone),
            holders,
            standby,
            trouble: trouble.as_deref().map(harmless),
            is_offline,
        }
    }
}
