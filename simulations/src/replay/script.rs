//! Turns the entries of a recording into the cluster at its beginning, and a list of causes.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use jiff::Timestamp;
use shoal_membership::{NodeId, Profile};
use shoal_scheduler::{
    recording::{Entry, Event, MEMBERS_MAX, Recording, UNHEARD_MAX},
    spec::{Availability, ServiceSpec},
    task::ServiceId,
    view::NodeFacts,
};

use super::{
    cause::{Cause, Quality, RecordedOrder, TaskEnd},
    cuts, delays,
    planning::PlacementRule,
    runs, task_times,
};
use crate::{Runtime, runtime::ENDS};

/// The maximum number of nodes in a recording, including those that join or leave.
const NODES_MAX: usize = 2 * MEMBERS_MAX;
/// The maximum number of replicas at a time. Each node of a replay makes its own plans, so more would take hours.
const REPLICAS_MAX: u64 = 20_000;

/// All that a replay needs. A node's number is that of its simulated machine.
#[derive(Debug, Default)]
pub(super) struct Script {
    pub(super) began_at: Timestamp,
    pub(super) length: Duration,
    pub(super) profile: Profile,
    pub(super) runtime: Runtime,
    pub(super) rule: Option<PlacementRule>,
    pub(super) ids: Vec<NodeId>,
    pub(super) names: Vec<String>,
    pub(super) facts: Vec<NodeFacts>,
    /// The number of members at the beginning. They have the lowest numbers.
    pub(super) members: usize,
    /// The members whose agents don't run at the beginning.
    pub(super) off: Vec<usize>,
    /// The services and the settings of the nodes at the beginning.
    pub(super) first_orders: Vec<RecordedOrder>,
    /// The node of each slot at the beginning.
    pub(super) holders: BTreeMap<(ServiceId, u64), NodeId>,
    pub(super) causes: Vec<(Duration, Cause)>,
    /// What the replay can't know, for users.
    pub(super) warnings: BTreeSet<String>,
    indexes: BTreeMap<NodeId, usize>,
    /// The last specs of the services, the last settings of the nodes, and the workers. Orders that change nothing are
    /// left out.
    services: BTreeMap<ServiceId, Box<ServiceSpec>>,
    settings: BTreeMap<usize, (Availability, BTreeMap<String, String>)>,
    workers: BTreeSet<usize>,
}

impl Script {
    pub(super) fn of(recording: &Recording) -> Result<Self, String> {
        let (header, entries) = (&recording.header, &recording.entries);
        let began_at = i64::try_from(header.began_at_ms).map(Timestamp::from_millisecond);
        let length = entries.iter().map(|entry| entry.at_ms).max();
        let mut script = Self {
            began_at: began_at.ok().and_then(Result::ok).unwrap_or_default(),
            length: Duration::from_millis(length.unwrap_or(0)),
            profile: if header.is_edge {
                Profile::Edge
            } else {
                Profile::Lan
            },
            runtime: task_times::runtime(entries),
            ..Self::default()
        };
        script.add_nodes(entries)?;
        let mut sorted: Vec<&Entry> = entries.iter().collect();
        sorted.sort_by_key(|entry| entry.at_ms);
        let mut orders = BTreeSet::new();
        sorted.retain(|entry| entry.order == 0 || orders.insert(entry.order));
        script.add_runs(entries)?;
        for entry in sorted {
            script.add(entry);
            if matches!(entry.event, Event::Service { .. }) {
                script.check_size()?;
            }
        }
        script.causes.retain(|(at, _)| *at <= script.length);
        delays::remove_peaks(&mut script.causes, script.members);
        if !entries
            .iter()
            .any(|entry| matches!(entry.event, Event::End { .. } | Event::Full))
        {
            script.warn("the recording has no end: the recorder was killed, or is still running");
        }
        if recording.is_truncated {
            script.warn("the last line of the recording is incomplete, and is left out");
        }
        Ok(script)
    }

    fn check_size(&self) -> Result<(), String> {
        let slots = self.services.values().map(|spec| spec.mode.slots());
        match slots.fold(0, u64::saturating_add) {
            0..=REPLICAS_MAX => Ok(()),
            more => Err(format!(
                "the services of this recording have {more} replicas, but a replay may have at most {REPLICAS_MAX}: \
                 remove the lines of some services"
            )),
        }
    }

    /// Numbers the nodes by their names: first the members at the beginning, then the others.
    fn add_nodes(&mut self, entries: &[Entry]) -> Result<(), String> {
        let mut found: BTreeMap<NodeId, (bool, &NodeFacts)> = BTreeMap::new();
        for entry in entries {
            let (id, facts, is_later) = match &entry.event {
                Event::Member { id, facts, .. } => (*id, facts, entry.at_ms > 0),
                Event::Facts { facts } => (entry.node, facts, true),
                _ => continue,
            };
            // A new member tells its facts only a moment after it has joined.
            let known = found.entry(id).or_insert((is_later, facts));
            if known.1.hostname.is_empty() {
                known.1 = facts;
            }
        }
        self.members = found.values().filter(|(is_later, _)| !is_later).count();
        if self.members == 0 || found.len() > NODES_MAX {
            return Err(format!(
                "a recording must begin with at least one node, and may have {NODES_MAX} in all, but this one begins with {} and has {}: make a new one",
                self.members,
                found.len()
            ));
        }
        let mut found: Vec<_> = found.into_iter().collect();
        found.sort_by_key(|&(_, (is_later, facts))| (is_later, &facts.hostname));
        for (index, (id, (_, facts))) in found.into_iter().enumerate() {
            let is_unclear = facts.hostname.is_empty() || self.names.contains(&facts.hostname);
            self.names.push(match is_unclear {
                true => format!("{}#{}", facts.hostname, index + 1),
                false => facts.hostname.clone(),
            });
            self.ids.push(id);
            self.facts.push(facts.clone());
            self.indexes.insert(id, index);
        }
        Ok(())
    }

    fn add_runs(&mut self, entries: &[Entry]) -> Result<(), String> {
        let all = runs::find(entries, &self.indexes);
        self.causes = cuts::causes(&all)?;
        for (node, runs) in all.iter().enumerate() {
            self.causes.extend(runs::causes(node, runs));
            let is_off = runs.first().is_none_or(|run| !run.times.start.is_zero());
            self.off
                .extend((is_off && node < self.members).then_some(node));
            if runs.is_empty() {
                let name = &self.names[node];
                self.warn(format!(
                    "the recording has no answer of {name}, so it stays off"
                ));
            }
        }
        Ok(())
    }

    fn add(&mut self, entry: &Entry) -> Option<()> {
        let node = *self.indexes.get(&entry.node)?;
        let cause = match entry.event {
            Event::Facts { ref facts } => Cause::Facts(node, facts.clone()),
            Event::Disk { is_failing } => Cause::Disk(node, is_failing),
            Event::TaskEnded {
                service,
                slot,
                state,
            } if state.is_terminal() => Cause::TaskEnds(TaskEnd {
                node,
                service,
                slot,
                state,
            }),
            Event::Link {
                peer,
                loss_percent,
                delay_us,
            } => {
                let loss = f64::from(loss_percent.min(100)) / 100.0;
                let delay = Duration::from_micros(delay_us.into());
                Cause::Link((*self.indexes.get(&peer)?, node), Quality { loss, delay })
            }
            Event::Holds { service, slot, by } => {
                return self.holders.insert((service, slot), by).map(drop);
            }
            Event::Gap { .. } => {
                let name = &self.names[node];
                self.warn(format!(
                    "some events of {name} are missing: its journal was full, or was not fetched to its end"
                ));
                return None;
            }
            Event::End { unheard_ms } if Duration::from_millis(unheard_ms) > UNHEARD_MAX => {
                let seconds = unheard_ms / 1_000;
                self.warn(format!(
                    "the last {seconds} s are missing: the recorder's own agent did not answer"
                ));
                return None;
            }
            Event::Full => {
                self.warn(
                    "the recording reached its maximum size or length: later events are missing",
                );
                return None;
            }
            Event::Unknown => {
                self.warn("the recording has events of a later version, which are left out");
                return None;
            }
            ref other => Cause::Order(node, self.order_of(other)?),
        };
        match cause {
            Cause::Order(_, order) if entry.at_ms == 0 => self.first_orders.push(order),
            cause => self
                .causes
                .push((Duration::from_millis(entry.at_ms), cause)),
        }
        Some(())
    }

    fn order_of(&mut self, event: &Event) -> Option<RecordedOrder> {
        match event {
            Event::Member {
                id,
                availability,
                labels,
                ..
            } => {
                let (node, new) = (*self.indexes.get(id)?, (*availability, labels.clone()));
                let old = self.settings.insert(node, new.clone()).unwrap_or_default();
                (old != new).then_some(RecordedOrder::Node(node, new.0, new.1))
            }
            Event::Role { id, is_worker } => {
                let node = *self.indexes.get(id)?;
                let is_new = match is_worker {
                    true => self.workers.insert(node),
                    false => self.workers.remove(&node),
                };
                is_new.then_some(RecordedOrder::Role(node, *is_worker))
            }
            Event::MemberRemoved { id } => Some(RecordedOrder::NoNode(*self.indexes.get(id)?)),
            Event::Service { id, spec } => {
                let spec = self.runnable(spec);
                let old = self.services.insert(*id, spec.clone());
                (old.as_ref() != Some(&spec)).then_some(RecordedOrder::Service(*id, spec))
            }
            Event::ServiceRemoved { id } => Some(RecordedOrder::NoService(
                *id,
                self.services.remove(id)?.name,
            )),
            _ => None,
        }
    }

    /// Turns an outline into a spec that the simulated cluster accepts.
    fn runnable(&mut self, outline: &ServiceSpec) -> Box<ServiceSpec> {
        let mut spec = Box::new(outline.clone());
        let command = if spec.mode.is_job() { ENDS } else { "runs" };
        spec.task_template.container_spec.command = vec![command.to_owned()];
        let constraints = &mut spec.task_template.placement.constraints;
        let of_address = |one: &mut String| one.trim().to_lowercase().starts_with("node.ip");
        if constraints.extract_if(.., of_address).count() > 0 {
            let name = &spec.name;
            self.warn(format!(
                "a recording has no addresses, so {name} runs without its constraints on node.ip"
            ));
        }
        spec
    }

    fn warn(&mut self, warning: impl Into<String>) {
        self.warnings.insert(warning.into());
    }
}
