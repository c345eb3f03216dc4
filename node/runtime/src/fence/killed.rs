//! The report of a fence that killed its task.

use std::{fmt, time::Duration};

use serde::{Deserialize, Serialize};

/// Why a fence killed its task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Reason {
    /// The lease was not renewed in time.
    LeaseEnds,
    /// The lease was not renewed in time, and the container engine did not answer, so it could not stop the task before.
    /// Only the agent knows this, so it replaces [`Self::LeaseEnds`].
    SilentEngine,
    /// The lease ended, and the task could not be frozen.
    NoFreeze,
    /// It was frozen in time, and had to stop before it could thaw.
    StoppedFrozen,
    /// A process of the fence died.
    FenceDied,
}

/// How a fence killed its task. Times are since boot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Killed {
    pub(super) reason: Reason,
    /// When the lease ended or would have ended.
    pub(super) until: Duration,
    /// When a process of the task was last seen. `None`: the fence is from an earlier version.
    #[serde(default)]
    pub(super) seen_at: Option<Duration>,
    /// When the last process of the task was gone. A fence only looks from time to time, and a look takes long on a
    /// busy machine. So this may be later than the end.
    pub(super) gone_at: Duration,
}

impl Killed {
    /// Corrects the time of the end. `at` is when the task ended according to its runtime, since boot. An engine may
    /// report an end too early. So `at` does not count if the fence saw a process of the task later.
    pub(super) fn with_end(self, at: Duration) -> Self {
        let looks = self.seen_at.map(|seen_at| seen_at..self.gone_at);
        let is_possible = looks.is_some_and(|looks| looks.contains(&at));
        let gone_at = if is_possible { at } else { self.gone_at };
        Self { gone_at, ..self }
    }
}

impl fmt::Display for Killed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let why = match self.reason {
            Reason::LeaseEnds => "this node could not renew the service's lease",
            Reason::SilentEngine => "the container engine did not answer when the task had to stop",
            Reason::NoFreeze => "this machine could neither reach most others nor freeze the task",
            Reason::StoppedFrozen => {
                return f.write_str(
                    "killed while it was frozen, because this machine could not reach most others",
                );
            }
            Reason::FenceDied => "a process that guards the service's lease died",
        };
        write!(f, "killed, because {why}")?;
        match self.gone_at.checked_sub(self.until) {
            Some(late) if !late.is_zero() => write!(
                f,
                ". It ended {:.3} s after the lease, so another node may have run the service at the same time",
                late.as_secs_f64()
            ),
            _ => {
                let early = self.until.saturating_sub(self.gone_at);
                write!(
                    f,
                    " (it ended {:.3} s before the lease)",
                    early.as_secs_f64()
                )
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn people_read_whether_the_task_ended_in_time() {
        let words = |gone_at_ms| {
            let killed = Killed {
                reason: Reason::LeaseEnds,
                until: Duration::from_secs(10),
                seen_at: None,
                gone_at: Duration::from_millis(gone_at_ms),
            };
            killed.to_string()
        };
        assert_eq!(
            words(9_512),
            "killed, because this node could not renew the service's lease (it ended 0.488 s before the lease)"
        );
        assert!(words(10_000).ends_with("(it ended 0.000 s before the lease)"));
        let late = words(12_250);
        assert!(
            late.contains("It ended 2.250 s after the lease, so another node may"),
            "{late}"
        );
    }

    #[test]
    fn the_runtimes_time_counts_between_two_looks_of_the_fence() {
        let ms = Duration::from_millis;
        let end = |seen_at: Option<Duration>, at: Duration| {
            let killed = Killed {
                reason: Reason::LeaseEnds,
                until: ms(10_000),
                seen_at,
                gone_at: ms(10_100),
            };
            killed.with_end(at).gone_at
        };
        let seen_at = Some(ms(9_800));
        assert_eq!(end(seen_at, ms(9_900)), ms(9_900));
        assert_eq!(end(seen_at, ms(9_000)), ms(10_100), "it was seen later");
        assert_eq!(end(seen_at, ms(99_000)), ms(10_100));
        assert_eq!(end(None, ms(9_900)), ms(10_100), "an earlier version");
    }
}
