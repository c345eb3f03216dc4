//! Adds a digest to the images in specs, as the docker client does. So all tasks of a service run the same version, even if
//! a tag such as `latest` moves.

use hyper::Method;
use serde_json::{Value, json};
use shoal_api_types::objects::{Distribution, ImagePlatform, Service, spec};
use shoal_client::error::CliError;
use shoal_scheduler::spec::{ContainerSpec, check_image};

use super::session::Session;

/// Where a spec has its image.
pub(super) const IMAGE: &str = "/TaskTemplate/ContainerSpec/Image";

/// Where a spec has the platforms that its image exists for.
pub(super) const PLATFORMS: &str = "/TaskTemplate/Placement/Platforms";

/// Pins the images of specs. Each comes with the credentials for its registry. An image that is found nowhere stays as it
/// is: its tasks then say why they can't get it.
pub(super) async fn pin(
    session: &mut Session,
    specs: Vec<(&mut Value, Option<String>)>,
) -> Result<(), CliError> {
    pin_preferring(session, false, specs).await
}

/// The same. With `prefers_local`, an image that the cluster has counts, even if its registry has a newer one.
pub(super) async fn pin_preferring(
    session: &mut Session,
    prefers_local: bool,
    specs: Vec<(&mut Value, Option<String>)>,
) -> Result<(), CliError> {
    let client = &session.client;
    // With the uplink down, each request takes some seconds.
    let requests = specs.into_iter().map(|(spec, credentials)| async move {
        let image = spec::of_service(spec).task_template.container_spec.image;
        let is_process = ContainerSpec {
            image: image.clone(),
            ..Default::default()
        }
        .is_process();
        if is_process || image.contains('@') || check_image(&image).is_err() {
            return None;
        }
        let app = spec::of_service(spec)
            .stack()
            .filter(|_| prefers_local)
            .map(str::to_owned);
        let target = shoal_client::query::Target::new(format!("/distribution/{image}/json"))
            .maybe("prefer-local", prefers_local.then_some(true))
            .maybe("app", app);
        let found = client
            .write(Method::GET, target.as_ref(), None, credentials)
            .await
            .ok()?
            .ok()?;
        let described: Distribution = found.read().ok()?;
        let digest = described.descriptor.digest?;
        *spec.pointer_mut(IMAGE)? = format!("{image}@{digest}").into();
        if !prefers_local {
            add_platforms(spec, &described.platforms);
        }
        Some(found)
    });
    let mut warnings = Vec::new();
    for mut found in futures_util::future::join_all(requests)
        .await
        .into_iter()
        .flatten()
    {
        found.warnings.retain(|warning| !warnings.contains(warning));
        warnings.extend(found.warnings.clone());
        session.warn(&found)?;
    }
    Ok(())
}

/// Gives a spec the digest that a service has now, if its image has the same name and no digest of its own.
pub(super) fn keep_digest(spec: &mut Value, service: &Service) {
    let used = service.spec.container().image.as_str();
    if let Some(image) = spec
        .pointer_mut(IMAGE)
        .filter(|image| used.split_once('@').is_some_and(|(name, _)| *image == name))
    {
        *image = used.into();
    }
}

/// Keeps tasks away from machines that the image does not exist for, unless the spec names its platforms itself.
fn add_platforms(spec: &mut Value, of_image: &[ImagePlatform]) {
    let mut platforms = Vec::new();
    // Attestations have the platform `unknown`.
    for one in of_image.iter().filter(|one| one.os != "unknown") {
        // As for the docker client, an image for 32-bit ARM names no processor: 64-bit ones may run it, too.
        let architecture = Some(one.architecture.as_str())
            .filter(|name| *name != "arm")
            .unwrap_or_default();
        platforms.push(json!({"Architecture": architecture, "OS": one.os.as_str()}));
    }
    if !platforms.is_empty()
        && spec::of_service(spec)
            .task_template
            .placement
            .platforms
            .is_empty()
    {
        spec["TaskTemplate"]["Placement"]["Platforms"] = platforms.into();
    }
}
