//! Tells the simulator from which commit it is built, for `--version` and its reports.

use std::{env, process::Command};

/// The scripts that make packages set the second one, and may compile a copy of the source without Git.
const VARIABLES: [&str; 2] = ["SHOAL_COMMIT", "SHOAL_GIT_COMMIT"];

const SOURCES: [&str; 5] = [
    "src",
    "../membership/src",
    "../scheduler/src",
    "../scheduler/placement/src",
    "../scheduler/types/src",
];

fn main() {
    for variable in VARIABLES {
        println!("cargo::rerun-if-env-changed={variable}");
    }
    for folder in SOURCES {
        println!("cargo::rerun-if-changed={folder}");
    }
    let mut given = VARIABLES.iter().filter_map(|name| env::var(name).ok());
    let mut version = env!("CARGO_PKG_VERSION").to_owned();
    if let Some(commit) = given.find(|commit| !commit.is_empty()).or_else(from_git) {
        println!("cargo::rustc-env=SHOAL_COMMIT={commit}");
        version = format!("{version} ({commit})");
    }
    println!("cargo::rustc-env=SHOAL_SIM_VERSION={version}");
}

fn from_git() -> Option<String> {
    let said = Command::new("git")
        .args(["--git-dir=../.git", "--work-tree=.."])
        .args(["describe", "--always", "--dirty"])
        .output()
        .ok()?;
    let commit = String::from_utf8_lossy(&said.stdout).trim().to_owned();
    said.status.success().then_some(commit)
}
