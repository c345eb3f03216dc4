//! Gives an order about an app, and shows the progress of its operation. ^C only ends the watching.

use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde_json::json;
use shoal_api_types::{
    apps::request::{AppRequest, Change, ObjectKind},
    objects::{File, spec},
};
use shoal_client::{
    error::CliError,
    query::{Filters, Target},
};
use shoal_options::values::WriteArgs;
use shoal_scheduler::{
    app::{AppRecord, FormerConfig, Operation, OperationKind, Protection, Step},
    spec::FileSpec,
};

use super::{older_agent, target};
use crate::{format::words::harmless, session::Session};

const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The watching ends if an operation has had an obstacle for this long. A failover takes less.
const PATIENCE: Duration = Duration::from_secs(180);

/// An app that is ready for an order.
pub(crate) struct App {
    name: String,
    pub(crate) record: AppRecord,
    is_agent_older: bool,
    former_configs: Vec<(FormerConfig, File)>,
}

/// `None`: the agent lacks the path, or the person's role does not allow it.
pub(super) async fn ask<T: DeserializeOwned>(
    session: &Session,
    target: Target,
) -> Result<Option<T>, CliError> {
    match session
        .client
        .write(hyper::Method::GET, target.as_ref(), None, None)
        .await?
    {
        Err(refusal) if matches!(refusal.status, 403 | 404) => Ok(None),
        answer => answer?.read().map(Some),
    }
}

/// The record with its versions. `None`: the agent knows no apps.
pub(crate) async fn record_of(session: &Session, app: &str) -> Result<Option<AppRecord>, CliError> {
    ask(session, target(app).with("versions", true)).await
}

impl App {
    /// Waits for an operation that is under way, unless that has an obstacle.
    pub(crate) async fn ready(session: &mut Session, name: &str) -> Result<Self, CliError> {
        let mut record = record_of(session, name).await?;
        while let Some(earlier) = record
            .as_ref()
            .and_then(|one| one.operation.as_ref())
            .filter(|one| one.obstacle.is_none())
        {
            session.out.note(&format!(
                "Waiting for an earlier {} of {name}",
                earlier.kind
            ))?;
            Watcher::new(name, earlier.id)
                .until(session, |one| one.obstacle.is_some())
                .await?;
            record = record_of(session, name).await?;
        }
        let configs: Option<Vec<File>> = ask(
            session,
            Target::new("/configs").filtered(&Filters::default().and("name", &format!("{name}."))),
        )
        .await?;
        let mut app = Self {
            name: name.to_owned(),
            is_agent_older: record.is_none(),
            record: record.unwrap_or_default(),
            former_configs: Vec::new(),
        };
        for config in configs.into_iter().flatten() {
            let spec = FileSpec {
                name: config.spec.name.clone(),
                labels: config.spec.labels.clone(),
                ..FileSpec::default()
            };
            let Some((_, kind)) = FormerConfig::of(&spec).filter(|(app, _)| *app == name) else {
                continue;
            };
            if kind == FormerConfig::Protection {
                app.record.protection = Protection(spec.labels);
            }
            app.former_configs.push((kind, config));
        }
        Ok(app)
    }

    /// Fails if an operation is in the way.
    pub(crate) fn check_idle(&self) -> Result<(), CliError> {
        self.record.operation.as_ref().map_or(Ok(()), |one| {
            Err(CliError::failed(format!(
                "nothing was changed, because {}",
                one.words(&self.name)
            )))
        })
    }

    /// Gives an order, and waits until it is carried out.
    pub(crate) async fn order(
        &self,
        session: &mut Session,
        request: AppRequest,
        write: WriteArgs,
    ) -> Result<(), CliError> {
        self.order_and(session, request, write, async |_| Ok(()))
            .await
    }

    /// The same. `meanwhile` runs when the services have begun to change.
    pub(crate) async fn order_and(
        &self,
        session: &mut Session,
        mut request: AppRequest,
        write: WriteArgs,
        meanwhile: impl AsyncFnOnce(&Session) -> Result<(), CliError>,
    ) -> Result<(), CliError> {
        request
            .options
            .protection
            .take_if(|new| *new == self.record.protection);
        let lines = Vec::from_iter(
            request
                .changes
                .iter()
                .filter(|_| request.options.kind != OperationKind::Restore)
                .map(line_for),
        );
        let print = |session: &mut Session| {
            lines
                .iter()
                .try_for_each(|line| session.out.line(&harmless(line)))
                .and_then(|()| session.out.flush())
        };
        self.remove_imported(&mut request);
        if self.is_agent_older {
            print(session)?;
            older_agent::carry_out(session, request, write).await?;
            return meanwhile(session).await;
        }
        let step = session
            .out
            .step("Waiting until the cluster takes the order");
        let answer = session
            .client
            .patient(PATIENCE)
            .try_post(target(&self.name).concern(write), Some(&json!(request)))
            .await?;
        drop(step);
        if let (Err(refusal), Some(secret)) = (&answer, request.options.new_files)
            && refusal.status < 503
        {
            // If this fails, the next `up` replaces these files.
            let _ = session
                .client
                .delete(Target::new("/secrets").segment(&secret.to_string()))
                .await;
        }
        let written = answer?;
        print(session)?;
        session.warn(&written)?;
        let Ok(id) = serde_json::from_value(written.body["Operation"].clone()) else {
            return meanwhile(session).await;
        };
        let mut watcher = Watcher::new(&self.name, id);
        watcher
            .until(session, |one| matches!(one.step(), Some(Step::Stop(_))))
            .await?
            .map_or(Ok(()), Err)?;
        meanwhile(session).await?;
        watcher.until(session, |_| false).await?.map_or(Ok(()), Err)
    }

    /// Removes the configs of earlier releases once the record has replaced them.
    fn remove_imported(&self, AppRequest { changes, options }: &mut AppRequest) {
        for (kind, config) in self
            .former_configs
            .iter()
            .filter(|_| options.kind != OperationKind::Restore)
        {
            let is_replaced = match kind {
                FormerConfig::Protection => options.protection.is_some(),
                FormerConfig::Version(_) => self.record.orders > 0,
            };
            changes.extend(
                (is_replaced || options.forgets)
                    .then(|| ObjectKind::Config.removal(&config.id, &config.spec.name)),
            );
        }
    }
}

fn line_for(change: &Change) -> String {
    match change {
        Change::Put {
            existing: None,
            spec,
            ..
        } => format!("Creating service {}", spec::name(spec)),
        Change::Put { spec, .. }
            if shoal_api_types::apps::stopped::is_stopped(&spec::of_service(spec)) =>
        {
            format!("Stopping service {}", spec::name(spec))
        }
        Change::Put {
            existing: Some((id, _)),
            spec,
            ..
        } => format!("Updating service {} (id: {id})", spec::name(spec)),
        Change::Remove { kind, name, .. } => format!("Removing {} {name}", kind.word()),
    }
}

/// Shows the progress of an operation, and remembers what it has shown.
pub(super) struct Watcher<'a> {
    app: &'a str,
    id: u32,
    notes: usize,
    state: String,
}

impl<'a> Watcher<'a> {
    pub(super) const fn new(app: &'a str, id: u32) -> Self {
        Self {
            app,
            id,
            notes: 0,
            state: String::new(),
        }
    }

    /// Watches until the operation ends, or has come far enough. Returns how it has failed, if it has.
    pub(super) async fn until(
        &mut self,
        session: &mut Session,
        is_enough: impl Fn(&Operation) -> bool,
    ) -> Result<Option<CliError>, CliError> {
        let app = self.app;
        tokio::select! {
            biased;
            _ = tokio::signal::ctrl_c() => Err(CliError::Interrupted(format!("The cluster goes on by itself. To follow it: shoal app watch {app}. To give it up: shoal app cancel {app}"))),
            result = self.poll(session, is_enough) => result,
        }
    }

    async fn poll(
        &mut self,
        session: &mut Session,
        is_enough: impl Fn(&Operation) -> bool,
    ) -> Result<Option<CliError>, CliError> {
        let mut moved_at = Instant::now();
        let step = session.out.step("Waiting for the cluster");
        loop {
            let record: AppRecord = session.client.get(target(self.app)).await?;
            let Some(operation) = record.operation.as_ref().filter(|one| one.id == self.id) else {
                let Some(outcome) = record.outcome(self.id) else {
                    return Ok(Some(CliError::failed(
                        "the cluster has dropped the order: see shoal status",
                    )));
                };
                self.show(session, &outcome.notes)?;
                return Ok(outcome
                    .failure(self.app)
                    .map(|words| CliError::failed(harmless(&words))));
            };
            self.show(session, &operation.notes)?;
            let state = operation
                .obstacle
                .as_ref()
                .map_or_else(|| operation.activity(), |why| format!("Waiting: {why}"));
            step.set(&state);
            if state != self.state && !matches!(operation.step(), Some(Step::Apply { .. })) {
                session.out.progress(&harmless(&state))?;
                self.state = state;
            }
            if is_enough(operation) {
                return Ok(None);
            }
            if operation.obstacle.is_none() {
                moved_at = Instant::now();
            } else if moved_at.elapsed() > PATIENCE {
                return Ok(Some(CliError::failed(operation.words(self.app))));
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    fn show(&mut self, session: &mut Session, notes: &[String]) -> Result<(), CliError> {
        let shown = std::mem::replace(&mut self.notes, notes.len());
        notes
            .iter()
            .skip(shown)
            .try_for_each(|note| session.out.note(&harmless(note)))
    }
}
