//! `docker run --network`, `docker network connect` and `docker network disconnect`, for containers that are not tasks
//! and networks that services share.
//!
//! An engine has a shared network only while one of its containers needs it, and under a local name. So this module
//! creates a missing network on the engine before it attaches a container. It forwards the requests to the engine with
//! the network's local name.

use std::{net::Ipv4Addr, time::Duration};

use axum::{
    extract::State,
    http::{HeaderMap, Uri},
    response::Response,
};
use serde_json::{Map, Value, json};
use shoal_api_types::field_case::correct_only;
use shoal_host::resolvers;
use shoal_membership::NodeId;
use shoal_net::directory::LocalNetwork;
use shoal_scheduler::view::NetworkView;
use tokio::time::timeout;

use super::{
    anywhere, clones,
    container_search::{self, HERE},
    engine_proxy,
    engine_proxy::Head,
    neighbours,
};
use crate::{
    backend::{handle::AgentHandle, lookup, lookup::Purpose},
    http::{body::RawText, error::ApiError, query::Id},
};

/// Timeout for this node to serve the names of services on a new network. After it, the container is attached anyway.
const OPEN_TIME_MAX: Duration = Duration::from_secs(3);

/// `POST /containers/create`
pub(crate) async fn create(
    State(handle): State<AgentHandle>,
    headers: HeaderMap,
    head: Head,
    RawText(text): RawText,
) -> Result<Response, ApiError> {
    // Invalid JSON: the engine refuses it with its own message.
    let mut wanted: Value = serde_json::from_str(&text).unwrap_or_default();
    let me = handle.view.borrow().this_node;
    let node = if headers.contains_key(HERE) {
        clones::fetch_image(&handle, &mut wanted).await?;
        Some(me)
    } else if let Some(node) = clones::place(&handle, &mut wanted).await {
        Some(node)
    } else {
        neighbours::resolve(&handle, &mut wanted).await?
    };
    if let Some(node) = node.filter(|node| *node != me) {
        return anywhere::forward(&handle, node, head.with(wanted.to_string())).await;
    }
    let text = if use_local_networks(&handle, &mut wanted).await? || node.is_some() {
        wanted.to_string()
    } else {
        text
    };
    engine_proxy::forward(&handle, head.with(text)).await
}

/// `POST /networks/{id}/connect`
pub(crate) async fn connect(
    State(handle): State<AgentHandle>,
    Id(id): Id,
    headers: HeaderMap,
    head: Head,
    RawText(text): RawText,
) -> Result<Response, ApiError> {
    if let Some(node) = other_node(&handle, &headers, &text).await? {
        return anywhere::forward(&handle, node, head.with(text)).await;
    }
    let Some(network) = shared(&handle, &id)? else {
        return engine_proxy::forward(&handle, head.with(text)).await;
    };
    let local = local(&handle, &network).await?;
    let text = match serde_json::from_str(&text) {
        Ok(mut wanted) => {
            if !clones::has_fixed_address(&handle, &wanted).await {
                check_connection(&network.spec.name, &local, &mut wanted)?;
            }
            wanted.to_string()
        }
        // Invalid JSON: the engine refuses it with its own message.
        Err(_) => text,
    };
    let mut request = head.with(text);
    *request.uri_mut() = path_to(&local, "connect")?;
    engine_proxy::forward(&handle, request).await
}

/// `POST /networks/{id}/disconnect`
pub(crate) async fn disconnect(
    State(handle): State<AgentHandle>,
    Id(id): Id,
    headers: HeaderMap,
    head: Head,
    RawText(text): RawText,
) -> Result<Response, ApiError> {
    if let Some(node) = other_node(&handle, &headers, &text).await? {
        return anywhere::forward(&handle, node, head.with(text)).await;
    }
    let mut request = head.with(text);
    if let Some(network) = shared(&handle, &id)?
        && let Some(local) = &handle.engine.network(network.id)
    {
        *request.uri_mut() = path_to(local, "disconnect")?;
    }
    engine_proxy::forward(&handle, request).await
}

/// The node of the container that a request connects or disconnects, unless it is this node.
async fn other_node(
    handle: &AgentHandle,
    headers: &HeaderMap,
    text: &str,
) -> Result<Option<NodeId>, ApiError> {
    let wanted: Value = serde_json::from_str(text).unwrap_or_default();
    let Some(container) = wanted["Container"]
        .as_str()
        .filter(|_| !headers.contains_key(HERE))
    else {
        return Ok(None);
    };
    let found = container_search::find(handle, container).await?;
    Ok(found
        .map(|(node, _)| node)
        .filter(|node| *node != handle.view.borrow().this_node))
}

fn path_to(network: &LocalNetwork, action: &str) -> Result<Uri, ApiError> {
    // Names of networks have no characters that need escaping in a path.
    let path = format!("/networks/{}/{action}", network.name).parse();
    path.map_err(|_| ApiError::PageNotFound)
}

/// Finds a shared network by its name or id. None if the cluster has no such network. The engine may still have a
/// network with this name.
fn shared(handle: &AgentHandle, name: &str) -> Result<Option<NetworkView>, ApiError> {
    let view = handle.view.borrow().clone();
    match lookup::network(&view, name, Purpose::Write) {
        Ok(found) => Ok(Some(found.clone())),
        Err(ApiError::NotFound { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns a shared network as this node's engine has it. Creates it there if it is missing. Refuses a network that is
/// not attachable.
async fn local(handle: &AgentHandle, network: &NetworkView) -> Result<LocalNetwork, ApiError> {
    let name = &network.spec.name;
    if !network.spec.attachable {
        return Err(ApiError::Forbidden(format!(
            "Could not attach to network {name}: rpc error: code = PermissionDenied desc = network {name} not manually attachable"
        )));
    }
    let made = handle.engine.network_for_container(network).await;
    let made = made.map_err(ApiError::Engine)?;
    let mut opened = handle.opened.clone();
    let is_open = opened.wait_for(|opened| network.spec.is_lan() || opened.contains(&network.id));
    // After a timeout, the request continues. The log says why this node does not serve the network.
    let _ = timeout(OPEN_TIME_MAX, is_open).await;
    Ok(made)
}

/// Prepares the body of a container's creation: replaces the names of shared networks by the engine's local ones, and
/// sets the DNS servers. Returns false, and changes nothing, if the container is on no shared network.
async fn use_local_networks(handle: &AgentHandle, wanted: &mut Value) -> Result<bool, ApiError> {
    correct_only(Some(&mut *wanted), &["HostConfig", "NetworkingConfig"]);
    let host = wanted.get_mut("HostConfig");
    correct_only(host, &["Dns", "NetworkMode"]);
    let networking = wanted.get_mut("NetworkingConfig");
    correct_only(networking, &["EndpointsConfig"]);
    let is_clone = clones::origin(handle, wanted).is_some();
    let mut dns_servers = Vec::new();
    if let Some(mode) = wanted.pointer_mut("/HostConfig/NetworkMode")
        && let Some(network) = mode
            .as_str()
            .and_then(|name| shared(handle, name).transpose())
    {
        let local = local(handle, &network?).await?;
        dns_servers
            .push((!local.bridge.is_empty()).then_some((local.is_internal, local.range.gateway)));
        *mode = local.name.into();
    }
    let endpoints = wanted.pointer_mut("/NetworkingConfig/EndpointsConfig");
    if let Some(Value::Object(endpoints)) = endpoints {
        let mut renamed = Map::new();
        for (name, mut endpoint) in std::mem::take(endpoints) {
            let Some(network) = shared(handle, &name)? else {
                renamed.insert(name, endpoint);
                continue;
            };
            let local = local(handle, &network).await?;
            // A task may have a fixed address anywhere in the subnet.
            if !is_clone {
                check_address(&network.spec.name, &local, &mut endpoint)?;
            }
            dns_servers.push(
                (!local.bridge.is_empty()).then_some((local.is_internal, local.range.gateway)),
            );
            if let Some(endpoint) = endpoint.as_object_mut() {
                endpoint.remove("NetworkID");
            }
            renamed.insert(local.name, endpoint);
        }
        *endpoints = renamed;
    }
    if dns_servers.is_empty() {
        return Ok(false);
    }
    // DNS servers of internal networks refuse external names, so they come last.
    dns_servers.sort();
    dns_servers.dedup();
    let dns_servers: Vec<Ipv4Addr> = dns_servers
        .into_iter()
        .flatten()
        .map(|(_, server)| server)
        .collect();
    if !dns_servers.is_empty() {
        set_dns_servers(wanted, &dns_servers);
    }
    Ok(true)
}

/// Checks the body of a request that connects a container to a network.
fn check_connection(
    name: &str,
    network: &LocalNetwork,
    wanted: &mut Value,
) -> Result<(), ApiError> {
    correct_only(Some(&mut *wanted), &["EndpointConfig"]);
    let endpoint = wanted.get_mut("EndpointConfig");
    endpoint.map_or(Ok(()), |endpoint| check_address(name, network, endpoint))
}

/// Refuses an IPv4 address that another machine may give to its containers. No machine would find the container there.
/// If the user has chosen only an IPv4 address, adds the IPv6 address at which other machines expect the container.
fn check_address(name: &str, network: &LocalNetwork, endpoint: &mut Value) -> Result<(), ApiError> {
    correct_only(Some(&mut *endpoint), &["IPAMConfig"]);
    let chosen = endpoint.get_mut("IPAMConfig");
    let Some(chosen) = chosen.filter(|_| network.is_shared) else {
        return Ok(());
    };
    correct_only(Some(&mut *chosen), &["IPv4Address", "IPv6Address"]);
    let v4 = chosen.get("IPv4Address").and_then(Value::as_str);
    let v4: Option<Ipv4Addr> = v4.and_then(|address| address.parse().ok());
    let v6 = chosen.get("IPv6Address").and_then(Value::as_str);
    let has_v6 = v6.is_some_and(|address| !address.is_empty());
    let Some(address) = v4 else {
        return Ok(());
    };
    let own = network.range.containers;
    if !own.contains(&address) {
        return Err(ApiError::Bad(format!(
            "{address} belongs to another machine's part of network {name}: choose an address from {own}, or none"
        )));
    }
    if let Some(v6) = network.v6_for(address).filter(|_| !has_v6) {
        chosen["IPv6Address"] = json!(v6);
    }
    Ok(())
}

/// Puts this node's DNS servers first in a container's list.
fn set_dns_servers(wanted: &mut Value, own: &[Ipv4Addr]) {
    if let Some(wanted) = wanted.as_object_mut() {
        let host = wanted.entry("HostConfig").or_insert(Value::Null);
        if host.is_null() {
            *host = json!({});
        }
    }
    let host = wanted.get_mut("HostConfig").and_then(Value::as_object_mut);
    let Some(host) = host else {
        // `HostConfig` is invalid: the engine refuses it.
        return;
    };
    let configured = host.get("Dns").and_then(Value::as_array);
    let configured = configured.map(|configured| {
        let servers = configured.iter().filter_map(Value::as_str);
        servers.map(str::to_owned).collect()
    });
    let servers = resolvers::of_container(own, configured);
    host.insert("Dns".to_owned(), json!(servers));
}

#[cfg(test)]
mod tests {
    use shoal_net::directory::{Range, Range6};
    use shoal_scheduler::task::NetworkId;

    use super::*;

    #[test]
    fn a_container_gets_no_address_of_another_machines_part() {
        let mut network = LocalNetwork {
            id: NetworkId(1),
            name: "back.1".into(),
            engine_id: String::new(),
            bridge: "sh0".into(),
            range: Range {
                containers: "10.5.3.0/24".parse().unwrap(),
                ..Range::of("10.5.0.0/16".parse().unwrap())
            },
            is_shared: true,
            trouble: String::new(),
            range6: Some(Range6::of("fd00::/64".parse().unwrap())),
            is_internal: false,
        };
        // The IPv6 address that the container gets.
        let checked = |network: &LocalNetwork, v4: &str, v6: &str| {
            let mut endpoint = json!({"IPAMConfig": {"IPv4Address": v4, "IPv6Address": v6}});
            let mut connection = json!({"Container": "c", "EndpointConfig": endpoint});
            let connected = check_connection("back", network, &mut connection);
            let created = check_address("back", network, &mut endpoint);
            assert_eq!(connected.is_ok(), created.is_ok());
            assert_eq!(connection["EndpointConfig"], endpoint);
            let v6 = endpoint["IPAMConfig"]["IPv6Address"].take();
            created.map(|()| v6).map_err(|refusal| refusal.to_string())
        };
        assert_eq!(checked(&network, "10.5.3.9", ""), Ok(json!("fd00::309")));
        assert_eq!(
            checked(&network, "10.5.3.9", "fd00::5"),
            Ok(json!("fd00::5"))
        );
        assert_eq!(checked(&network, "", ""), Ok(json!("")));
        let refusal = checked(&network, "10.5.4.9", "").unwrap_err();
        assert!(
            refusal.contains("choose an address from 10.5.3.0/24"),
            "{refusal}"
        );
        network.is_shared = false;
        assert_eq!(checked(&network, "10.5.4.9", ""), Ok(json!("")));
    }

    #[test]
    fn a_container_asks_this_nodes_dns_server_before_those_of_the_request() {
        let own = Ipv4Addr::new(10, 0, 0, 1);
        let asked = |mut wanted: Value| {
            set_dns_servers(&mut wanted, &[own]);
            let dns = wanted.pointer_mut("/HostConfig/Dns");
            dns.map_or(Value::Null, Value::take)
        };
        let told = json!({"HostConfig": {"Dns": ["1.1.1.1", "8.8.8.8", "9.9.9.9"]}});
        assert_eq!(asked(told), json!(["10.0.0.1", "1.1.1.1", "8.8.8.8"]));
        let by_the_machine = asked(json!({"HostConfig": {"Dns": []}}));
        assert_eq!(by_the_machine[0], "10.0.0.1");
        for nothing in [json!({}), json!({"HostConfig": null})] {
            assert_eq!(asked(nothing)[0], "10.0.0.1");
        }
        assert_eq!(asked(json!({"HostConfig": 7})), Value::Null);
    }
}
