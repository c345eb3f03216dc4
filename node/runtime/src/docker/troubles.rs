//! Remembers what is wrong with a task that goes on. It becomes the error in the task's report, and so an alarm.

use shoal_scheduler::task::TaskId;

use super::{
    EngineClient,
    watcher::Watcher,
    watchers::{Shared, Trouble},
};

impl EngineClient {
    /// Reports a trouble until the task ends, or until the container `cause` is removed. An earlier trouble stays.
    pub fn report_trouble(&self, task: TaskId, words: String, cause: Option<String>) {
        if let Some(shared) = &self.0 {
            shared.change(task, |task| {
                if task.trouble.is_none() {
                    (task.trouble, task.has_news) = (Some(Trouble { words, cause }), true);
                    task.watched.look.notify_one();
                }
            });
        }
    }
}

impl Shared {
    pub(super) fn end_troubles_of(&self, container: &str) {
        for task in self.tasks().values_mut() {
            if task
                .trouble
                .take_if(|one| one.cause.as_deref() == Some(container))
                .is_some()
            {
                task.has_news = true;
                task.watched.look.notify_one();
            }
        }
    }
}

impl Watcher {
    /// Reports the task's state again if its trouble has changed.
    pub(super) fn tell_trouble(&self) {
        if self
            .shared
            .change(self.task(), |task| std::mem::take(&mut task.has_news))
            == Some(true)
            && let Some(told) = &self.told
        {
            self.shared.events.send(self.task(), told.clone());
        }
    }
}
