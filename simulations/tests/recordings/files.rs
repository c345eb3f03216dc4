//! Files that are not what `shoal-sim replay` expects.

use std::process::Command;

use crate::live::{Live, prepare, quiet_file, replay};

/// Runs `shoal-sim replay` with a file. Returns the exit status, and all output.
pub(crate) fn run(file: &str, more: &[&str]) -> (i32, String) {
    let path = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&path, file).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_shoal-sim"));
    let done = command
        .arg("replay")
        .arg(path.path())
        .args(more)
        .output()
        .unwrap();
    let output = String::from_utf8([done.stdout, done.stderr].concat());
    (done.status.code().unwrap(), output.unwrap())
}

#[test]
fn the_command_replays_a_recording_and_still_repeats_a_plan() {
    let (status, output) = run(quiet_file(), &["--what-if", "dies=n2@5s"]);
    assert!(
        status == 0 && output.contains("n1 finds n2 dead") && output.contains("from n2 to"),
        "{output}"
    );
    let plan =
        "title = \"idle\"\nduration = \"1 s\"\nmeasure = [\"traffic\"]\n[cluster]\nnodes = 2\n";
    let (status, output) = run(plan, &["--seed", "1", "--level", "error"]);
    assert!(status == 0 && output.contains("idle"), "{output}");
    let (status, output) = run(plan, &[]);
    assert!(
        status == 2 && output.contains("not a recording") && output.contains("--seed"),
        "{output}"
    );
}

#[test]
fn a_recording_of_another_version_is_refused_with_the_version_that_reads_it() {
    let file = r#"{"format":"shoal-recording","version":2,"shoal":"3.1.0","began_at_ms":"later"}"#;
    let (status, output) = run(&format!("{file}\nanything\n"), &[]);
    assert_eq!(status, 2);
    assert!(
        output.contains("version 2 of the format") && output.contains("\"3.1.0\""),
        "{output}"
    );
}

#[test]
fn new_keys_and_events_and_an_incomplete_last_line_are_skipped() {
    let grown = quiet_file().replace("{\"at_ms\"", "{\"colour\":[1],\"at_ms\"");
    let last = grown.lines().last().unwrap();
    let file = format!(
        "{grown}{}\n{}",
        last.replace("\"end\"", "\"eclipse\""),
        &last[..20]
    );
    let ending = replay(&file, &[]).ending;
    assert_eq!(ending.running.values().flatten().count(), 7);
    let warnings = ending.warnings.join("\n");
    assert!(
        warnings.contains("later version") && warnings.contains("incomplete"),
        "{warnings}"
    );
}

#[test]
fn a_damaged_recording_is_refused_with_the_place() {
    let (header, rest) = quiet_file().split_once('\n').unwrap();
    let first = rest.lines().next().unwrap();
    let late = first.replace("\"at_ms\":0", &format!("\"at_ms\":{}", u64::MAX));
    for (file, words) in [
        (String::new(), "not a recording"),
        (format!("{header}\n"), "at least one node"),
        (
            format!("{header}\n{first}\n{{\"at_ms\":1}}\n"),
            "line 3 is damaged",
        ),
        (format!("{header}\n{late}\n"), "31 days"),
        (
            quiet_file().replace("\"Replicas\":7", "\"Replicas\":99999"),
            "at most 20000",
        ),
        (
            format!("{header}\n{}", " ".repeat(64 << 20)),
            "at most 64 MiB",
        ),
    ] {
        let error = prepare(&file, &[]).unwrap_err();
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn times_that_go_back_and_huge_numbers_do_no_harm() {
    let first: serde_json::Value =
        serde_json::from_str(quiet_file().lines().nth(1).unwrap()).unwrap();
    let (node, huge) = (&first["id"], u64::MAX);
    let mut file = quiet_file().to_owned();
    for (at, event) in [
        (9, format!(r#""kind":"stalled","ms":{huge}"#)),
        (8, format!(r#""kind":"start-took","ms":{huge}"#)),
        (
            7,
            format!(
                r#""kind":"started","had_tasks":true,"reboots":{}"#,
                u32::MAX
            ),
        ),
        (
            6,
            format!(
                r#""kind":"link","peer":{node},"loss_percent":255,"delay_us":{}"#,
                u32::MAX
            ),
        ),
        (
            5,
            format!(r#""kind":"silent","peer":{node},"was_heard":true"#),
        ),
        (
            4,
            r#""kind":"started","had_tasks":false,"reboots":0"#.to_owned(),
        ),
    ] {
        file += &format!("{{\"at_ms\":{at}000,\"node\":{node},{event}}}\n");
    }
    assert!(!replay(&file, &[]).causes.is_empty());
}

#[test]
fn a_replay_says_if_the_end_of_the_recording_is_missing() {
    let warnings = |file: &str| replay(file, &[]).ending.warnings.join("\n");
    let mut live = Live::new();
    live.record(1 << 20);
    live.run(2);
    live.world.cut_power(0);
    live.run(8);
    let file = live.file();
    assert!(
        warnings(&file).contains("the last 8 s are missing"),
        "{file}"
    );
    let (killed, _) = file.trim_end().rsplit_once('\n').unwrap();
    assert!(warnings(killed).contains("the recorder was killed"));
}
