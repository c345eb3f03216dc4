//! The outages of planned work, beside Docker Compose in the same run. The app has a health interval of 60 s, copies, and 100 MB of data.
//!
//! `cargo bench -p shoal-tests --bench outages` needs root and a lab. `SHOAL_BIN` names the program. `docs/src/benchmarks.md` has the result.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark prints its results, and fails by panicking"
)]

use std::time::Duration;

use shoal_tests::twin::{Engines, Report, Settings, run};

const ROUNDS: usize = 3;
/// The name of each row, and its step in the twin.
const ROWS: [(&str, &str); 6] = [
    ("`restart`", "restart"),
    ("`down` and `up`", "down-and-up"),
    ("`up` with a changed variable", "edit-env-and-up"),
    ("takeover, against `restart`", "take-over"),
    ("`app update`, against `pull` and `up`", "update"),
    ("`volume move`, against `restart`", "move"),
];

/// The median and the longest outage of a step on one side.
fn outage(report: &Report, step: &str, side: usize) -> (Duration, Duration) {
    let outcomes = report.outcomes.iter().filter(|one| one.step == step);
    let mut all = Vec::from_iter(outcomes.map(|one| one.outages[side]));
    all.sort();
    (all[all.len() / 2], all[all.len() - 1])
}

fn main() {
    let history = format!(
        "folder port always slow-check: JOIN begin-with-compose fill {} take-over usual-copies {} {}",
        "take-over back-to-compose ".repeat(ROUNDS - 1),
        "restart down-and-up edit-env-and-up update ".repeat(ROUNDS),
        "move ".repeat(ROUNDS),
    );
    let mut settings = Settings::new(Engines::Installed);
    settings.pace = Duration::from_millis(50);
    let Some(reports) = run(&[history.parse().unwrap()], settings) else {
        return;
    };
    let report = &reports[0];
    assert!(report.failed().is_none(), "{report}");
    println!(
        "| work | Shoal, median | longest | Compose, median | longest |\n|---|---|---|---|---|"
    );
    for (name, step) in ROWS {
        let control = match step {
            "take-over" | "move" => "restart",
            same => same,
        };
        let (ours, theirs) = (outage(report, step, 0), outage(report, control, 1));
        let cells = [ours.0, ours.1, theirs.0, theirs.1];
        let cells = cells.map(|time| format!("{:.1} s", time.as_secs_f64()));
        println!("| {name} | {} |", cells.join(" | "));
    }
}
