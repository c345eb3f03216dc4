//! Checks which crates of this workspace depend on each other, and that some of them use no dependency that does I/O.
//! ARCHITECTURE.md describes these rules.

use super::{fail_if_any, tree};

/// The folder of a crate, its name, and the crates of this workspace that it may depend on. Tests and benchmarks may
/// use others.
pub(super) const CRATES: [(&str, &str, &[&str]); 23] = [
    ("membership", "shoal-membership", &[]),
    (
        "scheduler/types",
        "shoal-scheduler-types",
        &["shoal-membership"],
    ),
    (
        "scheduler/placement",
        "shoal-placement",
        &["shoal-membership", "shoal-scheduler-types"],
    ),
    (
        "scheduler",
        "shoal-scheduler",
        &[
            "shoal-membership",
            "shoal-placement",
            "shoal-scheduler-types",
        ],
    ),
    ("net", "shoal-net", &["shoal-membership"]),
    (
        "node",
        "shoal",
        &[
            "shoal-agent",
            "shoal-api",
            "shoal-cli",
            "shoal-compose",
            "shoal-host",
            "shoal-net",
            "shoal-runtime",
            "shoal-storage",
        ],
    ),
    (
        "node/host",
        "shoal-host",
        &["shoal-membership", "shoal-net"],
    ),
    (
        "node/api-types",
        "shoal-api-types",
        &["shoal-membership", "shoal-scheduler"],
    ),
    (
        "node/options",
        "shoal-options",
        &["shoal-host", "shoal-scheduler"],
    ),
    ("node/compose", "shoal-compose", &["shoal-scheduler"]),
    (
        "node/client",
        "shoal-client",
        &[
            "shoal-api-types",
            "shoal-compose",
            "shoal-host",
            "shoal-options",
            "shoal-scheduler",
        ],
    ),
    (
        "node/runtime",
        "shoal-runtime",
        &[
            "shoal-api-types",
            "shoal-host",
            "shoal-membership",
            "shoal-net",
            "shoal-scheduler",
        ],
    ),
    (
        "node/mirror",
        "shoal-mirror",
        &["shoal-membership", "shoal-scheduler"],
    ),
    ("node/standby", "shoal-standby", &["shoal-membership"]),
    (
        "node/storage",
        "shoal-storage",
        &[
            "shoal-api-types",
            "shoal-host",
            "shoal-membership",
            "shoal-mirror",
            "shoal-net",
            "shoal-runtime",
            "shoal-scheduler",
            "shoal-standby",
        ],
    ),
    (
        "node/api",
        "shoal-api",
        &[
            "shoal-api-types",
            "shoal-compose",
            "shoal-host",
            "shoal-membership",
            "shoal-net",
            "shoal-options",
            "shoal-runtime",
            "shoal-scheduler",
            "shoal-storage",
        ],
    ),
    (
        "node/agent",
        "shoal-agent",
        &[
            "shoal-api",
            "shoal-api-types",
            "shoal-client",
            "shoal-host",
            "shoal-membership",
            "shoal-net",
            "shoal-options",
            "shoal-runtime",
            "shoal-scheduler",
            "shoal-storage",
        ],
    ),
    (
        "node/cli",
        "shoal-cli",
        &[
            "shoal-api-types",
            "shoal-client",
            "shoal-compose",
            "shoal-host",
            "shoal-membership",
            "shoal-net",
            "shoal-options",
            "shoal-scheduler",
        ],
    ),
    (
        "node/samples",
        "shoal-samples",
        &["shoal-membership", "shoal-scheduler"],
    ),
    ("node/laptop", "shoal-laptop", &["shoal-cli"]),
    ("node/packaging/pages", "shoal-pages", &["shoal"]),
    (
        "simulations",
        "shoal-sim",
        &["shoal-membership", "shoal-scheduler"],
    ),
    ("tests", "shoal-tests", &[]),
];

/// The crates that must not use a dependency that does I/O.
const PURE: [&str; 5] = [
    "membership",
    "scheduler",
    "scheduler/placement",
    "scheduler/types",
    "simulations",
];
/// Dependencies that do I/O.
const IMPURE: [&str; 13] = [
    "async-std",
    "axum",
    "bollard",
    "hyper",
    "mio",
    "nix",
    "quinn",
    "redb",
    "reqwest",
    "rustls",
    "smol",
    "socket2",
    "tokio",
];

/// The names in all `[dependencies]` tables, except for those of tests and benchmarks.
fn dependencies(manifest: &str) -> Vec<String> {
    let mut names = Vec::new();
    let mut is_inside = false;
    for line in manifest.lines().map(str::trim) {
        if line.starts_with('[') {
            let table = line.trim_matches(['[', ']']);
            is_inside = table.ends_with("dependencies") && !table.ends_with("dev-dependencies");
            if let Some((_, name)) = table.split_once("dependencies.") {
                names.push(name.to_owned());
            }
        } else if is_inside && !line.starts_with('#') {
            let name: String = line
                .chars()
                .take_while(|c| c.is_alphanumeric() || matches!(c, '-' | '_'))
                .collect();
            names.extend((!name.is_empty()).then_some(name));
        }
    }
    names
}

#[test]
fn crates_depend_only_on_the_crates_that_they_may_use() {
    let mut findings = Vec::new();
    for (folder, name, may_know) in CRATES {
        let manifest = tree::read(&format!("{folder}/Cargo.toml"));
        assert!(manifest.contains(&format!("name = \"{name}\"")), "{folder}");
        let ours = CRATES.map(|(_, name, _)| name);
        let knows = dependencies(&manifest)
            .into_iter()
            .filter(|one| ours.contains(&one.as_str()));
        findings.extend(
            knows
                .filter(|one| !may_know.contains(&one.as_str()))
                .map(|one| format!("{folder}/Cargo.toml: {name} must not depend on {one}")),
        );
    }
    fail_if_any(&findings);
}

#[test]
fn this_file_lists_every_crate_of_the_workspace() {
    let workspace = tree::read("Cargo.toml");
    let (_, after) = workspace.split_once("\nmembers = [").unwrap();
    let (line, _) = after.split_once(']').unwrap();
    let quoted: Vec<&str> = line.split('"').skip(1).step_by(2).collect();
    let mut members = quoted.clone();
    members.sort_unstable();
    let mut known = CRATES.map(|(folder, _, _)| folder);
    known.sort_unstable();
    assert_eq!(
        members, known,
        "list each new crate in tests/tests/tidy/dependencies.rs, with its allowed dependencies"
    );
}

#[test]
fn the_pure_crates_have_no_dependency_that_does_io() {
    let mut findings = Vec::new();
    for folder in PURE {
        let manifest = tree::read(&format!("{folder}/Cargo.toml"));
        let impure = dependencies(&manifest)
            .into_iter()
            .filter(|one| IMPURE.contains(&one.as_str()));
        findings.extend(impure.map(|one| format!("{folder}/Cargo.toml: {one} does I/O")));
    }
    fail_if_any(&findings);
}

#[test]
fn all_notations_of_dependencies_are_read() {
    let manifest = "[package]\nname = \"x\"\n[dependencies]\na.workspace = true\n# c = 1\nb-b = \"1\"\n\
                    [dev-dependencies]\nd = \"1\"\n[target.'cfg(unix)'.dependencies]\ne = \"1\"\n\
                    [dependencies.f]\nversion = \"1\"\n[features]\ng = []\n";
    let found = dependencies(manifest);
    assert_eq!(found, ["a", "b-b", "e", "f"]);
}
