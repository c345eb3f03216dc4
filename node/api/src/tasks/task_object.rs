//! A task in Docker's format: a task that a node reports, or a slot that waits for a node.

use std::{collections::BTreeMap, time::Duration};

use serde_json::value::RawValue;
use serde_json::{Value, json};
use shoal_api_types::objects::{ContainerStatus, PortStatus, Task, TaskStatus, Version};
use shoal_scheduler::{
    phrases,
    reconcile::DRAIN_LIMIT,
    sites,
    spec::{Availability, PortConfig, PublishMode, ServiceSpec},
    task::{ServiceId, Slot, TaskId, TaskReport, TaskState},
    view::{ClusterView, PendingSlot, ServiceView, TaskView, port_troubles, range_troubles},
};

use super::{task_notes::notes_about_data, task_template::Templates};
use crate::{
    cluster::generic,
    http::date::rfc3339,
    networks::{addresses::Addresses, network_attachment},
};

/// The template is passed on as text.
pub(crate) type TaskObject = Task<Box<RawValue>>;

/// The desired state of a task. On a dead node it is `shutdown`, as on Swarm.
pub(crate) fn desired(task: &TaskView) -> TaskState {
    if task.node_is_alive {
        task.report.desired
    } else {
        TaskState::Shutdown
    }
}

/// Like [`desired`], but an offline zone goes on running its own tasks.
pub(crate) fn desired_in(view: &ClusterView, task: &TaskView) -> TaskState {
    let service = view.services.get(&task.report.service);
    if !task.node_is_alive
        && service.is_some_and(|one| one.spec.is_per_zone())
        && view.is_offline(task.node)
    {
        task.report.desired
    } else {
        desired(task)
    }
}

/// Whether a task is up to date with its service's spec. False if the service was removed.
pub(crate) fn is_up_to_date(task: &TaskView, service: Option<&ServiceView>) -> bool {
    service.is_some_and(|service| service.is_current(&task.report))
}

/// The task id with which a slot without a task is shown. It stays the same as long as the slot waits.
pub(crate) fn pending_id(pending: &PendingSlot) -> TaskId {
    let mut hash = blake3::Hasher::new_derive_key("shoal 2026 id of a pending slot");
    hash.update(&pending.service.0.to_be_bytes());
    match pending.slot {
        Slot::Number(number) => hash.update(&number.to_be_bytes()),
        Slot::Node(node) => hash.update(node.as_bytes()),
    };
    let mut id = [0; 16];
    hash.finalize_xof().fill(&mut id);
    TaskId(u128::from_be_bytes(id))
}

/// When the tasks of each slot last changed.
pub(crate) type LastChanges = BTreeMap<(ServiceId, Slot), Duration>;

/// When the tasks of each slot last changed, or when the slot began to wait. Empty if no slot is pending, because
/// nothing else needs it.
pub(crate) fn last_changes(view: &ClusterView) -> LastChanges {
    let mut last = LastChanges::new();
    if view.pending.is_empty() {
        return last;
    }
    for report in view.tasks.values().map(|task| &task.report) {
        let known = last.entry((report.service, report.slot)).or_default();
        *known = report.state_at.max(report.created_at).max(*known);
    }
    for (slot, since) in &view.pending_since {
        let known = last.entry(*slot).or_default();
        *known = (*since).max(*known);
    }
    last
}

/// The field `Err` of a task.
pub(crate) fn error_text(view: &ClusterView, task: &TaskView) -> String {
    let (report, notes) = (&task.report, notes_about_node(view, task));
    let text = trouble(&report.error, &report.message, notes);
    in_words_for(view.services.get(&report.service), &text)
}

/// Apps of Compose get the words of their owners, and Swarm's services keep their own.
pub(crate) fn in_words_for(service: Option<&ServiceView>, reason: &str) -> String {
    match service.is_some_and(|one| one.spec.labels.contains_key(ServiceSpec::DIALECT_LABEL)) {
        true => phrases::for_owners(reason).to_owned(),
        false => reason.to_owned(),
    }
}

/// The text of the field `Err`: the task's error or, if there is none, what the task waits for, the limits that are not
/// enforced, data that may be outdated, and `notes` about its node. Clients show this field in lists, but not the
/// message.
fn trouble(error: &str, message: &str, notes: Vec<String>) -> String {
    if !error.is_empty() {
        return error.to_owned();
    }
    let told = phrases::remarks_for_lists(message);
    let all: Vec<String> = told.map(str::to_owned).chain(notes).collect();
    all.join("; ")
}

/// What users should know about the node of a task: that the task will stop because of a drain, the published ports on
/// which the node can't listen, and what is wrong with the service's websites. A port on which only this node can't
/// listen does not harm the task: other nodes still accept clients for it. Empty if the task has ended or should stop.
fn notes_about_node(view: &ClusterView, task: &TaskView) -> Vec<String> {
    let report = &task.report;
    let service = view.services.get(&report.service);
    let both = view.nodes.get(&task.node).zip(service);
    let is_wanted = report.desired == TaskState::Running && !report.state.is_terminal();
    let Some((node, service)) = both.filter(|_| is_wanted) else {
        return Vec::new();
    };
    let is_slot = |slot: &PendingSlot| (slot.service, slot.slot) == (report.service, report.slot);
    let is_drained = node.spec.availability == Availability::Drain;
    // The slot is pending if no other node can run it.
    let stops = is_drained && task.node_is_alive && view.pending.iter().any(is_slot);
    let stops = stops.then(|| {
        format!(
            "stops {} minutes after the drain of {}: no other node can run it",
            DRAIN_LIMIT.as_secs() / 60,
            node.hostname
        )
    });
    stops
        .into_iter()
        .chain(port_troubles(node, service))
        .chain(range_troubles(view, node, service))
        .chain(sites::troubles(view, service))
        .chain(sites::unanswered(node, service).map(str::to_owned))
        .chain(notes_about_data(view, task))
        .collect()
}

/// A task that a node reports.
pub(crate) fn reported(
    view: &ClusterView,
    task: &TaskView,
    templates: &mut Templates<'_>,
    addresses: &Addresses<'_>,
) -> serde_json::Result<TaskObject> {
    let report = &*task.report;
    let is_of_job = report.run > 0 || report.scheduled_for > 0;
    let service = view
        .services
        .get(&report.service)
        .filter(|service| is_up_to_date(task, Some(service)));
    Ok(Task {
        id: report.id.to_string(),
        version: version(report.state_at),
        created_at: rfc3339(report.created_at),
        updated_at: rfc3339(report.state_at),
        labels: Default::default(),
        spec: templates.of_task(report)?,
        service_id: report.service.to_string(),
        slot: match report.run {
            0 => number(report.slot),
            // Swarm counts the runs of a job from 0.
            run => number(report.slot).map(|_| run - 1),
        },
        job_iteration: iteration(view, report),
        node_id: task.node.to_string(),
        status: TaskStatus {
            timestamp: rfc3339(report.state_at),
            state: report.state.as_str().to_owned(),
            message: report.message.clone(),
            err: error_text(view, task),
            container_status: container_status(report),
            port_status: PortStatus {
                ports: host_ports(report, service),
            },
        },
        desired_state: match desired_in(view, task) {
            // The task of a job is expected to complete.
            TaskState::Running if is_of_job => TaskState::Complete,
            _ if is_of_job && report.state == TaskState::Complete => TaskState::Complete,
            desired => desired,
        }
        .as_str()
        .to_owned(),
        networks_attachments: network_attachment::of_task(view, addresses, task),
        generic_resources: json!(generic::of_task(&report.generic)),
    })
}

/// A slot that waits for a node. Clients sort by the time of creation, so this time is not before the last change
/// of the slot's earlier tasks.
pub(crate) fn pending(
    service: &ServiceView,
    slot: &PendingSlot,
    last: &LastChanges,
    templates: &mut Templates<'_>,
) -> serde_json::Result<TaskObject> {
    let last = last.get(&(slot.service, slot.slot)).copied();
    let since = rfc3339(service.updated_at.max(last.unwrap_or_default()));
    let node_id = match slot.slot {
        Slot::Node(node) => node.to_string(),
        Slot::Number(_) => String::new(),
    };
    Ok(Task {
        id: pending_id(slot).to_string(),
        version: version(service.updated_at),
        created_at: since.clone(),
        updated_at: since.clone(),
        labels: Default::default(),
        spec: templates.of_new_task(service)?,
        service_id: service.id.to_string(),
        slot: number(slot.slot),
        job_iteration: service.job.map(|job| Version {
            index: job.iteration,
        }),
        node_id,
        status: TaskStatus {
            timestamp: since,
            state: TaskState::Pending.as_str().to_owned(),
            message: "pending task scheduling".into(),
            err: in_words_for(Some(service), &slot.reason),
            container_status: None,
            port_status: PortStatus { ports: Vec::new() },
        },
        desired_state: TaskState::Running.as_str().to_owned(),
        networks_attachments: Vec::new(),
        generic_resources: Value::Null,
    })
}

/// A task's version. Tasks have no entry in the registry, so the version is the time of the last change, in
/// milliseconds.
fn version(changed_at: Duration) -> Version {
    Version {
        index: u64::try_from(changed_at.as_millis()).unwrap_or(u64::MAX),
    }
}

/// The iteration of the job that a task belongs to. A task of an earlier iteration gets the number before the current
/// one, because its real number is not known.
fn iteration(view: &ClusterView, report: &TaskReport) -> Option<Version> {
    let service = view.services.get(&report.service)?;
    let job = service.job?;
    let index = match service.is_current(report) {
        true => job.iteration,
        false => job.iteration.saturating_sub(1),
    };
    Some(Version { index })
}

fn number(slot: Slot) -> Option<u64> {
    match slot {
        Slot::Number(number) => Some(number),
        Slot::Node(_) => None,
    }
}

fn container_status(report: &TaskReport) -> Option<ContainerStatus> {
    let has_any = !report.container.is_empty() || report.exit_code.is_some();
    has_any.then(|| ContainerStatus {
        container_id: report.container.clone(),
        pid: report.pid.map_or(0, i64::from),
        exit_code: report.exit_code.map_or(0, i64::from),
    })
}

/// The published ports of a task. Only ports in host mode belong to the task. Ingress ports belong to the service.
fn host_ports(report: &TaskReport, service: Option<&ServiceView>) -> Vec<PortConfig> {
    let published = service.map_or(&[][..], |service| service.spec.ports());
    let host = published
        .iter()
        .filter(|port| port.publish_mode == PublishMode::Host);
    host.filter_map(|port| {
        let real = report.ports.iter().filter(|real| {
            (real.target, real.protocol) == (port.target_port, port.protocol) && real.host != 0
        });
        let hosts: Vec<u16> = real.map(|real| real.host).collect();
        // A task that started before an update may lack the port of the new spec.
        let is_known = hosts.contains(&port.published_port);
        let published_port = match is_known {
            true => port.published_port,
            false => *hosts.first()?,
        };
        Some(PortConfig {
            published_port,
            ..port.clone()
        })
    })
    .collect()
}

#[cfg(test)]
mod tests;
