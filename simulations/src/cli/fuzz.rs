//! `shoal-sim fuzz`: runs many seeds on several threads.

use std::{
    collections::BTreeMap,
    process::ExitCode,
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::{Duration, Instant, SystemTime},
};

use crate::{
    bugs::{self, PlantedBug},
    fuzz::{self, Case, Exploration, Feature, Report},
    hostile::Lies,
    marks::{self, Marks},
};
use clap::Args;

use super::{note, say, seeds::Seeds};

/// The maximum number of failures that are shown. Further failures are only counted.
const SHOWN_MAX: usize = 100;
const PROGRESS_EVERY: Duration = Duration::from_secs(5);

/// Options of `fuzz`.
#[derive(Args, Debug)]
pub(crate) struct FuzzArgs {
    /// Range of seeds, not including B
    #[arg(long, value_name = "A..B", conflicts_with = "minutes")]
    seeds: Option<Seeds>,
    /// Run new seeds for this many minutes
    #[arg(long, value_name = "M", value_parser = clap::value_parser!(u64).range(1..=10_080))]
    minutes: Option<u64>,
    /// Number of seeds at the same time [default: one for each processor]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1_024))]
    jobs: Option<u16>,
    /// Number of machines, instead of each seed's choice
    #[arg(long, value_name = "N", value_parser = super::replay::machines)]
    machines: Option<usize>,
    /// Skip the seeds whose clusters have no zones
    #[arg(long)]
    zones: bool,
    /// Skip the seeds without mirrored volumes
    #[arg(long, conflicts_with = "zones")]
    mirrors: bool,
    /// Skip the seeds without operations on whole apps
    #[arg(long)]
    projects: bool,
    /// Skip the seeds that don't draw both removals and demotions of nodes
    #[arg(long)]
    removals: bool,
    /// Skip the seeds without evictions of silent nodes
    #[arg(long)]
    evictions: bool,
    /// Run only the clusters whose machines can run out of memory
    #[arg(long)]
    memory: bool,
    /// Run only the clusters whose machines are upgraded or rebooted in turn
    #[arg(long, conflicts_with = "memory")]
    rounds: bool,
    /// Run only the clusters whose app is taken down, moved, restored and returned to its folder
    #[arg(long, conflicts_with_all = ["memory", "rounds"])]
    data: bool,
    /// Put a known bug back, and stop when a seed has found it (see shoal-sim bugs)
    #[arg(long, value_name = "NAME", value_parser = super::bugs::parse)]
    bug: Option<PlantedBug>,
    /// Add a hostile member, which has a valid key but lies in these ways: `all`, or names such as
    /// `false-death,old-writes`
    #[arg(long, value_name = "LIES", default_value = "none")]
    lies: Lies,
    /// Fail if more runs need an exemption, such as `home-gone=12,no-majority=3`. Those that are not named have 0
    #[arg(long, value_name = "NAME=RUNS", value_delimiter = ',', value_parser = ceiling)]
    ceilings: Vec<(String, u64)>,
    /// Fail if no run reaches one of these marks, such as `update-goes-back`
    #[arg(long, value_name = "MARKS", value_delimiter = ',', value_parser = mark)]
    marks: Vec<&'static str>,
}

fn mark(text: &str) -> Result<&'static str, &'static str> {
    marks::all()
        .find(|mark| *mark == text)
        .ok_or("there is no such mark; the summary of a search lists them")
}

fn ceiling(text: &str) -> Result<(String, u64), &'static str> {
    text.split_once('=')
        .and_then(|(name, runs)| Some((name.to_owned(), runs.parse().ok()?)))
        .ok_or("expected NAME=RUNS, such as home-gone=12")
}

/// The results of all seeds together.
#[derive(Debug, Default)]
struct Total {
    seeds: u64,
    failed: Vec<Report>,
    failed_count: u64,
    events: u64,
    virtual_time: Duration,
    faults: BTreeMap<&'static str, u64>,
    lies: BTreeMap<&'static str, u64>,
    /// The number of runs with each feature and drill.
    covered: BTreeMap<String, u64>,
    /// The number of runs that have needed each exemption.
    exemptions: BTreeMap<&'static str, u64>,
    /// For each mark, the number of runs that have reached it, and the lowest of their seeds.
    marks: BTreeMap<&'static str, (u64, u64)>,
}

/// Runs the command.
pub(crate) fn run(args: &FuzzArgs) -> ExitCode {
    let seeds = match (&args.seeds, args.minutes) {
        (Some(Seeds(seeds)), _) => seeds.clone(),
        (None, Some(_)) => fresh_seeds(),
        (None, None) if args.bug.is_some() => 0..300,
        (None, None) => 0..100,
    };
    let started = Instant::now();
    let until = args
        .minutes
        .map(|minutes| started + Duration::from_secs(minutes * 60));
    note(&format!("seeds {}..{}", seeds.start, seeds.end));
    let jobs = args.jobs.map_or_else(processors, usize::from);
    let next = AtomicU64::new(seeds.start);
    let total = Mutex::new(Total::default());
    let is_found = || {
        let found = total.lock().is_ok_and(|total| total.failed_count > 0);
        args.bug.is_some() && found
    };
    let work = || {
        while until.is_none_or(|until| Instant::now() < until) && !is_found() {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= seeds.end {
                return;
            }
            let case = Case {
                machines: args.machines,
                ..Case::of(seed).with(args.lies.clone())
            };
            let mut features = Feature::drawn(&case);
            features.retain(|one| !args.memory || *one == Feature::Memory);
            features.retain(|one| !args.rounds || *one == Feature::Rounds);
            features.retain(|one| !args.data || *one == Feature::DataLife);
            if ((args.memory || args.rounds || args.data) && features.is_empty())
                || (args.zones && !features.contains(&Feature::Zones))
                || (args.projects && !features.contains(&Feature::Projects))
                || (args.mirrors && !features.contains(&Feature::Mirror))
                || (args.evictions && !features.contains(&Feature::Evictions))
                || (args.removals && !fuzz::has_removals_and_demotions(&case, &features))
            {
                continue;
            }
            let run = || bugs::with_planted(args.bug, || fuzz::explore(&case, &features));
            let (explored, reached) = marks::of(run);
            add(&total, &features, explored, &reached, args);
        }
    };
    thread::scope(|scope| {
        let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(work)).collect();
        let mut shown = Instant::now();
        while workers.iter().any(|worker| !worker.is_finished()) {
            thread::sleep(Duration::from_millis(50));
            if shown.elapsed() >= PROGRESS_EVERY {
                shown = Instant::now();
                show_progress(
                    &total,
                    started,
                    &seeds,
                    until.is_some()
                        || args.zones
                        || args.mirrors
                        || args.projects
                        || args.removals
                        || args.evictions
                        || args.memory
                        || args.data
                        || args.rounds,
                );
            }
        }
    });
    conclude(total.into_inner().unwrap_or_default(), started, args)
}

fn processors() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// A range of seeds that were probably never run. It depends on the clock.
fn fresh_seeds() -> std::ops::Range<u64> {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let first = now.map_or(0, |now| now.as_secs()) * 100_000;
    first..first + 100_000
}

fn add(
    total: &Mutex<Total>,
    features: &[Feature],
    explored: Exploration,
    reached: &Marks,
    args: &FuzzArgs,
) {
    let Ok(mut total) = total.lock() else { return };
    for mark in reached {
        let (runs, first) = total.marks.entry(mark).or_insert((0, u64::MAX));
        (*runs, *first) = (*runs + 1, explored.report.seed.min(*first));
    }
    let features = features
        .iter()
        .map(|one| format!("feature {one:?}").to_lowercase());
    let drills = explored.drills.keys().map(|name| format!("drill {name}"));
    for name in features.chain(drills) {
        *total.covered.entry(name).or_default() += 1;
    }
    for (name, is_used) in explored.exemptions {
        *total.exemptions.entry(name).or_default() += u64::from(is_used);
    }
    let report = explored.report;
    total.seeds += 1;
    total.events += report.events;
    total.virtual_time += report.virtual_time;
    for (fault, count) in &report.faults {
        *total.faults.entry(fault).or_default() += u64::from(*count);
    }
    for (lie, count) in &report.lies {
        *total.lies.entry(lie).or_default() += u64::from(*count);
    }
    if report.violation.is_some() {
        total.failed_count += 1;
        if total.failed.len() < SHOWN_MAX {
            say(&failure(&report, args));
            total.failed.push(report);
        }
    }
}

fn failure(report: &Report, args: &FuzzArgs) -> String {
    let Some(violation) = &report.violation else {
        return String::new();
    };
    let what: String = violation.what.chars().take(500).collect();
    let machines = args.machines.map(|number| format!(" --machines {number}"));
    let options = machines.unwrap_or_default()
        + &super::bugs::option(args.bug)
        + &super::lies_option(&args.lies);
    format!(
        "seed {} failed at {:.3} s: {}: {what}\n  run it again: shoal-sim replay --seed {}{options}\n  shorten it: shoal-sim minimise --seed {}{options}",
        report.seed,
        violation.at.as_secs_f64(),
        violation.rule,
        report.seed,
        report.seed
    )
}

fn show_progress(
    total: &Mutex<Total>,
    started: Instant,
    seeds: &std::ops::Range<u64>,
    is_count_unknown: bool,
) {
    let Ok(total) = total.lock() else { return };
    let rate = total.seeds as f64 / started.elapsed().as_secs_f64();
    let all = seeds.end - seeds.start;
    let left = (all - total.seeds.min(all)) as f64 / rate.max(1e-9);
    let rest = if is_count_unknown || total.seeds == 0 {
        String::new()
    } else {
        format!(" of {all}, {left:.0} s left")
    };
    note(&format!(
        "{} seeds{rest}; {rate:.1} a second; {} failed",
        total.seeds, total.failed_count
    ));
}

fn conclude(total: Total, started: Instant, args: &FuzzArgs) -> ExitCode {
    let ceilings = &args.ceilings;
    let wall = started.elapsed().as_secs_f64();
    let virtual_s = total.virtual_time.as_secs_f64();
    for (fault, count) in &total.faults {
        say(&format!("fault {fault}: {count}"));
    }
    for (lie, count) in &total.lies {
        say(&format!("lie {lie}: {count}"));
    }
    for (name, runs) in &total.covered {
        say(&format!("{name}: in {runs} of {} runs", total.seeds));
    }
    let mut is_too_lenient = false;
    for (name, runs) in &total.exemptions {
        say(&format!(
            "exemption {name}: in {runs} of {} runs",
            total.seeds
        ));
        let ceiling = ceilings
            .iter()
            .find(|one| one.0 == *name)
            .map_or(0, |one| one.1);
        if !ceilings.is_empty() && *runs > ceiling {
            say(&format!("  FAILED: its ceiling is {ceiling}"));
            is_too_lenient = true;
        }
    }
    for mark in marks::all() {
        let (runs, seed) = total.marks.get(mark).copied().unwrap_or_default();
        let example = (runs > 0).then(|| format!(", such as seed {seed}"));
        say(&format!(
            "mark {mark:?}: in {runs} of {} runs{}",
            total.seeds,
            example.unwrap_or_default()
        ));
        if runs == 0 && args.marks.contains(&mark) {
            say("  FAILED: a run must reach it");
            is_too_lenient = true;
        }
    }
    say(&format!(
        "virtual_s={virtual_s:.0} wall_s={wall:.1} events_per_s={:.0}",
        total.events as f64 / wall.max(1e-9)
    ));
    say(&format!(
        "seeds={} failed={} events={}",
        total.seeds, total.failed_count, total.events
    ));
    match total.failed_count {
        0 if !is_too_lenient => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}
