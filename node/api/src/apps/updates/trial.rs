//! Makes one update: pulls the images, orders the change, watches the new version, and goes back if that is safe.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use serde_json::Value;
use shoal_api_types::{
    apps::{project::Revision, stopped},
    jobs::DataJob,
};
use shoal_host::wall_time;
use shoal_scheduler::{
    app::{AppRecord, Attempt, OperationKind, Step, Trial},
    condition::Subject,
    order::{AppOptions, AppOrder, Command, Order},
    sites::SiteState,
    spec::{ServiceSpec, TaskSpec},
    view::{ServiceView, harmless},
};
use tokio::time::{Instant, sleep, timeout};

use super::{
    Updater, has_data,
    isolation::Counters,
    name_of, services_of,
    verdict::{Verdict, Watch},
    versions,
};
use crate::{
    backend::orders::{Concern, submit},
    monitor::words::listed,
};

const PACE: Duration = Duration::from_secs(1);
/// The most time that an app gets to run again after it has gone back. Its alarms are held back meanwhile.
const RETURN_MAX: Duration = Duration::from_secs(300);

/// Why an update has failed, and what has become of the app.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("The app runs as before, because an image can't be fetched: {0}")]
    Pull(String),
    #[error("The app runs as before: {0}")]
    Refused(String),
    #[error(
        "The app runs as before, because it can't get a snapshot: {why}. To do without: shoal app update {app} --no-snapshot"
    )]
    Unprepared { why: String, app: String },
    #[error("It was interrupted, and the app has its former images")]
    Interrupted,
    #[error("{0}. The app has gone back to its former images, and skips the newer ones")]
    WentBack(String),
    #[error(
        "{0}. The app has gone back to its former images and data, without a lost write, and skips the newer images"
    )]
    Undone(String),
    #[error(
        "{why}. The new version may have served clients, so its data stays. To go back without their writes: shoal compose -p {app} undo"
    )]
    Served { why: String, app: String },
    #[error(
        "{why}. It stays, because there is no snapshot of the data from before. To go back with the present data, write this into its Compose file: {former}"
    )]
    NoSnapshot { why: String, former: String },
    #[error("{0}. It can't go back: {1}")]
    Stuck(String, String),
    #[error("{0}. It does not run with the former images either: see shoal status")]
    StillDown(Box<Self>),
}

struct Update<'a> {
    updater: &'a Updater,
    app: &'a str,
    /// The images before, each with the one after.
    images: BTreeMap<String, String>,
    /// The names of the services that were unhealthy before.
    unhealthy: BTreeSet<String>,
    counters: Counters<'a>,
}

/// Takes the update of an app to its end, and records that.
pub(super) async fn run(updater: &Updater, app: &str) {
    let state = updater.state(app);
    let trial = state.trial.clone().unwrap_or_default();
    let update = Update {
        updater,
        app,
        images: trial.images.clone(),
        unhealthy: trial.unhealthy.clone(),
        counters: Counters::of(updater, app),
    };
    let result = if trial.activity.is_empty() {
        update.begin(trial.no_snapshot).await
    } else {
        update.resume(&trial).await
    };
    update.counters.end().await;
    let mut last = Attempt::default();
    last.at = wall_time::now().as_secs();
    last.failure = result.err().map(|failure| {
        let names = Vec::from_iter(update.images.iter().map(|(old, new)| {
            let versions = versions(&state, old, new).map(|words| format!(" ({words})"));
            format!("{}{}", name_of(new), versions.unwrap_or_default())
        }));
        let names = listed(names.iter().map(String::as_str));
        harmless(&format!(
            "The update of {app} to a newer {names} has failed. {failure}"
        ))
    });
    tracing::info!(app, failure = ?last.failure, "an update of images has ended");
    updater
        .change(app, |state| (state.trial, state.last) = (None, Some(last)))
        .await;
}

fn image_of(service: &ServiceView) -> &String {
    &service.spec.container().image
}

/// What the tasks of these services are made of, apart from what an update of images changes.
fn settings(services: &[&ServiceView]) -> Vec<TaskSpec> {
    let mut all = Vec::from_iter(services.iter().map(|one| one.spec.task_template.clone()));
    for template in &mut all {
        (template.container_spec.image, template.force_update) = Default::default();
    }
    all
}

impl Update<'_> {
    async fn begin(&self, no_snapshot: bool) -> Result<(), Failure> {
        self.tell("Pulling the newer images").await;
        self.pull().await.map_err(Failure::Pull)?;
        if !no_snapshot {
            let app = self.app.to_owned();
            self.prepare_snapshots()
                .await
                .map_err(|why| Failure::Unprepared { why, app })?;
        }
        self.tell("Changing to the newer images").await;
        let (view, before) = (self.updater.view(), self.last_version());
        let watch = Watch::begin(&view, &self.sites(), &self.unhealthy, wall_time::now());
        let mut options = AppOptions::default();
        (options.stops_first, options.no_snapshot) = (true, no_snapshot);
        options.revision = Revision::all(&view, self.app)
            .first()
            .map(|(newest, _)| newest.to_string());
        let mut is_counted = false;
        let counting = async {
            is_counted = self.count_while_stopped().await;
            std::future::pending().await
        };
        let ordered = tokio::select! {
            ordered = self.replace(&self.images, options) => ordered,
            never = counting => never,
        };
        ordered.map_err(Failure::Refused)?;
        let version = self.last_version().filter(|number| Some(*number) != before);
        self.judge(watch, version, is_counted).await
    }

    /// The agent has restarted, or another one has begun the update.
    async fn resume(&self, trial: &Trial) -> Result<(), Failure> {
        self.until_idle().await;
        self.set_stopped(&trial.stopped, false)
            .await
            .map_err(|error| Failure::Stuck("It was interrupted".to_owned(), error))?;
        if !self.has_any(self.images.values()) {
            return Err(Failure::Interrupted);
        }
        let record = self.record();
        let version = record.versions.last().filter(|last| {
            last.services()
                .any(|spec| self.images.contains_key(&spec.container().image))
        });
        self.judge(
            Watch::resume(&self.unhealthy),
            version.map(|one| one.number),
            false,
        )
        .await
    }

    /// Lets the homes of the app's data copy most of it while the app still runs.
    async fn prepare_snapshots(&self) -> Result<(), String> {
        let view = self.updater.view();
        let services = services_of(&view, self.app);
        let homes = view
            .homes
            .iter()
            .filter(|((id, _), _)| services.iter().any(|one| one.id == *id));
        for node in BTreeSet::from_iter(homes.map(|(_, node)| *node)) {
            self.tell("Preparing a snapshot").await;
            let services = services.iter().map(|one| one.spec.name.clone()).collect();
            // An older node does all the work while the app is stopped.
            let answer = self
                .updater
                .storage
                .run_data_job(node, DataJob::PrepareSnapshots { services })
                .await;
            if let Ok(Value::String(why)) = answer {
                return Err(why);
            }
        }
        Ok(())
    }

    /// Begins to count the app's traffic after the old version has ended. Returns whether that was before the new one's start.
    async fn count_while_stopped(&self) -> bool {
        let is_stopped = |all: &Arc<shoal_scheduler::app::Apps>| {
            let operation = all.get(self.app).and_then(|one| one.operation.as_ref());
            operation.is_some_and(|one| {
                !one.stopped.is_empty() && matches!(one.step(), Some(Step::Snapshot { .. }))
            })
        };
        let mut apps = self.updater.storage.apps();
        let has_stopped = apps.wait_for(is_stopped).await.is_ok();
        has_stopped && self.counters.begin().await && is_stopped(&apps.borrow())
    }

    async fn tell(&self, activity: &str) {
        self.note(|trial| activity.clone_into(&mut trial.activity))
            .await;
    }

    async fn note(&self, change: impl FnMut(&mut Trial)) {
        self.updater
            .change(self.app, |state| state.trial.iter_mut().for_each(change))
            .await;
    }

    fn sites(&self) -> Vec<SiteState> {
        self.updater
            .handle
            .monitor
            .observations
            .borrow()
            .sites
            .clone()
    }

    fn has_any<'b>(&self, images: impl Iterator<Item = &'b String>) -> bool {
        let (view, images) = (self.updater.view(), BTreeSet::from_iter(images));
        services_of(&view, self.app)
            .iter()
            .any(|one| images.contains(image_of(one)))
    }

    fn record(&self) -> Arc<AppRecord> {
        let apps = self.updater.storage.apps();
        apps.borrow().get(self.app).cloned().unwrap_or_default()
    }

    fn last_version(&self) -> Option<u64> {
        let apps = self.updater.storage.apps();
        Some(apps.borrow().get(self.app)?.versions.last()?.number)
    }

    /// Each machine that runs a service gets its image while the old version still runs.
    async fn pull(&self) -> Result<(), String> {
        let view = self.updater.view();
        for service in services_of(&view, self.app) {
            let Some(image) = self.images.get(image_of(service)) else {
                continue;
            };
            let tasks = view
                .tasks
                .values()
                .filter(|task| task.report.service == service.id && task.node_is_alive);
            let nodes = BTreeSet::from_iter(
                tasks
                    .filter(|task| !task.report.state.is_terminal())
                    .map(|task| task.node),
            );
            for node in nodes
                .iter()
                .copied()
                .chain(nodes.is_empty().then_some(view.this_node))
            {
                let job = DataJob::FetchImage {
                    service: service.id,
                    image: image.clone(),
                };
                self.updater
                    .storage
                    .run_data_job(node, job)
                    .await
                    .map_err(|failure| failure.reason)?;
            }
        }
        Ok(())
    }

    /// Replaces these images. What this update has stopped starts again, and what a user has stopped does not.
    async fn replace(
        &self,
        images: &BTreeMap<String, String>,
        options: AppOptions,
    ) -> Result<(), String> {
        let (state, is_undo) = (
            self.updater.state(self.app),
            options.kind == OperationKind::Undo,
        );
        let stopped = state.trial.map(|trial| trial.stopped).unwrap_or_default();
        self.order(options, |service, spec| {
            if stopped.contains(&service.spec.name) {
                stopped::set(spec, false);
            }
            let Some(image) = images.get(image_of(service)) else {
                // An undo stops the services that it names.
                return is_undo;
            };
            spec["TaskTemplate"]["ContainerSpec"]["Image"] = image.as_str().into();
            if service.spec.keeps_containers() {
                spec["Labels"][ServiceSpec::UPDATED_LABEL] = image.as_str().into();
            }
            // A task that has ended for good is never started again with the same spec. An undo takes a counter back.
            if state.skipped.contains(image) {
                spec["TaskTemplate"]["ForceUpdate"] = wall_time::now().as_secs().into();
            }
            true
        })
        .await
    }

    async fn set_stopped(&self, names: &BTreeSet<String>, stops: bool) -> Result<(), String> {
        let mut options = AppOptions::default();
        options.no_snapshot = true;
        let change = |service: &ServiceView, spec: &mut Value| {
            stopped::set(spec, stops);
            names.contains(&service.spec.name)
        };
        if !names.is_empty() {
            self.order(options, change).await?;
        }
        if !stops {
            self.note(|trial| trial.stopped.clear()).await;
        }
        Ok(())
    }

    /// Changes the services for which `change` returns true, and waits for the end of the operation.
    async fn order(
        &self,
        options: AppOptions,
        change: impl Fn(&ServiceView, &mut Value) -> bool,
    ) -> Result<(), String> {
        let (view, mut changes) = (self.updater.view(), Vec::new());
        for service in services_of(&view, self.app) {
            let mut spec: Value =
                serde_json::from_str(&service.spec_json).map_err(|error| error.to_string())?;
            if !change(service, &mut spec) {
                continue;
            }
            changes.push(Order::UpdateService {
                service: service.id,
                version: service.version,
                spec_json: Some(spec.to_string()),
            });
        }
        let app = self.app.to_owned();
        let command = Command::App(
            AppOrder {
                app,
                changes,
                options,
            }
            .into(),
        );
        let receipt = submit(&self.updater.handle, command, Concern(None))
            .await
            .map_err(|error| error.to_string())?;
        self.until_idle().await;
        let record = self.record();
        let outcome = receipt.id.parse().ok().and_then(|id| record.outcome(id));
        outcome
            .and_then(|outcome| outcome.failure(self.app))
            .map_or(Ok(()), Err)
    }

    async fn until_idle(&self) {
        let mut apps = self.updater.storage.apps();
        // This fails if the agent is stopping.
        let _ = apps
            .wait_for(|all| all.get(self.app).is_none_or(|one| one.operation.is_none()))
            .await;
    }

    /// `version`: the one with the data from before. `is_counted`: whether the counters have seen all of the new one's time.
    async fn judge(
        &self,
        mut watch: Watch,
        version: Option<u64>,
        is_counted: bool,
    ) -> Result<(), Failure> {
        let (mut views, began) = (self.updater.handle.view.clone(), Instant::now());
        let (newest, before) = (
            self.last_version(),
            settings(&services_of(&self.updater.view(), self.app)),
        );
        let watching = async {
            loop {
                let view = views.borrow_and_update().clone();
                let (services, times) = (
                    services_of(&view, self.app),
                    [wall_time::now(), began.elapsed()],
                );
                // A user's own change ends the watch.
                if !self.has_any(self.images.values())
                    || self.last_version() != newest
                    || settings(&services) != before
                {
                    return None;
                }
                match watch.look(&view, &services, &self.sites(), times) {
                    Some(Verdict::Bad(why)) => {
                        return Some((why, services.iter().any(|one| has_data(one))));
                    }
                    Some(Verdict::Good) => return None,
                    None => drop(timeout(PACE, views.changed()).await),
                }
            }
        };
        let (failure, ()) = tokio::join!(watching, self.tell("Watching the new version"));
        // A user's undo may be under way.
        self.until_idle().await;
        let state = self.updater.state(self.app);
        let held_back = self
            .updater
            .held_back(&self.updater.view(), self.app, &state);
        if failure.is_some()
            || (self.has_any(self.images.keys())
                && !self.images.values().all(|one| held_back.contains(one)))
        {
            self.updater
                .change(self.app, |state| {
                    state.skipped.extend(self.images.values().cloned())
                })
                .await;
        }
        let Some((why, has_data)) = failure else {
            return Ok(());
        };
        let why = format!("With it, {why}");
        Err(self
            .go_back(watch, version, is_counted, why, has_data)
            .await)
    }

    /// Goes back to the former images, and to the data of `version`, unless that might lose a write.
    async fn go_back(
        &self,
        mut watch: Watch,
        version: Option<u64>,
        is_counted: bool,
        why: String,
        has_data: bool,
    ) -> Failure {
        let mut options = AppOptions::default();
        match version {
            Some(number) => (options.kind, options.version) = (OperationKind::Undo, number),
            None if has_data => {
                let former = listed(self.images.keys().map(String::as_str));
                return Failure::NoSnapshot { why, former };
            }
            None => options.no_snapshot = true,
        }
        let app = self.app.to_owned();
        if has_data && self.may_have_served(&watch, is_counted).await {
            return Failure::Served { why, app };
        }
        self.tell("Going back, because the new version does not work")
            .await;
        let going_back = async {
            // Until it has stopped, the new version may still come to serve somebody.
            if has_data
                && (!self.stop(&mut watch).await? || self.may_have_served(&watch, is_counted).await)
            {
                return Ok(false);
            }
            let former = self
                .images
                .iter()
                .map(|(old, new)| (new.clone(), old.clone()));
            self.replace(&former.collect(), options)
                .await
                .map(|()| true)
        };
        let has_gone_back = going_back.await;
        let mut stopped = self
            .updater
            .state(self.app)
            .trial
            .unwrap_or_default()
            .stopped;
        stopped.retain(|_| has_gone_back != Ok(true));
        match self.set_stopped(&stopped, false).await.and(has_gone_back) {
            Ok(true) => {}
            Ok(false) => return Failure::Served { why, app },
            Err(error) => return Failure::Stuck(why, error),
        }
        // What is still wrong then gets its own alarm.
        let calm = timeout(RETURN_MAX, self.until_calm()).await;
        let failure = match has_data {
            true => Failure::Undone(why),
            false => Failure::WentBack(why),
        };
        match calm {
            Ok(()) => failure,
            Err(_) => Failure::StillDown(failure.into()),
        }
    }

    async fn may_have_served(&self, watch: &Watch, is_counted: bool) -> bool {
        let mut quiet = BTreeSet::new();
        if is_counted && self.counters.are_zero().await {
            quiet.clone_from(&self.counters.nodes);
        }
        let view = self.updater.view();
        watch.may_have_served(&view, &services_of(&view, self.app), &quiet)
    }

    /// Stops the app. Returns whether its tasks have ended in time.
    async fn stop(&self, watch: &mut Watch) -> Result<bool, String> {
        let mut views = self.updater.handle.view.clone();
        let view = views.borrow().clone();
        let running = services_of(&view, self.app)
            .into_iter()
            .filter(|one| !stopped::is_stopped(&one.spec));
        let names = BTreeSet::from_iter(running.map(|one| one.spec.name.clone()));
        self.note(|trial| trial.stopped.clone_from(&names)).await;
        let ending = views.wait_for(|view| {
            let services = services_of(view, self.app);
            let are_ended = watch
                .note(view, &services)
                .iter()
                .all(|task| task.report.state.is_terminal());
            are_ended && services.iter().all(|one| stopped::is_stopped(&one.spec))
        });
        let ending = async {
            Ok(timeout(RETURN_MAX, ending)
                .await
                .is_ok_and(|ended| ended.is_ok()))
        };
        let ((), has_ended) = tokio::try_join!(self.set_stopped(&names, true), ending)?;
        Ok(has_ended)
    }

    async fn until_calm(&self) {
        loop {
            sleep(PACE).await;
            let (view, observed) = (
                self.updater.view(),
                self.updater.handle.monitor.observations.borrow().clone(),
            );
            let services = services_of(&view, self.app);
            let is_alarmed =
                |one: &&ServiceView| observed.current.contains_key(&Subject::Service(one.id));
            if super::verdict::steady_tasks(&view, &services, &self.unhealthy).is_some()
                && !services.iter().any(is_alarmed)
            {
                return;
            }
        }
    }
}
