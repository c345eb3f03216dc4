//! Creates and updates the services of a stack.

use serde_json::Value;
use shoal_api_types::{
    apps::{request::Change, stopped},
    objects::{Service, spec},
    spec_defaults::ask_for_the_same,
};
use shoal_client::error::CliError;
use shoal_scheduler::spec::ServiceSpec;

use crate::{pinning, plan::planned_change, registry::RegistryArgs, session::Session, x_shoal};

/// When a deployment looks up the digest of an image.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Resolve {
    /// At each deployment
    Always,
    /// If the name of the image has changed
    Changed,
    /// Never
    Never,
    /// As Docker Compose: the registry is asked only for an image that the cluster lacks
    #[value(skip)]
    Missing,
}

/// Adds digests to the images of services. If a lookup fails, a service keeps the version that it has.
pub(super) async fn pin_images(
    session: &mut Session,
    services: &mut [StackService<'_>],
    when: Resolve,
) -> Result<(), CliError> {
    let keep_digests = |services: &mut [StackService<'_>]| {
        for service in services {
            if let Some(known) = service.known {
                pinning::keep_digest(&mut service.spec, known);
            }
        }
    };
    if when == Resolve::Changed {
        keep_digests(services);
    }
    if when != Resolve::Never {
        pinning::pin_preferring(
            session,
            when == Resolve::Missing,
            services
                .iter_mut()
                .map(|service| (&mut service.spec, service.credentials.clone()))
                .collect(),
        )
        .await?;
    }
    keep_digests(services);
    Ok(())
}

/// A service of the Compose files, compared with the cluster.
pub(super) struct StackService<'a> {
    /// The service as it is. None: it has to be created.
    known: Option<&'a Service>,
    /// The spec that it should have.
    pub(super) spec: Value,
    /// The credentials for its registry, if the user wants to send them.
    credentials: Option<String>,
    /// Whether the user has asked to send them.
    must_send: bool,
}

impl<'a> StackService<'a> {
    /// Compares a service of the Compose files with those that exist.
    pub(super) fn of(
        session: &mut Session,
        (_, spec): &'a (String, Value),
        existing: &'a [Service],
        registry: RegistryArgs,
    ) -> Result<Self, CliError> {
        let mut existing = existing.iter();
        let known = existing.find(|known| known.spec.name == spec::name(spec));
        let mut spec = spec.clone();
        if let Some(known) = known {
            keep_forced(&mut spec, known);
            x_shoal::clear_old_settings(&mut spec, known);
        }
        Ok(Self {
            known,
            credentials: registry.header(session, &spec)?,
            must_send: registry.is_requested(),
            spec,
        })
    }

    /// Whether the service has to be created or updated. With credentials, it is updated even if nothing changed: that
    /// replaces no task, but gives the nodes the new credentials.
    pub(super) fn is_changed(&self) -> bool {
        let is_same = |known: &Service| ask_for_the_same(known.spec.json(), &self.spec);
        (self.must_send && self.credentials.is_some()) || !self.known.is_some_and(is_same)
    }

    pub(super) fn gets_new_tasks(&self) -> bool {
        let new = spec::of_service(&self.spec);
        self.known.is_none_or(|known| {
            !known.spec.is_same_version(&new)
                || stopped::is_stopped(&known.spec)
                || known.spec.task_template.force_update != new.task_template.force_update
        })
    }

    /// The change, for the agent to check.
    pub(super) fn planned(&self) -> Value {
        planned_change(self.id(), Some(&self.spec))
    }

    /// The id. None: the service has to be created.
    pub(super) fn id(&self) -> Option<&'a str> {
        self.known.map(|known| known.id.as_str())
    }

    pub(super) fn change(&self) -> Change {
        Change::put(self.known, self.spec.clone(), self.credentials.clone())
    }
}

/// Keeps the counter that `service update --force` has raised. Without it, the deployment would replace the tasks
/// again.
fn keep_forced(spec: &mut Value, service: &Service) {
    for label in [ServiceSpec::RESTART_LABEL, ServiceSpec::UPDATED_LABEL] {
        if let Some(value) = service.spec.labels.get(label)
            && spec["Labels"][label].is_null()
        {
            spec["Labels"][label] = value.as_str().into();
        }
    }
    let forced = service.spec.json().pointer("/TaskTemplate/ForceUpdate");
    if let (Some(forced), Some(task)) = (forced, spec.get_mut("TaskTemplate")) {
        task["ForceUpdate"] = forced.as_u64().max(task["ForceUpdate"].as_u64()).into();
    }
}
