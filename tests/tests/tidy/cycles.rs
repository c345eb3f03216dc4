//! The modules of a folder must not depend on each other in a cycle, so that people can read them one after the other.

use std::collections::BTreeSet;

use super::{
    dependencies::CRATES,
    fail_if_any,
    imports::{Graph, Modules},
};

/// Folders that still have a cycle.
const KNOWN_CYCLES: [&str; 0] = [];

#[test]
fn modules_have_no_cycles() {
    let mut findings = Vec::new();
    for (name, ..) in CRATES
        .into_iter()
        .filter(|(folder, ..)| !["tests", "node/packaging/pages"].contains(folder))
    {
        let modules = Modules::of(name);
        for folder in modules.folders() {
            let path = [&[name.to_owned()], folder].concat().join("/");
            let is_known = KNOWN_CYCLES.contains(&path.as_str());
            match cycle_in(&modules.graph(folder)) {
                Some(names) if !is_known => {
                    findings.push(format!("{path}: {}", names.join(" -> ")));
                }
                None if is_known => {
                    findings.push(format!(
                        "{path} has no cycle any more: remove it from KNOWN_CYCLES"
                    ));
                }
                _ => {}
            }
        }
    }
    fail_if_any(&findings);
}

/// A cycle, if there is one. It begins and ends with the same module.
fn cycle_in(graph: &Graph) -> Option<Vec<String>> {
    let mut done = BTreeSet::new();
    graph
        .keys()
        .find_map(|module| visit(graph, module, &mut Vec::new(), &mut done))
}

fn visit(
    graph: &Graph,
    module: &str,
    path: &mut Vec<String>,
    done: &mut BTreeSet<String>,
) -> Option<Vec<String>> {
    if let Some(start) = path.iter().position(|above| above == module) {
        let mut cycle = path[start..].to_vec();
        cycle.push(module.to_owned());
        return Some(cycle);
    }
    if done.contains(module) {
        return None;
    }
    path.push(module.to_owned());
    let below = graph.get(module).into_iter().flatten();
    let cycle = below
        .into_iter()
        .find_map(|next| visit(graph, next, path, done));
    path.pop();
    done.insert(module.to_owned());
    cycle
}

/// The modules of `net` that connect clients to tasks, and their adapters. All others are the transport between nodes.
const DATA_PATH: [&str; 10] = [
    "backends",
    "balancer",
    "compat",
    "copying",
    "directory",
    "names",
    "packet_filter",
    "tunnel",
    "virtual_addresses",
    "web",
];

#[test]
fn the_transport_between_nodes_does_not_know_the_data_path() {
    let graph = Modules::of("net").graph(&[]);
    let is_data_path = |module: &str| DATA_PATH.contains(&module);
    for module in DATA_PATH {
        assert!(graph.contains_key(module), "net has no module {module}");
    }
    let mut findings = Vec::new();
    for (module, uses) in graph.iter().filter(|(module, _)| !is_data_path(module)) {
        let wrong = uses.iter().filter(|one| is_data_path(one));
        findings.extend(wrong.map(|one| format!("net: {module} must not use {one}")));
    }
    fail_if_any(&findings);
}

#[test]
fn a_cycle_is_found_and_a_diamond_is_not_a_cycle() {
    let graph = |edges: &[(&str, &[&str])]| -> Graph {
        let owned = |names: &[&str]| names.iter().map(|&name| name.to_owned()).collect();
        edges
            .iter()
            .map(|(from, to)| ((*from).to_owned(), owned(to)))
            .collect()
    };
    let diamond = graph(&[("a", &["b", "c"]), ("b", &["d"]), ("c", &["d"]), ("d", &[])]);
    assert_eq!(cycle_in(&diamond), None);
    let cycle = graph(&[("a", &["b"]), ("b", &["c"]), ("c", &["b"])]);
    assert_eq!(cycle_in(&cycle).unwrap(), ["b", "c", "b"]);
}

#[test]
fn the_graph_contains_imports_through_the_root() {
    let scheduler = Modules::of("scheduler").graph(&[]);
    assert!(scheduler["peer"].contains("registry"));
    let membership = Modules::of("membership").graph(&[]);
    let by_re_export = &membership["receive"];
    assert!(
        by_re_export.contains("membership"),
        "re-exports of the crate's root are followed: {by_re_export:?}"
    );
}
