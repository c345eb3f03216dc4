//! Rules of other people: one that crashes, hangs or answers nonsense fails only its own runs, with its name and the seed.

use std::{fs, path::Path, process::Command, thread, time::Duration};

use serde::Deserialize;
use shoal_membership::NodeId;
use shoal_sim::{
    experiment, own,
    placement::{Cluster, Owners, Placer},
    plan::PlanText,
    rivals::{Agent, Message, Start, Turn, Way},
};

#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Fault {
    Panic,
    Hang,
    Stranger,
    /// A placer places nothing, and an agent's deadline stays.
    Idle,
}

#[derive(Clone, Copy, Debug, Deserialize)]
struct Faulty {
    fault: Fault,
}

impl Faulty {
    fn strike(self) {
        assert!(self.fault != Fault::Panic, "oops");
        if self.fault == Fault::Hang {
            thread::sleep(Duration::MAX);
        }
    }
}

impl Placer for Faulty {
    fn place(&mut self, cluster: &Cluster) -> Owners {
        self.strike();
        let slots = cluster.slots().filter(|_| self.fault == Fault::Stranger);
        slots
            .map(|slot| (slot, NodeId::from_bytes([0; 16])))
            .collect()
    }
}

impl Agent for Faulty {
    fn deadline(&self) -> Duration {
        Duration::ZERO
    }

    fn wake(&mut self, turn: &mut Turn<'_>) {
        self.strike();
        if self.fault == Fault::Stranger {
            turn.send(3, Way::Datagram, 1, ());
        }
    }

    fn hear(&mut self, _: &mut Turn<'_>, _: usize, _: Message) {}

    fn sees(&self, _: usize) -> bool {
        true
    }
}

fn failure(plan: &str, fault: &str) -> String {
    let limit = if fault == "hang" { "100 ms" } else { "1 h" };
    let text = format!(
        "title = 't'\ncluster.nodes = 3\nrival.fault = '{fault}'\ncall_limit = '{limit}'\n{plan}"
    );
    experiment::run(&PlanText::parse(&text).unwrap().1, 0).unwrap_err()
}

#[test]
fn a_faulty_rule_in_rust_fails_its_run_with_its_name() {
    own::placement("faulty", |given: &Faulty, _| *given);
    own::detector("faulty", |given: &Faulty, _, _: Start| *given);
    let study = "measure = ['placement']\nplacement.algorithm = 'faulty'";
    let cluster = "measure = ['traffic']\nduration = '5 s'\ncluster.system = 'faulty'";
    for (fault, of_placer, of_agent) in [
        ("panic", "panicked: oops", "panicked: oops"),
        ("hang", "hangs: it has not", "hangs: it has not"),
        ("stranger", "names the node 000", "names machine 3"),
        ("idle", "gives slot 1 of", "hangs: it lets no time pass"),
    ] {
        for (plan, words) in [(study, of_placer), (cluster, of_agent)] {
            let said = failure(plan, fault);
            assert!(
                said.starts_with(&format!("the rule faulty {words}")),
                "{said}"
            );
        }
    }
}

/// The exit status, all that was printed, and the table of runs.
fn sweep(plan: &Path, out: &Path) -> (Option<i32>, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_shoal-sim"));
    command
        .args(["sweep", "--seeds", "0..2", "--out"])
        .args([out, plan]);
    let output = command.output().unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    let runs = fs::read_to_string(out.join("runs.csv")).unwrap_or_default();
    (output.status.code(), said, runs)
}

fn has_python() -> bool {
    let found = Command::new("python3").arg("-V").output().is_ok();
    if !found {
        #[expect(
            clippy::print_stderr,
            reason = "the script of the tests counts these lines"
        )]
        {
            eprintln!("skipped: rules in Python need python3");
        }
    }
    found
}

#[test]
fn the_example_in_python_gives_the_same_table_each_time() {
    if !has_python() {
        return;
    }
    let plan = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/plans/sticky.toml");
    let [one, other] = [(); 2].map(|()| sweep(&plan, tempfile::tempdir().unwrap().path()));
    assert_eq!(one.0, Some(0), "{}", one.1);
    assert_eq!(one.2.matches("sticky.py:place").count(), 2, "{}", one.2);
    assert_eq!(one.2, other.2);
}

const RULES: &str = "
import os, time
def good(nodes, slots, before):
    print('this is no answer')
    return {slot: min(nodes) for slot in slots}
def crashes(nodes, slots, before): return 1 / 0
def hangs(nodes, slots, before): time.sleep(1e6)
def ends(nodes, slots, before): os._exit(0)
def clings(nodes, slots, before): return before or {slot: list(nodes)[at % 3] for at, slot in enumerate(slots)}
def lists(nodes, slots, before): return []
";

#[test]
fn a_sweep_keeps_the_results_of_good_rules_beside_faulty_ones_in_python() {
    if !has_python() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let [rules, plan, out] = ["rules.py", "plan.toml", "out"].map(|name| folder.path().join(name));
    let failures = [
        (
            "crashes",
            "raised ZeroDivisionError: division by zero (rules.py, line 6)",
        ),
        ("hangs", "hangs"),
        ("ends", "has ended its interpreter"),
        ("clings", "names the node"),
        ("lists", "raised TypeError: it must return a dict"),
        ("missing", "raised NameError"),
    ];
    let values = failures.map(|(name, _)| {
        let limit = if name == "hangs" { "1 s" } else { "1 h" };
        format!(
            "{{ name = '{name}', placement.algorithm = 'rules.py:{name}', call_limit = '{limit}' }}"
        )
    });
    let text = format!(
        "title = 't'\nmeasure = ['placement']\ncluster.nodes = 3\nplacement.algorithm = 'rules.py:good'\n\
         sweep.vary.rule = [{{ name = 'good' }}, {}]",
        values.join(", ")
    );
    fs::write(&rules, RULES).unwrap();
    fs::write(&plan, text).unwrap();
    let (status, said, runs) = sweep(&plan, &out);
    assert!(
        status == Some(1) && said.contains("runs=14 of 14 failed=12"),
        "{said}"
    );
    assert!(said.contains("failed: seed 1 of"), "{said}");
    for (name, words) in failures {
        let failure = format!("the rule rules.py:{name} {words}");
        assert_eq!(runs.matches(&failure).count(), 2, "{failure}: {runs}");
    }
    fs::write(&rules, RULES.replace("min(", "max(")).unwrap();
    let (status, said, _) = sweep(&plan, &out);
    assert_eq!(status, Some(2), "results of other code were mixed: {said}");
}

#[test]
fn an_edit_of_a_rule_does_not_reach_a_sweep_that_has_begun() {
    if !has_python() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let [rules, plan, out] = ["rules.py", "plan.toml", "out"].map(|name| folder.path().join(name));
    let text = "title = 't'\nmeasure = ['placement']\ncluster.nodes = 3\nplacement.algorithm = 'rules.py:good'\n\
                sweep.vary.'placement.slots_per_node' = [1, 2, 3]";
    let edit = "open(__file__, 'w').write('no Python')";
    fs::write(&rules, format!("\u{feff}{RULES}{edit}")).unwrap();
    fs::write(&plan, text).unwrap();
    let (status, said, _) = sweep(&plan, &out);
    assert!(
        status == Some(0) && said.contains("runs=6 of 6 failed=0"),
        "{said}"
    );
    assert_eq!(fs::read_to_string(rules).unwrap(), "no Python");
}
