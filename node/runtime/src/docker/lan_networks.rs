//! Creates networks of the drivers macvlan and ipvlan. Their containers are on the machine's LAN, and their traffic passes
//! neither a bridge nor the agent.

use bollard::{
    Docker,
    models::{Ipam, IpamConfig, NetworkCreateRequest},
    query_parameters::InspectNetworkOptions,
};
use shoal_net::directory::LocalNetwork;
use shoal_scheduler::{
    spec::{NetworkSpec, ServiceSpec},
    view::NetworkView,
};

use super::{
    error::EngineError,
    labels,
    new_network::{NETWORK, name_on_engine},
};

pub(super) fn is_lan(network: &LocalNetwork) -> bool {
    network.bridge.is_empty()
}

pub(super) async fn create(
    docker: &Docker,
    owner: &str,
    wanted: &NetworkView,
) -> Result<(), EngineError> {
    let (spec, mut request) = (&wanted.spec, request(owner, wanted));
    let refused = |why: &str| EngineError::Refused(format!("network {}: {why}", spec.name));
    let explain = |error| match EngineError::of(&error) {
        EngineError::Unreachable => EngineError::Unreachable,
        other => refused(other.message()),
    };
    // The settings are copied, because the engine allows no labels on a network that refers to another one.
    if let Some(name) = spec.options.get(NetworkSpec::CONFIG_FROM) {
        let found = docker
            .inspect_network(name, None::<InspectNetworkOptions>)
            .await
            .map_err(explain)?;
        if found.config_only != Some(true) {
            return Err(refused(&format!(
                "{name} was not created with --config-only"
            )));
        }
        (request.ipam, request.options, request.enable_ipv6) =
            (found.ipam, found.options, found.enable_ipv6);
    }
    docker
        .create_network(request)
        .await
        .map(drop)
        .map_err(explain)
}

fn request(owner: &str, wanted: &NetworkView) -> NetworkCreateRequest {
    let (spec, given) = (&wanted.spec, |text: &String| {
        Some(text.clone()).filter(|text| !text.is_empty())
    });
    let pools = spec.ipam.config.iter().map(|pool| {
        let subnet = pool.subnet.parse::<ipnet::IpNet>().ok();
        let reserved = spec
            .reserved()
            .filter(|address| subnet.is_some_and(|subnet| subnet.contains(address)));
        IpamConfig {
            subnet: given(&pool.subnet),
            ip_range: given(&pool.ip_range),
            gateway: given(&pool.gateway),
            auxiliary_addresses: Some(
                reserved
                    .map(|address| (address.to_string(), address.to_string()))
                    .collect(),
            ),
        }
    });
    let own = [
        (labels::OWNER.to_owned(), owner.to_owned()),
        (NETWORK.to_owned(), wanted.id.to_string()),
    ];
    NetworkCreateRequest {
        name: name_on_engine(owner, wanted),
        driver: Some(spec.driver.clone()),
        internal: Some(spec.internal),
        enable_ipv6: Some(spec.enable_ipv6),
        ipam: Some(Ipam {
            driver: Some("default".to_owned()),
            config: Some(pools.collect()),
            options: None,
        }),
        options: Some(
            spec.options
                .clone()
                .into_iter()
                .filter(|(key, _)| key != NetworkSpec::RESERVED)
                .collect(),
        ),
        labels: Some(
            spec.labels
                .clone()
                .into_iter()
                .filter(|(key, _)| key != ServiceSpec::STACK_LABEL)
                .chain(own)
                .collect(),
        ),
        ..NetworkCreateRequest::default()
    }
}
