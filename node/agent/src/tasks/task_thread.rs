//! The thread that starts and ends tasks.
//!
//! Before a task starts, its secrets are decrypted and its files are written. The owner of the peer must not wait for
//! that. One thread does it all, so the requests about a task stay in their order.

use std::{
    sync::{Arc, mpsc},
    time::Duration,
};

use shoal_runtime::Assignment;
use shoal_scheduler::{file::TaskFile, task::TaskId};

use super::{Runtimes, task_files::TaskFiles};

enum Request {
    Prepare(Box<Assignment>),
    Start(Box<Assignment>, Vec<TaskFile>),
    Stop(TaskId),
    Remove(TaskId),
    Clear(TaskId),
}

/// Passes requests about tasks to the runtimes.
pub(crate) struct TaskThread {
    runtimes: Runtimes,
    /// `None` only while the thread ends.
    requests: Option<mpsc::Sender<Request>>,
    thread: Option<std::thread::JoinHandle<()>>,
}

impl TaskThread {
    pub(crate) fn start(runtimes: Runtimes, files: Arc<TaskFiles>) -> Result<Self, String> {
        let (requests, requested) = mpsc::channel();
        let direct = runtimes.clone();
        let work = move || {
            for request in requested {
                match request {
                    Request::Prepare(launch) => runtimes.prepare(*launch),
                    Request::Start(mut launch, task_files) => {
                        launch.files = files.place(&launch, task_files);
                        runtimes.start(*launch);
                    }
                    Request::Stop(task) => runtimes.stop(task),
                    Request::Remove(task) => {
                        files.folder.clear(task);
                        runtimes.remove(task);
                    }
                    Request::Clear(task) => files.folder.clear(task),
                }
            }
        };
        let thread = Some(crate::system::thread::start("shoal-tasks", work)?);
        let requests = Some(requests);
        Ok(Self {
            runtimes: direct,
            requests,
            thread,
        })
    }

    /// Prepares a task that will start later.
    pub(crate) fn prepare(&self, launch: Assignment) {
        self.send(Request::Prepare(Box::new(launch)));
    }

    /// Places the secrets and configs of a task, and starts it.
    pub(crate) fn launch(&self, launch: Assignment, files: Vec<TaskFile>) {
        self.send(Request::Start(Box::new(launch), files));
    }

    /// Tells a task's fence that the lease was renewed. This does not wait for other requests, which may take long.
    pub(crate) fn extend(&self, task: TaskId, until: Duration, may_thaw: bool) {
        self.runtimes.extend(task, until, may_thaw);
    }

    /// What is wrong with a task that goes on.
    pub(crate) fn trouble(&self, task: TaskId) -> Option<String> {
        self.runtimes.trouble(task)
    }

    pub(crate) fn stop(&self, task: TaskId) {
        self.send(Request::Stop(task));
    }

    pub(crate) fn remove(&self, task: TaskId) {
        self.send(Request::Remove(task));
    }

    /// Removes the secrets and configs of a task that has ended.
    pub(crate) fn clear_files(&self, task: TaskId) {
        self.send(Request::Clear(task));
    }

    fn send(&self, request: Request) {
        if let Some(requests) = &self.requests {
            // The thread ends only with this struct.
            let _ = requests.send(request);
        }
    }
}

impl Drop for TaskThread {
    /// Waits until all requests are carried out. Otherwise a task could start after the agent's next run has listed the
    /// existing tasks.
    fn drop(&mut self) {
        self.requests = None;
        if let Some(thread) = self.thread.take() {
            // An error means that the thread has panicked, which was reported then.
            let _ = thread.join();
        }
    }
}
