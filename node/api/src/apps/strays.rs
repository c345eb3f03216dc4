//! Decides about containers that have the labels of a task, but run without one. A slot's data has one writer at most.
//!
//! If somebody has only started the container of a stopped service, the agent orders the service's start. It kills any other stray.

use std::{collections::BTreeMap, time::Duration};

use axum::{
    extract::{Request, State},
    http::Method,
    middleware::Next,
    response::{IntoResponse, Response},
};
use shoal_api_types::{apps::stopped, restoring};
use shoal_runtime::docker::{EngineRefusal, Stray};
use shoal_scheduler::{
    task::TaskState,
    view::{ClusterView, ServiceView, TaskView},
};
use tokio::time::{Instant, sleep};

use super::{stopping, updated_images};
use crate::{
    backend::handle::{AgentHandle, NodeState},
    containers::engine_proxy,
    http::error::ApiError,
};

/// The pause between two looks while a stray runs, and while an updated image waits.
const STRAY_PACE: Duration = Duration::from_millis(500);
const IMAGE_PACE: Duration = Duration::from_secs(10);
/// The time from an order until the slot has a task.
const ORDER_TIME_MAX: Duration = Duration::from_secs(30);

/// Why a stray must not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum Objection {
    #[error("the service has another container, and only one may use its data")]
    Doubled,
    #[error("the service's data is on another machine")]
    Outdated,
    #[error("only Shoal can start this service now: use `shoal compose start` or `up`")]
    NoTask,
    #[error("Docker Compose runs the app on the same data")]
    Rival,
}

enum Verdict<'a> {
    /// A task is about to take the container.
    Wait,
    Start(&'a ServiceView),
    Refuse(Objection),
}

fn tasks_of<'a>(view: &'a ClusterView, stray: &'a Stray) -> impl Iterator<Item = &'a TaskView> {
    let launch = &stray.launch;
    view.tasks.values().filter(move |task| {
        (task.report.service, task.report.slot) == (launch.service, launch.slot)
            && task.node_is_alive
            && !(launch.spec.is_per_zone() && view.is_distant(task.node))
    })
}

fn judge<'a>(view: &'a ClusterView, stray: &Stray) -> Verdict<'a> {
    let (launch, tasks) = (&stray.launch, || tasks_of(view, stray));
    if stray.is_replacement {
        return Verdict::Wait;
    }
    if tasks()
        .any(|task| stopping::holds_container(task) && task.report.container != stray.container)
    {
        return Verdict::Refuse(Objection::Doubled);
    }
    if view
        .homes
        .get(&(launch.service, launch.slot))
        .is_some_and(|home| *home != view.this_node)
    {
        return Verdict::Refuse(Objection::Outdated);
    }
    let service = view.services.get(&launch.service);
    let Some(service) =
        service.filter(|one| stray.can_be_inherited && !restoring::is_stopped(&one.spec))
    else {
        return Verdict::Refuse(Objection::NoTask);
    };
    let last = tasks().max_by_key(|task| task.report.created_at);
    let has_exited = last
        .is_some_and(|task| matches!(task.report.state, TaskState::Complete | TaskState::Failed));
    if tasks().any(|task| task.node == view.this_node && !task.report.state.is_terminal()) {
        Verdict::Wait
    } else if stopping::is_single(&service.spec)
        && (has_exited || stopped::is_stopped(&service.spec))
    {
        Verdict::Start(service)
    } else {
        Verdict::Refuse(Objection::NoTask)
    }
}

/// Refuses to start a container that would be killed at once.
pub(crate) async fn guard(
    State(handle): State<AgentHandle>,
    request: Request,
    next: Next,
) -> Response {
    let path = request.uri().path().to_owned();
    let (&Method::POST, ["", "containers", name, "start" | "restart"]) =
        (request.method(), &Vec::from_iter(path.split('/'))[..])
    else {
        return next.run(request).await;
    };
    let refusal = |message| {
        ApiError::Engine(EngineRefusal {
            status: 409,
            message,
        })
        .into_response()
    };
    if let Some(rival) = handle.engine.rival_of(name).await {
        return refusal(format!(
            "can't start container {name}: {}, in container {rival}",
            Objection::Rival
        ));
    }
    if let Some(all) = handle.engine.strays().await.filter(|all| !all.is_empty())
        && let Some(found) = engine_proxy::ask::<serde_json::Value>(
            &handle,
            Default::default(),
            &format!("/containers/{name}/json"),
        )
        .await
        && let Some(stray) = all.iter().find(|one| found["Id"] == one.container)
    {
        let view = handle.view.borrow().clone();
        if let Verdict::Refuse(why) = judge(&view, stray) {
            return refusal(format!(
                "can't start container {} of service {}: {why}",
                stray.name, stray.launch.service_name
            ));
        }
    }
    next.run(request).await
}

pub(crate) async fn run(handle: AgentHandle) {
    let (mut ordered, mut pace) = (BTreeMap::<String, Instant>::new(), None);
    loop {
        tokio::select! {
            () = handle.engine.strays_changed() => {}
            () = sleep(pace.unwrap_or_default()), if pace.is_some() => {}
        }
        if handle
            .state
            .clone()
            .wait_for(NodeState::is_known)
            .await
            .is_err()
        {
            return;
        }
        let Some(mut strays) = handle.engine.strays().await else {
            pace = Some(IMAGE_PACE);
            continue;
        };
        strays.retain(|stray| stray.runs);
        ordered.retain(|id, at| {
            at.elapsed() < ORDER_TIME_MAX && strays.iter().any(|one| one.container == *id)
        });
        for stray in &strays {
            settle(&handle, stray, &mut ordered).await;
        }
        pace = match strays.is_empty() {
            true => updated_images::record(&handle).await.then_some(IMAGE_PACE),
            false => Some(STRAY_PACE),
        };
    }
}

/// `ordered`: the strays for whose services a start was ordered, and when.
async fn settle(handle: &AgentHandle, stray: &Stray, ordered: &mut BTreeMap<String, Instant>) {
    let (view, service) = (handle.view.borrow().clone(), &stray.launch.service_name);
    let rival = handle.engine.rival_of(&stray.container).await;
    let why = match rival.map_or_else(
        || judge(&view, stray),
        |_| Verdict::Refuse(Objection::Rival),
    ) {
        Verdict::Wait => return handle.engine.bequeath(stray).await,
        Verdict::Start(_) | Verdict::Refuse(Objection::NoTask)
            if ordered.contains_key(&stray.container) =>
        {
            return;
        }
        Verdict::Start(stopped) => {
            handle.engine.bequeath(stray).await;
            let Err(error) = stopping::order(handle, stopped, false).await else {
                ordered.insert(stray.container.clone(), Instant::now());
                return;
            };
            tracing::warn!(%service, %error, "can't start the service of a container that was started by hand");
            Objection::NoTask
        }
        Verdict::Refuse(why) => why,
    };
    if handle.engine.kill_stray(stray).await {
        let name = &stray.name;
        let words = format!(
            "another program has started {name}, a second container of this service. Shoal has killed it, because {why}. Remove it with `docker rm {name}`"
        );
        tracing::warn!(%service, container = %name, "killed a container that another program has started: {why}");
        for task in tasks_of(&view, stray).filter(|task| task.node == view.this_node) {
            handle.engine.report_trouble(
                task.report.id,
                words.clone(),
                Some(stray.container.clone()),
            );
        }
    }
}
