//! What is wrong in the cluster now: dead nodes and engines, services that don't stay up or can't start, and disks that are nearly full.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};
use shoal_api_types::restoring;
use shoal_membership::NodeId;
use shoal_scheduler::{
    spec::Extras,
    task::{ServiceId, TaskState},
    view::{ClusterView, NodeStatus, NodeView, ServiceView, TaskView, Trouble, harmless},
};

use super::{
    disks::NEARLY_FULL_PERCENT,
    failures::{self, Failure},
};

/// A service raises an alarm if a slot has crashed this many times, and still fails.
const CRASHES_FOR_ALARM: u64 = 3;
/// A restore has fetched its data before it stops a service, so it seldom needs longer than this.
const RESTORE_TIME_MAX: Duration = Duration::from_secs(120);

/// What an alarm is about. Alarms are shown in this order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Subject {
    /// The node with this id is down.
    Node(String),
    /// A disk of the node with this id is nearly full.
    Disk(String),
    /// The container engine of the node with this id does not answer.
    Engine(String),
    /// This node and another one hold different states of the cluster, and syncs don't change that.
    State,
    /// The service does not stay up, can't start, or can't be reached.
    Service(ServiceId),
    /// No machine of this zone holds this floating address.
    Address(String, std::net::IpAddr),
    /// Visitors of this URL see an error.
    Site(String),
    /// The certificate of this URL is near its end, or some of its tasks don't answer.
    SiteWarning(String),
    /// The copies of the slot with this name keep failing, or are damaged.
    Copies(String),
    /// The image of the service with this name can't be copied.
    Image(String),
    /// Scheduled backups fail, or the last backup is damaged.
    Backups,
    /// The slot with this name has got older data, at this time in seconds since 1970.
    Restore(String, u64),
}

/// The alarms, each with a sentence for people.
pub(crate) type Alarms = BTreeMap<Subject, String>;

/// The current alarms. An alarm of a node or service in `before` stays until that has recovered.
pub(super) fn current(view: &ClusterView, before: &Alarms, now: Duration) -> Alarms {
    let (mut alarms, troubles) = (Alarms::new(), view.troubles(now));
    for node in view.nodes.values().filter(|node| !node.has_left) {
        let (subject, name) = (Subject::Node(node.id.to_string()), &node.hostname);
        let is_down = troubles.contains(&Trouble::Down(node.id));
        if is_down || (node.status != NodeStatus::Ready && before.contains_key(&subject)) {
            alarms.insert(subject, format!("{name} is down"));
        }
        if troubles.contains(&Trouble::Engine(node.id)) {
            alarms.insert(
                Subject::Engine(node.id.to_string()),
                format!("{name} can't run containers: its container engine does not answer"),
            );
        }
        alarms.extend(disk_alarm(node).map(|text| (Subject::Disk(node.id.to_string()), text)));
    }
    for failure in failures::all(view, now)
        .values()
        .filter(|one| one.is_failing)
    {
        let (subject, report) = (Subject::Service(failure.service.id), &failure.task.report);
        let is_refused = report.state == TaskState::Rejected && failure.successor.is_none();
        if failure.restarts >= CRASHES_FOR_ALARM
            || failure.has_given_up()
            || is_refused
            || before.contains_key(&subject)
        {
            alarms
                .entry(subject)
                .or_insert_with(|| failure_text(view, failure));
        }
    }
    for trouble in &troubles {
        if let Trouble::Waits(id, slot, reason) = trouble
            && let Some(service) = view.services.get(id)
        {
            let reason: String = reason.chars().take(failures::REASON_MAX).collect();
            alarms.entry(Subject::Service(*id)).or_insert_with(|| {
                format!(
                    "{} can't start: {reason}",
                    failures::slot_name(view, service, *slot)
                )
            });
        }
    }
    if view
        .nodes
        .values()
        .any(|node| !node.port_troubles.is_empty())
    {
        for service in view.services.values() {
            if let Some(text) = super::paths::alarm(view, service) {
                alarms.entry(Subject::Service(service.id)).or_insert(text);
            }
        }
    }
    for service in view.services.values() {
        alarms.extend(
            unfinished_restore(service, now).map(|text| (Subject::Service(service.id), text)),
        );
    }
    for (service, text) in view
        .tasks
        .values()
        .filter_map(|task| trouble_of(view, task))
    {
        alarms.entry(Subject::Service(service)).or_insert(text);
    }
    for (subject, text) in before {
        if matches!(subject, Subject::Service(id) if !has_recovered(view, *id, now)) {
            alarms
                .entry(subject.clone())
                .or_insert_with(|| text.clone());
        }
    }
    alarms
}

/// What is wrong with a task that goes on all the same.
pub(super) fn trouble_of(view: &ClusterView, task: &TaskView) -> Option<(ServiceId, String)> {
    let report = &task.report;
    let goes_on = task.node_is_alive && (report.is_halted() || !report.state.is_terminal());
    let trouble = match report.error.as_str() {
        "" => report.is_unhealthy().then_some(Extras::UNHEALTHY)?,
        error => error,
    };
    let service = view.services.get(&report.service).filter(|_| goes_on)?;
    let (name, node) = (&service.spec.name, failures::node_name(view, task.node));
    Some((
        service.id,
        harmless(&format!("{name} on {node}: {trouble:.400}")),
    ))
}

fn unfinished_restore(service: &ServiceView, now: Duration) -> Option<String> {
    restoring::unfinished(&service.spec)
        .filter(|_| now.saturating_sub(service.updated_at) >= RESTORE_TIME_MAX)
}

fn failure_text(view: &ClusterView, failure: &Failure<'_>) -> String {
    let what = match failure.task.report.state {
        TaskState::Rejected => "can't start",
        _ if failure.service.job.is_some() => "has failed",
        _ => "does not stay up",
    };
    let code = failure
        .task
        .report
        .exit_code
        .map(|code| format!(" (exit code {code})"))
        .unwrap_or_default();
    let (name, node) = (
        &failure.service.spec.name,
        failures::node_name(view, failure.task.node),
    );
    format!("{name} {what} on {node}: {}{code}", failure.reason())
}

fn disk_alarm(node: &NodeView) -> Option<String> {
    let name = &node.hostname;
    match node.facts.full_disks.first() {
        Some(folder) => Some(format!(
            "The disk of {name} is nearly full: over {NEARLY_FULL_PERCENT} % is used at {folder}"
        )),
        None => node
            .disk_trouble()
            .map(|trouble| format!("{name}: {trouble}")),
    }
}

/// Whether a service has shown that it works, or its owner has stopped its container. A failure can also vanish because its machine has died.
fn has_recovered(view: &ClusterView, id: ServiceId, now: Duration) -> bool {
    let is_steady = |task: &&TaskView| {
        let since = task
            .report
            .ran_at
            .filter(|_| task.node_is_alive && task.report.state == TaskState::Running);
        let is_stopped =
            task.node_is_alive && task.report.is_halted() && task.report.error.is_empty();
        task.report.service == id
            && (is_stopped
                || since.is_some_and(|since| now.saturating_sub(since) >= failures::RECOVERY_MIN))
    };
    view.services
        .get(&id)
        .is_none_or(|service| match service.job {
            Some(job) => job.completed > 0 && job.failed == 0,
            None => view.tasks.values().filter(is_steady).count() as u64 >= service.desired_tasks,
        })
}

impl Subject {
    /// The node that is down.
    pub(super) fn dead_node(&self) -> Option<NodeId> {
        match self {
            Self::Node(id) => id.parse().ok(),
            _ => None,
        }
    }

    /// Whether it tells of one event, so that its end is no news.
    pub(super) const fn is_event(&self) -> bool {
        matches!(self, Self::Restore(..))
    }

    /// A word for programs: what has happened when the alarm begins, or when it ends.
    pub(super) fn kind(&self, begins: bool) -> &'static str {
        match (self, begins) {
            (Self::Node(_), true) => "node-down",
            (Self::Node(_), false) => "node-up",
            (Self::Service(_), true) => "service-failing",
            (Self::Service(_), false) => "service-recovered",
            (Self::Address(..), true) => "address-down",
            (Self::Address(..), false) => "address-up",
            (Self::Site(_), true) => "site-broken",
            (Self::SiteWarning(_), true) => "site-warning",
            (Self::Site(_) | Self::SiteWarning(_), false) => "site-recovered",
            (Self::Engine(_), true) => "engine-down",
            (Self::Engine(_), false) => "engine-up",
            (Self::State, true) => "state-differs",
            (Self::State, false) => "state-agrees",
            (Self::Disk(_), true) => "disk-full",
            (Self::Disk(_), false) => "disk-recovered",
            (Self::Copies(_) | Self::Image(_), true) => "copies-failing",
            (Self::Copies(_) | Self::Image(_), false) => "copies-recovered",
            (Self::Backups, true) => "backups-failing",
            (Self::Backups, false) => "backups-recovered",
            (Self::Restore(..), _) => "data-restored",
        }
    }

    /// The sentence for the end of the alarm. `old` is that of its beginning.
    pub(super) fn all_clear(&self, view: &ClusterView, old: &str) -> String {
        let node = |id: &str| {
            Some(
                &view
                    .nodes
                    .get(&id.parse().ok()?)
                    .filter(|node| !node.has_left)?
                    .hostname,
            )
        };
        let service = |name: &str| view.services.values().find(|one| one.spec.name == name);
        let is_served = |url: &str| {
            let mut sites = view
                .services
                .values()
                .filter(|one| one.desired_tasks > 0)
                .flat_map(|one| one.spec.sites());
            sites.any(|site| {
                url.ends_with(&format!(
                    "://{}{}",
                    site.host,
                    site.path.trim_end_matches('/')
                ))
            })
        };
        let recovered = match self {
            Self::Address(zone, address) => view
                .spec
                .floating_addresses(zone)
                .contains(address)
                .then(|| format!("A machine holds {address} again")),
            Self::Site(url) => is_served(url).then(|| format!("{url} works again")),
            Self::SiteWarning(url) => {
                is_served(url).then(|| format!("{url} no longer needs attention"))
            }
            Self::Copies(slot) => slot
                .rsplit_once('.')
                .and_then(|(name, _)| service(name)?.spec.copies())
                .map(|_| format!("The copies of {slot} are good again")),
            Self::Image(name) => {
                service(name).map(|_| format!("The image of {name} has its copies"))
            }
            Self::Backups => shoal_api_types::protection::schedule_secret(view)
                .map(|_| "Backups work again".to_owned()),
            Self::Restore(..) => None,
            Self::State => {
                Some("No machine that is up disagrees on the cluster's state any more".to_owned())
            }
            Self::Node(id) => node(id).map(|name| format!("{name} is back")),
            Self::Engine(id) => node(id).map(|name| format!("{name} can run containers again")),
            Self::Disk(id) => node(id).map(|name| format!("The disk of {name} is fine again")),
            Self::Service(id) => view.services.get(id).and_then(|service| match service.job {
                Some(_) => Some(format!("{} no longer fails", service.spec.name)),
                None => {
                    let mut own = view
                        .tasks
                        .values()
                        .filter(|task| task.report.service == *id);
                    (service.desired_tasks > 0 && !own.any(|task| task.report.is_halted()))
                        .then(|| format!("{} runs again", service.spec.name))
                }
            }),
        };
        recovered.unwrap_or_else(|| format!("Over, because it was removed or stopped: {old}"))
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::failures::tests::{SECOND, crashed, run},
        *,
    };

    #[test]
    fn a_restore_that_leaves_a_shop_stopped_raises_an_alarm() {
        let spec =
            serde_json::json!({"Name": "till", "Labels": {restoring::ZONES_LABEL: "shop-1"}});
        let view = shoal_samples::view("n", &[shoal_samples::service(1, &spec.to_string())]);
        let [early, late] = [60, 120].map(|time| current(&view, &Alarms::new(), SECOND * time));
        assert!(early.is_empty());
        assert!(
            late[&Subject::Service(ServiceId(1))].starts_with("till is stopped in zone shop-1")
        );
    }

    #[test]
    fn a_crash_loop_is_one_alarm_until_a_task_stays_up() {
        let early = crashed(|next| next.restarts = 1);
        assert!(current(&early, &Alarms::new(), SECOND * 110).is_empty());
        let alarms = current(&crashed(|_| ()), &Alarms::new(), SECOND * 110);
        assert_eq!(
            Vec::from_iter(alarms.values()),
            ["web does not stay up on pi: a command was not found (exit code 127)"]
        );
        assert_eq!(current(&crashed(run), &alarms, SECOND * 120), alarms);
        assert!(current(&crashed(run), &alarms, SECOND * 130).is_empty());
    }

    #[test]
    fn an_unhealthy_container_raises_an_alarm_while_its_check_fails() {
        for state in [TaskState::Starting, TaskState::Running] {
            let sick = crashed(|next| {
                run(next);
                (next.state, next.restarts) = (state, 0);
                next.message = format!("started; {}", Extras::UNHEALTHY);
            });
            let alarms = current(&sick, &Alarms::new(), SECOND * 999);
            assert_eq!(
                Vec::from_iter(alarms.values()),
                ["web on pi: its health check fails"]
            );
            assert!(current(&crashed(run), &alarms, SECOND * 999).is_empty());
            let stopped = crashed(|next| {
                run(next);
                (next.state, next.pid) = (TaskState::Shutdown, Some(0));
                next.state_at = SECOND * 113;
            });
            assert!(current(&stopped, &alarms, SECOND * 999).is_empty());
        }
    }

    #[test]
    fn a_failed_job_has_not_recovered_only_because_its_machine_has_died() {
        let mut view = crashed(|_| ());
        let set_job = |view: &mut ClusterView, completed| {
            let job = shoal_scheduler::view::JobView {
                iteration: 0,
                completed,
                failed: 0,
            };
            view.services
                .values_mut()
                .for_each(|service| service.job = Some(job));
        };
        set_job(&mut view, 0);
        let alarms = current(&view, &Alarms::new(), SECOND * 110);
        assert_eq!(alarms.len(), 1);
        view.tasks
            .values_mut()
            .for_each(|task| task.node_is_alive = false);
        assert_eq!(current(&view, &alarms, SECOND * 120), alarms);
        set_job(&mut view, 1);
        assert!(current(&view, &alarms, SECOND * 130).is_empty());
    }

    #[test]
    fn a_dead_node_is_not_back_only_because_this_agent_has_restarted() {
        let after = |status, before: &Alarms| {
            let mut view = crashed(run);
            view.nodes.values_mut().last().unwrap().status = status;
            current(&view, before, SECOND * 999)
        };
        assert!(after(NodeStatus::Unknown, &Alarms::new()).is_empty());
        let down = after(NodeStatus::Down, &Alarms::new());
        assert_eq!(down.len(), 1);
        assert_eq!(after(NodeStatus::Unknown, &down), down);
        assert!(after(NodeStatus::Ready, &down).is_empty());
    }
}
