//! Makes the scheduled drills for which this machine is the standby, and clears away what an interrupted drill has left.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_host::wall_time;
use shoal_scheduler::{
    recovery::{DrillSource, Step},
    view::ClusterView,
};
use tokio::time::{Instant, sleep};

use super::{
    Drills,
    app::{self, App},
    clear, folder, last_drill, record, run_here,
};
use crate::machine::Machine;

const PACE: Duration = Duration::from_secs(15);
/// The most time until a drill that was refused, or another machine's, is considered again.
const LOOK_AGAIN_AFTER: Duration = Duration::from_secs(600);
/// The most time until a failed drill is repeated. Refusals that last so long count as a failure.
const DAY: Duration = Duration::from_secs(86_400);

pub(crate) async fn run(drills: &Drills) {
    let machine = &*drills.machine;
    // For each drill that is due: since when, and when to look at it again.
    let mut waiting = BTreeMap::<String, (Instant, Instant)>::new();
    loop {
        if let Ok(_alone) = drills.turn.try_lock()
            && let Ok(folder) = folder(machine).await
        {
            // The next call tries again.
            let _ = clear(machine, &folder).await;
        }
        sleep(PACE).await;
        let (view, before) = (machine.view.borrow().clone(), std::mem::take(&mut waiting));
        for (name, source, every) in due(machine, &view) {
            let (key, now) = (source.label(Some(name)), Instant::now());
            let (since, mut next) = before.get(&key).copied().unwrap_or((now, now));
            if next <= now {
                attempt(drills, name, source, now - since > DAY).await;
                next = Instant::now() + every.min(LOOK_AGAIN_AFTER);
            }
            waiting.insert(key, (since, next));
        }
    }
}

/// The apps with data whose drills are due, each with the time between two.
fn due<'a>(machine: &Machine, view: &'a ClusterView) -> Vec<(&'a str, DrillSource, Duration)> {
    let mut all = Vec::new();
    for source in [DrillSource::Copy, DrillSource::Backup] {
        let specs = view
            .homes
            .keys()
            .filter_map(|slot| view.services.get(&slot.0))
            .map(|one| &one.spec);
        let specs = specs.filter(|spec| source == DrillSource::Backup || spec.copies().is_some());
        for name in BTreeSet::from_iter(specs.filter_map(|spec| app::name_of(spec))) {
            let every = source.interval(&view.spec, name).filter(|every| {
                last_drill(machine, name, source).is_none_or(|last| {
                    let wait = if last.failure.is_some() {
                        DAY.min(*every)
                    } else {
                        *every
                    };
                    wall_time::now().as_secs().abs_diff(last.at) >= wait.as_secs()
                })
            });
            all.extend(every.map(|every| (name, source, every)));
        }
    }
    all
}

async fn attempt(drills: &Drills, name: &str, source: DrillSource, is_overdue: bool) {
    let machine = &*drills.machine;
    let is_calm = machine
        .overview
        .borrow()
        .copied
        .iter()
        .all(|data| matches!(data.step, Step::Stay | Step::Blocked(_)));
    if is_calm
        && let Ok(app) = App::find(machine, name, source).await
        && app.standby == machine.me()
        && let Err(refusal) = run_here(drills, &app, &machine.stop).await
    {
        tracing::warn!(app = name, %refusal, "can't make a scheduled drill");
        if is_overdue {
            record(machine, &app, Err(refusal)).await;
        }
    }
}
