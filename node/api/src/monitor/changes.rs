//! Describes for the timeline what differs between two views: orders, the progress of updates, and tasks that moved.

use std::collections::BTreeMap;

use shoal_api_types::apps::{NOTIFY_LABEL, project::Revision};
use shoal_membership::NodeId;
use shoal_scheduler::{
    access::machine_files,
    registry::{Key, kind},
    spec::{Availability, ServiceSpec},
    task::{ServiceId, Slot, TaskState},
    update::Stage,
    view::{ClusterView, FileView, NodeView, ServiceView},
    volume::SCHEDULE_LABEL,
};

use super::{
    apps::Facts,
    failures::{is_believed, node_name, slot_name},
    updates::Updating,
};

/// The maximum number of slots that one entry names.
const NAMED_MAX: usize = 5;

/// Something that has changed.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) kind: &'static str,
    pub(super) text: String,
    /// For an order: the entry of the registry that it has written.
    pub(super) key: Option<Key>,
}

fn order(kind: &str, name: &str, text: String) -> Change {
    Change {
        kind: "order",
        text,
        key: Some(Key::of(kind, name)),
    }
}

fn news(kind: &'static str, text: String) -> Change {
    Change {
        kind,
        text,
        key: None,
    }
}

/// All changes except for moves.
pub(super) fn between(before: &ClusterView, facts: &Facts<'_>, updating: &Updating) -> Vec<Change> {
    let (after, mut changes) = (facts.view, Vec::new());
    for node in after
        .nodes
        .values()
        .filter(|node| !node.hostname.is_empty())
    {
        changes.extend(of_node(before.nodes.get(&node.id), node));
    }
    let removed = before
        .nodes
        .values()
        .filter(|node| !after.nodes.contains_key(&node.id));
    changes.extend(removed.map(|node| {
        news(
            "member",
            format!("{} was removed from the cluster", node.hostname),
        )
    }));
    let (old, new) = (objects(before), objects(after));
    for (some, others, what) in [(&old, &new, "removed"), (&new, &old, "created")] {
        let only = some.iter().filter(|(key, _)| !others.contains_key(key));
        changes.extend(
            only.map(|((kind, _), (name, title))| order(kind, name, format!("{title} was {what}"))),
        );
    }
    for (old, new) in after
        .services
        .values()
        .filter_map(|new| Some((before.services.get(&new.id)?, new)))
    {
        changes.extend(of_spec(old, new).filter(|_| !updating.covers(facts, new.id)));
        changes.extend(of_update(old, new).filter(|_| !updating.covers_progress(facts, new.id)));
    }
    changes
}

/// What a person has made, by its kind and id, with its name and the words for it. The networks and files of an app come and go with it.
fn objects(view: &ClusterView) -> BTreeMap<(&'static str, u128), (&str, String)> {
    let is_own = |labels: &BTreeMap<String, String>| !labels.contains_key(ServiceSpec::STACK_LABEL);
    let networks = view
        .networks
        .values()
        .filter(|one| is_own(&one.spec.labels));
    let networks = networks.map(|one| ((kind::NETWORK, one.id.0), &one.spec.name));
    let services = (view.services.values()).map(|one| ((kind::SERVICE, one.id.0), &one.spec.name));
    let named = (networks.chain(services))
        .map(|(key, name)| (key, (name.as_str(), format!("The {} {name}", key.0))));
    let files = [(kind::SECRET, &view.secrets), (kind::CONFIG, &view.configs)];
    let files = files.into_iter().flat_map(|(kind, all)| {
        let own = all.values().filter(move |one| is_own(&one.spec.labels));
        own.filter_map(move |one| Some(((kind, one.id.0), (&*one.spec.name, title(kind, one)?))))
    });
    named.chain(files).collect()
}

/// `None`: Shoal keeps something of its own in it.
fn title(kind: &str, file: &FileView) -> Option<String> {
    let (name, labels) = (&file.spec.name, &file.spec.labels);
    if labels.contains_key(NOTIFY_LABEL) {
        return Some("A recipient of messages".to_owned());
    }
    if labels.contains_key(SCHEDULE_LABEL) {
        return Some("A schedule of backups".to_owned());
    }
    let is_internal = machine_files::has_name(name)
        || Revision::parse(name).is_some()
        || labels.keys().any(|label| label.starts_with("shoal."));
    (!is_internal).then(|| format!("The {kind} {name}"))
}

fn of_node(before: Option<&NodeView>, after: &NodeView) -> Option<Change> {
    let name = &after.hostname;
    let Some(before) = before.filter(|node| !node.hostname.is_empty()) else {
        return Some(news("member", format!("{name} joined the cluster")));
    };
    let what = match after.spec.availability {
        _ if after.has_left && !before.has_left => {
            return Some(news("member", format!("{name} left the cluster")));
        }
        _ if before.is_demoted != after.is_demoted => {
            return Some(news(
                "member",
                format!("{name} is now a {}", after.spec.role),
            ));
        }
        _ if before.spec == after.spec => return None,
        same if same == before.spec.availability => "got other labels",
        Availability::Active => "was made active",
        Availability::Pause => "was paused",
        Availability::Drain => "was drained",
    };
    Some(order(
        kind::NODE,
        &after.id.to_string(),
        format!("{name} {what}"),
    ))
}

fn of_spec(old: &ServiceView, new: &ServiceView) -> Option<Change> {
    let name = &new.spec.name;
    let image = |service: &ServiceView| {
        service
            .spec
            .container()
            .image
            .split('@')
            .next()
            .unwrap_or_default()
            .to_owned()
    };
    let (from, to) = (old.spec.mode.slots(), new.spec.mode.slots());
    let what = match () {
        () if old.conflicts.is_empty() && !new.conflicts.is_empty() => {
            return Some(news(
                "conflict",
                format!("{name} was changed on two sides of a partition"),
            ));
        }
        // The version also changes when nodes record how an update goes, or that a job has run.
        () if old.update_id == new.update_id
            && (new.job.is_none() || old.spec_json == new.spec_json) =>
        {
            return None;
        }
        () if !old.conflicts.is_empty() && new.conflicts.is_empty() => {
            "had its conflict settled".to_owned()
        }
        () if new
            .update
            .as_ref()
            .is_some_and(|update| update.stage.is_rollback())
            && old.template != new.template =>
        {
            "was rolled back".to_owned()
        }
        () if image(old) != image(new) => {
            format!("was updated from {} to {}", image(old), image(new))
        }
        () if from != to && old.template == new.template => {
            format!("was scaled from {from} to {to}")
        }
        () => "was updated".to_owned(),
    };
    Some(order(kind::SERVICE, name, format!("{name} {what}")))
}

fn of_update(old: &ServiceView, new: &ServiceView) -> Option<Change> {
    let stage = |service: &ServiceView| {
        service
            .update
            .as_ref()
            .map(|update| (update.stage, update.started_at))
    };
    let name = &new.spec.name;
    let text = match stage(new).filter(|_| stage(new) != stage(old))?.0 {
        Stage::Completed => format!("The update of {name} is complete"),
        Stage::Paused => format!("The update of {name} was paused, because tasks failed"),
        Stage::RollbackStarted if old.update_id == new.update_id => {
            format!("The update of {name} is being rolled back, because tasks failed")
        }
        Stage::RollbackCompleted => format!("The rollback of {name} is complete"),
        Stage::RollbackPaused => format!("The rollback of {name} was paused, because tasks failed"),
        Stage::Updating | Stage::RollbackStarted => return None,
    };
    Some(news("update", text))
}

/// The node on which each slot ran last.
#[derive(Default)]
pub(super) struct Places(BTreeMap<(ServiceId, Slot), NodeId>);

impl Places {
    /// The slots that now run on another node. A slot has moved only when it no longer runs on its former node.
    pub(super) fn moves(&mut self, view: &ClusterView) -> Vec<Change> {
        let mut running: BTreeMap<(ServiceId, Slot), Vec<NodeId>> = BTreeMap::new();
        for task in view
            .tasks
            .values()
            .filter(|task| task.report.state == TaskState::Running && is_believed(view, task))
        {
            running
                .entry((task.report.service, task.report.slot))
                .or_default()
                .push(task.node);
        }
        let mut moved: BTreeMap<(NodeId, NodeId), Vec<String>> = BTreeMap::new();
        for (slot, nodes) in running {
            let place = self.0.entry(slot).or_insert(nodes[0]);
            if let Some(service) = view
                .services
                .get(&slot.0)
                .filter(|_| !nodes.contains(place))
            {
                let from = std::mem::replace(place, nodes[0]);
                moved
                    .entry((from, nodes[0]))
                    .or_default()
                    .push(slot_name(view, service, slot.1));
            }
        }
        self.0.retain(|(service, slot), _| {
            let service = view.services.get(service).filter(|service| service.job.is_none());
            service.is_some_and(|service| matches!(slot, Slot::Number(number) if *number <= service.spec.mode.slots()))
        });
        let change = |((from, to), mut slots): ((NodeId, NodeId), Vec<String>)| {
            let rest = slots.split_off(slots.len().min(NAMED_MAX)).len();
            let more = if rest > 0 {
                format!(" and {rest} more")
            } else {
                String::new()
            };
            news(
                "move",
                format!(
                    "{}{more} moved from {} to {}",
                    slots.join(", "),
                    node_name(view, from),
                    node_name(view, to)
                ),
            )
        };
        moved.into_iter().map(change).collect()
    }
}
