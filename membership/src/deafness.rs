//! A node that hears nobody is deaf, cut off, or the last survivor. It can't tell which.
//!
//! So it acts on its verdicts, but does not spread them. The more members there are, the less likely all have died, and the
//! longer it waits.

use std::time::Duration;

use crate::Membership;

/// So many members may well fail together, for example on one power strip.
const FAIL_TOGETHER: usize = 4;
/// Each further member adds one suspicion time, up to this many.
const FURTHER_MAX: usize = 30;

impl Membership {
    pub(crate) fn hears_nobody(&self) -> bool {
        let limit = self.config.suspicion.max(self.config.probe_period * 2);
        self.config.local_health
            && self.now.saturating_sub(self.heard_at) > self.round_trips.stretch(limit)
    }

    /// The least time that a suspect gets now.
    pub(crate) fn patience_of_the_deaf(&self) -> Duration {
        match self.hears_nobody() {
            true => {
                self.config.suspicion
                    * u32::try_from(
                        self.view
                            .active()
                            .saturating_sub(FAIL_TOGETHER)
                            .min(FURTHER_MAX),
                    )
                    .unwrap_or(0)
            }
            false => Duration::ZERO,
        }
    }

    pub(crate) fn note_hearing(&mut self) {
        if !self.patience_of_the_deaf().is_zero() {
            self.suspicions.excuse_silence(self.now);
        }
        self.heard_at = self.now;
    }
}
