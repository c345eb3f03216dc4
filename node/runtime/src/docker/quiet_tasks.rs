//! Makes the files of a task consistent for a snapshot: by a command in the task, or by a pause.
//!
//! A pause uses the freezer of the container's control group. After `docker pause`, the engine would call the container
//! unhealthy until its next check, and proxies such as Traefik would drop it.

use std::{
    collections::BTreeSet,
    fs,
    io::{self, Read, Write},
    os::unix::net::UnixStream,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use bollard::{
    exec::StartExecResults,
    models::{ContainerSummary, ContainerSummaryStateEnum, ExecConfig},
};
use futures_util::StreamExt;

use super::{EngineClient, EngineRefusal, local_volumes::refusal};
use crate::freezer::Freezer;

/// Time limit for an answer of the engine, and for a container to stand still.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(15);
/// The maximum size of an answer of the engine.
const ANSWER_BYTES_MAX: u64 = 16 << 20;
/// Only the end of a command's output is kept, in bytes.
const OUTPUT_BYTES_MAX: usize = 300;

/// A container that is paused until this is dropped. A file with its name has its id, so that another process can resume it.
pub struct Paused {
    socket: PathBuf,
    note: PathBuf,
    /// `None`: its engine has paused it, because the agent can't use its control group.
    freezer: Option<Freezer>,
}

fn container_of(note: &Path) -> String {
    note.file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}

/// Sends a request without a body, and returns the whole answer. This blocks, so that it also works while the agent ends.
fn ask(socket: &Path, request: &str) -> io::Result<String> {
    let mut engine = UnixStream::connect(socket)?;
    engine.set_read_timeout(Some(ANSWER_TIME_MAX))?;
    write!(
        engine,
        "{request} HTTP/1.0\r\nHost: engine\r\nContent-Length: 0\r\n\r\n"
    )?;
    io::read_to_string(engine.take(ANSWER_BYTES_MAX)).map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock => io::Error::new(
            io::ErrorKind::TimedOut,
            "the container engine does not answer",
        ),
        _ => error,
    })
}

/// Sends `pause` or `unpause`. Returns false if the container has ended, or is in that state already.
fn send(socket: &Path, container: &str, action: &str) -> io::Result<bool> {
    let answer = ask(socket, &format!("POST /containers/{container}/{action}"))?;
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

/// The containers that run or are paused. Unlike `inspect`, the list does not wait for a blocked container.
fn list(socket: &Path) -> io::Result<Vec<ContainerSummary>> {
    let answer = ask(socket, "GET /containers/json")?;
    let (_, body) = answer.split_once("\r\n\r\n").unwrap_or_default();
    Ok(serde_json::from_str(body)?)
}

/// `container`: a name, or the beginning of an id.
fn find<'a>(all: &'a [ContainerSummary], container: &str) -> Option<&'a ContainerSummary> {
    let name = format!("/{container}");
    let named = all
        .iter()
        .find(|one| one.names.iter().flatten().any(|other| *other == name));
    named.or_else(|| {
        all.iter()
            .find(|one| one.id.as_ref().is_some_and(|id| id.starts_with(container)))
    })
}

fn is_paused(container: &ContainerSummary) -> bool {
    container.state == Some(ContainerSummaryStateEnum::PAUSED)
}

/// It is no error if the container has ended.
fn thaw(freezer: &Freezer) -> io::Result<()> {
    match freezer.thaw() {
        Err(error) if freezer.is_frozen() => Err(error),
        _ => Ok(()),
    }
}

/// Resumes the container that a note names, and removes the note. After an error, this must be called again.
pub(super) fn resume(socket: &Path, note: &Path) -> io::Result<()> {
    let (listed, noted) = (list(socket), fs::read_to_string(note)?);
    let found = listed.iter().find_map(|all| find(all, &container_of(note)));
    // A full disk may have had room only for the name.
    let id = found.and_then(|one| one.id.as_deref()).unwrap_or(&noted);
    if found.is_some_and(is_paused) {
        send(socket, id, "unpause")?;
    } else if !id.is_empty() {
        thaw(&Freezer::of(id))?;
    }
    listed.and_then(|_| fs::remove_file(note))
}

impl Paused {
    /// Pauses containers, except those that have ended or that a user has paused. This blocks. `notes`: the folder for the
    /// files that name paused containers.
    pub fn all(
        socket: &Path,
        notes: &Path,
        containers: &BTreeSet<String>,
    ) -> io::Result<Vec<Self>> {
        if containers.is_empty() {
            return Ok(Vec::new());
        }
        // The end of an earlier pause would resume a container in the middle of this one.
        let began = Instant::now();
        while let Some(container) = containers.iter().find(|one| notes.join(one).exists()) {
            if began.elapsed() > ANSWER_TIME_MAX {
                return Err(io::Error::other(format!(
                    "container {container} is still paused for the previous snapshot"
                )));
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        let (listed, mut running) = (list(socket)?, Vec::new());
        fs::create_dir_all(notes)?;
        for container in containers {
            let note = notes.join(container);
            let found = find(&listed, container).filter(|one| !is_paused(one));
            let id = found.and_then(|one| one.id.as_deref());
            running.extend(id.map(|id| (note, id, Freezer::of(id))));
        }
        let pausing = running.into_iter();
        let paused = pausing.map(|(note, id, freezer)| Self::new(socket, note, id, freezer));
        let paused: Vec<Self> = paused
            .filter_map(Result::transpose)
            .collect::<Result<_, _>>()?;
        let mut freezers = paused.iter().filter_map(|one| one.freezer.as_ref());
        freezers.try_for_each(|freezer| freezer.await_standstill(ANSWER_TIME_MAX))?;
        Ok(paused)
    }

    /// Resumes containers. This blocks.
    pub fn end_all(paused: Vec<Self>) {
        drop(paused);
    }

    fn new(socket: &Path, note: PathBuf, id: &str, freezer: Freezer) -> io::Result<Option<Self>> {
        if freezer.is_frozen() {
            // Its fence may thaw it at any moment.
            return Err(io::Error::other(
                "it is frozen, because most machines are out of reach",
            ));
        }
        let _ = fs::File::create(&note)?.write_all(id.as_bytes());
        let paused = Self {
            socket: socket.to_owned(),
            note,
            freezer: freezer.freeze().is_ok().then_some(freezer),
        };
        Ok((paused.freezer.is_some() || send(socket, id, "pause")?).then_some(paused))
    }

    /// Whether nothing else has ended the pause, such as a restart of the container.
    #[must_use]
    pub fn holds(&self) -> bool {
        self.freezer.as_ref().is_none_or(Freezer::is_frozen)
    }

    /// Resumes the containers that an earlier run of the agent has paused. This blocks.
    pub fn resume_all(socket: &Path, notes: &Path) {
        for note in fs::read_dir(notes).into_iter().flatten().flatten() {
            drop(Self {
                socket: socket.to_owned(),
                note: note.path(),
                freezer: None,
            });
        }
    }
}

impl Drop for Paused {
    fn drop(&mut self) {
        if self.freezer.as_ref().is_some_and(|one| thaw(one).is_ok()) {
            // This fails if the guard has resumed the container.
            let _ = fs::remove_file(&self.note);
        } else if self.note.exists()
            && let Err(error) = resume(&self.socket, &self.note)
        {
            tracing::error!(container = %container_of(&self.note), %error, "can't resume a container after a snapshot: trying again every few seconds");
            let (socket, note) = (self.socket.clone(), self.note.clone());
            std::thread::spawn(move || {
                while note.exists() && resume(&socket, &note).is_err() {
                    std::thread::sleep(Duration::from_secs(3));
                }
            });
        }
    }
}

impl EngineClient {
    /// Runs a shell command in a container. Returns its exit status, and the end of its output.
    pub async fn run_in(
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
    pub async fn kill(&self, container: &str) -> Result<(), EngineRefusal> {
        let killed = self.docker()?.kill_container(container, None).await;
        killed.map_err(|error| refusal(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_is_found_by_its_name_and_by_its_short_id() {
        let all: Vec<ContainerSummary> = serde_json::from_str(r#"[{"Id": "db0123456789abcd", "Names": ["/shop-db-1"]}, {"Id": "ff", "Names": ["/db"]}]"#).unwrap();
        assert_eq!(find(&all, "db0123456789"), Some(&all[0]));
        assert_eq!(find(&all, "db"), Some(&all[1]));
        assert_eq!(find(&all, "shop"), None);
    }
}
