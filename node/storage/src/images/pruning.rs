//! Removes the images that Shoal has fetched, once no service has used them for a while. Images that people have built or
//! pulled stay.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    time::Duration,
};

use serde::{Deserialize, Serialize};
use shoal_host::{replace::replace, wall_time};
use shoal_runtime::docker::{EngineImages, ImageName};
use shoal_scheduler::{
    spec::ServiceSpec,
    view::{ClusterView, ServiceView},
};
use tokio::sync::Mutex;

/// An image that Shoal has fetched.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Record {
    /// Its id. A person may give its name to another image.
    id: String,
    /// Since when no service uses it, in seconds since 1970.
    unused_since: Option<u64>,
}

/// The file that lists these images, by their names in the specs of services.
pub(super) struct Fetched {
    file: Mutex<PathBuf>,
    /// An undo needs the images of their earlier versions.
    pub(super) apps: tokio::sync::watch::Sender<std::sync::Arc<shoal_scheduler::app::Apps>>,
}

/// The image of a service, and the one to which a rollback would return.
pub(super) fn images_of(service: &ServiceView) -> impl Iterator<Item = String> {
    let previous = service
        .previous_spec_json
        .iter()
        .filter_map(|json| serde_json::from_str::<ServiceSpec>(json).ok());
    std::iter::once(service.spec.container().image.clone())
        .chain(previous.map(|spec| spec.task_template.container_spec.image))
}

impl Fetched {
    pub(super) fn at(file: PathBuf) -> Self {
        Self {
            file: Mutex::new(file),
            apps: Default::default(),
        }
    }

    pub(super) async fn add(&self, engine: &EngineImages, image: &str) {
        let file = self.file.lock().await;
        if let Ok(Some(found)) = engine.image(image).await {
            let mut records = read(&file);
            records.insert(
                image.to_owned(),
                Record {
                    id: found.id,
                    unused_since: None,
                },
            );
            write(file.clone(), records).await;
        }
    }

    /// Removes the images that no service has used for this long.
    pub(super) async fn prune(&self, engine: &EngineImages, view: &ClusterView, after: Duration) {
        let file = self.file.lock().await;
        let (before, now, mut kept) = (read(&file), wall_time::now().as_secs(), BTreeMap::new());
        if before.is_empty() {
            return;
        }
        let apps = self.apps.borrow().clone();
        let earlier = Vec::from_iter(
            apps.values()
                .flat_map(|app| &app.versions)
                .flat_map(|version| version.services())
                .map(|spec| spec.task_template.container_spec.image),
        );
        let used = view.services.values().flat_map(images_of).chain(earlier);
        let used: BTreeSet<String> = used
            .flat_map(|image| [ImageName::of(&image).when_loaded(), image])
            .collect();
        let mut used_ids = None;
        for (image, record) in &before {
            let unused_since =
                (!used.contains(image)).then(|| record.unused_since.unwrap_or(now).min(now));
            if unused_since.is_some_and(|since| now - since >= after.as_secs()) {
                // A service may use the same image under another name.
                if used_ids.is_none() {
                    used_ids = ids_of(engine, &used).await;
                }
                if used_ids
                    .as_ref()
                    .is_some_and(|ids| !ids.contains(&record.id))
                    && remove(engine, image, &record.id).await
                {
                    continue;
                }
            }
            kept.insert(
                image.clone(),
                Record {
                    unused_since,
                    ..record.clone()
                },
            );
        }
        if kept != before {
            write(file.clone(), kept).await;
        }
    }
}

async fn ids_of(engine: &EngineImages, images: &BTreeSet<String>) -> Option<BTreeSet<String>> {
    let mut ids = BTreeSet::new();
    for image in images
        .iter()
        .filter(|image| shoal_scheduler::spec::check_image(image).is_ok())
    {
        ids.extend(engine.image(image).await.ok()?.map(|found| found.id));
    }
    Some(ids)
}

/// Returns whether the image is gone.
async fn remove(engine: &EngineImages, image: &str, id: &str) -> bool {
    match engine.image(image).await {
        Ok(Some(found)) if found.id == id => {
            let is_removed = engine.remove_image(&found.name).await.is_ok();
            if is_removed {
                tracing::info!(%image, "removed an image that no service uses");
            }
            is_removed
        }
        other => other.is_ok(),
    }
}

/// If the file is damaged, its images stay.
fn read(file: &std::path::Path) -> BTreeMap<String, Record> {
    std::fs::read(file)
        .ok()
        .and_then(|json| serde_json::from_slice(&json).ok())
        .unwrap_or_default()
}

async fn write(file: PathBuf, records: BTreeMap<String, Record>) {
    let json = serde_json::to_vec(&records).unwrap_or_default();
    if let Ok(Err(error)) = tokio::task::spawn_blocking(move || replace(&file, &json)).await {
        tracing::warn!(%error, "can't store the list of fetched images: some of them may never be removed");
    }
}
