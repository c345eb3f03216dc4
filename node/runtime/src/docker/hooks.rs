//! Runs the commands that a service wants in its container after the start, or before the stop.

use std::time::Duration;

use bollard::{
    Docker,
    exec::{CreateExecOptions, StartExecResults},
};
use futures_util::StreamExt;
use shoal_scheduler::spec::Hook;

/// The time limit for all commands after a start, and for all before a stop.
const TIME_MAX: Duration = Duration::from_secs(60);

/// Why a hook has failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum HookError {
    #[error(transparent)]
    Engine(#[from] bollard::errors::Error),
    #[error("a command has ended with status {0}")]
    Status(i64),
    #[error("the commands have not ended within {} s", TIME_MAX.as_secs())]
    Late,
}

/// Runs the commands one after another, until one fails.
pub(super) async fn run(
    docker: &Docker,
    container: &str,
    hooks: Vec<Hook>,
) -> Result<(), HookError> {
    let running = async {
        for hook in hooks {
            run_one(docker, container, hook).await?;
        }
        Ok(())
    };
    tokio::time::timeout(TIME_MAX, running)
        .await
        .unwrap_or(Err(HookError::Late))
}

/// Runs one command, without a time limit.
pub(super) async fn run_one(docker: &Docker, container: &str, hook: Hook) -> Result<(), HookError> {
    let options = CreateExecOptions {
        cmd: Some(hook.command),
        env: Some(hook.env),
        user: Some(hook.user),
        working_dir: Some(hook.dir),
        privileged: Some(hook.privileged),
        attach_stdout: Some(true),
        ..CreateExecOptions::default()
    };
    let id = docker.create_exec(container, options).await?.id;
    if let StartExecResults::Attached { mut output, .. } = docker.start_exec(&id, None).await? {
        while let Some(Ok(_)) = output.next().await {}
    }
    // A command may close its output before it ends.
    loop {
        let state = docker.inspect_exec(&id).await?;
        match (state.running, state.exit_code) {
            (Some(true), _) => tokio::time::sleep(Duration::from_millis(100)).await,
            (_, Some(0)) => return Ok(()),
            (_, status) => return Err(HookError::Status(status.unwrap_or(-1))),
        }
    }
}

/// Like [`run`], but a failure is only logged: it must not keep a container from stopping.
pub(super) async fn run_before_stop(docker: &Docker, container: &str, hooks: Vec<Hook>) {
    if let Err(error) = run(docker, container, hooks).await {
        tracing::warn!(%container, %error, "a pre_stop command has failed");
    }
}
