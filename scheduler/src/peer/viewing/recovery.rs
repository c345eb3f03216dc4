//! Shows users what the [rule for recovery](crate::recovery) does with their data.

use crate::{
    peer::{
        Knowledge,
        orders::volume::{
            assessment::{Assessment, LazyPlan},
            copies,
        },
    },
    phrases,
    reconcile::SlotKey,
    recovery::{CopiedData, DataOverview, Drill, Home, Obstacle, Silence, Standby, Step},
    registry::kind,
    spec::ServiceSpec,
    view::{ClusterView, PendingSlot, harmless},
};

pub(in crate::peer) fn overview(known: &Knowledge) -> DataOverview {
    let (desired, catalog) = (&known.desired, &known.desired.catalog);
    let plan = LazyPlan::default();
    let copied = copies::copied_groups(desired).into_iter().map(|copied| {
        let Assessment {
            situation,
            report,
            standbys,
            lacks_room,
            ..
        } = Assessment::with(known, &copied, &plan);
        let (slot, group, _) = copied;
        CopiedData {
            name: copies::name_of(desired, &slot, &group),
            services: group.slots.iter().map(|slot| slot.0).collect(),
            home: group.from.to_string(),
            is_tied: group.tie(desired).is_some(),
            lacks_room,
            is_frozen: report.is_frozen && situation.is_readable(),
            awaits_reboot: matches!(
                situation.home,
                Home::Silent {
                    cause: Silence::Reboot,
                    ..
                }
            ),
            has_failed_over: catalog
                .home(&slot)
                .and_then(|home| home.restore.as_ref())
                .is_some_and(|one| one.generation > one.first_generation),
            mirror: super::mirrors::state_of(known, &group),
            volumes: group.volumes.into_keys().collect(),
            step: situation.step(),
            words: situation.words(),
            restorable: situation.restorable().map(|copy| copy.id.clone()),
            restores_at: (situation.restores_in())
                .map(|left| known.clock.now.wall.saturating_add(left).as_secs()),
            standby: standbys
                .first()
                .filter(|_| !matches!(situation.standby, Standby::Failed(_)))
                .map(ToString::to_string),
            may_still_run: situation.may_still_run(),
            lacks_voters: situation.lacks_voters(),
            copied_within: Some(report.copied_within)
                .filter(|time| !time.is_zero() && situation.home == Home::Healthy),
            slowed_to: Some(report.slowed_to).filter(|time| !time.is_zero()),
        }
    });
    let mut other_writers = Vec::new();
    for (slot, node) in catalog
        .homes()
        .filter_map(|(slot, home)| Some((slot, home.node.parse().ok()?)))
    {
        let is_up = node == known.me() || known.nodes.presence.is_alive(&node);
        let mut reported = known
            .nodes
            .data_of(&known.clock, &node)
            .other_writers
            .into_iter();
        if let Some((id, container)) = reported.find(|(id, _)| is_up && *id == slot.0)
            && let Some(service) = catalog.services().get(&id)
        {
            let (node, name) = (desired.name_for_people(&node), &service.spec.name);
            other_writers.push((id, harmless(&format!(
                "container {container} on {node} is no task, but may write to the data of service {name}. Two databases on the same files destroy them. To stop it, type on {node}: docker stop {container}"
            ))));
        }
    }
    other_writers.dedup();
    DataOverview {
        copied: copied.collect(),
        drills: drills(known),
        other_writers,
        can_copy_together: !catalog
            .roster()
            .values()
            .any(|node| node.facts.lacks_level(ServiceSpec::RECOVERY_LEVEL)),
        ..DataOverview::default()
    }
}

/// Those of the apps that still exist.
fn drills(known: &Knowledge) -> Vec<Drill> {
    let (registry, services) = (&known.desired.registry, known.desired.catalog.services());
    let all = registry
        .of_kind("system", kind::DRILL)
        .filter_map(|(key, ..)| registry.read_as::<Drill>(key));
    all.map(|(drill, _)| drill)
        .filter(|drill| services.contains_key(&drill.service))
        .collect()
}

/// What would follow the death of a slot's home. `None`: the slot gets no copies.
pub(in crate::peer) fn prospect(known: &Knowledge, slot: &SlotKey) -> Option<String> {
    let mut groups = copies::copied_groups(&known.desired).into_iter();
    let copied = groups.find(|(_, group, _)| {
        group.slots.contains(slot) || group.followers(&known.placing).contains(slot)
    })?;
    let mut assessment = Assessment::of(known, &copied);
    assessment.find_standbys(
        known,
        &copied.0,
        &copied.1,
        &LazyPlan::without(known, copied.1.from),
    );
    Some(assessment.situation.prospect())
}

/// Says why slots wait for their data.
pub(super) fn explain_pending(known: &Knowledge, pending: &mut Vec<PendingSlot>) {
    explain_failed_homes(known, pending);
    for (id, service) in known.desired.catalog.services() {
        if let Some((app, operation)) = known.desired.stopping_operation(*id) {
            pending.retain(|one| one.service != *id);
            let slots = known
                .placing
                .slots
                .keys()
                .filter(|slot| slot.0 == *id && !service.spec.mode.is_job());
            pending.extend(slots.map(|&(service, slot)| PendingSlot {
                service,
                slot,
                reason: operation.words(app),
            }));
        }
    }
}

/// Gives the slots whose home has failed the words of the rule. Placement knows no copies, and would advise users to
/// start without the data.
fn explain_failed_homes(known: &Knowledge, pending: &mut Vec<PendingSlot>) {
    let plan = LazyPlan::default();
    for copied in copies::copied_groups(&known.desired) {
        let (situation, group) = (Assessment::with(known, &copied, &plan).situation, &copied.1);
        if situation.home == Home::Healthy {
            let own = pending
                .iter_mut()
                .filter(|one| group.slots.contains(&(one.service, one.slot)));
            for one in own.filter(|_| situation.copy.is_some()) {
                one.reason
                    .truncate(phrases::without_release(&one.reason).len());
            }
            continue;
        }
        let has_no_copy = situation.step() == Step::Blocked(Obstacle::NoCopy)
            && situation.absent_keepers.is_empty();
        let is_stopped = matches!(
            situation.step(),
            Step::LastCopy | Step::Restore | Step::TakeOver
        );
        for key @ (service, slot) in group
            .slots
            .iter()
            .copied()
            .chain(group.followers(&known.placing))
        {
            let reason = situation.words();
            match pending
                .iter_mut()
                .find(|one| (one.service, one.slot) == key)
            {
                Some(one) if situation.has_lost_all() => {
                    one.reason = reason + &release_advice(known, &key);
                }
                Some(one) if has_no_copy => one.reason += "; no machine that is up has a copy",
                Some(one) => one.reason = reason,
                None if is_stopped
                    && group.slots.contains(&key)
                    && known.desired.catalog.has_slot(&key) =>
                {
                    pending.push(PendingSlot {
                        service,
                        slot,
                        reason,
                    })
                }
                None => {}
            }
        }
    }
}

fn release_advice(known: &Knowledge, slot: &SlotKey) -> String {
    let catalog = &known.desired.catalog;
    let service = catalog.services().get(&slot.0);
    let advice = catalog.home(slot).and(service).map(|service| {
        let zone = match service.spec.is_per_zone() {
            true => format!(" --zone {}", known.desired.zone()),
            false => String::new(),
        };
        let (name, slot) = (&service.spec.name, slot.1);
        format!(". To start without the data: shoal volume release{zone} {name} {slot}")
    });
    advice.unwrap_or_default()
}

/// Adds the warnings, and what needs a person although no slot is pending.
pub(super) fn fill_in(known: &Knowledge, view: &mut ClusterView) {
    let overview = overview(known);
    view.warnings.extend(overview.warnings());
    view.warnings.extend(super::mirrors::warnings(known));
    for data in &overview.copied {
        if let Some(trouble) = data
            .mirror
            .as_ref()
            .and_then(|mirror| mirror.trouble.clone())
            && let Some(first) = view
                .copies
                .iter_mut()
                .find(|one| data.services.contains(&one.service))
        {
            first.troubles.insert(0, trouble);
        }
    }
    for data in overview
        .copied
        .iter()
        .filter(|one| matches!(one.step, Step::Alone | Step::Blocked(_)))
    {
        let is_pending = view
            .pending
            .iter()
            .any(|one| data.services.contains(&one.service));
        let mut all = view.copies.iter_mut();
        if let Some(first) = all.find(|one| {
            !is_pending
                && data.services.contains(&one.service)
                && one.home == data.home.parse().ok()
        }) {
            first.troubles.insert(0, data.words.clone());
        }
    }
}
