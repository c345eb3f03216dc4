//! Makes one plan after another, and computes scores again only for what has changed.
//!
//! The expensive part is scoring each slot on each node. So the planner keeps a short list of the best
//! nodes for each slot. If a service gets other filters, its slots are scored again. If a node comes or goes,
//! it is added to the lists or removed. The walk over the lists starts from scratch each time. So the plan is the same
//! as that of a new planner.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::Arc,
};

use imbl::OrdMap;
use shoal_membership::NodeId;
use shoal_scheduler_types::{spec::ServiceSpec, task::ServiceId};

use super::{
    demand::Demand,
    field::Field,
    filter::Filter,
    grouping::Grouped,
    input::{Input, Node},
    nodes::{NO_NODE, NodeTable},
    plan::{Owners, Plan},
    prepared::{Prepared, SLOTS_MAX},
    reason,
    shortlist::FieldChange,
    walk::{Outcome, walk},
};

/// Makes plans, and keeps the data that makes the next plan cheap.
#[derive(Debug, Default)]
pub struct Planner {
    nodes: OrdMap<NodeId, Arc<Node>>,
    table: NodeTable,
    fields: BTreeMap<Filter, Arc<Field>>,
    services: Vec<Prepared>,
}

type Changes = BTreeMap<Filter, FieldChange>;

impl Planner {
    /// The plan for this input. It is the same as that of [`plan`](super::plan), whatever inputs the planner had
    /// before.
    pub fn plan(&mut self, input: Input) -> Plan {
        self.plan_of(&input)
    }

    pub(super) fn plan_of(&mut self, input: &Input) -> Plan {
        self.plan_and_uniformity(input).0
    }

    /// The plan, and `Outcome::is_uniform`.
    pub(super) fn plan_and_uniformity(&mut self, input: &Input) -> (Plan, bool) {
        if let Some([cluster, zone]) = super::zones::split(input) {
            let (mut plan, own) = (self.plan_of(&cluster), Self::default().plan_of(&zone));
            plan.services.extend(own.services);
            plan.pending.extend(own.pending);
            plan.pending.sort_by_key(|one| (one.service, one.slot));
            return (plan, false);
        }
        let grouped = Grouped::of(input);
        let input = &*grouped.input;
        self.refresh(input);
        let outcome = self.walk(input);
        let pending = reason::pending(input, &self.table, &outcome);
        let mut plan = self.assemble(&outcome, pending);
        grouped.complete(&mut plan);
        (plan, outcome.is_uniform && grouped.leaders.is_empty())
    }

    /// Places all slots. [`Self::refresh`] must have been called with the same input.
    pub(super) fn walk(&self, input: &Input) -> Outcome<'_> {
        walk(input, &self.table, &self.services)
    }

    pub(super) fn table(&self) -> &NodeTable {
        &self.table
    }

    /// Updates the prepared data for this input.
    pub(super) fn refresh(&mut self, input: &Input) {
        let changes = if is_same(&self.nodes, &input.nodes) {
            Changes::new()
        } else {
            self.replace_nodes(&input.nodes)
        };
        let mut before = mem::take(&mut self.services).into_iter().peekable();
        self.services.reserve(input.services.len());
        let mut slots_left = SLOTS_MAX;
        for (id, spec) in &input.services {
            while before.next_if(|service| service.id < *id).is_some() {}
            let mut service = match before.next_if(|service| service.id == *id) {
                Some(known) => self.update(known, spec, &changes),
                None => self.prepare(*id, spec),
            };
            service.fit_slots(slots_left);
            slots_left -= service.lists.len();
            self.services.push(service);
        }
        self.fields.retain(|_, field| Arc::strong_count(field) > 1);
    }

    fn prepare(&mut self, id: ServiceId, spec: &Arc<ServiceSpec>) -> Prepared {
        Prepared {
            id,
            spec: Arc::clone(spec),
            demand: Demand::of(spec),
            field: self.field(Filter::of(spec)),
            lists: Vec::new(),
        }
    }

    /// Updates a service that was in the last input.
    fn update(
        &mut self,
        mut known: Prepared,
        spec: &Arc<ServiceSpec>,
        changes: &Changes,
    ) -> Prepared {
        if !Arc::ptr_eq(&known.spec, spec) && known.spec != *spec {
            known.demand = Demand::of(spec);
            let filter = Filter::of(spec);
            if filter != known.field.filter {
                return self.prepare(known.id, spec);
            }
            known.spec = Arc::clone(spec);
        }
        if let Some(change) = changes.get(&known.field.filter) {
            known.field = self.field(known.field.filter.clone());
            for list in &mut known.lists {
                list.apply(change, &known.field, &self.table);
            }
        }
        known
    }

    fn field(&mut self, filter: Filter) -> Arc<Field> {
        if let Some(field) = self.fields.get(&filter) {
            return Arc::clone(field);
        }
        let field = Arc::new(Field::new(filter.clone(), &self.table));
        self.fields.insert(filter, Arc::clone(&field));
        field
    }

    /// Replaces the nodes. Returns how each field has changed.
    fn replace_nodes(&mut self, nodes: &OrdMap<NodeId, Arc<Node>>) -> Changes {
        self.nodes.clone_from(nodes);
        let old_table = mem::replace(&mut self.table, NodeTable::new(nodes));
        let old_fields = mem::take(&mut self.fields);
        let mut changes = Changes::new();
        for (filter, old) in old_fields {
            let new = self.field(filter.clone());
            changes.insert(filter, change(&old_table, &old, &self.table, &new));
        }
        changes
    }

    fn assemble(&self, outcome: &Outcome<'_>, pending: Vec<crate::PendingSlot>) -> Plan {
        let ids: Vec<NodeId> = self.table.entries.iter().map(|entry| entry.id).collect();
        let owners = outcome.allocations.owners();
        let mut everywhere: BTreeMap<usize, BTreeSet<NodeId>> = BTreeMap::new();
        for (service, node) in &outcome.globals.owners {
            everywhere
                .entry(*service)
                .or_default()
                .extend(ids.get(*node as usize));
        }
        let mut owners_of = |(index, service): (usize, &Prepared)| {
            let slots = &owners[outcome.allocations.slots_of(index)];
            let owners = Owners {
                replicas: slots
                    .iter()
                    .map(|node| ids.get(*node as usize).copied())
                    .collect(),
                everywhere: everywhere.remove(&index).unwrap_or_default(),
            };
            (service.id, owners)
        };
        Plan {
            services: self
                .services
                .iter()
                .enumerate()
                .map(&mut owners_of)
                .collect(),
            pending,
            rung: outcome.allocations.rung,
            ..Plan::default()
        }
    }
}

/// Whether the nodes are equal. This is fast if both maps share memory.
fn is_same(ours: &OrdMap<NodeId, Arc<Node>>, theirs: &OrdMap<NodeId, Arc<Node>>) -> bool {
    let equal = |((id, node), (other_id, other)): ((&NodeId, &Arc<Node>), (_, &Arc<Node>))| {
        id == other_id && (Arc::ptr_eq(node, other) || node == other)
    };
    let is_shared = ours.ptr_eq(theirs);
    is_shared || (ours.len() == theirs.len() && ours.iter().zip(theirs).all(equal))
}

fn change(old_table: &NodeTable, old: &Field, table: &NodeTable, new: &Field) -> FieldChange {
    let mut kept = vec![NO_NODE; old_table.entries.len()];
    let mut is_known = vec![false; table.entries.len()];
    for (index, entry) in (0..).zip(&old_table.entries) {
        let Some(now) = table.index_of(entry.id).filter(|now| new.has(*now)) else {
            continue;
        };
        let is_same_weight = table.get(now).is_some_and(|now| now.weight == entry.weight);
        if old.has(index) && is_same_weight {
            kept[index as usize] = now;
            is_known[now as usize] = true;
        }
    }
    let added = (0..table.entries.len() as u32)
        .filter(|index| new.has(*index) && !is_known[*index as usize])
        .collect();
    FieldChange { kept, added }
}
