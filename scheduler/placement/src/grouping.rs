//! Places the services of a group (`sharing.rs`) on one node (version 3), by rewriting the input of the walk.
//!
//! - If a member has a home, the members without one get that home. Members with data on another node stay there.
//! - Otherwise the member with the first name stands for the group. It gets the reservations, host ports, refusals and
//!   running tasks of all members, and only the nodes that suit all of them. The others get its owner.
//!
//! A member that can't run beside those before it is placed alone.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use shoal_membership::NodeId;
use shoal_scheduler_types::{
    spec::{Availability, Mount, ServiceSpec},
    task::{ServiceId, Slot},
};

use super::{Home, Input, Plan, RunningSlot, filter::Filter, sharing::groups_with};
use crate::PendingSlot;

/// The slot of each member.
const ONLY: Slot = Slot::Number(1);

/// An input in which the walk needs to know no groups.
pub(super) struct Grouped<'a> {
    pub(super) input: Cow<'a, Input>,
    /// The services that are left out of the input, each with the one that stands for it.
    pub(super) leaders: BTreeMap<ServiceId, ServiceId>,
}

impl<'a> Grouped<'a> {
    pub(super) fn of(input: &'a Input) -> Self {
        let mut grouped = Self {
            input: Cow::Borrowed(input),
            leaders: BTreeMap::new(),
        };
        for group in groups_of(input) {
            let homes = group.iter().filter_map(|id| home_of(input, *id));
            let home = homes.min_by_key(|home| home.is_first());
            let (members, nodes) = compatible(input, &group, home);
            let started = Vec::from_iter(
                members
                    .iter()
                    .copied()
                    .filter(|id| input.services[id].mode.slots() == 1),
            );
            match (home, &started[..]) {
                (Some(home), _) => started.iter().for_each(|id| grouped.bind(*id, home)),
                (None, [leader, others @ ..]) if !others.is_empty() => {
                    grouped.merge(*leader, others, &nodes)
                }
                _ => {}
            }
        }
        for (slot, _) in input.homes.iter().filter(|(_, home)| home.is_first()) {
            grouped.tie_to_home(slot);
        }
        grouped.merge_running();
        grouped
    }

    /// Gives a member the group's home, unless it has data of its own.
    fn bind(&mut self, id: ServiceId, home: &Home) {
        if home_of(&self.input, id).is_some_and(|own| !own.is_first()) {
            return;
        }
        self.input.to_mut().homes.insert((id, ONLY), home.clone());
        self.tie_to_home(&(id, ONLY));
    }

    /// Makes a home count for a slot that may have no data of its own. The walk binds only slots with data, and names
    /// their volume if they wait.
    fn tie_to_home(&mut self, slot: &(ServiceId, Slot)) {
        let input = self.input.to_mut();
        if let Some(spec) = input
            .services
            .get_mut(&slot.0)
            .filter(|spec| !has_data(spec))
        {
            let mount = Mount {
                source: "of its group".to_owned(),
                ..Mount::default()
            };
            Arc::make_mut(spec)
                .task_template
                .container_spec
                .mounts
                .push(mount);
        }
        let mut mounts = input
            .services
            .get(&slot.0)
            .into_iter()
            .flat_map(|spec| &spec.container().mounts);
        let home = input.homes.get_mut(slot).filter(|home| home.is_first());
        if let Some((home, mount)) = home.zip(mounts.find(|mount| mount.is_local_volume())) {
            home.volume.clone_from(&mount.source);
        }
    }

    fn merge(&mut self, leader: ServiceId, others: &[ServiceId], nodes: &BTreeSet<NodeId>) {
        let input = self.input.to_mut();
        let mut whole = ServiceSpec::clone(&input.services[&leader]);
        for other in others.iter().filter_map(|id| input.services.remove(id)) {
            add_demands(&mut whole, &other);
        }
        let excluded = input.nodes.keys().filter(|node| !nodes.contains(node));
        whole
            .task_template
            .placement
            .constraints
            .extend(excluded.map(|node| format!("node.id!={node}")));
        // Newcomers don't draw a slot that reads a volume.
        let tie = Mount {
            source: whole.name.clone(),
            read_only: true,
            ..Mount::default()
        };
        whole.task_template.container_spec.mounts.push(tie);
        input.services.insert(leader, Arc::new(whole));
        // No member has data on a node, but the leader may have had some.
        input.homes.remove(&(leader, ONLY));
        let refusals = input
            .refusals
            .iter()
            .filter(|((id, ..), _)| others.contains(id));
        let refusals = Vec::from_iter(
            refusals.map(|((_, slot, node), why)| ((leader, *slot, *node), why.clone())),
        );
        input.refusals.extend(refusals);
        self.leaders.extend(others.iter().map(|id| (*id, leader)));
    }

    /// Lets a node that runs any member run the leader.
    fn merge_running(&mut self) {
        if self.leaders.is_empty() {
            return;
        }
        for (node, slots) in self.input.running.clone() {
            let mut merged = Vec::from_iter(slots.iter().map(|one| RunningSlot {
                service: self.leader_of(one.service),
                ..*one
            }));
            merged.sort_unstable();
            merged.dedup_by_key(|one| one.key());
            self.input.to_mut().running.insert(node, merged.into());
        }
    }

    /// The service that stands for this one in the input.
    pub(super) fn leader_of(&self, id: ServiceId) -> ServiceId {
        self.leaders.get(&id).copied().unwrap_or(id)
    }

    /// Adds the services that were left out to the plan.
    pub(super) fn complete(&self, plan: &mut Plan) {
        let mut pending = Vec::new();
        for (id, leader) in &self.leaders {
            let owners = plan.services.get(leader).cloned().unwrap_or_default();
            plan.services.insert(*id, owners);
            let reason = plan.pending_reason(*leader, ONLY).map(str::to_owned);
            pending.extend(reason.map(|reason| PendingSlot {
                service: *id,
                slot: ONLY,
                reason,
            }));
        }
        plan.pending.extend(pending);
        plan.pending.sort_by_key(|one| (one.service, one.slot));
    }
}

/// The groups of an input. Services that run apart with a folder of the same path have different files in it.
#[must_use]
#[doc(hidden)]
pub fn groups_of(input: &Input) -> Vec<Vec<ServiceId>> {
    if !input.version.has_groups() {
        return Vec::new();
    }
    let (ids, specs): (Vec<ServiceId>, Vec<&ServiceSpec>) = input
        .services
        .iter()
        .map(|(id, spec)| (*id, &**spec))
        .unzip();
    let place = |index: usize| {
        let mut nodes = input.nodes.iter();
        let found = nodes.find(|(id, node)| {
            node.availability != Availability::Drain && input.runs(id, (ids[index], ONLY))
        });
        found.map(|(id, _)| *id)
    };
    let groups = groups_with(&specs, |one, other| {
        place(one)
            .zip(place(other))
            .is_none_or(|(one, other)| one == other)
    });
    groups
        .iter()
        .map(|group| group.iter().map(|index| ids[*index]).collect())
        .collect()
}

fn has_data(spec: &ServiceSpec) -> bool {
    spec.container().mounts.iter().any(Mount::is_local_data)
}

fn home_of(input: &Input, id: ServiceId) -> Option<&Home> {
    input
        .homes
        .get(&(id, ONLY))
        .filter(|home| home.on_roster && (home.is_first() || has_data(&input.services[&id])))
}

/// The members that can run on one node, and the nodes on which they can.
fn compatible(
    input: &Input,
    group: &[ServiceId],
    home: Option<&Home>,
) -> (Vec<ServiceId>, BTreeSet<NodeId>) {
    let mut nodes: BTreeSet<NodeId> = input
        .nodes
        .keys()
        .copied()
        .filter(|id| home.is_none_or(|home| home.node == *id))
        .collect();
    let mut members = group.to_vec();
    // While the home is down, all members wait for it.
    if !nodes.is_empty() {
        members.retain(|id| {
            let filter = Filter::of(&input.services[id]);
            let filter = filter.compile();
            let suits = |id: &NodeId| filter.exclusion_by_kind(*id, &input.nodes[id]).is_none();
            let fits = nodes.iter().any(suits);
            nodes.retain(|id| !fits || suits(id));
            fits
        });
    }
    (members, nodes)
}

fn add_demands(whole: &mut ServiceSpec, member: &ServiceSpec) {
    let priority = whole.priority().max(member.priority());
    whole
        .labels
        .insert(ServiceSpec::PRIORITY_LABEL.to_owned(), priority.to_string());
    whole
        .endpoint_spec
        .get_or_insert_default()
        .ports
        .extend_from_slice(member.ports());
    whole
        .task_template
        .container_spec
        .mounts
        .extend_from_slice(&member.container().mounts);
    let (sum, more) = (
        &mut whole.task_template.resources.reservations,
        &member.task_template.resources.reservations,
    );
    sum.nano_cpus = sum.nano_cpus.saturating_add(more.nano_cpus);
    sum.memory_bytes = sum.memory_bytes.saturating_add(more.memory_bytes);
    sum.generic_resources
        .extend_from_slice(&more.generic_resources);
}

#[cfg(test)]
pub(super) mod tests;
