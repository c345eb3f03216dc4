//! The command line of the simulator. Results go to stdout and progress to stderr. The exit status is 0, 1 if a run
//! failed, 2 for wrong usage, or 130 if ^C stopped a sweep.

mod bugs;
mod fuzz;
mod memory;
mod minimise;
mod moves;
mod plans;
mod recording;
mod replay;
mod report;
mod run;
mod seeds;

use std::{io::Write, process::ExitCode};

use crate::hostile::Lies;
use clap::{Parser, Subcommand};

/// Simulates whole clusters in virtual time; every run can be repeated exactly
#[derive(Parser, Debug)]
#[command(name = "shoal-sim", version = env!("SHOAL_SIM_VERSION"), arg_required_else_help = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Run random clusters with random orders and faults, and check that they recover
    Fuzz(fuzz::FuzzArgs),
    /// Shorten a failing run of fuzz as far as possible
    Minimise(minimise::MinimiseArgs),
    /// Run a recording of a real cluster again, or repeat a run of fuzz or of a plan with the log lines of its nodes
    Replay(replay::ReplayArgs),
    /// Run a plan once
    Run(run::RunArgs),
    /// Run all points of a plan with many seeds, and make a report
    Sweep(run::SweepArgs),
    /// List the built-in plans, or print one
    Plans(plans::PlansArgs),
    /// Make the figures and the page of a folder of results again, and show the summary
    Report(report::ReportArgs),
    /// Count the running tasks that move when services or nodes come, go or change
    Moves(moves::MovesArgs),
    /// List the known bugs that can be put back, and the rule that catches each
    Bugs,
}

/// Runs the program with the arguments of this process.
pub fn run() -> ExitCode {
    match Cli::parse().command {
        Command::Fuzz(args) => fuzz::run(&args),
        Command::Minimise(args) => minimise::run(&args),
        Command::Replay(args) => replay::run(&args),
        Command::Run(args) => run::run(&args),
        Command::Sweep(args) => run::sweep(&args),
        Command::Plans(args) => plans::run(&args),
        Command::Report(args) => report::run(&args),
        Command::Moves(args) => moves::run(&args),
        Command::Bugs => bugs::run(),
    }
}

/// The option for a command that repeats a run with the same hostile member. It begins with a space, or is empty.
fn lies_option(lies: &Lies) -> String {
    match lies.is_any() {
        true => format!(" --lies {lies}"),
        false => String::new(),
    }
}

/// Writes a line to stdout. Errors are ignored, because the reader may be gone.
fn say(line: &str) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

/// Writes a line to stderr. Errors are ignored.
fn note(line: &str) {
    let _ = writeln!(std::io::stderr(), "{line}");
}
