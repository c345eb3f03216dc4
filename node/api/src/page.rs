//! `/shoal/v1/page`: what the pages of all managers share, so that a browser stays signed in when a floating address moves.
//!
//! Each link and each session is a secret whose labels have its hash and its end. Without a floating address, and in a locked
//! cluster, each page keeps its own.

use std::{collections::BTreeMap, net::IpAddr};

use axum::{Router, extract::State, response::Response, routing::post};
use shoal_api_types::apps::{PAGE_LABEL, labelled_secrets};
use shoal_host::{entropy, wall_time};
use shoal_scheduler::{
    order::Order,
    spec::FileSpec,
    task::FileId,
    view::{ClusterView, FileView},
};
use shoal_storage::vault;

use crate::{
    backend::{
        handle::AgentHandle,
        orders::{Concern, carry_out},
    },
    http::{
        body::{self, RawText},
        error::ApiError,
        query::Parameters,
    },
};

/// In seconds since 1970.
const UNTIL_LABEL: &str = "shoal.valid-until";
const CERTIFICATE: &str = "certificate";

#[derive(Clone, Copy)]
enum Ticket {
    Link,
    Session,
}

/// The body of each request but the first is a string in JSON.
pub(crate) fn routes() -> Router<AgentHandle> {
    Router::new()
        .route("/links", post(new_link))
        .route("/certificate", post(certificate))
        .route("/sign-in", post(sign_in))
        .route("/session", post(check))
        .route("/sign-out", post(sign_out))
}

/// The floating address at which browsers may find this page, if it may share its sessions.
fn floating_address(view: &ClusterView) -> Option<IpAddr> {
    let may_share = !view.people.grants.is_locked() && !view.nodes.get(&view.this_node)?.is_demoted;
    view.spec
        .floating_addresses(view.zone_of(view.this_node))
        .pop_first()
        .filter(|_| may_share)
}

fn has_expired(secret: &FileView) -> bool {
    secret
        .spec
        .labels
        .get(UNTIL_LABEL)
        .is_some_and(|until| until.parse().unwrap_or(0) <= wall_time::now().as_secs())
}

pub(crate) fn expired(view: &ClusterView) -> impl Iterator<Item = FileId> {
    labelled_secrets(view, PAGE_LABEL)
        .filter(|(secret, _)| has_expired(secret))
        .map(|(secret, _)| secret.id)
}

fn find(handle: &AgentHandle, what: &str) -> Result<FileView, ApiError> {
    let view = handle.view.borrow().clone();
    let found = labelled_secrets(&view, PAGE_LABEL).find(|(secret, label)| {
        *label == what && !has_expired(secret) && !view.people.grants.is_locked()
    });
    found
        .map(|(secret, _)| secret.clone())
        .ok_or(ApiError::PageNotFound)
}

async fn store(
    handle: &AgentHandle,
    labels: [(&str, String); 2],
    value: String,
) -> Result<(), ApiError> {
    let (view, labels) = (
        handle.view.borrow().clone(),
        BTreeMap::from(labels.map(|(label, text)| (label.to_owned(), text))),
    );
    let order = vault::order_for_managers(
        &view,
        |id| format!("page-{id}"),
        labels,
        value.into_bytes().into(),
    )
    .await;
    carry_out(handle, order.map_err(ApiError::Unavailable)?, Concern(None))
        .await
        .map(drop)
}

async fn remove(handle: &AgentHandle, file: FileId) -> Result<(), ApiError> {
    carry_out(handle, Order::RemoveFile { file }, Concern(None))
        .await
        .map(drop)
}

fn text_of(RawText(json): RawText) -> String {
    serde_json::from_str(&json).unwrap_or_default()
}

impl Ticket {
    /// Its word, and for how many seconds it is valid.
    const fn terms(self) -> (&'static str, u64) {
        match self {
            Self::Link => ("link", 600),
            Self::Session => ("session", 30 * 86_400),
        }
    }

    fn label(self, code: &str) -> String {
        format!("{} {}", self.terms().0, blake3::hash(code.as_bytes()))
    }

    async fn issue(self, handle: &AgentHandle) -> Result<String, ApiError> {
        let code = hex::encode(
            entropy::bytes::<16>().map_err(|error| ApiError::Unavailable(error.to_string()))?,
        );
        let (word, seconds) = self.terms();
        let until = wall_time::now().as_secs() + seconds;
        store(
            handle,
            [
                (PAGE_LABEL, self.label(&code)),
                (UNTIL_LABEL, until.to_string()),
            ],
            word.to_owned(),
        )
        .await?;
        Ok(code)
    }
}

/// A link that signs a browser in to the page of `agent --http`.
async fn new_link(State(handle): State<AgentHandle>) -> Result<Response, ApiError> {
    let link = handle.new_link.as_ref().ok_or(ApiError::PageNotFound)?();
    let mut link = link
        .map_err(|why| ApiError::Unavailable(format!("the agent can't serve the page: {why}")))?;
    let floating = floating_address(&handle.view.borrow()).filter(|_| link["IsHttps"] == true);
    let machine = AgentHandle {
        parts: crate::backend::handle::Handle {
            person: None,
            ..handle.parts
        },
        ..handle
    };
    if let Some(address) = floating
        && let Ok(code) = Ticket::Link.issue(&machine).await
    {
        link["Code"] = code.into();
        link["FloatingAddress"] = address.to_string().into();
    }
    body::json(&link)
}

/// Takes a self-signed certificate with its key, and returns the one that all pages use.
async fn certificate(
    State(handle): State<AgentHandle>,
    own: RawText,
) -> Result<Response, ApiError> {
    floating_address(&handle.view.borrow()).ok_or(ApiError::PageNotFound)?;
    if find(&handle, CERTIFICATE).is_err() {
        store(
            &handle,
            [
                (PAGE_LABEL, CERTIFICATE.to_owned()),
                (FileSpec::MANAGERS_LABEL, "true".to_owned()),
            ],
            text_of(own),
        )
        .await?;
    }
    let shared = handle
        .volumes
        .storage()
        .ok_or(ApiError::PageNotFound)?
        .open_secret(&find(&handle, CERTIFICATE)?)
        .await;
    body::json(&String::from_utf8_lossy(
        &shared.map_err(|failure| ApiError::Unavailable(failure.reason))?,
    ))
}

/// Uses the code of a link up, and returns the token of a session.
async fn sign_in(State(handle): State<AgentHandle>, code: RawText) -> Result<Response, ApiError> {
    remove(
        &handle,
        find(&handle, &Ticket::Link.label(&text_of(code)))?.id,
    )
    .await?;
    body::json(&Ticket::Session.issue(&handle).await?)
}

async fn check(State(handle): State<AgentHandle>, token: RawText) -> Result<(), ApiError> {
    find(&handle, &Ticket::Session.label(&text_of(token))).map(drop)
}

/// With `everywhere=true`, all sessions and links end.
async fn sign_out(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
    token: RawText,
) -> Result<(), ApiError> {
    let (view, own) = (
        handle.view.borrow().clone(),
        Ticket::Session.label(&text_of(token)),
    );
    let ending = labelled_secrets(&view, PAGE_LABEL).filter(|(_, label)| {
        *label == own || (parameters.flag("everywhere") && *label != CERTIFICATE)
    });
    for file in Vec::from_iter(ending.map(|(secret, _)| secret.id)) {
        remove(&handle, file).await?;
    }
    Ok(())
}
