//! How long the tasks of a replay take to start and stop.

use std::{collections::BTreeMap, ops::RangeInclusive, time::Duration};

use shoal_scheduler::recording::{DURATION_MAX, Entry, Event};

use crate::Runtime;

/// A runtime whose times lie between the first and the third quartile of the recorded times. Each service has its own
/// start times, since a health check can make them much longer. If all its starts were cancelled, it gets twice the time
/// of the longest attempt. A service with no start, or only with short attempts, gets the times of the fastest one.
pub(super) fn runtime(entries: &[Entry]) -> Runtime {
    let (mut starts, mut stops, mut names) = (BTreeMap::new(), Vec::new(), BTreeMap::new());
    let mut cancelled = BTreeMap::new();
    let time = |ms: &u64| Duration::from_millis(*ms).min(DURATION_MAX);
    for entry in entries {
        match &entry.event {
            Event::StartTook { ms, service } => {
                starts.entry(*service).or_insert(Vec::new()).push(time(ms));
            }
            Event::StartCancelled { ms, service } => {
                let longest = cancelled.entry(*service).or_insert(Duration::ZERO);
                *longest = time(ms).max(*longest);
            }
            Event::StopTook { ms } => stops.push(time(ms)),
            Event::Service { id, spec } => {
                names.insert(*id, &spec.name);
            }
            _ => {}
        }
    }
    let mut runtime = Runtime::default();
    let mut all = Vec::new();
    for (service, times) in starts {
        let times = quartiles(times);
        let name = service.and_then(|id| Some(names.get(&id)?.to_string()));
        runtime.start_of.extend(name.zip(times.clone()));
        all.extend(times);
    }
    let fastest = all.into_iter().min_by_key(|times| *times.end());
    runtime.start = fastest.unwrap_or(runtime.start);
    runtime.stop = quartiles(stops).unwrap_or(runtime.stop);
    for (service, longest) in cancelled {
        if let Some(name) = names
            .get(&service)
            .filter(|_| longest > *runtime.start.end())
        {
            runtime
                .start_of
                .entry(name.to_string())
                .or_insert(longest * 2..=longest * 2);
        }
    }
    runtime
}

fn quartiles(mut times: Vec<Duration>) -> Option<RangeInclusive<Duration>> {
    times.sort();
    Some(*times.get(times.len() / 4)?..=*times.get(times.len() * 3 / 4)?)
}
