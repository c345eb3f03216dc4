//! Finds the running container of Docker Compose beside which a task would be the second writer of an app's data.
//!
//! Other apps may share a folder or a volume with a task, as they may under Compose.

use std::path::Path;

use bollard::{
    Docker,
    models::{ContainerSummary, MountPoint},
};
use shoal_api_types::apps::{PROJECT_LABEL, SERVICE_LABEL, plain::FOLDER_LABEL};
use shoal_scheduler::spec::{Folder, MountType, ServiceSpec};

use super::{is_of_compose, label};
use crate::docker::{
    EngineClient, error::EngineError, other_containers::name_of, watcher::Watcher,
};

/// The container that is about to start.
struct Writer<'a> {
    project: &'a str,
    service: &'a str,
    /// The names of the volumes and the absolute paths to which it may write.
    places: Vec<&'a str>,
}

/// The names of the volumes, and the paths of the folders, to which a container may write.
fn written_places(mounts: Option<&[MountPoint]>) -> impl Iterator<Item = &str> {
    let written = mounts
        .into_iter()
        .flatten()
        .filter(|mount| mount.rw != Some(false));
    written.filter_map(|mount| {
        let name = mount.name.as_deref().filter(|name| !name.is_empty());
        name.or(mount.source.as_deref())
    })
}

impl<'a> Writer<'a> {
    fn of(spec: &'a ServiceSpec) -> Option<Self> {
        let written = spec.container().mounts.iter().filter(|mount| {
            !mount.read_only && (mount.kind == MountType::Bind || mount.is_local_volume())
        });
        Some(Self {
            project: spec.stack()?,
            service: spec.short_name(),
            places: written.map(|mount| mount.source.as_str()).collect(),
        })
    }

    fn competes_with(&self, other: &ContainerSummary) -> bool {
        let mut shared = written_places(other.mounts.as_deref())
            .filter(|place| !place.is_empty() && !Folder::is_of_system(place))
            .map(Path::new)
            .filter(|theirs| {
                let mut own = self
                    .places
                    .iter()
                    .filter(|place| !place.is_empty())
                    .map(Path::new);
                own.any(|own| own.starts_with(theirs) || theirs.starts_with(own))
            });
        // Compose may run the same folder under another name.
        let is_same_app = |place: &Path| {
            label(other, PROJECT_LABEL) == Some(self.project)
                || (label(other, SERVICE_LABEL) == Some(self.service)
                    && label(other, FOLDER_LABEL).is_some_and(|folder| place.starts_with(folder)))
        };
        is_of_compose(other) && shared.any(is_same_app)
    }

    async fn rival(&self, docker: &Docker) -> Result<Option<String>, EngineError> {
        if self.places.is_empty() {
            return Ok(None);
        }
        let running = docker.list_containers(None).await;
        let running = running.map_err(|error| EngineError::of(&error))?;
        Ok(running
            .into_iter()
            .find(|one| self.competes_with(one))
            .map(name_of))
    }
}

impl Watcher {
    /// Refuses the task while Docker Compose runs its app on the same data.
    pub(in crate::docker) async fn check_rivals(&self, docker: &Docker) -> Result<(), EngineError> {
        let Some(writer) = Writer::of(&self.launch.spec) else {
            return Ok(());
        };
        writer.rival(docker).await?.map_or(Ok(()), |rival| {
            Err(EngineError::Refused(format!(
                "Docker Compose runs this app on {}, and its container {rival} writes to the same data. To take the app over, \
                 type there in its folder: shoal compose up -d",
                self.launch.node_name
            )))
        })
    }
}

impl EngineClient {
    /// The name of the container in which Docker Compose runs the app of a task's container on the same data.
    pub async fn rival_of(&self, container: &str) -> Option<String> {
        let docker = self.now()?;
        let found = docker.inspect_container(container, None).await.ok()?;
        let labels = found.config.as_ref()?.labels.as_ref()?;
        if labels.get(crate::docker::labels::OWNER) != Some(&self.0.as_ref()?.owner) {
            return None;
        }
        let writer = Writer {
            project: labels.get(PROJECT_LABEL)?,
            service: labels.get(SERVICE_LABEL)?,
            places: written_places(found.mounts.as_deref()).collect(),
        };
        writer.rival(&docker).await.ok()?
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use shoal_api_types::apps::plain::HASH_LABEL;

    use super::*;

    #[test]
    fn only_a_container_of_the_same_app_that_writes_to_the_same_data_is_a_rival() {
        let writer = Writer {
            project: "shop",
            service: "db",
            places: vec![
                "/srv/shop/data",
                "shop_logs",
                "/mnt/media",
                "/var/run/docker.sock",
            ],
        };
        for (project, service, mount, is_rival) in [
            ("shop", "db", json!({"Source": "/srv/shop/data"}), true),
            ("shop", "web", json!({"Source": "/srv/shop/data/sub"}), true),
            (
                "shop",
                "db",
                json!({"Name": "shop_logs", "Source": "/var/lib/x"}),
                true,
            ),
            ("renamed", "db", json!({"Source": "/srv/shop/data"}), true),
            (
                "shop",
                "db",
                json!({"Source": "/srv/shop/data", "RW": false}),
                false,
            ),
            ("shop", "db", json!({"Source": "/srv/shop/data2"}), false),
            (
                "shop",
                "db",
                json!({"Source": "/var/run/docker.sock"}),
                false,
            ),
            ("player", "db", json!({"Source": "/mnt/media"}), false),
            (
                "backup",
                "restic",
                json!({"Source": "/srv/shop/data"}),
                false,
            ),
        ] {
            let labels = json!({HASH_LABEL: "1", PROJECT_LABEL: project, SERVICE_LABEL: service, FOLDER_LABEL: "/srv/shop"});
            let other =
                serde_json::from_value(json!({"Labels": labels, "Mounts": [mount]})).unwrap();
            assert_eq!(
                writer.competes_with(&other),
                is_rival,
                "{project} {service} {mount}"
            );
        }
    }
}
