//! Tells the simulator from which commit it is built, for its reports.

use std::process::Command;

fn main() {
    println!("cargo::rerun-if-env-changed=SHOAL_COMMIT");
    for folder in ["src", "../scheduler/src", "../membership/src"] {
        println!("cargo::rerun-if-changed={folder}");
    }
    if std::env::var_os("SHOAL_COMMIT").is_none()
        && let Ok(said) = Command::new("git")
            .args([
                "--git-dir=../.git",
                "--work-tree=..",
                "describe",
                "--always",
                "--dirty",
            ])
            .output()
        && said.status.success()
    {
        println!(
            "cargo::rustc-env=SHOAL_COMMIT={}",
            String::from_utf8_lossy(&said.stdout).trim()
        );
    }
}
