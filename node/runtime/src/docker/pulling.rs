//! Pulls an image from its registry.

use std::{collections::BTreeMap, time::Duration};

use bollard::{Docker, auth::DockerCredentials, query_parameters::CreateImageOptionsBuilder};
use futures_util::StreamExt;
use tokio::time::timeout;

use super::{
    error::EngineError, image_fit::NoImage, image_source::Progress, local_images::ImageName,
};

/// A pull is cancelled if it makes no progress for this long.
const SILENCE_MAX: Duration = Duration::from_secs(300);

pub(super) struct PullError {
    pub(super) reason: NoImage,
    /// Whether the registry may have counted the pull against its limit, or has said that the limit is reached.
    pub(super) is_counted: bool,
}

pub(super) async fn pull(
    docker: &Docker,
    image: &str,
    credentials: Option<DockerCredentials>,
    progress: &Progress,
) -> Result<(), PullError> {
    // Without a tag, an engine would pull all tags.
    let (name, tag) = match ImageName::of(image) {
        ImageName {
            digest: Some(_), ..
        } => (image, ""),
        name => (name.repository, name.tag),
    };
    let options = CreateImageOptionsBuilder::default()
        .from_image(name)
        .tag(tag)
        .build();
    let mut steps = docker.create_image(Some(options), None, credentials);
    // The bytes that have arrived of each layer, and its size.
    let mut layers = BTreeMap::new();
    let reason = loop {
        match timeout(SILENCE_MAX, steps.next()).await {
            Ok(None) => return Ok(()),
            Ok(Some(Ok(step))) => {
                let bytes = |number: Option<i64>| number.unwrap_or(0).unsigned_abs();
                let (done, size) = layers.entry(step.id).or_insert((0, 0));
                match (step.status.as_deref(), step.progress_detail) {
                    (Some("Downloading"), Some(detail)) => {
                        (*done, *size) = (bytes(detail.current), bytes(detail.total))
                    }
                    (Some("Download complete"), _) => *done = *size,
                    _ => continue,
                }
                let (done, size) = layers.values().fold((0, 0), |sum, one| {
                    (one.0.saturating_add(sum.0), one.1.saturating_add(sum.1))
                });
                progress.set("its registry", done, size);
            }
            Ok(Some(Err(error))) => {
                break match EngineError::of(&error) {
                    EngineError::Unreachable => NoImage::Unreachable,
                    trouble => NoImage::Refused(format!(
                        "No such image: {image}, and it can't be pulled: {}",
                        trouble.message()
                    )),
                };
            }
            Err(_) => {
                let minutes = SILENCE_MAX.as_secs() / 60;
                break NoImage::Refused(format!(
                    "No such image: {image}, and its pull made no progress for {minutes} minutes"
                ));
            }
        }
    };
    // Docker reports its first step when it has the manifest. With containerd's store, the error may be faster.
    let is_counted = matches!(&reason, NoImage::Refused(words) if !layers.is_empty()
        || ["toomanyrequests", "Too Many Requests", "rate limit", "/blobs/", "failed to copy", "no matching manifest"].iter().any(|sign| words.contains(sign)));
    Err(PullError { reason, is_counted })
}
