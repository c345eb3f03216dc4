//! Translates the names of shared networks in the engine's answers about containers.
//!
//! Each engine has its own local name and id for such a network. Clients get the name and id that the network has in
//! the whole cluster.

use axum::{
    body::{Body, Bytes},
    extract::{Request, State},
    http::{Uri, header},
    response::Response,
};
use futures_util::{StreamExt, stream};
use serde_json::Value;
use shoal_scheduler::view::ClusterView;

use super::{
    companions::{self, Companion},
    container_search::compose_name,
    engine_proxy,
};
use crate::{
    backend::handle::AgentHandle,
    http::{error::ApiError, query::Parameters},
};

/// The maximum size of an answer that is translated, in bytes. A longer answer is passed on unchanged.
const BYTES_MAX: usize = 16 << 20;

/// The names and ids of shared networks, on this engine and in the cluster.
#[derive(Default)]
pub(crate) struct LocalNames(Vec<NetworkNames>);

/// The URI for a list of containers, in which a filter for the names of tasks also finds those that have Compose's names.
fn with_compose_names(view: &ClusterView, uri: &Uri) -> Option<Uri> {
    let mut query: std::collections::BTreeMap<_, _> =
        form_urlencoded::parse(uri.query()?.as_bytes())
            .into_owned()
            .collect();
    let mut filters: Value = serde_json::from_str(query.get("filters")?).ok()?;
    let wanted: Vec<String> = match filters.get("name")? {
        Value::Object(names) => names.keys().cloned().collect(),
        names => serde_json::from_value(names.clone()).ok()?,
    };
    for task in view
        .tasks
        .values()
        .filter(|task| task.node == view.this_node)
    {
        let own = format!(
            "/{}.{}.{}",
            task.report.service_name, task.report.slot, task.report.id
        );
        let is_wanted = wanted
            .iter()
            .map(|name| {
                name.replace("\\.", ".")
                    .replace("^/", "/")
                    .replace('^', "/")
            })
            .any(|name| own.contains(&name));
        match (
            compose_name(view, task)
                .filter(|_| is_wanted)
                .map(|name| format!("^/?{name}$")),
            &mut filters["name"],
        ) {
            (Some(pattern), Value::Object(names)) => drop(names.insert(pattern, true.into())),
            (Some(pattern), Value::Array(names)) => names.push(pattern.into()),
            _ => {}
        }
    }
    query.insert("filters".to_owned(), filters.to_string());
    format!(
        "{}?{}",
        uri.path(),
        form_urlencoded::Serializer::new(String::new())
            .extend_pairs(query)
            .finish()
    )
    .parse()
    .ok()
}

/// A shared network's names and ids.
struct NetworkNames {
    /// Its name on this node's engine.
    local: String,
    local_id: String,
    name: String,
    id: String,
}

impl LocalNames {
    /// The shared networks that this node's engine has now.
    pub(crate) fn of(handle: &AgentHandle) -> Self {
        let local = handle.engine.networks();
        let view = handle.view.borrow();
        let names = local.networks.values().filter_map(|network| {
            Some(NetworkNames {
                local: network.name.clone(),
                local_id: network.engine_id.clone(),
                name: view.networks.get(&network.id)?.spec.name.clone(),
                id: network.id.to_string(),
            })
        });
        Self(names.collect())
    }

    /// Replaces the engine's names and ids in an answer by the cluster's. Nothing else changes, not even the order of
    /// fields. None: the answer is not UTF-8.
    fn translate(&self, answer: &[u8]) -> Option<String> {
        let mut text = std::str::from_utf8(answer).ok()?.to_owned();
        for one in &self.0 {
            let pairs = [(&one.local, &one.name), (&one.local_id, &one.id)];
            // If the engine has reported no id, the empty text would match every empty string.
            for (local, shared) in pairs.into_iter().filter(|(local, _)| !local.is_empty()) {
                let (local, shared) = (Value::from(local.as_str()), Value::from(shared.as_str()));
                text = text.replace(&local.to_string(), &shared.to_string());
            }
        }
        Some(text)
    }

    /// The engine's name of the network that has this name or id in the cluster.
    fn local_name(&self, name: &str) -> Option<&str> {
        let mut all = self.0.iter();
        let found = all.find(|one| one.name == name || one.id == name)?;
        Some(&found.local)
    }

    /// The URI for a list of containers, with the engine's names in the filter by network. None if the request has no
    /// valid filter by network.
    fn with_local_filter(&self, uri: &Uri, parameters: &Parameters) -> Option<Uri> {
        let mut filters: Value = serde_json::from_str(parameters.non_empty("filters")?).ok()?;
        let by_network = filters.get_mut("network")?;
        let rename = |name: &String| self.local_name(name).map_or(name.clone(), str::to_owned);
        match by_network {
            Value::Object(names) => {
                let all = std::mem::take(names).into_iter();
                *names = all.map(|(name, is_set)| (rename(&name), is_set)).collect();
            }
            Value::Array(names) => {
                for name in names.iter_mut() {
                    if let Value::String(text) = name {
                        *text = rename(text);
                    }
                }
            }
            _ => return None,
        }
        let mut query = form_urlencoded::Serializer::new(String::new());
        for (name, value) in parameters.all() {
            match name {
                "filters" => query.append_pair(name, &filters.to_string()),
                _ => query.append_pair(name, value),
            };
        }
        format!("{}?{}", uri.path(), query.finish()).parse().ok()
    }
}

/// `GET /containers/json`
pub(crate) async fn list(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
    mut request: Request,
) -> Result<Response, ApiError> {
    let sees_all = request
        .extensions()
        .get::<Companion>()
        .is_some_and(|one| one.sees_all);
    let query = request.uri().query().unwrap_or_default().to_owned();
    let names = LocalNames::of(&handle);
    if let Some(uri) = names.with_local_filter(request.uri(), &parameters) {
        *request.uri_mut() = uri;
    }
    if let Some(uri) = with_compose_names(&handle.view.borrow(), request.uri()) {
        *request.uri_mut() = uri;
    }
    let answer = engine_proxy::forward(&handle, request).await?;
    let local = translated(&names, answer).await;
    let limit = parameters
        .non_empty("limit")
        .and_then(|text| text.parse().ok());
    match sees_all {
        true => companions::complete(&handle, &query, limit, local).await,
        false => Ok(local),
    }
}

/// `GET /containers/{id}/json`
pub(crate) async fn inspect(
    State(handle): State<AgentHandle>,
    request: Request,
) -> Result<Response, ApiError> {
    let answer = engine_proxy::forward(&handle, request).await?;
    // Read the names only now: the network may have been created after the request came.
    let names = LocalNames::of(&handle);
    Ok(translated(&names, answer).await)
}

async fn translated(names: &LocalNames, answer: Response) -> Response {
    if names.0.is_empty() || !answer.status().is_success() {
        return answer;
    }
    let (mut head, body) = answer.into_parts();
    let body = match gathered(body).await {
        Gathered::Whole(bytes) => match names.translate(&bytes) {
            Some(text) => {
                head.headers.remove(header::CONTENT_LENGTH);
                head.headers.remove(header::TRANSFER_ENCODING);
                text.into()
            }
            None => bytes.into(),
        },
        Gathered::Incomplete(body) => body,
    };
    Response::from_parts(head, body)
}

enum Gathered {
    Whole(Bytes),
    /// The answer is too long, or broke off.
    Incomplete(Body),
}

async fn gathered(body: Body) -> Gathered {
    let mut rest = body.into_data_stream();
    let (mut chunks, mut length) = (Vec::new(), 0);
    while let Some(chunk) = rest.next().await {
        let is_fine = chunk.is_ok();
        length += chunk.as_ref().map_or(0, Bytes::len);
        chunks.push(chunk);
        if !is_fine || length > BYTES_MAX {
            return Gathered::Incomplete(Body::from_stream(stream::iter(chunks).chain(rest)));
        }
    }
    let whole: Vec<u8> = chunks.into_iter().flatten().flatten().collect();
    Gathered::Whole(whole.into())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::http::query::parameters;

    fn names() -> LocalNames {
        LocalNames(vec![NetworkNames {
            local: "app_back.0123456789".into(),
            local_id: "f00d".into(),
            name: "app_back".into(),
            id: "5pxtkzqhd5jk6mqqi7ocqjd0a".into(),
        }])
    }

    #[test]
    fn an_answer_gets_the_names_of_the_cluster_and_nothing_else_changes() {
        let answer = r#"{"HostConfig":{"NetworkMode":"app_back.0123456789"}, "Cmd":["ping","app_back.0123456789.x"],
            "NetworkSettings":{"Networks":{"app_back.0123456789":{"NetworkID":"f00d","EndpointID":"f00d1"}}}}"#;
        let expected = r#"{"HostConfig":{"NetworkMode":"app_back"}, "Cmd":["ping","app_back.0123456789.x"],
            "NetworkSettings":{"Networks":{"app_back":{"NetworkID":"5pxtkzqhd5jk6mqqi7ocqjd0a","EndpointID":"f00d1"}}}}"#;
        assert_eq!(names().translate(answer.as_bytes()).unwrap(), expected);
        assert_eq!(names().translate(b"\xff"), None);
        let mut without = names();
        without.0[0].local_id.clear();
        assert_eq!(
            without.translate(br#"{"Path":""}"#).unwrap(),
            r#"{"Path":""}"#
        );
    }

    #[test]
    fn a_filter_by_network_gets_the_name_on_the_engine() {
        let asked = |filters: &str| {
            let parameters = parameters(&[("all", "1"), ("filters", filters)]);
            let uri = "/containers/json?x".parse().unwrap();
            let asked = names().with_local_filter(&uri, &parameters)?;
            let query = form_urlencoded::parse(asked.query()?.as_bytes());
            Some(query.into_owned().collect::<Vec<_>>())
        };
        for (given, passed) in [
            (
                json!({"network": {"app_back": true, "other": true}, "name": {"a": true}}),
                json!({"network": {"app_back.0123456789": true, "other": true}, "name": {"a": true}}),
            ),
            (
                json!({"network": ["5pxtkzqhd5jk6mqqi7ocqjd0a", 7]}),
                json!({"network": ["app_back.0123456789", 7]}),
            ),
        ] {
            let query = asked(&given.to_string()).unwrap();
            assert_eq!(query[0], ("all".to_owned(), "1".to_owned()));
            assert_eq!(query[1], ("filters".to_owned(), passed.to_string()));
        }
        for other in ["{", "[]", "{}", r#"{"network":"app_back"}"#, ""] {
            assert_eq!(asked(other), None, "{other}");
        }
    }

    #[tokio::test]
    async fn an_answer_that_is_too_long_is_passed_on_unchanged() {
        let body = || Body::from(vec![b'x'; BYTES_MAX + 1]);
        let Gathered::Incomplete(rest) = gathered(body()).await else {
            unreachable!("the answer is too long");
        };
        let passed = axum::body::to_bytes(rest, usize::MAX).await.unwrap();
        assert_eq!(passed.len(), BYTES_MAX + 1);
        let whole = gathered(Body::from("short")).await;
        assert!(matches!(whole, Gathered::Whole(bytes) if bytes == "short"));
    }
}
