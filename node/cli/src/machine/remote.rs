//! Runs commands on another machine through `ssh`.

use std::process::Stdio;

use shoal_client::error::CliError;
use tempfile::TempDir;
use tokio::{io::AsyncWriteExt, process::Command};

/// Shell commands that print the architecture of the machine's packages, the user's id there, and whether Shoal is
/// installed.
const QUESTIONS: &str = "dpkg --print-architecture 2>/dev/null || uname -m; id -u; command -v shoal >/dev/null && echo yes || echo no";

/// A connection to another machine. All commands share it.
pub(super) struct Remote {
    pub(super) machine: String,
    /// Contains the socket of ssh's shared connection, so that ssh asks for a password only once.
    folder: TempDir,
    is_root: bool,
    /// Debian's name for the architecture, such as `arm64`.
    pub(super) architecture: String,
    pub(super) has_shoal: bool,
}

impl Remote {
    /// Connects to a machine.
    ///
    /// # Errors
    /// If the name is invalid, or if ssh can't connect. ssh prints the reason itself.
    pub(super) async fn connect(machine: &str) -> Result<Self, CliError> {
        if machine.starts_with('-') {
            return Err(CliError::usage(format!(
                "{machine:?} is not the name of a machine: write [USER@]HOST"
            )));
        }
        let folder = tempfile::tempdir().map_err(|error| {
            CliError::failed(format!("can't create a temporary folder: {error}"))
        })?;
        let mut remote = Self {
            machine: machine.to_owned(),
            folder,
            is_root: true,
            architecture: String::new(),
            has_shoal: false,
        };
        let said = remote.run(QUESTIONS, None).await?;
        let mut lines = said.lines();
        let mut next = || lines.next().unwrap_or_default().to_owned();
        remote.architecture = debian_architecture(&next());
        remote.is_root = next() == "0";
        remote.has_shoal = next() == "yes";
        Ok(remote)
    }

    /// Runs a command line on the machine as root.
    pub(super) async fn as_root(
        &self,
        command: &str,
        input: Option<&[u8]>,
    ) -> Result<String, CliError> {
        match self.is_root {
            true => self.run(command, input).await,
            false => self.run(&format!("sudo -n {command}"), input).await,
        }
    }

    /// Runs a command line on the machine, and returns its standard output. Its standard error appears on this
    /// terminal.
    pub(super) async fn run(
        &self,
        command: &str,
        input: Option<&[u8]>,
    ) -> Result<String, CliError> {
        let failed = |why: String| CliError::failed(format!("{}: {why}", self.machine));
        let control = self.folder.path().join("ssh");
        let mut ssh = Command::new("ssh")
            .args([
                "-o",
                "ControlMaster=auto",
                "-o",
                "ControlPersist=30",
                "-o",
                "ConnectTimeout=15",
            ])
            .arg("-o")
            .arg(format!("ControlPath={}", control.display()))
            .args(["--", &self.machine, command])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| {
                failed(format!(
                    "can't run ssh: {error} (on Debian: apt install openssh-client)"
                ))
            })?;
        if let Some(mut stdin) = ssh.stdin.take() {
            // A command can end before it has read all input. Its exit status tells whether that is an error.
            let _ = stdin.write_all(input.unwrap_or_default()).await;
        }
        let output = ssh
            .wait_with_output()
            .await
            .map_err(|error| failed(error.to_string()))?;
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned()),
            false => Err(failed(format!(
                "`{}` ended with {}",
                first_words(command),
                output.status
            ))),
        }
    }
}

/// Converts the kernel's name for an architecture to the name that Debian's packages use. Other names stay as they are.
fn debian_architecture(said: &str) -> String {
    match said {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "armv7l" => "armhf",
        other => other,
    }
    .to_owned()
}

fn first_words(command: &str) -> String {
    let words: Vec<&str> = command.split_whitespace().take(3).collect();
    words.join(" ")
}
