//! Coverage marks: rare branches of `membership` and `scheduler`, and in how many runs each was reached.
//!
//! Fuzzing proves little if it never reaches the difficult branches. Each mark is the text of a log line in such a
//! branch. A log subscriber notes which marks a run has logged. (Marks by log lines are matklad's idea, "Coverage
//! Marks", 2020, after `SQLite`'s `testcase()`.) A test fails if a mark is no longer in the sources.

use std::{
    cell::RefCell,
    collections::{BTreeSet, HashMap},
    fmt,
    sync::LazyLock,
};

use tracing::{
    Dispatch, Event, Level, Metadata, Subscriber,
    callsite::Identifier,
    field::{Field, Visit},
    span,
    subscriber::{Interest, NoSubscriber},
};

/// The marks of rare branches. Each is the message of a log line, or its field `why`.
pub const MARKS: [&str; 33] = [
    // membership
    "this agent was paused: the silence of other nodes during the pause is ignored",
    "a member believes that this node is down",
    "no longer suspected",
    "this node starts a new incarnation",
    // rumours and anti-entropy
    "comparing this node's state with a peer's",
    "this node has not synced with another node since its start: using the state on its own disk",
    // the registry
    "an entry has concurrent writes: all are kept until the next write replaces them",
    "a write was refused",
    "another member refuses writes of a removed or demoted node: endorsing them",
    "purging tombstones that all members have held",
    "an unknown node has shown its admission",
    // disks
    "this node's disk has an old state, as after a restored backup: starting a new generation of writes",
    "this node's disk has an old state, as after a restored backup: starting a higher incarnation",
    "dropping entries from an old disk: the cluster has removed them in the meantime",
    "a write to the disk failed: trying again",
    "a write is on fewer disks than requested",
    // tasks
    "adopting a task",
    "waiting before taking over a slot",
    "taking over a slot",
    "refusing a slot",
    "this node no longer refuses a slot",
    "moving volumes to another node",
    "slot no longer exists",
    "service removed",
    "its owner runs it now",
    "its successor is ready",
    "a better-placed node runs it too",
    "replaced by an update",
    "another node already runs the updated task",
    "the slot has another task",
    "node leaves",
    // orders
    "the queue of writes is full: dropping a finding of this node",
    "evicting a node that was silent for too long. If it never comes back, remove it with: shoal node rm",
];

/// The marks of situations in which Shoal once went wrong. `mark!` in `scheduler` sets them.
const SITUATIONS: &[&str] = &[
    "address-silent-while-a-node-is-missing",
    "address-silent-while-all-seem-up",
    "voter-recalls-takeover",
    "questions-about-mirrors-pile-up",
    "worker-asks-about-a-mirror",
    "voters-outside-of-the-centre",
    "syncs-of-a-zone-are-stuck",
    "zone-rests-on-an-endorsement",
    "admitter-was-promoted",
    "home-from-before-restore",
    "demotion-without-state",
    "outage-missed-by-swim",
    "voter-behind-a-hub",
    "admitter-is-asked-for-a-member",
    "first-data-contested",
    "first-data-unconfirmed",
    "first-task-has-no-place",
    "first-task-misplaced",
    "first-task-outdated",
    "lost-data-contested",
    "homes-tie",
    "task-claims-lost-home",
    "worker-has-started-before-the-plan-changed",
    "worker-recreates-lost-data",
    "run-ended-before-its-job-was-known",
    "replica-feeds-a-stale-home",
    "replica-reminds-the-voters",
    "stale-replica-rests",
    "stale-replica-lists-a-volume",
    "returned-home-waits-for-a-sync",
    "task-waits-for-its-mirror",
    "failure-on-a-dead-node",
    "finished-update-goes-on",
    "update-goes-back",
    "update-meets-a-returned-node",
    "move-would-leave-zone",
    "relay-refuses-an-order",
    "purge-ends-a-conflict",
    "decided-turn-meets-an-obstacle",
    "restorer-is-awaited",
    "keeper-records-its-round",
    "left-files-are-restored",
];

/// The marks that a run has reached.
pub type Marks = BTreeSet<&'static str>;

/// All marks: [`MARKS`], and those of situations in which Shoal once went wrong.
pub fn all() -> impl Iterator<Item = &'static str> {
    MARKS.into_iter().chain(SITUATIONS.iter().copied())
}

/// While there is only one subscriber, `tracing` disables the log lines that a thread without it reaches first.
static SECOND: LazyLock<Dispatch> = LazyLock::new(|| Dispatch::new(NoSubscriber::new()));

thread_local! {
    /// How each log line that this thread has reached relates to the marks.
    static PLACES: RefCell<HashMap<Identifier, LineKind>> = RefCell::default();
    static REACHED: RefCell<Marks> = const { RefCell::new(Marks::new()) };
}

/// How a log line in the code relates to the marks.
#[derive(Clone, Copy, Debug)]
enum LineKind {
    /// It has no mark.
    Unmarked,
    /// Its message is this mark.
    Marked(&'static str),
    /// Its field `why` may be a mark, so each event has to be checked.
    Why,
}

/// A log subscriber that notes the reached marks, separately on each thread.
#[derive(Debug)]
struct Counter;

/// In how many runs each mark was reached.
#[derive(Clone, Debug)]
pub struct Reached {
    /// The number of runs that reached each mark, in the order of [`MARKS`].
    pub runs: [u64; MARKS.len()],
    /// The number of all runs.
    pub total: u64,
}

impl Default for Reached {
    fn default() -> Reached {
        Reached {
            runs: [0; MARKS.len()],
            total: 0,
        }
    }
}

impl Reached {
    /// Adds the marks that one run has reached.
    pub fn add(&mut self, run: &[bool; MARKS.len()]) {
        self.total += 1;
        for (count, is_reached) in self.runs.iter_mut().zip(run) {
            *count += u64::from(*is_reached);
        }
    }
}

/// Calls `run` on this thread and returns the marks that it reached.
pub fn of<T>(run: impl FnOnce() -> T) -> (T, Marks) {
    LazyLock::force(&SECOND);
    REACHED.take();
    let result = tracing::dispatcher::with_default(&Dispatch::new(Counter), run);
    (result, REACHED.take())
}

/// Calls `run`, which must reach a mark. So a test can't pass without coming into its situation.
///
/// # Panics
///
/// If it does not.
#[track_caller]
pub fn expect<T>(mark: &str, run: impl FnOnce() -> T) -> T {
    let (result, reached) = of(run);
    assert!(reached.contains(mark), "the mark {mark:?} was not reached");
    result
}

/// Like [`of`], but only for [`MARKS`], and in their order.
pub fn reached<T>(run: impl FnOnce() -> T) -> (T, [bool; MARKS.len()]) {
    let (result, reached) = of(run);
    (result, MARKS.map(|mark| reached.contains(mark)))
}

impl Subscriber for Counter {
    fn register_callsite(&self, place: &'static Metadata<'static>) -> Interest {
        match self.enabled(place) {
            true => Interest::always(),
            false => Interest::never(),
        }
    }

    fn enabled(&self, place: &Metadata<'_>) -> bool {
        let is_own = place.target() == "mark" || place.target().starts_with("shoal");
        place.is_event() && *place.level() <= Level::DEBUG && is_own
    }

    fn event(&self, event: &Event<'_>) {
        let place = event.metadata().callsite();
        let known = PLACES.with_borrow(|places| places.get(&place).copied());
        let kind = known.unwrap_or_else(|| {
            let kind = read(event, "message").map_or(LineKind::Why, LineKind::Marked);
            let has_why = event.metadata().fields().field("why").is_some();
            let kind = match kind {
                LineKind::Why if !has_why => LineKind::Unmarked,
                kind => kind,
            };
            PLACES.with_borrow_mut(|places| places.insert(place, kind));
            kind
        });
        let mark = match kind {
            LineKind::Unmarked => None,
            LineKind::Marked(mark) => Some(mark),
            LineKind::Why => read(event, "why"),
        };
        if let Some(mark) = mark {
            REACHED.with_borrow_mut(|marks| marks.insert(mark));
        }
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}

    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}

    fn enter(&self, _: &span::Id) {}

    fn exit(&self, _: &span::Id) {}
}

/// The mark that equals this field of the event, if any.
fn read(event: &Event<'_>, name: &'static str) -> Option<&'static str> {
    let mut field = FieldText {
        name,
        text: String::new(),
    };
    event.record(&mut field);
    all().find(|mark| *mark == field.text)
}

/// The text of the event's field with this name.
struct FieldText {
    name: &'static str,
    text: String,
}

impl Visit for FieldText {
    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == self.name {
            value.clone_into(&mut self.text);
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if field.name() == self.name {
            self.text = format!("{value:?}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_are_counted_once_in_a_run_and_only_on_its_thread() {
        let speak = || {
            for _ in 0..2 {
                tracing::debug!(target: "shoal_x", number = 1, "refusing a slot");
                tracing::info!(target: "shoal_x", why = "service removed", "stopping a task");
                tracing::info!(target: "shoal_x", why = "of something else", "stopping a task");
                tracing::info!(target: "another", "taking over a slot");
            }
        };
        let elsewhere = || tracing::debug!(target: "shoal_x", "adopting a task");
        let ((), reached) = super::reached(|| {
            speak();
            std::thread::spawn(elsewhere).join().unwrap();
        });
        let names: Vec<&str> = MARKS
            .into_iter()
            .zip(reached)
            .filter_map(|(mark, is_reached)| is_reached.then_some(mark))
            .collect();
        assert_eq!(names, ["refusing a slot", "service removed"]);
        let mut all = Reached::default();
        all.add(&reached);
        all.add(&super::reached(|| ()).1);
        assert_eq!((all.total, all.runs.iter().sum::<u64>()), (2, 2));
    }
}
