//! What is wrong in a cluster, as typed facts. The agent makes alarms of them, and the simulator compares them with the truth.
//!
//! A condition is a pure function of the present state, so it ends with its cause. `cause.rs` has the one table of their
//! words and times, and `alarms.rs` the one rule by which an alarm begins and ends. Nothing here decides about the cluster.

mod alarms;
mod cause;
mod data;
mod machines;
mod remedy;
mod services;
mod sites;
mod subject;

use std::time::Duration;

pub use alarms::{Alarms, OpenAlarms};
pub use cause::{Cause, Crash, Loss, NEARLY_FULL_PERCENT, ROOM_PLANNED_EVERY};
pub use remedy::remedies;
pub use services::ailment;
pub use sites::{of_addresses, of_sites};
pub use subject::Subject;

pub use crate::recovery::Remedy;
use crate::{
    recovery::DataOverview,
    view::{ClusterView, ZoneView},
};

/// Something that a person may have to know.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Condition {
    pub subject: Subject,
    pub cause: Cause,
    /// Whether work in progress explains it. It then becomes an alarm only if that work is overdue.
    pub is_planned: bool,
}

impl Condition {
    #[must_use]
    pub const fn new(subject: Subject, cause: Cause) -> Self {
        Self {
            subject,
            cause,
            is_planned: false,
        }
    }

    #[must_use]
    pub fn planned_if(self, is_planned: bool) -> Self {
        Self { is_planned, ..self }
    }
}

/// The conditions that a peer knows without its driver. `now` is the wall time since 1970.
#[must_use]
pub fn of_cluster(
    view: &ClusterView,
    overview: &DataOverview,
    zones: &[ZoneView],
    now: Duration,
) -> Vec<Condition> {
    let troubles = view.troubles(now);
    [
        machines::all(view, overview, zones, &troubles),
        services::all(view, overview, &troubles, now),
        services::of_other_zones(view, zones),
        data::all(view, overview, now),
    ]
    .concat()
}
