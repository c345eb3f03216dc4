//! Warns about the folders of mirrored apps that run elsewhere. All other folders show the data that has moved.

use std::collections::BTreeMap;

use shoal_api_types::{objects::Status, protection::VolumeStatus};
use shoal_membership::NodeId;
use shoal_scheduler::view::{ClusterView, NodeStatus};

use super::apps::{App, Apps};
use crate::monitor::{failures::node_name, incidents::Told, words::listed};

/// Each app gets a warning for each folder. For several apps of a machine, one line sums these up.
pub(super) fn add_warnings(status: &mut Status, view: &ClusterView, apps: &Apps<'_>, told: &Told) {
    let mut all = BTreeMap::<NodeId, BTreeMap<&str, BTreeMap<&String, &VolumeStatus>>>::new();
    for (name, app) in apps {
        for volume in &app.volumes {
            if let Some((node, path)) = left_on(view, app, volume).zip(volume.folder.as_ref()) {
                all.entry(node)
                    .or_default()
                    .entry(name)
                    .or_default()
                    .insert(path, volume);
            }
        }
    }
    for (id, of_apps) in all {
        let own = node_name(view, id);
        let is_grouped = of_apps.len() > 1;
        if is_grouped {
            let words = format!(
                "the folders of {} on {own} are outdated: see shoal volume ls",
                listed(of_apps.keys().copied())
            );
            // After a failure, the data returns by itself.
            status
                .warnings
                .extend((!told.machines.contains_key(&id)).then_some(words));
        }
        for app in &mut status.apps {
            for (
                path,
                VolumeStatus {
                    node,
                    service,
                    slot,
                    ..
                },
            ) in of_apps.get(app.name.as_str()).into_iter().flatten()
            {
                let state = format!(
                    "{path} on {own} is outdated: the current data is on {node}, and changes to the folder don't reach the app"
                );
                let list = match is_grouped {
                    true => &mut app.grouped_warnings,
                    false => &mut app.warnings,
                };
                list.push(format!("{state}. To bring it back, and keep the old files: shoal volume move {service} {slot} {own}"));
            }
        }
    }
}

/// The machine that has the folder of a volume but not its data. Nobody edits the folder while that is down.
fn left_on(view: &ClusterView, app: &App<'_>, volume: &VolumeStatus) -> Option<NodeId> {
    let (path, service) = (
        volume.folder.as_ref()?,
        app.services
            .iter()
            .find(|one| one.spec.name == volume.service)?,
    );
    let folder = service
        .spec
        .extras()
        .folders
        .into_iter()
        .find(|one| one.path == *path && service.spec.mirror().is_some())?;
    let node = view.nodes.get(&folder.node.parse().ok()?)?;
    (node.status != NodeStatus::Down && node.hostname != volume.node).then_some(node.id)
}
