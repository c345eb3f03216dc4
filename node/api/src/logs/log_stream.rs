//! Sends the logs of one request: the existing lines, merged by time, then new lines as they come.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use shoal_runtime::{LogOptions, log_position::LogPosition};
use shoal_scheduler::{
    task::TaskState,
    view::{ClusterView, TaskKey},
};
use tokio::{sync::mpsc, task::JoinSet};

use super::{
    log_gaps,
    log_gaps::Gaps,
    log_merge,
    log_merge::{EndedLog, OpenLog},
    log_request::{LOGS_MAX, LogRequest, Scope},
};
use crate::backend::{
    handle::AgentHandle,
    log_source::{LogEvent, LogTarget, TaskLogLine},
};

/// The maximum number of lines that wait for a slow client. If there are more, reading stops until the client catches
/// up.
pub(crate) const LINES_WAITING_MAX: usize = 256;

/// While following, the positions of ended logs are remembered. If there are more than this, the positions of tasks
/// that no longer exist are forgotten.
const POSITIONS_MAX: usize = 4_096;

/// Reads the logs and sends them as frames. Dropping this future ends all reading.
pub(crate) async fn send_all(
    handle: AgentHandle,
    request: LogRequest,
    frames: mpsc::Sender<Bytes>,
) {
    let (lines, mut merged) = mpsc::channel(LINES_WAITING_MAX);
    let style = request.style;
    let reading = async move { read_all(&handle, request, lines).await };
    let writing = async move {
        while let Some(line) = merged.recv().await {
            if frames.send(style.line(&line)).await.is_err() {
                break;
            }
        }
    };
    tokio::join!(reading, writing);
}

/// Reads all logs. When following, also those of tasks that start later.
async fn read_all(handle: &AgentHandle, request: LogRequest, lines: mpsc::Sender<TaskLogLine>) {
    let mut view = handle.view.clone();
    let now = view.borrow_and_update().clone();
    let mut opened = Opened::default();
    let logs = opened.new_logs(handle, &now, request, request.query);
    let mut present = log_merge::send_past(logs, request.query.follow, &view, &lines).await;
    present.ended.drain(..).for_each(|log| opened.close(log));
    opened.say_missing(&now, &lines).await;
    if !request.query.follow {
        return;
    }
    let mut followed = JoinSet::new();
    for log in present.open.drain(..) {
        followed.spawn(pass_on(log, lines.clone()));
    }
    let later = LogOptions {
        tail: None,
        ..request.query
    };
    while !followed.is_empty() || opened.may_grow(request.scope) {
        tokio::select! {
            Some(Ok(ended)) = followed.join_next() => opened.close(ended),
            changed = view.changed(), if opened.may_grow(request.scope) => {
                let now = view.borrow_and_update().clone();
                if changed.is_err() || is_over(&now, request.scope, followed.is_empty()) {
                    break;
                }
                for log in opened.new_logs(handle, &now, request, later) {
                    followed.spawn(pass_on(log, lines.clone()));
                }
            }
            () = lines.closed() => return,
        }
        let now = view.borrow().clone();
        opened.say_missing(&now, &lines).await;
    }
}

/// Whether no more lines can come: all logs have ended, and the service or task does not exist any more.
fn is_over(view: &ClusterView, scope: Scope, all_ended: bool) -> bool {
    all_ended
        && match scope {
            Scope::Service(id) => !view.services.contains_key(&id),
            Scope::Task(id) => view.task(id).is_none(),
        }
}

/// The logs that one request has opened so far.
#[derive(Default)]
struct Opened {
    /// The tasks whose logs are being read, were read, or can't be read.
    tasks: BTreeSet<TaskKey>,
    /// The tasks whose logs are being read.
    still_open: BTreeSet<TaskKey>,
    /// How far each ended log was read. If a node comes back and reports its tasks again, no line is sent twice.
    positions: BTreeMap<TaskKey, LogPosition>,
    /// Logs that can't be read, with the reason, until the client has been told.
    missing: Vec<(LogTarget, String)>,
    gaps: Gaps,
}

impl Opened {
    /// Whether further logs may follow: those of a service's later tasks, or that of a task that has no log yet.
    fn may_grow(&self, scope: Scope) -> bool {
        matches!(scope, Scope::Service(_)) || self.tasks.is_empty()
    }

    /// Opens the logs of tasks that are new in the view. When following, tasks that have no log yet are left for later.
    fn new_logs(
        &mut self,
        handle: &AgentHandle,
        view: &Arc<ClusterView>,
        request: LogRequest,
        query: LogOptions,
    ) -> Vec<OpenLog> {
        let is_there = |task: &TaskKey| view.tasks.contains_key(task);
        self.tasks
            .retain(|task| is_there(task) || self.still_open.contains(task));
        if self.positions.len() > POSITIONS_MAX {
            self.positions.retain(|task, _| is_there(task));
        }
        let room = LOGS_MAX.saturating_sub(self.still_open.len());
        let new = request
            .targets(view)
            .filter(|target| !self.tasks.contains(&target.key()));
        let new = new.filter(|target| !query.follow || has_log(view, &target.key()));
        let new: Vec<_> = new.take(room).collect();
        self.tasks.extend(new.iter().map(LogTarget::key));
        let (lost, there): (Vec<_>, _) = new
            .into_iter()
            .partition(|target| log_gaps::is_down(view, &target.node));
        let lost = lost
            .into_iter()
            .map(|target| (target, log_gaps::DOWN.to_owned()));
        self.missing.extend(lost);
        self.still_open.extend(there.iter().map(LogTarget::key));
        let open = |target: LogTarget| {
            let position = self.positions.remove(&target.key()).unwrap_or_default();
            let mut query = query;
            if let Some(since) = position.since() {
                (query.since, query.tail) = (Some(since), None);
            }
            OpenLog::new(target, position, handle.logs.read(target, query))
        };
        there.into_iter().map(open).collect()
    }

    /// Records that a log is no longer read.
    fn close(&mut self, log: EndedLog) {
        self.still_open.remove(&log.target.key());
        self.positions.insert(log.target.key(), log.position);
        let missing = log.missing.map(|reason| (log.target, reason));
        self.missing.extend(missing);
    }

    /// Sends the client a line about missing logs: one for each node and reason.
    async fn say_missing(&mut self, view: &ClusterView, lines: &mpsc::Sender<TaskLogLine>) {
        for (target, reason) in std::mem::take(&mut self.missing) {
            if let Some(line) = self.gaps.report(view, target, &reason) {
                // The client may have gone.
                let _ = lines.send(line).await;
            }
        }
    }
}

/// Whether a task may have a log: the task has a container, has started, or has ended.
fn has_log(view: &ClusterView, task: &TaskKey) -> bool {
    let report = view.tasks.get(task).map(|task| &task.report);
    report.is_some_and(|report| report.state >= TaskState::Running || !report.container.is_empty())
}

/// Sends the lines of a followed log until it ends, or the client has gone.
async fn pass_on(mut log: OpenLog, lines: mpsc::Sender<TaskLogLine>) -> EndedLog {
    while let Some(event) = log.next().await {
        match event {
            LogEvent::Line(line) => {
                if lines.send(line).await.is_err() {
                    break;
                }
            }
            LogEvent::CaughtUp => {}
            LogEvent::Missing { reason } => return log.end(Some(reason)),
        }
    }
    log.end(None)
}
