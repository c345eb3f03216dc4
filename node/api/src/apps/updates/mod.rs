//! Updates apps to newer images, with the orders that a user could give.
//!
//! One manager asks the registries each day (`asking.rs`), and begins an update while an app's window is open. Any manager begins one for a
//! user (`routes.rs`). That manager pulls, orders the update, watches the new version (`verdict.rs`), and perhaps goes back (`trial.rs`).
//! Data goes back only with a proof that the new version has served nobody (`isolation.rs`).

mod asking;
mod isolation;
pub(crate) mod routes;
mod trial;
mod verdict;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use shoal_host::wall_time;
use shoal_membership::NodeId;
use shoal_scheduler::{
    app::{self, Trial, Updates},
    maintenance::{self, Setting},
    recovery::Finding,
    spec::ServiceSpec,
    view::{ClusterView, NodeStatus, ServiceView},
};
use shoal_storage::Storage;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::backend::handle::{AgentHandle, NodeState};

const PACE: Duration = Duration::from_secs(3);
const DAY: Duration = Duration::from_secs(86_400);
/// The time from the agent's start until its first question.
const FIRST_AFTER: Duration = Duration::from_secs(600);
/// A failed update is not repeated within one window.
const AGAIN_AFTER: Duration = Duration::from_secs(20 * 3_600);
const WRITE_TIME_MAX: Duration = Duration::from_secs(30);

/// The agent, as the updates of apps need it.
struct Updater {
    handle: AgentHandle,
    storage: Storage,
}

pub(crate) async fn run(handle: AgentHandle) {
    let Some(updater) = Updater::of(handle).map(Arc::new) else {
        return;
    };
    let (mut asks_at, mut open) = (Instant::now() + FIRST_AFTER, BTreeSet::new());
    let mut trials = BTreeMap::<String, AbortOnDropHandle<()>>::new();
    loop {
        sleep(PACE).await;
        if *updater.handle.state.borrow() != NodeState::Active {
            continue;
        }
        trials.retain(|_, trial| !trial.is_finished());
        let (view, all) = (
            updater.view(),
            updater.storage.overview().borrow().updates.clone(),
        );
        let node_of = |state: &Updates| state.trial.as_ref()?.node.parse::<NodeId>().ok();
        for (app, _) in (all.iter()).filter(|(_, state)| node_of(state) == Some(view.this_node)) {
            // A user's update does not wait for that of another app.
            trials.entry(app.clone()).or_insert_with(|| {
                let (updater, app) = (updater.clone(), app.clone());
                AbortOnDropHandle::new(tokio::spawn(
                    async move { trial::run(&updater, &app).await },
                ))
            });
        }
        if trials.is_empty() && leader(&view) == Some(view.this_node) {
            updater.adopt(&view, &all).await;
            let before = std::mem::replace(&mut open, open_apps(&view));
            let mut due = &open - &before;
            if asks_at <= Instant::now() {
                asks_at = Instant::now() + DAY;
                let is_on = |_: &&str| !view.spec.labels.contains_key(app::NO_CHECKS_LABEL);
                due.extend(apps(&view).into_iter().filter(is_on).map(str::to_owned));
            }
            asking::ask(&updater, &due).await;
            updater.begin_one(&open).await;
        }
    }
}

/// The manager that asks the registries, and begins scheduled updates.
fn leader(view: &ClusterView) -> Option<NodeId> {
    let main = view.main_zone();
    let able = view.nodes.values().find(|node| {
        node.status == NodeStatus::Ready
            && !node.is_demoted
            && node.spec.zone() == main
            && !node.facts.engine_version.is_empty()
            && !node.facts.lacks_level(maintenance::LEVEL)
    });
    able.map(|node| node.id)
}

fn apps(view: &ClusterView) -> BTreeSet<&str> {
    view.services
        .values()
        .filter_map(|one| app::name_of(&one.spec))
        .collect()
}

/// The apps whose windows are open.
fn open_apps(view: &ClusterView) -> BTreeSet<String> {
    let mut time = None;
    let open = apps(view).into_iter().filter(|app| {
        let window = Setting::Updates.window(&view.spec, app);
        window.is_some_and(|(window, _)| {
            window.contains(*time.get_or_insert_with(shoal_storage::week_time))
        })
    });
    open.map(str::to_owned).collect()
}

fn services_of<'a>(view: &'a ClusterView, app: &str) -> Vec<&'a ServiceView> {
    let all = view.services.values();
    all.filter(|one| app::name_of(&one.spec) == Some(app))
        .collect()
}

fn has_data(service: &ServiceView) -> bool {
    app::has_data(&service.spec)
}

/// Why an app is not updated by itself, for users.
fn hindrance(view: &ClusterView, app: &str) -> Option<&'static str> {
    let services = services_of(view, app);
    if view.people.grants.is_locked() {
        Some("the cluster is locked")
    } else if services.iter().any(|one| one.spec.is_per_zone()) {
        Some("it runs in each zone")
    } else if services.iter().any(|one| has_data(one))
        && !services.iter().any(|one| app::has_kept_data(&one.spec))
    {
        Some("snapshots leave all its data out (see `x-shoal: {keep: all}`)")
    } else if view.homes.iter().any(|((service, _), node)| {
        services.iter().any(|one| one.id == *service)
            && view.nodes.get(node).is_some_and(|node| node.is_demoted)
    }) {
        Some("its data is on a worker, which makes no snapshots for updates")
    } else if verdict::runs(view, app) == Some(false) {
        Some("it does not run")
    } else {
        None
    }
}

/// The newer images of those that an app has now.
fn offers(view: &ClusterView, app: &str, state: &Updates) -> BTreeMap<String, String> {
    let images = services_of(view, app)
        .into_iter()
        .map(|one| &one.spec.container().image);
    let pairs = images.filter_map(|image| Some((image.clone(), state.newer.get(image)?.clone())));
    pairs.collect()
}

/// The name of an image without its digest.
fn name_of(image: &str) -> &str {
    image.split('@').next().unwrap_or_default()
}

/// The versions in the labels of an image and of its successor, for users.
fn versions(state: &Updates, old: &str, new: &str) -> Option<String> {
    let new = state.versions.get(new)?;
    Some(match state.versions.get(old) {
        Some(old) if old == new => format!("a new build of {new}"),
        Some(old) => format!("{old} to {new}"),
        None => new.clone(),
    })
}

impl Updater {
    /// The images that only a user brings: those that have failed, and those that the app has had and left.
    fn held_back(&self, view: &ClusterView, app: &str, state: &Updates) -> BTreeSet<String> {
        let record = self
            .storage
            .apps()
            .borrow()
            .get(app)
            .cloned()
            .unwrap_or_default();
        let rolled_back = services_of(view, app).into_iter().filter_map(|one| {
            one.update
                .as_ref()
                .filter(|update| update.stage.is_rollback())?;
            let spec: ServiceSpec = serde_json::from_str(one.previous_spec_json.as_ref()?).ok()?;
            Some(spec.task_template.container_spec.image)
        });
        let former = record.former_images.iter().map(|one| one.image.clone());
        former
            .chain(rolled_back)
            .chain(state.skipped.iter().cloned())
            .collect()
    }

    fn of(handle: AgentHandle) -> Option<Self> {
        let storage = handle.volumes.storage()?.clone();
        Some(Self { handle, storage })
    }

    fn view(&self) -> Arc<ClusterView> {
        self.handle.view.borrow().clone()
    }

    fn state(&self, app: &str) -> Updates {
        let overview = self.storage.overview();
        overview
            .borrow()
            .updates
            .get(app)
            .cloned()
            .unwrap_or_default()
    }

    /// Changes the entry of an app, and waits until this node shows that.
    async fn change(&self, app: &str, change: impl FnOnce(&mut Updates)) {
        let (mut overview, mut state) = (self.storage.overview(), self.state(app));
        change(&mut state);
        if state != self.state(app) {
            self.storage
                .tell(Finding::Updates(app.to_owned(), state.clone().into()))
                .await;
            let shown =
                overview.wait_for(|all| all.updates.get(app).cloned().unwrap_or_default() == state);
            // Another manager may have changed the entry again.
            let _ = timeout(WRITE_TIME_MAX, shown).await;
        }
    }

    async fn begin(&self, app: &str, images: BTreeMap<String, String>, no_snapshot: bool) {
        let mut trial = Trial::default();
        trial.no_snapshot = no_snapshot;
        trial.unhealthy = verdict::unhealthy_services(&self.view(), app);
        (trial.node, trial.images) = (self.view().this_node.to_string(), images);
        self.change(app, |state| state.trial = Some(trial)).await;
    }

    /// Takes the updates of failed machines over, and forgets the apps that are gone.
    async fn adopt(&self, view: &ClusterView, all: &BTreeMap<String, Updates>) {
        for (app, state) in all {
            let node = state
                .trial
                .as_ref()
                .map(|trial| view.nodes.get(&trial.node.parse().ok()?));
            if node.is_some_and(|node| {
                node.is_none_or(|node| node.status == NodeStatus::Down || node.is_demoted)
            }) {
                let me = view.this_node.to_string();
                self.change(app, |state| {
                    state
                        .trial
                        .iter_mut()
                        .for_each(|trial| trial.node.clone_from(&me))
                })
                .await;
            } else if node.is_none() && services_of(view, app).is_empty() {
                // The app may only be down. What has failed stays skipped.
                self.change(app, |state| {
                    let skipped = std::mem::take(&mut state.skipped);
                    *state = Updates::default();
                    state.skipped = skipped;
                })
                .await;
            }
        }
    }

    /// Begins the update of one app, if nothing else is going on. With a machine missing, another leader might do the same.
    async fn begin_one(&self, open: &BTreeSet<String>) {
        let (view, data) = (self.view(), self.storage.overview().borrow().clone());
        let mut near = view
            .nodes
            .values()
            .filter(|node| !node.has_left && !view.is_distant(node.id));
        let is_calm = near.all(|node| node.status == NodeStatus::Ready)
            && data.updates.values().all(|state| state.trial.is_none())
            && (data.maintenance.reports.iter())
                .all(|(node, report)| report.step.is_none() || view.is_distant(*node));
        for (app, state) in data
            .updates
            .iter()
            .filter(|(app, _)| is_calm && open.contains(*app))
        {
            let (mut images, held_back) =
                (offers(&view, app, state), self.held_back(&view, app, state));
            images.retain(|_, newer| !held_back.contains(newer));
            let has_just_failed = state.last.as_ref().is_some_and(|last| {
                last.failure.is_some()
                    && wall_time::now().abs_diff(Duration::from_secs(last.at)) < AGAIN_AFTER
            });
            let is_busy = self
                .storage
                .apps()
                .borrow()
                .get(app)
                .is_some_and(|one| one.operation.is_some());
            if !images.is_empty()
                && !has_just_failed
                && !is_busy
                && verdict::can_be_judged(&view, app, wall_time::now())
                && hindrance(&view, app).is_none()
            {
                return self.begin(app, images, false).await;
            }
        }
    }
}
