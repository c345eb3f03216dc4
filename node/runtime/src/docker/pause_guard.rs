//! Ends a pause for a snapshot if the agent dies or hangs during it: `shoal __resume SECONDS SOCKET NOTE...`.

use std::{
    collections::BTreeSet,
    ffi::OsString,
    io::{self, Read},
    path::{Path, PathBuf},
    process::{ExitCode, Stdio},
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use shoal_host::own_binary::OWN_BINARY;
use tokio::process::{Child, Command};

use super::quiet_tasks::resume;

/// The time for pausing and resuming, beside the work in the pause.
const MARGIN: Duration = Duration::from_secs(30);
/// A process that resumes containers when the agent has ended, or their pause takes too long. Dropping this kills it.
pub struct PauseGuard {
    _process: Child,
    began: Instant,
    limit: Duration,
}

impl PauseGuard {
    /// The hidden subcommand for which the program must call [`Self::run`].
    pub const SUBCOMMAND: &str = "__resume";

    /// Call this before [`Paused::all`](super::Paused::all), with the same arguments. `limit`: the time for the work in the pause.
    ///
    /// # Errors
    /// If the process can't start.
    pub fn start(
        socket: &Path,
        notes: &Path,
        containers: &BTreeSet<String>,
        limit: Duration,
    ) -> io::Result<Self> {
        let (began, limit) = (
            Instant::now(),
            Duration::from_secs(limit.saturating_add(MARGIN).as_secs()),
        );
        let _process = Command::new(OWN_BINARY)
            .args([Self::SUBCOMMAND, &limit.as_secs().to_string()])
            .arg(socket)
            .args(containers.iter().map(|one| notes.join(one)))
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        Ok(Self {
            _process,
            began,
            limit,
        })
    }

    /// Whether it may have ended the pause.
    #[must_use]
    pub fn is_overdue(&self) -> bool {
        self.began.elapsed() >= self.limit
    }

    /// Runs the process. `None`: the arguments are wrong.
    pub fn run(mut arguments: impl Iterator<Item = OsString>) -> Option<ExitCode> {
        let limit = Duration::from_secs(arguments.next()?.to_str()?.parse().ok()?);
        let socket = &PathBuf::from(arguments.next()?);
        let (closed, end) = mpsc::channel();
        // The agent never writes, so this returns when it has ended.
        thread::spawn(move || closed.send(io::stdin().read(&mut [0]).is_ok()));
        let _ = end.recv_timeout(limit);
        thread::scope(|scope| {
            for note in arguments.map(PathBuf::from) {
                // If this fails, the agent's next run tries again.
                scope.spawn(move || resume(socket, &note).is_ok());
            }
        });
        Some(ExitCode::SUCCESS)
    }
}
