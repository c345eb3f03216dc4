//! The images of services that run in each zone. One node fetches such an image through the uplink. Its neighbours get it from
//! there, before they need it.

use std::{collections::BTreeSet, time::Duration};

use shoal_membership::{NodeId, ServiceId};
use shoal_runtime::docker::EngineClient;
use shoal_scheduler::{
    placement,
    spec::zone,
    view::{ClusterView, NodeStatus, NodeView, ServiceView},
};
use tokio::time::{sleep, timeout};

use super::{
    pruning::images_of,
    wire::{self, Request},
};
use crate::calls::Calls;

/// How often a node looks whether it still has the images, or has a working uplink again.
const AGAIN_AFTER: Duration = Duration::from_secs(30);
const AGAIN_AFTER_MAX: Duration = Duration::from_secs(3_600);
const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);

fn users<'a>(view: &'a ClusterView, image: &str) -> impl Iterator<Item = &'a ServiceView> {
    view.services
        .values()
        .filter(move |service| images_of(service).any(|one| one == image))
}

pub(crate) fn may_run(service: &ServiceView, node: &NodeView) -> bool {
    let mut labels = node.spec.labels.clone();
    labels.insert(zone::LABEL.to_owned(), node.spec.zone().to_owned());
    let known = placement::Node {
        hostname: node.hostname.clone(),
        addresses: node.addresses.iter().map(|one| one.ip()).collect(),
        labels,
        facts: node.facts.clone(),
        availability: node.spec.availability,
        is_demoted: node.is_demoted,
    };
    service.spec.is_per_zone()
        && !service.spec.container().is_process()
        && placement::may_run(&service.spec, node.id, &known)
}

/// A service for each zone that needs this image on a node.
pub(super) fn service_of(view: &ClusterView, image: &str, node: NodeId) -> Option<ServiceId> {
    let node = view.nodes.get(&node)?;
    users(view, image)
        .find(|service| may_run(service, node))
        .map(|service| service.id)
}

/// Whether this worker believes what a neighbour says about an image. It risks only services that the neighbour may run itself.
pub(super) fn believes(calls: &Calls, node: NodeId, image: &str) -> bool {
    let view = calls.view.borrow().clone();
    let Some(other) = view
        .nodes
        .get(&node)
        .filter(|_| !view.is_distant(node) && !calls.is_manager(view.this_node))
    else {
        return false;
    };
    users(&view, image).next().is_some()
        && users(&view, image).all(|service| may_run(service, other))
}

/// Waits until the neighbour whose turn it is has fetched an image. Returns that neighbour.
pub(super) async fn provider(calls: &Calls, image: &str) -> Option<NodeId> {
    let view = calls.view.borrow().clone();
    let own = view
        .nodes
        .get(&view.this_node)
        .filter(|own| service_of(&view, image, own.id).is_some())?;
    let alike = view.nodes.values().filter(|node| {
        node.status == NodeStatus::Ready
            && !view.is_distant(node.id)
            && node.facts.architecture == own.facts.architecture
    });
    let first = alike
        .filter(|node| service_of(&view, image, node.id).is_some())
        .min_by_key(|node| (node.is_demoted, node.id))
        .filter(|first| first.id != own.id)?;
    wire::ask::<()>(
        calls,
        first.id,
        &Request::Provide {
            image: image.to_owned(),
        },
    )
    .await
    .ok()
    .map(|_| first.id)
}

/// Whether an image may be missing only because the uplink is down. Then this waits for a while.
pub(super) async fn wait_for_uplink(calls: &Calls, image: &str) -> bool {
    let view = calls.view.borrow().clone();
    let mut distant = view
        .nodes
        .keys()
        .copied()
        .filter(|node| view.is_distant(*node))
        .peekable();
    if distant.peek().is_none() || service_of(&view, image, view.this_node).is_none() {
        return false;
    }
    if let Some(hub) = distant.find(|node| calls.round_trip(*node).is_some())
        && timeout(ANSWER_TIME_MAX, wire::ask::<()>(calls, hub, &Request::Ping))
            .await
            .is_ok_and(|answer| answer.is_ok())
    {
        return false;
    }
    sleep(AGAIN_AFTER).await;
    true
}

/// The images of the neighbours' tasks that this node may have to take over.
fn wanted(view: &ClusterView) -> BTreeSet<(ServiceId, String)> {
    let own = view.nodes.get(&view.this_node);
    let services = view.services.values().filter(|service| {
        service.spec.is_per_zone() && own.is_some_and(|own| may_run(service, own))
    });
    let run_here = |service: ServiceId, image: &str| {
        view.tasks.values().any(|task| {
            task.report.service == service
                && task.takes_connections()
                && task.report.image == image
                && !view.is_distant(task.node)
        })
    };
    services
        .flat_map(|service| images_of(service).map(|image| (service.id, image)))
        .filter(|(service, image)| run_here(*service, image))
        .collect()
}

pub(super) async fn fetch_ahead(calls: &Calls, engine: &EngineClient) {
    let (mut views, mut pause) = (calls.view.clone(), AGAIN_AFTER);
    loop {
        let (images, mut has_all) = (wanted(&views.borrow()), true);
        for (service, image) in &images {
            if let Err(refusal) = engine.fetch_image(*service, image).await {
                tracing::warn!(%image, error = %refusal.message, "this node lacks an image that it needs if a neighbour fails");
                has_all = false;
            }
        }
        pause = if has_all {
            AGAIN_AFTER
        } else {
            (pause * 2).min(AGAIN_AFTER_MAX)
        };
        if timeout(pause, views.wait_for(|view| wanted(view) != images))
            .await
            .is_ok_and(|changed| changed.is_err())
        {
            return;
        }
    }
}
