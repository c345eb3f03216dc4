//! A snapshot of services and their tasks.

use shoal_api_types::objects::Zone;
use shoal_api_types::objects::{Service, Task};
use shoal_client::{
    client::AgentClient,
    error::CliError,
    query::{Filters, Target},
};
use shoal_scheduler::{
    phrases::{self, Wait},
    spec::ServiceSpec,
};

use super::newest::{Crashed, newest_tasks};
use crate::{format::words::harmless, wait::EarlierUpdates};

/// A snapshot of all services that the command waits for.
pub(super) struct Snapshot {
    /// The services, sorted by name.
    pub(super) services: Vec<ServiceSnapshot>,
    /// Ids of services that don't exist any more.
    gone: Vec<String>,
    /// What there is to say about offline zones. Nobody waits for them.
    pub(super) offline: Vec<String>,
}

/// A snapshot of one service.
pub(super) struct ServiceSnapshot {
    /// The service's name.
    pub(super) name: String,
    /// Number of slots that run the newest spec. For jobs, the number of completed runs.
    pub(super) running: u64,
    /// The number that `running` should reach.
    pub(super) wanted: u64,
    /// State of the service's last update, or "" if there was none.
    pub(super) update: String,
    update_message: String,
    /// Whether the update had succeeded or failed before the command.
    is_earlier: bool,
    is_job: bool,
    pub(super) is_scheduled: bool,
    pub(super) is_of_compose: bool,
    /// Slots whose newest task does not run. For jobs, runs that are not complete. Slots without a task are left out.
    pub(super) waiting: Vec<Slot>,
    pub(super) crashed: Vec<Crashed>,
}

/// A slot that doesn't run.
pub(super) struct Slot {
    /// Service and slot, such as `web.2`.
    pub(super) name: String,
    /// State of the slot's newest task.
    pub(super) state: String,
    /// Why the slot doesn't run. May be empty.
    pub(super) reason: String,
    /// What its node says about the task.
    pub(super) message: String,
    pub(super) has_container: bool,
}

/// Asks the agent for these services.
pub(super) async fn services(
    client: &AgentClient,
    ids: &[String],
) -> Result<Vec<Service>, CliError> {
    let mut filters = Filters::default();
    for id in ids {
        filters.add("id", id);
    }
    let target = Target::new("/services").with("status", true);
    client.get(target.filtered(&filters)).await
}

/// Asks the agent for a snapshot of these services.
pub(super) async fn take(
    client: &AgentClient,
    ids: &[String],
    earlier: &EarlierUpdates,
) -> Result<Snapshot, CliError> {
    let services = services(client, ids).await?;
    let mut by_service = Filters::default().and("_up-to-date", "true");
    for id in ids {
        by_service.add("service", id);
    }
    let target = Target::new("/tasks").filtered(&by_service);
    let tasks: Vec<Task> = client.get(&target).await?;
    let mut snapshot = Snapshot::of(ids, &services, &tasks, earlier);
    let with_zones = Vec::from_iter(services.iter().filter(|one| {
        one.spec.is_per_zone() || phrases::has_offline_zones(&one.update_status.message)
    }));
    if !with_zones.is_empty() {
        let (online, offline): (Vec<_>, Vec<_>) = client
            .get::<Vec<Zone>>(crate::zone::PATH)
            .await?
            .into_iter()
            .partition(|zone| zone.nodes_up > 0);
        for service in with_zones {
            snapshot
                .offline
                .extend(crate::zone::notes(&offline, &service.spec.name));
            snapshot
                .services
                .iter_mut()
                .filter(|one| one.name == service.spec.name)
                .for_each(|one| one.count_by_zone(service, &online, &offline));
        }
    }
    Ok(snapshot)
}

impl Snapshot {
    /// Makes a snapshot from the agent's answers.
    pub(super) fn of(
        ids: &[String],
        services: &[Service],
        tasks: &[Task],
        earlier: &EarlierUpdates,
    ) -> Self {
        let mut snapshots: Vec<_> = services
            .iter()
            .filter(|service| ids.iter().any(|id| id == service.id.as_str()))
            .map(|service| ServiceSnapshot::of(service, tasks, earlier.have(service)))
            .collect();
        snapshots.sort_by(|a, b| a.name.cmp(&b.name));
        let is_there = |id: &&String| services.iter().any(|s| s.id == id.as_str());
        Self {
            services: snapshots,
            offline: Vec::new(),
            gone: ids.iter().filter(|id| !is_there(id)).cloned().collect(),
        }
    }

    /// Whether all services run, all jobs are complete, and no update is in progress.
    pub(super) fn is_complete(&self) -> bool {
        self.services.iter().all(ServiceSnapshot::is_complete)
    }

    /// Whether there is no need to wait until the tasks are stable: each service is a job with completed runs, or this
    /// command's update or rollback has completed. Updates monitor their tasks themselves.
    pub(super) fn is_final(&self) -> bool {
        let is_final = |service: &ServiceSnapshot| {
            // A new global job has no runs until the agent has chosen nodes for it.
            let has_run = service.is_job && service.running > 0;
            has_run
                || (!service.is_earlier
                    && matches!(service.update.as_str(), "completed" | "rollback_completed"))
        };
        self.services.iter().all(is_final)
    }

    /// Why the change has failed, if it has. A rollback is a failure unless the user asked for it.
    pub(super) fn failure(&self, rollback_ordered: bool) -> Option<String> {
        if let Some(id) = self.gone.first() {
            return Some(format!("service {id} was removed in the meantime"));
        }
        // A service whose update was paused earlier stays as it is. That is reported when all others run.
        let mut others = self.services.iter().filter(|service| !service.is_held());
        let others_run = others.all(ServiceSnapshot::is_complete);
        let counts = |service: &&ServiceSnapshot| match service.is_earlier {
            true => others_run && service.is_held(),
            false => true,
        };
        let mut services = self.services.iter().filter(counts);
        services.find_map(|service| service.failure(rollback_ordered))
    }

    /// The reasons why slots don't run. `None` if all slots run, or if a slot that doesn't run may still start.
    pub(super) fn blocked(&self) -> Option<String> {
        let slots: Vec<&Slot> = self.services.iter().flat_map(|s| &s.waiting).collect();
        let missing: u64 = self.services.iter().map(ServiceSnapshot::missing).sum();
        let all_known = slots.len() as u64 >= missing;
        (missing > 0 && all_known && slots.iter().all(|slot| slot.is_blocked()))
            .then(|| self.reasons().join("\n"))
    }

    /// The reasons why services are not complete: one line for each slot that doesn't run. A service without such slots
    /// gets one line.
    pub(super) fn reasons(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for service in self
            .services
            .iter()
            .filter(|service| !service.is_complete())
        {
            if service.waiting.is_empty() {
                lines.push(format!(
                    "{}: {} of {} run",
                    service.name, service.running, service.wanted
                ));
            }
            lines.extend(service.waiting.iter().map(Slot::line));
        }
        lines.extend(self.offline.iter().cloned());
        lines
    }
}

impl Slot {
    /// Whether waiting alone won't make it run.
    pub(super) fn is_blocked(&self) -> bool {
        !self.reason.is_empty()
            && Wait::of(&self.reason) != Wait::Move
            && matches!(self.state.as_str(), "pending" | "rejected" | "failed")
    }

    fn line(&self) -> String {
        match self.reason.as_str() {
            "" => format!("{}: {}", self.name, self.state),
            reason => format!("{}: {}: {reason}", self.name, self.state),
        }
    }
}

impl ServiceSnapshot {
    fn of(service: &Service, tasks: &[Task], is_earlier: bool) -> Self {
        let id = service.id.as_str();
        let name = service.spec.name.clone();
        let mode = &service.spec.mode;
        let is_job = mode.is_job();
        let status = service.service_status.clone().unwrap_or_default();
        // The list of tasks is not enough for this: nodes forget old runs.
        let completed = status.completed_tasks;
        let desired = status.desired_tasks;
        // Such a job runs later.
        let is_scheduled = service.spec.labels.contains_key("shoal.schedule");
        let wanted = match () {
            () if is_scheduled => 0,
            () if mode.replicated.is_some() => mode.slots(),
            () if mode.replicated_job.is_some() => mode
                .replicated_job
                .and_then(|job| job.total_completions)
                .unwrap_or(1),
            // As on Swarm, the completed runs of a global job are not among its desired tasks.
            () if is_job => completed.saturating_add(desired),
            () => desired,
        };
        let tasks = tasks
            .iter()
            .filter(|task| task.service_id == id && !is_scheduled);
        let crashed = tasks
            .clone()
            .filter(|_| !is_job)
            .filter_map(|task| Crashed::of(task, &name))
            .collect();
        let newest = newest_tasks(tasks, mode.replicated.is_some().then_some(wanted));
        let good = if is_job { "complete" } else { "running" };
        // The goal decides whether an unhealthy task counts.
        let is_good =
            |task: &Task| task.status.state == good && !phrases::is_unhealthy(&task.status.message);
        let running = match is_job {
            true if is_scheduled => 0,
            true => completed,
            false => newest.values().filter(|task| is_good(task)).count() as u64,
        };
        let waiting = newest
            .iter()
            .filter(|(_, task)| !is_good(task))
            .map(|(slot, task)| Slot {
                name: format!("{name}.{slot}"),
                state: task.status.state.clone(),
                reason: harmless(&task.status.err),
                message: harmless(&task.status.message),
                has_container: !task.container_id().is_empty(),
            });
        Self {
            waiting: waiting.collect(),
            crashed,
            running,
            wanted,
            update: service.update_status.state.clone(),
            update_message: service.update_status.message.clone(),
            is_earlier,
            is_job,
            is_scheduled,
            is_of_compose: (service.spec.labels).contains_key(ServiceSpec::DIALECT_LABEL),
            name,
        }
    }

    /// Counts the tasks of the zones that are online. The wait is over when only offline zones are behind.
    fn count_by_zone(&mut self, service: &Service, online: &[Zone], offline: &[Zone]) {
        let name = &service.spec.name;
        let [online, offline] = [online, offline].map(|zones| {
            Vec::from_iter(zones.iter().filter_map(|zone| {
                Some((
                    &zone.name,
                    zone.services.iter().find(|one| one.name == *name)?,
                ))
            }))
        });
        if self.is_updating()
            && online.iter().all(|(_, one)| !one.behind)
            && offline.iter().any(|(_, one)| one.behind)
        {
            self.update.clear();
        }
        if !service.spec.is_per_zone() {
            self.wanted = self
                .wanted
                .saturating_sub(offline.iter().map(|(_, one)| one.running).sum());
            return;
        }
        if self.is_scheduled {
            return;
        }
        self.wanted = online.iter().map(|(_, one)| one.wanted).sum();
        self.running = online
            .iter()
            .filter(|(_, one)| !one.behind)
            .map(|(_, one)| one.wanted)
            .sum();
        let is_first = |zone: &str| {
            service
                .spec
                .labels
                .get(ServiceSpec::FIRST_ZONES_LABEL)
                .is_some_and(|all| all.split(',').any(|one| one.trim() == zone))
        };
        let first = offline
            .iter()
            .find(|(zone, one)| one.behind && is_first(zone) && self.is_updating());
        let awaited = first
            .map(|(zone, _)| format!("waits for zone {zone}, which comes first and is offline"))
            .unwrap_or_default();
        let failed = self.waiting.iter().find(|slot| slot.is_blocked());
        self.waiting = online
            .iter()
            .filter(|(_, one)| one.behind)
            .map(|(zone, one)| {
                let (state, reason) = match failed {
                    _ if !one.pending.is_empty() => ("pending", one.pending.as_str()),
                    Some(slot) if one.running < one.wanted => {
                        (slot.state.as_str(), slot.reason.as_str())
                    }
                    _ => ("behind", awaited.as_str()),
                };
                Slot {
                    name: format!("{name}@{zone}"),
                    state: state.to_owned(),
                    reason: reason.to_owned(),
                    message: String::new(),
                    has_container: false,
                }
            })
            .collect();
    }

    pub(super) fn is_complete(&self) -> bool {
        self.running >= self.wanted && !self.is_updating()
    }

    /// Whether an update or a rollback is in progress.
    pub(super) fn is_updating(&self) -> bool {
        matches!(self.update.as_str(), "updating" | "rollback_started")
    }

    /// Whether slots don't run because an update was paused before the command.
    fn is_held(&self) -> bool {
        let is_paused = matches!(self.update.as_str(), "paused" | "rollback_paused");
        self.is_earlier && is_paused && !self.is_complete()
    }

    fn failure(&self, rollback_ordered: bool) -> Option<String> {
        let what = match self.update.as_str() {
            "paused" => "update paused",
            "rollback_paused" => "rollback paused",
            "rollback_started" | "rollback_completed" if !rollback_ordered => "update rolled back",
            _ => return None,
        };
        let message = harmless(&self.update_message);
        // Most messages begin with the same words.
        Some(match message.starts_with(what) {
            true => format!("service {}: {message}", self.name),
            false => format!("service {}: {what}: {message}", self.name),
        })
    }

    fn missing(&self) -> u64 {
        self.wanted.saturating_sub(self.running)
    }
}

#[cfg(test)]
mod tests;
