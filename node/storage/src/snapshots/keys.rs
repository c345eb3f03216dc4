//! The key with which restic encrypts copies. It is a secret of the cluster, which the first copy creates.
//!
//! Each side of a partition may create a key. So the name of each repository begins with the id of its key.

use std::time::Duration;

use shoal_api_types::repository::{Folder, Location, Repository};
use shoal_host::entropy;
use shoal_membership::NodeId;
use shoal_scheduler::{
    spec::zone,
    task::FileId,
    view::{ClusterView, FileView},
    volume::{CopyFailure, KEY_LABEL, zone_of_key},
};
use tokio::time::timeout;

use super::Snapshots;
use crate::{machine::Machine, repository::ID_LENGTH, vault, wire, wire::Request};

const CREATION_TIME_MAX: Duration = Duration::from_secs(20);

/// Held while this node creates a key.
#[derive(Default)]
pub(crate) struct Creation(tokio::sync::Mutex<()>);

fn short(id: FileId) -> String {
    id.to_string().chars().take(ID_LENGTH).collect()
}

/// All keys, each with its id.
pub(crate) fn keys(view: &ClusterView) -> impl Iterator<Item = (String, &FileView)> {
    let secrets = view.secrets.values();
    let keys = secrets.filter(|secret| secret.spec.labels.contains_key(KEY_LABEL));
    keys.map(|secret| (short(secret.id), secret))
}

/// The id of the first key that a node can open.
fn first(view: &ClusterView) -> Option<String> {
    first_of(view, None)
}

/// The same for the copies of a zone.
pub(crate) fn first_of(view: &ClusterView, zone: Option<&str>) -> Option<String> {
    let found = keys(view)
        .find(|(_, secret)| !secret.readers.is_empty() && zone_of_key(&secret.spec) == zone);
    found.map(|(id, _)| id)
}

impl Snapshots {
    /// The id of the key for new repositories. If there is none, the leader creates it, so that usually only one node does.
    pub(crate) async fn current_key(&self, slot: &str) -> Result<String, CopyFailure> {
        let mut views = self.machine.view.clone();
        let view = views.borrow().clone();
        let service = slot.rsplit_once('.').map_or(slot, |(service, _)| service);
        if view
            .services
            .values()
            .any(|one| one.spec.name == service && one.spec.is_per_zone())
            || !self.machine.calls.is_manager(self.machine.me())
        {
            let zone = view.zone_of(self.machine.me());
            // The manager that asks for a snapshot may have created the key a moment ago.
            let usable = |view: &ClusterView| {
                first_of(view, Some(zone)).filter(|first| {
                    keys(view).any(|(id, key)| id == *first && key.own_key.is_some())
                })
            };
            let arrived = timeout(
                CREATION_TIME_MAX,
                views.wait_for(|view| usable(view).is_some()),
            )
            .await;
            return arrived
                .ok()
                .and_then(|view| usable(view.as_deref().ok()?))
                .ok_or_else(|| {
                    CopyFailure::interruption(format!(
                        "zone {zone} has no key for copies yet: it gets one while it is online"
                    ))
                });
        }
        let leader = view
            .leader()
            .filter(|leader| *leader != self.machine.me() && first(&view).is_none());
        if let Some(leader) = leader {
            let asked = async {
                wire::ask::<String>(&self.machine, leader, &Request::CreateKey)
                    .await
                    .ok()?;
                views
                    .wait_for(|view| first(view).is_some())
                    .await
                    .ok()
                    .map(drop)
            };
            // If that fails, this node creates a key.
            let _ = timeout(CREATION_TIME_MAX, asked).await;
        }
        self.create_key(None).await
    }

    /// Creates a key, unless there is one that a node can open. Returns its id.
    pub(crate) async fn create_key(&self, zone: Option<&str>) -> Result<String, CopyFailure> {
        let first = |view: &ClusterView| first_of(view, zone);
        let _alone = self.creating_key.0.lock().await;
        let mut views = self.machine.view.clone();
        let view = views.borrow().clone();
        if let Some(id) = first(&view) {
            return Ok(id);
        }
        let failure = |why: String| {
            CopyFailure::interruption(format!("can't create the key for copies: {why}"))
        };
        let value = entropy::bytes::<32>().map_err(|error| failure(error.to_string()))?;
        let labels = [(KEY_LABEL.to_owned(), "true".to_owned())]
            .into_iter()
            .chain(zone.map(|name| (zone::LABEL.to_owned(), name.to_owned())))
            .collect();
        let name = |id| format!("key-of-copies-{}", short(id));
        let order =
            vault::order_for_managers(&view, name, labels, hex::encode(value).into_bytes().into());
        (self.machine.order)(order.await.map_err(failure)?);
        let created = timeout(
            CREATION_TIME_MAX,
            views.wait_for(|view| first(view).is_some()),
        )
        .await;
        let created = created.ok().and_then(|view| first(view.as_deref().ok()?));
        created.ok_or_else(|| failure("the agent can't store it".to_owned()))
    }
}

impl Machine {
    /// The password of the key with this id.
    pub(super) fn password(&self, key: &str) -> Result<String, CopyFailure> {
        let view = self.view.borrow().clone();
        let (_, secret) = keys(&view).find(|(id, _)| id == key).ok_or_else(|| {
            CopyFailure::interruption(format!(
                "{} does not know the secret key-of-copies-{key}",
                self.own_name()
            ))
        })?;
        let value = self
            .vault
            .open_view(secret)
            .map_err(CopyFailure::interruption)?;
        Ok(String::from_utf8_lossy(&value).into_owned())
    }

    /// One of the repositories for copies on a node.
    pub(crate) fn copies_on(&self, node: NodeId, name: &str) -> Result<Repository, CopyFailure> {
        Ok(Repository {
            password: self.password(name.split('/').next().unwrap_or_default())?,
            location: Location::OnNode {
                node: node.to_string(),
                folder: Folder::Copies(name.to_owned()),
            },
            variables: Default::default(),
        })
    }
}
