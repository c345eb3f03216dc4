//! Takes orders about whole apps, and cancels their operations.

use axum::{
    extract::State,
    response::{IntoResponse, Response},
};
use serde_json::json;
use shoal_api_types::{
    apps::request::{AppRequest, Change, ObjectKind},
    objects::spec,
};
use shoal_runtime::docker::Credentials;
use shoal_scheduler::{
    access::{Kind, Verb},
    order::{AppOrder, Command, Order},
    spec::FileKind,
    task::ServiceId,
};

use super::records::{self, full_name};
use crate::{
    backend::{
        handle::AgentHandle,
        lookup::{self, Purpose},
        orders::{Concern, provide_network, receipt_headers, submit},
    },
    http::{
        body::{self, RawText},
        error::ApiError,
        query::{Id, Parameters},
    },
    services::service_orders::{check_shape, first_spec, next_spec},
};

/// What only this machine has to do once the changes count.
#[derive(Default)]
struct Aftermath {
    /// By the full names of new services.
    credentials: Vec<(String, Credentials)>,
    removed_services: Vec<ServiceId>,
}

/// `POST /shoal/v1/apps/{name}`, with an [`AppRequest`]. The answer has the id of the operation, which goes on without
/// the client. `null`: the changes needed none.
pub(crate) async fn order(
    State(handle): State<AgentHandle>,
    Id(app): Id,
    concern: Concern,
    RawText(text): RawText,
) -> Result<Response, ApiError> {
    // The parser's message could quote a password.
    let AppRequest { changes, options } = serde_json::from_str(&text).map_err(|error| {
        ApiError::Bad(format!(
            "the order can't be read, at line {} column {}",
            error.line(),
            error.column()
        ))
    })?;
    let (app, mut apps) = (full_name(&handle, &app), records::all(&handle)?);
    let (mut order, mut aftermath, mut warnings) = (
        AppOrder {
            app: app.clone(),
            changes: Vec::new(),
            options,
        },
        Aftermath::default(),
        Vec::new(),
    );
    for change in changes {
        order
            .changes
            .extend(order_for(&handle, change, &mut aftermath, &mut warnings).await?);
    }
    if let Some(person) = &handle.person {
        for change in &mut order.changes {
            provide_network(&handle, person, change, concern.0).await?;
            *change = person.with_full_names(&handle.view.borrow(), change.clone());
        }
        order.options.new_files.take_if(|_| {
            person
                .grant
                .check_rule(Verb::Remove, Kind::Secrets)
                .is_err()
        });
    }
    let mut receipt = submit(&handle, Command::App(order.into()), concern).await?;
    if let Some(person) = &handle.person {
        receipt
            .warnings
            .iter_mut()
            .for_each(|warning| *warning = person.shown_text(warning));
    }
    receipt.warnings.extend(warnings);
    let id = receipt.id.parse::<u32>().ok();
    tokio::spawn(async move {
        let is_over = apps
            .wait_for(|all| {
                all.get(&app)
                    .and_then(|record| record.operation.as_ref())
                    .is_none_or(|one| Some(one.id) != id)
            })
            .await
            .is_ok();
        if is_over {
            aftermath.finish(&handle);
        }
    });
    let answer = body::json(&json!({"Operation": id, "Warnings": receipt.warnings}))?;
    // A large app has more warnings than clients accept headers.
    receipt.warnings.clear();
    Ok((receipt_headers(&receipt), answer).into_response())
}

/// `None`: it is a network of this machine alone, or one that a container here uses.
async fn order_for(
    handle: &AgentHandle,
    change: Change,
    aftermath: &mut Aftermath,
    warnings: &mut Vec<String>,
) -> Result<Option<Order>, ApiError> {
    let view = handle.view.borrow().clone();
    let read = |header: Option<String>| Credentials::of_header(&header?);
    Ok(Some(match change {
        Change::Put {
            existing: None,
            spec,
            credentials,
        } => {
            let (spec_json, more) = first_spec(handle, spec.to_string()).await?;
            warnings.extend(more);
            aftermath
                .credentials
                .extend(read(credentials).map(|one| (full_name(handle, spec::name(&spec)), one)));
            Order::CreateService { spec_json }
        }
        Change::Put {
            existing: Some((id, version)),
            spec,
            credentials,
        } => {
            let (service, text) = (
                lookup::service_id(handle, &id, Purpose::Write)?,
                spec.to_string(),
            );
            check_shape(&text)?;
            let (text, more) = next_spec(handle, service, text).await?;
            warnings.extend(more);
            if let Some(credentials) = read(credentials) {
                handle.credentials.keep(service, credentials);
            }
            Order::UpdateService {
                service,
                version,
                spec_json: Some(text),
            }
        }
        Change::Remove {
            kind: ObjectKind::Service,
            id,
            ..
        } => {
            let service = lookup::service_id(handle, &id, Purpose::Write)?;
            aftermath.removed_services.push(service);
            Order::RemoveService { service }
        }
        Change::Remove {
            kind: ObjectKind::Network,
            id,
            ..
        } => {
            let Ok(network) = lookup::network(&view, &id, Purpose::Write).map(|one| one.id) else {
                return Ok(None);
            };
            if handle
                .engine
                .other_containers(network)
                .await
                .iter()
                .flatten()
                .next()
                .is_some()
            {
                return Ok(None);
            }

            Order::RemoveNetwork { network }
        }
        Change::Remove { kind, id, .. } => {
            let kind = if kind == ObjectKind::Secret {
                FileKind::Secret
            } else {
                FileKind::Config
            };
            Order::RemoveFile {
                file: lookup::file(&view, kind, &id, Purpose::Write)?.id,
            }
        }
    }))
}

impl Aftermath {
    fn finish(self, handle: &AgentHandle) {
        let view = handle
            .person
            .as_ref()
            .map_or(&handle.view, |person| &person.whole_view)
            .borrow()
            .clone();
        for (name, credentials) in self.credentials {
            if let Some(service) = view.services.values().find(|one| one.spec.name == name) {
                handle.credentials.keep(service.id, credentials);
            }
        }
        for service in self
            .removed_services
            .into_iter()
            .filter(|id| !view.services.contains_key(id))
        {
            handle.credentials.forget(service);
        }
    }
}

/// `DELETE /shoal/v1/apps/{name}/operation[?force=true]`
pub(crate) async fn cancel(
    State(handle): State<AgentHandle>,
    Id(app): Id,
    parameters: Parameters,
    concern: Concern,
) -> Result<Response, ApiError> {
    let command = Command::Cancel {
        app: full_name(&handle, &app),
        force: parameters.flag("force"),
    };
    Ok(receipt_headers(&submit(&handle, command, concern).await?).into_response())
}
