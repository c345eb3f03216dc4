//! Removes what nobody needs any more: commands of `compose run --rm` whose client is gone, edits that were replaced, and
//! sessions of the page that have expired.

use std::time::Duration;

use shoal_api_types::apps::{AUTO_REMOVE_LABEL, edit::Edit};
use shoal_scheduler::{
    order::Order,
    view::{ClusterView, NodeStatus, TaskView},
};

use crate::{
    backend::{
        handle::AgentHandle,
        orders::{Concern, carry_out},
    },
    page,
};

/// Something is removed if it was spent at two looks in a row.
const PACE: Duration = Duration::from_secs(5);

pub(crate) async fn run(handle: AgentHandle) {
    let mut before = Vec::new();
    loop {
        tokio::time::sleep(PACE).await;
        let view = handle.view.borrow().clone();
        let first = view
            .nodes
            .values()
            .find(|node| node.status == NodeStatus::Ready && !node.is_demoted);
        let sweeps =
            first.is_some_and(|node| node.id == view.this_node) && !view.people.grants.is_locked();
        let orders = if sweeps { removals(&view) } else { Vec::new() };
        for order in Vec::from_iter(
            orders
                .iter()
                .filter(|order| before.contains(*order))
                .cloned(),
        ) {
            if let Err(error) = carry_out(&handle, order, Concern(None)).await {
                tracing::debug!(%error, "can't remove something that is spent");
            }
        }
        before = orders;
    }
}

fn removals(view: &ClusterView) -> Vec<Order> {
    let commands = view.services.values().filter(|service| {
        let mut tasks = view
            .tasks
            .values()
            .filter(|task| task.report.service == service.id)
            .peekable();
        let has_ended = |task: &TaskView| task.report.state.is_terminal();
        service.spec.labels.contains_key(AUTO_REMOVE_LABEL)
            && service.spec.is_one_off()
            && tasks.peek().is_some()
            && tasks.all(has_ended)
    });
    let current = Edit::current(view);
    let edits = Edit::all(view)
        .map(|(_, secret)| secret.id)
        .filter(|id| current.iter().all(|(_, secret)| secret.id != *id));
    let files = edits
        .chain(page::expired(view))
        .map(|file| Order::RemoveFile { file });
    commands
        .map(|one| Order::RemoveService { service: one.id })
        .chain(files)
        .collect()
}
