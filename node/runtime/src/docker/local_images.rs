//! Requests to the engine that the exchange of images between nodes needs.
//!
//! A digest in a service's image is that of the registry, or else the id of an image that was built on some machine. An engine
//! knows neither for an image that it has loaded from an archive. So such an image gets a tag that ends with the digest.

#![expect(missing_docs, reason = "public only for the other crates of a node")]

use std::{collections::HashMap, io, path::PathBuf, time::Duration};

use bollard::{
    Docker,
    errors::Error,
    models::ImageInspect,
    query_parameters::{
        EventsOptionsBuilder, ExportImageOptions, ImportImageOptionsBuilder, InspectImageOptions,
        ListImagesOptions, RemoveImageOptions, TagImageOptionsBuilder,
    },
};
use bytes::Bytes;
use futures_util::{Stream, TryStreamExt};

use super::{
    containerd_store,
    error::EngineError,
    image_fit::{NoImage, fits},
    incomplete_images,
    memo::Memo,
};

/// An engine copies a whole image before it begins to answer a request to save or load it.
const COPY_TIME_MAX: Duration = Duration::from_secs(3_600);

/// The label in which an image names its version.
pub(super) const VERSION_LABEL: &str = "org.opencontainers.image.version";

/// The parts of `REPOSITORY[:TAG][@DIGEST]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ImageName<'a> {
    pub repository: &'a str,
    /// `latest` if the name has none.
    pub tag: &'a str,
    pub digest: Option<&'a str>,
}

impl<'a> ImageName<'a> {
    pub fn of(image: &'a str) -> Self {
        let (name, digest) = image
            .split_once('@')
            .map_or((image, None), |(name, digest)| (name, Some(digest)));
        // A colon before a slash belongs to the port of a registry.
        let (repository, tag) = name
            .rsplit_once(':')
            .filter(|(_, tag)| !tag.contains('/'))
            .unwrap_or((name, "latest"));
        let repository = repository
            .strip_prefix("docker.io/")
            .map_or(repository, |rest| {
                rest.strip_prefix("library/").unwrap_or(rest)
            });
        Self {
            repository,
            tag,
            digest,
        }
    }

    /// The name without the digest.
    pub fn tagged(&self) -> String {
        format!("{}:{}", self.repository, self.tag)
    }

    /// The name that the image gets if it comes from another node, such as `app:latest-3fa4c9d2e1b0`.
    pub fn when_loaded(&self) -> String {
        let Some((_, digits)) = self.digest.and_then(|digest| digest.split_once(':')) else {
            return self.tagged();
        };
        format!("{}:{:.100}-{digits:.12}", self.repository, self.tag)
    }
}

/// An image of this machine's engine.
#[derive(Clone, Debug)]
pub struct LocalImage {
    /// A name by which the engine knows it.
    pub name: String,
    pub id: String,
    /// Its digest in the registry from which it was pulled.
    pub registry_digest: Option<String>,
    /// Whether the engine deletes it when a build takes its last name, even if containers use it.
    pub is_lost_at_rebuild: bool,
    /// The digests of its uncompressed layers, the lowest first.
    pub layers: Vec<String>,
    pub bytes: u64,
    /// When it was built, in seconds since 1970.
    pub created: i64,
    /// The paths of the volumes that it declares.
    pub volumes: Vec<String>,
    /// When it last got a name on this engine, in milliseconds since 1970. 0: not known.
    pub tagged_at: u128,
    pub architecture: String,
}

/// What tells the versions of an image apart.
#[derive(Clone, Debug, Default)]
pub struct ImageContent {
    /// The version in its labels.
    pub version: Option<String>,
    /// A hash of its layers and settings.
    pub hash: Option<String>,
    /// The digest of its manifest for this machine's processor. Only containerd's store tells it.
    pub manifest: Option<String>,
}

async fn inspect(docker: &Docker, name: &str) -> Result<Option<ImageInspect>, Error> {
    match docker
        .inspect_image(name, None::<InspectImageOptions>)
        .await
    {
        Err(error) if matches!(EngineError::of(&error), EngineError::NotFound(_)) => Ok(None),
        Err(error) => incomplete_images::describe(docker, error).await.map(Some),
        Ok(found) => Ok(Some(found)),
    }
}

/// Unlike an id in containerd's store, this hash does not depend on the parts for other processors.
fn content_of(image: &ImageInspect) -> Option<String> {
    let layers = image.root_fs.as_ref()?.layers.as_ref()?;
    // A `Value` has sorted keys.
    let all = serde_json::to_value((layers, &image.config)).ok()?;
    Some(blake3::hash(all.to_string().as_bytes()).to_string())
}

/// Finds the image of a service. Returns its name on the engine, too.
pub(super) async fn find(
    docker: &Docker,
    image: &str,
) -> Result<Option<(String, ImageInspect)>, Error> {
    let name = ImageName::of(image);
    let others = name
        .digest
        .map(|digest| [name.when_loaded(), name.tagged(), digest.to_owned()]);
    for one in std::iter::once(image.to_owned()).chain(others.into_iter().flatten()) {
        let is_right = |found: &ImageInspect| {
            name.digest.is_none() || one != name.tagged() || found.id.as_deref() == name.digest
        };
        if let Some(found) = inspect(docker, &one).await?.filter(is_right) {
            return Ok(Some((one, found)));
        }
    }
    Ok(None)
}

/// The images of this machine's engine. All errors are for people.
#[derive(Clone)]
pub struct EngineImages {
    pub(super) docker: Docker,
    /// Docker's name of this machine's processor.
    pub(super) architecture: String,
}

fn refusal(error: &Error) -> io::Error {
    io::Error::other(EngineError::of(error).message().to_owned())
}

impl EngineImages {
    /// Finds the image of a service.
    pub async fn image(&self, image: &str) -> Result<Option<LocalImage>, io::Error> {
        let found = find(&self.docker, image)
            .await
            .map_err(|error| refusal(&error))?;
        let Some((name, found)) = found else {
            return Ok(None);
        };
        let repository = ImageName::of(image).repository;
        let digests = found
            .repo_digests
            .iter()
            .flatten()
            .map(|one| ImageName::of(one));
        let digest = digests
            .filter(|one| one.repository == repository)
            .find_map(|one| one.digest);
        let is_pulled =
            digest.is_some() && containerd_store::is_pulled(&self.docker, repository, &found).await;
        Ok(Some(LocalImage {
            name,
            registry_digest: digest.filter(|_| is_pulled).map(str::to_owned),
            is_lost_at_rebuild: found.descriptor.is_some() && !is_pulled,
            id: found.id.unwrap_or_default(),
            volumes: found
                .config
                .and_then(|config| config.volumes)
                .unwrap_or_default(),
            tagged_at: found
                .metadata
                .and_then(|data| {
                    data.last_tag_time?
                        .parse::<jiff::Timestamp>()
                        .ok()?
                        .as_millisecond()
                        .try_into()
                        .ok()
                })
                .unwrap_or(0),
            layers: found
                .root_fs
                .and_then(|files| files.layers)
                .unwrap_or_default(),
            bytes: found.size.unwrap_or(0).unsigned_abs(),
            created: found
                .created
                .and_then(|time| time.parse::<jiff::Timestamp>().ok())
                .map_or(0, |time| time.as_second()),
            architecture: found.architecture.unwrap_or_default(),
        }))
    }

    pub async fn content(&self, image: &LocalImage) -> ImageContent {
        static KNOWN: Memo<ImageContent> = Memo::new();
        let repository = ImageName::of(&image.name).repository;
        let reading = async {
            let found = inspect(&self.docker, &image.name).await.ok()??;
            // The name may have gone to another image meanwhile.
            found.id.as_ref().filter(|id| **id == image.id)?;
            Some(ImageContent {
                hash: content_of(&found),
                manifest: containerd_store::own_manifest(&self.docker, repository, &found).await,
                version: (found.config).and_then(|config| config.labels?.remove(VERSION_LABEL)),
            })
        };
        let key = format!(
            "{repository} {} {} {}",
            image.id, image.tagged_at, image.bytes
        );
        KNOWN
            .get_or(key, Box::pin(reading))
            .await
            .unwrap_or_default()
    }

    /// The engine's events about images from now on: each action, with a name or the id of its image.
    pub fn events(&self) -> impl Stream<Item = io::Result<(String, String)>> + use<> {
        let kinds = HashMap::from([("type", vec!["image"])]);
        let options = EventsOptionsBuilder::default().filters(&kinds).build();
        let events = self.docker.events(Some(options));
        events.map_err(|error| refusal(&error)).map_ok(|event| {
            let image = event.actor.and_then(|actor| actor.id);
            (event.action.unwrap_or_default(), image.unwrap_or_default())
        })
    }

    /// The image with which these layers have most of their lowest ones in common, and the number of those.
    pub async fn nearest_image(
        &self,
        layers: &[String],
    ) -> Result<Option<(LocalImage, usize)>, io::Error> {
        let listed = self.docker.list_images(None::<ListImagesOptions>).await;
        let mut nearest: Option<(LocalImage, usize)> = None;
        for listed in listed.map_err(|error| refusal(&error))? {
            let Some(image) = self.image(&listed.id).await? else {
                continue;
            };
            let common = image
                .layers
                .iter()
                .zip(layers)
                .take_while(|(own, other)| own == other)
                .count();
            if common > nearest.as_ref().map_or(0, |(_, most)| *most) {
                nearest = Some((image, common));
            }
        }
        Ok(nearest)
    }

    /// Checks that this machine can run an image for this architecture. The error is for people.
    pub fn check_architecture(&self, image: &str, architecture: &str) -> Result<(), String> {
        let found = ImageInspect {
            architecture: Some(architecture.to_owned()),
            os: Some("linux".to_owned()),
            ..Default::default()
        };
        match fits(image, &found, &self.architecture) {
            Err(NoImage::Refused(reason)) => Err(reason),
            _ => Ok(()),
        }
    }

    /// Whether images of this architecture run here without an emulator or a 32-bit mode.
    #[must_use]
    pub fn is_native(&self, architecture: &str) -> bool {
        use shoal_host::architecture::{family, word_of};
        architecture.is_empty() || family(word_of(architecture)) == family(&self.architecture)
    }

    /// The folder in which the engine keeps its images.
    pub async fn folder(&self) -> Option<PathBuf> {
        containerd_store::image_folder(&self.docker.info().await.ok()?)
    }

    /// The archive of `docker save`.
    pub fn save_image(&self, id: &str) -> impl Stream<Item = io::Result<Bytes>> + use<> {
        let (docker, id) = (
            self.docker.clone().with_timeout(COPY_TIME_MAX),
            id.to_owned(),
        );
        let (sender, mut receiver) = tokio::sync::mpsc::channel(4);
        tokio::spawn(async move {
            let mut bytes = std::pin::pin!(
                docker
                    .export_image(&id, None::<ExportImageOptions>)
                    .map_err(|error| refusal(&error))
            );
            while let Some(next) = bytes.try_next().await.transpose() {
                if sender.send(next).await.is_err() {
                    return;
                }
            }
        });
        futures_util::stream::poll_fn(move |context| receiver.poll_recv(context))
    }

    /// Loads an archive, as `docker load` does.
    pub async fn load_image(
        &self,
        archive: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
    ) -> Result<(), io::Error> {
        self.load(archive).await.map(drop)
    }

    /// Returns what the engine says.
    async fn load(
        &self,
        archive: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
    ) -> io::Result<String> {
        let (docker, options) = (
            self.docker.clone().with_timeout(COPY_TIME_MAX),
            ImportImageOptionsBuilder::default().quiet(true).build(),
        );
        let answers = docker
            .import_image_stream(options, archive, None)
            .try_collect::<Vec<_>>();
        Ok(answers
            .await
            .map_err(|error| refusal(&error))?
            .into_iter()
            .filter_map(|answer| answer.stream)
            .collect())
    }

    /// Loads the archive of one image without a name, and makes it the image of a service.
    pub async fn load_as(
        &self,
        archive: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
        image: &str,
    ) -> io::Result<()> {
        let said = self.load(archive).await?;
        let id = said
            .split_whitespace()
            .find(|word| word.starts_with("sha256:"));
        let id =
            id.ok_or_else(|| io::Error::other(format!("the engine has loaded no image: {said}")))?;
        self.tag_for(id, image).await
    }

    /// Gives an image the name by which it is found as the image of a service.
    pub async fn tag_for(&self, id: &str, image: &str) -> io::Result<()> {
        let name = ImageName::of(image).when_loaded();
        let name = ImageName::of(&name);
        let options = TagImageOptionsBuilder::default()
            .repo(name.repository)
            .tag(name.tag)
            .build();
        self.docker
            .tag_image(id, Some(options))
            .await
            .map_err(|error| refusal(&error))
    }

    /// Removes a name of an image, and the image itself if it has no other. The engine refuses that while a container needs it.
    pub async fn remove_image(&self, name: &str) -> Result<(), io::Error> {
        let removed = self
            .docker
            .remove_image(name, None::<RemoveImageOptions>, None)
            .await;
        removed.map(drop).map_err(|error| refusal(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_from_another_node_gets_a_name_with_one_tag() {
        for (image, loaded) in [
            ("nginx", "nginx:latest"),
            ("docker.io/library/nginx:1.27", "nginx:1.27"),
            ("pi:5000/a/web", "pi:5000/a/web:latest"),
            (
                "pi:5000/web:2@sha256:0123456789abcdef",
                "pi:5000/web:2-0123456789ab",
            ),
        ] {
            assert_eq!(ImageName::of(image).when_loaded(), loaded);
        }
    }
}
