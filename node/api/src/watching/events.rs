//! `/events`: changes of nodes, services, networks, secrets and configs as this node hears of them, and the events of
//! its engine.

use std::{sync::Arc, time::Duration};

use axum::{
    Extension, Router,
    extract::State,
    http::{HeaderValue, Uri, header},
    response::Response,
    routing::get,
};
use bytes::Bytes;
use http_body_util::BodyExt;
use serde_json::Value;
use shoal_host::wall_time::now;
use shoal_runtime::docker::LAUNCH;
use shoal_scheduler::{access::Grant, spec::namespace};
use tokio::{
    sync::{
        broadcast::{self, error::RecvError},
        mpsc,
    },
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::{
    backend::{handle::AgentHandle, history::Event},
    containers::{companions::Companion, engine_proxy},
    http::{
        date::parse_unix,
        error::ApiError,
        filters::Filters,
        query::{ClientVersion, Parameters},
        streams,
        version::ApiVersion,
    },
    people_routes::shown_name,
};

/// All filters that `docker events` has.
const FILTERS: [&str; 14] = [
    "config",
    "container",
    "daemon",
    "event",
    "image",
    "label",
    "network",
    "node",
    "plugin",
    "scope",
    "secret",
    "service",
    "type",
    "volume",
];
/// The maximum number of events that wait for a slow client.
const WAITING: usize = 64;
/// Longest line from the engine, in bytes.
const LINE_BYTES_MAX: usize = 1 << 20;
/// How long a client waits for past events of the engine.
const PAST_TIME_MAX: Duration = Duration::from_secs(10);
/// The largest list of past events that is read from the engine, in bytes.
const PAST_BYTES_MAX: usize = 16 << 20;
/// The timeout of requests without `until`: a year.
const NEVER: Duration = Duration::from_secs(365 * 86_400);

/// The route of events. Cancelling `stop` ends all answers that are still being sent.
pub(crate) fn routes(stop: CancellationToken) -> Router<AgentHandle> {
    Router::new().route(
        "/events",
        get(|state, client_version, uri, parameters, companion| {
            events(state, client_version, uri, parameters, companion, stop)
        }),
    )
}

async fn events(
    State(handle): State<AgentHandle>,
    ClientVersion(client_version): ClientVersion,
    uri: Uri,
    parameters: Parameters,
    companion: Option<Extension<Companion>>,
    stop: CancellationToken,
) -> Result<Response, ApiError> {
    let asked = Asked {
        filters: Filters::read(&parameters, &FILTERS)?,
        since: moment(&parameters, "since")?,
        until: moment(&parameters, "until")?,
        sees_all: companion.is_some_and(|one| one.sees_all),
        grant: handle.person.as_ref().map(|person| person.grant.clone()),
    };
    let mut response = streams::answer(WAITING, stop, |frames| async move {
        send_all(&handle, client_version, &uri, &asked, &frames).await;
    });
    let kind = HeaderValue::from_static("application/json");
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    Ok(response)
}

/// Sends the events that the client has asked for: first past ones in the order of their times, then new ones.
async fn send_all(
    handle: &AgentHandle,
    client_version: ApiVersion,
    uri: &Uri,
    asked: &Asked,
    frames: &mpsc::Sender<Bytes>,
) {
    let (kept, coming) = handle.history.follow();
    let asked_at = now();
    let mut query = uri.query().unwrap_or_default().to_owned();
    if asked.since.is_some() || asked.until.is_some() {
        let until = asked.until.map_or(asked_at, |until| until.min(asked_at));
        let past = with_limits(&query, asked.since, Some(until));
        let of_engine = past_engine_events(handle, client_version, &past).await;
        let own = kept.iter().filter(|event| asked.wants_past(event));
        let own = own.filter_map(|event| Some((event.time_nano, asked.line(event)?)));
        let past = in_order(own, &of_engine);
        if !past.is_empty() && frames.send(past.into()).await.is_err() {
            return;
        }
        // The engine includes the events at exactly `until`, so the next request begins just after it.
        let next = until.saturating_add(Duration::from_nanos(1));
        let since = asked.since.map_or(next, |since| since.max(next));
        query = with_limits(&query, Some(since), asked.until);
    }
    if asked.until.is_none_or(|until| until > asked_at) {
        let of_engine = send_engine_events(handle, client_version, &query, frames);
        let of_others = async {
            if asked.sees_all {
                let left = asked
                    .until
                    .map_or(NEVER, |until| until.saturating_sub(asked_at));
                // The time limit is the usual end.
                let _ = timeout(
                    left,
                    super::remote_containers::send(handle, &asked.filters, frames),
                )
                .await;
            }
        };
        tokio::join!(send_new(coming, asked, frames), of_engine, of_others);
    }
}

/// The engine's past events, in whole lines.
async fn past_engine_events(
    handle: &AgentHandle,
    client_version: ApiVersion,
    query: &str,
) -> Vec<u8> {
    let (lines, mut received) = mpsc::channel::<Bytes>(WAITING);
    let asking = async move {
        // An engine that hangs must not hold back the events of the cluster.
        let _ = timeout(
            PAST_TIME_MAX,
            send_engine_events(handle, client_version, query, &lines),
        )
        .await;
    };
    let reading = async move {
        let mut all = Vec::new();
        while let Some(part) = received.recv().await {
            all.extend_from_slice(&part);
            if all.len() > PAST_BYTES_MAX {
                break;
            }
        }
        all
    };
    tokio::join!(asking, reading).1
}

/// The query of a request for events, with these times in place of its `since` and `until`.
fn with_limits(query: &str, since: Option<Duration>, until: Option<Duration>) -> String {
    let is_limit = |pair: &str| pair.starts_with("since=") || pair.starts_with("until=");
    let others = query.split('&');
    let others = others.filter(|pair| !pair.is_empty() && !is_limit(pair));
    let limits = [("since", since), ("until", until)].into_iter();
    let limits = limits.filter_map(|(name, at)| {
        let at = at?;
        Some(format!("{name}={}.{:09}", at.as_secs(), at.subsec_nanos()))
    });
    let all: Vec<String> = others.map(str::to_owned).chain(limits).collect();
    all.join("&")
}

/// All events in the order of their times: the cluster's, each with its time, and the engine's, which are lines.
fn in_order(own: impl Iterator<Item = (u64, Vec<u8>)>, of_engine: &[u8]) -> Vec<u8> {
    let lines = of_engine.split_inclusive(|byte| *byte == b'\n');
    let others = lines.map(|line| {
        let event: Value = serde_json::from_slice(line).unwrap_or_default();
        (
            event["timeNano"].as_u64().unwrap_or_default(),
            line.to_vec(),
        )
    });
    let mut all: Vec<_> = own.chain(others).collect();
    all.sort_by_key(|(at, _)| *at);
    all.into_iter().flat_map(|(_, line)| line).collect()
}

/// Sends the engine's own events, in whole lines.
async fn send_engine_events(
    handle: &AgentHandle,
    client_version: ApiVersion,
    query: &str,
    frames: &mpsc::Sender<Bytes>,
) {
    let path = format!("/events?{query}");
    let Some(answer) = engine_proxy::get(handle, client_version, &path).await else {
        return;
    };
    if !answer.status().is_success() {
        return;
    }
    let mut body = answer.into_body();
    let mut begun = Vec::new();
    while let Some(Ok(frame)) = body.frame().await {
        let Ok(data) = frame.into_data() else {
            continue;
        };
        begun.extend_from_slice(&data);
        // A line that long is not an event: give up.
        if begun.len() > LINE_BYTES_MAX {
            return;
        }
        let Some(end) = begun.iter().rposition(|byte| *byte == b'\n') else {
            continue;
        };
        let rest = begun.split_off(end + 1);
        let lines = std::mem::replace(&mut begun, rest);
        if frames.send(without_launch(&lines).into()).await.is_err() {
            return;
        }
    }
}

/// Removes the label with a task's whole spec from the engine's events. An engine repeats all labels of a container in
/// each event.
fn without_launch(lines: &[u8]) -> Vec<u8> {
    let mut kept = Vec::new();
    for line in lines.split_inclusive(|byte| *byte == b'\n') {
        match serde_json::from_slice::<Value>(line) {
            Ok(mut event) => {
                let attributes = event.pointer_mut("/Actor/Attributes");
                if let Some(attributes) = attributes.and_then(Value::as_object_mut) {
                    attributes.remove(LAUNCH);
                }
                kept.extend_from_slice(event.to_string().as_bytes());
                kept.push(b'\n');
            }
            Err(_) => kept.extend_from_slice(line),
        }
    }
    kept
}

fn moment(parameters: &Parameters, name: &str) -> Result<Option<Duration>, ApiError> {
    let Some(text) = parameters.non_empty(name) else {
        return Ok(None);
    };
    let moment = parse_unix(text);
    let bad = || ApiError::Bad(format!("{name}={text} is not a time in seconds since 1970"));
    moment.map(Some).ok_or_else(bad)
}

/// Which events a client wants.
struct Asked {
    filters: Filters,
    since: Option<Duration>,
    until: Option<Duration>,
    /// Whether the client gets events of the Compose containers of other machines.
    sees_all: bool,
    /// The grant of the client, if it is a person.
    grant: Option<Arc<Grant>>,
}

impl Asked {
    /// Whether the client wants this event, which happened before the request. A request without `since` and `until`
    /// gets no past events.
    fn wants_past(&self, event: &Event) -> bool {
        let at = Duration::from_nanos(event.time_nano);
        let from = self.since.or(self.until.map(|_| Duration::ZERO));
        from.is_some_and(|from| at >= from) && self.until.is_none_or(|until| at <= until)
    }

    /// The event as a line of JSON. `None` if the filters exclude it.
    fn line(&self, event: &Event) -> Option<Vec<u8>> {
        let mut event = event.clone();
        if let Some(grant) = &self.grant {
            let name = event
                .actor
                .attributes
                .get("name")
                .map_or("", String::as_str);
            shown_name(grant, event.kind, name)?;
            let texts = event.actor.attributes.values_mut();
            for (text, name) in texts.zip(grant.namespace().into_iter().cycle()) {
                *text = namespace::with_short_names(name, text);
            }
        }
        let event = &event;
        if !matches(&self.filters, event) {
            return None;
        }
        let mut line = serde_json::to_vec(event).ok()?;
        line.push(b'\n');
        Some(line)
    }
}

/// Sends the new events of the cluster.
async fn send_new(
    mut coming: broadcast::Receiver<Arc<Event>>,
    asked: &Asked,
    frames: &mpsc::Sender<Bytes>,
) {
    let left = asked
        .until
        .map_or(NEVER, |until| until.saturating_sub(now()));
    let live = async {
        loop {
            match coming.recv().await {
                Ok(event) => {
                    if !send(&event, asked, frames).await {
                        return;
                    }
                }
                // The client was too slow. The events that it has missed are lost.
                Err(RecvError::Lagged(missed)) => {
                    tracing::debug!(
                        missed,
                        "a client reads events too slowly and has missed some"
                    );
                }
                Err(RecvError::Closed) => return,
            }
        }
    };
    tokio::select! {
        () = live => {}
        () = sleep(left) => {}
    }
}

/// Sends an event if the client has asked for it. Returns false if the client has gone.
async fn send(event: &Event, asked: &Asked, frames: &mpsc::Sender<Bytes>) -> bool {
    match asked.line(event) {
        Some(line) => frames.send(line.into()).await.is_ok(),
        None => true,
    }
}

fn matches(filters: &Filters, event: &Event) -> bool {
    let is_of = |kind: &str| {
        filters.any(kind, |wanted| {
            let name = event.actor.attributes.get("name");
            event.kind == kind && (event.actor.id.starts_with(wanted) || name == Some(wanted))
        })
    };
    let others = ["container", "daemon", "image", "label", "plugin", "volume"];
    filters.any("type", |kind| kind == event.kind)
        && filters.any("event", |action| action == event.action)
        && filters.any("scope", |scope| scope == event.scope)
        && ["service", "node", "network", "secret", "config"]
            .into_iter()
            .all(is_of)
        && others.iter().all(|other| filters.values(other).is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_engine_is_asked_for_past_and_new_events_separately() {
        let query = "since=1&filters=%7B%7D&until=9.5";
        let (first, last) = (Duration::from_secs(1), Duration::new(4, 5));
        assert_eq!(
            with_limits(query, Some(first), Some(last)),
            "filters=%7B%7D&since=1.000000000&until=4.000000005"
        );
        assert_eq!(with_limits("", Some(last), None), "since=4.000000005");
    }

    #[test]
    fn past_events_of_the_cluster_and_of_the_engine_are_in_the_order_of_their_times() {
        let own = [(1, b"first\n".to_vec()), (4, b"last\n".to_vec())];
        let of_engine = b"{\"timeNano\":2}\n{\"timeNano\":3}\n";
        let all = in_order(own.into_iter(), of_engine);
        let expected = "first\n{\"timeNano\":2}\n{\"timeNano\":3}\nlast\n";
        assert_eq!(String::from_utf8(all).unwrap(), expected);
    }
}
