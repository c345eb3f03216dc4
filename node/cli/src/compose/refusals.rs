//! The commands and options of Docker Compose that Shoal refuses, each with the reason.

use std::ffi::OsString;

use clap::error::ContextKind;
use shoal_client::error::CliError;

const REFUSED: [(&[&str], &str); 10] = [
    (
        &["commit"],
        "the image would be on whichever machine runs the task. Type `docker commit` there, or use `export`",
    ),
    (
        &["watch", "--watch", "--menu"],
        "it syncs source code into containers, but on a cluster each start makes a new container, on any machine. Use `up -d --build`. Edits of small read-only mounts arrive by themselves",
    ),
    (
        &["publish", "bridge", "--print", "--check"],
        "it needs no cluster. Use docker compose",
    ),
    (
        &[
            "--no-interpolate",
            "--no-normalize",
            "--no-path-resolution",
            "--no-env-resolution",
            "--no-consistency",
            "--variables",
        ],
        "`config` prints only what the cluster would run. For the files as they were written, use `checkout`, or docker compose config",
    ),
    (
        &["--resolve-image-digests", "--lock-image-digests"],
        "`up` pins each image itself, so that all machines run the same one. `images` shows the result",
    ),
    (
        &["--hash"],
        "the cluster compares settings, not hashes. `up --plan` shows what differs",
    ),
    (&["--models"], "a cluster has no model runner"),
    (
        &["--compatibility"],
        "the keys under `deploy` always count, and names with _ are those of the services",
    ),
    (
        &["--all-resources"],
        "a machine creates a volume or network only when a task there needs it",
    ),
    (
        &["--orphans"],
        "`ps` lists what the cluster runs, whichever files this machine has. To list less, name the services",
    ),
];

/// Explains an error of the parser, if it is about one of these.
pub(crate) fn refusal(error: &clap::Error, arguments: &[OsString]) -> Option<CliError> {
    let typed = error
        .get(ContextKind::InvalidSubcommand)
        .or(error.get(ContextKind::InvalidArg))?
        .to_string();
    let (_, why) = REFUSED
        .iter()
        .find(|(words, _)| words.contains(&typed.as_str()))?;
    arguments
        .iter()
        .any(|word| word == "compose")
        .then(|| CliError::usage(format!("shoal compose has no {typed}: {why}")))
}
