//! Collects the [conditions](shoal_scheduler::condition) of the cluster: those of the peer, and those that only an agent knows.

#[cfg(test)]
mod tests;

use std::time::Duration;

use shoal_api_types::{
    protection::{Protection, VolumeStatus, copies_possible},
    restoring,
};
use shoal_scheduler::{
    condition::{self, Cause, Condition, Subject},
    floating::AddressView,
    recovery::Step,
    spec::ServiceSpec,
    view::{CopiesView, NodeStatus, ServiceView, ZoneView},
};

use super::{apps::Facts, paths};

/// A restore has fetched its data before it stops a service, so it seldom needs longer than this.
const RESTORE_TIME_MAX: Duration = Duration::from_secs(120);
/// The plan follows a restore within this time. Until then, it still says that the slot waits for its former home.
const REPLANNED_WITHIN: Duration = Duration::from_secs(5);

pub(super) fn all(
    facts: &Facts<'_>,
    zones: &[ZoneView],
    addresses: &[AddressView],
) -> Vec<Condition> {
    let (view, overview) = (facts.view, facts.overview);
    let mut all = condition::of_cluster(view, overview, zones, facts.now);
    for one in &mut all {
        if matches!(one.cause, Cause::Waits { .. }) && was_just_restored(facts, &one.subject) {
            one.cause = Cause::Unproven;
        }
    }
    all.extend(condition::of_sites(view, overview, facts.sites));
    all.extend(condition::of_addresses(addresses));
    let has_closed_paths = view.nodes.values().any(|one| !one.port_troubles.is_empty());
    for service in view.services.values() {
        let path = has_closed_paths.then(|| paths::obstacle(view, service));
        let causes = [unfinished_restore(service, facts.now), path.flatten()];
        let about = |cause| Condition::new(Subject::Service(service.id), cause);
        all.extend(causes.into_iter().flatten().map(about));
    }
    let protection = Protection::of(view, facts.data, None, facts.now.as_secs());
    let failing = (protection.volumes.iter()).flat_map(|volume| of_volume(facts, volume, &all));
    all.extend(Vec::from_iter(failing));
    all.extend(view.copies.iter().filter_map(|one| lag(facts, one)));
    all.extend(of_images_and_backups(protection));
    all
}

fn was_just_restored(facts: &Facts<'_>, subject: &Subject) -> bool {
    let own = (facts.view.copies.iter()).filter(|one| Subject::Service(one.service) == *subject);
    own.filter_map(|one| one.restore)
        .any(|restore| facts.now.abs_diff(restore.restored_at) < REPLANNED_WITHIN)
}

fn unfinished_restore(service: &ServiceView, now: Duration) -> Option<Cause> {
    let words = restoring::unfinished(&service.spec)?;
    (now.saturating_sub(service.updated_at) >= RESTORE_TIME_MAX)
        .then_some(Cause::StoppedForRestore { words })
}

/// `others`: the conditions of the services.
fn of_volume(facts: &Facts<'_>, volume: &VolumeStatus, others: &[Condition]) -> Vec<Condition> {
    let damage = Condition::new(Subject::BackupDamage, Cause::BackupDamaged);
    let mut all = Vec::from_iter(volume.is_backup_damaged.then_some(damage));
    let Some(words) = volume.trouble.clone() else {
        return all;
    };
    let Some(service) = (facts.view.services.values()).find(|one| one.spec.name == volume.service)
    else {
        return all;
    };
    let slot = format!("{}.{}", volume.service, volume.slot);
    let subject = Subject::Copies(slot.clone());
    let cause = if volume.copies.iter().any(|copy| copy.is_damaged) {
        let damage = Subject::CopyDamage(slot.clone());
        all.push(Condition::new(damage, Cause::CopyDamaged { slot, words }));
        Cause::Unproven
    } else if has_failed_home(facts, service, others) {
        Cause::Unproven
    } else {
        let every = service.spec.copies().map(|one| one.every);
        let every = every.unwrap_or_default();
        Cause::CopiesFail { slot, words, every }
    };
    let is_planned = facts.overview.planned.explains(facts.view, service.id);
    all.push(Condition::new(subject, cause).planned_if(is_planned));
    all
}

/// Copies fail while their home is sick. If that stops the app, its own alarm names the cause.
fn has_failed_home(facts: &Facts<'_>, service: &ServiceView, others: &[Condition]) -> bool {
    let sick = (facts.overview.copied.iter())
        .filter(|data| data.step != Step::Stay && data.services.contains(&service.id));
    sick.flat_map(|data| &data.services).any(|id| {
        (others.iter())
            .any(|one| one.subject == Subject::Service(*id) && one.cause.grace().is_some())
    })
}

/// Copies that are late, or too few to call them good.
fn lag(facts: &Facts<'_>, copies: &CopiesView) -> Option<Condition> {
    let (view, home) = (facts.view, copies.home?);
    let spec = &view.services.get(&copies.service)?.spec;
    let (wanted, node) = (spec.copies()?.count, view.nodes.get(&home));
    // Older versions don't say whether their data changes.
    let is_late = node.is_some_and(|node| !node.facts.lacks_level(ServiceSpec::EXTRAS_LEVEL))
        && (facts.copied(copies)).is_some_and(|one| one.step == Step::Stay && one.mirror.is_none())
        && facts.is_late(copies);
    let is_short = node.is_none_or(|node| node.status != NodeStatus::Ready)
        || copies.kept.len() < wanted.min(copies_possible(view, spec, home));
    let cause = match is_late {
        true => Cause::CopiesLate {
            app: view.app_of(copies.service)?.to_owned(),
        },
        false => is_short.then_some(Cause::Unproven)?,
    };
    let is_planned = facts.overview.planned.explains(view, copies.service);
    Some(Condition::new(Subject::Copies(view.slot_of(copies)?), cause).planned_if(is_planned))
}

fn of_images_and_backups(protection: Protection) -> impl Iterator<Item = Condition> {
    let images = (protection.image_troubles.into_iter()).map(|(service, words)| {
        let subject = Subject::Image(service.clone());
        Condition::new(subject, Cause::ImageUncopied { service, words })
    });
    let backups = protection.schedule.and_then(|one| match one.trouble {
        Some(words) => Some(Cause::BackupsFail { words }),
        None => one.tried_at.is_none().then_some(Cause::Unproven),
    });
    images.chain(backups.map(|cause| Condition::new(Subject::Backups, cause)))
}
