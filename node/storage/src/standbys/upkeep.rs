//! Looks after this machine's standbys: their history, their checks, their list, and their end.

use std::{
    fs,
    sync::Arc,
    time::{Duration, Instant},
};

use serde::{Deserialize, Serialize};
use shoal_api_types::jobs::{FoundSnapshot, KeptCopy};
use shoal_host::wall_time;
use shoal_scheduler::{
    recovery::{Finding, KeptRound},
    volume::CopyFailure,
};
use shoal_standby::Cursor;

use super::{Held, Standbys, history, slot_of, threads::Priority, whole_round};
use crate::{files::SPARE_BYTES, locked, machine::Machine, snapshots::keeping};

const HISTORY_AGAIN_AFTER: Duration = Duration::from_secs(600);
/// After a round, a scrub reads so many bytes for each second since its last step, but at most for so many seconds.
const SCRUB_RATE: u64 = 512 << 10;
const SCRUB_STEP_MAX: u64 = 300;
/// Each step writes to the disk, so not each round gets one.
const SCRUB_STEP_MIN: u64 = 50;
/// Its rest after the last file, in seconds.
const SCRUB_REST: u64 = 20 * 3_600;
/// A standby goes into the history if other machines have kept its slot's copies for so long.
const UNUSED_MAX: Duration = Duration::from_secs(24 * 3_600);
/// The same if the cluster no longer knows its volumes, or if they are at home here.
const NEEDLESS_MAX: Duration = Duration::from_secs(300);

#[derive(Default, Serialize, Deserialize)]
struct Scrub {
    at: u64,
    /// `None`: it rests.
    next: Option<Cursor>,
}

/// Tells the peer the newest round of each standby.
pub(crate) async fn tell_rounds(standbys: &Standbys) {
    for held in standbys.all_standbys().await {
        tell_round(&standbys.machine, &held).await;
    }
}

pub(super) async fn tell_round(machine: &Machine, held: &Held) {
    let Some(round) = held
        .standby
        .newest_round()
        .filter(|_| held.standby.is_ready())
    else {
        return;
    };
    let named = |id: &String| format!("{}/{id}", held.name);
    let kept = KeptRound {
        snapshot: named(&round.id),
        ancestors: round.replaces.iter().map(named).collect(),
        taken_at: Duration::from_secs(round.taken_at),
    };
    machine.tell(Finding::Kept(held.name.clone(), kept)).await;
}

pub(super) async fn after_round(standbys: Arc<Standbys>, held: Arc<Held>) {
    let Ok(_alone) = held.tending.try_lock() else {
        return;
    };
    let _turn = standbys.machine.budget.background.lock().await;
    // A round that was passed on is about to be used.
    if !held.standby.is_ready()
        || held.standby.round().is_none()
        || locked(&held.state).expected.is_some()
    {
        return;
    }
    if let Err(failure) = scrub(&standbys.machine, &held).await {
        return tracing::error!(standby = %held.name, error = %failure.reason, "the check of a standby has failed: the next round repairs it");
    }
    let rests = locked(&held.state)
        .history_failed_at
        .is_some_and(|at| at.elapsed() < HISTORY_AGAIN_AFTER);
    if rests || !held.needs_snapshot(&standbys.machine) {
        return;
    }
    let was_damaged = standbys.machine.is_damaged(&held.name);
    let made = history::archive(&standbys.machine, &held, None, None, history::Turn::Taken).await;
    let tidied = keeping::tidy(
        &standbys.snapshots,
        &held.name,
        &Vec::from_iter(made.clone()),
        keeping::free_bytes(&standbys.machine) < 4 * SPARE_BYTES,
    )
    .await;
    if let Err(failure) = made.and(tidied)
        && !failure.is_interruption
        && !held.standby.is_taken()
    {
        tracing::warn!(standby = %held.name, error = %failure.reason, "can't keep the history of a standby");
        // Damage that was just found is repaired after the next round.
        locked(&held.state).history_failed_at =
            (standbys.machine.is_damaged(&held.name) == was_damaged).then(Instant::now);
    }
}

async fn scrub(machine: &Machine, held: &Held) -> Result<(), CopyFailure> {
    let (file, now) = (
        held.standby.folder().join("scrub.json"),
        wall_time::now().as_secs(),
    );
    let last: Scrub =
        serde_json::from_slice(&fs::read(&file).unwrap_or_default()).unwrap_or_default();
    let (Ok(index), Ok(files)) = (
        held.index.clone().try_lock_owned(),
        held.files.clone().try_lock_owned(),
    ) else {
        return Ok(());
    };
    if now.abs_diff(last.at)
        < if last.next.is_none() {
            SCRUB_REST
        } else {
            SCRUB_STEP_MIN
        }
    {
        return Ok(());
    }
    let scrubbing = held.work(machine, ([index, files], Priority::Low), move |standby| {
        if last.next.is_none() {
            whole_round(standby)?;
        }
        let next = standby.scrub(
            &last.next.unwrap_or_default(),
            SCRUB_RATE * now.abs_diff(last.at).min(SCRUB_STEP_MAX),
        )?;
        Ok(fs::write(
            file,
            serde_json::json!(Scrub { at: now, next }).to_string(),
        )?)
    });
    scrubbing.await.map(drop)
}

/// Those that have a round, of all slots or of one service's.
async fn of_service(standbys: &Standbys, service: Option<&str>) -> Vec<Arc<Held>> {
    let mut all = standbys.all_standbys().await;
    all.retain(|held| {
        keeping::is_of_service(&standbys.machine, slot_of(&held.name), service)
            && held.standby.round().is_some()
            && !held.standby.is_taken()
    });
    all
}

/// Rounds and failovers get their turn between its steps.
async fn verify(machine: &Machine, held: &Held) -> Result<(), CopyFailure> {
    held.read(machine, |_| async { Ok(()) }).await?;
    let mut next = Some(Cursor::default());
    while let Some(cursor) = next {
        let locks = [
            held.index.clone().lock_owned().await,
            held.files.clone().lock_owned().await,
        ];
        if held.standby.is_taken() {
            break;
        }
        (_, next) = held
            .work(machine, (locks, Priority::Low), move |standby| {
                standby.scrub(&cursor, SCRUB_RATE * SCRUB_STEP_MAX)
            })
            .await?;
    }
    Ok(())
}

/// Reads standbys in full. Returns the name of each, and what is wrong with it.
pub(crate) async fn verify_all(
    standbys: &Standbys,
    service: Option<&str>,
) -> Vec<(String, Option<String>)> {
    let mut results = Vec::new();
    for held in of_service(standbys, service).await {
        let read = verify(&standbys.machine, &held).await;
        results.push((
            held.name.clone(),
            read.err().map(|failure| {
                if held.standby.is_bad() {
                    "damaged".to_owned()
                } else {
                    failure.reason
                }
            }),
        ));
    }
    results
}

pub(crate) async fn list(standbys: &Standbys, service: Option<&str>) -> Vec<KeptCopy> {
    let listed = of_service(standbys, service)
        .await
        .into_iter()
        .filter_map(|held| {
            let round = held.standby.newest_round()?;
            let taken_at = jiff::Timestamp::from_second(round.taken_at.cast_signed())
                .unwrap_or_default()
                .to_string();
            let mut copy = KeptCopy::new(
                FoundSnapshot {
                    name: format!("{}/{}", held.name, round.id),
                    slot: slot_of(&held.name).to_owned(),
                    taken_at,
                    volumes: round.volumes,
                    is_set_aside: false,
                    is_damaged: held.standby.is_bad(),
                },
                None,
            );
            copy.is_standby = true;
            Some(copy)
        });
    listed.collect()
}

/// The room that their rounds take.
pub(crate) async fn bytes(standbys: &Standbys) -> u64 {
    of_service(standbys, None)
        .await
        .iter()
        .filter_map(|held| held.standby.round())
        .fold(0, |sum, round| sum.saturating_add(round.bytes))
}

pub(crate) async fn delete(machine: &Machine, held: &Held) -> Result<(), CopyFailure> {
    held.work(machine, (held.seize().await, Priority::Low), |standby| {
        Ok(standby.delete()?)
    })
    .await
    .map(drop)
}

/// Whether one of these volumes has a home, even if its app is down.
fn has_volumes(machine: &Machine, names: &[String]) -> bool {
    machine.data.borrow().volumes.iter().any(|one| {
        names.contains(&shoal_scheduler::volume::name_on_engine(
            &one.name,
            &one.service,
            &one.slot.to_string(),
            "",
        ))
    })
}

/// Frees the memory and the room of data that has got another home or other keepers.
pub(crate) async fn remove_unused(standbys: &Standbys) {
    let machine = &*standbys.machine;
    // This fails if the agent is stopping.
    let _ = tokio::task::spawn_blocking(shoal_standby::close_idle_indexes).await;
    locked(&standbys.baselines).retain(|(name, _), _| machine.home_of(name) == Some(machine.me()));
    for held in standbys.all_standbys().await {
        let idle_for = locked(&held.state)
            .idle_since
            .get_or_insert_with(Instant::now)
            .elapsed();
        let (home, is_idle) = (machine.home_of(&held.name), idle_for > UNUSED_MAX);
        let is_unused = match held.standby.newest_round() {
            Some(_) if held.standby.is_taken() => home == Some(machine.me()),
            Some(round) => {
                let is_recorded = machine
                    .data
                    .borrow()
                    .repositories
                    .keys()
                    .any(|id| super::answers(&round, id));
                let is_needless = idle_for > NEEDLESS_MAX
                    && home.map_or_else(
                        || !has_volumes(machine, &round.volumes),
                        |home| home == machine.me(),
                    );
                (is_needless || (is_idle && home.is_some()))
                    && !is_recorded
                    && history::archive(machine, &held, None, None, history::Turn::Urgent)
                        .await
                        .is_ok()
            }
            None => is_idle && !held.standby.is_bad(),
        };
        locked(&held.state).idle_since.take_if(|_| is_idle);
        if (is_unused || super::demoted::may_delete(machine, &held).await)
            && held.index.try_lock().is_ok()
            && let Err(failure) = delete(machine, &held).await
        {
            tracing::warn!(standby = %held.name, error = %failure.reason, "can't delete a standby that is no longer used");
        }
    }
}
