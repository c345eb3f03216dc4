//! The connection to a container engine, which may be lost and come back.

use std::{
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, UNIX_EPOCH},
};

use bollard::{API_DEFAULT_VERSION, ClientVersion, Docker, errors::Error};
use tokio::sync::watch;

use super::{EngineFacts, error::EngineError};

/// How long most requests may wait for the beginning of the engine's answer. Starting a container from a slow SD card
/// may take a long time.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(120);
/// The oldest API version with everything that Shoal needs: that of Docker 20.10.
const OLDEST: ClientVersion = ClientVersion {
    major_version: 1,
    minor_version: 41,
};
const NO_ANSWER: &str = "it does not answer";
const NOT_RUNNING: &str = "it is not running";
const NO_ACCESS: &str = "the agent's user may not use it; run the agent as root";

/// An engine that may be absent.
pub(super) struct Engine {
    socket: PathBuf,
    docker: watch::Sender<Option<Docker>>,
    /// How many times the connection was lost.
    losses: AtomicU64,
    /// Whether a task has waited for the lost engine in vain.
    is_given_up: watch::Sender<bool>,
}

/// Why an engine can't be used.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub(super) enum NoEngine {
    #[error("the container engine at {} can't be used: {words}", socket.display())]
    Absent { socket: PathBuf, words: String },
    #[error("the engine at {} speaks API {version} only: Shoal needs {} (Docker 20.10) or newer", socket.display(), OLDEST)]
    TooOld {
        socket: PathBuf,
        version: ClientVersion,
    },
    #[error("the engine at {} runs containers for {os}, but Shoal needs one for Linux", socket.display())]
    OtherSystem { socket: PathBuf, os: String },
}

impl Engine {
    pub(super) fn new(socket: PathBuf) -> Self {
        Self {
            socket,
            docker: watch::Sender::new(None),
            losses: AtomicU64::new(0),
            is_given_up: watch::Sender::new(false),
        }
    }

    pub(super) fn socket(&self) -> &Path {
        &self.socket
    }

    /// Whether the engine would mount something else for this path, as Snap's Docker does outside of a few folders.
    pub(super) async fn has_another_folder_at(&self, path: &Path) -> bool {
        let comparing = async {
            let connection = tokio::net::UnixStream::connect(&self.socket).await.ok()?;
            let process = PathBuf::from(format!("/proc/{}", connection.peer_cred().ok()?.pid()?));
            // systemd or a proxy may have opened the socket.
            fs::read(process.join("comm"))
                .ok()
                .filter(|name| name == b"dockerd\n")?;
            let path = path.canonicalize().ok()?;
            let identity = |path: &Path| fs::metadata(path).map(|found| (found.dev(), found.ino()));
            Some(
                match identity(&process.join("root").join(path.strip_prefix("/").ok()?)) {
                    Ok(seen) => seen != identity(&path).ok()?,
                    Err(error) => {
                        error.kind() == io::ErrorKind::NotFound && process.join("root").exists()
                    }
                },
            )
        };
        comparing.await.unwrap_or(false)
    }

    /// When the engine started (wall time). Docker then writes a file beside its socket. `None`: there is no such file.
    pub(super) fn started_at(&self) -> Option<Duration> {
        let file = fs::metadata(self.socket.with_extension("pid")).ok()?;
        file.modified().ok()?.duration_since(UNIX_EPOCH).ok()
    }

    /// Connects to the engine and asks for its description. [`Engine::up`] returns the connection only after
    /// [`Engine::set`].
    ///
    /// Each of the three requests may take the time `limit`. Podman asks the package manager for each answer, which takes
    /// seconds on a busy machine.
    pub(super) async fn greet(&self, limit: Duration) -> Result<(Docker, EngineFacts), NoEngine> {
        let path = self.socket.display().to_string();
        let docker =
            Docker::connect_with_unix(&path, ANSWER_TIME_MAX.as_secs(), API_DEFAULT_VERSION);
        let docker = docker.map_err(|error| self.reason_of(&error))?;
        let docker = self.answer(limit, docker.negotiate_version()).await?;
        let version = docker.client_version();
        let info = self.answer(limit, docker.info()).await?;
        let engine_version = self.answer(limit, docker.version()).await?;
        let socket = self.socket.clone();
        if version < OLDEST {
            return Err(NoEngine::TooOld { socket, version });
        }
        match info.os_type.as_deref() {
            Some("linux") | None => Ok((docker, EngineFacts::of(&info, &engine_version))),
            Some(os) => Err(NoEngine::OtherSystem {
                socket,
                os: os.to_owned(),
            }),
        }
    }

    /// Waits for the answer to a request, at most for the time `limit`.
    async fn answer<T>(
        &self,
        limit: Duration,
        request: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, NoEngine> {
        match tokio::time::timeout(limit, request).await {
            Ok(answer) => answer.map_err(|error| self.reason_of(&error)),
            Err(_) => Err(self.down(NO_ANSWER)),
        }
    }

    /// Sets the connection, or `None` if the engine is lost.
    pub(super) fn set(&self, docker: Option<Docker>) {
        if docker.is_none() {
            self.losses.fetch_add(1, Ordering::Relaxed);
        }
        self.is_given_up.send_replace(false);
        self.docker.send_replace(docker);
    }

    /// How many times the connection was lost so far.
    pub(super) fn losses(&self) -> u64 {
        self.losses.load(Ordering::Relaxed)
    }

    /// A task has waited for the lost engine in vain.
    pub(super) fn give_up(&self) {
        self.is_given_up.send_replace(true);
    }

    pub(super) fn is_given_up(&self) -> bool {
        *self.is_given_up.borrow()
    }

    /// Waits until a task has waited for the lost engine in vain.
    pub(super) async fn given_up(&self) -> NoEngine {
        let mut is_given_up = self.is_given_up.subscribe();
        // This never fails, because `self` owns the sender.
        let _ = is_given_up.wait_for(|is_given_up| *is_given_up).await;
        self.down(NO_ANSWER)
    }

    /// The reason after a failed request.
    fn reason_of(&self, error: &Error) -> NoEngine {
        let trouble = EngineError::of(error);
        if trouble != EngineError::Unreachable {
            return self.down(trouble.message());
        }
        let mut cause: &(dyn std::error::Error + 'static) = error;
        while let Some(deeper) = cause.source() {
            cause = deeper;
        }
        let kind = cause.downcast_ref::<io::Error>().map(io::Error::kind);
        match (error, kind) {
            (Error::SocketNotFoundError(_), _)
            | (_, Some(io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused)) => {
                self.down(NOT_RUNNING)
            }
            // A restart would not help.
            (_, Some(io::ErrorKind::PermissionDenied)) => NoEngine::Absent {
                socket: self.socket.clone(),
                words: NO_ACCESS.to_owned(),
            },
            (Error::RequestTimeoutError, _) => self.down(NO_ANSWER),
            _ => self.down(&cause.to_string()),
        }
    }

    /// The reason, with the command that restarts the engine.
    fn down(&self, words: &str) -> NoEngine {
        // Podman runs only while somebody uses its socket.
        let unit = match self.socket.ends_with("podman.sock") {
            true => "podman.socket",
            false => "docker",
        };
        NoEngine::Absent {
            socket: self.socket.clone(),
            words: format!("{words}; restart it (`systemctl restart {unit}`)"),
        }
    }

    /// The engine, if it is available.
    pub(super) fn now(&self) -> Option<Docker> {
        self.docker.borrow().clone()
    }

    /// Waits until the engine is available.
    pub(super) async fn up(&self) -> Docker {
        let mut docker = self.docker.subscribe();
        let found = docker.wait_for(Option::is_some).await;
        let found = found.ok().and_then(|docker| docker.clone());
        match found {
            Some(docker) => docker,
            // This can't happen: `self` owns the sender.
            None => std::future::pending().await,
        }
    }
}
