//! The headers that every answer of a Docker engine has.

use axum::{
    extract::{Request, State},
    http::{HeaderMap, HeaderValue},
    middleware::Next,
    response::Response,
};

use crate::backend::handle::AgentHandle;

/// Adds the headers of a Docker engine to an answer.
pub(crate) async fn add(
    State(handle): State<AgentHandle>,
    request: Request,
    next: Next,
) -> Response {
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    let agent = &handle.agent;
    set(headers, "Api-Version", &handle.newest_api().to_string());
    headers.insert("Docker-Experimental", HeaderValue::from_static("false"));
    headers.insert("Ostype", HeaderValue::from_static("linux"));
    let server = format!("Shoal/{} (linux)", agent.version);
    set(headers, "Server", &server);
    response
}

fn set(headers: &mut HeaderMap, name: &'static str, value: &str) {
    if let Ok(value) = HeaderValue::from_str(value) {
        headers.insert(name, value);
    }
}
