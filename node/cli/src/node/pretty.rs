//! `shoal node inspect --pretty`: a node in Docker's format for people.

use std::collections::BTreeMap;

use shoal_api_types::objects::{Labels, Node, spec};
use shoal_options::size;

use crate::format::words::{capital, harmless};

/// Formats a node.
pub(super) fn text(node: &Node) -> String {
    let mut lines = vec![format!("ID:\t\t\t{}", node.id)];
    labels(&mut lines, "Labels:", &node.spec.labels);
    lines.extend([
        format!("Hostname:\t\t{}", node.description.hostname),
        format!("Joined at:\t\t{}", node.created_at),
    ]);
    status(node, &mut lines);
    machine(node, &mut lines);
    // Tabs align the values. Other control characters come from the node, and could control the terminal.
    let lines = lines.iter().map(|line| {
        let parts: Vec<String> = line.split('\t').map(harmless).collect();
        parts.join("\t")
    });
    lines.collect::<Vec<_>>().join("\n")
}

fn labels(lines: &mut Vec<String>, title: &str, labels: &Labels) {
    if !labels.is_empty() {
        lines.push(title.to_owned());
    }
    lines.extend(labels.iter().map(|(key, value)| match value.as_str() {
        "" => format!(" - {key}"),
        value => format!(" - {key}={value}"),
    }));
}

fn status(node: &Node, lines: &mut Vec<String>) {
    lines.push("Status:".to_owned());
    lines.push(format!(" State:\t\t\t{}", capital(&node.status.state)));
    let message = node.status.message.as_str();
    if !message.is_empty() {
        lines.push(format!(" Message:\t\t{message}"));
    }
    let availability = capital(&spec::word(node.spec.availability));
    lines.push(format!(" Availability:\t\t{availability}"));
    lines.push(format!(" Address:\t\t{}", node.status.addr));
    // Docker also names the leader and the status of Raft, which Shoal does not have.
    if let Some(manager) = &node.manager_status {
        let reachability = capital(&manager.reachability);
        lines.extend([
            "Manager Status:".to_owned(),
            format!(" Address:\t\t{}", manager.addr),
            format!(" Reachability:\t\t{reachability}"),
        ]);
    }
}

fn machine(node: &Node, lines: &mut Vec<String>) {
    let machine = &node.description;
    lines.extend([
        "Platform:".to_owned(),
        format!(" Operating System:\t{}", machine.platform.os),
        format!(" Architecture:\t\t{}", machine.platform.architecture),
        "Resources:".to_owned(),
        format!(
            " CPUs:\t\t\t{}",
            machine.resources.nano_cpus.unsigned_abs() / 1_000_000_000
        ),
        format!(
            " Memory:\t\t{}",
            size::show(machine.resources.memory_bytes.unsigned_abs())
        ),
    ]);
    let mut plugins: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for plugin in &node.description.engine.plugins {
        let names = plugins.entry(&plugin.kind).or_default();
        names.push(&plugin.name);
    }
    if !plugins.is_empty() {
        lines.push("Plugins:".to_owned());
    }
    for (kind, names) in plugins {
        lines.push(format!(" {kind}:\t\t{}", names.join(", ")));
    }
    lines.push(format!(
        "Engine Version:\t\t{}",
        machine.engine.engine_version
    ));
    let of_engine = &node.description.engine.labels;
    labels(lines, "Engine Labels:", of_engine);
}
