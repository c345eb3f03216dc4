//! `/shoal/v1/overview`: the whole cluster in one object, for the page, `shoal top` and scripts.
//!
//! This node asks the machines of its zone what they use, and only while a client follows the overview. No question crosses
//! an uplink: the machines of other zones report changes by themselves.

use std::time::Duration;

use axum::{
    Router,
    extract::State,
    http::{HeaderValue, header},
    response::Response,
    routing::get,
};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use shoal_membership::NodeId;
use shoal_scheduler::view::{ClusterView, NodeStatus, harmless};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{overview_object, overview_object::Usages};
use crate::{
    backend::{handle::AgentHandle, requests::AgentRequest},
    containers::container_search::get_from,
    http::{body, error::ApiError, streams},
    monitor::usage::Usage,
};

/// The pause between two rounds of questions. It grows by this much for every hundred nodes.
const ASK_EVERY: Duration = Duration::from_secs(2);
/// The minimum pause between two overviews. It grows by this much for every 500 tasks.
const PACE: Duration = Duration::from_millis(250);
/// The maximum pause between two overviews, so that clients can notice a dead connection.
const HEARTBEAT: Duration = Duration::from_secs(5);
const ANSWER_TIME_MAX: Duration = Duration::from_secs(8);
/// How many nodes are asked at the same time.
const ASKED_MAX: usize = 16;

/// `GET /shoal/v1/overview/events`: server-sent events, each with a whole overview. A slow client skips some.
pub(crate) fn routes(stop: CancellationToken) -> Router<AgentHandle> {
    let follow = |State(handle): State<AgentHandle>| async move {
        let mut overviews = handle.feed.follow(|sender| produce(handle.clone(), sender));
        let mut response = streams::answer(1, stop, |frames| async move {
            overviews.mark_changed();
            while let (Ok(place), Ok(())) = (frames.reserve().await, overviews.changed().await) {
                let event = overviews.borrow_and_update().clone();
                if !event.is_empty() {
                    place.send(event);
                }
            }
        });
        response.headers_mut().insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("text/event-stream"),
        );
        response
    };
    Router::new().route("/shoal/v1/overview/events", get(follow))
}

/// `GET /shoal/v1/overview`
pub(crate) async fn once(State(handle): State<AgentHandle>) -> Result<Response, ApiError> {
    let usages = watch::Sender::default();
    ask_all(&handle, &usages).await;
    body::json(&overview_object::of(&handle, &usages.borrow()))
}

/// `GET /shoal/v1/usage`: what this machine and its tasks use.
pub(crate) async fn usage(State(handle): State<AgentHandle>) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    body::json(&handle.monitor.meter.read(&view).await.usage)
}

/// `GET /shoal/v1/timeline`: the last day, the newest entry first.
pub(crate) async fn timeline(State(handle): State<AgentHandle>) -> Result<Response, ApiError> {
    body::json(&handle.monitor.timeline.recent())
}

async fn produce(handle: AgentHandle, events: watch::Sender<Bytes>) {
    let usages = watch::Sender::default();
    let (mut view, mut measured, mut counts) = (
        handle.view.clone(),
        usages.subscribe(),
        handle.monitor.observations.subscribe(),
    );
    let asking = async {
        loop {
            ask_all(&handle, &usages).await;
            let nodes = handle.view.borrow().nodes.len();
            sleep(ASK_EVERY * u32::try_from(1 + nodes / 100).unwrap_or(1)).await;
        }
    };
    let sending = async {
        loop {
            let tasks = view.borrow_and_update().tasks.len();
            let overview = overview_object::of(&handle, &measured.borrow_and_update());
            events.send_replace(format!("event: overview\ndata: {overview}\n\n").into());
            drop(overview);
            sleep(PACE * u32::try_from(1 + tasks / 500).unwrap_or(1)).await;
            tokio::select! {
                Ok(()) = view.changed() => {}
                Ok(()) = measured.changed() => {}
                Ok(()) = counts.changed() => {}
                () = sleep(HEARTBEAT) => {}
            }
        }
    };
    tokio::join!(asking, sending);
}

/// Asks all ready nodes what they use. Each answer is stored as soon as it arrives.
async fn ask_all(handle: &AgentHandle, usages: &watch::Sender<Usages>) {
    let view = handle.view.borrow().clone();
    let ready: Vec<NodeId> = view
        .nodes
        .values()
        .filter(|node| node.status == NodeStatus::Ready)
        .map(|node| node.id)
        .collect();
    usages.send_if_modified(|known| {
        known.retain(|node, _| ready.contains(node));
        false
    });
    let (distant, near): (Vec<_>, Vec<_>) =
        ready.into_iter().partition(|node| view.is_distant(*node));
    if !distant.is_empty() {
        let reports = handle
            .request_for_all(AgentRequest::Usages)
            .await
            .unwrap_or_default();
        let read = |node| {
            let usage = reports
                .get(&node)
                .and_then(|json| serde_json::from_slice(json).ok());
            (
                node,
                usage
                    .map(|usage| checked(&view, node, usage))
                    .ok_or_else(|| "it is in another zone, and has not reported it".to_owned()),
            )
        };
        usages.send_modify(|known| known.extend(distant.into_iter().map(read)));
    }
    let asked = stream::iter(near).map(|node| async move { (node, ask(handle, node).await) });
    let mut answers = asked.buffer_unordered(ASKED_MAX);
    while let Some((node, answer)) = answers.next().await {
        usages.send_modify(|known| drop(known.insert(node, answer)));
    }
}

async fn ask(handle: &AgentHandle, node: NodeId) -> Result<Usage, String> {
    let (view, mut views) = (handle.view.borrow().clone(), handle.view.clone());
    if node == view.this_node {
        return Ok(handle.monitor.meter.read(&view).await.usage.clone());
    }
    let answer = tokio::select! {
        answer = timeout(ANSWER_TIME_MAX, get_from(handle, node, "/shoal/v1/usage")) => answer.map_err(|_| "it does not answer")?,
        _ = views.wait_for(|view| view.nodes.get(&node).is_none_or(|node| node.status == NodeStatus::Down)) => Err("it is down".to_owned()),
    };
    let usage: Usage = serde_json::from_value(answer.map_err(|why| harmless(&why))?)
        .map_err(|_| "its answer can't be read")?;
    Ok(checked(&view, node, usage))
}

/// Keeps only the node's own tasks and its links to known nodes, and limits the size.
fn checked(view: &ClusterView, node: NodeId, mut usage: Usage) -> Usage {
    usage.tasks.retain(|task, _| {
        task.parse().is_ok_and(|task| {
            view.tasks
                .contains_key(&shoal_scheduler::view::TaskKey { task, node })
        })
    });
    usage.links.retain(|other, _| {
        other
            .parse()
            .is_ok_and(|other| view.nodes.contains_key(&other))
    });
    usage.disks.truncate(2);
    for disk in &mut usage.disks {
        disk.path = harmless(&disk.path.chars().take(200).collect::<String>());
    }
    usage
}
