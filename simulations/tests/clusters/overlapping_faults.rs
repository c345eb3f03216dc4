//! Faults of an experiment may overlap. Only a pause is undone by another fault: by a power cut, or by a new pause.

#![expect(clippy::unwrap_used, reason = "helpers of tests")]

use shoal_sim::{experiment, plan::PlanText, results::RunRecord};

fn run(faults: &str) -> RunRecord {
    run_with_churn(faults, "")
}

fn run_with_churn(faults: &str, churn: &str) -> RunRecord {
    let text = format!(
        r#"
        title = "overlapping faults"
        duration = "12 s"
        measure = ["detection", "healing", "convergence", "stability"]
        cluster.nodes = 4
        services = [{{ name = "web", replicas = 4, at = "5 s" }}]
        faults = [{faults}]
        churn.trace = "{churn}"
        "#
    );
    experiment::run(&PlanText::parse(&text).unwrap().1, 1).unwrap()
}

fn measure(record: &RunRecord, name: &str) -> f64 {
    let mut measures = record.measures.iter();
    measures.find(|(known, _)| known == name).unwrap().1
}

#[test]
fn a_dead_machine_stays_dead_for_the_measures_when_another_fault_ends() {
    for other in [
        r#"kind = "links", loss = "1 %""#,
        r#"kind = "machine-links", machines = [1], loss = "1 %""#,
        r#"kind = "isolate", machines = [1]"#,
    ] {
        let record = run(&format!(
            r#"{{ kind = "crash", machines = [1], at = "1 s" }}, {{ {other}, at = "1 s", lasts = "0.1 s" }}"#
        ));
        assert_eq!(measure(&record, "deaths_not_known_to_all"), 0.0, "{other}");
    }
}

#[test]
fn a_short_fault_within_a_long_one_that_covers_it_changes_nothing() {
    let same = |fault| (fault, fault);
    for (long, short) in [
        (
            r#"kind = "isolate", machines = [1, 2, 3]"#,
            r#"kind = "mute", machines = [4]"#,
        ),
        (
            r#"kind = "machine-links", machines = [1], loss = "50 %""#,
            r#"kind = "uplinks", machines = [1], loss = "50 %""#,
        ),
        same(r#"kind = "partition", machines = [1, 2]"#),
        same(r#"kind = "links", loss = "50 %""#),
        same(r#"kind = "slow", machines = [1], work = "20 ms""#),
        same(r#"kind = "full-disk", machines = [1]"#),
    ] {
        let long = format!(r#"{{ {long}, at = "1 s", lasts = "9 s" }}"#);
        let both = format!(r#"{long}, {{ {short}, at = "2 s", lasts = "1 s" }}"#);
        assert_eq!(run(&both).trace, run(&long).trace, "{both}");
    }
}

#[test]
fn the_loss_of_one_fault_and_the_latency_of_another_apply_in_either_order() {
    let machine = "kind = 'machine-links', machines = [1]";
    for other in ["kind = 'links'", "kind = 'uplinks', machines = [1]"] {
        let slow = format!("{{ {machine}, latency = '9 ms' }}");
        let lossy = format!("{{ {other}, loss = '50 %' }}");
        let [first, second] = [[&slow, &lossy], [&lossy, &slow]].map(|[a, b]| format!("{a}, {b}"));
        assert_eq!(run(&first).trace, run(&second).trace, "{other}");
    }
}

#[test]
fn a_power_cut_of_the_churn_ends_the_tasks_of_a_killed_agent() {
    let record = run_with_churn(
        "{ kind = 'kill', machines = [2], at = '7 s' }",
        "7, 2, down",
    );
    assert!(measure(&record, "healed_s_mean") > 1.0, "{record:?}");
}

#[test]
fn a_power_cut_or_a_new_pause_ends_a_pause() {
    for kind in ["crash", "pause"] {
        let record = run(&format!(
            "{{ kind = 'pause', machines = [2], lasts = '1 h' }},
            {{ kind = '{kind}', machines = [2], at = '3 s', lasts = '1 s' }}"
        ));
        assert_eq!(measure(&record, "faulty_members_at_end"), 1.0, "{kind}");
    }
}

#[test]
fn a_node_that_leaves_need_not_learn_of_a_death() {
    let (crash, leave) = (
        "{ kind = 'crash', machines = [1] }",
        "{ kind = 'leave', machines = [2] }",
    );
    for faults in [format!("{crash}, {leave}"), format!("{leave}, {crash}")] {
        assert_eq!(
            measure(&run(&faults), "deaths_not_known_to_all"),
            0.0,
            "{faults}"
        );
    }
}
