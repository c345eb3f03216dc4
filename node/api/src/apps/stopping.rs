//! `docker stop NAME` and `docker start NAME`, for a name of Compose. They stop and start the service. Otherwise a new task
//! would run while a script copies the data.

use std::time::Duration;

use axum::{
    extract::{Request, State},
    http::{Method, StatusCode},
    middleware::Next,
    response::{IntoResponse, Response},
};
use shoal_api_types::apps::stopped;
use shoal_scheduler::{
    order::Order,
    task::ServiceId,
    view::{ClusterView, ServiceView},
};

use crate::{
    backend::{
        handle::AgentHandle,
        orders::{Concern, carry_out, is_seen_within},
    },
    containers::{container_search::HERE, engine_proxy},
    http::error::ApiError,
};

const TIME_MAX: Duration = Duration::from_secs(120);

pub(crate) async fn by_name(
    State(handle): State<AgentHandle>,
    request: Request,
    next: Next,
) -> Response {
    let path = request.uri().path().to_owned();
    // `shoal connect` signs no order for a request about a container.
    let may_order = request.method() == Method::POST
        && handle.person.is_none()
        && !request.headers().contains_key(HERE);
    if may_order
        && let ["", "containers", name, action @ ("stop" | "start")] =
            path.split('/').collect::<Vec<_>>()[..]
        && let Some(service) = service_of(&handle, name).await
    {
        // Only the engine knows another grace period or signal. Its node waits a second before it replaces the task.
        if action == "stop" && request.uri().query().is_some_and(|query| !query.is_empty()) {
            next.run(request).await;
        }
        return set(&handle, &service, action == "stop")
            .await
            .into_response();
    }
    next.run(request).await
}

/// The service whose only container has this name. Another container of this machine comes first.
async fn service_of(handle: &AgentHandle, name: &str) -> Option<ServiceView> {
    let view = handle.view.borrow().clone();
    let named = view.services.values().filter(|ServiceView { spec, .. }| {
        spec.container_name(Some(1)).as_deref() == Some(name)
            && spec.mode.replicated.is_some()
            && stopped::replicas(spec) == 1
            && !spec.is_one_off()
            && !spec.is_per_zone()
    });
    let [service] = Vec::from_iter(named)[..] else {
        return None;
    };
    let here: Option<serde_json::Value> = engine_proxy::ask(
        handle,
        Default::default(),
        &format!("/containers/{name}/json"),
    )
    .await;
    here.is_none_or(|found| {
        found["Config"]["Labels"]["com.docker.swarm.service.name"] == service.spec.name
    })
    .then(|| service.clone())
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
    let mut spec: serde_json::Value = serde_json::from_str(&service.spec_json)?;
    stopped::set(&mut spec, stops);
    if !stops {
        spec["TaskTemplate"]["ForceUpdate"] = service
            .spec
            .task_template
            .force_update
            .saturating_add(1)
            .into();
    }
    let order = Order::UpdateService {
        service: service.id,
        version: service.version,
        spec_json: Some(spec.to_string()),
    };
    carry_out(handle, Order::KeepConflicts(Box::new(order)), Concern(None)).await?;
    let is_done = |view: &std::sync::Arc<ClusterView>| match stops {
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
