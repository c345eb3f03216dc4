//! `/tasks`: lists and shows tasks: those that run, those that have ended, and slots that wait for a node.

pub(crate) mod creation_order;
pub(crate) mod task_notes;
pub(crate) mod task_object;
pub(crate) mod task_template;

use std::collections::{BTreeMap, BTreeSet};

use axum::{extract::State, response::Response};
use shoal_membership::NodeId;
use shoal_scheduler::{
    spec::ServiceSpec,
    task::{ServiceId, Slot, TaskId, TaskReport, TaskState},
    view::{ClusterView, ServiceView, TaskView},
};

use self::{
    creation_order::later_creations,
    task_object::{TaskObject, is_up_to_date, last_changes, pending_id},
    task_template::Templates,
};
use crate::http::date::rfc3339;
use crate::{
    backend::{handle::AgentHandle, lookup, lookup::Purpose},
    http::{
        body::json,
        error::ApiError,
        filters::Filters,
        query::{Id, Parameters},
    },
    networks::addresses::Addresses,
};

const FILTERS: [&str; 8] = [
    "id",
    "name",
    "service",
    "node",
    "label",
    "desired-state",
    "runtime",
    "_up-to-date",
];

const STATES: [TaskState; 14] = [
    TaskState::New,
    TaskState::Pending,
    TaskState::Assigned,
    TaskState::Accepted,
    TaskState::Preparing,
    TaskState::Ready,
    TaskState::Starting,
    TaskState::Running,
    TaskState::Complete,
    TaskState::Shutdown,
    TaskState::Failed,
    TaskState::Rejected,
    TaskState::Remove,
    TaskState::Orphaned,
];

/// `GET /tasks`
pub(super) async fn list(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let filters = Filters::read(&parameters, &FILTERS)?;
    let view = handle.view.borrow().clone();
    let wanted = Wanted::new(&view, &filters)?;
    let reported = view.tasks.values().filter(|task| {
        let report = &task.report;
        let facts = Facts {
            id: report.id,
            service: report.service,
            service_name: &report.service_name,
            slot: report.slot,
            node: Some(task.node),
            desired: task_object::desired_in(&view, task),
        };
        let service = view.services.get(&report.service);
        !is_of_former_slot(service, report)
            && !is_unused_copy(report)
            && wanted.accepts(&facts, || is_up_to_date(task, service))
    });
    let reported: Vec<&TaskView> = reported.collect();
    let later = later_creations(&reported);
    let (mut templates, addresses) = (Templates::of(&view), Addresses::of(&handle, &view));
    let mut tasks = Vec::new();
    for task in reported {
        let object = task_object::reported(&view, task, &mut templates, &addresses)?;
        tasks.push(match later.get(&task.key()) {
            Some(at) => TaskObject {
                created_at: rfc3339(*at),
                ..object
            },
            None => object,
        });
    }
    let last = last_changes(&view);
    for pending in &view.pending {
        let Some(service) = view.services.get(&pending.service) else {
            continue;
        };
        let facts = Facts {
            id: pending_id(pending),
            service: service.id,
            service_name: &service.spec.name,
            slot: pending.slot,
            node: match pending.slot {
                Slot::Node(node) => Some(node),
                Slot::Number(_) => None,
            },
            desired: TaskState::Running,
        };
        if wanted.accepts(&facts, || true) {
            tasks.push(task_object::pending(
                service,
                pending,
                &last,
                &mut templates,
            )?);
        }
    }
    json(&tasks)
}

/// Whether a task has ended in a slot that its service no longer has, because the service was scaled down. As on Swarm,
/// lists leave such tasks out.
fn is_of_former_slot(service: Option<&ServiceView>, report: &TaskReport) -> bool {
    let mode = service.map(|service| &service.spec.mode);
    let mode = mode.filter(|mode| !mode.is_job() && report.state.is_terminal());
    mode.is_some_and(|mode| matches!(report.slot, Slot::Number(number) if number > mode.slots()))
}

/// Whether a task was stopped before its program started, for example because another node runs its slot. Lists leave
/// such tasks out: there may be one for each time that a node was cut off or restarted.
fn is_unused_copy(report: &TaskReport) -> bool {
    // Until its health check succeeds, a task has a container, but does not count as running.
    let has_run = report.ran_at.is_some() || !report.container.is_empty();
    report.state == TaskState::Shutdown && !has_run && report.error.is_empty()
}

/// `GET /tasks/{id}`
pub(super) async fn inspect(
    State(handle): State<AgentHandle>,
    Id(id): Id,
) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    let pending: BTreeMap<_, _> = view
        .pending
        .iter()
        .map(|pending| (pending_id(pending), pending))
        .collect();
    let reported = view.tasks.keys().map(|key| key.task);
    let ids: BTreeSet<TaskId> = reported.chain(pending.keys().copied()).collect();
    let id = lookup::task(ids.iter().copied(), &id)?;
    let mut templates = Templates::of(&view);
    if let Some(task) = view.task(id) {
        let addresses = Addresses::of(&handle, &view);
        return json(&task_object::reported(
            &view,
            task,
            &mut templates,
            &addresses,
        )?);
    }
    let slot = pending.get(&id);
    let service = slot.and_then(|slot| view.services.get(&slot.service));
    match (service, slot) {
        (Some(service), Some(slot)) => {
            let last = last_changes(&view);
            json(&task_object::pending(service, slot, &last, &mut templates)?)
        }
        _ => Err(ApiError::not_found("task", id)),
    }
}

/// The properties of a task that the filters check.
struct Facts<'a> {
    id: TaskId,
    service: ServiceId,
    service_name: &'a str,
    slot: Slot,
    node: Option<NodeId>,
    desired: TaskState,
}

/// The filters, with names resolved.
struct Wanted<'a> {
    view: &'a ClusterView,
    filters: &'a Filters,
    services: Option<BTreeSet<ServiceId>>,
    nodes: Option<BTreeSet<NodeId>>,
    states: Option<BTreeSet<TaskState>>,
    up_to_date: Option<bool>,
}

impl<'a> Wanted<'a> {
    fn new(view: &'a ClusterView, filters: &'a Filters) -> Result<Self, ApiError> {
        Ok(Self {
            view,
            filters,
            services: resolve(filters, "service", |name| {
                lookup::service(view, name, Purpose::Read).map(|service| service.id)
            })?,
            nodes: resolve(filters, "node", |name| {
                lookup::node(view, name, Purpose::Read).map(|node| node.id)
            })?,
            states: resolve(filters, "desired-state", state)?,
            up_to_date: filters.flag("_up-to-date")?,
        })
    }

    fn accepts(&self, task: &Facts<'_>, is_up_to_date: impl FnOnce() -> bool) -> bool {
        let is_among = |nodes: &BTreeSet<_>| task.node.is_some_and(|node| nodes.contains(&node));
        self.services
            .as_ref()
            .is_none_or(|services| services.contains(&task.service))
            && self.nodes.as_ref().is_none_or(is_among)
            && self
                .states
                .as_ref()
                .is_none_or(|states| states.contains(&task.desired))
            && self
                .filters
                .any("id", |id| task.id.to_string().starts_with(id))
            && self
                .filters
                .any("name", |name| task_name(task).starts_with(name))
            && self
                .filters
                .any("runtime", |runtime| runtime == "container")
            && self.has_labels(task)
            && self
                .up_to_date
                .is_none_or(|wanted| wanted == is_up_to_date())
    }

    /// Whether a task has all labels in the filter. True if there is no such filter. A task has its service's labels.
    /// After the service was removed, only the label of its stack is known, from the service's name. `docker stack rm`
    /// finds such tasks by this label, and waits until they have ended.
    fn has_labels(&self, task: &Facts<'_>) -> bool {
        if self.filters.values("label").is_none() {
            return true;
        }
        if let Some(service) = self.view.services.get(&task.service) {
            return self.filters.labels("label", &service.spec.labels);
        }
        let stack = task.service_name.split('_').next().unwrap_or_default();
        let labels = BTreeMap::from([(ServiceSpec::STACK_LABEL.to_owned(), stack.to_owned())]);
        task.service_name.contains('_') && self.filters.labels("label", &labels)
    }
}

fn task_name(task: &Facts<'_>) -> String {
    format!("{}.{}.{}", task.service_name, task.slot, task.id)
}

fn resolve<T: Ord>(
    filters: &Filters,
    key: &str,
    find: impl Fn(&str) -> Result<T, ApiError>,
) -> Result<Option<BTreeSet<T>>, ApiError> {
    let values = filters.values(key);
    values
        .map(|values| values.iter().map(|value| find(value)).collect())
        .transpose()
}

fn state(text: &str) -> Result<TaskState, ApiError> {
    STATES
        .into_iter()
        .find(|state| state.as_str().eq_ignore_ascii_case(text))
        .ok_or_else(|| ApiError::DesiredState(text.to_owned()))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_copy_that_never_ran_is_left_out_unless_it_says_what_went_wrong() {
        let stopped = |state| TaskReport {
            state,
            ..TaskReport::running(TaskId(1), ServiceId(1), Slot::Number(1))
        };
        let unused = stopped(TaskState::Shutdown);
        assert!(is_unused_copy(&unused));
        assert!(!is_unused_copy(&stopped(TaskState::Rejected)));
        for shown in [
            TaskReport {
                ran_at: Some(Duration::ZERO),
                ..unused.clone()
            },
            TaskReport {
                container: "c".into(),
                ..unused.clone()
            },
            TaskReport {
                error: "its lease ended".into(),
                ..unused.clone()
            },
        ] {
            assert!(!is_unused_copy(&shown), "{shown:?}");
        }
    }
}
