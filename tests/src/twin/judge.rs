//! Compares what the two sides show after a step.

use std::{collections::BTreeMap, fmt};

use super::{accepted, history::Facts};

/// Something that an owner or a client can see.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Aspect {
    /// Whether the step's commands have succeeded.
    ExitStatus,
    /// The containers that run on all engines, with their health.
    Engines,
    /// The same, as Shoal's sockets list them.
    Socket,
    /// The same, as `compose ps` lists them.
    Ps,
    /// The image, the variable and the schema with which the app answers.
    Answer,
    /// What the app reads in its configuration file.
    Config,
    /// Whether acknowledged writes are missing in the ledger.
    LostWrites,
    /// Whether a run has not saved its last write before the next one began, as with two writers.
    UncleanStop,
    /// Whether the owner's folder has all writes.
    Folder,
    /// Whether the ledger's program was started again.
    Restart,
    /// The longest time without an answer.
    Outage,
    /// Whether an engine has called a container unhealthy at any moment.
    UnhealthyMoment,
    /// Whether a label of a container has the password of `.env`.
    PasswordInLabels,
    /// Whether `status` has an alarm about the app. For Compose: whether a container is unhealthy or keeps crashing.
    Alarm,
}

pub(crate) type Sight = BTreeMap<Aspect, String>;

/// An aspect in which the sides differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// What differs.
    pub aspect: Aspect,
    pub(crate) shoal: String,
    pub(crate) compose: String,
    /// The name of its entry in the list of accepted differences.
    pub accepted_as: Option<&'static str>,
}

/// The moment of a comparison.
pub(crate) struct Moment<'a> {
    pub(crate) step: &'static str,
    pub(crate) before: &'a Facts,
    pub(crate) after: &'a Facts,
}

/// Aspects that only one side has don't count.
pub(crate) fn compare(moment: &Moment<'_>, shoal: &Sight, compose: &Sight) -> Vec<Difference> {
    let different = shoal.iter().filter_map(|(aspect, ours)| {
        let theirs = compose.get(aspect).filter(|theirs| *theirs != ours)?;
        let mut difference = Difference {
            aspect: *aspect,
            shoal: ours.clone(),
            compose: theirs.clone(),
            accepted_as: None,
        };
        difference.accepted_as = accepted::difference(moment, &difference);
        Some(difference)
    });
    different.collect()
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            aspect,
            shoal,
            compose,
            ..
        } = self;
        write!(
            f,
            "{aspect:?} is `{shoal}` with Shoal, and `{compose}` with Compose"
        )
    }
}
