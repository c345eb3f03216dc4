//! Keeps data with the other apps that use it. If it moved without them, each would miss the other's files from then on.

use shoal_membership::NodeId;

use super::group::Group;
use crate::{
    order::OrderError,
    peer::knowledge::Desired,
    spec::{Folder, ServiceSpec},
    task::Slot,
    view::harmless,
};

/// Only `shoal compose` promises a service the files of one machine.
fn is_of_another_app(own: &ServiceSpec, other: &ServiceSpec) -> bool {
    other.stack() != own.stack() && other.first_home().is_some() && !other.is_one_off()
}

/// The folders of `own` that could move away from `other`.
fn shared_folders(own: &ServiceSpec, other: &ServiceSpec) -> Vec<Folder> {
    let mut folders = if is_of_another_app(own, other) {
        own.extras().folders
    } else {
        Vec::new()
    };
    folders.retain(|folder| folder.moves && other.shares(folder));
    folders
}

impl Group {
    /// Says which other app keeps this data on its node, if one does.
    pub(in crate::peer) fn tie(&self, desired: &Desired) -> Option<String> {
        let (services, home) = (desired.catalog.services(), self.from.to_string());
        let own = Vec::from_iter(self.slots.iter().filter_map(|slot| services.get(&slot.0)));
        let mut others = services
            .iter()
            .filter(|(id, _)| self.slots.iter().all(|slot| slot.0 != **id));
        others.find_map(|(_, other)| {
            let other = &*other.spec;
            let mut folders = own.iter().flat_map(|own| shared_folders(&own.spec, other));
            let volume = || {
                let is_beside = other.first_home() == Some(self.from)
                    && own.iter().all(|own| is_of_another_app(&own.spec, other));
                is_beside
                    .then(|| self.mounted_by(other, Slot::Number(1), false))
                    .flatten()
            };
            let what = folders
                .find(|folder| folder.node == home)
                .map(|folder| folder.path)
                .or_else(volume)?;
            Some(harmless(&format!(
                "service {} of another app uses {what}, too, and would be left with outdated files",
                other.name
            )))
        })
    }
}

/// The folders of other apps that a service would share, each with a service of that app and the node that has the data.
fn shared_by<'a>(
    desired: &'a Desired,
    spec: &'a ServiceSpec,
) -> impl Iterator<Item = (Folder, &'a ServiceSpec, NodeId)> {
    desired
        .catalog
        .services()
        .iter()
        .flat_map(move |(id, one)| {
            let home = desired
                .catalog
                .home(&(*id, Slot::Number(1)))
                .and_then(|home| home.node.parse().ok());
            shared_folders(&one.spec, spec)
                .into_iter()
                .filter_map(move |folder| Some((folder, &*one.spec, home?)))
        })
}

/// Refuses a service that would begin to use a folder whose data has moved away. `before`: the spec that it has now.
pub(in crate::peer::orders) fn check(
    desired: &Desired,
    spec: &ServiceSpec,
    before: Option<&ServiceSpec>,
) -> Result<(), OrderError> {
    let is_new = |folder: &Folder| before.is_none_or(|before| !before.shares(folder));
    let away = shared_by(desired, spec).find_map(|(folder, owner, home)| {
        let first = folder.node.parse().ok().filter(|first| *first != home && is_new(&folder))?;
        let [first, home] = [first, home].map(|node| desired.name_for_people(&node));
        Some(format!("{} is outdated: service {1} has its data on {home}. Bring it back first: shoal volume move {1} 1 {first}", folder.path, owner.name))
    });
    away.map_or(Ok(()), |words| Err(OrderError::Volume(harmless(&words))))
}

/// Warns if a service takes the failover from another app.
pub(super) fn warning(desired: &Desired, spec: &ServiceSpec) -> Option<String> {
    let (folder, owner, home) =
        shared_by(desired, spec).find(|(_, owner, _)| owner.needs_lease())?;
    Some(harmless(&format!(
        "services {} and {} share {}, so both wait for {} if it fails. To let them move together, put them into one app",
        spec.name,
        owner.name,
        folder.path,
        desired.name_for_people(&home)
    )))
}
