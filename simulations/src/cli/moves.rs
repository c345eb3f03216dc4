//! `shoal-sim moves`: how many running tasks move when something happens to a cluster.

use std::process::ExitCode;

use crate::placement::{Event, Moves, moves};
use clap::Args;
use shoal_scheduler::placement::{PLACEMENT_VERSION, Version};

use super::{note, say};

/// Options of `moves`.
#[derive(Args, Debug)]
pub(crate) struct MovesArgs {
    /// The sizes of the clusters, separated by commas
    #[arg(
        long,
        value_delimiter = ',',
        default_values_t = [3, 10, 30, 100, 300, 1_000],
        value_parser = clap::value_parser!(u16).range(3..=2_000)
    )]
    nodes: Vec<u16>,
    /// The number of clusters of each size
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    seeds: u64,
}

/// Prints a table with the mean number of moves for each event, each size and each version of the placement function.
pub(crate) fn run(args: &MovesArgs) -> ExitCode {
    let versions = (1..=PLACEMENT_VERSION).filter_map(|number| {
        Some((
            format!(" version {number} |"),
            Version::lowest([number]).ok()?,
        ))
    });
    let (titles, versions): (String, Vec<Version>) = versions.unzip();
    say(&format!("| event | nodes | needed |{titles}"));
    say(&format!("|---|---|---|{}", "---|".repeat(versions.len())));
    let mut lines: Vec<Vec<String>> = vec![Vec::new(); Event::ALL.len()];
    for nodes in args.nodes.iter().copied() {
        note(&format!("{nodes} nodes ..."));
        let by_version = versions.iter();
        let by_version = by_version.map(|version| sums(*version, nodes.into(), args.seeds));
        let by_version: Vec<Vec<Moves>> = by_version.collect();
        for (index, event) in Event::ALL.into_iter().enumerate() {
            let mean = |number: u64| format!("{:.1}", number as f64 / args.seeds as f64);
            let moved = by_version.iter().map(|sums| mean(sums[index].moved));
            let needed = by_version.last().map_or(0, |sums| sums[index].needed);
            lines[index].push(format!(
                "| {} | {nodes} | {} | {} |",
                event.name(),
                mean(needed),
                moved.collect::<Vec<_>>().join(" | ")
            ));
        }
    }
    for line in lines.iter().flatten() {
        say(line);
    }
    ExitCode::SUCCESS
}

/// The moves of each event, in the order of [`Event::ALL`], summed over all seeds.
fn sums(version: Version, nodes: usize, seeds: u64) -> Vec<Moves> {
    let mut sums = vec![Moves::default(); Event::ALL.len()];
    for seed in 0..seeds {
        for (sum, (_, one)) in sums.iter_mut().zip(moves(version, nodes, seed)) {
            sum.moved += one.moved;
            sum.needed += one.needed;
        }
    }
    sums
}
