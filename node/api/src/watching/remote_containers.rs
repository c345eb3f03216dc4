//! Tells companions when Compose containers of other machines start and end.
//!
//! The events come from the view, and not from the engines. So they need no connections, and a dead machine's containers end, too.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use serde_json::json;
use shoal_api_types::apps::{PROJECT_LABEL, SERVICE_LABEL};
use shoal_host::wall_time;
use shoal_scheduler::{
    task::TaskState,
    view::{ClusterView, NodeStatus},
};
use tokio::sync::mpsc;

use crate::{
    backend::handle::AgentHandle, containers::companions::remote_tasks, http::filters::Filters,
};

/// A list of all machines can take this long.
const RECENT: Duration = Duration::from_secs(5);

/// A running container.
struct Seen {
    attributes: BTreeMap<String, String>,
    pid: Option<u32>,
    is_starting: bool,
    /// Whether its agent answers, so that lists have it.
    is_listed: bool,
}

fn running(view: &ClusterView) -> BTreeMap<String, Seen> {
    let tasks = remote_tasks(view)
        .filter(|(task, _)| !task.report.state.is_terminal() && !task.report.container.is_empty());
    let seen = tasks.map(|(task, service)| {
        let (spec, report) = (&service.spec, &task.report);
        let name = spec.container_name(report.slot.number());
        let own = [
            ("name", name.as_deref().unwrap_or(&spec.name)),
            ("image", report.image.split('@').next().unwrap_or_default()),
            (PROJECT_LABEL, spec.project().unwrap_or_default()),
            (SERVICE_LABEL, spec.short_name()),
        ];
        let mut attributes = spec.container().labels.clone();
        attributes.extend(own.map(|(key, value)| (key.to_owned(), value.to_owned())));
        let seen = Seen {
            attributes,
            pid: report.pid,
            is_starting: report.state < TaskState::Running,
            is_listed: view.nodes[&task.node].status == NodeStatus::Ready,
        };
        (report.container.clone(), seen)
    });
    seen.collect()
}

fn actions(before: Option<&Seen>, now: &Seen) -> &'static [&'static str] {
    match before {
        None => &["start"],
        Some(old) if old.is_starting && !now.is_starting => &["health_status: healthy"],
        Some(old) if old.pid != now.pid => &["die", "start"],
        Some(old) if now.is_listed && !old.is_listed => &["start"],
        Some(_) => &[],
    }
}

/// The event as a line of JSON. `None`: the filters exclude it.
fn line(filters: &Filters, id: &str, seen: &Seen, action: &str) -> Option<Bytes> {
    let (attributes, now) = (&seen.attributes, wall_time::now());
    let image = &attributes["image"];
    let others = [
        "config", "daemon", "network", "node", "plugin", "secret", "service", "volume",
    ];
    let is_wanted = filters.any("type", |kind| kind == "container")
        && filters.any("scope", |scope| scope == "local")
        && filters.any("event", |wanted| action.starts_with(wanted))
        && filters.any("container", |wanted| {
            id.starts_with(wanted) || *wanted == attributes["name"]
        })
        && filters.any("image", |wanted| {
            wanted == image || image.starts_with(&format!("{wanted}:"))
        })
        && filters.labels("label", attributes)
        && others.iter().all(|other| filters.values(other).is_none());
    let event = json!({
        "status": action, "id": id, "from": image,
        "Type": "container", "Action": action, "Actor": {"ID": id, "Attributes": attributes},
        "scope": "local", "time": now.as_secs(), "timeNano": u64::try_from(now.as_nanos()).ok(),
    });
    is_wanted.then(|| format!("{event}\n").into())
}

/// Sends events until the client has gone.
pub(super) async fn send(handle: &AgentHandle, filters: &Filters, frames: &mpsc::Sender<Bytes>) {
    let mut view = handle.view.clone();
    let mut before = running(&view.borrow_and_update());
    // A client lists the containers first, and would miss one that starts between its two requests.
    let recent = wall_time::now().saturating_sub(RECENT);
    for (task, _) in remote_tasks(&view.borrow()).filter(|(task, _)| task.report.state_at > recent)
    {
        before.remove(&task.report.container);
    }
    view.mark_changed();
    while view.changed().await.is_ok() {
        let now = running(&view.borrow_and_update());
        let ended = before.iter().filter(|(id, _)| !now.contains_key(*id));
        let mut lines =
            Vec::from_iter(ended.filter_map(|(id, seen)| line(filters, id, seen, "die")));
        for (id, seen) in &now {
            lines.extend(
                actions(before.get(id), seen)
                    .iter()
                    .filter_map(|action| line(filters, id, seen, action)),
            );
        }
        for line in lines {
            if frames.send(line).await.is_err() {
                return;
            }
        }
        before = now;
    }
}
