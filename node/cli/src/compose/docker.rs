//! Runs the docker client against the agent's socket. It knows build contexts, credentials and terminals.

use std::{io, process::Stdio};

use shoal_client::error::CliError;
use tokio::{io::AsyncWriteExt, process::Command};

use crate::session::Session;

/// `docker SUBCOMMAND`, with the streams of this process.
pub(super) fn command(session: &Session, subcommand: &str) -> Command {
    let socket = session.client.address().path();
    let socket = std::path::absolute(socket).unwrap_or_else(|_| socket.to_owned());
    let mut command = Command::new("docker");
    command
        .arg(subcommand)
        .env("DOCKER_HOST", format!("unix://{}", socket.display()));
    for name in ["DOCKER_CONTEXT", "DOCKER_TLS", "DOCKER_TLS_VERIFY"] {
        command.env_remove(name);
    }
    command
}

/// Runs a command to its end. If it fails, it has said why, and the error has only its status.
pub(super) async fn run(command: &mut Command, input: Option<&str>) -> Result<(), CliError> {
    let failure = |error: io::Error| {
        CliError::failed(format!(
            "can't run docker, which this command needs: {error}"
        ))
    };
    if input.is_some() {
        command.stdin(Stdio::piped());
    }
    let mut child = command.spawn().map_err(failure)?;
    if let Some((mut pipe, input)) = child.stdin.take().zip(input) {
        // If the command ends early, its status says so.
        let _ = pipe.write_all(input.as_bytes()).await;
    }
    exit_with(
        child
            .wait()
            .await
            .map_err(failure)?
            .code()
            .unwrap_or(1)
            .into(),
    )
}

/// The result of a command that passes on the status of another program.
pub(super) fn exit_with(status: i64) -> Result<(), CliError> {
    if status == 0 {
        Ok(())
    } else {
        Err(CliError::Status(status.try_into().unwrap_or(1)))
    }
}
