//! Checks the house style, which reviewers would otherwise have to check in each change (after TigerBeetle's
//! `tidy.zig`). These tests read the source tree and run nothing.
#![allow(
    clippy::unwrap_used,
    reason = "a test that can't read the tree has failed"
)]

mod cycles;
mod dependencies;
mod documentation;
mod files;
mod imports;
mod lab;
mod links;
mod locks;
mod names;
mod pages;
mod peer;
mod releases;
mod security;
mod sentences;
mod tree;

/// Fails if there are findings, and prints them. Each finding names its place and what to do.
#[track_caller]
fn fail_if_any(findings: &[String]) {
    assert!(
        findings.is_empty(),
        "{} problems:\n  {}",
        findings.len(),
        findings.join("\n  ")
    );
}
