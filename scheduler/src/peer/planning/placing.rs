//! Requests a new plan when its input has changed, and stores the plan that the driver computes.
//!
//! When a node comes or goes, the next plan is requested at once. Other changes wait for a moment, since more of them
//! usually follow: see `Placing::services_changed`.

use std::{sync::Arc, time::Duration};

use shoal_membership::codec;

use super::{
    clients, collecting,
    drawing::{self, DRAWS_AT_MOST},
    sealing::Sealing,
    steering,
};
use crate::{
    observed::Topic,
    peer::{Effect, Knowledge, Outbox, Ticket},
    placement::Plan,
};

/// Stores a plan that the driver has computed.
pub(crate) fn planned(
    known: &mut Knowledge,
    sealing: &mut Sealing,
    ticket: Ticket,
    plan: Arc<Plan>,
) {
    if known.placing.in_flight != Some(ticket) {
        return;
    }
    known.placing.in_flight = None;
    known.placing.has_plan =
        known.life.is_leaving() || known.placing.input.nodes.contains_key(&known.me());
    let own = known.placing.input.nodes.get(&known.me());
    known.placing.lacks_engine = own.is_some_and(|node| node.facts.has_lost_engine());
    let slots = plan.slots();
    clients::remember_plan(&known.tasks, &mut known.placing, &slots);
    known.placing.slots = slots;
    known.placing.plan = plan;
    known.revisions.plan += 1;
    // This node may have to confirm other slots now. Or it has drawn its share of slots.
    known.placing.count_soon(&known.config, &known.clock);
    if known.desired.registry.trust().has_demoted() || known.desired.registry.grants().is_locked() {
        // A demoted node may open only the secrets of the tasks that are placed on it. In a locked cluster, the keys of
        // stored files depend on which nodes are up.
        sealing.secrets_changed(&known.desired, &known.clock);
    }
}

/// Requests a new plan if its input has changed. Only one request is open at a time.
pub(crate) fn poll_placing(known: &mut Knowledge, out: &mut Outbox) {
    let due = placing_deadline(known);
    if due.is_none_or(|at| at > known.clock.now.monotonic) {
        return;
    }
    drawing::poll_drawing(known, out);
    publish_confirmations(known, out);
    let have_services_changed = known.placing.plan_at.take().is_some();
    (known.placing.plan_at_latest, known.placing.count_at) = (None, None);
    let other_slots_count = known.count_running_slots();
    let revision = Some(known.revision_for_plan());
    if known.placing.based_on == revision && !have_services_changed && !other_slots_count {
        return;
    }
    known.placing.based_on = revision;
    let Some(input) = collecting::placement_input(known) else {
        return;
    };
    let before = std::mem::replace(&mut known.placing.input, input);
    steering::steer(known);
    if known.placing.has_plan && before == known.placing.input {
        known.placing.input = before;
        return;
    }
    let ticket = out.new_ticket();
    known.placing.in_flight = Some(ticket);

    out.effects.push_back(Effect::Plan {
        ticket,
        input: Box::new(known.placing.input.clone()),
    });
}

/// Publishes which slots of other nodes this node confirms, if that has changed.
fn publish_confirmations(known: &mut Knowledge, out: &mut Outbox) {
    let me = known.me();
    // Without a plan, this node doesn't know which slots to confirm.
    if !known.placing.has_plan || !known.life.is_settled || known.desired.is_evicted() {
        return;
    }
    let all = Vec::from_iter(known.confirmations());
    if all != known.nodes.observed.confirmations_of(&me) {
        out.publish(known, Topic::CONFIRMED, codec::encode(&all));
        known.confirmations_changed(me);
    }
}

/// When the next plan is requested, or when there is something else to do here (monotonic).
pub(crate) fn placing_deadline(known: &Knowledge) -> Option<Duration> {
    let placing = &known.placing;
    let is_outdated = placing.based_on != Some(known.revision_for_plan());
    let at_once = is_outdated.then_some(known.clock.now.monotonic);
    // While services change, the running slots have to wait, too.
    let soon = placing.plan_at.or(placing.count_at);
    let drawn = placing.draws_since;
    let drawn = drawn.map(|since| match placing.is_drawing {
        true => since.saturating_add(DRAWS_AT_MOST),
        false => since,
    });
    let due = [at_once, soon, drawn].into_iter().flatten().min();
    due.filter(|_| placing.in_flight.is_none())
}
