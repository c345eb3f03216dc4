//! A time for each task of a node, in little memory. Usually most of the tasks have the same time, because they were
//! first seen in the same report.

use std::{sync::Arc, time::Duration};

use crate::task::TaskId;

/// A time for each task of a report.
#[derive(Clone, Debug, Default)]
pub(crate) struct Times {
    usual: Duration,
    /// The tasks with another time, sorted by id.
    exceptions: Option<Arc<Vec<(TaskId, Duration)>>>,
}

impl Times {
    /// The same time for all tasks.
    pub(crate) fn all(usual: Duration) -> Self {
        Self {
            usual,
            exceptions: None,
        }
    }

    /// The time of a task, which must be in the report.
    pub(crate) fn of(&self, task: TaskId) -> Duration {
        let exceptions = self.exceptions.as_deref().map_or(&[][..], Vec::as_slice);
        let place = exceptions.binary_search_by_key(&task, |(id, _)| *id);
        place.map_or(self.usual, |place| exceptions[place].1)
    }
}

impl FromIterator<(TaskId, Duration)> for Times {
    fn from_iter<I: IntoIterator<Item = (TaskId, Duration)>>(times: I) -> Self {
        let mut times = Vec::from_iter(times);
        // If most tasks have one time, it is the median.
        times.sort_unstable_by_key(|(_, time)| *time);
        let usual = times
            .get(times.len() / 2)
            .map_or(Duration::ZERO, |(_, time)| *time);
        times.retain(|(_, time)| *time != usual);
        times.sort_unstable();
        let exceptions = (!times.is_empty()).then(|| Arc::new(times.to_vec()));
        Self { usual, exceptions }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_task_keeps_its_time_and_only_exceptions_need_memory() {
        let all = [(5, 1), (4, 7), (3, 7), (2, 9), (1, 7)];
        let all = all.map(|(task, seconds)| (TaskId(task), Duration::from_secs(seconds)));
        let times = Times::from_iter(all);
        assert_eq!(all.map(|(task, _)| (task, times.of(task))), all);
        assert_eq!(times.exceptions.unwrap().len(), 2);
    }
}
