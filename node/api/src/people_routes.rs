//! `/shoal/v1/people`, `quotas`, `lock` and `orders`.

use std::time::Duration;

use axum::{
    Router,
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
    routing::{delete, get, post},
};
use shoal_api_types::objects::{Me, NamespaceQuota, User};
use shoal_scheduler::{
    access::{Grant, Kind, Verb},
    order::{Order, OrderError},
    spec::namespace,
};

use crate::{
    backend::{
        handle::AgentHandle,
        orders::{Concern, carry_out, receipt_headers},
        requests::AgentRequest,
    },
    containers::passes,
    http::{
        body,
        body::RawText,
        date::rfc3339,
        error::ApiError,
        query::{Id, Parameters},
    },
};

pub(super) fn all() -> Router<AgentHandle> {
    let lock =
        |is_locked| move |State(handle), concern| order(handle, Order::SetLock(is_locked), concern);
    Router::new()
        .route("/challenge", get(passes::challenge))
        .route("/me", get(me))
        .route("/people", get(people).post(add_person))
        .route(
            "/people/{id}",
            delete(|State(handle), Id(name), concern| {
                order(handle, Order::RemovePerson(name), concern)
            }),
        )
        .route("/quotas", get(quotas))
        .route(
            "/quotas/{id}",
            post(set_quota).delete(|State(handle), Id(name), concern| {
                order(handle, Order::SetQuota(name, None), concern)
            }),
        )
        .route("/lock", post(lock(true)).delete(lock(false)))
        .route("/orders", get(orders))
}

async fn order(handle: AgentHandle, order: Order, concern: Concern) -> Result<Response, ApiError> {
    let receipt = carry_out(&handle, order, concern).await?;
    Ok((StatusCode::NO_CONTENT, receipt_headers(&receipt)).into_response())
}

fn read<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, ApiError> {
    serde_json::from_str(text)
        .map_err(|error| ApiError::Bad(format!("the request's body can't be read: {error}")))
}

/// The grant that limits what the client sees. `None`: it sees everything.
fn limiting(handle: &AgentHandle) -> Option<&Grant> {
    handle
        .person
        .as_ref()
        .map(|person| &*person.grant)
        .filter(|grant| !grant.is_admin())
}

async fn me(State(handle): State<AgentHandle>) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    let grant = handle.person.as_ref().map(|person| &*person.grant);
    let agent = &handle.agent;
    let keys = Vec::from_iter(
        view.nodes
            .values()
            .map(|node| hex::encode(node.key.as_bytes())),
    );
    let address = view
        .nodes
        .get(&view.this_node)
        .and_then(|node| Some(node.addresses.first()?.ip()));
    body::json(&Me {
        node_keys: keys,
        address,
        grant: grant.cloned(),
        cluster: view.cluster.to_string(),
        node: agent.hostname.clone(),
        is_locked: view.people.grants.is_locked(),
        tls_port: agent.tls_port,
    })
}

async fn people(State(handle): State<AgentHandle>) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    let own = limiting(&handle).and_then(Grant::namespace);
    let mut all = Vec::from_iter(
        view.people
            .grants
            .live()
            .filter(|(_, grant, _)| own.is_none_or(|own| grant.namespace == own)),
    );
    all.sort_by_key(|(_, grant, at)| (&grant.name, &grant.namespace, *at));
    let objects = all.into_iter().map(|(_, grant, at)| User {
        grant: Grant::clone(grant),
        created_at: rfc3339(Duration::from_millis(at)),
    });
    body::json(&Vec::from_iter(objects))
}

/// With `replace=true`, the grant may replace one that differs only in its extras.
async fn add_person(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
    concern: Concern,
    RawText(text): RawText,
) -> Result<Response, ApiError> {
    let (grant, view): (Box<Grant>, _) = (read(&text)?, handle.view.borrow().clone());
    if !parameters.flag("replace")
        && view
            .people
            .grants
            .live()
            .any(|(_, old, _)| grant.only_changes_extras_of(old))
    {
        let name = &grant.name;
        return Err(OrderError::People(format!("{name} has the role {} there already. To change ports, sites or permits: shoal user update {name}", grant.role)).into());
    }
    order(handle, Order::AddPerson(grant), concern).await
}

async fn quotas(State(handle): State<AgentHandle>) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    let objects = view
        .people
        .quotas
        .iter()
        .map(|(name, (quota, used))| NamespaceQuota {
            namespace: name.clone(),
            quota: *quota,
            used: *used,
        });
    body::json(&Vec::from_iter(objects))
}

async fn set_quota(
    State(handle): State<AgentHandle>,
    Id(name): Id,
    concern: Concern,
    RawText(text): RawText,
) -> Result<Response, ApiError> {
    order(handle, Order::SetQuota(name, Some(read(&text)?)), concern).await
}

/// Who has ordered what, the oldest order first.
async fn orders(State(handle): State<AgentHandle>) -> Result<Response, ApiError> {
    let mut orders = handle.request_for_all(AgentRequest::Orders).await?;
    if let Some(grant) = limiting(&handle) {
        orders.retain_mut(|order| {
            let shown = shown_name(grant, &order.kind, &order.name).map(str::to_owned);
            shown.map(|name| order.name = name).is_some()
        });
    }
    body::json(&orders)
}

/// The name of an object for a person who is no admin. `kind` is in the singular. `None`: the person may not see the object.
pub(super) fn shown_name<'a>(grant: &Grant, kind: &str, name: &'a str) -> Option<&'a str> {
    let kind = match kind {
        "service" => Kind::Services,
        "network" => Kind::Networks,
        "secret" => Kind::Secrets,
        "config" => Kind::Configs,
        "volume" => Kind::Volumes,
        _ => return grant.namespace().is_none().then_some(name),
    };
    grant.check_rule(Verb::Read, kind).ok()?;
    grant
        .namespace()
        .map_or(Some(name), |own| namespace::short_name(own, name))
}
