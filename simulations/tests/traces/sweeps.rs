//! Traces on the command line: the built-in plans, and sweeps that are continued.

use std::{fs, process::Command};

use crate::files::{FRAGMENTS, Folder, STUDY, task};

/// Runs `shoal-sim` in the folder. Returns whether it succeeded, and all that it printed.
fn simulator(folder: &Folder, arguments: &str) -> (bool, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_shoal-sim"));
    let command = command.current_dir(folder.0.path());
    let output = command.args(arguments.split(' ')).output().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.success(), printed)
}

#[test]
fn a_sweep_is_not_continued_with_a_changed_trace() {
    let folder = Folder::with(&[task(1, 0, 20, 1, 1)]);
    fs::create_dir(folder.path("plans")).unwrap();
    fs::write(
        folder.path("plans/a.toml"),
        STUDY.replace("\".\"", "\"..\""),
    )
    .unwrap();
    for seeds in ["0..1", "0..2"] {
        let (is_done, printed) = simulator(&folder, &format!("sweep plans/a.toml --seeds {seeds}"));
        assert!(is_done, "{printed}");
    }
    folder.write("fragments", FRAGMENTS, &[[1.0, 20e3, 7.0]]);
    let (is_done, printed) = simulator(&folder, "sweep plans/a.toml --seeds 0..3");
    assert!(
        !is_done && printed.contains("another trace: ../fragments.parquet"),
        "{printed}"
    );
}

#[test]
fn the_built_in_plans_find_their_samples_and_accept_other_traces() {
    let folder = Folder::with(&[task(1, 0, 20, 1, 1)]);
    for (arguments, tasks) in [
        ("run trace-packing", "1"),
        ("run trace-cluster --set duration=90s", "47.0"),
        (
            "run trace-cluster --set duration=90s --set workload.path=.",
            "1.0",
        ),
    ] {
        let (is_done, printed) = simulator(&folder, arguments);
        let line = format!("{:<32} {tasks}", "tasks_submitted");
        assert!(is_done && printed.contains(&line), "{printed}");
    }
}

#[test]
fn the_program_names_the_commit_that_its_results_record() {
    let (is_done, printed) = simulator(&Folder::with(&[task(1, 0, 20, 1, 1)]), "--version");
    let version = env!("CARGO_PKG_VERSION");
    let expected = match option_env!("SHOAL_COMMIT") {
        Some(commit) => format!("shoal-sim {version} ({commit})\n"),
        None => format!("shoal-sim {version}\n"),
    };
    assert_eq!((is_done, printed), (true, expected));
}
