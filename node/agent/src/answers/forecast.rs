//! `POST /shoal/v1/plan`: shows what a change of services or of a node would start, stop and move.
//!
//! Compares the current plan with a plan for the changed services. Both come from the planner that all nodes use. For a
//! new service, the nodes are only a guess: they depend on the service's id, which is chosen when the service is
//! created.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde_json::{Value, json};
use shoal_api::ServiceChange;
use shoal_api_types::objects::{Forecast, ForecastStep, WaitingSlot};
use shoal_membership::NodeId;
use shoal_scheduler::{
    placement::{self, Plan},
    spec::{Availability, ServiceSpec},
    task::{ServiceId, Slot, TaskState},
    view::ClusterView,
    volume::KnownVolume,
};

use super::left_volumes;

/// The maximum number of steps in an answer.
const STEPS_MAX: usize = 10_000;

/// The nodes that run each slot.
type Runners = BTreeMap<(ServiceId, Slot), BTreeSet<NodeId>>;

/// The cluster after the changes.
struct Changed {
    input: placement::Input,
    names: BTreeMap<ServiceId, String>,
    /// Services whose tasks would be replaced.
    replaced: BTreeSet<ServiceId>,
    /// New services, under provisional ids.
    new: BTreeSet<ServiceId>,
}

impl Changed {
    fn of(view: &ClusterView, input: &placement::Input, changes: Vec<ServiceChange>) -> Self {
        let names = view.services.values();
        let mut changed = Self {
            input: input.clone(),
            names: names
                .map(|service| (service.id, service.spec.name.clone()))
                .collect(),
            replaced: BTreeSet::new(),
            new: BTreeSet::new(),
        };
        for change in changes {
            match change {
                (Some(id), None) => {
                    changed.input.services.remove(&id);
                }
                (Some(id), Some(spec)) => changed.update(id, spec),
                (None, Some(spec)) => {
                    let id = provisional(&spec.name);
                    changed.new.insert(id);
                    changed.names.insert(id, spec.name.clone());
                    changed.input.services.insert(id, spec);
                }
                (None, None) => {}
            }
        }
        changed
    }

    fn update(&mut self, id: ServiceId, spec: Arc<ServiceSpec>) {
        let known = self.input.services.get(&id);
        let has_new_template = known.is_none_or(|known| known.task_hash() != spec.task_hash());
        // A job runs again only if its template or its runs change.
        let runs = |spec: &ServiceSpec| (spec.mode.slots(), spec.mode.completions());
        let has_new_runs =
            spec.mode.is_job() && known.is_none_or(|known| runs(known) != runs(&spec));
        if has_new_template || has_new_runs {
            self.replaced.insert(id);
            // A node that refused the old spec may take the new one.
            self.input
                .refusals
                .retain(|(service, ..), _| *service != id);
        }
        self.input.services.insert(id, spec);
    }
}

/// The steps that would follow from the changes, and the slots that would become pending. `volumes`: all known volumes
/// of services.
pub(crate) fn answer(
    view: &ClusterView,
    input: &placement::Input,
    plan: &Plan,
    changes: Vec<ServiceChange>,
    volumes: &[KnownVolume],
) -> Value {
    let mut changed = Changed::of(view, input, changes);
    for id in &changed.new {
        left_volumes::bind(&mut changed.input, *id, volumes, &|node| {
            hostname(view, node)
        });
    }
    // Changed specs may have other first homes.
    changed.input.homes.retain(|slot, home| {
        !home.volume.is_empty()
            || changed.input.services.get(&slot.0) == input.services.get(&slot.0)
    });
    for (id, spec) in changed
        .input
        .services
        .iter()
        .filter(|(id, spec)| input.services.get(id) != Some(spec))
    {
        for (slot, home) in placement::Home::first_homes(spec, |node| Some(hostname(view, node))) {
            changed.input.homes.entry((*id, slot)).or_insert(home);
        }
    }
    compare(view, plan, &changed, &BTreeSet::new())
}

/// The same for a change of a node's availability. `movable`: the slots whose data another node can take.
pub(crate) fn of_node(
    view: &ClusterView,
    input: &placement::Input,
    plan: &Plan,
    (node, availability): (NodeId, Availability),
    movable: &BTreeSet<(ServiceId, Slot)>,
) -> Value {
    let mut changed = Changed::of(view, input, Vec::new());
    if let Some(known) = changed.input.nodes.get_mut(&node) {
        Arc::make_mut(known).availability = availability;
    }
    compare(view, plan, &changed, movable)
}

fn hostname(view: &ClusterView, node: NodeId) -> String {
    match view.nodes.get(&node) {
        Some(node) if !node.hostname.is_empty() => node.hostname.clone(),
        _ => node.to_string(),
    }
}

fn compare(
    view: &ClusterView,
    plan: &Plan,
    changed: &Changed,
    movable: &BTreeSet<(ServiceId, Slot)>,
) -> Value {
    let (names, hostname) = (&changed.names, |node| hostname(view, node));
    let next = placement::plan(&changed.input);
    let slot_name = |slot: Slot| match slot {
        Slot::Number(number) => number.to_string(),
        Slot::Node(node) => hostname(node),
    };
    let up_to_date = up_to_date(view, changed);
    let mut steps = steps(plan, &next, &changed.replaced, &up_to_date, &runners(view));
    // A job that has ended does not run again because its slot has another owner.
    let is_idle_job = |id: &ServiceId| {
        let mut tasks = view
            .tasks
            .values()
            .filter(|task| task.report.service == *id);
        view.services.get(id).is_some_and(|one| one.job.is_some())
            && tasks.all(|task| task.report.state.is_terminal())
    };
    steps.retain(|step| {
        step.action() != "move"
            || changed.replaced.contains(&step.service)
            || !is_idle_job(&step.service)
    });
    let shown = steps.iter().take(STEPS_MAX).map(|step| ForecastStep {
        service: names.get(&step.service).cloned().unwrap_or_default(),
        slot: slot_name(step.slot),
        action: if movable.contains(&(step.service, step.slot)) {
            "move with its data"
        } else {
            step.action()
        }
        .to_owned(),
        from: step.from.map(hostname),
        to: step.to.map(hostname),
    });
    let is_pending_already = |slot: &(ServiceId, Slot)| {
        plan.pending_reason(slot.0, slot.1).is_some() || movable.contains(slot)
    };
    let waiting = next.pending.iter();
    let waiting = waiting.filter(|one| !is_pending_already(&(one.service, one.slot)));
    let waiting = waiting.take(STEPS_MAX).map(|one| WaitingSlot {
        service: names.get(&one.service).cloned().unwrap_or_default(),
        slot: slot_name(one.slot),
        reason: one.reason.clone(),
    });
    json!(Forecast {
        steps: shown.collect(),
        pending: waiting.collect(),
        is_guess: !changed.new.is_empty()
    })
}

/// The slots of replaced services whose tasks have the new spec already. For example, a user goes back to the old spec
/// after an update that was paused, and these slots were not reached.
fn up_to_date(view: &ClusterView, changed: &Changed) -> BTreeSet<(ServiceId, Slot)> {
    let templates = changed.replaced.iter().filter_map(|id| {
        let spec = changed.input.services.get(id)?;
        (!spec.mode.is_job()).then(|| (*id, spec.template_hash()))
    });
    let templates: BTreeMap<ServiceId, u64> = templates.collect();
    let reports = view.tasks.values().filter(|task| task.node_is_alive);
    let reports = reports.map(|task| &task.report);
    let current = reports.filter(|report| {
        let runs = report.state == TaskState::Running && report.desired == TaskState::Running;
        runs && templates.get(&report.service) == Some(&report.template)
    });
    current
        .map(|report| (report.service, report.slot))
        .collect()
}

/// The nodes that run each slot, and are not about to stop it.
fn runners(view: &ClusterView) -> Runners {
    let mut runners = Runners::new();
    for task in view.tasks.values().filter(|task| task.node_is_alive) {
        let report = &task.report;
        if report.state == TaskState::Running && report.desired == TaskState::Running {
            let slot = (report.service, report.slot);
            runners.entry(slot).or_default().insert(task.node);
        }
    }
    runners
}

/// A provisional id for a service that does not exist yet.
fn provisional(name: &str) -> ServiceId {
    let mut hash =
        blake3::Hasher::new_derive_key("shoal 2026 id of a service that is not made yet");
    hash.update(name.as_bytes());
    let mut id = [0; 16];
    hash.finalize_xof().fill(&mut id);
    ServiceId(u128::from_be_bytes(id))
}

/// What happens to one slot.
#[derive(Debug, PartialEq, Eq)]
struct Step {
    service: ServiceId,
    slot: Slot,
    from: Option<NodeId>,
    to: Option<NodeId>,
}

impl Step {
    fn action(&self) -> &'static str {
        match (self.from, self.to) {
            (None, _) => "start",
            (Some(_), None) => "stop",
            (from, to) if from == to => "replace",
            _ => "move",
        }
    }
}

/// `replaced`: services whose tasks are replaced, except in the slots that are `up_to_date`.
fn steps(
    now: &Plan,
    next: &Plan,
    replaced: &BTreeSet<ServiceId>,
    up_to_date: &BTreeSet<(ServiceId, Slot)>,
    runners: &Runners,
) -> Vec<Step> {
    let owners = |plan: &Plan| -> BTreeMap<(ServiceId, Slot), NodeId> {
        let all = plan.iter();
        all.map(|(service, slot, node)| ((service, slot), node))
            .collect()
    };
    let (now, next) = (owners(now), owners(next));
    let slots: BTreeSet<_> = now.keys().chain(next.keys()).copied().collect();
    let steps = slots.into_iter().map(|(service, slot)| {
        let key = (service, slot);
        let (owner, to) = (now.get(&key).copied(), next.get(&key).copied());
        let from = owner.map(|owner| place(owner, to, runners.get(&key)));
        Step {
            service,
            slot,
            from,
            to,
        }
    });
    let is_replaced = |step: &Step| {
        replaced.contains(&step.service) && !up_to_date.contains(&(step.service, step.slot))
    };
    steps
        .filter(|step| step.from != step.to || is_replaced(step))
        .collect()
}

/// The node that a slot would leave. Usually this is its owner. If the owner does not run the slot yet, it is the node
/// that still does. `to`: the owner after the changes.
fn place(owner: NodeId, to: Option<NodeId>, runners: Option<&BTreeSet<NodeId>>) -> NodeId {
    let runners = runners.filter(|nodes| to != Some(owner) && !nodes.contains(&owner));
    let first = runners.and_then(|nodes| {
        let stays = to.filter(|to| nodes.contains(to));
        stays.or_else(|| nodes.first().copied())
    });
    first.unwrap_or(owner)
}

#[cfg(test)]
mod tests;
