//! Judges a new version of an app by its health checks, its restarts and its sites.

use std::{collections::BTreeSet, time::Duration};

use shoal_membership::NodeId;
use shoal_scheduler::{
    sites::{Answer, SiteState},
    task::{ServiceId, TaskId, TaskReport, TaskState},
    view::{ClusterView, ServiceView, TaskView},
};

use super::{has_data, isolation};
use crate::monitor::failures;

/// A version is good if its tasks have run for so long.
const STEADY: Duration = Duration::from_secs(60);
const CRASHES_MAX: u64 = 3;
/// Programs often crash until their database is ready.
const OTHERS_PATIENCE: Duration = Duration::from_secs(90);
/// A migration of data may take longer than the health check allows.
const UNHEALTHY_MAX: Duration = Duration::from_secs(300);
const TIME_MAX: Duration = Duration::from_secs(1_800);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Good,
    /// With the reason, for users.
    Bad(String),
}

/// What has been seen since an update. Times are since its end.
#[derive(Default)]
pub(super) struct Watch {
    /// The tasks from before it.
    old: BTreeSet<TaskId>,
    /// The sites that did not answer before it.
    silent: BTreeSet<String>,
    /// The names of the services that were unhealthy before it.
    unhealthy: BTreeSet<String>,
    /// The services that had crashed before it, and had not recovered. Going back would not mend them.
    crashing: BTreeSet<ServiceId>,
    /// The services that have had a container, each with its machine.
    started: BTreeSet<(ServiceId, NodeId)>,
    /// Whether a part of the time was not watched.
    has_gap: bool,
    steady: Option<(BTreeSet<TaskId>, Duration)>,
    unhealthy_since: Option<Duration>,
}

/// The names of an app's services with an unhealthy task.
pub(super) fn unhealthy_services(view: &ClusterView, app: &str) -> BTreeSet<String> {
    let services = super::services_of(view, app).into_iter();
    let unhealthy = services.filter(|one| tasks_of(view, one).any(TaskReport::is_unhealthy));
    unhealthy.map(|one| one.spec.name.clone()).collect()
}

/// Whether an app could show that a new version works. One that is stopped as a whole can't, and one that is still starting must
/// wait. One that crashes may need the new version.
pub(super) fn can_be_judged(view: &ClusterView, app: &str, now: Duration) -> bool {
    let services = super::services_of(view, app);
    let crashes = failures::all(view, now).into_values().any(|one| {
        one.is_failing
            && services
                .iter()
                .any(|own| own.id == one.service.id && own.job.is_none())
    });
    crashes || runs(view, app) == Some(true)
}

/// Whether any container of an app runs. `None`: some are starting or crashing.
pub(super) fn runs(view: &ClusterView, app: &str) -> Option<bool> {
    let services = super::services_of(view, app);
    let steady = steady_tasks(view, &services, &unhealthy_services(view, app))?;
    let mut tasks = view.tasks.values().map(|task| &task.report);
    Some(tasks.any(|task| steady.contains(&task.id) && !task.is_halted()))
}

/// The tasks of these services, if all are there, up to date, and healthy or stopped by a user. `unhealthy`: the names of
/// the services whose containers need only run.
pub(super) fn steady_tasks(
    view: &ClusterView,
    services: &[&ServiceView],
    unhealthy: &BTreeSet<String>,
) -> Option<BTreeSet<TaskId>> {
    let mut all = BTreeSet::new();
    for service in services.iter().filter(|one| one.job.is_none()) {
        let good = Vec::from_iter(tasks_of(view, service).filter(|task| {
            (task.state == TaskState::Running && !task.is_unhealthy())
                || (unhealthy.contains(&service.spec.name)
                    && !task.container.is_empty()
                    && !task.state.is_terminal())
                || task.is_halted()
                || (task.state == TaskState::Complete && task.retry_after.is_none())
        }));
        if (good.len() as u64) < service.desired_tasks {
            return None;
        }
        all.extend(good.iter().map(|task| task.id));
    }
    Some(all)
}

fn tasks_of<'a>(
    view: &'a ClusterView,
    service: &'a ServiceView,
) -> impl Iterator<Item = &'a TaskReport> {
    let believed = view
        .tasks
        .values()
        .filter(|task| task.report.service == service.id && failures::is_believed(view, task));
    believed
        .map(|task| &*task.report)
        .filter(|task| service.is_current(task))
}

impl Watch {
    /// Call this just before the update.
    pub(super) fn begin(
        view: &ClusterView,
        sites: &[SiteState],
        unhealthy: &BTreeSet<String>,
        now: Duration,
    ) -> Self {
        let failures = failures::all(view, now).into_values();
        let crashing = failures.filter(|one| one.is_failing);
        let silent = sites.iter().filter(|site| site.answer == Answer::No);
        Self {
            old: view.tasks.keys().map(|key| key.task).collect(),
            silent: silent.map(|site| site.url.clone()).collect(),
            unhealthy: unhealthy.clone(),
            crashing: crashing.map(|one| one.service.id).collect(),
            ..Self::default()
        }
    }

    /// For an update that another run of an agent has begun.
    pub(super) fn resume(unhealthy: &BTreeSet<String>) -> Self {
        Self {
            unhealthy: unhealthy.clone(),
            has_gap: true,
            ..Self::default()
        }
    }

    /// Whether the new version may have taken writes of clients. `quiet`: the machines that have counted no traffic.
    pub(super) fn may_have_served(
        &self,
        view: &ClusterView,
        services: &[&ServiceView],
        quiet: &BTreeSet<NodeId>,
    ) -> bool {
        let mut started = services
            .iter()
            .filter(|one| self.started.iter().any(|(id, _)| *id == one.id));
        self.has_gap
            || isolation::shares_data(view, services)
            || (started.clone().any(|one| has_data(one))
                && (self.started.iter().any(|(_, node)| !quiet.contains(node))
                    || started.any(|one| isolation::bypasses_counters(view, services, &one.spec))))
    }

    /// Notes the tasks since the update, and returns them.
    pub(super) fn note<'a>(
        &mut self,
        view: &'a ClusterView,
        services: &[&ServiceView],
    ) -> Vec<&'a TaskView> {
        let new = Vec::from_iter(view.tasks.values().filter(|task| {
            services.iter().any(|one| one.id == task.report.service)
                && !self.old.contains(&task.report.id)
        }));
        let started = new.iter().filter(|task| {
            !task.report.container.is_empty() || task.report.state >= TaskState::Starting
        });
        self.started
            .extend(started.map(|task| (task.report.service, task.node)));
        self.has_gap |= new.iter().any(|task| !task.node_is_alive);
        new
    }

    /// `now`: the wall time since 1970. `None`: it is too early to say.
    pub(super) fn look(
        &mut self,
        view: &ClusterView,
        services: &[&ServiceView],
        sites: &[SiteState],
        [now, elapsed]: [Duration; 2],
    ) -> Option<Verdict> {
        let mut new = self.note(view, services);
        let others = services
            .iter()
            .filter(|one| !self.crashing.contains(&one.id));
        let others = Vec::from_iter(others.copied());
        let services = if others.is_empty() { services } else { &others };
        let is_own = |id| services.iter().any(|one| one.id == id);
        new.retain(|task| is_own(task.report.service));
        let silent = sites.iter().find(|site| {
            is_own(site.service) && site.answer == Answer::No && !self.silent.contains(&site.url)
        });
        let tasks = steady_tasks(view, services, &self.unhealthy).filter(|_| silent.is_none());
        if tasks.as_ref() != self.steady.as_ref().map(|(tasks, _)| tasks) {
            self.steady = tasks.map(|tasks| (tasks, elapsed));
        }
        if let Some((_, since)) = &self.steady {
            return (elapsed >= *since + STEADY).then_some(Verdict::Good);
        }
        let unsettled = new
            .iter()
            .map(|task| &task.report)
            .filter(|task| !self.unhealthy.contains(&task.service_name))
            .filter(|task| task.state == TaskState::Starting || task.is_unhealthy());
        let (unhealthy, hopeful): (Vec<_>, Vec<_>) =
            unsettled.partition(|task| task.is_unhealthy());
        let symptom = unhealthy
            .first()
            .map(|task| format!("{} fails its health check", task.service_name));
        let symptom = symptom.or(silent.map(|site| format!("{} does not answer", site.url)));
        let idle = services.iter().find(|one| {
            one.job.is_none()
                && one.desired_tasks > 0
                && tasks_of(view, one).all(|task| {
                    self.old.contains(&task.id) && task.state.is_terminal() && !task.is_halted()
                })
        });
        // It may be waiting for a service that is starting.
        let idle = idle.filter(|_| hopeful.is_empty());
        let symptom = symptom.or(idle.map(|one| format!("{} gets no task", one.spec.name)));
        self.unhealthy_since = symptom
            .as_ref()
            .map(|_| self.unhealthy_since.unwrap_or(elapsed));
        let is_patient = services.len() > 1
            && (elapsed < OTHERS_PATIENCE || hopeful.iter().any(|task| task.restarts == 0));
        let crash = failures::all(view, now).into_values().find(|one| {
            is_own(one.service.id)
                && one.is_failing
                && (one.has_given_up() || (one.restarts >= CRASHES_MAX && !is_patient))
        });
        let crash = crash.map(|one| {
            let code = one
                .task
                .report
                .exit_code
                .map(|code| format!(", exit code {code}"));
            format!(
                "{} does not stay up ({}{})",
                one.service.spec.name,
                one.reason(),
                code.unwrap_or_default()
            )
        });
        let lasting = symptom.filter(|_| {
            self.unhealthy_since
                .is_some_and(|since| elapsed >= since + UNHEALTHY_MAX)
        });
        let late = (elapsed >= TIME_MAX).then(|| "it is not healthy after half an hour".to_owned());
        crash.or(lasting).or(late).map(Verdict::Bad)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;
    use shoal_samples::{service, task};

    use super::*;

    const DB: u128 = 1;
    const WEB: u128 = 2;

    /// A database with data, and a web server on the network of its machine.
    struct App(ClusterView, Watch);

    impl App {
        fn new() -> Self {
            let db = json!({"Name": "db", "TaskTemplate": {"Networks": [{"Target": "none"}], "ContainerSpec": {"Image": "db", "Mounts": [{"Type": "volume", "Source": "data"}]}}});
            let web = json!({"Name": "web", "TaskTemplate": {"Networks": [{"Target": "host"}]}});
            let mut view = shoal_samples::view(
                "n",
                &[service(DB, &db.to_string()), service(WEB, &web.to_string())],
            );
            view.services
                .values_mut()
                .for_each(|one| one.desired_tasks = 1);
            view.nodes.insert(view.this_node, shoal_samples::node(1));
            Self(view, Watch::default())
        }

        /// Replaces the task of a service.
        fn set(&mut self, service: u128, state: TaskState, restarts: u64) {
            let mut new = task(service * 100 + u128::from(restarts), service, 1, 1);
            new.node = self.0.this_node;
            let report = Arc::make_mut(&mut new.report);
            (report.state, report.restarts) = (state, restarts);
            report.template = self.0.services[&ServiceId(service)].template;
            report.ran_at = (state == TaskState::Running).then_some(Duration::ZERO);
            report.retry_after = (state == TaskState::Failed).then_some(Duration::from_secs(5));
            self.0
                .tasks
                .retain(|_, old| old.report.service != ServiceId(service));
            self.0.tasks.insert(new.key(), new);
        }

        fn at(&mut self, seconds: u64) -> Option<Verdict> {
            let services = Vec::from_iter(self.0.services.values());
            self.1
                .look(&self.0, &services, &[], [Duration::from_secs(seconds); 2])
        }

        fn may_have_served(&self, was_quiet: bool) -> bool {
            let quiet = BTreeSet::from_iter(was_quiet.then_some(self.0.this_node));
            self.1
                .may_have_served(&self.0, &Vec::from_iter(self.0.services.values()), &quiet)
        }
    }

    #[test]
    fn a_version_is_good_after_a_minute_without_a_restart() {
        let mut app = App::new();
        app.set(DB, TaskState::Running, 0);
        app.set(WEB, TaskState::Running, 0);
        assert_eq!([app.at(0), app.at(50)], [None, None]);
        app.set(WEB, TaskState::Running, 1);
        assert_eq!(
            [app.at(55), app.at(114), app.at(115)],
            [None, None, Some(Verdict::Good)]
        );
    }

    #[test]
    fn an_app_that_crashes_gets_a_new_version_and_one_that_starts_waits() {
        for (state, expected) in [(TaskState::Failed, true), (TaskState::Starting, false)] {
            let mut app = App::new();
            for service in app.0.services.values_mut() {
                let labels = &mut Arc::make_mut(&mut service.spec).labels;
                labels.insert("com.docker.stack.namespace".into(), "app".into());
            }
            app.set(DB, TaskState::Running, 0);
            app.set(WEB, state, 5);
            assert_eq!(can_be_judged(&app.0, "app", Duration::ZERO), expected);
        }
    }

    #[test]
    fn only_a_stopped_app_is_listed_as_left_out() {
        let mut app = App::new();
        for service in app.0.services.values_mut() {
            let labels = &mut Arc::make_mut(&mut service.spec).labels;
            labels.insert("com.docker.stack.namespace".into(), "app".into());
        }
        assert_eq!(super::super::hindrance(&app.0, "app"), None);
        (app.0.services.values_mut()).for_each(|one| one.desired_tasks = 0);
        assert!(!can_be_judged(&app.0, "app", Duration::ZERO));
        assert!(super::super::hindrance(&app.0, "app").is_some());
    }

    #[test]
    fn what_was_broken_before_does_not_fail_a_version() {
        let mut app = App::new();
        app.1.unhealthy.insert("db".to_owned());
        app.1.crashing.insert(ServiceId(WEB));
        app.set(DB, TaskState::Starting, 0);
        app.set(WEB, TaskState::Failed, 9);
        assert_eq!([app.at(100), app.at(160)], [None, Some(Verdict::Good)]);
        app.set(DB, TaskState::Failed, 4);
        assert!(matches!(app.at(161), Some(Verdict::Bad(_))));
    }

    #[test]
    fn a_crash_loop_that_has_just_begun_does_not_fail_a_version() {
        let mut app = App::new();
        app.set(DB, TaskState::Running, 0);
        app.set(WEB, TaskState::Failed, 1);
        app.1 = Watch::begin(&app.0, &[], &BTreeSet::new(), Duration::ZERO);
        app.set(WEB, TaskState::Failed, 9);
        assert_eq!([app.at(100), app.at(160)], [None, Some(Verdict::Good)]);
    }

    #[test]
    fn a_container_that_its_owner_has_stopped_does_not_fail_a_version() {
        let mut app = App::new();
        app.set(DB, TaskState::Running, 0);
        app.set(WEB, TaskState::Shutdown, 0);
        for task in app
            .0
            .tasks
            .values_mut()
            .filter(|task| task.report.state.is_terminal())
        {
            Arc::make_mut(&mut task.report).pid = Some(0);
        }
        assert_eq!([app.at(0), app.at(60)], [None, Some(Verdict::Good)]);
    }

    #[test]
    fn crashes_count_only_after_the_migration_of_another_service() {
        let mut app = App::new();
        app.set(DB, TaskState::Starting, 0);
        app.set(WEB, TaskState::Failed, 9);
        assert_eq!(app.at(1_000), None);
        app.set(DB, TaskState::Running, 0);
        assert!(
            matches!(app.at(1_001), Some(Verdict::Bad(why)) if why.starts_with("web does not stay up"))
        );
    }

    #[test]
    fn a_service_that_gets_no_task_fails_after_five_minutes() {
        let mut app = App::new();
        app.set(DB, TaskState::Starting, 0);
        assert_eq!([app.at(0), app.at(400)], [None, None]);
        app.set(DB, TaskState::Running, 0);
        let bad = Verdict::Bad("web gets no task".to_owned());
        assert_eq!([app.at(401), app.at(701)], [None, Some(bad)]);
    }

    #[test]
    fn a_container_that_was_never_healthy_may_have_served_clients() {
        let mut app = App::new();
        app.at(0);
        assert!(!app.may_have_served(false));
        app.set(DB, TaskState::Failed, 3);
        app.at(1);
        assert!(app.may_have_served(false) && !app.may_have_served(true));
        app.set(WEB, TaskState::Starting, 0);
        app.at(2);
        assert!(app.may_have_served(true));
    }
}
