//! What other zones mean for the tasks of this node: when an update may begin here, and which slots they may run.

use std::{collections::BTreeMap, time::Duration};

use shoal_membership::NodeId;

use crate::{
    observed::Turn,
    peer::{
        knowledge::{Knowledge, desired::service::Service},
        planning::zones,
    },
    reconcile::SlotKey,
    spec::FailureAction,
    task::Slot,
    update::{self, Progress, Rollout, zones::ZoneSeen},
};

/// How long a node that has started while it is cut off waits for the reports of other zones.
const REPORTS_WAIT_MAX: Duration = Duration::from_secs(1_800);

/// Whether a manager of the head office says that this node's zone may begin an update.
fn has_turn(known: &Knowledge, service: &Service) -> bool {
    let (desired, nodes) = (&known.desired, &known.nodes);
    let managers = desired
        .promoted()
        .filter(|node| desired.is_in_head_office(node) && nodes.presence.is_alive(node));
    let mut turns = managers
        .filter_map(|node| nodes.observed.zone_report(&node))
        .flat_map(|report| &report.turns);
    turns.any(|turn| {
        (turn.service, turn.update, turn.template)
            == (service.record.id, service.update, service.template)
            && turn.zones.iter().any(|zone| zone == desired.zone())
    })
}

/// The progress of an unfinished update in a cluster with zones. A manager of the head office adds to `turns`.
pub(super) fn progress(
    known: &Knowledge,
    service: &Service,
    rollout: &Rollout<'_>,
    turns: &mut Vec<Turn>,
) -> Progress {
    let (now, all, config) = (
        known.clock.now.monotonic,
        zones::seen(known, service),
        rollout.config,
    );
    if !service.spec.is_per_zone() {
        let progress = rollout.look(now);
        return Progress {
            is_finished: progress.is_finished
                && all
                    .values()
                    .all(|seen| seen.is_reachable || !seen.is_behind()),
            ..progress
        };
    }
    let wait = config.monitor().max(config.delay.unwrap_or_default());
    let failures = all.values().flat_map(|seen| &seen.failed);
    let tolerated =
        config.max_failure_ratio * all.values().map(|seen| seen.wanted as f64).sum::<f64>();
    let stops = failures.clone().count() as f64 > tolerated
        && config.failure_action != FailureAction::Continue;
    // A zone that is cut off can't know whether the update has failed elsewhere.
    let is_informed = all.len() == 1
        || all.values().filter(|seen| seen.is_reachable).count() > 1
        || all
            .get(known.desired.zone())
            .is_some_and(|own| own.is_touched);
    let is_rollback = service.unfinished().is_some_and(update::Stage::is_rollback);
    let is_done = |seen: &ZoneSeen| seen.is_done(wait, now) || (is_rollback && !seen.is_reachable);
    let (desired, own) = (&known.desired, known.desired.zone());
    let next = update::zones::next(&service.spec, &all, is_done);
    if !stops && desired.catalog.is_fleet() && desired.manages_fleet(&known.me()) {
        let waiting = next.iter().filter(|zone| {
            all[**zone].is_reachable && !all[**zone].is_touched && all[**zone].is_behind()
        });
        let zones = Vec::from_iter(waiting.map(|zone| (*zone).to_owned()));
        turns.extend((!zones.is_empty()).then_some(Turn {
            service: service.record.id,
            update: service.update,
            template: service.template,
            zones,
        }));
    }
    let is_next = match desired.is_branch() {
        true => has_turn(known, service),
        false => next.contains(&own),
    };
    let needs_no_turn = all.get(own).is_none_or(|seen| seen.is_touched)
        || service.spec.first_zones().any(|name| name == own);
    let is_open = !stops && is_informed && (needs_no_turn || is_next);
    let mut progress = Rollout {
        goes_on: rollout.goes_on && is_open,
        ..rollout.clone()
    }
    .look(now);
    if rollout.goes_on {
        progress.behind.retain(|slot| {
            rollout
                .slots
                .iter()
                .any(|(other, seen)| other == slot && seen.ran_before)
        });
    }
    let times = all
        .values()
        .filter_map(|seen| seen.updated_at)
        .flat_map(|at| [wait, config.monitor()].map(|wait| at.saturating_add(wait)));
    Progress {
        is_finished: !desired.is_branch()
            && all.values().all(|seen| seen.is_done(config.monitor(), now)),
        failed: failures.min().copied().filter(|_| stops),
        look_again_at: times
            .filter(|at| *at > now)
            .chain(progress.look_again_at)
            .min(),
        ..progress
    }
}

/// The slots among these that an unreachable node may run, although this node has no report of that. Each comes with the
/// end of the wait, and that node.
pub(super) fn awaited<'a>(
    known: &Knowledge,
    slots: impl Iterator<Item = &'a SlotKey>,
) -> BTreeMap<SlotKey, (Duration, NodeId)> {
    let (catalog, until) = (
        &known.desired.catalog,
        known.clock.started_at_monotonic + REPORTS_WAIT_MAX,
    );
    if catalog.zones().len() < 2
        || known.clock.now.monotonic >= until
        || known.nodes.uplinks.majority_since.is_some()
    {
        return BTreeMap::new();
    }
    let silent = Vec::from_iter(catalog.roster().keys().filter(|node| {
        known.nodes.presence.is_distant(node) && !known.tasks.reports.contains_key(*node)
    }));
    slots
        .filter(|slot| {
            matches!(slot.1, Slot::Number(_))
                && !catalog.per_zone().contains(&slot.0)
                && catalog.home(slot).is_none()
                && known.tasks.own.all().all(|task| task.slot_key() != **slot)
        })
        .filter_map(|slot| {
            Some((
                *slot,
                (
                    until,
                    **silent
                        .iter()
                        .find(|node| zones::suits(known, slot.0, node))?,
                ),
            ))
        })
        .collect()
}
