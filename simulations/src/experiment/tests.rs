//! The measures of small clusters, for which the expected values are known.

use super::*;
use crate::plan::PlanText;

fn record_of(text: &str, seed: u64) -> RunRecord {
    let (_, plan) = PlanText::parse(text).unwrap();
    run(&plan, seed).unwrap()
}

fn measure(record: &RunRecord, name: &str) -> f64 {
    let found = record.measures.iter().find(|(known, _)| known == name);
    found
        .unwrap_or_else(|| panic!("{name} of {:?}", record.measures))
        .1
}

#[test]
fn a_crash_is_detected_and_healed_and_no_other_node_is_declared_dead() {
    let plan = r#"
        title = "a crash"
        duration = "30 s"
        measure = ["detection", "false_removals", "availability", "convergence", "traffic"]
        cluster.nodes = 5
        services = [{ name = "web", replicas = 10 }]
        faults = [{ kind = "crash", at = "10 s", machines = [3], lasts = "10 s" }]
    "#;
    let record = record_of(plan, 1);
    let detected = measure(&record, "all_detected_s_mean");
    assert!((1.0..4.0).contains(&detected), "{detected}");
    assert_eq!(measure(&record, "deaths"), 1.0);
    assert_eq!(measure(&record, "deaths_not_known_to_all"), 0.0);
    assert_eq!(measure(&record, "false_removals"), 0.0);
    let missing = measure(&record, "slot_seconds_without_task_s");
    assert!(
        (2.0..12.0).contains(&missing),
        "2 slots, about 2 s: {missing}"
    );
    assert!(measure(&record, "converged_s") < 10.0);
    assert_eq!(
        record,
        record_of(plan, 1),
        "the same seed gives the same run"
    );
    assert_ne!(record.trace, record_of(plan, 2).trace);
}

#[test]
fn a_service_is_ordered_through_the_next_node_if_the_first_is_off() {
    let plan = r#"
        title = "two crashes"
        duration = "30 s"
        measure = ["availability"]
        cluster.nodes = 5
        services = [{ name = "web", replicas = 8, at = "10 s" }]
        faults = [{ kind = "crash", at = "1 s", machines = [1] }, { kind = "crash", at = "20 s", machines = [3] }]
    "#;
    let missing = measure(&record_of(plan, 1), "slot_seconds_without_task_s");
    assert!(
        (1.0..20.0).contains(&missing),
        "the second crash takes 2 slots for about 2 s: {missing}"
    );
}

#[test]
fn a_wipe_is_detected_but_the_death_of_all_machines_is_not() {
    for (fault, unknown) in [
        ("kind = 'wipe', machines = 1", 0.0),
        ("kind = 'crash', machines = 3", 3.0),
    ] {
        let plan = format!(
            "title = 'deaths'
            duration = '20 s'
            measure = ['detection']
            cluster.nodes = 3
            faults = [{{ {fault}, at = '1 s', lasts = '10 s' }}]"
        );
        assert_eq!(
            measure(&record_of(&plan, 1), "deaths_not_known_to_all"),
            unknown,
            "{fault}"
        );
    }
}

#[test]
fn a_setting_that_would_be_ignored_or_fail_later_is_refused_at_once() {
    let plan = "title = 'rivals'
        duration = '20 s'
        measure = ['detection']
        cluster.nodes = 3
        faults = [{ kind = 'crash', lasts = '10 s' }]
        sweep.vary = { 'cluster.system' = ['shoal', 'managers'] }";
    for (setting, reason) in [
        ("'churn.file' = 'a.csv'", "only in the plan's file"),
        (
            "'sweep.vary' = { 'churn.file' = ['a.csv'] }",
            "only in the plan's file",
        ),
        ("'sweep.vary' = { 'cluster.nodes' = [] }", "has no values"),
        ("'sweep.seeds' = 0", "at least 1"),
        ("'faults.0.kind' = 'join'", "cluster.outside"),
        ("'faults.0.machines' = []", "the list is empty"),
        ("'protocol.sync_delay' = '0 s'", "at least 1 ms"),
        (
            "faults = [{ kind = 'links', machines = [2], loss = '1 %' }]",
            "affects all machines",
        ),
        (
            "cluster = { nodes = 100, outside = 2 }\nfaults = [{ kind = 'join', machines = '10 %' }]",
            "rounds to no machine",
        ),
        (
            "faults = [{ kind = 'crash', jitter = '2 s', every = '1 s', repeat = 1 }]",
            "must not be longer than `every`",
        ),
        ("'faults.0.kind' = 'wipe'", "only shoal supports"),
        (
            "comparisons = [{ axis = 'cluster.system', base = 'shoal', other = 'foca' }]",
            "is not a value",
        ),
    ] {
        let settings = Vec::from_iter(setting.parse::<toml::Table>().unwrap());
        let error = Planned::new("rivals", plan, &settings, true).expect_err(setting);
        assert!(error.to_string().contains(reason), "{error}");
    }
}

/// A wiped machine has no tasks any more when the measurement looks at it next.
#[test]
fn the_slots_of_a_wiped_machine_are_missing_until_they_run_elsewhere() {
    let record = record_of(
        r#"
        title = "a wiped machine"
        duration = "30 s"
        measure = ["availability"]
        cluster.nodes = 5
        services = [{ name = "web", replicas = 10 }]
        faults = [{ kind = "wipe", at = "10 s", machines = [3], lasts = "10 s" }]
        "#,
        1,
    );
    let missing = measure(&record, "slot_seconds_without_task_s");
    assert!(
        (1.0..12.0).contains(&missing),
        "2 slots, about 2 s: {missing}"
    );
}

/// The machines that run at the end of a plan.
fn running_after(text: &str) -> Vec<usize> {
    let (_, plan) = PlanText::parse(text).unwrap();
    let mut world = setting::world(&plan, 1, None).unwrap();
    setting::warm_up(&mut world, &plan, 1);
    let mut timeline = Timeline::new(&plan, 1, world.now());
    let mut watch = Watch::new(&plan, &world);
    let end = world.now() + plan.duration.0;
    while world.now() < end {
        let next = timeline.next_at().map_or(end, |at| at.min(end));
        watch.pass(&mut world, next);
        timeline.act(&mut world, &mut watch);
    }
    world.running()
}

#[test]
fn a_machine_joins_for_each_repetition() {
    let running = running_after(
        r#"
        title = "joining one after another"
        duration = "30 s"
        measure = ["traffic"]
        cluster = { nodes = 3, outside = 3 }
        faults = [{ kind = "join", machines = "each", at = "1 s", every = "5 s", repeat = 2 }]
        "#,
    );
    assert_eq!(running, [0, 1, 2, 3, 4, 5]);
}

#[test]
fn machines_join_although_members_are_behind_nats_or_cut_off_at_first() {
    let plan = r#"
        title = "joining with obstacles"
        duration = "30 s"
        measure = ["convergence"]
        cluster = { nodes = 4, outside = 3, behind_nat = "100 %" }
        faults = [
            { kind = "isolate", machines = [1], lasts = "5 s" },
            { kind = "join", machines = "100 %", at = "1 s" },
            { kind = "wipe", machines = [2], at = "1 s", lasts = "1 s" },
        ]
    "#;
    assert_eq!(running_after(plan), [0, 1, 2, 3, 4, 5, 6]);
    let converged = measure(&record_of(plan, 1), "converged_s");
    assert!(
        converged > 7.0,
        "the links return at 5 s, and the last retry is at 12 s: {converged}"
    );
}

#[test]
fn convergence_needs_a_change_but_no_machine_that_never_joined() {
    let converged = |rest: &str| {
        let plan = format!(
            "title = 'convergence'
            duration = '20 s'
            measure = ['convergence']
            cluster = {{ nodes = 3, outside = 1, system = 'managers' }}
            {rest}"
        );
        measure(&record_of(&plan, 1), "converged_s")
    };
    assert!(converged("").is_nan());
    assert!(converged("services = [{ name = 'web', replicas = 1 }]") < 1.0);
}

#[test]
fn a_sweep_is_valid_if_its_combinations_are() {
    let plan = "title = 'short suspicions'
        duration = '1 s'
        measure = ['detection']
        cluster.nodes = 3
        sweep.vary = { 'protocol.suspicion' = ['300 ms'], 'protocol.asleep_after' = ['100 ms'] }";
    Planned::new("short", plan, &[], true).unwrap();
}

/// Leaving takes at least 0.3 s, because the agent sends its last messages.
#[test]
fn a_machine_that_leaves_for_a_moment_starts_again() {
    let running = running_after(
        r#"
        title = "leaving for a moment"
        duration = "10 s"
        measure = ["traffic"]
        cluster.nodes = 3
        faults = [{ kind = "leave", machines = [2], at = "1 s", lasts = "0.1 s" }]
        "#,
    );
    assert_eq!(running, [0, 1, 2]);
}

#[test]
fn an_order_is_known_to_all_and_runs() {
    let record = record_of(
        r#"
        title = "an order"
        duration = "5 s"
        measure = ["dissemination"]
        cluster.nodes = 8
        services = [{ name = "web", replicas_per_node = 2.0, at = "1 s" }]
        "#,
        1,
    );
    let known = measure(&record, "order_known_to_all_s_mean");
    let runs = measure(&record, "order_runs_s_mean");
    assert!(known > 0.0 && known < runs && runs < 1.0, "{known} {runs}");
    assert_eq!(
        record.samples[0].1.len(),
        8,
        "there is one sample for each node"
    );
}

/// A node that returns takes its slots over after the hold-down, or at once if the hold-down is 0.
#[test]
fn a_node_takes_its_slots_back_at_once_if_the_hold_down_is_zero() {
    let tasks_started = |hold_down: &str| {
        let plan = format!(
            r#"
            title = "a reboot"
            duration = "40 s"
            measure = ["availability"]
            cluster.nodes = 5
            protocol.hold_down = "{hold_down}"
            services = [{{ name = "web", replicas = 20 }}]
            faults = [{{ kind = "crash", at = "1 s", machines = [3], lasts = "10 s" }}]
            "#
        );
        measure(&record_of(&plan, 1), "tasks_started")
    };
    // 20 tasks start at first. Those of the dead node start again elsewhere. They start a third time if the node takes
    // its slots back before the run ends.
    let (at_once, after_half_a_minute) = (tasks_started("0 s"), tasks_started("30 s"));
    assert!((26.0..32.0).contains(&at_once), "{at_once}");
    assert!(
        (23.0..26.0).contains(&after_half_a_minute),
        "{after_half_a_minute}"
    );
}

/// There are ten services of one replica on five nodes. The mean is 2 tasks. With the cap, no node gets more than 3.
#[test]
fn without_the_load_cap_a_running_cluster_is_less_even() {
    let services: Vec<String> = (0..10)
        .map(|number| format!("{{ name = \"s{number}\", replicas = 1 }}"))
        .collect();
    let fullest = |load_cap: bool, seed: u64| {
        let plan = format!(
            r#"
            title = "many small services"
            duration = "5 s"
            measure = ["balance"]
            cluster.nodes = 5
            protocol.load_cap = {load_cap}
            services = [{}]
            "#,
            services.join(", ")
        );
        measure(&record_of(&plan, seed), "tasks_on_fullest_node")
    };
    let most = |load_cap| {
        (0..6)
            .map(|seed| fullest(load_cap, seed))
            .fold(0.0, f64::max)
    };
    assert_eq!(most(true), 3.0);
    assert!(most(false) > 3.0);
}

#[test]
fn a_placement_study_can_be_swept_like_other_experiments() {
    use crate::{experiment::Planned, sweep::Experiment};
    let text = r#"
        title = "a study"
        measure = ["placement"]
        cluster.nodes = 8
        [placement]
        [sweep.vary]
        "cluster.nodes" = [4, 8]
        "placement.algorithm" = ["bounded-hrw", "hrw"]
        [[comparisons]]
        axis = "placement.algorithm"
        base = "hrw"
        other = "bounded-hrw"
        [[figures]]
        shape = "line"
        what = "moved_on_loss_share"
        along = "cluster.nodes"
        curves = "placement.algorithm"
        theory = ["1/n"]
    "#;
    let planned = Planned::new("study", text, &[], true).unwrap();
    let [theory] = &planned.figures()[0].theory[..] else {
        panic!("{:?}", planned.figures());
    };
    assert_eq!(theory.points, [(4.0, 0.25), (8.0, 0.125)]);
    assert_eq!(planned.comparisons().len(), 1);
    let traces: std::collections::BTreeSet<u64> = planned
        .points()
        .iter()
        .map(|point| planned.run(point, 5).unwrap().trace)
        .collect();
    assert_eq!(traces.len(), 4, "each point has a run of its own");
}

#[test]
fn a_machine_with_bad_links_is_declared_dead_only_if_it_does_not_answer() {
    let plan = |fault: &str| {
        format!(
            r#"
            title = "bad links"
            duration = "60 s"
            measure = ["false_removals", "traffic"]
            cluster.nodes = 5
            faults = [{{ {fault} at = "10 s", machines = [3], lasts = "30 s" }}]
            "#
        )
    };
    let dead = plan("kind = \"machine-links\", loss = \"100 %\",");
    assert!(measure(&record_of(&dead, 1), "false_removals") > 0.0);
    let late = plan("kind = \"machine-links\", latency = \"20..60 ms\",");
    let late = record_of(&late, 1);
    assert_eq!(measure(&late, "false_removals"), 0.0);
    let without = PlanText::parse(&plan("kind = \"machine-links\",")).unwrap_err();
    assert!(
        without.to_string().contains("need `loss` or `latency`"),
        "{without}"
    );
}
