//! Compares the simulator with real processes. The same small clusters run in both, the same things happen to them,
//! and a table shows both results with the difference.
//!
//!     cargo build --release && cargo bench -p shoal-sim --bench simulated_against_real
//!     … -- [--runs N] [--seeds N] [--nodes N] [--out DIR]
//!
//! It prints a Markdown table on stdout, and writes the table and every single value as CSV files to
//! `results/simulated-against-real`. Bytes and packets are those of the loopback interface. They are only right if no
//! other program uses the interface, as in `unshare -n sh -c 'ip link set lo up; exec …'`. On a slow or busy machine,
//! the benchmark does not fail, but its results are worse.

#![allow(
    missing_docs,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a benchmark prints its results"
)]

mod inputs;
mod quantity;
mod real;
mod simulated;
mod table;
mod witnesses;

use std::{path::PathBuf, process::ExitCode, time::Duration};

/// Replicas of the service for each node.
const REPLICAS_PER_NODE: usize = 2;
/// After this time, the connections and caches of a new cluster no longer change.
const SETTLE: Duration = Duration::from_secs(20);
/// How long a machine stays off. One that returns sooner counts as falsely accused, and its next death is checked for longer.
const OFF: Duration = Duration::from_secs(6);
/// The length of each time window in which idle traffic is counted.
const WINDOW: Duration = Duration::from_secs(10);
/// If other programs send more bytes per second than this over the loopback interface, the benchmark prints a warning.
const QUIET_BYTES_PER_S: u64 = 20;

/// The number and sizes of the measurements.
#[derive(Debug)]
pub(crate) struct Options {
    /// For each cluster size: the number of repetitions with real processes, and of time windows with idle traffic.
    runs: u64,
    /// For each cluster size: the number of simulated seeds.
    seeds: u64,
    /// The cluster sizes, in nodes.
    nodes: Vec<usize>,
    /// The folder for the CSV files.
    out: PathBuf,
}

/// How many tasks a node that had this many runs at least after its return. They may be other slots than before.
pub(crate) fn tasks_after_return(before: usize) -> usize {
    before.min(REPLICAS_PER_NODE)
}

fn main() -> ExitCode {
    let workspace = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..");
    let number = |name: &str, usual: u64| {
        let given = option(name).and_then(|text| text.parse::<u64>().ok());
        given.unwrap_or(usual).max(1)
    };
    let nodes = option("--nodes").and_then(|text| text.parse::<usize>().ok());
    let options = Options {
        runs: number("--runs", 9),
        seeds: number("--seeds", 100),
        nodes: nodes.map_or(vec![5, 9], |nodes| vec![nodes.max(3)]),
        out: option("--out").map_or(workspace.join("results/simulated-against-real"), Into::into),
    };
    match run(&options) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            note(&error.to_string());
            ExitCode::FAILURE
        }
    }
}

fn run(options: &Options) -> std::io::Result<()> {
    warn_of_other_traffic();
    let (real, inputs) = real::measure(options)?;
    let simulated = simulated::measure(options, &inputs);
    println!(
        "Medians (5th to 95th percentile) of {} repetitions with real processes and of {} seeds. \
         \"Within\": the real median lies between the simulated 5th and 95th percentile.\n",
        options.runs, options.seeds
    );
    println!("{}", table::markdown(options, &real, &simulated));
    println!(
        "These measurements from the same run were given to the simulator. It predicts everything else:\n"
    );
    for line in inputs.lines() {
        println!("- {line}");
    }
    table::write(&options.out, options, &real, &simulated)?;
    note(&format!(
        "wrote table.csv and values.csv to {}",
        options.out.display()
    ));
    Ok(())
}

/// The text after an option. Ignores the options that `cargo bench` adds.
fn option(name: &str) -> Option<String> {
    let arguments: Vec<String> = std::env::args().collect();
    let at = arguments.iter().position(|argument| argument == name)?;
    arguments.get(at + 1).cloned()
}

/// Warns if other programs use the loopback interface.
fn warn_of_other_traffic() {
    let before = real::loopback_sent().0;
    std::thread::sleep(Duration::from_secs(2));
    let others = real::loopback_sent().0.saturating_sub(before) / 2;
    if others > QUIET_BYTES_PER_S {
        note(&format!(
            "other programs send {others} bytes a second over loopback: the counts of bytes and packets are too high"
        ));
    }
}

/// Prints a message to stderr, apart from the results.
pub(crate) fn note(text: &str) {
    eprintln!("{text}");
}
