//! Makes backups regularly, and deletes old ones.
//!
//! The node that the schedule names makes the backups. While
//! that node is down, the leader does, unless a repository is a folder.

use std::{io::Write, time::Duration};

use jiff::{Timestamp, tz::TimeZone};
use shoal_api_types::{
    jobs::{FullSchedule, RATE_LABEL, Schedule},
    protection::{LastBackup, schedule_secret},
    repository::{Location, Repository},
};
use shoal_host::wall_time;
use shoal_scheduler::{
    view::NodeStatus,
    volume::{CopyFailure, SCHEDULE_LABEL},
};
use tokio::time::sleep;

use super::{creating, secrets::Derived, volumes};
use crate::{
    copies::Copying,
    machine::Machine,
    maintenance::local_time::time_zone,
    schedule::{current, missing},
    snapshots::{
        checking,
        checking::Extent,
        restic::{Restic, Run},
    },
    wire::Request,
};

/// How often the clock is compared with the schedule, while there is one.
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// If no backup could be made at all, the next attempt is at most this many seconds later.
const AGAIN_AFTER: u64 = 1_800;
const DAY: u64 = 86_400;
/// A repository is read back in at most this many parts, one after each backup.
const PARTS_MAX: u32 = 30;

/// Completes a new schedule, and creates its repository if needed. Also returns whether that is new.
pub(crate) async fn prepare(
    machine: &Machine,
    mut schedule: Schedule,
) -> Result<(Schedule, bool), CopyFailure> {
    let given = schedule.repository.clone();
    let (id, is_new) = Restic(machine, &given).create().await?;
    if machine.is_locked() {
        let derived = Derived::of(&given.password, &id).await?;
        schedule.sealing_key = Some(*derived.key.public().as_bytes());
        schedule.repository.password = derived.password;
        if Restic(machine, &schedule.repository).id().await.is_err() {
            add_password(Restic(machine, &given), &schedule.repository.password).await?;
        }
    }
    Ok((
        Schedule {
            repository_id: id,
            ..schedule
        },
        is_new,
    ))
}

async fn add_password(restic: Restic<'_>, password: &str) -> Result<(), CopyFailure> {
    if !super::list(restic).await?.is_empty() {
        return Err(CopyFailure::lasting("all managers could read the secrets in the earlier backups of this repository: give a locked cluster a new one".to_owned()));
    }
    let file = restic
        .0
        .scratch_folder()
        .and_then(tempfile::NamedTempFile::new_in);
    let file = file.and_then(|mut file| file.write_all(password.as_bytes()).map(|()| file));
    let file = file.map_err(|error| {
        CopyFailure::lasting(format!("can't pass a password to restic: {error}"))
    })?;
    restic
        .run(Run::of([
            "key",
            "add",
            "--new-password-file",
            &file.path().display().to_string(),
        ]))
        .await
        .map(drop)
}

/// Whether a scheduled backup would send exactly this request to this node.
pub(crate) fn asks_for(machine: &Machine, request: &Request) -> bool {
    let view = machine.view.borrow().clone();
    let schedule = current(machine);
    let is_scheduled = |repository: &Repository| {
        schedule
            .as_ref()
            .is_some_and(|(_, one)| one.repositories().any(|(own, _)| own == repository))
    };
    match request {
        Request::BackUp {
            repository,
            volumes: names,
            care,
            ..
        } => {
            let mut parts = volumes::parts(&view, &Default::default(), &mut Vec::new()).into_iter();
            // A worker can't read the schedule.
            let is_staged = schedule_secret(&view).is_some()
                && *repository == super::staging::on(view.this_node, names);
            (is_staged || is_scheduled(repository))
                && parts.any(|(node, part, own)| {
                    node == view.this_node && part.names() == *names && own == *care
                })
        }
        Request::BackUpStandby { repository, .. } => is_scheduled(repository),
        Request::BackUpImage {
            repository, image, ..
        } => {
            is_scheduled(repository)
                && view
                    .services
                    .values()
                    .any(|one| one.spec.container().image == *image)
        }
        _ => false,
    }
}

/// The schedule and the id of its secret, if this node has to follow it.
fn own_schedule(machine: &Machine) -> Option<(String, FullSchedule)> {
    let ((secret, schedule), view) = (current(machine)?, machine.view.borrow().clone());
    let node = secret.spec.labels.get(SCHEDULE_LABEL)?.parse().ok()?;
    let is_gone = view
        .nodes
        .get(&node)
        .is_none_or(|node| node.status == NodeStatus::Down || node.is_demoted);
    let is_deputy = is_gone
        && view.leader() == Some(view.this_node)
        && (schedule.repositories()).all(|(one, _)| matches!(one.location, Location::Remote(_)));
    (is_deputy || node == view.this_node).then(|| (secret.id.to_string(), schedule))
}

/// Follows the cluster's schedule, whenever it has one.
pub(crate) async fn run(copying: &Copying) {
    let machine = &*copying.machine;
    let (mut view, mut last) = (
        machine.view.clone(),
        machine.report.borrow().scheduled.clone(),
    );
    while view
        .wait_for(|view| schedule_secret(view).is_some())
        .await
        .is_ok()
    {
        sleep(CHECK_EVERY).await;
        let Some((id, schedule)) = own_schedule(machine) else {
            continue;
        };
        let now = wall_time::now().as_secs();
        if last.schedule == id && !is_due((schedule.every, schedule.at), &last, now, &time_zone()) {
            continue;
        }
        last = LastBackup {
            schedule: id,
            at: now,
            every: schedule.every,
            ..LastBackup::default()
        };
        let mut troubles = Vec::new();
        // The backup that ends last is the one that volumes show.
        if let Some(second) = schedule.repositories().nth(1)
            && let Err(failure) = back_up(copying, &schedule, second, &mut String::new()).await
        {
            troubles.push(format!("in the second repository, {}", failure.reason));
        }
        let first = (&schedule.repository, schedule.repository_id.as_str());
        if let Err(failure) = back_up(copying, &schedule, first, &mut last.id).await {
            troubles.insert(0, failure.reason);
        }
        last.trouble = troubles.join("; ");
        match last.trouble.as_str() {
            "" => tracing::info!(backup = %last.id, "made a scheduled backup"),
            error => tracing::error!(%error, "a scheduled backup has failed"),
        }
        machine.update_report(|report| report.scheduled = last.clone());
    }
}

/// `at`: see [`Schedule::at`]. A backup that was missed is made up for at once. Times are in seconds.
fn is_due((every, at): (u64, Option<u32>), last: &LastBackup, now: u64, zone: &TimeZone) -> bool {
    let local = |time: u64| {
        let offset = zone.to_offset(Timestamp::from_second(time.cast_signed()).unwrap_or_default());
        time.saturating_add_signed(offset.seconds().into())
    };
    // With an hour, the last backup counts as made at the time for which it was planned.
    let passed = at.map_or(now.abs_diff(last.at), |at| {
        let since_hour = (local(last.at) + DAY - u64::from(at) % DAY) % DAY;
        local(now).abs_diff(local(last.at) - since_hour % every.max(1))
    });
    // The clock may have been set back.
    passed >= every || (last.id.is_empty() && now.abs_diff(last.at) >= AGAIN_AFTER)
}

/// `expected`: the id that the repository must have, if that is known.
async fn back_up(
    copying: &Copying,
    schedule: &FullSchedule,
    (repository, expected): (&Repository, &str),
    id: &mut String,
) -> Result<(), CopyFailure> {
    let machine = &*copying.machine;
    let tag = format!("scheduled={}", machine.view.borrow().cluster);
    let restic = Restic(machine, repository);
    let found = restic.id().await?.ok_or_else(missing)?;
    if !expected.is_empty() && found != expected {
        return Err(CopyFailure::lasting("another repository is in place of the schedule's. Mount the right disk, or set the schedule again".to_owned()));
    }
    let seals = schedule.sealing_key.is_some() || machine.is_locked();
    let rate = schedule_secret(&machine.view.borrow())
        .and_then(|secret| secret.spec.labels.get(RATE_LABEL)?.parse().ok());
    let fleet = creating::Fleet {
        zones: Vec::new(),
        rate,
    };
    let summary = creating::store(
        copying,
        restic,
        &found,
        std::slice::from_ref(&tag),
        seals,
        &fleet,
    )
    .await?;
    id.clone_from(&summary.id);
    let check = machine.data.borrow().check_of_backups(&found).cloned();
    // In a damaged repository, an old backup may be the only good one.
    if check.is_none_or(|check| check.is_damaged || checking::is_due(&check)) {
        super::read_back(restic, &found, Extent::NextPart(PARTS_MAX)).await?;
    }
    let (listed, view) = (restic.list().await?, machine.view.borrow().clone());
    let old = super::retention::outdated(
        &listed,
        &view,
        &tag,
        (schedule.retention(), &time_zone()),
        id,
    );
    let failure = |failure: CopyFailure| {
        CopyFailure::lasting(format!("can't delete old backups: {}", failure.reason))
    };
    if !old.is_empty() {
        restic.forget(&old).await.map_err(failure)?;
    }
    match summary.is_complete {
        true => Ok(()),
        false => Err(CopyFailure::lasting(format!(
            "it lacks {}",
            summary.missing.join("; ")
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backups_keep_their_hour_when_the_clocks_change_and_after_a_late_one() {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let seconds = |text: &str| {
            text.parse::<Timestamp>()
                .unwrap()
                .as_second()
                .unsigned_abs()
        };
        let (start, off) = (
            seconds("2027-03-26T12:00+01:00"),
            seconds("2027-03-29T00:00+02:00"),
        );
        let mut last = LastBackup {
            id: "first".to_owned(),
            at: start,
            ..LastBackup::default()
        };
        let mut made = Vec::new();
        let times = (start..start + 4 * DAY).step_by(60);
        for now in times.filter(|now| !(off..off + 9 * 3_600).contains(now)) {
            if is_due((DAY, Some(4 * 3_600)), &last, now, &zone) {
                last.at = now;
                made.push(now);
            }
        }
        let expected = ["27T04:00+01", "28T04:00+02", "29T09:00+02", "30T04:00+02"];
        assert_eq!(
            made,
            expected.map(|time| seconds(&format!("2027-03-{time}:00")))
        );
    }
}
