//! Finds what has to move together with a slot's data, and which nodes can take all of it.
//!
//! Slots on one node may write to the same volume. If only one of them moved, each would miss the other's files from
//! then on. So they move together, with all their volumes. So do the slots of a stack whose volumes say `together`.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use shoal_membership::NodeId;

use super::{ownership, slot_for_people};
pub(in crate::peer) use crate::peer::knowledge::desired::groups::Group;
use crate::{
    payload::VolumeHome,
    peer::knowledge::{Desired, Placing},
    placement,
    reconcile::SlotKey,
    spec::{Availability, Mount, ServiceSpec},
    task::{ServiceId, Slot},
    volume::{self, MovedVolume},
};

/// The name of a slot's volume on any engine. It keeps the templates that depend on the node or the task.
fn name_of(source: &str, service: &str, slot: Slot) -> String {
    volume::name_on_engine(source, service, &slot.to_string(), "{{.Node.Hostname}}")
}

pub(in crate::peer) fn names_of(slot: Slot, home: &VolumeHome) -> impl Iterator<Item = String> {
    let sources = home.volumes();
    sources.map(move |source| name_of(source, &home.service, slot))
}

/// All homes on a node. Each has the slot under which it is recorded, and the slot that uses it, if there is one.
fn homes_on<'a>(
    desired: &'a Desired,
    node: &NodeId,
) -> Vec<(SlotKey, Option<SlotKey>, &'a VolumeHome)> {
    let (catalog, node) = (&desired.catalog, node.to_string());
    let used = catalog.homes().map(|(slot, home)| {
        let service = catalog.services().get(&slot.0);
        let mut mounts = service.iter().flat_map(|one| &one.spec.container().mounts);
        let is_user = !catalog.is_left(&slot, home) && mounts.any(Mount::is_local_data);
        let user = is_user.then_some(slot);
        (catalog.data_slot(&slot), user, home)
    });
    let left = catalog.left_homes().map(|(slot, home)| (*slot, None, home));
    let all = used.chain(left);
    all.filter(|(_, _, home)| home.node == node).collect()
}

/// The slots that placement keeps beside this one. A service that only reads a volume may have data of its own.
fn companions(desired: &Desired, slot: &SlotKey) -> Vec<SlotKey> {
    let services = desired.catalog.services();
    let stack = services.get(&slot.0).and_then(|one| one.spec.stack());
    // Projects can share namespaces with each other.
    let of_stack = services.iter().filter(|(_, one)| {
        stack.is_some() && (one.spec.stack() == stack || one.spec.project().is_some())
    });
    let (ids, specs): (Vec<ServiceId>, Vec<&ServiceSpec>) =
        of_stack.map(|(id, one)| (*id, &*one.spec)).unzip();
    let mut groups = placement::groups(&specs).into_iter();
    let group = groups
        .find(|group| group.iter().any(|index| ids[*index] == slot.0))
        .unwrap_or_default();
    // A restore needs the leases of all slots, so a member without a lease would prevent it.
    let needs_lease = services
        .get(&slot.0)
        .is_some_and(|one| one.spec.needs_lease());
    let alike = group
        .into_iter()
        .filter(|index| !needs_lease || specs[*index].needs_lease());
    alike.map(|index| (ids[index], Slot::Number(1))).collect()
}

/// The slots whose data the setting `together` joins with that of this one.
fn joined(desired: &Desired, slot: &SlotKey) -> Vec<SlotKey> {
    let (catalog, services) = (&desired.catalog, desired.catalog.services());
    let Some(own) = services
        .get(&slot.0)
        .filter(|one| one.spec.stays_together())
    else {
        return Vec::new();
    };
    let homes = catalog.homes().filter(|(other, home)| {
        !catalog.is_left(other, home)
            && services
                .get(&other.0)
                .is_some_and(|one| own.spec.stays_with(&one.spec))
    });
    homes.map(|(other, _)| other).collect()
}

/// The home of a slot's data, and its node.
fn home_of<'a>(desired: &'a Desired, slot: &SlotKey) -> Result<(&'a VolumeHome, NodeId), String> {
    let home = desired.catalog.home(slot);
    let home = home.filter(|home| !desired.catalog.is_left(slot, home));
    home.and_then(|home| Some((home, home.node.parse().ok()?)))
        .ok_or_else(|| {
            let name = slot_for_people(desired, slot);
            format!("{name} has no data in a local volume")
        })
}

impl Group {
    /// The group of a slot, if its data can leave its home.
    ///
    /// # Errors
    /// Why it can't, for users.
    pub(in crate::peer) fn of(desired: &Desired, slot: &SlotKey) -> Result<Self, String> {
        let service = desired.catalog.services().get(&slot.0);
        // A replica takes over without the help of the home.
        match service.is_some_and(|one| one.spec.mirror().is_some()) {
            true => Self::on_any_node(desired, slot),
            false => Self::movable(desired, slot),
        }
    }

    /// The same, if its home may hand the data over.
    pub(in crate::peer) fn movable(desired: &Desired, slot: &SlotKey) -> Result<Self, String> {
        let (_, from) = home_of(desired, slot)?;
        if desired.registry.trust().is_demoted(&from)
            && !desired.catalog.per_zone().contains(&slot.0)
        {
            let node = desired.name_for_people(&from);
            return Err(format!(
                "{node} has the data, but is a worker, and only managers can hand data over. To change that: shoal \
                 node promote {node}"
            ));
        }
        Self::on_any_node(desired, slot)
    }

    /// The same, also if the home is a worker.
    pub(in crate::peer) fn on_any_node(desired: &Desired, slot: &SlotKey) -> Result<Self, String> {
        let (home, from) = home_of(desired, slot)?;
        let mut group = Self {
            from,
            slots: BTreeSet::new(),
            homes: BTreeSet::new(),
            volumes: BTreeMap::new(),
        };
        let mut rest = homes_on(desired, &from);
        rest.retain(|(_, _, home)| !home.is_released);
        let mut names: BTreeSet<String> = names_of(slot.1, home).collect();
        for other in companions(desired, slot)
            .into_iter()
            .chain(joined(desired, slot))
        {
            let theirs = desired
                .catalog
                .home(&other)
                .filter(|theirs| theirs.node == home.node);
            names.extend(
                theirs
                    .into_iter()
                    .flat_map(|theirs| names_of(other.1, theirs)),
            );
        }
        while let Some(at) = rest.iter().position(|(recorded, _, home)| {
            names_of(recorded.1, home).any(|name| names.contains(&name))
        }) {
            let (recorded, user, home) = rest.remove(at);
            names.extend(names_of(recorded.1, home));
            group.add(desired, recorded, home);
            group.slots.extend(user);
        }
        match names.iter().find(|name| name.contains("{{")) {
            Some(name) => Err(format!(
                "volume {name} can't move, because its name depends on the node or the task"
            )),
            None => Ok(group),
        }
    }

    /// The highest generation of its data.
    pub(in crate::peer) fn generation(&self, desired: &Desired) -> u64 {
        let homes = self
            .homes
            .iter()
            .filter_map(|slot| desired.catalog.home(slot));
        homes.map(VolumeHome::generation).max().unwrap_or(0)
    }

    /// The names of all volumes on a node that have the data of a slot.
    pub(in crate::peer) fn names_on(desired: &Desired, node: &NodeId) -> BTreeSet<String> {
        let homes = homes_on(desired, node).into_iter();
        homes
            .flat_map(|(slot, _, home)| names_of(slot.1, home))
            .collect()
    }

    fn add(&mut self, desired: &Desired, recorded: SlotKey, home: &VolumeHome) {
        self.homes.insert(recorded);
        let first_used_at = ownership::first_use(desired, recorded.1, home).unwrap_or(0);
        for name in names_of(recorded.1, home) {
            self.volumes.entry(name.clone()).or_insert(MovedVolume {
                name,
                service: home.service.clone(),
                first_used_at,
            });
        }
    }

    /// A volume of this group that a task with this spec mounts. `only_written`: leave out read-only mounts.
    pub(in crate::peer) fn mounted_by(
        &self,
        spec: &ServiceSpec,
        slot: Slot,
        only_written: bool,
    ) -> Option<String> {
        let mounts = spec.container().mounts.iter();
        let mounts =
            mounts.filter(|mount| mount.is_local_volume() && !(only_written && mount.read_only));
        let mut names = mounts.map(|mount| name_of(&mount.source, &spec.name, slot));
        names.find(|name| self.volumes.contains_key(name))
    }

    /// The slots on the group's node that have none of its data, but run wherever it is.
    pub(in crate::peer) fn followers(&self, placing: &Placing) -> BTreeSet<SlotKey> {
        let input = &placing.input;
        let groups = placement::groups_of(input).into_iter();
        let members = groups
            .filter(|group| self.slots.iter().any(|slot| group.contains(&slot.0)))
            .flatten();
        let slots = members.map(|id| (id, Slot::Number(1)));
        slots
            .filter(|slot| {
                !self.slots.contains(slot)
                    && placing
                        .plan
                        .owner(slot.0, slot.1)
                        .is_none_or(|owner| owner == self.from)
            })
            .collect()
    }

    /// Why a living node can't take this group, for users. `None`: it can, if it has room for the tasks.
    pub(in crate::peer) fn obstacle_on(
        &self,
        desired: &Desired,
        to: NodeId,
        node: &placement::Node,
    ) -> Option<String> {
        let name = &node.hostname;
        if node.availability != Availability::Active {
            return Some(format!(
                "{name} takes no new tasks. To change that: shoal node update --availability active {name}"
            ));
        }
        if let Some(tie) = self.tie(desired) {
            return Some(tie);
        }
        let services = self.slots.iter();
        let mut services = services.filter_map(|slot| desired.catalog.services().get(&slot.0));
        if let Some(service) = services.find(|one| !placement::may_run(&one.spec, to, node)) {
            let service = &service.spec.name;
            return Some(format!(
                "service {service} may not run on {name}: see shoal why {service}"
            ));
        }
        homes_on(desired, &to).into_iter().find_map(|(recorded, user, home)| {
            let volume = names_of(recorded.1, home).find(|name| self.volumes.contains_key(name))?;
            Some(match user {
                Some(slot) => {
                    let slot = slot_for_people(desired, &slot);
                    format!("{name} has a volume {volume} with the data of {slot}")
                }
                None => format!(
                    "{name} has a volume {volume} with old data of service {}. To delete it: shoal volume rm {volume}, \
                     on {name}",
                    home.service
                ),
            })
        })
    }

    /// The nodes to which the group may move by itself, in the order of their rank for a slot. If there are none, also
    /// returns the obstacle on a node that could run the slot. Only a user can send data to a worker.
    pub(in crate::peer) fn targets(
        &self,
        desired: &Desired,
        placing: &Placing,
        slot: &SlotKey,
    ) -> (Vec<NodeId>, Option<(NodeId, String)>) {
        let spec = desired.catalog.services().get(&slot.0).map(|one| &one.spec);
        let is_per_zone = desired.catalog.per_zone().contains(&slot.0);
        let nodes = placing.input.nodes.iter().filter(|(id, node)| {
            let may_run = spec.is_some_and(|spec| placement::may_run(spec, **id, node));
            **id != self.from
                && may_run
                && !(is_per_zone && desired.is_distant(id))
                && node.availability == Availability::Active
        });
        let mut nodes: Vec<_> = nodes.collect();
        let followers = self.followers(placing);
        nodes.sort_by_cached_key(|(id, node)| {
            let mut specs = followers
                .iter()
                .filter_map(|slot| placing.input.services.get(&slot.0));
            let suits_all = specs.all(|spec| placement::may_run(spec, **id, node));
            Reverse((
                suits_all,
                placement::score(slot.0, slot.1, **id, node.weight()),
            ))
        });
        let (mut targets, mut first_obstacle) = (Vec::new(), None);
        for (id, node) in nodes {
            let name = &node.hostname;
            let worker =
                || format!("{name} is a worker, which gets data only by shoal volume move");
            match (node.is_demoted && !is_per_zone)
                .then(worker)
                .or_else(|| self.obstacle_on(desired, *id, node))
            {
                Some(obstacle) => first_obstacle = first_obstacle.or(Some((*id, obstacle))),
                None => targets.push(*id),
            }
        }
        let obstacle = first_obstacle.filter(|_| targets.is_empty());
        (targets, obstacle)
    }

    /// Why the tasks would not run on a node after the move, for users. `None`: they would, and so would all tasks that
    /// run there now. This computes a plan, so it is slow in large clusters.
    pub(in crate::peer) fn misfit_on(
        &self,
        desired: &Desired,
        placing: &Placing,
        to: NodeId,
    ) -> Option<String> {
        let (mut input, node) = (placing.input.clone(), desired.name_for_people(&to));
        for slot in &self.slots {
            // The plan may be older than the last update.
            let service = desired.catalog.services().get(&slot.0);
            input.services.extend(
                service
                    .filter(|one| !one.spec.is_per_zone())
                    .map(|one| (slot.0, one.spec.clone())),
            );
            if let Some(home) = input.homes.get_mut(slot) {
                home.node = to;
            }
        }
        let plan = placement::plan(&input);
        let wanted = self.slots.iter().copied();
        let wanted = wanted.filter(|slot| placing.slots.contains_key(slot));
        let mut misfits = wanted.filter(|slot| plan.owner(slot.0, slot.1) != Some(to));
        if let Some(slot) = misfits.next() {
            let slot = slot_for_people(desired, &slot);
            return Some(format!(
                "{node} can't run {slot} now: it has no room for the task, or its container engine does not answer"
            ));
        }
        let mut there = placing.plan.slots_of(to);
        let displaced = there.find(|slot| plan.pending_reason(slot.0, slot.1).is_some())?;
        let displaced = slot_for_people(desired, &displaced);
        Some(format!("{node} would have no room left for {displaced}"))
    }
}
