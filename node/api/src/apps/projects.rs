//! `/shoal/v1/projects` and `/shoal/v1/edits`: the stored files of projects, and the mounts that this machine watches.

use axum::{extract::State, response::Response};
use shoal_api_types::apps::{
    edit::Edit,
    project::{ORIGIN_LABEL, OpenedProject, Revision},
};
use shoal_scheduler::access::{Kind, Verb};

use crate::{
    backend::handle::AgentHandle,
    http::{
        body::{self, RawText},
        error::ApiError,
        query::{Id, Parameters},
    },
};

/// `POST /shoal/v1/projects/{name}/open[?revision=]`. The files have passwords, so this is no `GET`, which all who only
/// read may send.
pub(crate) async fn open(
    State(handle): State<AgentHandle>,
    Id(name): Id,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    if let Some(person) = &handle.person {
        person
            .grant
            .check_rule(Verb::Write, Kind::Secrets)
            .map_err(ApiError::Forbidden)?;
    }
    let (view, wanted) = (
        handle.view.borrow().clone(),
        parameters.non_empty("revision"),
    );
    let (all, storage) = (
        Revision::all(&view, &name),
        handle.volumes.storage().ok_or(ApiError::PageNotFound)?,
    );
    let found = all
        .iter()
        .find(|(one, _)| wanted.is_none_or(|wanted| one.is_named(wanted)));
    let (revision, secret) =
        found.ok_or_else(|| ApiError::not_found("revision", wanted.unwrap_or(&name)))?;
    let open = async |secret| {
        let value = storage.open_secret(secret).await;
        value.map_err(|failure| {
            ApiError::Unavailable(format!(
                "can't open the files of {name}: {}",
                failure.reason
            ))
        })
    };
    let mut opened = OpenedProject::default();
    // The parser's message could quote a password.
    opened.files = serde_json::from_slice(&open(secret).await?).map_err(|_| {
        ApiError::Bad(format!(
            "secret {} has no files of a project",
            secret.spec.name
        ))
    })?;
    opened.revision = revision.to_string();
    for (one, secret) in &all {
        opened.history.push((
            one.to_string(),
            secret.created_at.as_secs(),
            secret
                .spec
                .labels
                .get(ORIGIN_LABEL)
                .cloned()
                .unwrap_or_default(),
        ));
    }
    for (edit, secret) in Edit::current(&view) {
        if edit.source.project == name && *revision == all[0].0 {
            opened.has_edits = true;
            opened.files.bundles.insert(
                edit.source.path,
                String::from_utf8_lossy(&open(secret).await?).into_owned(),
            );
        }
    }
    body::json(&opened)
}

/// `POST /shoal/v1/edits`
pub(crate) async fn watch(
    State(handle): State<AgentHandle>,
    RawText(text): RawText,
) -> Result<(), ApiError> {
    let sources = serde_json::from_str(&text)
        .map_err(|error| ApiError::Bad(format!("the mounts can't be read: {error}")))?;
    handle
        .volumes
        .storage()
        .ok_or(ApiError::PageNotFound)?
        .watch_mounts(sources)
        .await;
    Ok(())
}
