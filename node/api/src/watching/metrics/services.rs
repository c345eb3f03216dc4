//! The metrics of each service: its replicas in the cluster, and its tasks and traffic on this node.

use std::collections::BTreeMap;

use shoal_net::balancer::Traffic;
use shoal_scheduler::{
    task::ServiceId,
    view::{ClusterView, ServiceView},
};

use super::text::{Text, labels};
use crate::{
    backend::handle::AgentHandle,
    monitor::{Subject, usage::Reading},
    services::service_object::running_tasks,
};

/// The maximum number of services with series of their own. The oldest come first.
const SERVICES_MAX: usize = 500;

/// Writes one series for each service.
struct ByService<'a>(&'a mut Text, &'a [&'a ServiceView]);

impl ByService<'_> {
    fn add(&mut self, name: &str, help: &str, value: impl Fn(&ServiceView) -> Option<f64>) {
        let series = self
            .1
            .iter()
            .filter_map(|service| Some((service.spec.name.as_str(), value(service)?)));
        self.0.by(name, help, "service", series);
    }
}

pub(super) async fn add(
    text: &mut Text,
    handle: &AgentHandle,
    view: &ClusterView,
    reading: &Reading,
) {
    let mut services: Vec<&ServiceView> = view.services.values().collect();
    services.sort_by_key(|service| (service.recorded_at, service.id));
    services.truncate(SERVICES_MAX);
    let (running, counts, mut each) = (
        running_tasks(view),
        handle.monitor.observations.borrow().clone(),
        ByService(text, &services),
    );
    let count = |all: &BTreeMap<ServiceId, u64>, service: &ServiceView| {
        Some(all.get(&service.id).copied().unwrap_or(0) as f64)
    };
    let mut pending = BTreeMap::new();
    view.pending
        .iter()
        .for_each(|slot| *pending.entry(slot.service).or_default() += 1);
    each.add(
        "shoal_service_desired_tasks",
        "Tasks that should run in the cluster. Jobs are left out.",
        |one| one.job.is_none().then_some(one.desired_tasks as f64),
    );
    each.add(
        "shoal_service_running_tasks",
        "Tasks that run in the cluster.",
        |one| count(&running, one),
    );
    each.add(
        "shoal_service_pending_tasks",
        "Slots that have no node.",
        |one| count(&pending, one),
    );
    each.add(
        "shoal_service_failing",
        "1 if the service does not stay up, can't start, or is a job that has failed.",
        |one| Some(counts.alarms.contains_key(&Subject::Service(one.id)).into()),
    );
    each.add(
        "shoal_task_restarts_total",
        "Restarts of tasks on this node.",
        |one| count(&counts.restarts, one),
    );
    let used = |service: &ServiceView| reading.services.get(&service.id);
    each.add(
        "shoal_task_cpu_seconds_total",
        "Processor time of tasks on this node.",
        |one| Some(used(one)?.processor_seconds),
    );
    each.add(
        "shoal_task_memory_bytes",
        "Memory of tasks on this node.",
        |one| Some(used(one)?.memory_bytes as f64),
    );
    each.add(
        "shoal_task_received_bytes_total",
        "Bytes that containers on this node have received.",
        |one| Some(used(one)?.network?[0] as f64),
    );
    each.add(
        "shoal_task_sent_bytes_total",
        "Bytes that containers on this node have sent.",
        |one| Some(used(one)?.network?[1] as f64),
    );
    states(text, view, &services);
    let named = services
        .iter()
        .map(|service| (service.id, service.spec.name.clone()));
    let named = Vec::from_iter(named);
    balancer(text, &handle.traffic.read(named).await);
    let node = handle.traffic.of_node();
    text.one(
        "shoal_balancer_closed_at_limit_total",
        "Connections that were closed to make room for others.",
        node.closed_at_limit as f64,
    );
    text.by(
        "shoal_tunnel_packets_total",
        "Packets between containers of different machines, by what became of them.",
        "outcome",
        node.packets
            .iter()
            .map(|(outcome, count)| (*outcome, *count as f64)),
    );
}

fn states(text: &mut Text, view: &ClusterView, services: &[&ServiceView]) {
    let names: BTreeMap<ServiceId, &str> = services
        .iter()
        .map(|service| (service.id, service.spec.name.as_str()))
        .collect();
    let mut counts = BTreeMap::new();
    for task in view
        .tasks
        .values()
        .filter(|task| task.node == view.this_node)
    {
        if let Some(name) = names.get(&task.report.service) {
            *counts
                .entry(labels([
                    ("service", name),
                    ("state", task.report.state.as_str()),
                ]))
                .or_default() += 1.0;
        }
    }
    text.add(
        "shoal_tasks",
        "Tasks on this node by state, including the ended ones that it remembers.",
        counts,
    );
}

fn balancer(text: &mut Text, traffic: &[Traffic]) {
    let mut add = |name: &str, help: &str, value: fn(&Traffic) -> u64| {
        text.by(
            name,
            help,
            "service",
            traffic
                .iter()
                .map(|one| (one.name.as_str(), value(one) as f64)),
        );
    };
    add(
        "shoal_balancer_open_connections",
        "Open TCP connections of this node's clients.",
        |one| one.connections,
    );
    add(
        "shoal_balancer_connections_total",
        "TCP connections of this node's clients.",
        |one| one.connections_total,
    );
    add(
        "shoal_balancer_flows_total",
        "UDP flows of this node's clients.",
        |one| one.flows_total,
    );
    add(
        "shoal_balancer_received_bytes_total",
        "Bytes from this node's clients to tasks.",
        |one| one.bytes_to_tasks,
    );
    add(
        "shoal_balancer_sent_bytes_total",
        "Bytes from tasks to this node's clients.",
        |one| one.bytes_from_tasks,
    );
    add(
        "shoal_balancer_retries_total",
        "Failed attempts to reach a task.",
        |one| one.passed_over,
    );
    let failures = traffic.iter().flat_map(|one| {
        let reasons = [("no_task", one.no_task), ("too_many_connections", one.full)];
        reasons.map(|(reason, count)| {
            (
                labels([("service", &one.name), ("reason", reason)]),
                count as f64,
            )
        })
    });
    text.add(
        "shoal_balancer_failures_total",
        "Clients that reached no task.",
        failures,
    );
}
