//! What a command waits for.

use shoal_scheduler::phrases;

use super::snapshot::{Slot, Snapshot};

/// The beginning of the error of a task whose program could not be started.
const NOT_STARTED: &str = "starting container failed";

/// When a slot counts as done.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Goal {
    /// Its task runs.
    Running,
    /// Its task is healthy, or has ended without an error.
    RunningOrComplete,
    /// Its task runs, healthy or not, or has ended without an error. A move does not repeat a migration.
    Resumed,
    /// Its container was started, whatever has become of it.
    Started,
}

impl Goal {
    /// Counts the slots that have reached this goal as running.
    pub(super) fn apply(self, snapshot: &mut Snapshot) {
        if matches!(self, Self::Running | Self::Resumed) {
            let is_done = |slot: &mut Slot| {
                slot.state == "running" || (self == Self::Resumed && slot.state == "complete")
            };
            for service in &mut snapshot.services {
                service.running += service.waiting.extract_if(.., is_done).count() as u64;
            }
            return;
        }
        mark_not_started(snapshot);
        mark_blocked(snapshot);
        let slots = snapshot
            .services
            .iter()
            .flat_map(|service| &service.waiting);
        let waits = String::from_iter(slots.flat_map(|slot| [&*slot.message, &*slot.reason]));
        for service in &mut snapshot.services {
            // While others wait for a service, its crashes count.
            let is_start_enough =
                self == Self::Started && !phrases::waits_for_service(&waits, &service.name);
            let crashed = &service.crashed;
            let has_started = |slot: &Slot| {
                slot.has_container
                    || crashed.iter().any(|one| {
                        one.slot == slot.name
                            && !one.is_refused
                            && !one.error.starts_with(NOT_STARTED)
                    })
            };
            let is_done = |slot: &mut Slot| {
                slot.state == "complete" || (is_start_enough && has_started(slot))
            };
            let done: Vec<Slot> = service.waiting.extract_if(.., is_done).collect();
            service.running += done.len() as u64;
            service
                .crashed
                .retain(|one| !is_start_enough && done.iter().all(|slot| slot.name != one.slot));
            let is_over = service.is_updating() && (is_start_enough || !done.is_empty());
            if is_over || service.update == "completed" {
                service.update.clear();
            }
        }
    }
}

/// Gives a reason to the slots whose program could not be started, also while they wait for the next attempt.
fn mark_not_started(snapshot: &mut Snapshot) {
    for service in &mut snapshot.services {
        for failed in service
            .crashed
            .iter()
            .filter(|one| one.error.starts_with(NOT_STARTED))
        {
            for slot in service
                .waiting
                .iter_mut()
                .filter(|slot| slot.name == failed.slot)
            {
                if slot.state != "complete" && (!slot.has_container || slot.reason == failed.error)
                {
                    (slot.state, slot.reason, slot.has_container) =
                        ("failed".to_owned(), failed.error.clone(), false);
                }
            }
        }
    }
}

/// Gives a reason to the slots that are unhealthy, and to those that wait for a service which can't run.
fn mark_blocked(snapshot: &mut Snapshot) {
    // The services that can't run, each with its reason.
    let mut causes = Vec::<(String, String)>::new();
    for _ in 0..=snapshot.services.len() {
        let before = causes.len();
        for service in &mut snapshot.services {
            for slot in &mut service.waiting {
                let said = if slot.reason.is_empty() {
                    &slot.message
                } else {
                    &slot.reason
                };
                let awaited = (causes.iter())
                    .find(|(name, _)| phrases::waits_for_service(said, name))
                    .map(|(_, why)| &why[..]);
                if !slot.is_blocked()
                    && let Some(why) = phrases::is_unhealthy(said).then_some("").or(awaited)
                {
                    let said = said.split_once("; ").map_or(&**said, |(_, rest)| rest);
                    (slot.state, slot.reason) = ("failed".to_owned(), format!("{said}{why}"));
                }
                if slot.is_blocked() && causes.iter().all(|(known, _)| *known != service.name) {
                    causes.push((service.name.clone(), format!(" ({})", slot.reason)));
                }
            }
        }
        if causes.len() == before {
            break;
        }
    }
}
