//! What differs if the engine keeps its images in containerd's store, as a new Docker 29 does.

use std::{collections::HashMap, fs, path::PathBuf};

use bollard::{
    Docker,
    models::{ImageInspect, ImageManifestSummary, ImageManifestSummaryKindEnum, SystemInfo},
    query_parameters::ListImagesOptionsBuilder,
};

use super::memo::Memo;

const CONFIGURATION: &str = "/etc/containerd/config.toml";
const DEFAULT_ROOT: &str = "/var/lib/containerd";

/// The folder with the images, and with the files that containers write.
pub fn image_folder(info: &SystemInfo) -> Option<PathBuf> {
    match uses_containerd_of_system(info) {
        true => Some(root_in(&fs::read_to_string(CONFIGURATION).unwrap_or_default()).into()),
        false => info.docker_root_dir.clone().map(PathBuf::from),
    }
}

/// A containerd that the engine starts itself keeps its files below those of the engine.
fn uses_containerd_of_system(info: &SystemInfo) -> bool {
    let socket = info
        .containerd
        .as_ref()
        .and_then(|one| one.address.as_ref());
    let mut status = info.driver_status.iter().flatten().flatten();
    status.any(|word| word.starts_with("io.containerd.snapshotter"))
        && socket.is_some_and(|path| path.ends_with("/run/containerd/containerd.sock"))
}

/// The setting `root`, which comes before the first table.
fn root_in(configuration: &str) -> &str {
    let lines = configuration
        .lines()
        .map(str::trim)
        .take_while(|line| !line.starts_with('['));
    let root = lines
        .filter_map(|line| line.split_once('='))
        .find(|(key, _)| key.trim() == "root");
    root.and_then(|(_, value)| value.split(['"', '\'']).nth(1))
        .unwrap_or(DEFAULT_ROOT)
}

/// Whether an image with a digest for this repository is known to come from a registry. containerd's store gives built
/// images such a digest, too.
pub(super) async fn is_pulled(docker: &Docker, repository: &str, image: &ImageInspect) -> bool {
    if image.descriptor.is_none() {
        return true;
    }
    if let Some(identity) = &image.identity {
        return identity.pull.as_ref().is_some_and(|from| !from.is_empty());
    }
    // Before API 1.53, the only sign is that a pull has left out the parts for other platforms. To take a pulled image for
    // a built one costs room in backups, and loses nothing.
    let parts = manifests(docker, repository, image).await;
    parts.iter().any(|part| !part.available)
}

/// The digest of an image's manifest for the one platform that the engine has fetched. It tells that even if it lacks layers.
pub(super) async fn own_manifest(
    docker: &Docker,
    repository: &str,
    image: &ImageInspect,
) -> Option<String> {
    image.descriptor.as_ref()?;
    let parts = manifests(docker, repository, image).await;
    let mut fetched = parts.into_iter().filter(|part| {
        part.kind == Some(ImageManifestSummaryKindEnum::IMAGE) && part.size.content > 0
    });
    let own = fetched.next()?;
    fetched.next().is_none().then_some(own.id)
}

async fn manifests(
    docker: &Docker,
    repository: &str,
    image: &ImageInspect,
) -> Vec<ImageManifestSummary> {
    // The engine looks at all its images for a list, and an `up` asks dozens of times.
    static KNOWN: Memo<Vec<ImageManifestSummary>> = Memo::new();
    let listing = async {
        let options = ListImagesOptionsBuilder::default()
            .manifests(true)
            .filters(&HashMap::from([("reference", vec![repository])]));
        let listed = docker.list_images(Some(options.build())).await.ok()?;
        let mut same = (listed.into_iter()).filter(|one| Some(&one.id) == image.id.as_ref());
        same.next()?.manifests
    };
    // A pull that brings further parts changes the time or the size.
    let tagged_at = image.metadata.as_ref().map(|one| &one.last_tag_time);
    let key = format!("{repository} {:?}", (&image.id, tagged_at, image.size));
    KNOWN
        .get_or(key, Box::pin(listing))
        .await
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_containerd_of_the_system_has_a_folder_of_its_own() {
        for (driver, socket, is_apart) in [
            (
                "io.containerd.snapshotter.v1",
                "/run/containerd/containerd.sock",
                true,
            ),
            (
                "io.containerd.snapshotter.v1",
                "/var/run/docker/containerd/containerd.sock",
                false,
            ),
            ("extfs", "/run/containerd/containerd.sock", false),
        ] {
            let info = json!({"DockerRootDir": "/engine", "DriverStatus": [["driver-type", driver]], "Containerd": {"Address": socket}});
            let folder = image_folder(&serde_json::from_value(info).unwrap()).unwrap();
            assert_eq!(
                !folder.starts_with("/engine"),
                is_apart,
                "{driver} {socket}"
            );
        }
        assert_eq!(root_in("version = 2\nroot = '/ssd' # fast\n"), "/ssd");
        assert_eq!(
            root_in("#root = \"/a\"\n[plugins]\n  root = \"/b\"\n"),
            DEFAULT_ROOT
        );
    }
}
