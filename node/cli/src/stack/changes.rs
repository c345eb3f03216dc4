//! The changes of a deployment. They are all known, and can be checked, before the first one is made.

use serde_json::{Value, json};
use shoal_api_types::{
    apps::{
        request::{AppRequest, Change},
        stopped,
    },
    objects::{Service, spec},
};
use shoal_client::error::CliError;
use shoal_options::values::WriteArgs;
use shoal_scheduler::spec::ServiceSpec;

use super::{
    StackPlan,
    files::StackFile,
    networks, renamed,
    services::{Resolve, StackService, pin_images},
    versions,
};
use crate::app::App;
use crate::{plan::planned_change, registry::RegistryArgs, session::Session};
use shoal_client::query::Target;

/// What a deployment changes, in this order.
pub(crate) struct Changes<'a> {
    /// Services that are no longer in the Compose files.
    gone: Vec<&'a Service>,
    /// Networks to create.
    networks: Vec<(&'a str, &'a Value)>,
    /// All secrets and configs of the Compose files.
    files: Vec<StackFile<'a>>,
    /// All services of the Compose files.
    services: Vec<StackService<'a>>,
}

impl<'a> Changes<'a> {
    /// Compares the Compose files of a stack with the cluster. Fails if something is missing that a deployment does not
    /// create. `existing`: the services of the stack. `prunes`: whether to remove those that the files don't contain.
    pub(crate) async fn of(
        session: &mut Session,
        stack: &str,
        plan: &'a StackPlan,
        existing: &'a [Service],
        prunes: bool,
        (registry, resolve): (RegistryArgs, Resolve),
    ) -> Result<Self, CliError> {
        let is_in_files = |service: &Service| {
            let mut wanted = plan.services.iter();
            wanted.any(|(_, spec)| spec::name(spec) == service.spec.name.as_str())
        };
        let left_out = existing.iter().filter(|service| !is_in_files(service));
        let left_out: Vec<&Service> = left_out.collect();
        let networks = networks::missing(session, stack, &plan.networks).await?;
        let mut services = Vec::new();
        for service in &plan.services {
            services.push(StackService::of(session, service, existing, registry)?);
        }
        pin_images(session, &mut services, resolve).await?;
        for service in services
            .iter_mut()
            .filter(|one| one.spec["Labels"][ServiceSpec::KEEP_LABEL].is_string())
        {
            service.spec = session
                .client
                .post("/shoal/v1/keep", Some(&service.spec))
                .await?
                .body;
        }
        let gone = match prunes {
            true => left_out,
            false => {
                let new = services.iter().filter(|service| service.id().is_none());
                let old = left_out.iter().map(|service| service.spec.json());
                for warning in renamed::warnings(new.map(|service| &service.spec), old) {
                    session.out.note(&format!("warning: {warning}"))?;
                }
                Vec::new()
            }
        };
        let mut files = Vec::new();
        for file in &plan.files {
            let file = StackFile::look_up(session, file).await?;
            refer(&mut services, &file, file.id().unwrap_or_default());
            files.push(file);
        }
        Ok(Self {
            gone,
            networks,
            files,
            services,
        })
    }

    /// The changes, for the agent to check. Services that stay the same are not among them.
    pub(crate) fn planned(&self) -> Vec<Value> {
        let gone = self.gone.iter();
        let gone = gone.map(|service| planned_change(Some(service.id.as_str()), None));
        let networks = self.networks.iter();
        let networks = networks.map(|(_, spec)| json!({ "Network": spec }));
        let files = self.files.iter().filter_map(StackFile::planned);
        let services = self.services.iter().filter(|service| service.is_changed());
        let services = services.map(StackService::planned);
        gone.chain(networks).chain(files).chain(services).collect()
    }

    /// Whether the service with this id gets other tasks.
    pub(crate) fn replaces(&self, id: &str) -> bool {
        self.services
            .iter()
            .any(|one| one.id() == Some(id) && one.gets_new_tasks())
    }

    /// Leaves the services stopped that would get new tasks.
    pub(crate) fn start_nothing(&mut self) {
        for service in self.services.iter_mut().filter(|one| one.gets_new_tasks()) {
            stopped::set(&mut service.spec, true);
        }
    }

    /// Makes the changes. Returns the ids of all services of the Compose files.
    pub(crate) async fn make(
        mut self,
        session: &mut Session,
        app: &App,
        no_snapshot: bool,
        write: WriteArgs,
    ) -> Result<Vec<String>, CliError> {
        let mut request = self.request(session, write).await?;
        request.options.no_snapshot = no_snapshot;
        app.order(session, request, write).await?;
        self.finish(session, write).await
    }

    /// Creates the networks, secrets and configs, which affects no service. Returns the order for the rest.
    pub(crate) async fn request(
        &mut self,
        session: &mut Session,
        write: WriteArgs,
    ) -> Result<AppRequest, CliError> {
        for (name, spec) in &self.networks {
            networks::create(session, name, spec, write).await?;
        }
        for file in &self.files {
            if let Some(id) = file.put(session, write).await? {
                refer(&mut self.services, file, &id);
            }
        }
        // A new version of a service waits for a migration only if that has been ordered before.
        self.services
            .sort_by_key(|service| !is_awaited(&service.spec));
        let puts = self
            .services
            .iter()
            .filter(|one| one.is_changed())
            .map(StackService::change);
        Ok(AppRequest {
            changes: self
                .gone
                .iter()
                .copied()
                .map(Change::removal_of)
                .chain(puts)
                .collect(),
            ..AppRequest::default()
        })
    }

    /// Removes the versions of files that the order has left unused. Returns the same as [`Self::make`].
    pub(crate) async fn finish(
        self,
        session: &mut Session,
        write: WriteArgs,
    ) -> Result<Vec<String>, CliError> {
        for file in &self.files {
            versions::remove_unused(session, file.kind(), &file.others, write).await?;
        }
        let mut ids = Vec::new();
        for service in &self.services {
            ids.push(match service.id() {
                Some(id) => id.to_owned(),
                None => {
                    session
                        .client
                        .get::<Service>(Target::new("/services").segment(spec::name(&service.spec)))
                        .await?
                        .id
                }
            });
        }
        Ok(ids)
    }
}

/// Whether other services can wait for this one to complete.
fn is_awaited(spec: &Value) -> bool {
    spec::of_service(spec).mode.is_job()
        || spec["TaskTemplate"]["RestartPolicy"]["Condition"] == "none"
}

/// Writes the name and the id of a secret or config to the specs of the services that use it.
fn refer(services: &mut [StackService<'_>], file: &StackFile<'_>, id: &str) {
    for service in services {
        file.refer(&mut service.spec, id);
    }
}
