//! Runs several histories in one lab. Each app takes its steps at its own pace, and all meet for each event.

use std::{
    sync::{
        Condvar, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread,
    time::Duration,
};

use super::{
    history::{History, SEEDS_PER_LAB, Typed},
    home::{Engines, Home},
    judge::Aspect,
    pair::{Pair, Progress},
    report::Report,
};

/// Health is looked at this often.
const HEALTH_PACE: Duration = Duration::from_secs(2);

/// So many apps take steps at the same time, in all labs together. With more, outages would measure the queue for two processors.
const APPS_AT_ONCE: usize = 7;
static TURNS_TAKEN: Mutex<usize> = Mutex::new(0);
static TURN_ENDS: Condvar = Condvar::new();

/// The right of an app to take steps.
struct Turn;

impl Turn {
    fn wait() -> Self {
        let taken = TURNS_TAKEN.lock().expect("counting does not panic");
        let taken = TURN_ENDS.wait_while(taken, |taken| *taken == APPS_AT_ONCE);
        *taken.expect("counting does not panic") += 1;
        Self
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        *TURNS_TAKEN.lock().expect("counting does not panic") -= 1;
        TURN_ENDS.notify_one();
    }
}

/// How histories are run.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The programs of the machines.
    pub engines: Engines,
    /// The pause between two writes of a client. Outages are as exact as this.
    pub pace: Duration,
}

impl Settings {
    /// With a pace at which a lab can have many apps.
    #[must_use]
    pub const fn new(engines: Engines) -> Self {
        let pace = Duration::from_secs(1);
        Self { engines, pace }
    }
}

struct Run<'a> {
    pair: &'a Pair<'a>,
    progress: Progress,
    report: Report,
    /// The index of its next step.
    next: usize,
}

/// Sets a flag when it is dropped, also by a panic.
struct Finish<'a>(&'a AtomicBool);

impl Drop for Finish<'_> {
    fn drop(&mut self) {
        self.0.store(true, Relaxed);
    }
}

/// Splits histories into those that can share a lab.
pub fn in_labs(histories: &[History]) -> impl Iterator<Item = &[History]> {
    let alike = histories.chunk_by(|one, next| one.events() == next.events());
    alike.flat_map(|all| all.chunks(SEEDS_PER_LAB.into()))
}

/// Runs histories that have the same events. `None`: this computer lacks something for a lab, which was printed.
///
/// # Panics
/// If their events differ, or if the lab fails.
#[must_use]
pub fn run(histories: &[History], settings: Settings) -> Option<Vec<Report>> {
    let events = histories.first()?.events();
    assert!(
        histories.iter().all(|one| one.events() == events),
        "histories with other events need a lab of their own"
    );
    let has_nas = histories.iter().any(|one| one.app.has("share"));
    let home = Home::set_up(events.contains(&"JOIN"), has_nas, settings.engines)?;
    let pairs = (0..)
        .zip(histories)
        .map(|(index, history)| Pair::new(&home, index, history));
    let (pairs, progress): (Vec<_>, Vec<_>) = pairs.unzip();
    let runs = pairs.iter().zip(progress).zip(histories);
    let mut runs = Vec::from_iter(runs.map(|((pair, progress), history)| Run {
        pair,
        progress,
        report: Report {
            history: history.clone(),
            outcomes: Vec::new(),
        },
        next: 0,
    }));
    let is_over = &AtomicBool::new(false);
    thread::scope(|scope| {
        let _finish = Finish(is_over);
        for (pair, side) in pairs
            .iter()
            .flat_map(|pair| pair.sides.iter().map(move |side| (pair, side)))
        {
            let repeat = |pace, work: Box<dyn Fn() + Send>| {
                scope.spawn(move || {
                    while !is_over.load(Relaxed) {
                        if !pair.has_no_visitors.load(Relaxed) {
                            work();
                        }
                        thread::sleep(pace);
                    }
                })
            };
            repeat(settings.pace, Box::new(|| side.client.write()));
            repeat(HEALTH_PACE, Box::new(|| side.watch_health()));
        }
        let mut members = 1;
        for event in events {
            for_each(&mut runs, Run::take_own_steps);
            undergo(&home, &mut runs, event, members);
            members = if event == "JOIN" { 3 } else { members };
        }
        for_each(&mut runs, Run::take_own_steps);
    });
    Some(runs.into_iter().map(|one| one.report).collect())
}

/// Does some work for all runs, except for those that have failed.
fn for_each<'a>(runs: &mut [Run<'a>], work: impl Fn(&mut Run<'a>) + Sync) {
    let queue = Mutex::new(runs.iter_mut().filter(|one| one.goes_on()));
    let next = || queue.lock().expect("taking a run does not panic").next();
    thread::scope(|scope| {
        for _ in 0..APPS_AT_ONCE {
            scope.spawn(|| {
                for run in std::iter::from_fn(next) {
                    let _turn = Turn::wait();
                    work(run);
                }
            });
        }
    });
}

fn undergo(home: &Home, runs: &mut [Run<'_>], event: &'static str, members: usize) {
    if !runs.iter().any(Run::goes_on) {
        return;
    }
    let begun = Vec::from_iter(runs.iter().map(|run| run.pair.begin(Typed::here(event))));
    let said = home.undergo(event, members);
    thread::scope(|scope| {
        for (run, mut taken) in runs.iter_mut().zip(begun).filter(|(run, _)| run.goes_on()) {
            taken.said[0] = said.clone();
            scope.spawn(|| {
                run.next += 1;
                run.report
                    .outcomes
                    .push(run.pair.judge(taken, &mut run.progress));
            });
        }
    });
}

impl Run<'_> {
    /// After most faults, the sides would differ in all later steps.
    fn goes_on(&self) -> bool {
        use Aspect::{Outage, PasswordInLabels, Ps, Restart, UnhealthyMoment};
        let mut faults = self.report.outcomes.iter().flat_map(|one| one.faults());
        faults.all(|one| {
            matches!(
                one.aspect,
                Outage | PasswordInLabels | Ps | Restart | UnhealthyMoment
            )
        })
    }

    /// Takes the steps up to the next event.
    fn take_own_steps(&mut self) {
        while let Some(&typed) = self.report.history.steps.get(self.next)
            && !typed.step().is_event()
            && self.goes_on()
        {
            self.next += 1;
            if self.progress.facts.allow(typed) {
                let taken = self.pair.take(typed, self.next, &mut self.progress);
                self.report
                    .outcomes
                    .push(self.pair.judge(taken, &mut self.progress));
            }
        }
    }
}
