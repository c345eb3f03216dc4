//! Describes images that the engine can run, but neither describe nor save.
//!
//! With containerd's store, a pull skips the layers that another image has unpacked, even if that image has them in
//! another compression, as one from another node does. See <https://github.com/moby/moby/issues/49784>.

use bollard::{
    Docker,
    errors::Error,
    models::{ContainerCreateBody, ImageInspect},
    query_parameters::RemoveContainerOptionsBuilder,
};
use serde_json::Value;

use super::{labels, memo::Memo};

/// The volumes that such images declare, by the ids of the images.
static VOLUMES: Memo<Option<Vec<String>>> = Memo::new();

/// The description of an image without its layers, if the error of its inspection shows that it is such an image.
pub(super) async fn describe(docker: &Docker, error: Error) -> Result<ImageInspect, Error> {
    let Error::JsonDataError { contents, .. } = &error else {
        return Err(error);
    };
    let mut image = read(contents).ok_or(error)?;
    let id = image.id.clone().unwrap_or_default();
    // If this fails, no task can start with the image either.
    let asking = Box::pin(async { declared_volumes(docker, &id).await.ok() });
    let volumes = VOLUMES.get_or(id.clone(), asking);
    image.config.get_or_insert_default().volumes = volumes.await.flatten();
    Ok(image)
}

fn read(answer: &str) -> Option<ImageInspect> {
    let mut json: Value = serde_json::from_str(answer).ok()?;
    json.as_object_mut()?.remove("RootFS")?;
    // Without any time, the image would look older than the version that it is to replace.
    json["Created"] = json["Metadata"]["LastTagTime"].clone();
    serde_json::from_value(json).ok()
}

/// Only a container shows the image's configuration. This one never starts.
async fn declared_volumes(docker: &Docker, image: &str) -> Result<Option<Vec<String>>, Error> {
    let body = ContainerCreateBody {
        image: Some(image.to_owned()),
        cmd: Some(vec!["none".to_owned()]),
        labels: Some(labels::of_no_task()),
        ..Default::default()
    };
    let id = docker.create_container(None, body).await?.id;
    let found = docker.inspect_container(&id, None).await;
    docker
        .remove_container(
            &id,
            Some(RemoveContainerOptionsBuilder::default().v(true).build()),
        )
        .await?;
    Ok(found?.config.and_then(|config| config.volumes))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The answer is that of Docker 28.5, shortened.
    #[test]
    fn an_image_without_its_layers_keeps_its_digest_and_counts_as_new() {
        let answer = r#"{"Id":"sha256:97","RepoDigests":["app@sha256:97"],"Architecture":"","Os":"","RootFS":{},"Metadata":{"LastTagTime":"2026-12-30T04:13:39Z"}}"#;
        assert!(serde_json::from_str::<ImageInspect>(answer).is_err());
        let image = read(answer).unwrap();
        assert_eq!(image.repo_digests.unwrap(), ["app@sha256:97"]);
        assert_eq!(image.created.unwrap(), "2026-12-30T04:13:39Z");
    }
}
