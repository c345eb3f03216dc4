//! What a history has shown.

use std::{fmt, time::Duration};

use crate::Said;

use super::{history::History, judge::Difference};

/// The verdict on one step.
#[derive(Debug)]
pub struct Outcome {
    /// The step, as in the text of a history.
    pub step: String,
    /// The longest time without an answer, with Shoal and with Compose.
    pub outages: [Duration; 2],
    /// Also the accepted ones.
    pub differences: Vec<Difference>,
    pub(crate) said: [Said; 2],
}

/// The steps of a history up to the first one with a fault.
#[derive(Debug)]
pub struct Report {
    /// The whole history.
    pub history: History,
    /// Steps whose needs were not met are left out.
    pub outcomes: Vec<Outcome>,
}

impl Outcome {
    /// The differences that are not accepted.
    pub fn faults(&self) -> impl Iterator<Item = &Difference> {
        self.differences
            .iter()
            .filter(|one| one.accepted_as.is_none())
    }
}

impl Report {
    /// The first step with a fault.
    #[must_use]
    pub fn failed(&self) -> Option<&Outcome> {
        self.outcomes
            .iter()
            .find(|one| one.faults().next().is_some())
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.history)?;
        let failed = self.outcomes.iter().enumerate();
        for (index, outcome) in failed.filter(|(_, one)| one.faults().next().is_some()) {
            write!(f, "\n  after step {}, {}:", index + 1, outcome.step)?;
            outcome
                .faults()
                .try_for_each(|one| write!(f, "\n    {one}"))?;
            for (side, said) in ["Shoal", "Compose"].iter().zip(&outcome.said) {
                let lines = Vec::from_iter(said.out.lines().chain(said.err.lines()));
                let shown = if said.status == 0 && *side == "Compose" {
                    0
                } else {
                    6
                };
                for line in &lines[lines.len().saturating_sub(shown)..] {
                    write!(f, "\n      {side}: {line:.400}")?;
                }
            }
        }
        Ok(())
    }
}
