//! Finds out when each agent ran, from its own signs of life. The failure detector is not used.
//!
//! A run begins when the agent says that it has started. It ends with the last sign of life: an answer to the recorder,
//! or a beacon that any other node has received. The next run says whether the tasks have survived.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use shoal_membership::NodeId;
use shoal_scheduler::recording::{DURATION_MAX, Entry, Event, Stop};

use super::cause::Cause;

/// A time that never comes.
pub(super) const NEVER: Duration = Duration::MAX;
/// An agent that was told to stop gets this much time after its last sign of life, to end by itself.
const GOODBYE: Duration = Duration::from_secs(1);

/// An agent counts as running if it answered within this time before the end of the recording. A later request may have
/// failed only because the recorder's local agent stopped.
const LAST_ANSWERS: Duration = Duration::from_secs(1);

/// One run of an agent.
#[derive(Debug, Default)]
pub(super) struct Run {
    pub(super) times: Range<Duration>,
    /// When its journal was opened.
    pub(super) recorded_at: Option<Duration>,
    pub(super) stalls: Vec<Range<Duration>>,
    /// For each other node: the periods in which none of its beacons arrived.
    pub(super) silences: BTreeMap<usize, Vec<Range<Duration>>>,
    had_tasks: bool,
    reboots: u32,
    stop: Option<(Duration, Stop)>,
    last_sign: Duration,
    /// Whether the recorder's last request was not answered.
    is_unanswered: bool,
}

/// The runs of each node, in order.
pub(super) fn find(entries: &[Entry], indexes: &BTreeMap<NodeId, usize>) -> Vec<Vec<Run>> {
    let mut all: Vec<Vec<Run>> = indexes.iter().map(|_| Vec::new()).collect();
    for entry in entries {
        if let Some(node) = indexes.get(&entry.node) {
            add_own_entry(&mut all[*node], entry, indexes);
        }
    }
    for entry in entries {
        add_witness(&mut all, entry, indexes);
    }
    let end = Duration::from_millis(entries.iter().map(|entry| entry.at_ms).max().unwrap_or(0));
    for node in 0..all.len() {
        let is_heard = |runs: &Vec<Run>| runs.last().is_some_and(|run| run.still_hears(node));
        let is_heard = all.iter().any(is_heard);
        let mut next_start = NEVER;
        for run in all[node].iter_mut().rev() {
            let has_answered = !run.is_unanswered || run.last_sign + LAST_ANSWERS >= end;
            let goes_on = next_start == NEVER && (is_heard || has_answered);
            run.times.end = if goes_on {
                NEVER
            } else {
                run.last_sign.min(next_start)
            };
            next_start = run.times.start;
        }
    }
    all
}

fn add_own_entry(runs: &mut Vec<Run>, entry: &Entry, indexes: &BTreeMap<NodeId, usize>) {
    let at = Duration::from_millis(entry.at_ms);
    if let Event::Started { had_tasks, reboots } = entry.event {
        let at = runs.last().map_or(at, |last| at.max(last.times.start));
        runs.push(Run {
            times: at..NEVER,
            had_tasks,
            reboots,
            last_sign: at,
            ..Run::default()
        });
    }
    let Some(run) = runs.last_mut() else { return };
    match &entry.event {
        // These are no signs of life: the last lines of a recording may name nodes that are gone.
        Event::Clock | Event::End { .. } | Event::Full | Event::Gap { .. } => return,
        Event::Recorded => run.recorded_at = run.recorded_at.or(Some(at)),
        Event::Stalled { ms } => run
            .stalls
            .push(at..at + Duration::from_millis(*ms).min(DURATION_MAX)),
        Event::Unanswered => run.is_unanswered = true,
        Event::Answers => run.is_unanswered = false,
        Event::Silent { peer, .. } | Event::Heard { peer } => {
            if let Some(peer) = indexes.get(peer) {
                let is_silent = matches!(entry.event, Event::Silent { .. });
                add_silence(run.silences.entry(*peer).or_default(), at, is_silent);
            }
        }
        _ => {}
    }
    run.last_sign = run.last_sign.max(at);
}

fn add_silence(silences: &mut Vec<Range<Duration>>, at: Duration, is_silent: bool) {
    // Silences never overlap, even if the times of a recording go back.
    let last = silences.last().map(|last| {
        if last.end == NEVER {
            last.start
        } else {
            last.end
        }
    });
    let at = at.max(last.unwrap_or_default());
    match (
        silences.last_mut().filter(|last| last.end == NEVER),
        is_silent,
    ) {
        (None, true) => silences.push(at..NEVER),
        (Some(open), false) => open.end = at,
        _ => {}
    }
}

/// Adds what an entry says about a run of another node.
fn add_witness(all: &mut [Vec<Run>], entry: &Entry, indexes: &BTreeMap<NodeId, usize>) {
    let (about, stop) = match &entry.event {
        Event::Silent {
            peer,
            was_heard: true,
        } => (peer, None),
        Event::Stops { id, how } => (id, Some(*how)),
        _ => return,
    };
    let at = Duration::from_millis(entry.at_ms);
    let Some(runs) = indexes.get(about).map(|node| &mut all[*node]) else {
        return;
    };
    let begun = runs.partition_point(|run| run.times.start <= at);
    if let Some(run) = runs[..begun].last_mut() {
        run.last_sign = run.last_sign.max(at);
        run.stop = run.stop.or(stop.map(|how| (at, how)));
    }
}

impl Run {
    /// Whether this run answers the recorder at the end of the recording, and gets the beacons of a node.
    fn still_hears(&self, node: usize) -> bool {
        let last = self.silences.get(&node).and_then(|all| all.last());
        !self.is_unanswered && last.is_none_or(|silence| silence.end != NEVER)
    }
}

/// The starts, stalls and ends of a node's agents.
pub(super) fn causes(node: usize, runs: &[Run]) -> Vec<(Duration, Cause)> {
    let mut causes = Vec::new();
    for (number, run) in runs.iter().enumerate() {
        if number > 0 || !run.times.start.is_zero() {
            causes.push((run.times.start, Cause::Start(node, run.reboots)));
        }
        let stall = |one: &Range<Duration>| (one.start, Cause::Stall(node, one.end - one.start));
        causes.extend(run.stalls.iter().map(stall));
        causes.extend(run.stop.map(|(at, how)| (at, Cause::Stop(node, how))));
        let next = runs.get(number + 1);
        let end = match run.stop {
            Some(_) => run.times.end.saturating_add(GOODBYE),
            None => run.times.end,
        };
        let has_only_stopped = matches!(run.stop, Some((_, Stop::Agent)));
        let cause = match next.map_or(has_only_stopped, |next| next.had_tasks) {
            true => Cause::Kill(node),
            false => Cause::PowerCut(node),
        };
        causes.push((end.min(next.map_or(NEVER, |next| next.times.start)), cause));
    }
    causes
}
