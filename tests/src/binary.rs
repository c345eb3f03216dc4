//! Finds the `shoal` binary that the tests run.

use std::{path::PathBuf, process::Command};

/// A path in the source tree in which this test runs. The tree may have moved since the build.
pub(crate) fn in_source_tree(path: &str) -> PathBuf {
    let here = std::env::current_dir().expect("this test runs in a folder");
    let top = here.ancestors().find(|top| top.join("tests/lab").is_file());
    top.expect("this test runs in the source tree").join(path)
}

/// The `shoal` binary: the file that `SHOAL_BIN` names, or else the binary in this test's target folder.
///
/// # Panics
/// If this file does not exist.
#[must_use]
pub fn shoal_binary() -> PathBuf {
    if let Some(path) = std::env::var_os("SHOAL_BIN") {
        let path = PathBuf::from(path);
        assert!(path.is_file(), "SHOAL_BIN={} is not a file", path.display());
        return path;
    }
    let test = std::env::current_exe().expect("this test has a path");
    let profile = test.ancestors().nth(5);
    let profile = profile.expect("target/PROFILE/build/PACKAGE/HASH/out/TEST");
    let path = profile.join("shoal");
    assert!(
        path.is_file(),
        "{} does not exist: run `cargo build -p shoal` first, or set SHOAL_BIN",
        path.display()
    );
    path
}

/// Builds the `shoal` binary of an earlier version with `tests/earlier`. Returns `None` if this clone does not have the
/// source of that version.
///
/// # Panics
/// If the build fails.
#[must_use]
pub fn earlier_binary() -> Option<PathBuf> {
    released_binary("format-2")
}

/// The same for the latest release.
#[must_use]
pub fn latest_binary() -> Option<PathBuf> {
    released_binary(latest_release())
}

fn latest_release() -> &'static str {
    let last = include_str!("../earlier.tree").lines().last();
    last.and_then(|line| line.split(' ').next())
        .unwrap_or_default()
}

/// The same for a release that `tests/earlier.tree` names.
///
/// # Panics
/// If the build fails.
#[must_use]
pub fn released_binary(name: &str) -> Option<PathBuf> {
    if name != latest_release() && leaves_out(&format!("the release {name}")) {
        return None;
    }
    let script = in_source_tree("tests/earlier");
    let is_available = Command::new(&script).arg("check").status();
    if !is_available.expect("tests/earlier is executable").success() {
        println!("skipped: this clone lacks the source of the releases");
        return None;
    }
    let built = Command::new(&script)
        .arg(name)
        .output()
        .expect("tests/earlier is executable");
    let complaint = String::from_utf8_lossy(&built.stderr);
    assert!(built.status.success(), "tests/earlier: {complaint}");
    Some(String::from_utf8_lossy(&built.stdout).trim().into())
}

/// Whether this run leaves out packages and the releases before the latest, as `tests/run --most` does. If so, prints that.
#[must_use]
pub fn leaves_out(what: &str) -> bool {
    let is_short = std::env::var_os("SHOAL_MOST").is_some_and(|value| !value.is_empty());
    if is_short {
        println!("left out: {what}");
    }
    is_short
}
