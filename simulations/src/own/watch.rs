//! Runs other people's rules so that one that crashes, hangs or answers nonsense fails only its own run.
//!
//! The run has a thread of its own, and the caller watches it. A thread can't be killed, so one that hangs is left behind.

use std::{
    any::Any,
    panic::resume_unwind,
    process::Child,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, AtomicUsize, Ordering},
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::Duration,
};

use crate::{
    placement::{Cluster, Owners, Placer},
    rivals::{Agent, Launcher, Message, Turn},
};

/// How often a call is looked at within its time limit.
const LOOKS: u32 = 10;
/// An agent that is woken this often at one moment keeps the virtual time from passing.
const WAKES_AT_ONCE_MAX: u32 = 1_000;
/// Threads that hang take processor time from the other runs. With this many, no further run starts.
const LEFT_BEHIND_MAX: usize = 16;

static LEFT_BEHIND: AtomicUsize = AtomicUsize::new(0);

/// What a rule has done wrong. It unwinds the run's thread.
struct Misconduct(String);

/// Fails the run with "the rule NAME `what`".
pub(super) fn fail(what: String) -> ! {
    resume_unwind(Box::new(Misconduct(what)))
}

/// Follows the calls of one rule in one run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Watch {
    /// Odd during a call.
    calls: Arc<AtomicU64>,
    /// The rule's process. It ends with the run.
    process: Arc<Mutex<Option<Child>>>,
}

impl Watch {
    /// Makes a run in which the rule with this name takes part.
    pub(crate) fn run<T: Send + 'static>(
        name: &str,
        limit: Duration,
        run: impl FnOnce(&Self) -> Result<T, String> + Send + 'static,
    ) -> Result<T, String> {
        if LEFT_BEHIND.load(Ordering::Relaxed) >= LEFT_BEHIND_MAX {
            return Err(format!(
                "the rule {name} was not run: {LEFT_BEHIND_MAX} runs hang already"
            ));
        }
        let (watch, (sender, result)) = (Self::default(), mpsc::channel());
        let watched = watch.clone();
        let thread = thread::Builder::new().spawn(move || sender.send(run(&watched)).is_ok());
        let thread = thread.map_err(|error| format!("can't start a thread: {error}"))?;
        let (mut call, mut looks) = (0, 0);
        let outcome = loop {
            match result.recv_timeout(limit / LOOKS) {
                Ok(result) => break Some(result),
                Err(RecvTimeoutError::Disconnected) => {
                    let panic = thread.join().err();
                    break Some(Err(watch.blame(name, panic.as_deref())));
                }
                Err(RecvTimeoutError::Timeout) => {}
            }
            let before = std::mem::replace(&mut call, watch.calls.load(Ordering::Relaxed));
            looks = if call == before && call % 2 == 1 {
                looks + 1
            } else {
                0
            };
            if looks == LOOKS {
                break None;
            }
        };
        let had_process = watch.end_process();
        outcome.unwrap_or_else(|| {
            LEFT_BEHIND.fetch_add(usize::from(!had_process), Ordering::Relaxed);
            Err(format!(
                "the rule {name} hangs: it has not answered within {limit:?} (call_limit)"
            ))
        })
    }

    fn blame(&self, name: &str, panic: Option<&(dyn Any + Send)>) -> String {
        if let Some(Misconduct(what)) = panic.and_then(|one| one.downcast_ref()) {
            return format!("the rule {name} {what}");
        }
        let text = panic.and_then(|one| {
            let text = one.downcast_ref::<String>().map(String::as_str);
            text.or_else(|| one.downcast_ref::<&str>().copied())
        });
        let text = text.unwrap_or("no reason given");
        match self.calls.load(Ordering::Relaxed) % 2 {
            1 => format!("the rule {name} panicked: {text}"),
            _ => format!("the simulator panicked beside the rule {name}: {text}"),
        }
    }

    pub(super) fn adopt(&self, process: Child) {
        *self.process.lock().unwrap_or_else(PoisonError::into_inner) = Some(process);
    }

    /// Returns whether there was a process.
    fn end_process(&self) -> bool {
        let mut process = self.process.lock().unwrap_or_else(PoisonError::into_inner);
        // It may have ended by itself.
        let ended = process.take().map(|mut one| (one.kill(), one.wait()));
        ended.is_some()
    }

    fn call<T>(&self, call: impl FnOnce() -> T) -> T {
        self.calls.fetch_add(1, Ordering::Relaxed);
        let result = call();
        self.calls.fetch_add(1, Ordering::Relaxed);
        result
    }

    pub(crate) fn placer(&self, new: impl FnOnce() -> Box<dyn Placer>) -> Box<dyn Placer> {
        Box::new(WatchedPlacer(self.call(new), self.clone()))
    }

    pub(crate) fn launcher(&self, launcher: Launcher) -> Launcher {
        let watch = self.clone();
        Arc::new(move |turn, start| {
            let agent = watch.call(|| launcher(turn, start));
            WatchedAgent::check(turn);
            let (watch, woken) = (watch.clone(), (turn.now, 0));
            Box::new(WatchedAgent {
                agent,
                watch,
                woken,
            })
        })
    }
}

struct WatchedPlacer(Box<dyn Placer>, Watch);

impl Placer for WatchedPlacer {
    fn place(&mut self, cluster: &Cluster) -> Owners {
        let owners = self.1.call(|| self.0.place(cluster));
        if let Some(node) = owners
            .values()
            .find(|node| !cluster.nodes.contains_key(node))
        {
            fail(format!(
                "names the node {node}, which is not in the cluster now"
            ));
        }
        if let Some((service, number)) = cluster.slots().find(|slot| !owners.contains_key(slot)) {
            fail(format!("gives slot {number} of service {service} no node"));
        }
        if owners.len() > cluster.slots().count() {
            fail("places a slot that does not exist".to_owned());
        }
        owners
    }
}

#[derive(Debug)]
struct WatchedAgent {
    agent: Box<dyn Agent>,
    watch: Watch,
    /// The time of the last wake, and the number of wakes at that time.
    woken: (Duration, u32),
}

impl WatchedAgent {
    fn check(turn: &Turn<'_>) {
        let sent = turn.sent.iter().map(|(to, ..)| *to);
        let mut named = sent.chain(turn.noticed.iter().map(|(about, _)| *about));
        if let Some(machine) = named.find(|one| *one >= turn.machines) {
            fail(format!(
                "names machine {machine}, but they are numbered 0 to {}",
                turn.machines - 1
            ));
        }
    }
}

impl Agent for WatchedAgent {
    fn deadline(&self) -> Duration {
        self.watch.call(|| self.agent.deadline())
    }

    fn wake(&mut self, turn: &mut Turn<'_>) {
        let (at, wakes) = self.woken;
        self.woken = (turn.now, if at == turn.now { wakes + 1 } else { 0 });
        if self.woken.1 == WAKES_AT_ONCE_MAX {
            fail(
                "hangs: it lets no time pass. Its deadline must move on after a call of wake"
                    .to_owned(),
            );
        }
        self.watch.call(|| self.agent.wake(turn));
        Self::check(turn);
    }

    fn hear(&mut self, turn: &mut Turn<'_>, from: usize, message: Message) {
        self.watch.call(|| self.agent.hear(turn, from, message));
        Self::check(turn);
    }

    fn sees(&self, machine: usize) -> bool {
        self.watch.call(|| self.agent.sees(machine))
    }

    fn order(&mut self, turn: &mut Turn<'_>, ticket: shoal_scheduler::peer::Ticket) {
        self.watch.call(|| self.agent.order(turn, ticket));
        Self::check(turn);
    }

    fn owns(&self, turn: &Turn<'_>, slot: usize) -> bool {
        self.watch.call(|| self.agent.owns(turn, slot))
    }
}
