//! The agent's side of fences: starts them, passes on renewals, and finds out whether they killed a task.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::PathBuf,
    process::Command,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use shoal_host::{boot_time, own_binary, wall_time};
use shoal_scheduler::task::TaskId;
use tokio::{
    io::AsyncReadExt,
    runtime::Handle,
    task::spawn_blocking,
    time::{sleep, timeout},
};

use super::{
    Fence, SUBCOMMAND, Target, deadline::MARGIN, folder::FenceFolder, kill::kill_task,
    killed::Reason, request::Request, sighted::Sighted,
};
use crate::{Change, files::TaskFilesFolder, folder_socket};

/// How long to wait for an answer of a fence.
const PATIENCE: Duration = Duration::from_secs(5);
/// Exit status after SIGKILL: 128 + 9.
const KILLED: i32 = 137;
/// Replaces the engine's complaint that the file of the lease is missing.
const TOO_LATE: &str = "the service's lease ended before the task had started: this node is overloaded, or could not reach the voters";
/// Pause between two checks whether a process of a fence has ended.
const PAUSE: Duration = Duration::from_millis(50);

/// The fences of a runtime's tasks. All functions do nothing for tasks without a fence.
pub(crate) struct Fences {
    files: TaskFilesFolder,
    binary: PathBuf,
    /// When the leases of the fenced tasks end, as time since boot. For an adopted task, this is wrong until the first
    /// renewal.
    leases: Mutex<BTreeMap<TaskId, Duration>>,
    /// Tasks that the agent itself is killing, because their fences are dead.
    killing: Killing,
    handle: Handle,
}

#[derive(Clone, Default)]
struct Killing(Arc<Mutex<BTreeSet<TaskId>>>);

impl Killing {
    fn held(&self) -> MutexGuard<'_, BTreeSet<TaskId>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Fences {
    /// `agent`: the agent's name, which is unique on this machine. `binary`: the `shoal` binary. Must be called within
    /// a Tokio runtime.
    pub(crate) fn new(agent: &str, binary: PathBuf) -> Self {
        Self {
            files: TaskFilesFolder::of(agent),
            binary,
            leases: Mutex::default(),
            killing: Killing::default(),
            handle: Handle::current(),
        }
    }

    fn leases(&self) -> MutexGuard<'_, BTreeMap<TaskId, Duration>> {
        self.leases.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn folder_of(&self, task: TaskId) -> FenceFolder {
        FenceFolder::at(self.files.fences().join(task.to_string()))
    }

    /// The file without which a fenced task can't start.
    pub(crate) fn lease_file(&self, task: TaskId) -> PathBuf {
        self.folder_of(task).lease()
    }

    /// Accepts renewals for this task from now on. Call this when the task is about to start, or is adopted.
    pub(crate) fn add(&self, task: TaskId, fence: Option<Fence>) {
        if let Some(fence) = fence {
            self.leases().entry(task).or_insert(fence.until);
        }
    }

    /// The lease of a task was renewed and ends at this time.
    pub(crate) fn extend(&self, task: TaskId, until: Duration) {
        self.renew(task, until, Request::Extend(until));
    }

    /// Like [`Self::extend`], and lets a frozen task go on.
    pub(crate) fn thaw(&self, task: TaskId, until: Duration) {
        self.renew(task, until, Request::Thaw(until));
    }

    /// Lets a fence that has started freeze its task instead of killing it.
    pub(crate) fn allow_freezing(&self, task: TaskId) -> io::Result<()> {
        self.folder_of(task).allow_freezing()
    }

    /// The task must stop. If it is frozen, or its lease ends first, its fence kills it.
    pub(crate) fn forbid_freezing(&self, task: TaskId) {
        self.folder_of(task).forbid_freezing();
    }

    /// When the last freeze of a task has ended, since 1970. [`Duration::MAX`]: it has not. `None`: there was none.
    pub(crate) fn frozen_until(&self, task: TaskId) -> Option<Duration> {
        self.folder_of(task).frozen_until()
    }

    fn renew(&self, task: TaskId, until: Duration, renewal: Request) {
        let mut leases = self.leases();
        let Some(known) = leases.get_mut(&task) else {
            return;
        };
        *known = until;
        drop(leases);
        let (folder, killed_here) = (self.folder_of(task), self.killing.clone());
        self.handle.spawn(async move {
            let mut sent = send_renewal(&folder, renewal).await;
            if sent.as_ref().is_err_and(has_hung_up) {
                // The process that listens has died just now. The next attempt shows whether anything is left of the
                // fence.
                sleep(PAUSE).await;
                sent = send_renewal(&folder, renewal).await;
            }
            let Err(error) = sent else {
                return;
            };
            match error.kind() {
                // The fence has not started yet, or has ended.
                io::ErrorKind::NotFound => {}
                io::ErrorKind::ConnectionRefused => {
                    tracing::warn!(%task, "the fence of a task is dead: killing the task, because nothing else would end it when its lease ends");
                    killed_here.held().insert(task);
                    let killing = move || {
                        kill_task(&folder, &Sighted::default(), until, Reason::FenceDied);
                        folder.remove_socket();
                        killed_here.held().remove(&task);
                    };
                    // An error means that the agent is stopping.
                    let _ = spawn_blocking(killing).await;
                }
                _ => {
                    tracing::warn!(%task, %error, "the fence of a task does not answer: it will kill the task when the lease ends");
                }
            }
        });
    }

    /// Starts the fence of a task that has not started yet. Blocks until the fence works.
    ///
    /// # Errors
    /// Why the task can't have a fence, for people.
    pub(crate) fn start(&self, task: TaskId, fence: Fence) -> Result<(), String> {
        let until = self.leases().get(&task).copied().unwrap_or(fence.until);
        if until <= boot_time::now() + MARGIN {
            return Err("the lease has already ended".to_owned());
        }
        let folder = self.folder_of(task);
        let made = self.files.make_fences();
        made.and_then(|()| fs::create_dir_all(folder.path()))
            .and_then(|()| folder.write_lease(fence.lease))
            .map_err(|error| format!("{}: {error}", folder.path().display()))?;
        own_binary::leave_behind(
            Command::new(&self.binary)
                .arg(SUBCOMMAND)
                .arg(folder.path())
                .arg(until.as_millis().to_string())
                .env_clear(),
        )?;
        // Perhaps the lease was renewed while the fence started.
        let renewed = self.leases().get(&task).copied();
        if let Some(renewed) = renewed.filter(|renewed| *renewed > until) {
            self.extend(task, renewed);
        }
        Ok(())
    }

    /// Tells the fence how to recognise the task's processes. Call this before the task starts.
    ///
    /// # Errors
    /// The reason for people.
    pub(crate) fn aim(&self, task: TaskId, target: &Target) -> Result<(), String> {
        let folder = self.folder_of(task);
        let written = folder.write_target(target);
        written.map_err(|error| format!("{}: {error}", folder.path().display()))
    }

    /// Ends the fence of a task that has ended. Returns the task's last change: `change`, or that the fence killed it.
    pub(crate) async fn end(&self, task: TaskId, change: Change) -> Change {
        let is_fenced = self.leases().contains_key(&task);
        if !is_fenced {
            return change;
        }
        let folder = self.folder_of(task);
        let ended = async {
            if let Ok(mut connection) = request(&folder, Request::End).await {
                // This fails when the first process of the fence has ended.
                let _ = connection.read_u8().await;
            }
            // The report about the killing is written when the last process of the task is gone.
            while self.killing.held().contains(&task) {
                sleep(PAUSE).await;
            }
            // If the first process was killed, the second one kills the task, and then removes the socket.
            while folder.has_socket() {
                if !folder.has_fence() {
                    // Both processes are dead, for example after a reboot that did not clear the folder.
                    folder.remove_socket();
                    break;
                }
                sleep(PAUSE).await;
            }
        };
        if timeout(PATIENCE, ended).await.is_err() {
            tracing::warn!(%task, "the fence of an ended task does not end: it is frozen, or a process of the task hangs in the kernel");
        }
        self.explain(task, change)
    }

    /// Records that a task ended while its container engine did not answer. If the fence killed the task, people then
    /// read about the engine.
    pub(crate) fn record_silent_engine(&self, task: TaskId) {
        self.folder_of(task).record_silent_engine();
    }

    /// If the fence killed this task, returns a change that says so. Otherwise returns `change`.
    pub(crate) fn explain(&self, task: TaskId, change: Change) -> Change {
        let (code, at) = match change {
            Change::Exited { code, at, .. } => (code, at),
            // The fence killed the task while it started. The engine's error would only confuse people.
            Change::Refused { .. } | Change::EngineLost { .. } => (KILLED, wall_time::now()),
            _ => return change,
        };
        let folder = self.folder_of(task);
        let Some(mut killed) = folder.killed() else {
            let lease = folder.lease().display().to_string();
            return match change {
                Change::Refused { reason } if reason.contains(&lease) => Change::Refused {
                    reason: TOO_LATE.to_owned(),
                },
                other => other,
            };
        };
        if killed.reason == Reason::LeaseEnds && folder.had_silent_engine() {
            killed.reason = Reason::SilentEngine;
        }
        let age = wall_time::now().saturating_sub(at);
        let killed = killed.with_end(boot_time::now().saturating_sub(age));
        if folder.must_tell() {
            tracing::warn!(%task, "a task was {killed}");
        }
        Change::Exited {
            code,
            error: format!("task: {killed}"),
            stopped: true,
            at,
        }
    }

    /// Removes what is left of the fence of a task that is being removed.
    pub(crate) fn remove(&self, task: TaskId) {
        if self.leases().remove(&task).is_some() {
            // This fails if the fence never started. After a reboot, the folder is gone, too.
            let _ = fs::remove_dir_all(self.folder_of(task).path());
        }
    }
}

/// Whether a process ended while the agent talked to it.
fn has_hung_up(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof)
}

async fn send_renewal(folder: &FenceFolder, renewal: Request) -> io::Result<()> {
    let answer = async {
        let mut connection = request(folder, renewal).await?;
        connection.read_u8().await
    };
    timeout(PATIENCE, answer).await?.map(drop)
}

async fn request(folder: &FenceFolder, request: Request) -> io::Result<tokio::net::UnixStream> {
    let line = request.to_string();
    folder_socket::request(folder.path(), FenceFolder::CONTROL, &line).await
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::{super::killed::Killed, *};

    /// A user saw this after a power cut: the agent waited for the end of each dead fence, and then logged a warning.
    #[tokio::test]
    async fn a_fence_whose_processes_are_dead_has_ended() {
        let agent = format!("test-fences-{}", std::process::id());
        let fences = Fences::new(&agent, PathBuf::new());
        let (task, until) = (TaskId(1), Duration::ZERO);
        fences.add(task, Some(Fence { lease: 1, until }));
        let folder = fences.folder_of(task);
        fences.files.make_fences().unwrap();
        fs::create_dir_all(folder.path()).unwrap();
        // The file stays when the listener is gone.
        drop(UnixListener::bind(folder.path().join(FenceFolder::CONTROL)).unwrap());
        assert!(folder.has_socket() && !folder.has_fence());
        fences.end(task, Change::Removed).await;
        assert!(!folder.has_socket());
        let mut command = Command::new("sleep");
        let mut child = command
            .arg("1000")
            .current_dir(folder.path())
            .spawn()
            .unwrap();
        assert!(folder.has_fence());
        child.kill().unwrap();
        child.wait().unwrap();
        fences.files.remove();
    }

    /// Seen by a user: the log said that a singleton may have run twice, although it had ended before its lease.
    #[tokio::test]
    async fn the_runtime_knows_when_a_killed_task_has_ended() {
        let agent = format!("test-killed-{}", std::process::id());
        let fences = Fences::new(&agent, PathBuf::new());
        let (task, second) = (TaskId(1), Duration::from_secs(1));
        let folder = fences.folder_of(task);
        fences.files.make_fences().unwrap();
        fs::create_dir_all(folder.path()).unwrap();
        let (now, wall) = (boot_time::now(), wall_time::now());
        let killed = Killed {
            reason: Reason::LeaseEnds,
            until: now - second * 5,
            seen_at: Some(now - second * 9),
            gone_at: now,
        };
        folder.write_killed(&killed).unwrap();
        let exited = |at| Change::Exited {
            code: KILLED,
            error: String::new(),
            stopped: false,
            at,
        };
        let error = |at| match fences.explain(task, exited(at)) {
            Change::Exited { error, .. } => error,
            other => panic!("{other:?}"),
        };
        let in_time = error(wall - second * 7);
        assert!(in_time.contains("s before the lease"), "{in_time}");
        let late = error(wall);
        assert!(late.contains("s after the lease"), "{late}");
        assert!(late.contains("could not renew"), "{late}");
        // Seen by a user: after the engine had hung, the history blamed the lease, as after a fault of the network.
        fences.record_silent_engine(task);
        let hung = error(wall);
        assert!(
            hung.contains("the container engine did not answer"),
            "{hung}"
        );
        fences.files.remove();
    }
}
