//! Decides which tasks take connections before their health check has passed.
//!
//! Under Docker Compose, a health check keeps no client away. So the starting tasks of a project's service take
//! connections, unless the service has a healthy task for them. An update of images is the exception: it can go back
//! with the data only while no client has reached the new version.

use std::collections::{BTreeMap, BTreeSet};

use shoal_membership::ServiceId;
use shoal_scheduler::{
    app::{self, Updates},
    task::TaskState,
    view::{Clients, ClusterView, ServiceView, TaskView},
};

#[derive(Default)]
pub(super) struct Admission {
    /// The services whose starting tasks take connections, each with the template of these tasks.
    open: BTreeMap<ServiceId, u64>,
    /// The services whose unhealthy tasks take none.
    on_trial: BTreeSet<ServiceId>,
}

impl Admission {
    pub(super) fn of(view: &ClusterView, updates: &BTreeMap<String, Updates>) -> Self {
        let tasks = || view.tasks.values().filter(|task| task.node_is_alive);
        let starting = tasks().filter(|task| is_starting(task));
        let mut services = BTreeSet::from_iter(starting.map(|task| task.report.service));
        for task in tasks().filter(|task| task.serves() && !task.report.is_halted()) {
            let is_for_others = view.is_distant(task.node)
                && (view.services.get(&task.report.service))
                    .is_some_and(|one| one.spec.is_per_zone());
            if !is_for_others {
                services.remove(&task.report.service);
            }
        }
        let services = services.iter().filter_map(|id| view.services.get(id));
        let admitted = services
            .filter(|one| one.spec.extras().runs_unhealthy && !is_on_trial(view, updates, one));
        let unhealthy = tasks().filter(|task| task.report.is_unhealthy());
        let unhealthy = unhealthy.filter_map(|task| view.services.get(&task.report.service));
        let on_trial = unhealthy.filter(|one| is_on_trial(view, updates, one));
        Self {
            open: admitted.map(|one| (one.id, one.template)).collect(),
            on_trial: on_trial.map(|one| one.id).collect(),
        }
    }

    pub(super) fn admits(&self, task: &TaskView) -> bool {
        is_starting(task) && self.open.get(&task.report.service) == Some(&task.report.template)
    }

    pub(super) fn takes_connections(&self, task: &TaskView) -> bool {
        let is_held = task.report.is_unhealthy() && self.on_trial.contains(&task.report.service);
        (task.takes_connections() && !is_held) || self.admits(task)
    }

    /// Whether the service's clients are sent to the task.
    pub(super) fn serves(&self, task: &TaskView) -> bool {
        self.takes_connections(task) && task.clients == Clients::OfService
    }
}

fn is_starting(task: &TaskView) -> bool {
    let report = &task.report;
    (report.state, report.desired) == (TaskState::Starting, TaskState::Running)
        && !report.container.is_empty()
}

/// Whether a service's app has got newer images, and the verdict on them is still open.
fn is_on_trial(
    view: &ClusterView,
    updates: &BTreeMap<String, Updates>,
    service: &ServiceView,
) -> bool {
    let app = app::name_of(&service.spec);
    let trial = app.and_then(|app| updates.get(app)?.trial.as_ref());
    let trial = trial.filter(|trial| !trial.unhealthy.contains(&service.spec.name));
    trial.is_some_and(|trial| {
        let mut own = (view.services.values()).filter(|one| app::name_of(&one.spec) == app);
        own.any(|one| (trial.images.values()).any(|new| *new == one.spec.container().image))
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;
    use shoal_samples as samples;
    use shoal_scheduler::{
        app::Trial,
        spec::{Extras, ServiceSpec},
    };

    use super::*;

    /// A service of the app `shop`, with one task in each of these states.
    fn shop(is_project: bool, states: &[TaskState]) -> ClusterView {
        let extras = json!({"RunsUnhealthy": is_project}).to_string();
        let spec = json!({
            "Name": "shop_web",
            "Labels": {ServiceSpec::STACK_LABEL: "shop", ServiceSpec::EXTRAS_LABEL: extras},
            "TaskTemplate": {"ContainerSpec": {"Image": "web@2"}},
        });
        let mut view = samples::view("n", &[samples::service(1, &spec.to_string())]);
        for (slot, state) in (1..).zip(states) {
            let mut task = samples::task(slot.into(), 1, slot, 1);
            Arc::make_mut(&mut task.report).state = *state;
            view.tasks.insert(task.key(), task);
        }
        view
    }

    fn serving(view: &ClusterView, updates: &BTreeMap<String, Updates>) -> Vec<bool> {
        let admission = Admission::of(view, updates);
        Vec::from_iter(view.tasks.values().map(|task| admission.serves(task)))
    }

    #[test]
    fn a_starting_task_of_a_project_serves_unless_a_healthy_one_does() {
        use TaskState::{Running, Starting};
        let none = BTreeMap::new();
        assert_eq!(serving(&shop(true, &[Starting]), &none), [true]);
        assert_eq!(serving(&shop(true, &[Starting; 2]), &none), [true; 2]);
        assert_eq!(
            serving(&shop(true, &[Starting, Running]), &none),
            [false, true]
        );
        assert_eq!(serving(&shop(false, &[Starting]), &none), [false]);
    }

    #[test]
    fn a_version_on_trial_serves_only_when_it_is_healthy() {
        let trial_of = |old: &str, new: &str| {
            let (mut updates, mut trial) = (Updates::default(), Trial::default());
            trial.images.insert(old.to_owned(), new.to_owned());
            updates.trial = Some(trial);
            BTreeMap::from([("shop".to_owned(), updates)])
        };
        let starting = shop(true, &[TaskState::Starting]);
        assert_eq!(serving(&starting, &trial_of("web@1", "web@2")), [false]);
        // The newer image is still being pulled.
        assert_eq!(serving(&starting, &trial_of("web@2", "web@3")), [true]);
        let mut never_healthy = trial_of("web@1", "web@2");
        for trial in never_healthy.values_mut().flat_map(|one| &mut one.trial) {
            trial.unhealthy.insert("shop_web".to_owned());
        }
        assert_eq!(serving(&starting, &never_healthy), [true]);
        let healthy = shop(true, &[TaskState::Running]);
        assert_eq!(serving(&healthy, &trial_of("web@1", "web@2")), [true]);
        let mut unhealthy = healthy;
        for task in unhealthy.tasks.values_mut() {
            Arc::make_mut(&mut task.report).message = Extras::UNHEALTHY.to_owned();
        }
        assert_eq!(serving(&unhealthy, &trial_of("web@1", "web@2")), [false]);
        assert_eq!(serving(&unhealthy, &never_healthy), [true]);
        assert_eq!(serving(&unhealthy, &BTreeMap::new()), [true]);
    }
}
