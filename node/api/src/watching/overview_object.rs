//! Puts the overview together: machines, services, tasks, links, and what is wrong.

use std::{collections::BTreeMap, time::Duration};

use serde_json::{Value, json};
use shoal_api_types::objects::{NodeOverview, NodeUsage, Overview, TaskOverview, spec};
use shoal_host::wall_time;
use shoal_membership::NodeId;
use shoal_scheduler::spec::ServiceSpec;
use shoal_scheduler::{
    condition::{self, Subject},
    task::{ServiceId, Slot, TaskState},
    view::{ClusterView, NodeStatus, NodeView, ServiceView, TaskView},
};

use crate::{
    backend::handle::AgentHandle,
    monitor::{
        failures,
        failures::{Failure, node_name, slot_name},
        usage::Usage,
    },
    services::service_object::running_tasks,
    tasks::task_object,
};

/// The maximum number of tasks. Those with a problem come first.
const TASKS_MAX: usize = 3_000;
const LINKS_MAX: usize = 2_000;
const RUNS_MAX: usize = 5;

/// What each node uses, or why that is not known.
pub(crate) type Usages = BTreeMap<NodeId, Result<Usage, String>>;
type Failures<'a> = BTreeMap<(ServiceId, Slot), Failure<'a>>;

/// The overview. Times are seconds since 1970.
pub(crate) fn of(handle: &AgentHandle, usages: &Usages) -> Value {
    let (view, now) = (handle.view.borrow().clone(), wall_time::now());
    let (failures, running) = (failures::all(&view, now), running_tasks(&view));
    let (tasks, left_out) = tasks(&view, usages, &failures);
    let timeline = handle.monitor.timeline.entries.borrow().clone();
    let changes: BTreeMap<Subject, u64> = timeline
        .iter()
        .filter_map(|entry| Some((entry.alarm()?, entry.time)))
        .collect();
    let addresses = handle.reach.borrow().addresses.clone();
    let nodes = view.nodes.values().map(|one| {
        let mut object = node(
            one,
            usages
                .get(&one.id)
                .filter(|_| one.status == NodeStatus::Ready),
        );
        object.address = addresses.get(&one.id).or(one.addresses.first()).copied();
        object.status_since = changes.get(&Subject::Node(one.id.to_string())).copied();
        object
    });
    let services = view.services.values().map(|one| {
        service(
            &view,
            one,
            running.get(&one.id).copied().unwrap_or(0),
            &failures,
        )
    });
    let told = handle.monitor.observations.borrow().told();
    let [mut alarms, mut warnings] = super::notices::split(told.shown.clone());
    alarms.extend(crate::monitor::events::stopped_round(
        &view,
        &handle.recovery().maintenance,
    ));
    warnings.extend(super::notices::warnings(
        &view,
        &handle.recovery(),
        &told,
        now.as_secs(),
    ));
    let mut overview = json!(Overview {
        time: now.as_secs(),
        node_id: view.this_node.to_string(),
        nodes: Vec::from_iter(nodes),
        services: Vec::from_iter(services),
        tasks,
        tasks_left_out: left_out,
        links: links(&view, usages),
        sites: super::sites::sites(handle),
        addresses: super::sites::addresses(handle),
        alarms,
        warnings,
        protection: handle.protection_with_mirrors(),
        timeline_version: timeline.back().map(|last| format!(
            "{} {} {}",
            timeline.len(),
            last.time,
            last.text.len()
        ))
    });
    overview["Remedies"] = json!(condition::remedies(&view, &handle.recovery()));
    overview
}

fn node(node: &NodeView, usage: Option<&Result<Usage, String>>) -> NodeOverview {
    let troubles = node
        .port_troubles
        .iter()
        .map(|trouble| &trouble.words)
        .chain([&node.facts.engine_trouble]);
    let measured = usage
        .and_then(|usage| usage.as_ref().ok())
        .map(|usage| NodeUsage {
            load: usage.load,
            processor: usage.processor,
            memory_bytes: usage.memory_bytes,
            memory_used_bytes: usage.memory_used_bytes,
            disks: usage.disks.clone(),
            uptime_seconds: usage.uptime_seconds,
        });
    NodeOverview {
        id: node.id.to_string(),
        name: if node.hostname.is_empty() {
            node.id.to_string()
        } else {
            node.hostname.clone()
        },
        status: status_word(node).to_owned(),
        availability: spec::word(node.spec.availability),
        role: node.spec.role.clone(),
        addresses: node.addresses.clone(),
        version: node.facts.agent_version.clone(),
        engine_version: node.facts.engine_version.clone(),
        has_lost_engine: node.facts.has_lost_engine(),
        architecture: node.facts.architecture.clone(),
        processors: node.facts.nano_cpus as f64 / 1e9,
        joined_at: node.created_at.as_secs(),
        troubles: troubles
            .filter(|words| !words.is_empty())
            .cloned()
            .collect(),
        usage: measured,
        usage_trouble: usage.and_then(|usage| usage.as_ref().err()).cloned(),
        ..Default::default()
    }
}

/// The status of a node in one word.
pub(crate) fn status_word(node: &NodeView) -> &'static str {
    match node.status {
        _ if node.has_left => "left",
        NodeStatus::Ready => "ready",
        NodeStatus::Down => "down",
        NodeStatus::Away => "restarting",
        NodeStatus::Unknown => "unknown",
    }
}

fn service(
    view: &ClusterView,
    service: &ServiceView,
    running: u64,
    failures: &Failures<'_>,
) -> Value {
    let (mode, id) = (&service.spec.mode, service.id);
    let own = failures
        .range((id, Slot::Number(0))..)
        .take_while(|((service, _), _)| *service == id);
    let ports = service.ports.iter().map(|port| {
        format!(
            "{}:{}/{}",
            port.published_port, port.target_port, port.protocol
        )
    });
    let conflicts = service.conflicts.iter().map(
        |one| json!({"Author": node_name(view, one.author), "Time": one.written_at.as_secs()}),
    );
    json!({
        "ID": id,
        "Name": service.spec.name,
        "Image": shown_image(&service.spec.container().image),
        "Mode": if mode.is_job() { "job" } else if mode.is_global() { "global" } else { "replicated" },
        "Stack": service.spec.labels.get(ServiceSpec::STACK_LABEL),
        "Job": mode.is_job().then(|| job(view, service)),
        "Running": running,
        "Desired": service.desired_tasks,
        "Replicas": service.spec.mode.slots(),
        "IsFailing": own.into_iter().any(|(_, failure)| failure.is_failing),
        "Ports": Vec::from_iter(ports),
        "Update": service.update.as_ref().map(|update| json!({"IsOver": update.stage.is_over(), "Message": update.message})),
        "CanRollBack": service.previous_spec_json.is_some(),
        "Conflicts": Vec::from_iter(conflicts),
    })
}

/// The schedule of a job, and its last runs that have ended.
fn job(view: &ClusterView, service: &ServiceView) -> Value {
    let mut ended = Vec::from_iter(
        view.tasks
            .values()
            .filter(|task| task.report.service == service.id && task.report.state.is_terminal()),
    );
    ended.sort_by_key(|task| std::cmp::Reverse(task.report.state_at));
    let runs = ended
        .into_iter()
        .take(RUNS_MAX)
        .map(|TaskView { node, report, .. }| {
            json!({
                "ID": report.id.to_string(),
                "Node": node_name(view, *node),
                "State": report.state.as_str(),
                "Error": shortened(&report.error),
                "EndedAt": report.state_at.as_secs(),
            })
        });
    let next = service
        .spec
        .schedule()
        .and_then(|schedule| Some(schedule.show(schedule.next_after(wall_time::now().as_secs())?)));
    json!({"Schedule": service.spec.labels.get(ServiceSpec::SCHEDULE_LABEL), "Next": next, "Runs": Vec::from_iter(runs)})
}

/// An image without its digest, unless only the digest says which version it is.
fn shown_image(image: &str) -> &str {
    let has_tag = |name: &&str| {
        name.rsplit('/')
            .next()
            .is_some_and(|last| last.contains(':'))
    };
    image.split('@').next().filter(has_tag).unwrap_or(image)
}

/// The tasks that have not ended, the last one of slots that have given up, and slots that wait for a node.
fn tasks(
    view: &ClusterView,
    usages: &Usages,
    failures: &Failures<'_>,
) -> (Vec<TaskOverview>, usize) {
    let is_pending = |task: &TaskView| {
        view.pending
            .iter()
            .any(|one| (one.service, one.slot) == (task.report.service, task.report.slot))
    };
    let ended = failures
        .values()
        .filter(|one| one.is_failing && one.successor.is_none())
        .map(|one| one.task);
    let live = view
        .tasks
        .values()
        .filter(|task| failures::is_believed(view, task) && !task.report.state.is_terminal());
    let mut shown: Vec<&TaskView> = ended
        .take(TASKS_MAX)
        .filter(|task| !is_pending(task))
        .chain(live)
        .collect();
    let is_failing = |task: &TaskView| {
        failures
            .get(&(task.report.service, task.report.slot))
            .is_some_and(|one| one.is_failing)
    };
    shown.sort_by_key(|task| task.report.state == TaskState::Running && !is_failing(task));
    let count = shown.len() + view.pending.len();
    let pending = view.pending.iter().filter_map(|slot| {
        let mut object = slot_object(view, (slot.service, slot.slot), failures)?;
        object.id = task_object::pending_id(slot).to_string();
        object.state = "pending".into();
        object.since = view
            .pending_since
            .get(&(slot.service, slot.slot))
            .map(Duration::as_secs);
        let service = view.services.get(&slot.service);
        object.note = shortened(&task_object::in_words_for(service, &slot.reason));
        Some(object)
    });
    let reported = shown.into_iter().filter_map(|task| {
        let report = &task.report;
        let mut object = slot_object(view, (report.service, report.slot), failures)?;
        let usage = usages
            .get(&task.node)
            .and_then(|usage| usage.as_ref().ok()?.tasks.get(&report.id.to_string()));
        object.id = report.id.to_string();
        object.node_id = task.node.to_string();
        object.state = report.state.as_str().into();
        object.since = report.state_at.as_secs().into();
        object.note = shortened(&task_object::error_text(view, task));
        object.restarts = object.restarts.max(report.restarts);
        object.container = Some(&report.container)
            .filter(|id| id.len() == 64 && report.pid.is_some())
            .cloned();
        object.usage = usage.filter(|_| !report.state.is_terminal()).copied();
        Some(object)
    });
    (
        pending.chain(reported).take(TASKS_MAX).collect(),
        count.saturating_sub(TASKS_MAX),
    )
}

fn shortened(text: &str) -> String {
    text.chars().take(failures::REASON_MAX).collect()
}

fn slot_object(
    view: &ClusterView,
    (service, slot): (ServiceId, Slot),
    failures: &Failures<'_>,
) -> Option<TaskOverview> {
    let failure = failures.get(&(service, slot));
    Some(TaskOverview {
        name: slot_name(view, view.services.get(&service)?, slot),
        service_id: service.to_string(),
        slot: slot.to_string(),
        restarts: failure.map_or(0, |failure| failure.restarts),
        is_failing: failure.is_some_and(|failure| failure.is_failing),
        ..Default::default()
    })
}

/// Pairs of ready nodes: those that can't reach each other, and those with a connection. Of the two measurements of a
/// link, the worse one counts.
fn links(view: &ClusterView, usages: &Usages) -> Vec<Value> {
    let ids = |nodes: &[NodeId]| Vec::from_iter(nodes.iter().take(5).map(ToString::to_string));
    let is_ready = |node: &NodeId| {
        view.nodes
            .get(node)
            .is_some_and(|node| node.status == NodeStatus::Ready)
    };
    let mut measured: BTreeMap<[NodeId; 2], [f64; 2]> = BTreeMap::new();
    for (node, usage) in usages
        .iter()
        .filter_map(|(node, usage)| Some((*node, usage.as_ref().ok()?)))
    {
        for (other, link) in usage
            .links
            .iter()
            .filter_map(|(other, link)| Some((other.parse::<NodeId>().ok()?, link)))
        {
            if node != other
                && is_ready(&node)
                && is_ready(&other)
                && !view.are_apart(node, other)
                && measured.len() < LINKS_MAX
            {
                let [time, loss] = measured
                    .entry([node.min(other), node.max(other)])
                    .or_default();
                (*time, *loss) = (time.max(link.round_trip_seconds), loss.max(link.loss));
            }
        }
    }
    let apart = view
        .pairs_apart()
        .map(|pair| json!({"Nodes": ids(&pair.nodes), "IsDirect": false, "Relays": ids(&pair.by)}));
    let direct = measured.into_iter().map(|(nodes, [time, loss])| json!({"Nodes": ids(&nodes), "IsDirect": true, "RoundTripSeconds": time, "Loss": loss}));
    apart.chain(direct).take(LINKS_MAX).collect()
}
