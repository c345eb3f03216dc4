//! The deaths that nodes find and the tasks that they start: in the logs of real agents, and in a replay.

use std::time::Duration;

use jiff::Timestamp;
use shoal_scheduler::recording::Recording;
use shoal_sim::replay::{Happening, Replay};

/// A death that one node finds, or a start of a task.
pub(crate) struct Consequence {
    /// The time since the recording began.
    pub(crate) at: Duration,
    pub(crate) is_death: bool,
    pub(crate) what: String,
}

fn death(at: Duration, by: &str, node: &str) -> Consequence {
    let (is_death, what) = (true, format!("{by} finds {node} dead"));
    Consequence { at, is_death, what }
}

fn start(at: Duration, slot: &str, node: &str) -> Consequence {
    let (is_death, what) = (false, format!("{slot} starts on {node}"));
    Consequence { at, is_death, what }
}

/// `began`: when the recording began, since 1970.
pub(crate) fn in_logs(logs: &[String], began: Duration) -> Vec<Consequence> {
    let lines = (1..)
        .zip(logs)
        .flat_map(|(node, log)| log.lines().map(move |line| (node, line)));
    lines
        .filter_map(|(node, line)| in_line(&format!("n{node}"), line, began))
        .collect()
}

fn in_line(node: &str, line: &str, began: Duration) -> Option<Consequence> {
    let time: Timestamp = line.split(' ').next()?.parse().ok()?;
    let at = Duration::try_from(time.as_duration())
        .ok()?
        .checked_sub(began)?;
    let field = |name| {
        Some(
            line.split(' ')
                .find_map(|word| word.strip_prefix(name))?
                .trim_matches('"'),
        )
    };
    if line.contains(" node is down ") {
        return Some(death(at, node, field("name=")?));
    }
    let slot = format!("{}.{}", field("service=")?, field("slot=")?);
    line.contains(" starting a task ")
        .then(|| start(at, &slot, node))
}

pub(crate) fn in_replay(recording: &Recording) -> Vec<Consequence> {
    let mut all = Vec::new();
    let replay = Replay::new(recording, &[]).expect("a recording with nodes");
    let ending = replay.run(1, &mut |at, happening| match happening {
        Happening::Down { by, node } => all.push(death(at, &by, &node)),
        Happening::Start { slot, on, .. } => all.push(start(at, &slot, &on)),
        Happening::Cause(_) | Happening::Up { .. } | Happening::Stays { .. } => {}
    });
    for warning in ending.warnings {
        println!("warning: {warning}");
    }
    all
}
