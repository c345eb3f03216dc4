//! `/networks`: networks that services share. Requests about this machine's own networks go to its engine.

pub(crate) mod addresses;
pub(crate) mod ingress;
pub(crate) mod network_attachment;

use std::time::Duration;

use axum::{
    extract::{Request, State},
    http::{StatusCode, Uri},
    response::{IntoResponse, Response},
};
use serde::Deserialize;
use serde_json::{Value, json};
use shoal_scheduler::{
    order::{Order, OrderError},
    spec::NetworkSpec,
    task::NetworkId,
    view::NetworkView,
};

use self::addresses::Addresses;
use crate::{
    backend::{
        attachments::network_of,
        handle::{AgentHandle, NodeState},
        lookup,
        lookup::Purpose,
        orders::{Concern, carry_out, receipt_headers, until_seen},
    },
    containers::{engine_proxy, engine_proxy::Head},
    http::{
        body,
        body::JsonText,
        date::rfc3339,
        error::ApiError,
        filters::Filters,
        query::{ClientVersion, Id, Parameters},
        version::ApiVersion,
    },
};

/// The label of a shared network on an engine.
const LOCAL_LABEL: &str = "shoal.network";
const FILTERS: [&str; 7] = ["id", "name", "label", "driver", "scope", "type", "dangling"];
/// The only driver option that Shoal fulfils: it always encrypts the traffic between nodes.
const ENCRYPTED: &str = "encrypted";
const ONE_INGRESS: &str =
    "published ports need no network: the network ingress is only there because clients expect it";
const NOT_REMOVABLE: &str = "rpc error: code = FailedPrecondition desc = the network ingress can't be removed: \
     clients expect it";
const NO_RANGE: &str = "the IP range (each node uses its own share of the subnet)";

#[derive(Deserialize)]
struct Scope {
    #[serde(rename = "Scope")]
    scope: Option<String>,
}

/// `GET /networks`: the networks of the cluster, and the engine's own.
pub(super) async fn list(
    State(handle): State<AgentHandle>,
    ClientVersion(client_version): ClientVersion,
    uri: Uri,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let filters = Filters::read(&parameters, &FILTERS)?;
    let mut networks = of_cluster(&handle, &filters)?;
    let query = uri.query().map(|query| format!("?{query}"));
    let path = format!("/networks{}", query.unwrap_or_default());
    let local: Option<Vec<Value>> = engine_proxy::ask(&handle, client_version, &path).await;
    networks.extend(local.into_iter().flatten().filter(is_of_one_machine));
    body::json(&networks)
}

/// The networks of the cluster that match the filters.
fn of_cluster(handle: &AgentHandle, filters: &Filters) -> Result<Vec<Value>, ApiError> {
    let view = handle.view.borrow().clone();
    let addresses = Addresses::of(handle, &view);
    let dangling = filters.flag("dangling")?;
    let is_used = |network: NetworkId| {
        let mut services = view.services.values();
        services.any(|service| {
            let mut attached = service.spec.task_template.networks.iter();
            attached.any(|one| network_of(&view, &one.target) == Some(network))
        })
    };
    let own = view.networks.values().filter(|network| {
        matches(network.id, &network.spec, filters)
            && dangling.is_none_or(|wanted| wanted != is_used(network.id))
    });
    let own = own.map(|network| object(network, &addresses));
    let ingress = ingress::of_cluster(&view).filter(|(id, spec)| {
        is_in_cluster(handle) && matches(*id, spec, filters) && dangling != Some(true)
    });
    let ingress = ingress.map(|(id, spec)| described(id, &spec, view.created_at, &[]));
    Ok(own.chain(ingress).collect())
}

fn is_in_cluster(handle: &AgentHandle) -> bool {
    *handle.state.borrow() != NodeState::Inactive
}

/// Whether a network of the engine belongs to this machine alone.
///
/// False for the engine's part of a shared network. Also false for the networks of a Docker Swarm in which the engine
/// may be. A client that looks for a stack's network, such as `app_default`, could take the Swarm's network for it.
/// The client would then remove the Swarm's network, or fail to create the stack's.
fn is_of_one_machine(network: &Value) -> bool {
    network["Labels"].get(LOCAL_LABEL).is_none() && network["Scope"] != "swarm"
}

/// Whether a network matches the filters. As in Docker, any part of its name or id is enough.
fn matches(id: NetworkId, spec: &NetworkSpec, filters: &Filters) -> bool {
    let id = id.to_string();
    filters.any("name", |name| spec.name.contains(name.as_str()))
        && filters.any("id", |wanted| id.contains(wanted.as_str()))
        && filters.any("driver", |driver| *driver == spec.driver)
        && filters.any("scope", |scope| scope == "swarm")
        && filters.any("type", |kind| kind == "custom")
        && filters.labels("label", &spec.labels)
}

/// `GET /networks/{id}[?scope=]`
pub(super) async fn inspect(
    State(handle): State<AgentHandle>,
    Id(id): Id,
    ClientVersion(client_version): ClientVersion,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    let scope = parameters.text("scope");
    if matches!(scope, "" | "swarm") {
        let ingress = ingress::called(&view, &id).filter(|_| is_in_cluster(&handle));
        if let Some((id, spec)) = ingress {
            let mut object = described(id, &spec, view.created_at, &[]);
            object["Containers"] = json!({});
            return body::json(&object);
        }
        match lookup::network(&view, &id, Purpose::Read) {
            Ok(found) => {
                let mut object = object(found, &Addresses::of(&handle, &view));
                object["Containers"] = containers(&handle, client_version, found.id).await;
                return body::json(&object);
            }
            Err(error) if scope == "swarm" => {
                let of_engine = predefined(&id, view.created_at).ok_or(error)?;
                return body::json(&of_engine);
            }
            Err(ApiError::NotFound { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    engine_proxy::forward(&handle, request).await
}

/// The containers of this node on a network, whether or not they belong to tasks.
async fn containers(handle: &AgentHandle, client_version: ApiVersion, network: NetworkId) -> Value {
    let none = || json!({});
    let local = handle.engine.networks();
    let Some(local) = local.networks.get(&network) else {
        return none();
    };
    let path = format!("/networks/{}", local.name);
    let found: Option<Value> = engine_proxy::ask(handle, client_version, &path).await;
    let found = found.and_then(|mut found| found.get_mut("Containers").map(Value::take));
    found.filter(Value::is_object).unwrap_or_else(none)
}

/// `POST /networks/create`
pub(super) async fn create(
    State(handle): State<AgentHandle>,
    concern: Concern,
    head: Head,
    JsonText(text): JsonText,
) -> Result<Response, ApiError> {
    let bad = |error| ApiError::Bad(format!("the network's spec can't be read: {error}"));
    let spec = NetworkSpec::of_request(text.as_bytes()).map_err(bad)?;
    let scope: Scope = serde_json::from_str(&text).map_err(bad)?;
    let is_ours = spec.driver == "overlay" || scope.scope.as_deref() == Some("swarm");
    if !is_ours
        && handle
            .person
            .as_ref()
            .is_some_and(|person| !person.grant.is_admin())
    {
        return Err(ApiError::Forbidden(
            "only an admin may create a network of one machine: add --driver overlay".to_owned(),
        ));
    }
    if !is_ours && handle.engine.socket().is_some() {
        return engine_proxy::forward(&handle, head.with(text)).await;
    }
    if !is_in_cluster(&handle) {
        return Err(ApiError::InNoCluster(StatusCode::INTERNAL_SERVER_ERROR));
    }
    check(&spec)?;
    let warning = warning(&spec);
    let mut receipt = carry_out(&handle, Order::CreateNetwork { spec }, concern).await?;
    receipt.warnings.extend(warning);
    if let Ok(id) = receipt.id.parse::<NetworkId>() {
        until_seen(&handle, |view| view.networks.contains_key(&id)).await;
    }
    let answer = body::json(&json!({ "Id": receipt.id, "Warning": receipt.warnings.join("; ") }))?;
    Ok((StatusCode::CREATED, receipt_headers(&receipt), answer).into_response())
}

/// Refuses settings that Shoal does not have.
pub(super) fn check(spec: &NetworkSpec) -> Result<(), ApiError> {
    if spec.name == ingress::NAME {
        return Err(OrderError::NetworkTaken(spec.name.clone()).into());
    }
    for pool in spec.ipam.config.iter().filter(|_| spec.is_lan()) {
        let subnet = pool.subnet.parse::<ipnet::IpNet>().ok();
        let is_inside = |text: &str| {
            let part = text
                .parse()
                .or_else(|_| text.parse::<std::net::IpAddr>().map(ipnet::IpNet::from));
            subnet
                .zip(part.ok())
                .is_some_and(|(subnet, part)| subnet.contains(&part))
        };
        for (what, text) in [("range", &pool.ip_range), ("gateway", &pool.gateway)] {
            if !text.is_empty() && !is_inside(text) {
                return Err(ApiError::Bad(format!(
                    "no matching subnet for {what} {text}"
                )));
            }
        }
    }
    if spec.ingress {
        return Err(OrderError::Unsupported(ONE_INGRESS.to_owned()).into());
    }
    Ok(())
}

/// A warning about driver options that have no effect. They are not refused, because many Compose files have some.
pub(super) fn warning(spec: &NetworkSpec) -> Option<String> {
    let options = spec.options.keys().map(String::as_str);
    let has_range = spec
        .ipam
        .config
        .iter()
        .any(|subnet| !subnet.ip_range.is_empty());
    let without_effect: Vec<&str> = options
        .filter(|option| *option != ENCRYPTED)
        .chain(has_range.then_some(NO_RANGE))
        .collect();
    let names = without_effect.join(", ");
    (!names.is_empty() && !spec.is_lan())
        .then(|| format!("these options of the network have no effect: {names}"))
}

/// `DELETE /networks/{id}`
pub(super) async fn remove(
    State(handle): State<AgentHandle>,
    Id(id): Id,
    concern: Concern,
    request: Request,
) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    if is_in_cluster(&handle) && ingress::called(&view, &id).is_some() {
        return Err(ApiError::Bad(NOT_REMOVABLE.to_owned()));
    }
    let (network, name) = match lookup::network(&view, &id, Purpose::Write) {
        Ok(network) => (network.id, &network.spec.name),
        Err(ApiError::NotFound { .. }) => {
            // The operation of an app may have just removed it.
            if let Ok(network) = id.parse() {
                handle.engine.free_network(network).await;
            }
            return engine_proxy::forward(&handle, request).await;
        }
        Err(error) => return Err(error),
    };
    // Containers on other nodes are not known here. They keep their engine's part of the network until they end.
    let others = handle.engine.other_containers(network).await;
    if let Some(other) = others.iter().flatten().next() {
        return Err(ApiError::Bad(format!(
            "rpc error: code = FailedPrecondition desc = network {name} is in use by container {other}: remove this \
             container first"
        )));
    }
    let receipt = carry_out(&handle, Order::RemoveNetwork { network }, concern).await?;
    until_seen(&handle, |view| !view.networks.contains_key(&network)).await;
    handle.engine.free_network(network).await;
    Ok((StatusCode::NO_CONTENT, receipt_headers(&receipt)).into_response())
}

fn object(network: &NetworkView, addresses: &Addresses<'_>) -> Value {
    let subnets = addresses.subnets(network);
    described(network.id, &network.spec, network.created_at, &subnets)
}

/// A network that every engine has, for `docker service create --network host`. The client then writes its id to the
/// spec, so the id is the name.
fn predefined(name: &str, created_at: Duration) -> Option<Value> {
    let driver = match name {
        "host" | "bridge" => name,
        "none" => "null",
        _ => return None,
    };
    let spec = NetworkSpec {
        name: name.to_owned(),
        driver: driver.to_owned(),
        ..NetworkSpec::default()
    };
    Some(described(name, &spec, created_at, &[]))
}

/// Docker's `Network`.
fn described(
    id: impl ToString,
    spec: &NetworkSpec,
    created_at: Duration,
    subnets: &[Value],
) -> Value {
    let driver = match spec.ipam.driver.as_str() {
        "" => "default",
        driver => driver,
    };
    json!({
        "Name": spec.name,
        "Id": id.to_string(),
        "Created": rfc3339(created_at),
        "Scope": "swarm",
        "Driver": spec.driver,
        "EnableIPv4": true,
        "EnableIPv6": spec.enable_ipv6,
        "IPAM": { "Driver": driver, "Options": null, "Config": subnets },
        "Internal": spec.internal,
        "Attachable": spec.attachable,
        "Ingress": spec.ingress,
        "ConfigFrom": { "Network": spec.options.get(NetworkSpec::CONFIG_FROM).map_or("", String::as_str) },
        "ConfigOnly": false,
        "Containers": null,
        "Options": spec.options,
        "Labels": spec.labels,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks_of_a_docker_swarm_are_left_out() {
        let network = |scope: &str, label: &str| json!({ "Name": "app_default", "Scope": scope, "Labels": { label: "app" } });
        let stack = "com.docker.stack.namespace";
        assert!(is_of_one_machine(&network("local", stack)));
        assert!(!is_of_one_machine(&network("swarm", stack)));
        assert!(!is_of_one_machine(&network("local", LOCAL_LABEL)));
        assert!(is_of_one_machine(
            &json!({ "Name": "bridge", "Scope": "local", "Labels": null })
        ));
    }
}
