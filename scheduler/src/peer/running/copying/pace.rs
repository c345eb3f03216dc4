//! Says how soon a round may follow the last one, from what that one has cost.

use std::time::Duration;

use crate::{recovery::RoundCost, spec::Copies};

const INTERVAL_MIN: Duration = Duration::from_secs(5);
/// With a longer `every`, a user has asked for rare copies.
const EVERY_MAX: Duration = Duration::from_secs(60);
/// Rounds may use so much of one of the home's processors.
const PROCESSOR_PERCENT: u32 = 2;
/// They may write so many bytes per second on each keeper. Blocks that an app rewrites all the time would wear its disk out.
const BYTES_PER_SECOND: u64 = 1 << 20;

/// The time between two rounds, if the budgets allow a shorter one than `every`. `pause_percent`: the volumes' `pause_share`.
pub(super) fn quick_interval(
    settings: &Copies,
    pause_percent: Option<u32>,
    (pause, cost): (Duration, RoundCost),
) -> Option<Duration> {
    // The cost of a user's command is not known, and a limited rate means a slow or metered link.
    let is_free =
        settings.every <= EVERY_MAX && settings.before.is_none() && settings.rate_max == 0;
    let needs = [
        pause.saturating_mul(100) / pause_percent.filter(|_| is_free)?,
        cost.processor.saturating_mul(100) / PROCESSOR_PERCENT,
        Duration::from_secs(cost.bytes / BYTES_PER_SECOND),
    ];
    let interval = needs.into_iter().fold(INTERVAL_MIN, Duration::max);
    (interval < settings.every).then_some(interval)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tightest_budget_sets_the_pace() {
        let settings = |every| Copies {
            count: 2,
            every: Duration::from_secs(every),
            restore_after: None,
            before: None,
            pause_max: Duration::from_secs(30),
            rate_max: 0,
        };
        for (every, percent, [pause, processor], mebibytes, expected) in [
            (60, Some(1), [0, 0], 0, Some(5)),
            (60, Some(1), [80, 100], 1, Some(8)),
            (60, Some(1), [80, 400], 1, Some(20)),
            (60, Some(1), [80, 400], 50, Some(50)),
            (60, Some(1), [700, 0], 0, None),
            (60, None, [0, 0], 0, None),
            (300, Some(1), [0, 0], 0, None),
        ] {
            let cost = RoundCost {
                processor: Duration::from_millis(processor),
                bytes: mebibytes << 20,
            };
            let found = quick_interval(
                &settings(every),
                percent,
                (Duration::from_millis(pause), cost),
            );
            assert_eq!(found, expected.map(Duration::from_secs));
        }
    }
}
