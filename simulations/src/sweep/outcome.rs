//! A sweep on the command line: its progress, its summary and its exit status.

use std::{
    io::{self, Write},
    process::ExitCode,
};

use super::{
    Experiment, OnStderr, Options, Stop,
    session::{Finished, sweep},
};
use crate::{
    report,
    results::{ResultsError, State},
};

/// The maximum number of failed runs that are shown. Further failures are only counted.
const SHOWN_MAX: usize = 20;

/// Runs a sweep for the command line. Shows the progress on stderr, writes the report to the folder, and writes
/// the summary to `say`, also after ^C. Returns the exit status: 0; 1 if a run failed or a file can't be written;
/// 2 if the folder is in use, is damaged or has other results, or if the points are not valid; 130 after ^C.
pub fn run(experiment: &dyn Experiment, options: &Options, say: &mut dyn Write) -> ExitCode {
    let stop = Stop::on_signals().unwrap_or_else(|error| {
        note(&format!(
            "warning: if you stop this sweep with ^C, it will write no tables: {error}"
        ));
        Stop::default()
    });
    let finished = sweep(experiment, options, &stop, &OnStderr::new());
    let told = finished.and_then(|finished| {
        let summary = report::write(&options.out)?.summary;
        // Ignore an error: the reader of the output may be gone.
        let _ = write!(say, "{summary}{}", ending(&finished, options));
        Ok(finished.status())
    });
    told.map_or_else(
        |error| {
            note(&format!("shoal-sim: {error}"));
            if failed_status(&error) == 1 {
                note(
                    "  the stored runs are safe: remove the cause, and the same command goes on with the rest",
                );
            }
            ExitCode::from(failed_status(&error))
        },
        ExitCode::from,
    )
}

fn failed_status(error: &ResultsError) -> u8 {
    match error {
        ResultsError::Io { .. } | ResultsError::Parquet { .. } => 1,
        _ => 2,
    }
}

fn note(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}

/// The last lines of the summary: failed and missing runs, and the paths of the results.
fn ending(finished: &Finished, options: &Options) -> String {
    let (manifest, kept) = (&finished.manifest, &finished.kept);
    let mut lines = Vec::new();
    let failed = kept
        .runs()
        .iter()
        .filter_map(|run| run.failure.as_ref().map(|failure| (run, failure)));
    for (run, failure) in failed.take(SHOWN_MAX) {
        let point = &manifest.points[run.point];
        let short: String = failure.chars().take(500).collect();
        let of = if point.axes().is_empty() { "" } else { " of " };
        lines.push(format!("failed: seed {}{of}{point}: {short}", run.seed));
    }
    let totals = &manifest.totals;
    if totals.failed > SHOWN_MAX as u64 {
        let more = totals.failed - SHOWN_MAX as u64;
        lines.push(format!("{more} more runs failed: see runs.csv"));
    }
    let out = options.out.display();
    lines.push(format!(
        "runs={} of {} failed={} wall_s={:.1} in {out}",
        totals.kept, totals.planned, totals.failed, manifest.wall_s
    ));
    if manifest.state == State::Interrupted {
        lines.push(format!(
            "interrupted: all finished runs are stored; the same command with the same folder {out} goes on with the rest"
        ));
    }
    lines.push(format!(
        "report: {}",
        options.out.join(report::FILE).display()
    ));
    lines.join("\n") + "\n"
}
