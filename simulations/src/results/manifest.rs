//! `manifest.json`: what was run, by which version, on which computer and when.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

use super::{Comparison, Figure, Point, Replacement, ResultsError, SeedRange, error::json_reason};

/// The number of the folder's format. It changes with the format.
pub const FORMAT: u32 = 1;
/// The name of the manifest's file.
pub const MANIFEST: &str = "manifest.json";
/// The name of the file with the runs.
pub const RUNS: &str = "runs.jsonl";

/// The description of a sweep, without its runs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Manifest {
    /// The format of the folder: see [`FORMAT`].
    pub format: u32,
    /// The version of `shoal-sim`.
    pub version: String,
    /// The commit from which `shoal-sim` was built: from Git, or from `SHOAL_COMMIT` during the build.
    pub commit: Option<String>,
    /// The name of the experiment.
    pub name: String,
    /// The plan.
    pub plan: StoredPlan,
    /// The BLAKE3 hash of each trace that the plan names, by the name of its file.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub traces: BTreeMap<String, String>,
    /// The state of the sweep.
    pub state: State,
    /// When the sweep was first started, in the format of RFC 3339.
    pub started: String,
    /// The total duration of all starts that were not killed, in seconds.
    pub wall_s: f64,
    /// How often the sweep was started or continued.
    pub starts: u32,
    /// The number of runs at the same time, at the last start.
    pub jobs: usize,
    /// The maximum number of samples that are stored of each run.
    pub samples_max: usize,
    /// The computer of the last start.
    pub host: Host,
    /// The numbers of runs.
    pub totals: Totals,
    /// The seeds of each point.
    pub seeds: Vec<SeedRange>,
    /// The points, in the order of the plan.
    pub points: Vec<Point>,
    /// The figures of the report. If there are none, the report chooses some.
    pub figures: Vec<Figure>,
    /// The comparisons of the report. If there are none, the report chooses some.
    pub comparisons: Vec<Comparison>,
}

/// The plan of the experiment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredPlan {
    /// The BLAKE3 hash of the text, in hexadecimal digits.
    pub blake3: String,
    /// The exact text.
    pub text: String,
}

impl StoredPlan {
    /// A plan with this text and its hash.
    #[must_use]
    pub fn of_text(text: &str) -> Self {
        Self {
            blake3: blake3::hash(text.as_bytes()).to_hex().to_string(),
            text: text.to_owned(),
        }
    }
}

/// The state of a sweep.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// The sweep is running, or it was killed.
    Running,
    /// The sweep was stopped early, usually by a signal. The same command continues it.
    Interrupted,
    /// An error stopped the sweep, such as a full disk.
    Stopped,
    /// All runs are stored.
    Complete,
}

/// The computer that ran the sweep.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Host {
    /// The operating system, such as `linux`.
    pub os: String,
    /// The processor architecture, such as `x86_64`.
    pub arch: String,
    /// The number of usable processors.
    pub processors: usize,
    /// The total memory, if known.
    pub memory_bytes: Option<u64>,
}

/// The numbers of runs and of missing values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// The number of points times the number of seeds.
    pub planned: u64,
    /// The number of stored runs, including failed ones.
    pub kept: u64,
    /// The number of stored runs that failed.
    pub failed: u64,
    /// The number of measures and samples that are missing because they were NaN or infinite.
    pub not_finite: u64,
    /// The number of samples that were left out because a run had too many.
    pub thinned: u64,
}

impl Manifest {
    /// The path of the manifest in a folder.
    #[must_use]
    pub fn path(folder: &Path) -> PathBuf {
        folder.join(MANIFEST)
    }

    /// Reads the manifest of a folder.
    ///
    /// # Errors
    ///
    /// If the manifest is missing, damaged, or has another format. The error names the file, the line and the reason.
    pub fn read(folder: &Path) -> Result<Self, ResultsError> {
        let path = Self::path(folder);
        let text = fs::read_to_string(&path).map_err(ResultsError::io("read", &path))?;
        let damaged = |line: usize, reason: String| ResultsError::Damaged {
            path: path.clone(),
            line: line.max(1) as u64,
            reason,
        };
        let manifest: Self = serde_json::from_str(&text).map_err(|error| {
            damaged(
                error.line(),
                format!("invalid manifest: {}", json_reason(&error)),
            )
        })?;
        if manifest.format != FORMAT {
            let reason = format!(
                "the folder has format {}, but this version reads format {FORMAT}",
                manifest.format
            );
            return Err(damaged(1, reason));
        }
        if StoredPlan::of_text(&manifest.plan.text) != manifest.plan {
            return Err(damaged(
                1,
                "the text of the plan does not match its hash".into(),
            ));
        }
        Ok(manifest)
    }

    /// Writes the manifest and replaces the old one.
    ///
    /// # Errors
    ///
    /// If the folder can't be written. The old manifest stays.
    pub fn write(&self, folder: &Path) -> Result<(), ResultsError> {
        let path = Self::path(folder);
        let text = serde_json::to_string_pretty(self)
            .map_err(|error| ResultsError::io("write", &path)(error.into()))?;
        Replacement::of_text(&path, &format!("{text}\n"))
    }

    /// Checks that this sweep can continue the sweep of `there`. This sweep may have more seeds.
    ///
    /// # Errors
    ///
    /// [`ResultsError::Differs`] with the first difference.
    pub fn check_continues(&self, there: &Self, folder: &Path) -> Result<(), ResultsError> {
        let seeds = |one: &Self| format!("seeds {}", SeedRange::text(&one.seeds));
        let versions = |one: &Self| match one.commit.as_ref().filter(|_| there.commit.is_some()) {
            Some(commit) => format!("{} ({commit})", one.version),
            None => one.version.clone(),
        };
        let same = |what, there: String, here: String| match there == here {
            true => Ok(()),
            false => Err(ResultsError::Differs {
                path: Self::path(folder),
                what,
                there,
                here,
            }),
        };
        same("version", versions(there), versions(self))?;
        same("plan", plan_name(there), plan_name(self))?;
        for file in self.traces.keys().chain(there.traces.keys()) {
            let name = |one: &Self| match one.traces.get(file) {
                Some(hash) => format!("{file} (BLAKE3 {hash})"),
                None => format!("no {file}"),
            };
            let is_code =
                file == "this program" || Path::new(file).extension() == Some("py".as_ref());
            let what = if is_code { "rule" } else { "trace" };
            same(what, name(there), name(self))?;
        }
        same(
            "limit of samples per run",
            there.samples_max.to_string(),
            self.samples_max.to_string(),
        )?;
        if there.points != self.points {
            let count = |one: &Self| format!("{} points", one.points.len());
            return same(
                "set of points",
                count(there),
                format!("other {}", count(self)),
            );
        }
        match SeedRange::cover(&self.seeds, &there.seeds) {
            true => Ok(()),
            false => same("set of seeds", seeds(there), seeds(self)),
        }
    }
}

fn plan_name(manifest: &Manifest) -> String {
    let hash = &manifest.plan.blake3;
    format!(
        "{} (BLAKE3 {})",
        manifest.name,
        hash.get(..12).unwrap_or(hash)
    )
}
