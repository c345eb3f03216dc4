//! A failure detector of your own, beside Shoal in the same plan. This file uses only the public interface of `shoal-sim`,
//! so it also works in a crate of yours.

#![allow(clippy::print_stdout, reason = "it prints its results")]

use std::{error::Error, time::Duration};

use shoal_sim::{
    experiment,
    plan::PlanText,
    rivals::{Agent, Message, Start, Turn, Way},
};

const PLAN: &str = r#"
title = "One of ten machines loses power"
duration = "30 s"
measure = ["detection", "stability", "traffic"]
cluster.nodes = 10
faults = [{ kind = "crash", at = "5 s" }]
"#;
const PERIOD: Duration = Duration::from_secs(1);

/// Greets all machines each second, and declares a machine dead after three silent seconds.
#[derive(Debug)]
struct Greeter {
    heard_at: Vec<Option<Duration>>,
    next: Duration,
}

fn start(turn: &mut Turn<'_>, _: Start) -> Box<dyn Agent> {
    Box::new(Greeter {
        heard_at: vec![Some(turn.now); turn.machines],
        next: turn.within(PERIOD),
    })
}

impl Agent for Greeter {
    fn deadline(&self) -> Duration {
        self.next
    }

    fn wake(&mut self, turn: &mut Turn<'_>) {
        self.next = turn.now + PERIOD;
        for (other, heard_at) in self.heard_at.iter_mut().enumerate() {
            turn.send(other, Way::Datagram, 8, ());
            if heard_at.take_if(|at| turn.now > *at + PERIOD * 3).is_some() {
                turn.noticed.push((other, false));
            }
        }
    }

    fn hear(&mut self, turn: &mut Turn<'_>, from: usize, _: Message) {
        if self.heard_at[from].replace(turn.now).is_none() {
            turn.noticed.push((from, true));
        }
    }

    fn sees(&self, machine: usize) -> bool {
        self.heard_at[machine].is_some()
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let (_, plan) = PlanText::parse(PLAN)?;
    let (shoal, own) = (
        experiment::run(&plan, 1)?,
        experiment::run_with(&plan, 1, start)?,
    );
    println!("{:40}{:>10}{:>10}", "", "shoal", "own");
    for ((name, shoal), (_, own)) in shoal.measures.iter().zip(&own.measures) {
        println!("{name:40}{shoal:10.2}{own:10.2}");
    }
    Ok(())
}

#[test]
fn the_own_detector_runs_and_finds_the_dead_machine() {
    let run = experiment::run_with(&PlanText::parse(PLAN).unwrap().1, 1, start).unwrap();
    let measures = std::collections::BTreeMap::from_iter(run.measures);
    assert_eq!(
        (
            measures["removals_per_faulty_machine"],
            measures["false_positives"]
        ),
        (1.0, 0.0)
    );
    assert!(measures["messages_per_node_and_s"] > 8.0);
}
