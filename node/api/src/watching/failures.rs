//! `/shoal/v1/failures`: why tasks have ended, with their last lines and the output of their health checks.

use std::{collections::BTreeMap, time::Duration};

use axum::{extract::State, response::Response};
use futures_util::future::join_all;
use serde_json::json;
use shoal_api_types::objects::TaskFailure;
use shoal_host::wall_time;
use shoal_runtime::{HealthCheck, LogOptions};
use shoal_scheduler::{
    access::{Kind, Verb},
    view::{ClusterView, TaskView, harmless},
};
use tokio::time::timeout;

use crate::{
    backend::{
        handle::AgentHandle,
        log_source::{LogEvent, LogTarget},
        lookup,
        lookup::Purpose,
    },
    containers::container_search::get_from,
    http::{
        body,
        error::ApiError,
        query::{Id, Parameters},
    },
    monitor::{failures, failures::Failure},
};

/// The maximum number of failures in an answer with details.
const FAILURES_MAX: usize = 20;
const LAST_LINES: usize = 8;
/// The maximum length of a line, in characters.
const LINE_MAX: usize = 300;
/// Time limit for a task's node to send the details.
const DETAILS_TIME_MAX: Duration = Duration::from_secs(3);

/// `GET /shoal/v1/failures?services=A,B&slot=&brief=`. Of the slots of a service that fail in the same way, only the one
/// that failed last is listed. With `brief`, no other node is asked for details.
pub(crate) async fn list(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let (view, now) = (handle.view.borrow().clone(), wall_time::now());
    let names = parameters
        .non_empty("services")
        .map(|names| names.split(','));
    let wanted = names.map(|names| {
        Vec::from_iter(
            names.filter_map(|name| Some(lookup::service(&view, name, Purpose::Read).ok()?.id)),
        )
    });
    let mut groups: BTreeMap<_, Vec<Failure<'_>>> = BTreeMap::new();
    for ((service, slot), failure) in failures::in_zone(&view, parameters.non_empty("zone"), now) {
        let is_slot = parameters
            .non_empty("slot")
            .is_none_or(|wanted| wanted == slot.to_string());
        if is_slot
            && wanted
                .as_ref()
                .is_none_or(|wanted| wanted.contains(&service))
        {
            let cause = (failure.task.report.exit_code, failure.reason());
            groups
                .entry((!failure.is_failing, &failure.service.spec.name, cause))
                .or_default()
                .push(failure);
        }
    }
    let lacks_logs = handle
        .person
        .as_ref()
        .is_some_and(|person| person.grant.check_rule(Verb::Logs, Kind::Services).is_err());
    let (is_brief, handle, view) = (parameters.flag("brief") || lacks_logs, &handle, &view);
    let permit = match is_brief {
        true => None,
        false => timeout(DETAILS_TIME_MAX, handle.monitor.detail_permits.acquire())
            .await
            .ok(),
    };
    let has_details = permit.is_some();
    let newest = groups.values().filter_map(|all| {
        Some((
            all.iter().max_by_key(|one| one.task.report.state_at)?,
            all.len() - 1,
        ))
    });
    let mut objects = Vec::new();
    for (failure, others) in newest.take(if is_brief { usize::MAX } else { FAILURES_MAX }) {
        objects.push(async move {
            let details = match !has_details || failure.task.report.exit_code.is_none() {
                true => (None, None),
                false => tokio::join!(
                    last_lines(handle, failure.task),
                    last_check(handle, view, failure.task)
                ),
            };
            object(view, failure, others, details, now)
        });
    }
    body::json(&join_all(objects).await)
}

fn object(
    view: &ClusterView,
    failure: &Failure<'_>,
    others: usize,
    (lines, check): (Option<Vec<String>>, Option<HealthCheck>),
    now: Duration,
) -> TaskFailure {
    let report = &failure.task.report;
    let mut text = failure.lines(view, now).to_vec();
    if others > 0 {
        text.push(format!(
            "  The same happened to {}",
            failures::counted(others as u64, "other replica")
        ));
    }
    if let Some(check) = check.as_ref().filter(|check| check.exit_code != 0) {
        text.push(format!(
            "  Its last health check had exit code {}",
            check.exit_code
        ));
        text.extend(
            check
                .output
                .trim()
                .lines()
                .take(LAST_LINES)
                .map(|line| format!("    {}", shortened(line))),
        );
    }
    match lines.as_deref() {
        None => {}
        Some([]) => text.push("  It printed nothing".to_owned()),
        Some(lines) => {
            text.push("  Its last lines:".to_owned());
            text.extend(lines.iter().map(|line| format!("    {line}")));
        }
    }
    TaskFailure {
        service_id: failure.service.id.to_string(),
        name: failures::slot_name(view, failure.service, report.slot),
        task_id: report.id.to_string(),
        is_failing: failure.is_failing,
        exit_code: report.exit_code,
        reason: failure.reason(),
        restarts: failure.restarts,
        seconds_ago: now.saturating_sub(report.state_at).as_secs(),
        next_try_in_seconds: failure
            .next_try()
            .map(|at| at.saturating_sub(now).as_secs()),
        last_lines: lines,
        health_check: json!(check),
        text,
    }
}

fn shortened(line: &str) -> String {
    harmless(&line.trim_end().chars().take(LINE_MAX).collect::<String>())
}

/// `None`: the log can't be read.
async fn last_lines(handle: &AgentHandle, task: &TaskView) -> Option<Vec<String>> {
    let target = LogTarget {
        node: task.node,
        service: task.report.service,
        task: task.report.id,
    };
    let mut events = handle.logs.read(
        target,
        LogOptions {
            tail: Some(LAST_LINES as u64),
            ..LogOptions::default()
        },
    );
    let reading = async {
        let mut lines = Vec::new();
        while let Some(event) = events.recv().await.filter(|_| lines.len() < LAST_LINES) {
            match event {
                LogEvent::Line(line) => lines.push(shortened(&String::from_utf8_lossy(&line.line))),
                LogEvent::Missing { .. } => return None,
                LogEvent::CaughtUp => {}
            }
        }
        Some(lines)
    };
    timeout(DETAILS_TIME_MAX, reading).await.ok()?
}

async fn last_check(
    handle: &AgentHandle,
    view: &ClusterView,
    task: &TaskView,
) -> Option<HealthCheck> {
    let asking = async {
        if task.node == view.this_node {
            return handle.logs.last_check(task.report.id).await;
        }
        let path = format!("/shoal/v1/health/{}?here=true", task.report.id);
        serde_json::from_value(get_from(handle, task.node, &path).await.ok()?).ok()?
    };
    let mut check: HealthCheck = timeout(DETAILS_TIME_MAX, asking).await.ok()??;
    check.output = check.output.chars().take(HealthCheck::OUTPUT_MAX).collect();
    Some(check)
}

/// `GET /shoal/v1/health/{task}?here=`: the last health check of a task, or null. With `here`, no other node is asked.
pub(crate) async fn health(
    State(handle): State<AgentHandle>,
    Id(id): Id,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    let task = id.parse().ok().and_then(|id| {
        if parameters.flag("here") {
            view.own_task(id)
        } else {
            view.task(id)
        }
    });
    body::json(
        &last_check(
            &handle,
            &view,
            task.ok_or_else(|| ApiError::not_found("task", &id))?,
        )
        .await,
    )
}
