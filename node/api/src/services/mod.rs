//! `/services`: lists and shows services.

mod differences;
pub(crate) mod distribution;
pub(crate) mod planned;
pub(crate) mod service_object;
pub(crate) mod service_orders;
pub(crate) mod spec_json;
pub(crate) mod stored_spec;
pub(crate) mod x_shoal;

use axum::{extract::State, response::Response};
use shoal_scheduler::view::ServiceView;

use self::{
    service_object::{running_tasks, status},
    spec_json::Form,
};
use crate::{
    backend::{handle::AgentHandle, lookup, lookup::Purpose},
    http::{
        body::json,
        error::ApiError,
        filters::Filters,
        query::{Id, Parameters},
    },
    networks::addresses::Addresses,
};

const FILTERS: [&str; 5] = ["id", "name", "label", "mode", "runtime"];

/// `GET /services`
pub(super) async fn list(
    State(handle): State<AgentHandle>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let filters = Filters::read(&parameters, &FILTERS)?;
    let view = with_certificates(&handle);
    let with_status = parameters.flag("status");
    let running = with_status.then(|| running_tasks(&view));
    let form = Form::asked(&parameters);
    let addresses = Addresses::of(&handle, &view);
    let services = view
        .services
        .values()
        .filter(|service| matches(service, &filters))
        // Users see such a service as a volume. It is listed only if they ask for its whole name or its id, or with `all`.
        .filter(|service| {
            let is_named = filters
                .values("name")
                .is_some_and(|names| names.contains(&service.spec.name));
            service.spec.served_volume().is_none()
                || parameters.flag("all")
                || is_named
                || filters.values("id").is_some()
        })
        .map(|service| {
            let count = |running: &std::collections::BTreeMap<_, u64>| {
                status(service, running.get(&service.id).copied().unwrap_or(0))
            };
            let status = running.as_ref().map(count);
            service_object::of(&view, service, form, status, &addresses)
        })
        .collect::<Result<Vec<_>, _>>()?;
    json(&services)
}

fn matches(service: &ServiceView, filters: &Filters) -> bool {
    let spec = &service.spec;
    filters.any("name", |name| spec.name.starts_with(name))
        && filters.any("id", |id| service.id.to_string().starts_with(id))
        && filters.any("mode", |mode| mode == mode_of(service))
        && filters.any("runtime", |runtime| runtime == "container")
        && filters.labels("label", &spec.labels)
}

fn mode_of(service: &ServiceView) -> &'static str {
    let mode = &service.spec.mode;
    if mode.replicated_job.is_some() {
        "replicated-job"
    } else if mode.global_job.is_some() {
        "global-job"
    } else if mode.is_global() {
        "global"
    } else {
        "replicated"
    }
}

/// `GET /services/{id}`
pub(super) async fn inspect(
    State(handle): State<AgentHandle>,
    Id(id): Id,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let view = with_certificates(&handle);
    let service = lookup::service(&view, &id, Purpose::Read)?;
    let form = Form::asked(&parameters);
    let addresses = Addresses::of(&handle, &view);
    json(&service_object::of(&view, service, form, None, &addresses)?)
}

fn with_certificates(handle: &AgentHandle) -> std::sync::Arc<shoal_scheduler::view::ClusterView> {
    let mut view = handle.view.borrow().clone();
    handle
        .person
        .iter()
        .for_each(|person| person.add_certificates(&mut view));
    view
}
