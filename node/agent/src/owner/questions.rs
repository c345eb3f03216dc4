//! Answers the questions of the API that the view alone does not answer.

use shoal_api::{AgentRequest, Question};
use shoal_scheduler::{
    order::OrderError,
    registry::Entry,
    spec::Availability,
    task::{ServiceId, Slot},
};
use tokio::sync::oneshot::Sender;

use super::Owner;
use crate::answers::{audit, draining, forecast, volumes, voters, why};

impl Owner {
    pub(super) fn answer_question(&mut self, question: Question) {
        let (input, plan) = self.peer.placement();
        let view = self.view.borrow().clone();
        match question {
            Question::Why {
                service,
                slot,
                reply,
            } => self.explain(None, service, slot, reply),
            // This agent's API sends these as typed requests.
            Question::Volumes { reply }
            | Question::Data { reply, .. }
            | Question::Orders { reply }
            | Question::Drain { reply, .. } => send(reply, Err(unknown())),
            Question::Voters { reply } => {
                send(reply, Ok(voters::answer(self.peer.voters().as_ref())))
            }
            Question::Forecast { changes, reply } => {
                let volumes = self.peer.volumes();
                later(reply, move || {
                    Ok(forecast::answer(&view, &input, &plan, changes, &volumes))
                });
            }
            Question::NodeForecast {
                node,
                availability,
                reply,
            } => {
                let (change, mut movable) = ((node, availability), self.peer.movable_from(node));
                movable.retain(|_| availability == Availability::Drain);
                later(reply, move || {
                    Ok(forecast::of_node(&view, &input, &plan, change, &movable))
                });
            }
            Question::Author { key, reply } => {
                let write = self.peer.registry().entry(&key).and_then(Entry::winner);
                let order = write.and_then(|signed| signed.write.history().pop());
                send(
                    reply,
                    order.map(|order| (order.node, audit::person(&view.people.grants, &order))),
                );
            }
            Question::RegistrySize { reply } => {
                let all = self.peer.registry();
                send(reply, (all.entries().count(), all.tombstones().count()));
            }
            Question::Journal { request, reply } => {
                let page = self.journal_page(request);
                later(reply, move || Ok(serde_json::json!(page)));
            }
            Question::DryRun { orders, reply } => send(reply, self.peer.dry_run(orders)),
        }
    }

    /// Answers `why`. `zone`: that for a service for each zone, if it is not this node's.
    pub(super) fn explain(
        &mut self,
        zone: Option<&str>,
        service: ServiceId,
        slot: Option<Slot>,
        reply: Sender<shoal_api::Answer>,
    ) {
        let mut view = self.view.borrow().clone();
        let lease = self.peer.lease_holder(service).filter(|_| zone.is_none());
        let read = self.peer.in_zone(zone, |peer| {
            let slots = slot.map_or_else(|| peer.slots_of(service), |slot| vec![slot]);
            let explained = slots.iter().take(why::SLOTS_MAX);
            let prospects = Vec::from_iter(explained.map(|slot| peer.prospect_of(service, *slot)));
            (slots, prospects, peer.placement(), peer.pending())
        });
        let zone = zone.unwrap_or(view.zone_of(view.this_node)).to_owned();
        later(reply, move || {
            let (slots, prospects, (input, plan), pending) = read?;
            if view
                .services
                .get(&service)
                .is_some_and(|one| one.spec.is_per_zone())
            {
                let view = std::sync::Arc::make_mut(&mut view);
                view.nodes.retain(|_, node| node.spec.zone() == zone);
                view.tasks
                    .retain(|key, _| view.nodes.contains_key(&key.node));
                view.copies
                    .retain(|one| one.home.is_some_and(|home| view.nodes.contains_key(&home)));
                view.pending = pending;
            }
            let known = why::Known {
                lease: lease.as_deref(),
                prospects: &prospects,
            };
            why::answer(&view, &input, &plan, service, &slots, slot, known)
        });
    }

    pub(super) fn answer_request(&mut self, request: AgentRequest) {
        let view = self.view.borrow().clone();
        match request {
            AgentRequest::Command(command, concern, reply) => {
                self.command(*command, concern, reply)
            }
            AgentRequest::Volumes(reply) => {
                let (known, moves) = (self.peer.volumes(), self.peer.moves());
                send(
                    reply,
                    Ok(volumes::answer(
                        &view,
                        self.peer.registry(),
                        [(&known[..], &moves[..])],
                    )),
                );
            }
            AgentRequest::Data(slot, reply) => {
                let (data, moves) = (self.peer.data_of(slot.0, slot.1), self.peer.moves());
                send(reply, Ok(volumes::of_slot(slot, data, &moves)));
            }
            AgentRequest::Orders(reply) => {
                let registry = self.peer.registry().clone();
                later(reply, move || Ok(audit::answer(&view, &registry)));
            }
            AgentRequest::Drain(node, reply) => {
                let ((input, plan), movable) =
                    (self.peer.placement(), self.peer.movable_from(node));
                later(reply, move || {
                    Ok(draining::answer(&input, &plan, node, &movable))
                });
            }
            other => self.answer_about_fleet(other),
        }
    }
}

pub(super) fn unknown() -> OrderError {
    OrderError::Unsupported("this agent does not know the request".to_owned())
}

pub(super) fn send<T>(reply: Sender<T>, answer: T) {
    // The caller may be gone.
    let _ = reply.send(answer);
}

/// Computes an answer on another thread, because it takes as long as making a plan.
fn later<T: Send + 'static>(reply: Sender<T>, answer: impl FnOnce() -> T + Send + 'static) {
    tokio::task::spawn_blocking(move || send(reply, answer()));
}
