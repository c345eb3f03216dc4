//! Keeps people without the permit `engine` to the containers of the tasks that they see.

use std::collections::BTreeSet;

use axum::{
    body::Body,
    extract::{FromRequest, Request},
    http::{Uri, header},
    response::Response,
};
use serde_json::{Value, json};
use shoal_scheduler::{
    access::{self, Grant, Permit, Verb},
    view::ClusterView,
};

use crate::{
    backend::handle::AgentHandle,
    containers::{
        container_list,
        container_search::{is_hexadecimal, of_tasks},
    },
    http::{body, body::RawText, error::ApiError},
};

/// The fields of a request to create a command in a container.
const EXEC_FIELDS: [&str; 11] = [
    "AttachStderr",
    "AttachStdin",
    "AttachStdout",
    "Cmd",
    "ConsoleSize",
    "DetachKeys",
    "Env",
    "Privileged",
    "Tty",
    "User",
    "WorkingDir",
];

/// The form of a list of containers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ListForm {
    Docker,
    Shoal,
}

/// Whether the answer to a GET request has names as the engine knows them.
pub(super) fn has_names(path: &str) -> bool {
    path == "/shoal/v1/containers" || (path.starts_with("/containers/") && path.ends_with("/json"))
}

/// The containers of the person's tasks, on all machines.
pub(super) async fn list(
    handle: &AgentHandle,
    uri: &Uri,
    form: ListForm,
) -> Result<Response, ApiError> {
    // With these filters, the engine's error would tell whether another container exists.
    let names_a_container = |name: &str| matches!(name, "before" | "since");
    let mut parameters = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
    if parameters.any(|(name, value)| {
        let filters = serde_json::from_str::<serde_json::Map<String, Value>>(&value);
        names_a_container(&name)
            || (name == "filters"
                && !value.is_empty()
                && !filters.is_ok_and(|all| !all.keys().any(|key| names_a_container(key))))
    }) {
        return Err(ApiError::Forbidden(
            "the filters before and since need the permit engine".to_owned(),
        ));
    }
    let (mut containers, warnings) = container_list::all(handle, uri).await;
    let view = handle.view.borrow().clone();
    let own: BTreeSet<&str> = view
        .tasks
        .values()
        .map(|task| task.report.container.as_str())
        .collect();
    containers.retain(|one| one["Id"].as_str().is_some_and(|id| own.contains(id)));
    match form {
        ListForm::Docker => body::json(&containers),
        ListForm::Shoal => body::json(&json!({ "Containers": containers, "Warnings": warnings })),
    }
}

/// Checks a request about one container or command, and puts the container's whole id into its path.
pub(super) async fn confine(
    handle: &AgentHandle,
    grant: &Grant,
    verb: Verb,
    mut request: Request,
) -> Result<Request, ApiError> {
    let uri = request.uri().clone();
    let (name, action) = match uri.path().split('/').collect::<Vec<_>>()[..] {
        ["", "containers", name, action] => (name, action),
        // The id of a command is random, and only people who see its container can get it.
        ["", "exec", id, _] if matches!(id.len(), 64 | 96) && is_hexadecimal(id) => {
            return Ok(request);
        }
        _ => return Err(ApiError::PageNotFound),
    };
    let id = container_of(&handle.view.borrow().clone(), grant, verb, name)?;
    // The engine runs `ps` as root on the machine. With arguments, that shows the environment of any process.
    if action == "top" && !matches!(uri.query(), None | Some("" | "ps_args=")) {
        return Err(ApiError::Forbidden(
            "arguments for ps need the permit engine".to_owned(),
        ));
    }
    // The parameters of a start can name any folder of the machine as a checkpoint.
    let query = uri
        .query()
        .filter(|_| action != "start")
        .map(|query| format!("?{query}"))
        .unwrap_or_default();
    *request.uri_mut() = format!("/containers/{id}/{action}{query}")
        .parse()
        .map_err(|_| ApiError::PageNotFound)?;
    match action {
        "exec" => checked_command(grant, request).await,
        // The engine also reads parameters from the body of a form.
        "top" | "start" => Ok(request.map(|_| Body::empty())),
        _ => Ok(request),
    }
}

fn container_of(
    view: &ClusterView,
    grant: &Grant,
    verb: Verb,
    name: &str,
) -> Result<String, ApiError> {
    let task = match of_tasks(view, name)[..] {
        [task] if task.report.container.len() == 64 && is_hexadecimal(&task.report.container) => {
            task
        }
        _ => return Err(ApiError::not_found("container", name)),
    };
    let service = view
        .services
        .get(&task.report.service)
        .filter(|_| verb == Verb::Exec);
    // The agent trusts this container, and it has no limits.
    if service.is_some_and(|service| service.spec.served_volume().is_some()) {
        grant
            .check_admin("enter the server of a shared volume")
            .map_err(ApiError::Forbidden)?;
    }
    // A grant without a namespace also covers the services of admins, which may have bind mounts. So exec is allowed only if
    // the grant could create the service.
    if let Some(service) = service.filter(|_| grant.namespace().is_none()) {
        let mut spec = (*service.spec).clone();
        spec.endpoint_spec = None;
        spec.labels
            .remove(shoal_scheduler::spec::ServiceSpec::HOST_LABEL);
        access::check_service(grant, &spec).map_err(|why| {
            ApiError::Forbidden(format!(
                "this container has more rights than the grant: {why}"
            ))
        })?;
    }
    Ok(task.report.container.clone())
}

/// The engine ignores the case of field names, and uses the last duplicate. That could hide `Privileged`. So only known fields
/// are forwarded, each once.
async fn checked_command(grant: &Grant, request: Request) -> Result<Request, ApiError> {
    let (mut head, body) = request.into_parts();
    let RawText(text) = RawText::from_request(Request::new(body), &()).await?;
    let sent: serde_json::Map<String, Value> = serde_json::from_str(&text)
        .map_err(|error| ApiError::Bad(format!("the command can't be read: {error}")))?;
    let known = sent.into_iter().filter_map(|(name, value)| {
        let field = EXEC_FIELDS
            .iter()
            .find(|field| field.eq_ignore_ascii_case(&name))?;
        Some(((*field).to_owned(), value))
    });
    let command = Value::Object(known.collect());
    if command["Privileged"] == true {
        grant
            .check_permit(Permit::Capabilities, "a privileged command")
            .map_err(ApiError::Forbidden)?;
    }
    head.headers.remove(header::CONTENT_LENGTH);
    head.headers.remove(header::TRANSFER_ENCODING);
    Ok(Request::from_parts(head, command.to_string().into()))
}
