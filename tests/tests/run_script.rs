//! Runs `tests/run` with a fake `cargo`: after a failure the other tests still run, and the failed tests are listed at
//! the end.

use std::{fs, os::unix::fs::PermissionsExt, path::Path, process::Command};

/// The fake `cargo`: one package does not compile, a test of another package fails, and a test program crashes.
const CARGO: &str = r#"#!/bin/sh
broken='error: could not compile `shoal-net` (lib test) due to 1 previous error'
case "$*" in
*"--features shoal-sim/bugs --no-run"* | *--package=shoal-net*) echo "$broken" >&2; exit 101 ;;
*"--test agents --no-run"*)
    echo '  Executable tests/engines/main.rs (/bin/true)'
    echo '  Executable tests/agents/main.rs (/bin/true)' ;;
"tree "*) printf 'shoal v0.1.0 (/x)\n\nshoal-net v0.1.0 (/x)\n' ;;
*"--package=shoal "*)
    echo '     Running unittests src/lib.rs (target/debug/build/shoal/1a2b/out/shoal-1a2b)'
    printf 'test api::lists ... FAILED\n\nfailures:\n\n---- api::lists stdout ----\nno\n\n'
    printf 'failures:\n    api::lists\n\ntest result: FAILED. 1 passed; 1 failed\n\n'
    echo 'error: test failed, to rerun pass `-p shoal --lib`'
    echo '     Running tests/process_runtime.rs (target/debug/build/shoal/3c4d/out/process_runtime-3c4d)'
    echo 'error: test failed, to rerun pass `-p shoal --test process_runtime`'
    exit 101 ;;
esac
"#;

fn write_program(folder: &Path, name: &str, text: &str) {
    let path = folder.join(name);
    fs::write(&path, text).expect("a file in the test's folder");
    fs::set_permissions(path, fs::Permissions::from_mode(0o755))
        .expect("its permissions can be set");
}

/// Runs a copy of the script, beside fakes of the scripts that it calls. Returns its exit status and its output.
fn run(cargo: &str, notebooks: &str, arguments: &[&str]) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().expect("a folder for the test");
    let tests = folder.path().join("tests");
    fs::create_dir(&tests).expect("a folder for the scripts");
    write_program(&tests, "run", include_str!("../run"));
    write_program(&tests, "cargo", cargo);
    for (name, line) in [
        ("install", "echo installing"),
        ("earlier", "false"),
        ("notebooks", notebooks),
    ] {
        write_program(&tests, name, &format!("#!/bin/sh\n{line}\n"));
    }
    let path = std::env::var("PATH").unwrap_or_default();
    let output = Command::new("bash")
        .arg(tests.join("run"))
        .args(arguments)
        .env("PATH", format!("{}:{path}", tests.display()))
        .output()
        .expect("the script starts");
    (
        output.status.code(),
        String::from_utf8(output.stdout).expect("the script prints text"),
    )
}

#[test]
fn after_a_failure_the_other_tests_run_and_the_failed_ones_are_listed_last() {
    let (status, said) = run(CARGO, "false", &["--all"]);
    assert_eq!(status, Some(1));
    let list = "tests/run: failed:\n\
        could not compile `shoal-net` (lib test) due to 1 previous error\n\
        shoal: api::lists\n\
        process_runtime: it ended before its tests were finished\n\
        tests/run: 0 passed, 3 failed, 1 skipped\n";
    assert!(said.ends_with(list), "{said}");
    assert!(said.contains("skipped: the Python package"), "{said}");
}

#[test]
fn a_failure_of_the_notebooks_is_listed() {
    let (_, said) = run(CARGO, r#"test "$1" = check"#, &["--all"]);
    assert!(
        said.contains("the notebooks: see the error above\n"),
        "{said}"
    );
}

#[test]
fn a_shorter_run_says_what_it_has_left_out() {
    let (_, said) = run(CARGO, r#"test "$1" = check"#, &["--most"]);
    assert!(
        said.contains("left out: the notebooks\n") && !said.contains("the notebooks: see"),
        "{said}"
    );
}

#[test]
fn a_skipped_test_is_counted_and_fails_only_the_run_that_installs_programs() {
    let cargo = r#"#!/bin/sh
case "$*" in
*--no-run) printf '  Executable tests/%s/main.rs (/bin/true)\n' engines agents ;;
*--show-output)
    printf 'successes:\n---- lab::up stdout ----\nnoise\nskipped: no dockerd\nskipped: no nft\n'
    printf 'successes:\n    lab::up\ntest result: ok. 3 passed; 0 failed\n' ;;
esac
"#;
    for (arguments, is_all) in [(&[][..], false), (&["--all"], true)] {
        let (status, said) = run(cargo, "true", arguments);
        assert!(
            said.ends_with(
                "lab::up: skipped: no dockerd\ntests/run: 2 passed, 0 failed, 1 skipped\n"
            ),
            "{said}"
        );
        assert_eq!(
            (status, said.contains("installing"), said.contains("noise")),
            (Some(is_all.into()), is_all, false)
        );
    }
}
