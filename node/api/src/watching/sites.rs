//! `/shoal/v1/sites` and `/shoal/v1/addresses`: the ways on which visitors come in.

use axum::{extract::State, response::Response};
use shoal_api_types::objects::{FloatingAddress, Site};
use shoal_membership::NodeId;
use shoal_scheduler::{
    sites::{Answer, Health},
    spec::ServiceSpec,
};

use crate::{
    AgentHandle,
    http::{body, date::rfc3339, error::ApiError},
    monitor::failures::node_name,
};

pub(crate) async fn list(State(handle): State<AgentHandle>) -> Result<Response, ApiError> {
    body::json(&sites(&handle))
}

pub(crate) async fn list_addresses(
    State(handle): State<AgentHandle>,
) -> Result<Response, ApiError> {
    body::json(&addresses(&handle))
}

/// The sites of the services that the client may see.
pub(super) fn sites(handle: &AgentHandle) -> Vec<Site> {
    let view = handle.view.borrow().clone();
    let all = handle.monitor.observations.borrow().sites.clone();
    let visible = all.into_iter().filter_map(|site| {
        let spec = &view.services.get(&site.service)?.spec;
        let state = match site.health() {
            Health::Broken => "broken",
            Health::Warning => "warning",
            Health::Good if site.answer == Answer::Stopped => "stopped",
            Health::Good => "ok",
        };
        Some(Site {
            url: site.url,
            service_id: site.service.to_string(),
            service: spec.name.clone(),
            state: state.to_owned(),
            answers: site.answer == Answer::Yes,
            allow: spec
                .labels
                .get(ServiceSpec::ALLOW_LABEL)
                .map_or("all", String::as_str)
                .to_owned(),
            expires_at: site.certificate.as_ref().map(|one| rfc3339(one.not_after)),
            issuer: site.certificate.map(|one| one.issuer),
            troubles: site.troubles.into_iter().map(|(_, words)| words).collect(),
        })
    });
    visible.collect()
}

pub(super) fn addresses(handle: &AgentHandle) -> Vec<FloatingAddress> {
    let view = handle.view.borrow().clone();
    let names = |nodes: &[NodeId]| {
        let mut names = Vec::from_iter(nodes.iter().map(|node| node_name(&view, *node)));
        names.sort();
        names
    };
    let all = handle.monitor.addresses.borrow().clone();
    all.into_iter()
        .map(|one| FloatingAddress {
            address: one.address.to_string(),
            zone: one.zone,
            holders: names(&one.holders),
            standby: names(&one.standby),
            trouble: one.trouble,
            is_offline: one.is_offline,
        })
        .collect()
}
