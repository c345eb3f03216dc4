//! `/secrets` and `/configs`.
//!
//! This node encrypts the value of a secret before it stores the secret or sends it to other nodes. The API never
//! returns that value.

use std::collections::BTreeMap;

use axum::{
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use serde_json::{json, value::RawValue};
use shoal_api_types::field_case::as_docker_writes;
use shoal_api_types::objects::{Created, File, FileContents, Version};
use shoal_host::entropy;
use shoal_scheduler::{
    order::{NewFile, Order, OrderError},
    placement::keepers,
    sites::SiteSecret,
    spec::{FileKind, FileSpec},
    task::FileId,
    view::{ClusterView, FileView},
};
use shoal_storage::vault;
use zeroize::Zeroizing;

use crate::{
    backend::{
        handle::AgentHandle,
        lookup,
        lookup::Purpose,
        orders::{Concern, carry_out, receipt_headers, until_seen},
    },
    http::{
        body,
        body::RawText,
        date::rfc3339,
        error::ApiError,
        filters::Filters,
        query::{Id, Parameters},
    },
};

const FILTERS: [&str; 4] = ["id", "name", "names", "label"];
/// With this parameter, a request to create or update a file only checks the value. `shoal stack deploy` does this for
/// all files before it changes anything.
const DRY_RUN: &str = "dry-run";

/// The body of a request: the spec and the value.
struct Sent {
    spec: FileSpec,
    data: Zeroizing<String>,
}

impl Sent {
    fn read(kind: FileKind, text: &str) -> Result<Self, ApiError> {
        // Leave out the parser's own message: it could quote the secret.
        let bad = |error: serde_json::Error| {
            let (line, column) = (error.line(), error.column());
            ApiError::Bad(format!(
                "the {kind} can't be read: invalid JSON or a field of the wrong type at line {line}, column {column}"
            ))
        };
        let mut fields: BTreeMap<String, &RawValue> = serde_json::from_str(text).map_err(bad)?;
        // As in Go, the case of a field does not matter.
        let name = fields.keys().find(|name| name.eq_ignore_ascii_case("Data"));
        let data = name.cloned().and_then(|name| fields.remove(&name));
        let data: Option<String> = match data {
            Some(data) => serde_json::from_str(data.get()).map_err(bad)?,
            None => None,
        };
        let spec = serde_json::to_string(&fields)?;
        let spec = as_docker_writes(&spec).unwrap_or(spec);
        Ok(Self {
            data: Zeroizing::new(data.unwrap_or_default()),
            spec: serde_json::from_str(&spec).map_err(bad)?,
        })
    }

    /// The decoded value. None: the request has none.
    fn value(&self, kind: FileKind) -> Result<Option<Zeroizing<Vec<u8>>>, ApiError> {
        if self.data.is_empty() {
            return Ok(None);
        }
        let value = BASE64.decode(self.data.as_bytes());
        let value = value.map_err(|_| ApiError::Bad(format!("the {kind}'s Data is not base64")))?;
        Ok(Some(Zeroizing::new(value)))
    }
}

fn all(view: &ClusterView, kind: FileKind) -> &BTreeMap<FileId, FileView> {
    match kind {
        FileKind::Secret => &view.secrets,
        FileKind::Config => &view.configs,
    }
}

fn object(kind: FileKind, file: &FileView) -> File {
    let contents = file.contents.as_ref().filter(|_| kind == FileKind::Config);
    let spec = FileContents {
        name: file.spec.name.clone(),
        labels: file.spec.labels.clone(),
        templating: file.spec.templating.clone(),
        data: contents
            .map(|contents| BASE64.encode(contents.bytes()))
            .unwrap_or_default(),
        ..Default::default()
    };
    File {
        id: file.id.to_string(),
        version: Version {
            index: file.version,
        },
        created_at: rfc3339(file.created_at),
        updated_at: rfc3339(file.updated_at),
        spec: json!(spec).into(),
        readers: None,
    }
}

fn list(
    kind: FileKind,
    handle: &AgentHandle,
    parameters: &Parameters,
) -> Result<Response, ApiError> {
    let filters = Filters::read(parameters, &FILTERS)?;
    let view = handle.view.borrow().clone();
    let matches = |file: &&FileView| {
        let (id, name) = (file.id.to_string(), &file.spec.name);
        filters.any("id", |wanted| id.starts_with(wanted.as_str()))
            && filters.any("name", |wanted| name.starts_with(wanted.as_str()))
            && filters.any("names", |wanted| name == wanted)
            && filters.labels("label", &file.spec.labels)
    };
    let files = all(&view, kind).values().filter(matches);
    let files: Vec<File> = files.map(|file| object(kind, file)).collect();
    body::json(&files)
}

fn inspect(kind: FileKind, handle: &AgentHandle, id: &str) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    let file = lookup::file(&view, kind, id, Purpose::Read)?;
    let mut object = object(kind, file);
    if kind == FileKind::Secret {
        let readers = file.readers.iter().map(ToString::to_string);
        object.readers = Some(readers.collect());
    }
    body::json(&object)
}

/// Refuses a secret with labels by which nodes recognise the certificates and keys that they make for websites. Nodes
/// don't create these secrets through the API. `before` is the spec that a request replaces: its labels may stay.
pub(super) fn check_labels(
    kind: FileKind,
    spec: &FileSpec,
    before: Option<&FileSpec>,
) -> Result<(), ApiError> {
    let before = before.and_then(|before| SiteSecret::of(&before.labels));
    match SiteSecret::of(&spec.labels) {
        Some(new) if kind == FileKind::Secret && before.as_ref() != Some(&new) => {
            let labels = Vec::from_iter(new.labels().into_keys()).join(", ");
            Err(ApiError::Bad(format!(
                "secret {} can't have these labels: {labels}. They mark the certificates and keys that machines make \
                 for websites. To use your own certificate, name its secret in `x-shoal.certificate` of the service",
                spec.name
            )))
        }
        _ => Ok(()),
    }
}

async fn create(
    kind: FileKind,
    handle: &AgentHandle,
    parameters: &Parameters,
    concern: Concern,
    text: String,
) -> Result<Response, ApiError> {
    let text = Zeroizing::new(text);
    let sent = Sent::read(kind, &text)?;
    sent.spec.validate().map_err(OrderError::from)?;
    check_labels(kind, &sent.spec, None)?;
    let value = sent.value(kind)?.unwrap_or_default();
    let limit = kind.bytes_max();
    if value.is_empty() || value.len() > limit {
        return Err(ApiError::Bad(format!(
            "rpc error: code = InvalidArgument desc = {kind} data must be larger than 0 and less than {} bytes",
            limit + 1
        )));
    }
    if parameters.flag(DRY_RUN) {
        return Ok(StatusCode::OK.into_response());
    }
    let new = match kind {
        FileKind::Config => NewFile {
            kind,
            id: new_id()?,
            spec: sent.spec,
            contents: value.to_vec().into(),
            digest: String::new(),
            sealed: Vec::new(),
        },
        FileKind::Secret => encrypted(handle, sent.spec, value).await?,
    };
    let id = new.id;
    let receipt = carry_out(handle, Order::CreateFile(Box::new(new)), concern).await?;
    until_seen(handle, |view| all(view, kind).contains_key(&id)).await;
    let answer = body::json(&Created {
        id: receipt.id.clone(),
    })?;
    Ok((StatusCode::CREATED, receipt_headers(&receipt), answer).into_response())
}

/// Encrypts a secret for this node, and for the nodes that keep its key while no service uses the secret.
async fn encrypted(
    handle: &AgentHandle,
    spec: FileSpec,
    value: Zeroizing<Vec<u8>>,
) -> Result<NewFile, ApiError> {
    let id = new_id()?;
    let view = handle.view.borrow().clone();
    let managers = view.nodes.values().filter(|node| !node.is_demoted);
    // In a locked cluster, no other machine gets the key before it may run a task with the secret.
    let managers = managers.filter(|_| !view.people.grants.is_locked());
    // Constraints may exclude any other machine. The peer knows which, and seals the key to the rest at once.
    let managers = managers.filter(|_| !spec.labels.contains_key(FileSpec::CONSTRAINTS_LABEL));
    // The managers of other shops must not get a zone's value.
    let placeholder = spec.name.rsplit_once('.').map(|(name, _)| name);
    let is_of_zone = view
        .secrets
        .values()
        .any(|one| Some(one.spec.name.as_str()) == placeholder && one.spec.is_per_zone());
    let managers = managers.filter(|node| !(is_of_zone && view.is_distant(node.id)));
    let mut readers = keepers(id, managers.map(|node| node.id));
    if !readers.contains(&view.this_node) {
        readers.push(view.this_node);
    }
    let readers = readers.iter().filter_map(|id| view.nodes.get(id));
    let readers: Vec<_> = readers.map(|node| (node.id, node.key)).collect();
    let sealed = tokio::task::spawn_blocking(move || vault::encrypt(id, &value, &readers));
    let sealed = sealed.await.map_err(|_| ApiError::Stopping)?;
    let sealed = sealed.map_err(|error| ApiError::Unavailable(error.to_string()))?;
    Ok(NewFile {
        kind: FileKind::Secret,
        id,
        spec,
        contents: sealed.contents.into(),
        digest: sealed.digest,
        sealed: sealed.keys,
    })
}

pub(super) fn new_id() -> Result<FileId, ApiError> {
    let bytes = entropy::bytes().map_err(|error| ApiError::Unavailable(error.to_string()))?;
    Ok(FileId(u128::from_le_bytes(bytes)))
}

async fn update(
    kind: FileKind,
    handle: &AgentHandle,
    id: &str,
    parameters: &Parameters,
    concern: Concern,
    text: String,
) -> Result<Response, ApiError> {
    let text = Zeroizing::new(text);
    let version = parameters.version(kind.as_str())?;
    let sent = Sent::read(kind, &text)?;
    let view = handle.view.borrow().clone();
    let file = lookup::file(&view, kind, id, Purpose::Write)?.clone();
    check_labels(kind, &sent.spec, Some(&file.spec))?;
    if let Some(value) = sent.value(kind)? {
        let known = file.clone();
        let is_same = tokio::task::spawn_blocking(move || is_value_of(kind, &known, &value));
        if !is_same.await.map_err(|_| ApiError::Stopping)? {
            return Err(OrderError::OnlyLabelsChange.into());
        }
    }
    if parameters.flag(DRY_RUN) {
        return Ok(StatusCode::OK.into_response());
    }
    let order = Order::UpdateFile {
        file: file.id,
        version,
        spec: sent.spec,
    };
    let receipt = carry_out(handle, order, concern).await?;
    until_seen(handle, |view| {
        let now = all(view, kind).get(&file.id);
        now.is_none_or(|now| now.version != file.version)
    })
    .await;
    Ok((StatusCode::OK, receipt_headers(&receipt)).into_response())
}

fn is_value_of(kind: FileKind, file: &FileView, value: &[u8]) -> bool {
    match kind {
        FileKind::Secret => vault::digest_matches(&file.digest, value),
        FileKind::Config => {
            let contents = file.contents.as_ref();
            contents.is_some_and(|contents| contents.bytes() == value)
        }
    }
}

async fn remove(
    kind: FileKind,
    handle: &AgentHandle,
    id: &str,
    concern: Concern,
) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    let file = lookup::file(&view, kind, id, Purpose::Write)?.id;
    let receipt = carry_out(handle, Order::RemoveFile { file }, concern).await?;
    until_seen(handle, |view| !all(view, kind).contains_key(&file)).await;
    Ok((StatusCode::NO_CONTENT, receipt_headers(&receipt)).into_response())
}

/// Defines the handlers of one kind of file.
macro_rules! handlers {
    ($module:ident, $kind:expr, $path:literal) => {
        pub(super) mod $module {
            use super::*;

            #[doc = concat!("`GET ", $path, "`")]
            pub(crate) async fn list(
                State(handle): State<AgentHandle>,
                parameters: Parameters,
            ) -> Result<Response, ApiError> {
                super::list($kind, &handle, &parameters)
            }

            #[doc = concat!("`GET ", $path, "/{id}`")]
            pub(crate) async fn inspect(
                State(handle): State<AgentHandle>,
                Id(id): Id,
            ) -> Result<Response, ApiError> {
                super::inspect($kind, &handle, &id)
            }

            #[doc = concat!("`POST ", $path, "/create`")]
            pub(crate) async fn create(
                State(handle): State<AgentHandle>,
                parameters: Parameters,
                concern: Concern,
                RawText(text): RawText,
            ) -> Result<Response, ApiError> {
                super::create($kind, &handle, &parameters, concern, text).await
            }

            #[doc = concat!("`POST ", $path, "/{id}/update?version=`")]
            pub(crate) async fn update(
                State(handle): State<AgentHandle>,
                Id(id): Id,
                parameters: Parameters,
                concern: Concern,
                RawText(text): RawText,
            ) -> Result<Response, ApiError> {
                super::update($kind, &handle, &id, &parameters, concern, text).await
            }

            #[doc = concat!("`DELETE ", $path, "/{id}`")]
            pub(crate) async fn remove(
                State(handle): State<AgentHandle>,
                Id(id): Id,
                concern: Concern,
            ) -> Result<Response, ApiError> {
                super::remove($kind, &handle, &id, concern).await
            }
        }
    };
}

handlers!(secrets, FileKind::Secret, "/secrets");
handlers!(configs, FileKind::Config, "/configs");

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_case_of_fields_does_not_matter() {
        let text = r#"{"name": "site", "data": "eA==", "labels": {"owner": "ops"}}"#;
        let sent = Sent::read(FileKind::Config, text).unwrap();
        assert_eq!(sent.spec.name, "site");
        assert_eq!(sent.spec.labels["owner"], "ops");
        let value = sent.value(FileKind::Config).unwrap().unwrap();
        assert_eq!(value.as_slice(), b"x");
    }
}
