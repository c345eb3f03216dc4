//! Runs a recording of a real cluster again, in virtual time.
//!
//! `script` turns the recording into causes: machines that start, stop and stall (`runs`), links that fail (`cuts`), and
//! orders. `what_if` changes them. `stage` builds the cluster as it was at the beginning, and `acting` makes the causes
//! happen. The simulated nodes find deaths and move slots by themselves, and `watching` reports that.

mod acting;
mod cause;
mod cuts;
mod delays;
mod happening;
mod ordering;
mod planning;
mod runs;
mod script;
mod stage;
mod task_times;
mod watching;
mod what_if;

use std::{fmt, time::Duration};

use shoal_scheduler::recording::Recording;

pub use self::{
    happening::{Ending, Happening},
    stage::BEGINNING,
    what_if::WhatIf,
};
use self::{script::Script, stage::Stage, watching::Watcher};

/// A recording that is ready to run.
#[derive(Debug)]
pub struct Replay(Script);

impl Replay {
    /// Prepares a recording, with these changes.
    ///
    /// # Errors
    /// If the recording has no nodes or too many, or if a change names a node or a time that it does not have.
    pub fn new(recording: &Recording, changes: &[WhatIf]) -> Result<Self, String> {
        let mut script = Script::of(recording)?;
        for change in changes {
            change.apply(&mut script)?;
        }
        script.causes.sort_by_key(|(at, _)| *at);
        Ok(Self(script))
    }

    /// Runs the recording to its end. `report` gets all that happens, with the time since the beginning. The seed
    /// decides what a recording does not know, such as the order in which a node probes the others.
    pub fn run(&self, seed: u64, report: &mut dyn FnMut(Duration, Happening)) -> Ending {
        let script = &self.0;
        let mut stage = Stage::set(script, seed);
        let mut watcher = Watcher::new(&mut stage);
        for (at, cause) in &script.causes {
            watcher.run_until(&mut stage, BEGINNING + *at, report);
            if let Some(mut text) = cause.describe(&script.names) {
                if cause.node().is_some_and(|node| stage.dead.contains(&node)) {
                    text.push_str(" (in the recording; here this machine is dead)");
                }
                report(*at, Happening::Cause(text));
            }
            stage.act(cause);
        }
        watcher.run_until(&mut stage, BEGINNING + script.length, report);
        watching::ending(stage)
    }
}

impl fmt::Display for Replay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seconds, began) = (self.0.length.as_secs_f64(), self.0.began_at);
        let nodes = (1..).zip(&self.0.names);
        let nodes: Vec<String> = nodes.map(|(at, name)| format!("{name} ({at})")).collect();
        write!(
            f,
            "{seconds:.1} s from {began:.0}, nodes: {}",
            nodes.join(", ")
        )
    }
}
