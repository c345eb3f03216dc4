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

/// Time limit for the engine to pause a container, or to resume it.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(15);
/// Only the end of a command's output is kept, in bytes.
const OUTPUT_BYTES_MAX: usize = 300;

/// A container that is paused until this is dropped. A file names it, so that the agent's next run can resume it.
pub(crate) struct Paused {
    socket: PathBuf,
    note: PathBuf,
}

fn container_of(note: &Path) -> String {
    note.file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}

/// Sends `pause` or `unpause` for the container that a note names. Returns whether the container has changed its state.
/// It has not if it has ended, or is in that state already. This blocks, so that it also works while the agent ends.
fn send(socket: &Path, note: &Path, action: &str) -> io::Result<bool> {
    let (container, mut answer) = (container_of(note), String::new());
    let mut engine = UnixStream::connect(socket)?;
    engine.set_read_timeout(Some(ANSWER_TIME_MAX))?;
    write!(
        engine,
        "POST /containers/{container}/{action} HTTP/1.0\r\nHost: engine\r\nContent-Length: 0\r\n\r\n"
    )?;
    engine.take(4_096).read_to_string(&mut answer)?;
    let is_needless = ["not paused", "not running", "already paused"]
        .iter()
        .any(|words| answer.contains(words));
    match answer.split(' ').nth(1) {
        Some("204") => Ok(true),
        Some("404" | "409") => Ok(false),
        _ if is_needless => Ok(false),
        _ => Err(io::Error::other(
            answer.lines().last().unwrap_or("no answer").to_owned(),
        )),
    }
}

fn resume(socket: &Path, note: &Path) -> io::Result<()> {
    send(socket, note, "unpause").and_then(|_| fs::remove_file(note))
}

impl Paused {
    /// Pauses a container. This blocks. `notes`: the folder for the files that name paused containers. `None`: the
    /// container has ended, or a user has paused it.
    pub(crate) fn new(socket: &Path, notes: &Path, container: &str) -> io::Result<Option<Self>> {
        let (socket, note) = (socket.to_owned(), notes.join(container));
        let was_ours = note.exists();
        fs::create_dir_all(notes)?;
        fs::write(&note, "")?;
        match send(&socket, &note, "pause") {
            Ok(false) if !was_ours => fs::remove_file(note).map(|()| None),
            sent => {
                // After an error, the container may be paused all the same.
                let paused = Self { socket, note };
                sent.map(|_| Some(paused))
            }
        }
    }

    /// Resumes the containers that an earlier run of the agent has paused. This blocks.
    pub(crate) fn resume_all(socket: &Path, notes: &Path) {
        for note in fs::read_dir(notes).into_iter().flatten().flatten() {
            let (socket, note) = (socket.to_owned(), note.path());
            drop(Self { socket, note });
        }
    }
}

impl Drop for Paused {
    fn drop(&mut self) {
        let Err(error) = resume(&self.socket, &self.note) else {
            return;
        };
        tracing::error!(container = %container_of(&self.note), %error, "can't resume a container after a snapshot: trying again every few seconds");
        let (socket, note) = (self.socket.clone(), self.note.clone());
        std::thread::spawn(move || {
            while note.exists() && resume(&socket, &note).is_err() {
                std::thread::sleep(Duration::from_secs(3));
            }
        });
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
