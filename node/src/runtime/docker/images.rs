//! Makes sure that images are on this machine, and pulls those that are missing.

use std::time::Duration;

use axum::http::HeaderValue;
use bollard::{
    BollardRequest, Docker, auth::DockerCredentials, models::ImageInspect,
    query_parameters::CreateImageOptionsBuilder,
};
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt};
use tokio::{sync::Semaphore, time::timeout};

use super::{credentials::Credentials, error::EngineError};
use shoal_scheduler::{placement::runs_programs_for, spec::ServiceSpec};

use crate::{
    architecture::{family, word_of},
    runtime::BoxFuture,
};

/// How many images are pulled at the same time.
const PULLS_MAX: usize = 3;
/// A pull is cancelled if it makes no progress for this long.
const PULL_SILENCE_MAX: Duration = Duration::from_secs(300);
/// The folder in which the kernel lists the emulators for other processors.
const EMULATORS: &str = "/proc/sys/fs/binfmt_misc";

/// Pulls images for one engine.
pub(super) struct Images {
    pulls: Semaphore,
}

/// Why an image can't be used here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum NoImage {
    /// The engine does not answer.
    Unreachable,
    /// The image is missing or does not fit, for this reason.
    Refused(String),
}

impl Default for Images {
    fn default() -> Self {
        Self {
            pulls: Semaphore::new(PULLS_MAX),
        }
    }
}

impl Images {
    /// Makes sure that the engine has an image for this processor. Credentials are looked up only if the pull without
    /// them was refused.
    pub(super) async fn ensure(
        &self,
        docker: &Docker,
        image: &str,
        architecture: &str,
        credentials: BoxFuture<'_, Option<Credentials>>,
    ) -> Result<(), NoImage> {
        if let Some(found) = inspect(docker, image).await? {
            return fits(image, &found, architecture);
        }
        let Ok(_permit) = self.pulls.acquire().await else {
            return Err(NoImage::Unreachable);
        };
        // Another task may have pulled the image while this one waited.
        let is_missing = inspect(docker, image).await?.is_none();
        if is_missing && image == ServiceSpec::SERVER_IMAGE {
            let imported = import_server_image(docker).await;
            imported.map_err(|error| {
                NoImage::Refused(format!(
                    "can't create the image for shared volumes: {}",
                    EngineError::of(&error).message()
                ))
            })?;
        } else if is_missing {
            tracing::info!(%image, "pulling an image");
            if let Err(refused) = pull(docker, image, None).await {
                let credentials = match refused {
                    NoImage::Unreachable => None,
                    NoImage::Refused(_) => credentials.await,
                };
                let Some(credentials) = credentials.and_then(|found| found.docker()) else {
                    return Err(refused);
                };
                pull(docker, image, Some(credentials)).await?;
            }
        }
        match inspect(docker, image).await? {
            Some(found) => fits(image, &found, architecture),
            None => Err(NoImage::Refused(format!("No such image: {image}"))),
        }
    }
}

async fn inspect(docker: &Docker, image: &str) -> Result<Option<ImageInspect>, NoImage> {
    match docker.inspect_image(image).await {
        Ok(found) => Ok(Some(found)),
        Err(error) => match EngineError::of(&error) {
            EngineError::NotFound(_) => Ok(None),
            EngineError::Unreachable => Err(NoImage::Unreachable),
            trouble => Err(NoImage::Refused(format!(
                "image {image}: {}",
                trouble.message()
            ))),
        },
    }
}

/// Creates the empty image for servers.
async fn import_server_image(docker: &Docker) -> Result<(), bollard::errors::Error> {
    let options = CreateImageOptionsBuilder::default()
        .from_src("-")
        .repo(ServiceSpec::SERVER_IMAGE)
        .build();
    // A tar archive without files.
    let archive = bollard::body_full(Bytes::from(vec![0; 1_024]));
    let answers = docker.create_image(Some(options), Some(archive), None);
    answers.try_collect::<Vec<_>>().await.map(drop)
}

async fn pull(
    docker: &Docker,
    image: &str,
    credentials: Option<DockerCredentials>,
) -> Result<(), NoImage> {
    let (name, tag) = name_and_tag(image);
    let options = CreateImageOptionsBuilder::default()
        .from_image(name)
        .tag(tag)
        .build();
    let docker = docker.clone().with_request_modifier(url_safe);
    let mut progress = docker.create_image(Some(options), None, credentials);
    loop {
        match timeout(PULL_SILENCE_MAX, progress.next()).await {
            Ok(None) => return Ok(()),
            Ok(Some(Ok(_))) => {}
            Ok(Some(Err(error))) => {
                let trouble = EngineError::of(&error);
                return Err(match trouble {
                    EngineError::Unreachable => NoImage::Unreachable,
                    trouble => NoImage::Refused(format!(
                        "No such image: {image}, and it can't be pulled: {}",
                        trouble.message()
                    )),
                });
            }
            Err(_) => {
                let minutes = PULL_SILENCE_MAX.as_secs() / 60;
                return Err(NoImage::Refused(format!(
                    "No such image: {image}, and its pull made no progress for {minutes} minutes"
                )));
            }
        }
    }
}

/// Corrects the credentials in a request: bollard encodes them with the standard alphabet
/// of base64, but engines expect the URL-safe one.
pub(super) fn url_safe(mut request: BollardRequest) -> BollardRequest {
    if let Some(header) = request.headers_mut().get_mut("X-Registry-Auth") {
        let text = header.to_str().unwrap_or_default();
        let safe = text.replace('+', "-").replace('/', "_");
        if let Ok(safe) = HeaderValue::from_str(&safe) {
            *header = safe;
            header.set_sensitive(true);
        }
    }
    request
}

/// Splits off the tag. If there is none, uses `latest`: an engine would otherwise pull all tags. A name with a digest
/// needs no tag.
fn name_and_tag(image: &str) -> (&str, &str) {
    if image.contains('@') {
        return (image, "");
    }
    match image.rsplit_once(':') {
        // A colon before a slash belongs to the port of a registry.
        Some((name, tag)) if !tag.contains('/') => (name, tag),
        _ => (image, "latest"),
    }
}

fn fits(image: &str, found: &ImageInspect, architecture: &str) -> Result<(), NoImage> {
    let of_image = match (found.architecture.as_deref(), found.variant.as_deref()) {
        (Some("arm"), Some(variant)) if !variant.is_empty() => format!("arm/{variant}"),
        (architecture, _) => word_of(architecture.unwrap_or_default()).to_owned(),
    };
    let os = found.os.as_deref().unwrap_or_default();
    let is_own = of_image.is_empty()
        || architecture.is_empty()
        || runs_programs_for(architecture, &of_image);
    let is_linux = matches!(os, "" | "linux");
    if is_linux && (is_own || runs_here(&of_image, architecture)) {
        return Ok(());
    }
    Err(NoImage::Refused(format!(
        "image {image} is for {os}/{of_image}, but this node is linux/{architecture}"
    )))
}

/// Whether this machine can run an image for another architecture, `of_image`: in 32-bit mode, or with an emulator.
fn runs_here(of_image: &str, architecture: &str) -> bool {
    let image = family(of_image);
    let is_own = matches!((image, architecture), ("386", "amd64") | ("arm", "arm64"));
    let name = match image {
        "amd64" => "x86_64",
        "arm64" => "aarch64",
        "386" => "i386",
        other => other,
    };
    is_own
        || std::path::Path::new(EMULATORS)
            .join(format!("qemu-{name}"))
            .exists()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_tag_is_pulled() {
        assert_eq!(name_and_tag("nginx"), ("nginx", "latest"));
        assert_eq!(name_and_tag("nginx:1.27"), ("nginx", "1.27"));
        assert_eq!(name_and_tag("pi:5000/a/web"), ("pi:5000/a/web", "latest"));
        assert_eq!(name_and_tag("pi:5000/web:2"), ("pi:5000/web", "2"));
        let pinned = "web:2@sha256:0123";
        assert_eq!(name_and_tag(pinned), (pinned, ""));
    }

    #[test]
    fn an_image_for_another_processor_is_refused() {
        let image = |architecture: &str, os: &str| ImageInspect {
            architecture: Some(architecture.into()),
            os: Some(os.into()),
            ..ImageInspect::default()
        };
        assert_eq!(fits("web", &image("amd64", "linux"), "amd64"), Ok(()));
        assert_eq!(fits("web", &image("arm", "linux"), "arm64"), Ok(()));
        assert_eq!(fits("web", &ImageInspect::default(), "arm64"), Ok(()));
        let refused = fits("web", &image("s390y", "linux"), "arm64");
        assert_eq!(
            refused,
            Err(NoImage::Refused(
                "image web is for linux/s390y, but this node is linux/arm64".into()
            ))
        );
        assert!(fits("web", &image("amd64", "windows"), "amd64").is_err());
        let arm = |variant: &str| ImageInspect {
            variant: Some(variant.into()),
            ..image("arm", "linux")
        };
        assert_eq!(fits("web", &arm("v6"), "arm/v7"), Ok(()));
        assert_eq!(fits("web", &arm(""), "arm/v6"), Ok(()));
        assert_eq!(
            fits("web", &arm("v7"), "arm/v6"),
            Err(NoImage::Refused(
                "image web is for linux/arm/v7, but this node is linux/arm/v6".into()
            ))
        );
    }
}
