//! `docker stop`, `start` and `restart` for the containers of a Compose project.
//!
//! While a task holds the container, its engine does the work, and the task follows. Without a task, a container has no lease
//! and no secrets, so the request becomes an order for its service.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use axum::{
    extract::{Request, State},
    http::{Method, StatusCode},
    middleware::Next,
    response::{IntoResponse, Response},
};
use serde_json::Value;
use shoal_api_types::apps::stopped;
use shoal_scheduler::{
    order::Order,
    spec::ServiceSpec,
    task::{ServiceId, Slot},
    view::{ClusterView, ServiceView, TaskView},
};

use crate::{
    backend::{
        handle::AgentHandle,
        orders::{Concern, carry_out, is_seen_within},
    },
    containers::{
        container_search::{self, HERE},
        engine_proxy,
    },
    http::error::ApiError,
};

const TIME_MAX: Duration = Duration::from_secs(120);
/// How long an answer waits until this node's view agrees with it.
const NEWS_TIME_MAX: Duration = Duration::from_secs(3);

pub(crate) async fn route(
    State(handle): State<AgentHandle>,
    request: Request,
    next: Next,
) -> Response {
    let path = request.uri().path().to_owned();
    // `shoal connect` signs no order for a request about a container.
    let may_order = request.method() == Method::POST
        && handle.person.is_none()
        && !request.headers().contains_key(HERE);
    let (
        true,
        &[
            "",
            "containers",
            name,
            action @ ("stop" | "start" | "restart"),
        ],
    ) = (may_order, &Vec::from_iter(path.split('/'))[..])
    else {
        return next.run(request).await;
    };
    let Some((service, slot)) = slot_of(&handle, name).await else {
        return next.run(request).await;
    };
    let (view, stops) = (handle.view.borrow().clone(), action == "stop");
    let holder = view.tasks.values().find(|task| {
        (task.report.service, task.report.slot) == (service.id, slot) && holds_container(task)
    });
    // A node of an earlier version would replace a stopped container.
    let can_halt = |node| {
        view.nodes
            .get(&node)
            .is_some_and(|node| !node.facts.lacks_level(ServiceSpec::CONTAINERS_LEVEL))
    };
    if let Some(task) = holder.filter(|task| !stops || can_halt(task.node)) {
        if action == "restart" && handle.engine.is_frozen(&task.report.container) {
            return ApiError::Unavailable(format!(
                "can't restart container {name}: it is frozen until its machine reaches most others"
            ))
            .into_response();
        }
        let (answer, key) = (next.run(request).await, task.key());
        if answer.status().is_success() {
            let agrees = |view: &Arc<ClusterView>| {
                view.tasks
                    .get(&key)
                    .is_none_or(|task| task.report.is_halted() == stops)
            };
            is_seen_within(NEWS_TIME_MAX, &handle, agrees).await;
        }
        return answer;
    }
    let last = view
        .tasks
        .values()
        .filter(|task| {
            (task.report.service, task.report.slot) == (service.id, slot)
                && !task.report.container.is_empty()
        })
        .max_by_key(|task| task.report.created_at);
    if holder.is_none()
        && !stopped::is_stopped(&service.spec)
        && last.is_some_and(|task| !task.node_is_alive && !task.report.state.is_terminal())
    {
        return ApiError::Unavailable(format!("can't {action} container {name}: its machine does not answer. To {action} its service: shoal compose {action}")).into_response();
    }
    // Beside Docker Compose, `strays::guard` refuses the start. An order would stay, and start the task later.
    if !is_single(&service.spec) || (!stops && handle.engine.rival_of(name).await.is_some()) {
        return next.run(request).await;
    }
    // Only the engine knows another grace period or signal.
    if stops && request.uri().query().is_some_and(|query| !query.is_empty()) {
        next.run(request).await;
    }
    set(&handle, &service, stops).await.into_response()
}

/// Whether a task has a container that runs, or that its engine can start.
pub(super) fn holds_container(task: &TaskView) -> bool {
    let report = &task.report;
    task.node_is_alive
        && !report.container.is_empty()
        && (report.is_halted() || !report.state.is_terminal())
}

/// Whether an order for the service concerns only one container.
pub(super) fn is_single(spec: &ServiceSpec) -> bool {
    spec.mode.replicated.is_some() && stopped::replicas(spec) == 1 && !spec.is_per_zone()
}

/// The slot of a project whose container has this name or id. Another container of this machine comes first.
async fn slot_of(handle: &AgentHandle, name: &str) -> Option<(ServiceView, Slot)> {
    let view = handle.view.borrow().clone();
    let named = view.services.values().filter(|one| {
        one.spec.container_name(Some(1)).as_deref() == Some(name) && is_single(&one.spec)
    });
    let of_tasks = container_search::of_tasks(&view, name)
        .into_iter()
        .map(|task| (task.report.service, task.report.slot));
    let mut slots = BTreeSet::from_iter(named.map(|one| (one.id, Slot::Number(1))).chain(of_tasks));
    let path = format!("/containers/{name}/json");
    let here: Option<Value> = engine_proxy::ask(handle, Default::default(), &path).await;
    if let Some(found) = here {
        let id: ServiceId = found["Config"]["Labels"]["com.docker.swarm.service.id"]
            .as_str()?
            .parse()
            .ok()?;
        slots.retain(|(service, _)| *service == id);
        // The report of an ended task may lack its container.
        let own = view.services.get(&id)?.spec.container_name(Some(1));
        slots.extend(
            own.filter(|own| found["Name"] == format!("/{own}"))
                .map(|_| (id, Slot::Number(1))),
        );
    }
    let (id, slot) = slots.pop_first().filter(|_| slots.is_empty())?;
    let service = view.services.get(&id)?;
    (service.spec.keeps_containers() && !service.spec.is_per_zone())
        .then(|| (service.clone(), slot))
}

/// Gives a service another spec.
pub(super) async fn update(
    handle: &AgentHandle,
    service: &ServiceView,
    change: impl FnOnce(&mut Value),
) -> Result<(), ApiError> {
    let mut spec = serde_json::from_str(&service.spec_json)?;
    change(&mut spec);
    let order = Order::UpdateService {
        service: service.id,
        version: service.version,
        spec_json: Some(spec.to_string()),
    };
    carry_out(handle, Order::KeepConflicts(Box::new(order)), Concern(None))
        .await
        .map(drop)
}

/// Orders a service to stop or to start.
pub(super) async fn order(
    handle: &AgentHandle,
    service: &ServiceView,
    stops: bool,
) -> Result<(), ApiError> {
    update(handle, service, |spec| {
        stopped::set(spec, stops);
        if !stops {
            stopped::restart(spec, &service.spec);
        }
    })
    .await
}

fn runs(view: &ClusterView, service: ServiceId) -> bool {
    view.tasks.values().any(|task| {
        task.report.service == service && task.node_is_alive && !task.report.state.is_terminal()
    })
}

async fn set(
    handle: &AgentHandle,
    service: &ServiceView,
    stops: bool,
) -> Result<StatusCode, ApiError> {
    let before = handle.view.borrow().clone();
    if stopped::is_stopped(&service.spec) == stops && runs(&before, service.id) != stops {
        return Ok(StatusCode::NOT_MODIFIED);
    }
    order(handle, service, stops).await?;
    let is_done = |view: &Arc<ClusterView>| match stops {
        true => !runs(view, service.id),
        false => view.tasks.iter().any(|(key, task)| {
            task.report.service == service.id
                && !before.tasks.contains_key(key)
                && (task.report.pid.is_some() || task.report.exit_code.is_some())
        }),
    };
    match is_seen_within(
        TIME_MAX.saturating_add(service.spec.container().stop_grace()),
        handle,
        is_done,
    )
    .await
    {
        true => Ok(StatusCode::NO_CONTENT),
        false => Err(ApiError::Unavailable(format!(
            "the order is not carried out yet: see shoal service ps {}",
            service.spec.name
        ))),
    }
}
