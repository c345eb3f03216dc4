//! Stored runs are not made again, and the tables do not depend on the order of the runs.

use std::{
    collections::BTreeSet,
    fs,
    sync::atomic::{AtomicU64, Ordering},
};

use shoal_sim::{
    results::State,
    sweep::{Options, Progress, Silent, Stop, sweep},
};

use crate::made_up::{MadeUp, into, kept, try_into};

const TABLES: [&str; 4] = ["runs.csv", "runs.parquet", "samples.csv", "samples.parquet"];

#[test]
fn tables_do_not_depend_on_threads_or_on_interruptions() {
    let folder = tempfile::tempdir().unwrap();
    let [one, many, broken] = ["one", "many", "broken"].map(|name| folder.path().join(name));
    assert_eq!(into(&one, &MadeUp::default(), 5, 1).status(), 0);
    into(&many, &MadeUp::default(), 5, 8);
    let interrupted = MadeUp {
        stop_at: 7,
        ..MadeUp::default()
    };
    let first = into(&broken, &interrupted, 5, 3);
    assert_eq!(first.manifest.state, State::Interrupted);
    assert_eq!(first.status(), 130);
    let there = first.manifest.totals.kept;
    assert!((7..30).contains(&there), "{there}");
    assert!(
        broken.join("runs.csv").exists(),
        "tables are written from the finished runs"
    );
    let second = MadeUp::default();
    let finished = into(&broken, &second, 5, 2);
    assert_eq!(finished.manifest.state, State::Complete);
    assert_eq!(finished.manifest.starts, 2);
    assert_eq!(finished.manifest.started, first.manifest.started);
    assert!(finished.manifest.wall_s > first.manifest.wall_s);
    assert_eq!(second.runs.load(Ordering::Relaxed) as u64, 30 - there);
    for table in TABLES {
        let content = fs::read(one.join(table)).unwrap();
        assert!(content == fs::read(many.join(table)).unwrap(), "{table}");
        assert!(content == fs::read(broken.join(table)).unwrap(), "{table}");
    }
}

#[test]
fn the_run_of_an_incomplete_last_line_is_made_again() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path();
    into(out, &MadeUp::default(), 2, 1);
    let whole = fs::read(out.join("runs.jsonl")).unwrap();
    fs::write(out.join("runs.jsonl"), &whole[..whole.len() - 30]).unwrap();
    assert_eq!(kept(out).runs().len(), 11);
    let again = MadeUp::default();
    into(out, &again, 2, 1);
    assert_eq!(again.runs.load(Ordering::Relaxed), 1);
    assert_eq!(kept(out).runs().len(), 12);
}

#[test]
fn seeds_can_be_added_but_not_removed() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path();
    into(out, &MadeUp::default(), 2, 2);
    let more = MadeUp::default();
    into(out, &more, 3, 2);
    assert_eq!(more.runs.load(Ordering::Relaxed), 6);
    let error = try_into(out, &MadeUp::default(), 1, 2)
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("seeds 0..3 in the folder, seeds 0 now"),
        "{error}"
    );
}

#[test]
fn results_of_another_plan_or_version_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path();
    into(out, &MadeUp::default(), 1, 2);
    let other = MadeUp {
        plan: "nodes = [5]",
        ..MadeUp::default()
    };
    let error = try_into(out, &other, 1, 2).unwrap_err().to_string();
    assert!(
        error.contains("another plan") && error.contains("BLAKE3"),
        "{error}"
    );
    let path = out.join("manifest.json");
    let manifest = fs::read_to_string(&path).unwrap();
    let version = env!("CARGO_PKG_VERSION");
    let older = manifest.replace(
        &format!("\"version\": \"{version}\""),
        "\"version\": \"0.0.9\"",
    );
    fs::write(&path, older).unwrap();
    let error = try_into(out, &MadeUp::default(), 1, 2)
        .unwrap_err()
        .to_string();
    assert!(error.contains("another version: 0.0.9"), "{error}");
}

#[test]
fn two_sweeps_never_write_to_the_same_folder() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path();
    into(out, &MadeUp::default(), 1, 2);
    let file = fs::File::open(out.join("runs.jsonl")).unwrap();
    file.lock().unwrap();
    let error = try_into(out, &MadeUp::default(), 1, 2)
        .unwrap_err()
        .to_string();
    assert!(error.contains("in use by another sweep"), "{error}");
}

#[test]
fn a_failed_run_and_a_panic_are_stored_and_the_other_runs_continue() {
    let folder = tempfile::tempdir().unwrap();
    let odd = MadeUp {
        oddities: true,
        ..MadeUp::default()
    };
    let finished = into(folder.path(), &odd, 5, 4);
    assert_eq!(finished.status(), 1);
    let totals = finished.manifest.totals;
    assert_eq!((totals.kept, totals.failed, totals.not_finite), (30, 4, 6));
    let failures = finished
        .kept
        .runs()
        .iter()
        .filter_map(|run| run.failure.as_deref());
    let failures: Vec<&str> = failures.collect();
    assert!(
        failures.iter().any(|text| text.contains("ran twice")),
        "{failures:?}"
    );
    assert!(failures.contains(&"panicked: out of luck"), "{failures:?}");
}

#[test]
fn a_sweep_without_runs_is_not_an_error() {
    let folder = tempfile::tempdir().unwrap();
    let options = Options::new(folder.path(), Vec::new());
    let finished = sweep(&MadeUp::default(), &options, &Stop::default(), &Silent).unwrap();
    assert_eq!(
        (finished.status(), finished.manifest.totals.planned),
        (0, 0)
    );
    let runs = fs::read_to_string(folder.path().join("runs.csv")).unwrap();
    assert_eq!(runs.lines().count(), 1);
    let written = shoal_sim::report::write(folder.path()).unwrap();
    assert!(written.summary.contains("no runs"));
}

#[test]
fn the_progress_of_a_resumed_sweep_counts_the_stored_failures() {
    struct Failed(AtomicU64);
    impl Progress for Failed {
        fn failed_before(&self, count: u64) {
            self.0.store(count, Ordering::Relaxed);
        }
    }
    let (folder, failed) = (tempfile::tempdir().unwrap(), Failed(AtomicU64::new(0)));
    let odd = MadeUp {
        oddities: true,
        ..MadeUp::default()
    };
    let first = into(folder.path(), &odd, 5, 1);
    let options = Options::new(
        folder.path(),
        Vec::from_iter(
            first
                .kept
                .runs()
                .iter()
                .map(|run| run.seed)
                .collect::<BTreeSet<_>>(),
        ),
    );
    sweep(&odd, &options, &Stop::default(), &failed).unwrap();
    assert_eq!(failed.0.into_inner(), 4);
}
