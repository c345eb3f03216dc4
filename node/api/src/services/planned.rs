//! `/shoal/v1/plan` and `/shoal/v1/check`: what changes would do, and whether the cluster would accept them.
//!
//! The body of both is a list of changes in the order in which the client would make them. A change can use what an
//! earlier one creates.

use std::sync::Arc;

use axum::{extract::State, response::Response};
use serde::Deserialize;
use serde_json::{json, value::RawValue};
use shoal_api_types::objects::Warnings;
use shoal_scheduler::{
    order::{NewFile, Order},
    spec::{FileKind, FileSpec, NetworkSpec, ServiceSpec},
};

use super::{differences, service_orders::check_shape, stored_spec::to_store};
use crate::{
    backend::{
        handle::{AgentHandle, Question, ServiceChange},
        lookup,
        lookup::Purpose,
        orders::{ask, dry_run},
    },
    files,
    http::{body, body::JsonText, error::ApiError},
    networks,
    volumes::{compose_data, keeping},
};

/// A change that a client may make: a network, secret or config to create, or else a change of a service.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct PlannedChange {
    /// The service's id. None: a new service.
    #[serde(rename = "ID")]
    id: Option<String>,
    /// The service's new spec. None: the service is removed.
    spec: Option<Box<RawValue>>,
    /// A new network.
    network: Option<NetworkSpec>,
    /// A new secret, without its value.
    secret: Option<FileSpec>,
    /// A new config, without its value.
    config: Option<FileSpec>,
}

/// Planned changes, as the agent needs them.
#[derive(Default)]
struct Planned {
    /// The orders that make the changes. Each has the name of its object, for errors.
    orders: Vec<(String, Order)>,
    services: Vec<ServiceChange>,
    /// The spec of each service before, and its text afterwards, under the names that the client uses.
    specs: Vec<(Option<Arc<ServiceSpec>>, Option<String>)>,
    /// Warnings from the API itself. The agent may add others.
    warnings: Vec<String>,
}

impl Planned {
    fn read(handle: &AgentHandle, text: &str) -> Result<Self, ApiError> {
        let changes: Vec<PlannedChange> = serde_json::from_str(text).map_err(unreadable)?;
        let mut planned = Self::default();
        for change in changes {
            match change {
                PlannedChange {
                    network: Some(spec),
                    ..
                } => {
                    networks::check(&spec)?;
                    planned.warnings.extend(networks::warning(&spec));
                    let name = format!("network {}", spec.name);
                    planned.orders.push((name, Order::CreateNetwork { spec }));
                }
                PlannedChange {
                    secret: Some(spec), ..
                } => planned.orders.push(new_file(FileKind::Secret, spec)?),
                PlannedChange {
                    config: Some(spec), ..
                } => planned.orders.push(new_file(FileKind::Config, spec)?),
                PlannedChange { id, spec, .. } => planned.service(handle, id, spec)?,
            }
        }
        Ok(planned)
    }

    fn service(
        &mut self,
        handle: &AgentHandle,
        id: Option<String>,
        spec: Option<Box<RawValue>>,
    ) -> Result<(), ApiError> {
        let view = handle.view.borrow().clone();
        let id = id.filter(|id| !id.is_empty());
        let current = id.map(|id| lookup::service(&view, &id, Purpose::Read));
        let current = current.transpose()?;
        let Some(text) = spec else {
            if let Some(current) = current {
                let (name, service) = (current.spec.name.clone(), current.id);
                let order = Order::RemoveService { service };
                self.orders.push((format!("service {name}"), order));
                self.services.push((Some(service), None));
                self.specs.push((Some(current.spec.clone()), None));
            }
            return Ok(());
        };
        check_shape(text.get())?;
        let stored = to_store(&view, current.map(|current| &*current.spec), text.get());
        let spec_json = stored.unwrap_or_else(|| text.get().to_owned());
        let stored = handle
            .person
            .as_ref()
            .map(|person| person.full_spec(&view, &spec_json));
        let spec: ServiceSpec =
            serde_json::from_str(stored.as_ref().unwrap_or(&spec_json)).map_err(unreadable)?;
        let name = format!("service {}", spec.name);
        let service = current.map(|current| current.id);
        self.specs.push((
            current.map(|current| current.spec.clone()),
            Some(spec_json.clone()),
        ));
        let order = match current {
            Some(current) => Order::UpdateService {
                service: current.id,
                version: current.version,
                spec_json: Some(spec_json),
            },
            None => Order::CreateService { spec_json },
        };
        self.orders.push((name, order));
        self.services.push((service, Some(Arc::new(spec))));
        Ok(())
    }

    /// Asks the agent whether the cluster would accept the changes. Returns their warnings, and the changed services.
    async fn check(
        self,
        handle: &AgentHandle,
    ) -> Result<(Vec<String>, Vec<ServiceChange>), ApiError> {
        for change in &self.services {
            if let (None, Some(new)) = change {
                compose_data::check(handle, new).await?;
            }
        }
        let mut warnings = self.warnings;
        warnings.extend(dry_run(handle, self.orders).await?);
        Ok((warnings, self.services))
    }
}

fn unreadable(error: serde_json::Error) -> ApiError {
    ApiError::Bad(format!("the planned changes can't be read: {error}"))
}

/// The order that creates a secret or config, without its value. The name of the object comes first.
fn new_file(kind: FileKind, spec: FileSpec) -> Result<(String, Order), ApiError> {
    files::check_labels(kind, &spec, None)?;
    let name = format!("{kind} {}", spec.name);
    let new = NewFile {
        kind,
        id: files::new_id()?,
        spec,
        contents: Default::default(),
        digest: String::new(),
        sealed: Vec::new(),
    };
    Ok((name, Order::CreateFile(Box::new(new))))
}

/// `POST /shoal/v1/check`: whether the cluster would accept these changes, and with which warnings. Changes nothing.
pub(crate) async fn check(
    State(handle): State<AgentHandle>,
    JsonText(text): JsonText,
) -> Result<Response, ApiError> {
    let (warnings, _) = Planned::read(&handle, &text)?.check(&handle).await?;
    body::json(&Warnings { warnings })
}

/// `POST /shoal/v1/plan`: which tasks would start, stop and move after these changes, and with which warnings. Changes
/// nothing. The answer is an error if the cluster would refuse a change.
pub(crate) async fn plan(
    State(handle): State<AgentHandle>,
    JsonText(text): JsonText,
) -> Result<Response, ApiError> {
    let (mut planned, view, mut settings) = (
        Planned::read(&handle, &text)?,
        handle.view.borrow().clone(),
        Vec::new(),
    );
    for (old, text) in std::mem::take(&mut planned.specs) {
        let mut new = None;
        if let Some(text) = text {
            let text = keeping::expanded(&handle, text).await?;
            planned
                .warnings
                .extend(keeping::warnings(&handle, &text).await);
            new = Some(serde_json::from_str(&text).map_err(unreadable)?);
        }
        if let Some(old) = old {
            planned
                .warnings
                .extend(differences::left_data(&old, new.as_ref()));
            settings.extend(
                new.iter()
                    .flat_map(|new| differences::settings(&view, &old, new)),
            );
        }
    }
    let (mut warnings, changes) = planned.check(&handle).await?;
    // Nothing has happened yet, so a rollback would undo another update.
    for warning in &mut warnings {
        *warning = shoal_scheduler::phrases::as_planned(warning);
    }
    let question = |reply| Question::Forecast { changes, reply };
    let mut plan = ask(&handle, question).await?;
    plan["Warnings"] = json!(warnings);
    plan["Settings"] = json!(settings);
    body::json(&plan)
}
