//! Each key of a plan has an effect, or is refused.

use shoal_sim::{
    experiment::{self, Planned},
    plan::{PlanText, theory::Theory},
    sweep::Experiment,
};

const CLUSTER: &str = "title = 't'
duration = '40 s'
measure = ['detection', 'healing']
cluster.nodes = 8
links.loss = '15 %'
services = [{ name = 'web', replicas = 8 }]
faults = [{ kind = 'crash', at = '1 s', machines = [5] }, { kind = 'stall', machines = [2], at = '3 s', lasts = '9 s' }]
";
const STUDY: &str = "title = 't'\nmeasure = ['placement']\ncluster.nodes = 8\n";

fn of_system(system: &str, more: &str) -> String {
    format!("{CLUSTER}cluster.system = '{system}'\n{more}")
}

#[test]
fn each_parameter_of_a_rival_changes_its_runs() {
    let trace = |system, key: &str| {
        let (_, plan) = PlanText::parse(&of_system(system, key)).unwrap();
        experiment::run(&plan, 1).unwrap().trace
    };
    let swim =
        "probe_period = '2 s';probe_timeout = '100 ms';indirect_probes = 1;suspicion = '2 s'";
    for (system, section, keys) in [
        ("shoal-membership", "protocol", swim),
        ("foca", "rival", swim),
        ("foca", "rival", "transmissions = 1"),
        ("memberlist", "rival", swim),
        (
            "memberlist",
            "rival",
            "gossip_every = '1 s';probing = 'random';in_step = true;blocking = true",
        ),
        (
            "memberlist",
            "rival",
            "local_health = true;dynamic_suspicion = true;buddy = true",
        ),
        (
            "lifeguard",
            "rival",
            "health_max = 1;confirmations = 1;unconfirmed_factor = 1.0",
        ),
        ("heartbeats", "rival", "period = '2 s';misses = 2"),
        (
            "managers",
            "rival",
            "period = '2 s';misses = 2;restart_delay = '1 s'",
        ),
    ] {
        let usual = trace(system, "");
        for key in keys.split(';') {
            assert_ne!(
                trace(system, &format!("{section}.{key}")),
                usual,
                "{system}: {key}"
            );
        }
    }
    let all_parts = "rival = { local_health = true, dynamic_suspicion = true, buddy = true }";
    assert_eq!(trace("memberlist", all_parts), trace("lifeguard", ""));
}

#[test]
fn a_key_without_an_effect_is_refused() {
    for (text, key) in [
        (
            of_system("foca", "sweep.vary.'protocol.suspicion' = ['1 s', '2 s']"),
            "protocol.suspicion",
        ),
        (
            of_system("shoal-membership", "protocol.hold_down = '1 s'"),
            "protocol.hold_down",
        ),
        (
            of_system("heartbeats", "disks.delay = '1 s'"),
            "disks.delay",
        ),
        (of_system("heartbeats", "rival.buddy = true"), "rival.buddy"),
        (
            of_system("memberlist", "rival.confirmations = 1"),
            "rival.confirmations",
        ),
        (
            of_system("shoal", "rival.suspicion = '1 s'"),
            "rival.suspicion",
        ),
        (
            of_system("lifeguard", "rival.blocking = true").replace("stall", "pause"),
            "rival.blocking",
        ),
        (
            of_system(
                "shoal",
                "protocol = { confirm_suspicions = false, ask_through_others = false }",
            ),
            "protocol.ask_through_others",
        ),
        (of_system("shoal", "links.queue = '1 s'"), "links.queue"),
        (
            of_system("shoal", "runtime.start = '1 s'")
                .replace("services = [{ name = 'web', replicas = 8 }]\n", "")
                .replace(", 'healing'", ""),
            "runtime.start",
        ),
        (of_system("shoal", "call_limit = '1 s'"), "call_limit"),
        (
            format!("{STUDY}placement.virtual_nodes = 5"),
            "placement.virtual_nodes",
        ),
        (
            format!("{STUDY}placement.algorithm = 'hrw'\nprotocol.load_cap = false"),
            "protocol.load_cap",
        ),
        (
            format!("{STUDY}placement.algorithm = 'ring'\nrival.epsilon = 1"),
            "rival.epsilon",
        ),
    ] {
        let error = PlanText::parse(&text).unwrap_err().to_string();
        assert!(
            error.starts_with(&format!("{key} has no effect: ")),
            "{error}"
        );
    }
}

#[test]
fn a_setting_that_takes_the_effect_from_an_axis_is_refused() {
    let text = format!("{CLUSTER}sweep.vary.'protocol.suspicion' = ['1 s', '2 s']");
    let planned = |is_sweep| {
        Planned::new(
            "t",
            &text,
            &[("cluster.system".into(), "foca".into())],
            is_sweep,
        )
    };
    assert!(planned(false).is_ok());
    let error = planned(true).unwrap_err().to_string();
    assert!(
        error.starts_with("protocol.suspicion has no effect"),
        "{error}"
    );
}

#[test]
fn theory_uses_the_parameters_of_the_system_and_leaves_other_systems_out() {
    let (_, plan) = PlanText::parse(&of_system("foca", "rival.suspicion = '9 s'")).unwrap();
    let expected = Theory::SwimFirstDetection.at(&plan).unwrap();
    assert!((expected - 10.582).abs() < 0.001, "{expected}");
    let text = format!(
        "{CLUSTER}sweep.vary = {{ 'cluster.system' = ['foca', 'heartbeats'], 'cluster.nodes' = [8, 9] }}
        figures = [{{ shape = 'line', what = 'deaths', along = 'cluster.nodes', curves = 'cluster.system', theory = ['first-detection'] }}]"
    );
    let figures = Planned::new("t", &text, &[], true).unwrap().figures();
    let names = Vec::from_iter(figures[0].theory.iter().map(|curve| curve.name.as_str()));
    assert_eq!(names, ["theory: probes in turn, foca"]);
}

#[test]
fn an_axis_sets_several_keys_under_one_name() {
    let axis = "sweep.vary.detector = [
        { name = 'quick', protocol.suspicion = '500 ms' },
        { name = 'slow', cluster.system = 'foca', 'rival.suspicion' = '20 s', faults.0.at = '2 s' },
    ]
    comparisons = [{ axis = 'detector', base = 'quick', other = 'slow' }]\n";
    let text = format!("{CLUSTER}{axis}");
    let planned = Planned::new("t", &text, &[], true).unwrap();
    let times = planned.points().into_iter().map(|point| {
        let run = planned.run(&point, 0).unwrap();
        let first = run
            .samples
            .iter()
            .find(|(name, _)| name == "first_detected_s");
        (
            point.get("detector").unwrap().to_string(),
            first.unwrap().1[0] > 20.0,
        )
    });
    assert_eq!(
        Vec::from_iter(times),
        [("quick".into(), false), ("slow".into(), true)]
    );
    let twice = format!("{text}sweep.vary.'cluster.system' = ['foca']");
    let error = PlanText::parse(&twice).unwrap_err().to_string();
    assert!(error.contains("two axes set cluster.system"), "{error}");
    assert!(
        Planned::new(
            "t",
            &text,
            &[("rival.suspicion".into(), "1 s".into())],
            true
        )
        .is_err()
    );
}
