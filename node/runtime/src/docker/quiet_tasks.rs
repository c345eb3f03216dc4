//! Requests to the engine that make the files of a task consistent for a snapshot: a command in the task, or a pause.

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

/// Time limit for the engine to pause a container, or to resume it.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(15);
/// The maximum size of an answer of the engine.
const ANSWER_BYTES_MAX: u64 = 16 << 20;
/// Only the end of a command's output is kept, in bytes.
const OUTPUT_BYTES_MAX: usize = 300;

/// A container that is paused until this is dropped. A file with its name has its id, so that another process can resume it.
pub struct Paused {
    socket: PathBuf,
    note: PathBuf,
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

/// Sends `pause` or `unpause` for the container that a note names. Returns whether the container has changed its state.
/// It has not if it has ended, or is in that state already.
fn send(socket: &Path, note: &Path, action: &str) -> io::Result<bool> {
    let answer = ask(
        socket,
        &format!("POST /containers/{}/{action}", container_of(note)),
    )?;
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

/// The freezer of the container that a note names, if the engine lists the container as paused.
fn freezer_if_paused(socket: &Path, note: &Path) -> io::Result<Option<Freezer>> {
    let all = list(socket)?;
    let found = find(&all, &container_of(note)).filter(|one| is_paused(one));
    Ok(found.and_then(|one| one.id.as_deref()).map(Freezer::of))
}

/// Resumes a container, and removes its note. After an error, this must be called again.
///
/// Docker has a deadlock if a container is paused while `docker exec` or a health check starts in it: `unpause` waits for
/// the frozen command. If `unpause` fails or times out, this function thaws the container itself. Docker still lists the container
/// as paused, and refuses to resume it unless it is frozen. So the next call freezes it again for a moment.
pub(super) fn resume(socket: &Path, note: &Path) -> io::Result<()> {
    match send(socket, note, "unpause") {
        Ok(true) => {}
        Ok(false) => {
            if let Some(freezer) = freezer_if_paused(socket, note)? {
                freezer.freeze()?;
                if !matches!(send(socket, note, "unpause"), Ok(true)) {
                    freezer.thaw()?;
                    return Err(io::Error::other(
                        "the container runs, but its engine lists it as paused",
                    ));
                }
            }
        }
        Err(error) => {
            // The notes of earlier versions are empty.
            let freezer = match fs::read_to_string(note)? {
                id if id.is_empty() => freezer_if_paused(socket, note)?,
                id => Some(Freezer::of(&id)),
            };
            return Err(match freezer.map(|freezer| freezer.thaw()) {
                Some(Ok(())) => {
                    io::Error::other(format!("{error}, so Shoal has thawed the container itself"))
                }
                _ => error,
            });
        }
    }
    fs::remove_file(note)
}

impl Paused {
    /// Pauses containers, except those that have ended or that a user has paused. This blocks. `notes`: the folder for the
    /// files that name paused containers.
    pub fn all(
        socket: &Path,
        notes: &Path,
        containers: &BTreeSet<String>,
    ) -> io::Result<Vec<Self>> {
        // The end of an earlier pause would resume a container in the middle of this one.
        let began = Instant::now();
        while let Some(container) = containers.iter().find(|one| notes.join(one).exists()) {
            if began.elapsed() > ANSWER_TIME_MAX {
                return Err(io::Error::other(format!(
                    "the engine has not resumed container {container} after the previous snapshot"
                )));
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        let listed = if containers.is_empty() {
            Vec::new()
        } else {
            list(socket)?
        };
        std::thread::scope(|scope| {
            let pausing = Vec::from_iter(
                containers
                    .iter()
                    .filter_map(|one| {
                        Some((
                            one,
                            find(&listed, one)
                                .filter(|found| !is_paused(found))?
                                .id
                                .as_ref()?,
                        ))
                    })
                    .map(|(one, id)| scope.spawn(|| Self::new(socket, notes, one, id))),
            );
            let results = pausing.into_iter().map(|thread| {
                thread
                    .join()
                    .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            });
            results.filter_map(Result::transpose).collect()
        })
    }

    /// Resumes containers at the same time. This blocks.
    pub fn end_all(paused: Vec<Self>) {
        std::thread::scope(|scope| {
            for one in paused {
                scope.spawn(|| drop(one));
            }
        });
    }

    fn new(socket: &Path, notes: &Path, container: &str, id: &str) -> io::Result<Option<Self>> {
        let (socket, note) = (socket.to_owned(), notes.join(container));
        fs::create_dir_all(notes)?;
        // A full disk may have room only for the name.
        let _ = fs::File::create(&note)?.write_all(id.as_bytes());
        match send(&socket, &note, "pause") {
            Ok(false) => {
                fs::remove_file(note)?;
                match Freezer::of(id).is_frozen() {
                    // Its fence may thaw it at any moment.
                    true => Err(io::Error::other(
                        "it is frozen, because its lease has ended",
                    )),
                    false => Ok(None),
                }
            }
            sent => {
                // After an error, the container may be paused all the same.
                let paused = Self { socket, note };
                sent.map(|_| Some(paused))
            }
        }
    }

    /// Resumes the containers that an earlier run of the agent has paused. This blocks.
    pub fn resume_all(socket: &Path, notes: &Path) {
        for note in fs::read_dir(notes).into_iter().flatten().flatten() {
            let (socket, note) = (socket.to_owned(), note.path());
            drop(Self { socket, note });
        }
    }
}

impl Drop for Paused {
    fn drop(&mut self) {
        if !self.note.exists() {
            return;
        }
        let Err(error) = resume(&self.socket, &self.note) else {
            return;
        };
        tracing::error!(container = %container_of(&self.note), %error, "the engine has not resumed a container after a snapshot: trying again every few seconds");
        let (socket, note) = (self.socket.clone(), self.note.clone());
        std::thread::spawn(move || {
            loop {
                std::thread::sleep(Duration::from_secs(3));
                if !note.exists() || resume(&socket, &note).is_ok() {
                    break;
                }
            }
        });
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
