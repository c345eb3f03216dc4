//! Rules for restarts, updates and rollbacks of tasks.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::json::{nanoseconds, null_default};

/// Swarm's default for `Monitor`.
const MONITOR: Duration = Duration::from_secs(5);

/// When and how often a task that ended is started again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RestartPolicy {
    /// Which tasks are started again.
    #[serde(deserialize_with = "null_default")]
    pub condition: RestartCondition,
    /// Time before the restart. `None`: 5 s.
    #[serde(with = "nanoseconds")]
    pub delay: Option<Duration>,
    /// The maximum number of restarts for each slot and task template. `None` or 0: no limit.
    pub max_attempts: Option<u64>,
    /// The time in which restarts count towards the limit. `None` or 0: all restarts count.
    #[serde(with = "nanoseconds")]
    pub window: Option<Duration>,
}

impl RestartPolicy {
    /// Swarm's default delay.
    pub const DEFAULT_DELAY: Duration = Duration::from_secs(5);

    /// Time before the restart.
    #[must_use]
    pub fn delay(&self) -> Duration {
        self.delay.unwrap_or(Self::DEFAULT_DELAY)
    }
}

/// Which tasks are started again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RestartCondition {
    /// No tasks.
    None,
    /// Tasks that failed.
    OnFailure,
    /// All tasks that ended.
    #[default]
    #[serde(alias = "")]
    Any,
}

/// How an update or a rollback replaces the tasks of a service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct UpdateConfig {
    /// Slots that are updated at the same time. 0: all.
    #[serde(deserialize_with = "null_default")]
    pub parallelism: u64,
    /// Time between two batches, if it is longer than `monitor`.
    #[serde(with = "nanoseconds")]
    pub delay: Option<Duration>,
    /// The reaction to too many failures.
    #[serde(deserialize_with = "null_default")]
    pub failure_action: FailureAction,
    /// The time after a task's start in which a failure of the task counts as a failure of the update. `None`: 5 s.
    #[serde(with = "nanoseconds")]
    pub monitor: Option<Duration>,
    /// The share of tasks that may fail, from 0 to 1.
    #[serde(deserialize_with = "null_default")]
    pub max_failure_ratio: f64,
    /// Whether the old task stops before the new one starts. The order of a service's `update_config` also applies when
    /// a task moves to another node: see [`ServiceSpec::moves_stop_first`](super::ServiceSpec::moves_stop_first).
    #[serde(deserialize_with = "null_default")]
    pub order: UpdateOrder,
}

impl UpdateConfig {
    /// The time after a task's start in which a failure of the task counts as a failure of the update.
    #[must_use]
    pub fn monitor(&self) -> Duration {
        self.monitor.unwrap_or(MONITOR)
    }
}

impl Default for UpdateConfig {
    fn default() -> Self {
        Self {
            parallelism: 1,
            delay: None,
            failure_action: FailureAction::Pause,
            monitor: None,
            max_failure_ratio: 0.0,
            order: UpdateOrder::Unset,
        }
    }
}

/// The reaction to too many failures of an update.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FailureAction {
    /// Pause the update.
    #[default]
    #[serde(alias = "")]
    Pause,
    /// Continue the update.
    Continue,
    /// Return to the previous spec.
    Rollback,
}

/// Whether the old task stops before the new one starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum UpdateOrder {
    /// The spec doesn't say. Then updates stop the old task first.
    #[default]
    #[serde(rename = "")]
    Unset,
    /// The old task stops first.
    StopFirst,
    /// The new task starts first.
    StartFirst,
}
