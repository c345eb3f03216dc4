//! `/distribution/{name}/json`: finds the digest that the name of an image stands for. Clients write it into the specs of
//! services, so that all tasks run the same version.
//!
//! The image's registry is asked, through the local engine. If it does not know the image, or does not answer, the images on
//! the machines of the cluster count. An image that was built there, with a name without a slash, always counts: nobody can
//! push such a name, so Docker Hub could only have another program under it.

use std::time::Duration;

use axum::{
    extract::{Path, State},
    response::Response,
};
use serde_json::json;
use shoal_api_types::objects::ImageVolumes;
use shoal_runtime::docker::EngineRefusal;
use shoal_storage::images::Resolved;
use tokio::time::timeout;

use super::service_orders::RegistryAuth;
use crate::{
    backend::handle::AgentHandle,
    http::{body, error::ApiError, query::Parameters},
};

/// If the cluster has the image, the registry gets only this much time. With the uplink down, an engine waits much longer.
const REGISTRY_TIME_MAX: Duration = Duration::from_secs(8);

/// `GET /distribution/{name}/json`; a name may have slashes. With `prefer-local=true`, the registry is asked only if the
/// cluster lacks the image. With `volumes=true`, the answer only lists the volumes that the cluster's image declares.
/// With `version=true` as well, it has only the version in that image's labels.
/// With `app=NAME`, the versions that this app has run count, too.
pub(crate) async fn inspect(
    State(handle): State<AgentHandle>,
    Path(rest): Path<String>,
    parameters: Parameters,
    RegistryAuth(auth): RegistryAuth,
) -> Result<Response, ApiError> {
    let image = rest.strip_suffix("/json").filter(|image| !image.is_empty());
    let image = image.ok_or(ApiError::PageNotFound)?;
    let namespace = handle.person.as_ref().and_then(|person| person.namespace());
    if let Some(storage) = handle
        .volumes
        .storage()
        .filter(|_| parameters.flag("version"))
    {
        return body::json(&json!({"Version": storage.images().provenance(image).await.version}));
    }
    if parameters.flag("volumes") {
        let volumes = handle
            .others
            .image_volumes(image, namespace)
            .await
            .ok_or_else(|| ApiError::NotFound {
                kind: "image",
                id: image.to_owned(),
            })?;
        return body::json(&ImageVolumes {
            volumes: Some(volumes),
        });
    }
    let prefers_local = parameters.flag("prefer-local");
    let app = parameters.non_empty("app").map(|app| {
        namespace.map_or_else(
            || app.to_owned(),
            |own| shoal_scheduler::spec::namespace::full_name(own, app),
        )
    });
    let resolved = match app.zip(handle.volumes.storage()) {
        _ if image.contains('/') && !prefers_local => None,
        Some((app, storage)) => Some(
            storage
                .images()
                .resolve_for(Some(&app), image, namespace)
                .await,
        ),
        None => Some(handle.others.resolve_image(image, namespace).await),
    };
    if let Some(Some(built)) = &resolved
        && (built.is_built || prefers_local)
    {
        let warning = built.newer_on.as_ref().map(|node| format!("image {image} gets the version {}, although {node} has a newer one. To use that, run this command on {node}", built.source));
        let kept = built.older_on.as_ref().filter(|_| built.is_built).map(|node| format!("image {image} keeps the version {}, because {node} has an older one. To go back to that, give it a further name with `docker tag {image} NEW_NAME` on {node}, and deploy there", built.source));
        return answer(built, warning.or(kept));
    }
    let mut asking = std::pin::pin!(handle.engine.distribution(image, auth));
    let refusal: Option<EngineRefusal> = match timeout(REGISTRY_TIME_MAX, &mut asking).await {
        Ok(Ok(found)) => return body::json(&found),
        late_or_refused => late_or_refused.ok().and_then(Result::err),
    };
    let resolved = match resolved {
        Some(resolved) => resolved,
        None => handle.others.resolve_image(image, namespace).await,
    };
    let Some(resolved) = resolved else {
        return match refusal {
            Some(refusal) => Err(ApiError::Engine(refusal)),
            None => body::json(&asking.await.map_err(ApiError::Engine)?),
        };
    };
    let why = refusal.map_or_else(
        || "it does not answer".to_owned(),
        |refusal| refusal.message,
    );
    let warning = format!(
        "image {image} gets the version {}, because its registry can't be asked: {why}",
        resolved.source
    );
    answer(&resolved, (!resolved.is_built).then_some(warning))
}

fn answer(resolved: &Resolved, warning: Option<String>) -> Result<Response, ApiError> {
    body::json(&json!({
        "Descriptor": {"mediaType": "application/vnd.oci.image.manifest.v1+json", "digest": resolved.digest, "size": 0},
        "Platforms": [],
        "Warnings": Vec::from_iter(warning),
    }))
}
