//! `/version`: the versions of Shoal, of its API, and of the local engine.

use std::collections::HashMap;

use axum::{extract::State, response::Response};
use bollard::models::{SystemVersion, SystemVersionComponents, SystemVersionPlatform};
use shoal_host::architecture;

use crate::{
    backend::handle::AgentHandle,
    containers::engine_proxy,
    http::{body::json, error::ApiError, query::ClientVersion, version::ApiVersion},
};

/// The value of the field in which Docker names its Go version.
const LANGUAGE: &str = concat!("none: Rust ", env!("CARGO_PKG_RUST_VERSION"));

/// `GET /version`: the engine's answer, with Shoal as one more component. Without an engine, only Shoal's versions.
pub(crate) async fn version(
    State(handle): State<AgentHandle>,
    ClientVersion(client_version): ClientVersion,
) -> Result<Response, ApiError> {
    let own = own(&handle);
    let engine = engine_proxy::ask::<SystemVersion>(&handle, client_version, "/version").await;
    let Some(engine) = engine else {
        return json(&own);
    };
    let components = own.components.into_iter().chain(engine.components);
    json(&SystemVersion {
        platform: own.platform,
        components: Some(components.flatten().collect()),
        api_version: own.api_version,
        min_api_version: own.min_api_version,
        ..engine
    })
}

fn own(handle: &AgentHandle) -> SystemVersion {
    let agent = &handle.agent;
    let program = architecture::of_this_program();
    let architecture = architecture::family(&program);
    SystemVersion {
        platform: Some(SystemVersionPlatform {
            name: format!("Shoal {}", agent.version),
        }),
        components: Some(vec![SystemVersionComponents {
            name: "Shoal".into(),
            version: agent.version.clone(),
            details: Some(details(handle, architecture)),
        }]),
        version: Some(agent.version.clone()),
        api_version: Some(handle.newest_api().to_string()),
        min_api_version: Some(ApiVersion::OLDEST.to_string()),
        git_commit: Some(agent.git_commit.clone()),
        go_version: Some(LANGUAGE.into()),
        os: Some("linux".into()),
        arch: Some(architecture.into()),
        kernel_version: Some(agent.kernel_version.clone()),
        experimental: None,
        build_time: Some(String::new()),
    }
}

fn details(handle: &AgentHandle, architecture: &str) -> HashMap<String, String> {
    let agent = &handle.agent;
    [
        ("ApiVersion", handle.newest_api().to_string()),
        ("Arch", architecture.to_owned()),
        ("BuildTime", String::new()),
        ("Experimental", "false".to_owned()),
        ("GitCommit", agent.git_commit.clone()),
        ("GoVersion", LANGUAGE.to_owned()),
        ("KernelVersion", agent.kernel_version.clone()),
        ("MinAPIVersion", ApiVersion::OLDEST.to_string()),
        ("Os", "linux".to_owned()),
    ]
    .map(|(name, value)| (name.to_owned(), value))
    .into()
}
