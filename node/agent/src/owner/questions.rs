//! Answers the questions of the API that the view alone does not answer.

use shoal_api::{AgentRequest, Question};
use shoal_scheduler::{order::OrderError, registry::Entry, spec::Availability};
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
            } => {
                let slots = slot.map_or_else(|| self.peer.slots_of(service), |slot| vec![slot]);
                let lease = self.peer.lease_holder(service);
                let explained = slots.iter().take(why::SLOTS_MAX);
                let prospects =
                    Vec::from_iter(explained.map(|slot| self.peer.prospect_of(service, *slot)));
                later(reply, move || {
                    why::answer(
                        &view,
                        &input,
                        &plan,
                        service,
                        &slots,
                        slot,
                        why::Known {
                            lease: lease.as_deref(),
                            prospects: &prospects,
                        },
                    )
                });
            }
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
                    Ok(volumes::answer(&view, self.peer.registry(), &known, &moves)),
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
            other => other.refuse(unknown()),
        }
    }
}

fn unknown() -> OrderError {
    OrderError::Unsupported("this agent does not know the request".to_owned())
}

fn send<T>(reply: Sender<T>, answer: T) {
    // The caller may be gone.
    let _ = reply.send(answer);
}

/// Computes an answer on another thread, because it takes as long as making a plan.
fn later<T: Send + 'static>(reply: Sender<T>, answer: impl FnOnce() -> T + Send + 'static) {
    tokio::task::spawn_blocking(move || send(reply, answer()));
}
