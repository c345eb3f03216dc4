//! What the registry says about the app of an image: which volumes it wants mirrored, and where they belong.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use shoal_membership::NodeId;

use crate::{
    mirror::{MirroredVolume, Record},
    payload::VolumeHome,
    peer::{
        knowledge::Desired,
        orders::volume::{
            copies,
            group::{Group, names_of},
        },
    },
    reconcile::SlotKey,
    spec::{Copies, ServiceSpec},
    task::Slot,
    volume::{SavedVolume, SnapshotWork, saved_volumes},
};

const SLOT: Slot = Slot::Number(1);

#[derive(Debug, Default)]
pub(super) struct App {
    /// The member that has the data. `None`: no task has run yet, or its node was removed.
    pub(super) home: Option<NodeId>,
    pub(super) copied: Option<(SlotKey, Group, Copies)>,
    pub(super) volumes: BTreeMap<String, MirroredVolume>,
    /// The [generation](MirroredVolume::generation) of each volume of the stack that has a home.
    generations: BTreeMap<String, u64>,
}

impl App {
    /// `record`: the latest one that this node knows.
    pub(super) fn of(desired: &Desired, image: &str, record: &Record) -> Self {
        let catalog = &desired.catalog;
        let of_stack = catalog
            .services()
            .iter()
            .map(|(id, one)| ((*id, SLOT), &*one.spec))
            .filter(|(_, spec)| spec.stack() == Some(image));
        let mirrored =
            BTreeMap::from_iter(of_stack.clone().filter(|(_, spec)| spec.mirror().is_some()));
        let lead = leading_home(desired, &mirrored, record);
        let member = |home: &VolumeHome| {
            home.node
                .parse()
                .ok()
                .filter(|node| catalog.member(node).is_some())
        };
        // The home reports about a group under the name of the slot that stands for it in this list.
        let copied = lead.and_then(|(slot, _)| {
            copies::copied_groups(desired)
                .into_iter()
                .find(|(_, group, _)| group.slots.contains(&slot))
        });
        let home = lead.and_then(|(_, home)| member(home));

        let here = mirrored.iter().filter(|(slot, _)| {
            catalog.home(slot).is_none_or(|own| match member(own) {
                Some(node) => Some(node) == home,
                // Data that only copies have would join the image as an empty volume.
                None => is_listed(own, record) || !copies::outwaits_removal(desired, slot),
            })
        });
        let of_group = copied
            .iter()
            .filter(|(_, group, _)| group.slots.iter().any(|slot| mirrored.contains_key(slot)));
        let of_group = of_group.flat_map(|(slot, group, _)| {
            copies::job(desired, slot, group, SnapshotWork::SetAside).volumes
        });
        // A removed service leaves a home behind, but needs no protection.
        let of_group = of_group.filter(|one| {
            !one.is_former
                || of_stack
                    .clone()
                    .any(|(_, spec)| spec.name == one.volume.service)
        });
        let generations = generations(of_stack.clone().filter_map(|(slot, _)| catalog.home(&slot)));
        let wanted = |saved: SavedVolume| {
            let name = saved.volume.name.clone();
            let homes = of_stack
                .clone()
                .filter_map(|(slot, _)| catalog.home(&slot))
                .filter(|one| names_of(SLOT, one).any(|other| other == name));
            let volume = MirroredVolume {
                generation: generations.get(&name).copied().unwrap_or(0),
                has_home: saved.is_former || homes.clone().any(|one| member(one).is_some()),
                folder: of_stack
                    .clone()
                    .find_map(|(_, spec)| own_folder(spec, &name, desired.me())),
                saved,
            };
            (name, volume)
        };
        let volumes = of_group
            .chain(here.flat_map(|(_, spec)| saved_volumes(spec, SLOT, "")))
            .map(wanted)
            .collect();
        Self {
            home,
            copied,
            volumes,
            generations,
        }
    }

    /// Whether the image of a record has the present data of a wanted volume.
    pub(super) fn is_in(&self, record: &Record, volume: &str) -> bool {
        self.volumes
            .get(volume)
            .zip(record.volumes.get(volume))
            .is_some_and(|(wanted, generation)| *generation >= wanted.generation)
    }

    /// The homes on other nodes whose volumes have come here in the image, although they were about to leave it.
    pub(super) fn strays<'a>(
        &self,
        desired: &'a Desired,
        header: &Record,
    ) -> Vec<(SlotKey, &'a VolumeHome)> {
        let (catalog, mut leaving) = (&desired.catalog, self.listed_in(header));
        leaving.retain(|name| {
            !self.volumes.contains_key(name)
                && !Group::names_on(desired, &desired.me()).contains(name)
        });
        let used = catalog
            .homes()
            .map(|(slot, home)| (catalog.data_slot(&slot), home));
        let all = used.chain(catalog.left_homes().map(|(slot, home)| (*slot, home)));
        all.filter(|(slot, home)| {
            slot.1 == SLOT
                && !home.is_released
                && names_of(SLOT, home).any(|name| leaving.contains(&name))
        })
        .collect()
    }

    /// The volumes that a record lists, except those that a user has restored since.
    pub(super) fn listed_in(&self, record: &Record) -> BTreeSet<String> {
        record
            .volumes
            .iter()
            .filter(|(name, listed)| Some(*listed) >= self.generations.get(*name))
            .map(|(name, _)| name.clone())
            .collect()
    }
}

fn generations<'a>(homes: impl Iterator<Item = &'a VolumeHome>) -> BTreeMap<String, u64> {
    let mut all = BTreeMap::new();
    for home in homes {
        for name in names_of(SLOT, home) {
            let generation = all.entry(name).or_default();
            *generation = home
                .restore
                .as_ref()
                .map_or(0, |one| one.first_generation)
                .max(*generation);
        }
    }
    all
}

fn is_listed(home: &VolumeHome, record: &Record) -> bool {
    names_of(SLOT, home).any(|name| record.volumes.contains_key(&name))
}

/// The home that says where the image belongs. Data that is in the image comes first.
fn leading_home<'a>(
    desired: &'a Desired,
    mirrored: &BTreeMap<SlotKey, &ServiceSpec>,
    record: &Record,
) -> Option<(SlotKey, &'a VolumeHome)> {
    let catalog = &desired.catalog;
    let homes = catalog.homes().filter(|(slot, home)| {
        mirrored.contains_key(slot) || (is_listed(home, record) && !catalog.is_left(slot, home))
    });
    homes.max_by_key(|(slot, home)| {
        (
            is_listed(home, record),
            mirrored.contains_key(slot),
            home.generation(),
            Reverse(*slot),
        )
    })
}

fn own_folder(spec: &ServiceSpec, volume: &str, me: NodeId) -> Option<String> {
    let mount = spec
        .container()
        .mounts
        .iter()
        .find(|mount| mount.source == volume)?;
    let mut folders = spec.extras().folders.into_iter();
    folders
        .find(|one| one.moves && one.anchor == mount.target && one.node == me.to_string())
        .map(|one| one.path)
}
