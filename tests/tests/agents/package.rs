//! The Debian package and the Ansible role, tested by `tests/package`. The test is in this program because it mostly
//! waits.

use std::{path::Path, process::Command};

#[test]
fn the_package_can_be_installed_upgraded_and_removed() {
    if shoal_tests::leaves_out("the package") {
        return;
    }
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("package");
    let run = |arguments: &[&str]| {
        let output = Command::new(&script).args(arguments).output().unwrap();
        let said = [output.stdout, output.stderr].concat();
        (output.status, String::from_utf8_lossy(&said).into_owned())
    };
    let (status, missing) = run(&["check"]);
    if !status.success() {
        println!("skipped: {missing}");
        return;
    }
    let (status, said) = run(&[]);
    assert!(status.success(), "{said}");
}
