//! Traffic and false deaths, measured with plans.

use std::collections::BTreeMap;

use super::*;

/// One gigabyte in a month, in bytes per second.
const GB_A_MONTH: f64 = 1e9 / (30.0 * 86_400.0);
const IDLE: &str = "warm_up = '5 min'\nduration = '10 min'";

fn measured(plan: &str) -> BTreeMap<String, f64> {
    let text = format!(
        "title = ''\nmeasure = ['stability', 'availability', 'traffic', 'dissemination']\n{plan}"
    );
    experiment::run(&PlanText::parse(&text).unwrap().1, 1)
        .unwrap()
        .measures
        .into_iter()
        .collect()
}

#[test]
fn idle_uplinks_are_cheap_and_nobody_looks_dead() {
    for nat in ["cone", "symmetric"] {
        for (shops, untold, gigabytes) in [(12, false, 0.2), (3, true, 3.0)] {
            let got = measured(&format!(
                "{IDLE}\n{}",
                layout(shops, &format!("nat = '{nat}'\nuntold = {untold}"))
            ));
            assert!(
                (1.0..gigabytes * GB_A_MONTH).contains(&got["uplink_bytes_per_node_and_s"])
                    && got["false_positives"] == 0.0,
                "{nat} {shops}: {got:?}"
            );
        }
    }
}

#[test]
fn a_deaf_box_gets_nobody_declared_dead() {
    let got = measured(
        "duration = '160 s'\ncluster.nodes = 37\nfaults = [{ kind = 'deaf', machines = [5], at = '20 s', lasts = '20 s', every = '40 s', repeat = 2 }]",
    );
    assert_eq!(got["false_positives"], 0.0);
}

#[test]
fn slow_links_cost_no_more_than_a_lan() {
    let [lan, slow] = ["", "links = { latency = '40..150 ms', loss = '2 %' }"].map(|links| {
        measured(&format!(
            "warm_up = '30 s'\nduration = '2 min'\ncluster.nodes = 37\n{links}"
        ))["wire_bytes_per_node_and_s"]
    });
    assert!(slow < lan, "{slow} {lan}");
}

#[test]
fn a_plan_has_labels_constraints_updates_and_faults_of_zones() {
    let got = measured(&format!("duration = '5 min'
        services = [{{ name = 'till', replicas = 1, labels = {{ 'shoal.per' = 'zone' }}, constraints = ['node.labels.kind==shop'], updates = [{{ at = '2 min' }}] }}]
        faults = [{{ kind = 'partition', zone = 'shop-2', at = '1 min' }}]\n{}", layout(3, "labels.kind = 'shop'")));
    assert_eq!((got["tasks_started"], got["copies_max"]), (5.0, 1.0));
}

#[test]
fn mistakes_that_would_start_no_task_are_errors() {
    let text = format!(
        "title = ''\nduration = '1 s'\nmeasure = ['traffic']
        services = [{{ name = 'till', replicas = 1, labels = {{ 'shoal.per' = 'zone' }} }}]
        faults = [{{ kind = 'partition', zone = 'shop-1' }}]\n{}",
        layout(1, "")
    );
    let (text, _) = PlanText::parse(&text).unwrap();
    for (key, value, words) in [
        (
            r#"services.0.labels."shoal.singleton""#,
            "true".into(),
            "no voters",
        ),
        (
            r#"services.0.labels."shoal.first_zones""#,
            "shop".into(),
            "does not exist",
        ),
        (r#"zones.0.labels."shoal.zone""#, "x".into(), "use name"),
        ("faults.0.machines", 2.into(), "both zone and machines"),
        (
            "services.0.constraints",
            vec!["node.labels.a==b"].into(),
            "no node meets",
        ),
    ] {
        let plan = text
            .with(&[(key.to_owned(), value)])
            .map_err(|error| error.to_string());
        let error = plan
            .and_then(|plan| experiment::run(&plan, 0).map(drop))
            .unwrap_err();
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn a_shop_pays_only_for_its_own_news() {
    let (text, _) = PlanText::parse(include_str!("../../plans/fleet-busy.toml")).unwrap();
    let [few, more] = [3, 12].map(|shops| {
        let plan = text.with(&[("zones.0.count".into(), shops.into())]).unwrap();
        BTreeMap::from_iter(experiment::run(&plan, 1).unwrap().measures)["median_uplink_bytes_per_node_and_s"]
    });
    assert!(more < 0.2 * GB_A_MONTH && more < 1.2 * few, "{few} {more}");
}

#[test]
fn a_rollout_takes_longer_with_more_shops() {
    let [few, more] = [3, 9].map(|shops| measured(&format!("duration = '2 min'
        services = [{{ name = 'till', replicas = 1, labels = {{ 'shoal.per' = 'zone' }}, updates = [{{ at = '30 s' }}] }}]\n{}", layout(shops, ""))));
    assert!(
        more["order_runs_s_mean"] < 5.0 && few["rollout_s_mean"] + 5.0 < more["rollout_s_mean"],
        "{few:?} {more:?}"
    );
}

#[test]
fn a_global_service_that_crashes_in_one_shop_costs_the_others_little() {
    let found = measured(&format!("{IDLE}
        services = [{{ name = 'broken', tasks = 'crash', constraints = ['node.labels.shoal.zone==shop-1'] }}]\n{}", layout(4, "")));
    assert!(
        found["median_uplink_bytes_per_node_and_s"] < 0.1 * GB_A_MONTH,
        "{found:?}"
    );
}
