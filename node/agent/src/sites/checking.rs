//! Checks regularly that this node's tasks answer their websites.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use shoal_net::balancer::Balancer;
use shoal_scheduler::{
    spec::ServiceSpec,
    task::{ServiceId, TaskId},
    view::ClusterView,
};
use tokio::{sync::watch, time::sleep};
use tokio_util::task::AbortOnDropHandle;

use super::SiteTroubles;

/// The pause between two checks doubles from the first of these to the second, and begins anew with each change.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(20);

/// The version of each service with sites, and its tasks that get visitors on this node.
fn served(view: &ClusterView) -> BTreeMap<ServiceId, (u64, BTreeSet<TaskId>)> {
    let mut all = BTreeMap::new();
    for task in view
        .tasks
        .values()
        .filter(|task| task.node == view.this_node && (task.serves() || task.report.is_unhealthy()))
    {
        if let Some(service) = view.services.get(&task.report.service)
            && service.spec.labels.contains_key(ServiceSpec::HOST_LABEL)
        {
            all.entry(service.id)
                .or_insert((service.version, BTreeSet::new()))
                .1
                .insert(task.report.id);
        }
    }
    all
}

pub(super) async fn follow(
    mut views: watch::Receiver<Arc<ClusterView>>,
    balancer: Balancer,
    troubles: watch::Sender<SiteTroubles>,
) {
    let mut checks = BTreeMap::new();
    while views.changed().await.is_ok() {
        let view = views.borrow_and_update().clone();
        let served = served(&view);
        checks.retain(|id, (tasks, _)| served.get(id) == Some(tasks));
        troubles.send_if_modified(|SiteTroubles { unanswered, .. }| {
            let before = unanswered.len();
            unanswered.retain(|id, _| served.contains_key(id));
            unanswered.len() != before
        });
        for (id, tasks) in served {
            checks.entry(id).or_insert_with(|| {
                let checking = check(
                    id,
                    view.services[&id].spec.name.clone(),
                    balancer.clone(),
                    troubles.clone(),
                );
                (tasks, AbortOnDropHandle::new(tokio::spawn(checking)))
            });
        }
        sleep(PAUSE_MIN).await;
    }
}

async fn check(
    id: ServiceId,
    name: String,
    balancer: Balancer,
    troubles: watch::Sender<SiteTroubles>,
) {
    let mut pause = PAUSE_MIN;
    loop {
        sleep(pause).await;
        let new = balancer
            .check_site(id)
            .await
            .map(|fault| format!("{name} {fault}"));
        let is_news = troubles.send_if_modified(|all| match &new {
            Some(words) => all.unanswered.insert(id, words.clone()) != new,
            None => all.unanswered.remove(&id).is_some(),
        });
        pause = if is_news {
            PAUSE_MIN
        } else {
            PAUSE_MAX.min(pause * 2)
        };
    }
}
