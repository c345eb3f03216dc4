//! Shows the records of apps: their protection, their earlier versions and their operations.

use std::sync::Arc;

use axum::{extract::State, response::Response};
use serde_json::{Value, json};
use shoal_api_types::objects::Status;
use shoal_scheduler::{
    access::Renaming,
    app::Apps,
    spec::{ServiceSpec, namespace},
    view::{ClusterView, harmless},
};
use tokio::sync::watch;

use crate::{
    backend::handle::AgentHandle,
    http::{
        body,
        error::ApiError,
        query::{Id, Parameters},
    },
};

fn namespace_of(handle: &AgentHandle) -> Option<&str> {
    handle.person.as_ref()?.namespace()
}

/// The name in the registry for one that a client has sent.
pub(super) fn full_name(handle: &AgentHandle, app: &str) -> String {
    namespace_of(handle).map_or_else(|| app.to_owned(), |own| namespace::full_name(own, app))
}

pub(super) fn all(handle: &AgentHandle) -> Result<watch::Receiver<Arc<Apps>>, ApiError> {
    Ok(handle
        .volumes
        .storage()
        .ok_or(ApiError::PageNotFound)?
        .apps())
}

/// `GET /shoal/v1/apps/{name}[?versions=true]`. An app that has no record gets an empty one. The specs of its versions can
/// be deployed as they are.
pub(crate) async fn inspect(
    State(handle): State<AgentHandle>,
    Id(app): Id,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let mut record = all(&handle)?
        .borrow()
        .get(&full_name(&handle, &app))
        .map(|record| record.for_users())
        .unwrap_or_default();
    let (mut versions, view) = (
        std::mem::take(&mut record.versions),
        handle.view.borrow().clone(),
    );
    let mut answer = json!(record);
    if let Some(person) = &handle.person {
        person.show(&mut answer);
    }
    if parameters.flag("versions") {
        for text in versions.iter_mut().flat_map(|version| &mut version.specs) {
            let mut spec = serde_json::from_str(text)?;
            if let Some(own) = namespace_of(&handle) {
                Renaming::ToShort(own).service(&mut spec);
            }
            find_files(&view, &mut spec);
            follow_schedule(&view, &mut spec);
            *text = spec.to_string();
        }
        answer["Versions"] = json!(versions);
    }
    body::json(&answer)
}

fn items<'a>(spec: &'a mut Value, list: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    spec.pointer_mut(&format!("/TaskTemplate/ContainerSpec/{list}"))
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
        .filter(|item| item.is_object())
}

/// After `down` and `up`, secrets and configs have other ids, and one that was `NAME.v2` is `NAME` again.
fn find_files(view: &ClusterView, spec: &mut Value) {
    for (list, id_key, name_key, files) in [
        ("Secrets", "SecretID", "SecretName", &view.secrets),
        ("Configs", "ConfigID", "ConfigName", &view.configs),
    ] {
        for item in
            items(spec, list).filter(|item| files.keys().all(|id| item[id_key] != id.to_string()))
        {
            let name = item[name_key].as_str().unwrap_or_default();
            let first = name
                .rsplit_once(".v")
                .filter(|(_, number)| number.parse::<u64>().is_ok());
            let named = |name: &str| files.values().find(|one| one.spec.name == name);
            if let Some(file) = named(name).or_else(|| named(first?.0)) {
                (item[id_key], item[name_key]) =
                    (json!(file.id.to_string()), json!(file.spec.name));
            }
        }
    }
}

/// An undo leaves the number and the interval of copies as they are.
fn follow_schedule(view: &ClusterView, spec: &mut Value) -> Option<()> {
    let present = view
        .services
        .values()
        .find(|one| spec["Name"] == one.spec.name)?;
    let mut mounts = present.spec.container().mounts.iter();
    let labels = mounts
        .find(|mount| mount.is_local_data() && mount.copies().is_some())?
        .volume_labels();
    let earlier = items(spec, "Mounts")
        .filter_map(|mount| mount.pointer_mut("/VolumeOptions/Labels")?.as_object_mut());
    for own in
        earlier.filter(|own| own.contains_key("shoal.copies") && !own.contains_key("shoal.shared"))
    {
        // That command belongs to the program in the image.
        for label in ServiceSpec::SCHEDULE_LABELS
            .into_iter()
            .filter(|label| *label != "shoal.before")
        {
            own.remove(label);
            own.extend(
                labels
                    .get(label)
                    .map(|value| (label.to_owned(), json!(value))),
            );
        }
    }
    Some(())
}

/// Adds the operations, and how the last ones have failed.
pub(crate) fn add_to_status(handle: &AgentHandle, status: &mut Status) {
    let apps = all(handle)
        .map(|all| all.borrow().clone())
        .unwrap_or_default();
    let shown = |text: String| {
        handle
            .person
            .as_ref()
            .map_or(text.clone(), |person| person.shown_text(&text))
    };
    for (full, record) in apps.iter() {
        let Some(name) =
            namespace_of(handle).map_or(Some(&full[..]), |own| namespace::short_name(own, full))
        else {
            continue;
        };
        let warnings = record.warnings(name).into_iter().map(shown);
        match status.apps.iter_mut().find(|app| app.name == name) {
            Some(app) => {
                app.warnings.extend(warnings);
                app.operation.extend(
                    record
                        .operation
                        .iter()
                        .map(|one| shown(harmless(&one.activity()))),
                );
            }
            None => status
                .warnings
                .extend(warnings.filter(|_| record.operation.is_some())),
        }
    }
}
