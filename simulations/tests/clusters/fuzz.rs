//! Runs a few seeds of the fuzzer, and checks that a seed always gives the same run.
//!
//! `cargo run --release -p shoal-sim -- fuzz` runs many more. A seed's run changes with the code, so the test of a bug is a
//! scenario, as in `situations.rs`.

use shoal_sim::fuzz::{self, Case};

#[test]
fn clusters_recover_from_any_faults() {
    for seed in 0..4 {
        let report = fuzz::run(seed);
        assert_eq!(report.violation, None, "seed {seed}");
        assert!(
            report.orders >= 20 && report.faults.len() >= 5,
            "{report:?}"
        );
        assert!(report.virtual_time.as_secs() >= 600, "{report:?}");
    }
}

#[test]
fn a_seed_gives_the_same_run_on_any_thread() {
    let run = |seed| {
        let case = Case {
            machines: Some(3),
            ..Case::of(seed)
        };
        fuzz::run_case(&case)
    };
    let here = run(5);
    let there = std::thread::spawn(move || run(5)).join().unwrap();
    assert_eq!((here.trace, here.events), (there.trace, there.events));
    assert_ne!(here.trace, run(6).trace);
}

/// The trace must be the same in debug and release builds, and must not change by accident.
/// If you change what a run does, update this number.
#[test]
fn the_trace_of_a_seed_is_known() {
    assert_eq!(format!("{:016x}", fuzz::run(3).trace), "748a1253920d313b");
}
