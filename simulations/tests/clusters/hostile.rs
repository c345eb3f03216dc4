//! The cluster keeps working while one member has a valid key but lies.
//!
//! `cargo run --release -p shoal-sim -- fuzz --lies all` runs many more seeds.

use shoal_sim::{
    fuzz::{self, Case, Feature},
    hostile::{Lie, Lies},
};

/// Runs a few acts of a seed on four machines.
fn replays(seed: u64, script: &str) {
    let case = Case {
        machines: Some(4),
        script: script.parse().expect("a valid script"),
        ..Case::of(seed).with(Lies::all())
    };
    assert_eq!(
        fuzz::explore(&case, Feature::STATELESS).report.violation,
        None,
        "seed {seed}"
    );
}

fn withstands(seed: u64, lies: Lies) -> fuzz::Report {
    let report = fuzz::explore(&Case::of(seed).with(lies.clone()), Feature::STATELESS).report;
    assert_eq!(report.violation, None, "seed {seed} --lies {lies}");
    report
}

#[test]
fn seeds_that_once_failed_pass() {
    // A demoted node had dropped an order. Then it refused the write that the others held instead of this order.
    withstands(6_025, Lies::all());
    // An evicted node keeps writing while it returns.
    withstands(6_007, Lies::all());
}

#[test]
fn an_evicted_node_loses_no_acknowledged_order_even_if_it_was_never_away() {
    // During a partition, two sides create a service with the same name. Then the hostile member evicts one side.
    replays(20_341, "l2,o3,s11,p11,o13,l13");
}

#[test]
fn evicted_nodes_return_even_if_they_hold_writes_of_a_removed_member_that_the_others_refuse() {
    // The write is the node's own eviction.
    replays(20_028, "l38,s55,q62");
    // Two evicted nodes hold the write, and neither can endorse it.
    let orders = "o23,p23,o41,p41,p42,o43,p43,l43,s45,o45,p45,o47";
    replays(20_023, &format!("{orders},q83,q84,q87,q89,q91"));
}

#[test]
fn restored_managers_drop_removed_entries_if_only_one_manager_and_a_worker_lack_them() {
    let pauses = "p44,p45,p46,p47,p51,p52,p53,p54,p55,s56,p56,s57,p57";
    replays(40_160, &format!("p35,o36,{pauses}"));
}

#[test]
fn invented_topics_do_not_crowd_out_what_nodes_must_know_of_each_other() {
    let case = Case {
        machines: Some(5),
        script: "o0,p1,s2,p5,l5,m6,l6,o64".parse().unwrap(),
        ..Case::of(40_290).with(Lies::all())
    };
    assert_eq!(
        fuzz::explore(&case, Feature::STATELESS).report.violation,
        None
    );
}

#[test]
fn the_cluster_recovers_whatever_a_hostile_member_says() {
    let mut told = std::collections::BTreeSet::new();
    for seed in [0, 1, 6] {
        let report = withstands(seed, Lies::all());
        told.extend(report.lies.into_keys());
    }
    let untold: Vec<&str> = Lie::ALL
        .iter()
        .map(|lie| lie.name())
        .filter(|name| !told.contains(name))
        .collect();
    assert!(untold.is_empty(), "no seed used these lies: {untold:?}");
}

#[test]
fn a_run_without_a_hostile_member_does_not_change() {
    let case = Case {
        machines: Some(3),
        ..Case::of(3)
    };
    let trace = |lies| fuzz::run_case(&case.clone().with(lies)).trace;
    let without = trace(Lies::default());
    assert_eq!(without, fuzz::run_case(&case).trace);
    assert_ne!(without, trace(Lies::all()));
}
