//! Watches one task from its start or adoption to its removal: reports its changes, and
//! stops or removes it on request.

use std::{fs, io, sync::Arc, time::Duration};

use shoal_scheduler::task::TaskId;
use tokio::{
    io::AsyncReadExt,
    net::UnixStream,
    sync::{mpsc, oneshot, watch},
    task::spawn_blocking,
    time::{Instant, sleep, timeout},
};
use tokio_util::task::AbortOnDropHandle;

use super::{
    ADOPTION_TIME_MAX, REMOVED, Shared,
    connection::{TaskProcess, ask_to_stop, contact},
    folder::{LaunchRecord, RunningRecord, TaskFolder},
    health::{self, Verdict},
    lost,
    moment::Moment,
    start,
};
use crate::{Assignment, Change, FoundTask, Launch, Live, proc_table, wish::Wish};

/// Pause before another attempt to read or write a task's folder.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// How long to try to read a task's record after a restart of the agent, and the pause between two attempts. The
/// starting agent waits for this.
const READ_TIME_MAX: Duration = Duration::from_secs(2);
const READ_PAUSE: Duration = Duration::from_millis(100);
/// How long to wait until the last processes of an ended task have left its cgroups, and
/// the pause between two attempts.
const CGROUP_TIME_MAX: Duration = Duration::from_secs(5);
const CGROUP_PAUSE: Duration = Duration::from_millis(20);

/// How a task came to this runtime.
pub(super) enum Origin {
    /// It is new, and must be started.
    New(Box<Assignment>),
    /// An earlier run of the agent started it. The sender reports its first state.
    Found(oneshot::Sender<FoundTask>),
}

pub(super) struct Watcher {
    shared: Arc<Shared>,
    task: TaskId,
    folder: TaskFolder,
    wishes: watch::Receiver<Wish>,
    /// Where to report the first state of an adopted task. `None` if that is done, or if the task is new.
    adopter: Option<(Launch, oneshot::Sender<FoundTask>)>,
}

impl Watcher {
    pub(super) fn new(shared: Arc<Shared>, task: TaskId, wishes: watch::Receiver<Wish>) -> Self {
        Self {
            folder: shared.folder_of(task),
            shared,
            task,
            wishes,
            adopter: None,
        }
    }

    pub(super) async fn run(mut self, origin: Origin) {
        let record = match origin {
            Origin::New(launch) => self.start(*launch).await,
            Origin::Found(adopter) => self.take_over(adopter).await,
        };
        if let Some(record) = record {
            let end = self.follow(&record).await;
            let end = self.shared.fences.end(self.task, end).await;
            self.shared.ports.release(&record.ports);
            self.tell(end);
            self.clear_cgroups().await;
        }
        self.wait_for(Wish::Remove).await;
        self.remove().await;
    }

    /// Reports a change. The first change of an adopted task goes to `adopter`, all others to the channel.
    fn tell(&mut self, change: Change) {
        let event = match self.adopter.take() {
            None => change,
            Some((launch, adopter)) => match adopter.send(FoundTask { launch, change }) {
                Ok(()) => return,
                Err(unheard) => unheard.change,
            },
        };
        self.shared.events.send(self.task, event);
    }

    /// Starts the task. `None` if it was not started. In this case, its final state has been reported.
    async fn start(&mut self, launch: Assignment) -> Option<LaunchRecord> {
        self.tell(Change::Preparing);
        let shared = self.shared.clone();
        let permit = shared.starts.acquire().await.ok()?;
        if *self.wishes.borrow() > Wish::Run {
            self.tell(Change::Exited {
                code: 0,
                error: String::new(),
                stopped: true,
                at: Moment::now().wall(),
            });
            return None;
        }
        let folder = self.folder.clone();
        let shared = self.shared.clone();
        let started = spawn_blocking(move || {
            let Shared {
                ports,
                fences,
                binary,
                ..
            } = &*shared;
            start::start(launch, &folder, ports, fences, binary)
        });
        let result = started.await;
        drop(permit);
        let reason = match result {
            Ok(Ok(prepared)) => return Some(prepared.record),
            Ok(Err(refusal)) => refusal.to_string(),
            Err(error) => format!("the start was interrupted: {error}"),
        };
        let refused = Change::Refused { reason };
        let refused = self.shared.fences.end(self.task, refused).await;
        self.tell(refused);
        None
    }

    /// Takes over the task of an earlier run. `None` if its record can't be read. In this case, the task is killed and
    /// removed: it can't be watched, and the scheduler starts another task in its place.
    async fn take_over(&mut self, adopter: oneshot::Sender<FoundTask>) -> Option<LaunchRecord> {
        match self.record().await {
            Ok(record) => {
                self.shared.ports.take(&record.ports);
                self.shared.fences.add(self.task, record.launch.fence);
                self.adopter = Some((record.launch.clone(), adopter));
                Some(record)
            }
            Err(error) => {
                let (task, folder) = (self.task, self.folder.path().display());
                tracing::warn!(%task, %folder, %error, "a task's record can't be read: the task is killed and removed");
                let cgroups = self.folder.cgroups(task);
                let _ = spawn_blocking(move || lost::kill_leftovers(task, None, &cgroups)).await;
                self.shared.wish(task, Wish::Remove);
                None
            }
        }
    }

    /// Reads the record that an earlier run of the agent wrote. Tries again for a while, unless the record is missing
    /// or damaged.
    async fn record(&self) -> io::Result<LaunchRecord> {
        let began = Instant::now();
        loop {
            match self.folder.launch() {
                Err(error) if !is_damage(&error) && began.elapsed() < READ_TIME_MAX => {
                    sleep(READ_PAUSE).await;
                }
                read => return read,
            }
        }
    }

    /// Watches the task until it has ended.
    async fn follow(&mut self, record: &LaunchRecord) -> Change {
        loop {
            match self.contact().await {
                Ok(TaskProcess::Ended(record)) => return record.change(),
                Ok(TaskProcess::Running(connection, running)) => {
                    self.attend(record, connection, &running).await;
                }
                Err(error) => {
                    let (task, folder) = (self.task, self.folder.path().display());
                    tracing::error!(%task, %folder, %error, "can't use a task's folder; trying again");
                    // Report something, because the starting agent waits for this task's state.
                    if self.adopter.is_some() {
                        self.tell(Change::Preparing);
                    }
                    sleep(RETRY_INTERVAL).await;
                }
            }
        }
    }

    async fn contact(&mut self) -> io::Result<TaskProcess> {
        let folder = self.folder.clone();
        let contact = contact(&folder, self.task);
        tokio::pin!(contact);
        if self.adopter.is_some() {
            match timeout(ADOPTION_TIME_MAX, &mut contact).await {
                Ok(result) => return result,
                Err(_) => self.tell(Change::Preparing),
            }
        }
        contact.await
    }

    /// Reports the changes of a running task until its parent is gone.
    async fn attend(
        &mut self,
        record: &LaunchRecord,
        mut connection: UnixStream,
        running: &RunningRecord,
    ) {
        let mut live = Live {
            pid: u32::try_from(running.pid).unwrap_or_default(),
            ports: record.ports.iter().copied().map(Into::into).collect(),
            addresses: Vec::new(),
            warnings: [record.warnings.clone(), running.warnings.clone()].concat(),
            since: running.started().wall(),
            container: self.task.to_string(),
        };
        for warning in &live.warnings {
            tracing::warn!(task = %self.task, service = %record.launch.service_name, "{warning}");
        }
        let (mut verdicts, _checks) = self.check(record, running, &mut live);
        let mut is_stopping = false;
        // A request that the parent has not accepted yet.
        let mut request = None;
        loop {
            if !is_stopping && *self.wishes.borrow_and_update() > Wish::Run {
                (is_stopping, request) = (true, Some("stop"));
            }
            if let Some(word) = request
                && self.ask(word).await
            {
                request = None;
            }
            tokio::select! {
                // The parent writes nothing more here. The read ends when the parent process ends.
                _ = connection.read_u8() => return,
                Some(verdict) = verdicts.recv() => match verdict {
                    Verdict::Healthy => {
                        // If this fails, a restarted agent reports the task as `Starting` until a check succeeds.
                        let first = Moment::now();
                        let _ = self.folder.write_healthy(&first);
                        live.since = first.wall();
                        self.tell(Change::Running(live.clone()));
                    }
                    Verdict::Unhealthy if is_stopping => {}
                    Verdict::Unhealthy => {
                        self.tell(Change::Unhealthy(live.clone()));
                        request = Some("unhealthy");
                    }
                },
                Ok(()) = self.wishes.changed() => {}
                () = sleep(RETRY_INTERVAL), if request.is_some() => {}
            }
        }
    }

    /// Reports whether the task is starting or running, and starts its health checks if it has any.
    fn check(
        &mut self,
        record: &LaunchRecord,
        running: &RunningRecord,
        live: &mut Live,
    ) -> (mpsc::Receiver<Verdict>, Option<AbortOnDropHandle<()>>) {
        let (sender, verdicts) = mpsc::channel(1);
        let check = record.launch.spec.container().healthcheck.clone();
        let Some(check) = check.filter(|check| check.is_active()) else {
            self.tell(Change::Running(live.clone()));
            return (verdicts, None);
        };
        let healthy = self.folder.healthy_since(running.started());
        self.tell(match healthy {
            Some(first) => {
                live.since = first.wall();
                Change::Running(live.clone())
            }
            None => Change::Starting(live.clone()),
        });
        let checks = health::watch(
            self.shared.binary.clone(),
            self.folder.path().to_owned(),
            check,
            proc_table::age(running.start_ticks).unwrap_or_default(),
            healthy.is_some(),
            sender,
        );
        let checks = AbortOnDropHandle::new(tokio::spawn(checks));
        (verdicts, Some(checks))
    }

    /// Sends a request to the parent. Returns whether the parent accepted it.
    async fn ask(&self, word: &str) -> bool {
        let answer = ask_to_stop(&self.folder, word).await;
        if let Err(error) = &answer {
            tracing::debug!(task = %self.task, %error, "can't send the request to the task's parent: {word}");
        }
        answer.is_ok()
    }

    async fn wait_for(&mut self, wish: Wish) {
        // This fails only if the runtime is being dropped, and this watcher with it.
        let _ = self.wishes.wait_for(|known| *known >= wish).await;
    }

    /// Removes the cgroups of an ended task, if its parent could not. Tries for a while, because processes that were
    /// just killed may still be in them.
    async fn clear_cgroups(&self) {
        let cgroups = self.folder.cgroups(self.task);
        let began = Instant::now();
        while let Err(error) = cgroups.remove() {
            if began.elapsed() > CGROUP_TIME_MAX {
                tracing::warn!(task = %self.task, %error, "can't remove a cgroup of an ended task");
                return;
            }
            sleep(CGROUP_PAUSE).await;
        }
    }

    async fn remove(&self) {
        self.clear_cgroups().await;
        let folder = self.folder.path().to_owned();
        let trash = self.shared.folder.join(format!("{REMOVED}{}", self.task));
        let removal = spawn_blocking(move || {
            fs::rename(&folder, &trash)?;
            fs::remove_dir_all(&trash)
        });
        match removal.await {
            Ok(Err(error)) if error.kind() != io::ErrorKind::NotFound => {
                let (task, folder) = (self.task, self.folder.path().display());
                tracing::error!(%task, %folder, %error, "can't remove the folder of a removed task");
            }
            _ => {}
        }
        self.shared.fences.remove(self.task);
        self.shared.tasks().remove(&self.task);
        self.shared.events.send(self.task, Change::Removed);
    }
}

/// Whether the record itself is damaged or missing. Other errors may pass.
fn is_damage(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::NotFound | io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof
    )
}
