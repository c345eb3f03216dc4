//! The data that a zone keeps for itself. Each zone has its own key for copies, and its workers may copy and move this data.

use std::{collections::BTreeSet, time::Duration};

use shoal_api_types::repository::Folder;
use shoal_membership::NodeId;
use shoal_scheduler::{
    task::Slot,
    view::{ClusterView, NodeStatus},
    volume::{saved_volumes, zone_of_key},
};

use crate::{
    snapshots::{Snapshots, keys},
    wire::Request,
};

const LOOK_EVERY: Duration = Duration::from_secs(2);

/// Whether a neighbour may ask for this even if it is a worker.
pub(crate) fn allows(view: &ClusterView, from: NodeId, request: &Request) -> bool {
    let is_of_zone = |repository: &str| {
        // A worker keeps the snapshots of its ordinary services under the zone's key, too.
        let mut ordinary = view.services.values().filter(|one| !one.spec.is_per_zone());
        !ordinary.any(|one| repository.contains(&format!("/{}.", one.spec.name)))
            && keys::keys(view).any(|(id, key)| {
                repository.split('/').next() == Some(&id)
                    && zone_of_key(&key.spec) == Some(view.zone_of(from))
            })
    };
    let is_senders = |name: &str| {
        let slots = view
            .homes
            .iter()
            .filter(|(_, node)| **node == from)
            .filter_map(|((service, slot), _)| Some((&view.services.get(service)?.spec, *slot)));
        let mut others = view
            .services
            .values()
            .filter(|one| !one.spec.is_per_zone())
            .flat_map(|one| saved_volumes(&one.spec, Slot::Number(1), ""));
        slots
            .filter(|(spec, _)| spec.is_per_zone())
            .flat_map(|(spec, slot)| saved_volumes(spec, slot, ""))
            .any(|one| one.volume.name == name)
            && others.all(|one| one.volume.name != name)
    };
    let is_per_zone = |id| {
        view.services
            .get(id)
            .is_some_and(|one| one.spec.is_per_zone())
    };
    view.nodes.contains_key(&from)
        && !view.is_distant(from)
        && match request {
            Request::Rest {
                folder: Folder::Copies(repository),
                ..
            }
            | Request::Kept { repository }
            | Request::Round(crate::wire::RoundOffer {
                name: repository, ..
            })
            | Request::PassOn { copy: repository }
            | Request::Archive {
                copy: repository, ..
            }
            | Request::Tidy { repository, .. }
            | Request::Damaged { repository }
            | Request::Repaired { repository, .. } => is_of_zone(repository),
            Request::Promote {
                copy: Some(copy), ..
            } if !is_of_zone(copy) => false,
            Request::Offer { volumes, services }
            | Request::Promote {
                volumes, services, ..
            } => {
                !volumes.is_empty()
                    && volumes.iter().all(|one| is_senders(&one.volume.name))
                    && services.iter().all(is_per_zone)
            }
            Request::Place { volumes } => {
                !volumes.is_empty() && volumes.iter().all(|one| is_senders(&one.volume.name))
            }
            Request::Write { volume } => is_senders(volume),
            Request::Origin { .. } => true,
            _ => false,
        }
}

/// A zone that needs a key, if it is this node's turn to create one.
fn zone_without_key(view: &ClusterView) -> Option<&str> {
    let services = BTreeSet::from_iter(
        view.services
            .values()
            .filter(|one| one.spec.is_per_zone() && one.spec.copies().is_some())
            .map(|one| one.id),
    );
    let main = view.main_zone();
    let first = view
        .nodes
        .values()
        .filter(|node| !node.is_demoted && node.status == NodeStatus::Ready)
        .min_by_key(|node| node.spec.zone() != main)?;
    let tasks = view.tasks.values().filter(|task| {
        first.id == view.this_node && task.node_is_alive && services.contains(&task.report.service)
    });
    tasks
        .map(|task| view.zone_of(task.node))
        .find(|zone| keys::first_of(view, Some(zone)).is_none())
}

/// Creates the keys of zones, because workers can't.
pub(crate) async fn create_keys(snapshots: &Snapshots) {
    let mut views = snapshots.machine.view.clone();
    while let Ok(view) = views
        .wait_for(|view| zone_without_key(view).is_some())
        .await
        .map(|view| view.clone())
    {
        if let Err(failure) = snapshots.create_key(zone_without_key(&view)).await {
            tracing::warn!(error = %failure.reason, "a zone gets no key for its copies");
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use shoal_samples as samples;
    use shoal_scheduler::{
        spec::{FileSpec, zone},
        task::FileId,
        view::FileView,
        volume::KEY_LABEL,
    };

    use super::*;

    /// Nodes 1 and 2 are in shop-1, and node 3 is in shop-2. Only shop-1 has a key.
    fn two_shops() -> ClusterView {
        let mut view = samples::view("n", &[]);
        for (number, name) in [(1, "shop-1"), (2, "shop-1"), (3, "shop-2")] {
            let mut node = samples::node(number);
            node.spec.labels.insert(zone::LABEL.into(), name.into());
            view.nodes.insert(node.id, node);
        }
        let labels = [(KEY_LABEL, ""), (zone::LABEL, "shop-1")];
        let key = FileView {
            id: FileId(1),
            spec: FileSpec {
                labels: labels.map(|(key, value)| (key.into(), value.into())).into(),
                ..FileSpec::default()
            },
            version: 1,
            contents: None,
            digest: String::new(),
            readers: BTreeSet::new(),
            own_key: None,
            created_at: Duration::ZERO,
            updated_at: Duration::ZERO,
        };
        view.secrets.insert(key.id, key);
        view
    }

    #[test]
    fn a_worker_reaches_the_copies_of_its_own_shop_and_no_snapshot_of_a_backup() {
        let view = two_shops();
        let (key, _) = keys::keys(&view).next().unwrap();
        let reaches = |repository: &str| {
            let request = Request::Rest {
                folder: Folder::Copies(repository.to_owned()),
                authorization: String::new(),
                rate: None,
            };
            [2, 3].map(|number| allows(&view, samples::node(number).id, &request))
        };
        assert_eq!(reaches(&format!("{key}/till.1")), [true, false]);
        assert_eq!(reaches("staged/sales"), [false, false]);
    }
}
