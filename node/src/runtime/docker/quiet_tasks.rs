//! Requests to the engine that make the files of a task consistent for a snapshot: a command in the task, or a pause.

use std::{
    fs,
    io::{self, Read, Write},
    os::unix::net::UnixStream,
    path::{Path, PathBuf},
    time::Duration,
};

use bollard::{exec::StartExecResults, models::ExecConfig};
use futures_util::StreamExt;

use super::{EngineClient, EngineRefusal, local_volumes::refusal};

/// Time limit for the engine to pause a container, or to let it go on.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(15);
/// Only the end of a command's output is kept, in bytes.
const OUTPUT_BYTES_MAX: usize = 300;

/// A container that is paused until this is dropped. A file names it, so that the agent's next run can let it go on.
pub(crate) struct Paused {
    socket: PathBuf,
    note: PathBuf,
    is_over: bool,
}

/// Sends `pause` or `unpause` for the container that a note names. Returns the status. This blocks, so that it also works
/// while the agent ends.
fn send(socket: &Path, note: &Path, action: &str) -> io::Result<String> {
    let container = note.file_name().unwrap_or_default().to_string_lossy();
    let mut engine = UnixStream::connect(socket)?;
    engine.set_read_timeout(Some(ANSWER_TIME_MAX))?;
    write!(
        engine,
        "POST /containers/{container}/{action} HTTP/1.1\r\nHost: engine\r\nContent-Length: 0\r\n\r\n"
    )?;
    let mut start = [0; "HTTP/1.1 204".len()];
    engine.read_exact(&mut start)?;
    Ok(String::from_utf8_lossy(&start["HTTP/1.1 ".len()..]).into_owned())
}

impl Paused {
    /// Pauses a container. This blocks. `notes`: the folder for the files that name paused containers. `None`: the container
    /// has ended, or a user has paused it.
    pub(crate) fn new(socket: &Path, notes: &Path, container: &str) -> io::Result<Option<Self>> {
        let (socket, note) = (socket.to_owned(), notes.join(container));
        fs::create_dir_all(notes)?;
        fs::write(&note, "")?;
        let mut paused = Self {
            socket,
            note,
            is_over: false,
        };
        match send(&paused.socket, &paused.note, "pause")?.as_str() {
            "204" => Ok(Some(paused)),
            "404" | "409" => {
                paused.is_over = true;
                fs::remove_file(&paused.note).map(|()| None)
            }
            status => Err(io::Error::other(format!(
                "the engine answers with status {status}"
            ))),
        }
    }

    /// Lets the containers go on that an earlier run of the agent has paused. This blocks.
    pub(crate) fn resume_all(socket: &Path, notes: &Path) {
        for note in fs::read_dir(notes).into_iter().flatten().flatten() {
            let (socket, note) = (socket.to_owned(), note.path());
            drop(Self {
                socket,
                note,
                is_over: false,
            });
        }
    }
}

impl Drop for Paused {
    fn drop(&mut self) {
        if self.is_over {
            return;
        }
        // Any answer is fine: the container may have ended meanwhile.
        match send(&self.socket, &self.note, "unpause") {
            Ok(_) => drop(fs::remove_file(&self.note)),
            Err(error) => {
                let container = self.note.file_name().unwrap_or_default().to_string_lossy();
                tracing::error!(%container, %error, "a container stays paused after a snapshot: let it go on with docker unpause");
            }
        }
    }
}

impl EngineClient {
    /// Runs a shell command in a container. Returns its exit status, and the end of its output.
    pub(crate) async fn run_in(
        &self,
        container: &str,
        command: &str,
    ) -> Result<(i64, String), EngineRefusal> {
        let docker = self.docker()?;
        let config = ExecConfig {
            cmd: Some(["/bin/sh", "-c", command].map(str::to_owned).into()),
            attach_stdout: Some(true),
            attach_stderr: Some(true),
            ..ExecConfig::default()
        };
        let ran = async {
            let id = docker.create_exec(container, config).await?.id;
            let mut end = Vec::new();
            if let StartExecResults::Attached { mut output, .. } =
                docker.start_exec(&id, None).await?
            {
                while let Some(piece) = output.next().await {
                    end.extend(piece?.into_bytes());
                    end.drain(..end.len().saturating_sub(OUTPUT_BYTES_MAX));
                }
            }
            // A command may close its output before it ends.
            loop {
                let state = docker.inspect_exec(&id).await?;
                if state.running != Some(true) {
                    return Ok((
                        state.exit_code.unwrap_or(-1),
                        String::from_utf8_lossy(&end).trim().to_owned(),
                    ));
                }
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        };
        ran.await.map_err(|error| refusal(&error))
    }

    /// Kills a container.
    pub(crate) async fn kill(&self, container: &str) -> Result<(), EngineRefusal> {
        let killed = self.docker()?.kill_container(container, None).await;
        killed.map_err(|error| refusal(&error))
    }
}
