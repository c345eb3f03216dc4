//! The process runtime: it runs each task as a plain process of this machine, without a container.
//!
//! It takes specs without an image or with the image `scratch` ([`ContainerSpec::is_process`]), and refuses all others.
//! Each task has a small parent process of its own (`shoal __task FOLDER`, see `parent`), which keeps the task's log
//! and exit status. So tasks survive a restart of the agent.
//!
//! The agent prepares the task's folder, starts the parent, watches it through a socket and runs the health checks.
//! `environment` lists the variables that a task gets.

mod cgroup;
mod connection;
mod environment;
mod folder;
mod health;
mod holder;
mod limits;
mod log_pieces;
mod log_reader;
mod log_record;
mod lost;
mod moment;
mod parent;
mod piece_reader;
mod ports;
mod prepare;
mod program;
mod record;
mod start;
mod start_report;
mod stop_signal;
mod user;
mod watcher;

pub use cgroup::{end_background, move_to_background};
use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs, io,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use shoal_host::{descriptors, own_binary::OWN_BINARY, priority};
use shoal_scheduler::{spec::ContainerSpec, task::TaskId};
use tokio::{
    runtime::Handle,
    sync::{Semaphore, oneshot, watch},
};
use tokio_util::{
    sync::{CancellationToken, DropGuard},
    task::TaskTracker,
};
use watcher::{Origin, Watcher};

use self::folder::TaskFolder;
use super::{
    Assignment, BoxFuture, Change, Events, FoundTask, HealthCheck, Launch, LogLines, LogOptions,
    Runtime, fence, fence::Fences, installation, wish::Wish,
};

/// The hidden subcommand that makes this binary a task's parent or program.
pub const SUBCOMMAND: &str = "__task";
/// The hidden subcommand that keeps the control group of the tasks open under systemd (see `holder`).
const HOLDER: &str = "__hold-tasks";
/// How many tasks are started at the same time. Others wait.
const STARTS_MAX: usize = 8;
/// How long adoption waits for the answer of a task's parent. A later answer is reported as an event.
const ADOPTION_TIME_MAX: Duration = Duration::from_secs(5);
/// Prefix of folders that are being removed.
const REMOVED: &str = ".removed-";

/// Runs a hidden subcommand, if this process was started for one: as a task's parent or program, as a part of a task's
/// fence, for a shared volume, or as the holder of the tasks' control group or of their sockets. Otherwise returns `None`.
/// Call it first in `main`, before any thread is started, so that these processes stay small.
#[must_use]
pub fn dispatch(arguments: impl IntoIterator<Item = OsString>) -> Option<ExitCode> {
    let mut arguments = arguments.into_iter().skip(1);
    let subcommand = arguments.next()?;
    if subcommand == HOLDER {
        return Some(holder::run());
    }
    if subcommand == super::api_sockets::SUBCOMMAND {
        // Sockets that end together with the agent are better than none.
        let _ = cgroup::outlive_agent();
        return Some(super::api_sockets::hold());
    }
    if subcommand == fence::SUBCOMMAND {
        return Some(match cgroup::outlive_agent() {
            Ok(()) => fence::run(arguments),
            Err(reason) => fence::refuse(&reason),
        });
    }
    if subcommand != SUBCOMMAND {
        // A mount that ends together with the agent is better than none.
        let outlive = || drop(cgroup::outlive_agent());
        return super::sharing::dispatch(subcommand.to_str()?, arguments, outlive);
    }
    Some(shim_main(Path::new(&arguments.next()?)))
}

/// Makes this process independent of the agent's end, as far as that is possible.
pub fn leave_agent() {
    let _ = cgroup::outlive_agent();
    let _ = nix::unistd::setsid();
}

/// Runs `shoal __task PATH`. If PATH is a folder, this process becomes the parent of the task in it. If it is a file,
/// this process becomes the program that the file describes.
pub fn shim_main(path: &Path) -> ExitCode {
    let open_files = std::env::var(environment::OPEN_FILES);
    if let Some(soft) = open_files.ok().and_then(|text| text.parse().ok()) {
        descriptors::lower(soft);
    }
    priority::lower();
    let moved = cgroup::enter_own_unit().map_err(|error| {
        format!(
            "the task will end when systemd restarts the agent, because it can't enter the control group of shoal-tasks.service: {error} (let the agent write there, and then start the task again)"
        )
    });
    match path.is_file() {
        // A parent that can't move starts its program in the same group. The program then reports the same error.
        true => program::become_program(path, moved.err().into_iter().collect()),
        false => parent::run(path),
    }
}

/// Settings of a process runtime.
#[derive(Clone, Debug)]
pub struct ProcessSettings {
    /// The agent's data directory. Tasks are in `tasks/` below it.
    pub data_dir: PathBuf,
    /// The `shoal` binary. `None` if it is the program of this process.
    pub binary: Option<PathBuf>,
}

/// The runtime for plain processes. Dropping it leaves the tasks running.
pub struct ProcessRuntime {
    shared: Arc<Shared>,
    /// Stops the watchers when dropped.
    _end: DropGuard,
}

/// The state that all watchers share.
struct Shared {
    folder: PathBuf,
    binary: PathBuf,
    events: Events,
    ports: ports::Ports,
    fences: Fences,
    starts: Semaphore,
    tasks: Mutex<BTreeMap<TaskId, watch::Sender<Wish>>>,
    watchers: TaskTracker,
    end: CancellationToken,
    handle: Handle,
}

impl Shared {
    fn tasks(&self) -> MutexGuard<'_, BTreeMap<TaskId, watch::Sender<Wish>>> {
        self.tasks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn folder_of(&self, task: TaskId) -> TaskFolder {
        TaskFolder::at(self.folder.join(task.to_string()))
    }

    /// Starts a watcher for a task that has none.
    fn watch(self: &Arc<Self>, task: TaskId, origin: Origin) {
        let (wish, wishes) = watch::channel(Wish::Run);
        let mut tasks = self.tasks();
        if tasks.contains_key(&task) {
            tracing::debug!(%task, "the task already has a watcher");
            return;
        }
        tasks.insert(task, wish);
        drop(tasks);
        let watcher = Watcher::new(self.clone(), task, wishes);
        let end = self.end.clone();
        self.watchers.spawn_on(
            async move {
                end.run_until_cancelled(watcher.run(origin)).await;
            },
            &self.handle,
        );
    }

    /// Tells a task's watcher what to do. A wish never replaces a stronger one. If the task has no watcher, reports the
    /// task as removed.
    fn wish(&self, task: TaskId, wish: Wish) {
        match self.tasks().get(&task) {
            Some(wishes) => wish.send(wishes),
            None => self.events.send(task, Change::Removed),
        }
    }
}

impl ProcessRuntime {
    /// Creates a runtime that stores its tasks in the data directory and reports their changes to `events`. Must be
    /// called within a Tokio runtime.
    ///
    /// # Errors
    /// If the folder for tasks can't be created, or the agent's name can't be created or read.
    pub fn new(settings: ProcessSettings, events: Events) -> io::Result<Self> {
        let folder = std::path::absolute(settings.data_dir.join("tasks"))?;
        TaskFolder::at(&folder).create()?;
        if cgroup::lacks_own_unit() {
            tracing::warn!(
                "shoal-tasks.service is not running: singletons can't start on this node, and tasks without a container end whenever systemd restarts this agent (run `systemctl start shoal-tasks`, and then start these tasks again)"
            );
        }
        let agent = installation::load_or_create(&settings.data_dir)?;
        let binary = settings.binary.unwrap_or_else(|| OWN_BINARY.into());
        let end = CancellationToken::new();
        let shared = Shared {
            folder,
            fences: Fences::new(&agent, binary.clone()),
            binary,
            events,
            ports: ports::Ports::default(),
            starts: Semaphore::new(STARTS_MAX),
            tasks: Mutex::default(),
            watchers: TaskTracker::new(),
            end: end.clone(),
            handle: Handle::current(),
        };
        Ok(Self {
            shared: Arc::new(shared),
            _end: end.drop_guard(),
        })
    }

    /// Lists the tasks of earlier runs. Also deletes the folders of tasks whose removal was interrupted.
    fn find_tasks(folder: &Path) -> io::Result<Vec<TaskId>> {
        let mut tasks = Vec::new();
        for entry in fs::read_dir(folder)?.flatten() {
            let name = entry.file_name();
            let Some(name) = name.to_str() else { continue };
            if name.starts_with(REMOVED) {
                if let Err(error) = fs::remove_dir_all(entry.path()) {
                    let folder = entry.path();
                    tracing::warn!(folder = %folder.display(), %error, "can't delete the files of a removed task");
                }
            } else if let Ok(task) = name.parse() {
                tasks.push(task);
            }
        }
        Ok(tasks)
    }

    async fn adopt_all(&self) -> Vec<FoundTask> {
        let folder = self.shared.folder.clone();
        let found = tokio::task::spawn_blocking(move || Self::find_tasks(&folder)).await;
        let tasks = match found {
            Ok(Ok(tasks)) => tasks,
            Ok(Err(error)) => {
                let folder = self.shared.folder.display();
                tracing::error!(%folder, %error, "can't list the tasks of earlier runs, so none is taken over");
                Vec::new()
            }
            Err(_) => Vec::new(),
        };
        let mut answers = Vec::new();
        for task in tasks {
            let (first, answer) = oneshot::channel();
            self.shared.watch(task, Origin::Found(first));
            answers.push(answer);
        }
        let mut adopted = Vec::new();
        for answer in answers {
            // No answer means that the task's record can't be read. The task is then killed and removed.
            adopted.extend(answer.await.ok());
        }
        adopted
    }
}

impl Runtime for ProcessRuntime {
    fn name(&self) -> &'static str {
        "process"
    }

    fn takes(&self, container: &ContainerSpec) -> bool {
        container.is_process()
    }

    fn adopt(&self) -> BoxFuture<'_, Vec<FoundTask>> {
        Box::pin(self.adopt_all())
    }

    fn knows(&self, task: TaskId) -> bool {
        self.shared.tasks().contains_key(&task)
    }

    /// A plain process needs nothing that takes time.
    fn prepare(&self, launch: Launch) {
        let change = match prepare::check_needs(launch.spec.container()) {
            Ok(()) => Change::Ready,
            Err(refusal) => Change::Refused {
                reason: refusal.to_string(),
            },
        };
        self.shared.events.send(launch.task, change);
    }

    fn start(&self, launch: Launch) {
        self.start_assigned(launch.into());
    }

    fn prepare_assigned(&self, assignment: Assignment) {
        self.prepare(assignment.launch);
    }

    fn start_assigned(&self, launch: Assignment) {
        self.shared.fences.add(launch.task, launch.fence);
        self.shared
            .watch(launch.task, Origin::New(Box::new(launch)));
    }

    fn stop(&self, task: TaskId) {
        self.shared.wish(task, Wish::Stop);
    }

    fn remove(&self, task: TaskId) {
        self.shared.wish(task, Wish::Remove);
    }

    fn extend(&self, task: TaskId, until: Duration) {
        self.shared.fences.extend(task, until);
    }

    fn last_check(&self, task: TaskId) -> BoxFuture<'_, Option<HealthCheck>> {
        let file = self
            .shared
            .folder_of(task)
            .path()
            .join(TaskFolder::LAST_CHECK);
        Box::pin(async move { serde_json::from_slice(&tokio::fs::read(file).await.ok()?).ok() })
    }

    fn logs(&self, task: TaskId, options: LogOptions) -> LogLines {
        let _entered = self.shared.handle.enter();
        log_reader::stream(self.shared.folder_of(task), options)
    }
}
