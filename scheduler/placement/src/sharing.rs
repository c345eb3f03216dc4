//! Finds the services of a stack that belong on one machine, because they share data or a namespace of the kernel.

use std::{collections::BTreeMap, path::Path};

use shoal_scheduler_types::spec::{DataPolicy, Folder, Mount, MountType, ServiceSpec};

/// The groups of two or more services, as indices into `specs`. The members of each are sorted by name.
///
/// Only services with at most one replica count. They share a local volume or a folder if at least one of them writes to it. A
/// folder also counts as shared with the folders below it. All mirrored volumes of a stack share one image.
#[must_use]
pub fn groups(specs: &[&ServiceSpec]) -> Vec<Vec<usize>> {
    groups_with(specs, |_, _| true)
}

/// `is_same_folder`: whether equal paths of two services mean the same files.
pub(super) fn groups_with(
    specs: &[&ServiceSpec],
    is_same_folder: impl Fn(usize, usize) -> bool,
) -> Vec<Vec<usize>> {
    let members = specs.iter().enumerate().filter_map(|(index, spec)| {
        let is_single = spec.mode.slots() <= 1
            && !spec.mode.is_global()
            && spec.data_policy() == DataPolicy::Home;
        Some((index, *spec, spec.stack().filter(|_| is_single)?))
    });
    let mut users: BTreeMap<(&str, &Path), Vec<(usize, &Mount)>> = BTreeMap::new();
    let (mut sets, mut mirrors) = (Sets::default(), BTreeMap::new());
    for (index, spec, stack) in members.clone() {
        if let Some(image) = spec.mirror() {
            sets.join(index, *mirrors.entry(image).or_insert(index));
        }
        for mount in spec
            .container()
            .mounts
            .iter()
            .filter(|mount| may_be_shared(spec, mount))
        {
            users
                .entry((stack, Path::new(&mount.source)))
                .or_default()
                .push((index, mount));
        }
        for name in spec.joined_services().values() {
            let is_foreign = spec.extras().foreign_joins.values().any(|one| one == name);
            if let Some((other, ..)) = members
                .clone()
                .find(|(_, other, of)| other.name == *name && (is_foreign || *of == stack))
            {
                sets.join(index, other);
            }
        }
    }
    for ((stack, path), inner) in &users {
        for (one, outer) in path
            .ancestors()
            .filter_map(|above| users.get(&(*stack, above)))
            .flatten()
        {
            for (other, mount) in inner.iter().filter(|(other, _)| other != one) {
                let is_written = !(outer.read_only && mount.read_only);
                if is_written && (mount.kind != MountType::Bind || is_same_folder(*one, *other)) {
                    sets.join(*one, *other);
                }
            }
        }
    }
    let mut groups: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for index in sets.0.keys() {
        let root = sets.root(*index);
        groups
            .entry(root)
            .or_insert_with(|| vec![root])
            .push(*index);
    }
    for group in groups.values_mut() {
        group.sort_by_key(|index| &specs[*index].name);
    }
    groups.into_values().collect()
}

fn may_be_shared(spec: &ServiceSpec, mount: &Mount) -> bool {
    // The folders of such a service are shared through their anchors. Its other paths are on all machines.
    let is_folder = || {
        mount.kind == MountType::Bind
            && !Folder::is_of_system(&mount.source)
            && spec.first_home().is_none()
    };
    !mount.source.contains("{{") && (mount.is_local_volume() || is_folder())
}

/// Disjoint sets: the parent of each member that is not the root of its set.
#[derive(Default)]
struct Sets(BTreeMap<usize, usize>);

impl Sets {
    fn root(&self, mut index: usize) -> usize {
        while let Some(parent) = self.0.get(&index) {
            index = *parent;
        }
        index
    }

    fn join(&mut self, one: usize, other: usize) {
        let (one, other) = (self.root(one), self.root(other));
        if one != other {
            self.0.insert(one.max(other), one.min(other));
        }
    }
}
