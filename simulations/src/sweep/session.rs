//! One start of a sweep: reads the stored runs, makes the missing ones, and writes the tables.

use std::{collections::BTreeSet, fs, path::Path, time::Instant};

use jiff::Timestamp;

use super::{
    Experiment, Options, Progress, Stop,
    host::host,
    workers::{Job, work},
};
use crate::results::{
    FORMAT, Journal, Kept, Manifest, Point, ResultsError, SeedRange, State, StoredPlan, Totals,
    Value, write_tables,
};

/// The results of a sweep.
#[derive(Debug)]
pub struct Finished {
    /// The manifest, with the final state of the sweep.
    pub manifest: Manifest,
    /// All stored runs, including those of earlier starts.
    pub kept: Kept,
    /// The signal that stopped the sweep, if any.
    pub signal: Option<u8>,
}

impl Finished {
    /// The exit status: 0, or 1 if a run failed. If a signal stopped the sweep early, 128 plus the signal's number (130
    /// for ^C). If it was stopped early without a signal, 130.
    #[must_use]
    pub fn status(&self) -> u8 {
        match self.manifest.state {
            State::Complete => u8::from(self.manifest.totals.failed > 0),
            _ => 128 + self.signal.unwrap_or(2),
        }
    }
}

/// Makes the missing runs in `options.out` until all are done or somebody requests to stop.
/// Then writes the manifest and the tables from all stored runs.
///
/// # Errors
///
/// If the folder has results of another experiment, is in use, is damaged, or can't be written. All stored runs stay.
/// If a run can't be stored, the sweep stops.
pub fn sweep(
    experiment: &dyn Experiment,
    options: &Options,
    stop: &Stop,
    progress: &dyn Progress,
) -> Result<Finished, ResultsError> {
    let started = Instant::now();
    let folder = &options.out;
    let mut manifest = new_manifest(experiment, options)?;
    fs::create_dir_all(folder).map_err(ResultsError::io("create", folder))?;
    let before = begun_before(folder)?;
    if let Some(before) = &before {
        manifest.check_continues(before, folder)?;
        manifest.started.clone_from(&before.started);
        manifest.starts = before.starts + 1;
        manifest.wall_s = before.wall_s;
    }
    let (mut journal, kept) = Journal::open(folder, &manifest.points)?;
    check_seeds(&manifest, &kept, folder)?;
    manifest.write(folder)?;
    let points = manifest.points.clone();
    let jobs = missing(&points, &options.seeds, &kept);
    progress.begin(manifest.totals.planned, kept.runs().len() as u64);
    let failed = kept.runs().iter().filter(|run| run.failure.is_some());
    progress.failed_before(failed.count() as u64);
    let worked = work(experiment, options, &jobs, &mut journal, (stop, progress));
    progress.end();
    let worked = worked.and_then(|()| journal.sync());
    let kept = journal.read_again(&points)?;
    manifest.totals = kept.totals(manifest.totals.planned);
    manifest.state = match &worked {
        Err(_) => State::Stopped,
        Ok(()) if manifest.totals.kept < manifest.totals.planned => State::Interrupted,
        Ok(()) => State::Complete,
    };
    manifest.wall_s += started.elapsed().as_secs_f64();
    let written = manifest.write(folder);
    // On a full disk both fail. The error that stopped the sweep comes first.
    worked?;
    written?;
    write_tables(folder, &manifest, &kept)?;
    Ok(Finished {
        manifest,
        kept,
        signal: stop.signal(),
    })
}

/// The manifest of an earlier start, if there is one. Runs without a manifest are an error, because nobody knows their
/// plan.
fn begun_before(folder: &Path) -> Result<Option<Manifest>, ResultsError> {
    let is_missing = !Manifest::path(folder).exists();
    let runs = folder.join(crate::results::RUNS);
    let has_runs = fs::metadata(&runs).is_ok_and(|file| file.len() > 0);
    match is_missing && !has_runs {
        true => Ok(None),
        false => Manifest::read(folder).map(Some),
    }
}

fn new_manifest(experiment: &dyn Experiment, options: &Options) -> Result<Manifest, ResultsError> {
    let points = experiment.points();
    check_points(&points)?;
    let seeds: BTreeSet<u64> = options.seeds.iter().copied().collect();
    Ok(Manifest {
        format: FORMAT,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        commit: option_env!("SHOAL_COMMIT").map(str::to_owned),
        name: experiment.name().to_owned(),
        plan: StoredPlan::of_text(experiment.plan()),
        traces: experiment.traces(),
        state: State::Running,
        started: Timestamp::now().to_string(),
        wall_s: 0.0,
        starts: 1,
        jobs: options.jobs,
        samples_max: options.samples_max,
        host: host(),
        totals: Totals {
            planned: points.len() as u64 * seeds.len() as u64,
            ..Totals::default()
        },
        seeds: SeedRange::all_of(&options.seeds),
        points,
        figures: experiment.figures(),
        comparisons: experiment.comparisons(),
    })
}

/// Checks that all points have the same axes and finite numbers, and that no point appears twice.
fn check_points(points: &[Point]) -> Result<(), ResultsError> {
    let bad = |text: String| Err(ResultsError::BadPoints(text));
    let names = |point: &Point| -> Vec<String> {
        point.axes().iter().map(|(name, _)| name.clone()).collect()
    };
    let first = points.first().map(names).unwrap_or_default();
    let mut seen = BTreeSet::new();
    for point in points {
        if names(point) != first {
            let first = first.join(", ");
            return bad(format!(
                "point ({point}) has other axes than the first point ({first}): the values of an axis must be of one \
                 kind, for example only times, or only ranges such as \"1..1 ms\""
            ));
        }
        if !seen.insert(point) {
            return bad(format!("point ({point}) appears twice"));
        }
        let is_bad = |value: &Value| value.number().is_some_and(|number| !number.is_finite());
        if let Some((axis, value)) = point.axes().iter().find(|(_, value)| is_bad(value)) {
            return bad(format!("{axis} can't be {value}"));
        }
    }
    Ok(())
}

/// Checks that all stored runs have a seed of this manifest.
fn check_seeds(manifest: &Manifest, kept: &Kept, folder: &Path) -> Result<(), ResultsError> {
    let is_foreign = |seed: u64| !SeedRange::any_holds(&manifest.seeds, seed);
    match kept.runs().iter().find(|run| is_foreign(run.seed)) {
        None => Ok(()),
        Some(run) => Err(ResultsError::Differs {
            path: Manifest::path(folder),
            what: "set of seeds",
            there: format!("seed {}", run.seed),
            here: format!("seeds {}", SeedRange::text(&manifest.seeds)),
        }),
    }
}

/// The runs that are not stored yet, ordered by seed. So an interrupted sweep has about the same number of runs for
/// each point.
fn missing<'a>(points: &'a [Point], seeds: &[u64], kept: &Kept) -> Vec<Job<'a>> {
    let there: BTreeSet<(usize, u64)> = kept
        .runs()
        .iter()
        .map(|run| (run.point, run.seed))
        .collect();
    let seeds: BTreeSet<u64> = seeds.iter().copied().collect();
    let all = seeds
        .into_iter()
        .flat_map(|seed| points.iter().enumerate().map(move |one| (one, seed)));
    all.filter(|((place, _), seed)| !there.contains(&(*place, *seed)))
        .map(|((_, point), seed)| Job { point, seed })
        .collect()
}
