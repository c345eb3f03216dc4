//! Collects what the [rule for recovery](crate::recovery) needs to know about a group of volumes.

use std::{cell::OnceCell, cmp::Reverse, collections::BTreeSet, time::Duration};

use shoal_membership::{
    NodeId,
    bugs::{self, PlantedBug},
};

use super::{
    copies,
    group::Group,
    survey::{self, Purpose},
};
use crate::{
    capacity::{Cluster, Failover, Fate, Part},
    marks::mark,
    observed::{GroupReport, Persistence, Phase},
    peer::{Knowledge, knowledge::leased::lease_of},
    reconcile::SlotKey,
    recovery::{Home, LEFT_BEHIND, NewestCopy, Replicas, Silence, Situation, Standby},
    spec::{Copies, ServiceSpec},
    task::ServiceId,
    view::NodeStatus,
    volume::{CopyRecord, CopyTopic, short_id},
};

/// A copy on a node that is up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::peer) struct Available {
    pub(in crate::peer) keeper: NodeId,
    pub(in crate::peer) record: CopyRecord,
    /// Whether it was made after the tasks had stopped.
    pub(in crate::peer) is_last: bool,
}

/// A group of volumes, as this node sees it.
pub(in crate::peer) struct Assessment {
    pub(in crate::peer) situation: Situation,
    /// What its home reports.
    pub(in crate::peer) report: GroupReport,
    /// The best first.
    pub(in crate::peer) copies: Vec<Available>,
    /// The files that a move has left on a node that is up, if they are newer than all these copies. Only that node can use them.
    pub(in crate::peer) left_behind: Option<Available>,
    /// The nodes that could take the data, in the order in which they try. For a healthy home, nobody looks for them.
    pub(in crate::peer) standbys: Vec<NodeId>,
    /// How long they wait for the starts of other apps.
    pub(in crate::peer) delay: Duration,
    /// Whether there are none because of the footprints.
    pub(in crate::peer) lacks_room: bool,
}

/// The plan for the failed machines. It is made when an assessment needs it, and serves all that follow.
#[derive(Default)]
pub(in crate::peer) struct LazyPlan(OnceCell<(Cluster, Failover)>);

impl LazyPlan {
    /// The plan if a machine died.
    pub(in crate::peer) fn without(known: &Knowledge, dead: NodeId) -> Self {
        let cluster = survey::cluster(known, Purpose::Forecast);
        let plan = cluster.failover(Some(dead));
        Self((cluster, plan).into())
    }

    /// The part with a group's data, and its fate.
    pub(in crate::peer) fn fate(&self, known: &Knowledge, group: &Group) -> Option<(&Part, &Fate)> {
        if !survey::has_footprints(known) {
            return None;
        }
        let (cluster, plan) = self.0.get_or_init(|| {
            let cluster = survey::cluster(known, Purpose::Failover);
            let plan = cluster.failover(None);
            (cluster, plan)
        });
        let part = cluster.part_of(group.slots.first()?)?;
        Some((part, plan.fate_of(part)?))
    }
}

fn is_up(known: &Knowledge, node: &NodeId) -> bool {
    *node == known.me() || known.nodes.presence.is_alive(node)
}

impl Assessment {
    /// The argument is an item of [`copies::copied_groups`].
    pub(in crate::peer) fn of(known: &Knowledge, copied: &(SlotKey, Group, Copies)) -> Self {
        Self::with(known, copied, &LazyPlan::default())
    }

    /// The same for one of several groups.
    pub(in crate::peer) fn with(
        known: &Knowledge,
        (slot, group, settings): &(SlotKey, Group, Copies),
        plan: &LazyPlan,
    ) -> Self {
        let (desired, name) = (&known.desired, copies::name_of(&known.desired, slot, group));
        let data = known.nodes.data_of(&known.clock, &group.from);
        let report = data.groups.into_iter().find(|(other, _)| *other == name);
        let report = report.unwrap_or_default().1;
        let majority_since = known.majority_since(desired.catalog.per_zone().contains(&slot.0));
        let (copies, absent): (Vec<_>, Vec<_>) = all_copies(known, group, &report)
            .into_iter()
            .partition(|copy| is_up(known, &copy.keeper));
        let absent = BTreeSet::from_iter(
            absent
                .iter()
                .map(|copy| copy.keeper)
                .filter(|keeper| *keeper != group.from),
        );
        let spec = desired.catalog.services().get(&slot.0).map(|one| &one.spec);
        let home = home(known, group.from, (&report, data.reboots), majority_since);
        let (home, replicas) = with_replicas(known, group, home);
        let situation = Situation {
            subject: spec
                .map_or("", |spec| spec.stack().unwrap_or(&spec.name))
                .to_owned(),
            home_name: desired.name_for_people(&group.from),
            is_shutting_down: matches!(home, Home::Silent { .. })
                && known.nodes.presence.is_alive(&group.from),
            home,
            replicas,
            restore_after: settings.restore_after.filter(|_| {
                leases_of(known, group).is_some() || group.wanted_image(desired).is_some()
            }),
            has_majority: majority_since.is_some(),
            copy: copies
                .iter()
                .find(|copy| copy.keeper != group.from)
                .map(|copy| NewestCopy {
                    id: short_id(&copy.record.snapshot),
                    taken_at: Duration::from_millis(copy.record.taken_at),
                    is_last: copy.is_last,
                }),
            absent_keepers: absent
                .iter()
                .map(|node| desired.name_for_people(node))
                .collect(),
            standby: Standby::Steady,
        };
        let newest = copies.first().filter(|_| !situation.is_readable());
        let left_behind = newest.and_then(|newest| left_behind(known, &name, group, newest));
        let mut assessment = Self {
            situation,
            left_behind,
            report,
            copies,
            standbys: Vec::new(),
            delay: Duration::ZERO,
            lacks_room: false,
        };
        if assessment.situation.home != Home::Healthy {
            assessment.find_standbys(known, slot, group, plan);
        } else {
            // One of two voters renews its leases alone.
            assessment.situation.has_majority |= leases_of(known, group).is_some_and(|all| {
                all.iter()
                    .all(|lease| known.leased.held.contains_key(lease))
            });
            assessment.situation.has_majority &= !assessment.report.is_frozen;
        }
        assessment
    }

    pub(in crate::peer) fn find_standbys(
        &mut self,
        known: &Knowledge,
        slot: &SlotKey,
        group: &Group,
        plan: &LazyPlan,
    ) {
        let (desired, catalog) = (&known.desired, &known.desired.catalog);
        let (mut nodes, obstacle) = group.targets(desired, &known.placing, slot);
        let mut obstacle = obstacle.map(|(_, words)| words);
        let is_sick = matches!(self.situation.home, Home::Sick { .. });
        let needs_replica = self
            .situation
            .replicas
            .as_ref()
            .is_some_and(|all| all.is_one_up);
        nodes.retain(|node| {
            is_up(known, node) && (!needs_replica || group.is_current_on(known, node))
        });
        nodes.retain(|node| {
            let is_old = is_sick
                && catalog
                    .member(node)
                    .is_some_and(|one| one.facts.lacks_level(ServiceSpec::RECOVERY_LEVEL));
            let why = known
                .sickness_of(node)
                .or_else(|| is_old.then(|| "Shoal needs an upgrade".to_owned()));
            if let Some(why) = &why {
                obstacle = Some(format!("on {}, {why}", desired.name_for_people(node)));
            }
            why.is_none()
        });
        let fate = plan.fate(known, group).filter(|_| !nodes.is_empty());
        if let Some((part, fate)) = fate {
            nodes.retain(|node| fate.heir == Some(*node) || fate.deputies.contains(node));
            obstacle = Some(format!("the other machines have {}", part.lack_of_room()));
            (self.delay, self.lacks_room) = (fate.delay, nodes.is_empty());
        }
        let failure = |node: &NodeId| {
            let mut troubles = catalog
                .copies()
                .of(&catalog.data_slot(slot), CopyTopic::Trouble);
            troubles
                .find(|(other, _)| other == node && !needs_replica)
                .map(|(_, record)| record.trouble.clone())
        };
        let was_sick = |node: &NodeId| known.nodes.data_of(&known.clock, node).was_sick;
        // The keeper of the newest copy needs no network for the restore.
        nodes.sort_by_cached_key(|node| {
            let own = self.copies.iter().position(|copy| copy.keeper == *node);
            (
                failure(node).is_some(),
                (self.left_behind.iter()).all(|files| files.keeper != *node),
                was_sick(node),
                fate.is_some_and(|(_, fate)| fate.heir != Some(*node)),
                own.unwrap_or(usize::MAX),
            )
        });
        let voters = known.leased.voters_of(catalog.per_zone().contains(&slot.0));
        let lacks_votes = self.situation.has_majority
            && voters.is_some_and(|voters| {
                !voters.has_majority(|voter| {
                    is_up(known, &voter.node)
                        && !known.nodes.data_of(&known.clock, &voter.node).has_bad_disk
                })
            });
        self.situation.standby = match nodes.first().map(|best| (failure(best), was_sick(best))) {
            None => Standby::Missing(
                obstacle.unwrap_or_else(|| "no other machine that is up may run it".to_owned()),
            ),
            Some(_) if lacks_votes => {
                let mut all = voters.into_iter().flat_map(|voters| voters.nodes());
                let dead = all.find(|node| !is_up(known, node));
                let advice = dead
                    .map(|node| format!(", until you start {}", desired.name_for_people(&node)));
                Standby::Failed(format!(
                    "too few machines can write to their disks{}",
                    advice.unwrap_or_default()
                ))
            }
            Some((Some(why), _)) => Standby::Failed(why),
            Some((None, true)) => Standby::Unsteady,
            Some((None, false)) => Standby::Steady,
        };
        self.standbys = nodes;
    }
}

/// See [`Assessment::left_behind`]. `name`: that of the group.
fn left_behind(
    known: &Knowledge,
    name: &str,
    group: &Group,
    newest: &Available,
) -> Option<Available> {
    let (desired, slot) = (&known.desired, group.slots.first()?);
    let nodes = desired.catalog.roster().keys().filter(|node| {
        **node != group.from && is_up(known, node) && desired.may_keep_data(node, slot.0)
    });
    let all = nodes.filter_map(|node| {
        let mut reports = known.nodes.data_of(&known.clock, node).groups.into_iter();
        let version = reports.find(|(other, _)| other == name)?.1.left_behind?;
        let record = CopyRecord {
            snapshot: LEFT_BEHIND.to_owned(),
            taken_at: version.taken_at,
            generation: version.generation,
            number: version.number,
            volumes: group.volumes.keys().cloned().collect(),
            ..CopyRecord::default()
        };
        Some(Available {
            keeper: *node,
            record,
            is_last: false,
        })
    });
    let best = all.min_by_key(Available::rank)?;
    (best.rank() < newest.rank() && best.record.generation == group.generation(desired))
        .then_some(best)
}

/// Adds the replicas. Data also counts as mirrored if its home has failed before it could turn that off.
fn with_replicas(known: &Knowledge, group: &Group, mut home: Home) -> (Home, Option<Replicas>) {
    let desired = &known.desired;
    let is_wanted = group.wanted_image(desired).is_some();
    let is_demoted = |node: &NodeId| desired.registry.trust().is_demoted(node);

    if home == Home::Healthy && !is_wanted {
        return (home, None);
    }
    if home == Home::Healthy && is_demoted(&group.from) {
        home = Home::Sick {
            why: "writes are not mirrored, because it is a worker (see shoal node promote)"
                .to_owned(),
            persistence: Persistence::Chronic,
            is_readable: true,
            failure: None,
        };
    }
    let others = desired
        .catalog
        .roster()
        .keys()
        .filter(|node| **node != group.from && !is_demoted(node));
    let (up, down): (Vec<&NodeId>, Vec<_>) = others
        .filter(|node| group.is_current_on(known, node))
        .partition(|node| is_up(known, node));
    let replicas = Replicas {
        is_one_up: !up.is_empty(),
        absent: down
            .into_iter()
            .map(|node| desired.name_for_people(node))
            .collect(),
    };
    let mut witnesses = desired
        .catalog
        .roster()
        .keys()
        .filter(|node| **node == group.from || (is_up(known, node) && !is_demoted(node)));
    let is_mirrored = is_wanted || witnesses.any(|node| group.replica_on(known, node).is_some());
    (home, is_mirrored.then_some(replicas))
}

/// The last copies that the home reports, and then those in the registry.
fn all_copies(known: &Knowledge, group: &Group, report: &GroupReport) -> Vec<Available> {
    let generation = group.generation(&known.desired);
    let last = report
        .last_copies
        .iter()
        .filter(|copy| copy.generation == generation);
    let last = last.map(|copy| Available {
        keeper: copy.keeper,
        record: CopyRecord {
            snapshot: copy.snapshot.clone(),
            taken_at: copy.taken_at,
            generation,
            volumes: copy.volumes.clone(),
            ..CopyRecord::default()
        },
        is_last: true,
    });
    let recorded = copies::copies_of_group(&known.desired, group).into_iter();
    let mut all = Vec::from_iter(last.chain(recorded.map(|(keeper, record)| Available {
        keeper,
        record: record.clone(),
        is_last: false,
    })));
    all.sort_by_key(|copy| (copy.rank(), copy.keeper));
    all
}

impl Available {
    /// The newest copies have the lowest rank.
    pub(in crate::peer) const fn rank(&self) -> Reverse<(bool, (u64, u64))> {
        Reverse((self.is_last, self.record.age_key()))
    }
}

fn home(
    known: &Knowledge,
    node: NodeId,
    (report, reboots): (&GroupReport, bool),
    majority_since: Option<Duration>,
) -> Home {
    if known.desired.catalog.member(&node).is_none() {
        return Home::Removed;
    }
    let majority_since =
        majority_since.map(
            |since| match bugs::is_planted(PlantedBug::WaitCountsAlone) {
                true => Duration::ZERO,
                false => since,
            },
        );
    let has_left = known.nodes.phase_of(&known.clock, &node) == Phase::Leaving;
    let is_gone = matches!(
        known.nodes.status_of(&known.clock, &node),
        NodeStatus::Down | NodeStatus::Unknown
    );
    if is_gone || has_left {
        let lost_at = known.nodes.presence.changed_at(&node);
        let is_unwitnessed = lost_at <= majority_since
            || (known.nodes.outages.is_unheard(&node) && !known.desired.is_distant(&node));
        mark!(
            "outage-missed-by-swim",
            is_gone && is_unwitnessed && lost_at > majority_since
        );
        let since = majority_since
            .filter(|_| is_gone)
            .map(|since| since.max(lost_at.unwrap_or_default()));
        return Home::Silent {
            missed_for: since.map_or(Duration::ZERO, |since| {
                known.clock.now.monotonic.saturating_sub(since)
            }),
            cause: match (has_left, reboots) {
                (true, true) => Silence::Reboot,
                _ if is_gone && is_unwitnessed => Silence::Unwitnessed,
                (true, false) => Silence::Shutdown,
                (false, _) => Silence::Sudden,
            },
        };
    }
    match report.sickness.is_empty() || bugs::is_planted(PlantedBug::SickHomeKeepsData) {
        true => Home::Healthy,
        false => Home::Sick {
            why: report.sickness.clone(),
            persistence: report.persistence,
            is_readable: !report.is_unreadable,
            failure: Some(report.failure.clone()).filter(|words| !words.is_empty()),
        },
    }
}

/// The leases of all slots of a group. `None`: a slot needs none, so its task may still run on a missing node.
pub(in crate::peer) fn leases_of(known: &Knowledge, group: &Group) -> Option<BTreeSet<ServiceId>> {
    let leases = group.slots.iter().map(|(service, slot)| {
        lease_of(&known.desired.catalog.services().get(service)?.spec, *slot)
    });
    leases.collect()
}
