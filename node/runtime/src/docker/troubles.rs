//! Remembers what is wrong with a task that goes on. It becomes the error in the task's report, and so an alarm.

use shoal_scheduler::task::TaskId;

use super::{
    EngineClient,
    watcher::Watcher,
    watchers::{Shared, Task, Trouble, Until},
};

impl EngineClient {
    /// Reports a trouble until the task ends, or until the container `cause` is removed. An earlier trouble stays.
    pub fn report_trouble(&self, task: TaskId, words: String, cause: Option<String>) {
        if let Some(shared) = &self.0 {
            let until = cause.map_or(Until::Never, Until::Removed);
            shared.begin_trouble(task, Trouble { words, until });
        }
    }
}

impl Shared {
    pub(super) fn begin_trouble(&self, task: TaskId, trouble: Trouble) {
        self.change(task, |task| {
            if task.trouble.is_none() {
                (task.trouble, task.has_news) = (Some(trouble), true);
                task.watched.look.notify_one();
            }
        });
    }

    pub(super) fn end_troubles_of(&self, container: &str) {
        let removal = Until::Removed(container.to_owned());
        for task in self.tasks().values_mut() {
            task.end_trouble(&removal);
        }
    }
}

impl Task {
    pub(super) fn end_trouble(&mut self, event: &Until) {
        if self.trouble.take_if(|one| one.until == *event).is_some() {
            self.has_news = true;
            self.watched.look.notify_one();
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
