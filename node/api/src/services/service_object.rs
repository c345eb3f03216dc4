//! A service in Docker's format.

use std::collections::BTreeMap;

use serde_json::value::RawValue;
use shoal_api_types::objects::{
    self, Endpoint, JobStatus, Service, ServiceExtras, ServiceStatus, Version, VirtualIp,
    WantedEndpoint,
};
use shoal_scheduler::{
    sites,
    task::{ServiceId, Slot, TaskId, TaskState},
    view::{ClusterView, Conflict, ServiceView, UpdateStatus},
};

use super::{spec_json, spec_json::Form};
use crate::{http::date::rfc3339, networks::addresses::Addresses};

pub(crate) fn of(
    view: &ClusterView,
    service: &ServiceView,
    form: Form,
    status: Option<ServiceStatus>,
    addresses: &Addresses<'_>,
) -> serde_json::Result<Service<Box<RawValue>>> {
    let conflicts = &service.conflicts;
    let site_troubles = site_troubles(view, service);
    let previous = service.previous_spec_json.as_deref();
    Ok(Service {
        id: service.id.to_string(),
        version: Version {
            index: service.version,
        },
        created_at: rfc3339(service.created_at),
        updated_at: rfc3339(service.updated_at),
        spec: spec_json::spec(view, service, form)?,
        previous_spec: previous.and_then(|text| spec_json::earlier(view, text)),
        endpoint: endpoint(service, addresses),
        update_status: service
            .update
            .as_ref()
            .map(|status| update_status(view, status))
            .unwrap_or_default(),
        service_status: status,
        job_status: service.job.map(|job| JobStatus {
            job_iteration: Version {
                index: job.iteration,
            },
            last_execution: rfc3339(service.updated_at),
        }),
        shoal: (!conflicts.is_empty() || !site_troubles.is_empty()).then(|| ServiceExtras {
            conflicts: conflicts.iter().map(conflict).collect(),
            site_troubles,
        }),
    })
}

fn update_status(view: &ClusterView, status: &UpdateStatus) -> objects::UpdateStatus {
    objects::UpdateStatus {
        state: status.stage.as_str().to_owned(),
        started_at: rfc3339(status.started_at),
        completed_at: status.ended_at.map(rfc3339).unwrap_or_default(),
        message: update_message(view, &status.message),
    }
}

/// What is wrong with the websites of a service, and which of them wait for their first certificate.
fn site_troubles(view: &ClusterView, service: &ServiceView) -> Vec<String> {
    let mut troubles = sites::troubles(view, service);
    troubles.extend(sites::awaited(view, service));
    troubles
}

/// The message about an update. Swarm's texts name the task that failed only by its id. If this node still knows this
/// task, its name and its error are added.
fn update_message(view: &ClusterView, message: &str) -> String {
    let last = message.rsplit(' ').next();
    let id = last.and_then(|word| word.parse::<TaskId>().ok());
    let task = id.and_then(|id| {
        let mut tasks = view.tasks.values();
        tasks.find(|task| task.report.id == id)
    });
    let Some(task) = task else {
        return message.to_owned();
    };
    let report = &task.report;
    let slot = match report.slot {
        Slot::Number(number) => number.to_string(),
        Slot::Node(id) => {
            let node = view.nodes.get(&id);
            node.map_or_else(|| id.to_string(), |node| node.hostname.clone())
        }
    };
    let name = format!("{}.{slot}", report.service_name);
    match report.error.as_str() {
        "" => format!("{message} ({name})"),
        error => format!("{message} ({name}: {error})"),
    }
}

/// The endpoint of a service. As on Swarm, the endpoint's spec is empty if the service has neither ports nor networks.
fn endpoint(service: &ServiceView, addresses: &Addresses<'_>) -> Endpoint {
    let has_networks = !service.spec.task_template.networks.is_empty();
    let mode = service.spec.endpoint_spec.as_ref();
    let mode = mode.map(|spec| spec.mode.as_str());
    let mode = mode.filter(|mode| !mode.is_empty()).unwrap_or("vip");
    let ports = service.spec.ports();
    let virtual_ips = addresses.of_service(service).into_iter();
    let virtual_ips = virtual_ips.map(|(network_id, address)| VirtualIp {
        network_id: network_id.to_string(),
        addr: address.to_string(),
    });
    Endpoint {
        spec: WantedEndpoint {
            mode: (has_networks || !ports.is_empty()).then(|| mode.to_owned()),
            ports: ports.to_vec(),
        },
        ports: service.ports.clone(),
        virtual_ips: virtual_ips.collect(),
    }
}

fn conflict(conflict: &Conflict) -> objects::Conflict<Box<RawValue>> {
    objects::Conflict {
        author: conflict.author.to_string(),
        written_at: rfc3339(conflict.written_at),
        removed: conflict.spec_json.is_none(),
        spec: conflict.spec_json.as_deref().and_then(spec_json::embed),
    }
}

/// Counts the running tasks of each service. Tasks on dead nodes and tasks that are to stop don't count.
pub(crate) fn running_tasks(view: &ClusterView) -> BTreeMap<ServiceId, u64> {
    let mut running = BTreeMap::new();
    for task in view.tasks.values() {
        let report = &task.report;
        if task.node_is_alive
            && report.state == TaskState::Running
            && report.desired == TaskState::Running
        {
            *running.entry(report.service).or_default() += 1;
        }
    }
    running
}

/// Docker's `ServiceStatus`.
pub(crate) fn status(service: &ServiceView, running: u64) -> ServiceStatus {
    ServiceStatus {
        running_tasks: running,
        desired_tasks: service.desired_tasks,
        completed_tasks: service.job.map_or(0, |job| job.completed),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use shoal_samples as samples;
    use shoal_scheduler::{observed::PortTrouble, spec::Protocol};

    use super::*;

    /// Otherwise, a deployment seems to be complete although the site does not answer over HTTPS yet.
    #[test]
    fn a_site_without_a_certificate_waits_for_it_until_a_node_reports_a_failure() {
        let spec = r#"{"Name":"blog","Labels":{"shoal.host":"a.org,a.org/shop,photos"}}"#;
        let blog = samples::service(1, spec);
        let mut view = samples::view("back", &[]);
        let told = site_troubles(&view, &blog);
        assert_eq!(told.len(), 1, "{told:?}");
        assert!(
            told[0].starts_with("https://a.org has no certificate yet"),
            "{told:?}"
        );
        let mut machine = samples::node(2);
        machine.port_troubles = vec![PortTrouble {
            port: 443,
            protocol: Protocol::Tcp,
            words: "port 80 is closed".into(),
            site: "a.org".into(),
            network: None,
        }];
        view.nodes.insert(machine.id, machine);
        let told = site_troubles(&view, &blog);
        assert_eq!(told.len(), 1, "{told:?}");
        assert!(told[0].contains("port 80 is closed"), "{told:?}");
    }

    #[test]
    fn the_message_about_a_failed_update_names_the_slot_and_the_error() {
        let mut view = samples::view("back", &[]);
        let mut failed = samples::task(7, 1, 2, 1);
        let report = Arc::make_mut(&mut failed.report);
        report.service_name = "app_web".into();
        report.error = "task: non-zero exit (3)".into();
        view.tasks.insert(failed.key(), failed);
        let of_task = |id: u128| format!("update paused due to failure of task {}", TaskId(id));
        let told = update_message(&view, &of_task(7));
        let expected = format!("{} (app_web.2: task: non-zero exit (3))", of_task(7));
        assert_eq!(told, expected);
        for other in [of_task(8), "update completed".to_owned()] {
            assert_eq!(update_message(&view, &other), other);
        }
    }
}
