//! Answers the questions of the API about other zones, and takes new addresses of lost nodes.

use std::net::SocketAddr;

use shoal_api::AgentRequest;
use shoal_membership::NodeId;
use shoal_scheduler::{
    observed::Topic,
    peer::{Input, Peer},
};

use super::{
    Owner,
    questions::{send, unknown},
};
use crate::{answers::volumes, fleet::News};

impl Owner {
    pub(super) fn answer_about_fleet(&mut self, request: AgentRequest) {
        let view = self.view.borrow().clone();
        match request {
            AgentRequest::VolumesOfZones(reply) => send(
                reply,
                Ok(volumes::answer(
                    &view,
                    self.peer.registry(),
                    self.peer.data_of_other_zones(),
                )),
            ),
            AgentRequest::DataInZone(zone, slot, reply) => {
                let read = |peer: &Peer| {
                    volumes::of_slot(slot, peer.data_of(slot.0, slot.1), &peer.moves())
                };
                send(reply, self.peer.in_zone(Some(&zone), read));
            }
            AgentRequest::WhyInZone(zone, service, slot, reply) => {
                self.explain(Some(&zone), service, slot, reply)
            }
            AgentRequest::RecoveryInZone(zone, reply) => {
                send(reply, self.peer.in_zone(Some(&zone), Peer::data_overview))
            }
            AgentRequest::TokenTerms(reply) => send(reply, Ok(self.peer.token_terms())),
            AgentRequest::Usages(reply) => {
                let nodes = view
                    .nodes
                    .values()
                    .filter(|node| self.peer.follows(node.spec.zone()));
                let reports =
                    nodes.filter_map(|node| self.peer.observed().get(&node.id, Topic::ZONE_USAGE));
                send(
                    reply,
                    Ok(reports
                        .map(|record| (record.node, record.body.clone()))
                        .collect()),
                );
            }
            AgentRequest::Search(nodes, addresses, reply) => {
                nodes
                    .into_iter()
                    .for_each(|node| self.suggest(node, &addresses));
                self.peer.search_again();
                self.input(Input::Tick);
                send(reply, Ok(()));
            }
            other => other.refuse(unknown()),
        }
    }

    pub(super) fn take_fleet_news(&mut self, news: News) {
        match news {
            News::Addresses(node, addresses) => self.suggest(node, &addresses),
            News::Usage(json) => self.peer.report_usage(json),
        }
        self.input(Input::Tick);
    }

    fn suggest(&mut self, node: NodeId, addresses: &[SocketAddr]) {
        if self.endpoint.suggest_addresses(node, addresses) {
            tracing::info!(%node, ?addresses, "looking for a node at further addresses");
            self.peer.search_again();
        }
    }
}
