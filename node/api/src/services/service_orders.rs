//! `/services`: creates, updates and removes services.
//!
//! The cluster stores the text of a spec as the client sent it, with a few exceptions. This module corrects the case of
//! fields, keeps settings that the docker client does not know, and undoes what the API adds to the specs that clients
//! read. `keeping.rs` adds mounts on request.

use axum::{
    extract::{FromRequestParts, State},
    http::{StatusCode, request::Parts},
    response::{IntoResponse, Response},
};
use serde_json::{Value, json};
use shoal_runtime::docker::Credentials;
use shoal_scheduler::{order::Order, task::ServiceId};

use super::{
    stored_spec::{to_store, with_name},
    x_shoal,
};
use crate::{
    backend::{
        handle::AgentHandle,
        lookup,
        lookup::Purpose,
        orders::{Concern, carry_out, receipt_headers, until_seen},
    },
    http::{
        body,
        body::JsonText,
        error::ApiError,
        query::{Id, Parameters},
    },
    volumes::{compose_data, keeping},
};

/// `POST /services/create`
pub(crate) async fn create(
    State(handle): State<AgentHandle>,
    concern: Concern,
    RegistryAuth(auth): RegistryAuth,
    JsonText(spec_json): JsonText,
) -> Result<Response, ApiError> {
    let (spec_json, warnings) = first_spec(&handle, spec_json).await?;
    let mut receipt = carry_out(&handle, Order::CreateService { spec_json }, concern).await?;
    receipt.warnings.extend(warnings);
    if let Ok(id) = receipt.id.parse::<ServiceId>() {
        if let Some(auth) = auth {
            handle.credentials.keep(id, auth);
        }
        until_seen(&handle, |view| view.services.contains_key(&id)).await;
    }
    let mut created = json!({ "ID": receipt.id });
    if !receipt.warnings.is_empty() {
        created["Warnings"] = json!(receipt.warnings);
    }
    let answer = body::json(&created)?;
    Ok((StatusCode::CREATED, receipt_headers(&receipt), answer).into_response())
}

/// `POST /services/{id}/update?version=[&rollback=previous]`. The service keeps its conflicts, unless a client of Shoal
/// adds `settles-conflicts=true`.
pub(crate) async fn update(
    State(handle): State<AgentHandle>,
    Id(id): Id,
    parameters: Parameters,
    concern: Concern,
    RegistryAuth(auth): RegistryAuth,
    JsonText(text): JsonText,
) -> Result<Response, ApiError> {
    check_shape(&text)?;
    let version = parameters.version("service")?;
    let spec_json = match parameters.text("rollback") {
        "" | "none" => Some(text),
        "previous" => None,
        other => {
            return Err(ApiError::Bad(format!(
                "unrecognized rollback option {other:?}: it can be `previous` or `none`"
            )));
        }
    };
    let service = lookup::service_id(&handle, &id, Purpose::Write)?;
    let (spec_json, warnings) = match spec_json {
        Some(text) => {
            let (text, warnings) = next_spec(&handle, service, text).await?;
            (Some(text), warnings)
        }
        None => (None, Vec::new()),
    };
    let order = Order::UpdateService {
        service,
        version,
        spec_json,
    };
    let has_conflicts = has_conflicts(&handle, service);
    let order = match has_conflicts && !parameters.flag("settles-conflicts") {
        true => Order::KeepConflicts(Box::new(order)),
        false => order,
    };
    // Store the credentials before the update, because new tasks may pull their image at once. After a request without
    // credentials, the old ones stay.
    if let Some(auth) = auth {
        handle.credentials.keep(service, auth);
    }
    let shown = handle
        .view
        .borrow()
        .services
        .get(&service)
        .map(|one| one.version);
    let before = version.max(shown.unwrap_or_default());
    let mut receipt = carry_out(&handle, order, concern).await?;
    receipt.warnings.extend(warnings);
    until_seen(&handle, |view| {
        view.services
            .get(&service)
            .is_none_or(|service| service.version > before)
    })
    .await;
    let warnings = Some(&receipt.warnings).filter(|warnings| !warnings.is_empty());
    let answer = body::json(&json!({ "Warnings": warnings }))?;
    Ok((receipt_headers(&receipt), answer).into_response())
}

/// The text to store for a new service, and warnings.
pub(crate) async fn first_spec(
    handle: &AgentHandle,
    sent: String,
) -> Result<(String, Vec<String>), ApiError> {
    check_shape(&sent)?;
    let spec_json = with_name(&sent).unwrap_or(sent);
    let stored = to_store(&handle.view.borrow(), None, &spec_json);
    let spec_json = keeping::expanded(handle, stored.unwrap_or(spec_json)).await?;
    let warnings = keeping::warnings(handle, &spec_json).await;
    // The agent says what is wrong with a spec that can't be read.
    if let Ok(spec) = serde_json::from_str(&spec_json) {
        compose_data::check(handle, &spec).await?;
    }
    Ok((spec_json, warnings))
}

/// The same for an update.
pub(crate) async fn next_spec(
    handle: &AgentHandle,
    service: ServiceId,
    sent: String,
) -> Result<(String, Vec<String>), ApiError> {
    let (text, warning) = kept(handle, service, sent);
    let text = keeping::expanded(handle, text).await?;
    let mut warnings = keeping::warnings(handle, &text).await;
    warnings.extend(warning);
    Ok((text, warnings))
}

fn has_conflicts(handle: &AgentHandle, service: ServiceId) -> bool {
    let view = handle.view.borrow();
    let service = view.services.get(&service);
    service.is_some_and(|service| !service.conflicts.is_empty())
}

/// The text to store for a service's new spec. Keeps what the client has not meant to change, and warns if the client
/// does not know a setting.
fn kept(handle: &AgentHandle, service: ServiceId, text: String) -> (String, Option<String>) {
    let view = handle.view.borrow().clone();
    let Some(current) = view.services.get(&service) else {
        // It was removed just now.
        return (text, None);
    };
    let (text, warning) = match x_shoal::restore(&current.spec, &text) {
        Some(restored) => (restored.spec_json, Some(restored.warning)),
        None => (text, None),
    };
    let stored = to_store(&view, Some(&current.spec), &text);
    (stored.unwrap_or(text), warning)
}

/// `DELETE /services/{id}`
pub(crate) async fn remove(
    State(handle): State<AgentHandle>,
    Id(id): Id,
    concern: Concern,
) -> Result<Response, ApiError> {
    let service = lookup::service_id(&handle, &id, Purpose::Write)?;
    let receipt = carry_out(&handle, Order::RemoveService { service }, concern).await?;
    handle.credentials.forget(service);
    until_seen(&handle, |view| !view.services.contains_key(&service)).await;
    Ok(receipt_headers(&receipt).into_response())
}

/// The credentials for an image registry in the request's header `X-Registry-Auth`.
pub(crate) struct RegistryAuth(pub(crate) Option<Credentials>);

impl<S: Sync> FromRequestParts<S> for RegistryAuth {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        let header = parts.headers.get("X-Registry-Auth");
        let text = header.and_then(|header| header.to_str().ok());
        Ok(Self(text.and_then(Credentials::of_header)))
    }
}

/// Refuses JSON that is not the spec of a service with containers, or that is nested too deeply for clients to read it
/// again. The agent checks everything else when it carries out the order.
pub(crate) fn check_shape(text: &str) -> Result<(), ApiError> {
    let spec: Value = serde_json::from_str(text)
        .map_err(|error| ApiError::Bad(format!("the service's spec can't be read: {error}")))?;
    match spec.pointer("/TaskTemplate/ContainerSpec") {
        Some(Value::Object(_)) => Ok(()),
        _ => Err(ApiError::Bad("mismatched Runtime and *Spec fields".into())),
    }
}
