//! The alarms about data: copies and backups that fail or are damaged, and restores.

use std::time::Duration;

use shoal_api_types::protection::Protection;
use shoal_scheduler::view::{ClusterView, NodeStatus, utc};

use super::{
    alarms::{Alarms, Subject},
    failures::node_name,
    patience::{Failing, Patience},
};
use shoal_scheduler::recovery::{CopiedData, Step};

/// A copy that has failed is tried again after its interval, or after this time.
const AGAIN_AFTER_MAX: Duration = Duration::from_secs(60);
/// How long the second attempt may take before the failure is an alarm.
const PATIENCE: Duration = Duration::from_secs(30);
/// How long a restore stays among the alarms.
const RESTORE_SHOWN_FOR: Duration = Duration::from_secs(3_600);

#[derive(Default)]
pub(super) struct DataAlarms(Patience);

impl DataAlarms {
    pub(super) fn is_waiting(&self) -> bool {
        self.0.is_waiting()
    }

    pub(super) fn current(
        &mut self,
        view: &ClusterView,
        protection: &Protection,
        before: &Alarms,
        now: Duration,
    ) -> Alarms {
        let mut alarms = self.0.alarms(failures(view, protection), before, now);
        // Until there is a result, nothing is known to have recovered.
        let mut unknown = Vec::from_iter(
            protection
                .schedule
                .iter()
                .filter(|one| one.tried_at.is_none())
                .map(|_| Subject::Backups),
        );
        for copies in &view.copies {
            let Some((service, home)) = view.services.get(&copies.service).zip(copies.home) else {
                continue;
            };
            let slot = format!(
                "{}.{}",
                service.spec.name,
                view.slot_on(service.id, copies.slot, home)
            );
            if let Some(restore) = copies
                .restore
                .filter(|one| now.abs_diff(one.restored_at) < RESTORE_SHOWN_FOR)
            {
                let (node, at) = (node_name(view, home), utc(restore.taken_at));
                let text = match restore.is_lossless() {
                    true if service.spec.mirror().is_some() => format!(
                        "{slot} has gone on with its replica on {node}, because its machine has failed or shut down"
                    ),
                    true => format!(
                        "{slot} has moved to {node} with all its data, because its machine was sick or shut down"
                    ),
                    false => format!(
                        "{slot} was restored on {node} from a snapshot of {at}, and lacks what was written after that"
                    ),
                };
                // The data may have moved on since.
                let subject = Subject::Restore(slot.clone(), restore.restored_at.as_secs());
                let text = before.get(&subject).cloned().unwrap_or(text);
                alarms.insert(subject, text);
            }
            let is_silent = view
                .nodes
                .get(&home)
                .is_none_or(|node| node.status != NodeStatus::Ready);
            let is_short = service.spec.copies().is_some_and(|settings| {
                is_silent
                    || copies.kept.len()
                        < settings
                            .count
                            .min(shoal_api_types::protection::copies_possible(
                                view,
                                &service.spec,
                                home,
                            ))
            });
            unknown.extend(is_short.then_some(Subject::Copies(slot)));
        }
        for (subject, text) in before
            .iter()
            .filter(|(subject, _)| unknown.contains(subject))
        {
            alarms
                .entry(subject.clone())
                .or_insert_with(|| text.clone());
        }
        alarms
    }
}

/// Copies fail while their home is sick. If the app has an alarm already, that one names the cause.
pub(super) fn drop_consequences(
    protection: &mut Protection,
    view: &ClusterView,
    copied: &[CopiedData],
    alarms: &Alarms,
) {
    let told = copied.iter().filter(|data| {
        data.step != Step::Stay
            && data
                .services
                .iter()
                .any(|id| alarms.contains_key(&Subject::Service(*id)))
    });
    for service in told
        .flat_map(|data| &data.services)
        .filter_map(|id| view.services.get(id))
    {
        for volume in &mut protection.volumes {
            volume.trouble.take_if(|_| {
                volume.service == service.spec.name
                    && volume.copies.iter().all(|copy| !copy.is_damaged)
            });
        }
    }
}

/// What fails now, each with how long it must last to be an alarm.
fn failures(view: &ClusterView, protection: &Protection) -> Vec<Failing> {
    let mut all = Vec::new();
    for volume in &protection.volumes {
        let slot = format!("{}.{}", volume.service, volume.slot);
        if volume.is_backup_damaged {
            all.push((
                Subject::Backups,
                "The repository with the last backup is damaged".to_owned(),
                Duration::ZERO,
            ));
        }
        let Some(trouble) = &volume.trouble else {
            continue;
        };
        let settings = view
            .services
            .values()
            .find(|one| one.spec.name == volume.service)
            .and_then(|one| one.spec.copies());
        let settings = settings.filter(|_| volume.copies.iter().all(|copy| !copy.is_damaged));
        let wait = settings.map_or(Duration::ZERO, |settings| {
            settings.every.min(AGAIN_AFTER_MAX) + PATIENCE
        });
        all.push((
            Subject::Copies(slot.clone()),
            format!("Copies of {slot}: {trouble}"),
            wait,
        ));
    }
    for (service, trouble) in &protection.image_troubles {
        all.push((
            Subject::Image(service.clone()),
            format!("{service}: {trouble}"),
            AGAIN_AFTER_MAX + PATIENCE,
        ));
    }
    if let Some(trouble) = protection
        .schedule
        .as_ref()
        .and_then(|schedule| schedule.trouble.as_ref())
    {
        all.push((
            Subject::Backups,
            format!("Scheduled backups fail: {trouble}"),
            Duration::ZERO,
        ));
    }
    all
}
