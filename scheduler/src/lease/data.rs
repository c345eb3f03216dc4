//! Leases of data: those of volumes that other nodes would restore. They differ from a singleton's in two ways.
//!
//! **They last longer.** Nobody takes the data over before its wait has ended. So the voters keep the lease for its holder
//! for a further time, the grace, in which the tasks go on without renewals. Renewals keep their usual pace, and a holder
//! that gives the lease back ends the grace. New voters wait for it before they vote alone.
//!
//! A voter that has rebooted has forgotten for whom it kept the lease. Until any grace has ended, it grants the lease only
//! to the node that its registry names as the data's home. So after a blackout, no home waits for a grace. In return, a
//! holder counts on the grace only once most voters know that it is the home.
//!
//! **They can be resumed.** A holder whose lease has ended asks for the same number again. A voter grants that only if it
//! has granted the lease to no other node since. So if the number stays, nobody else has had the lease, and frozen tasks
//! may go on at once.

use std::{collections::BTreeMap, time::Duration};

use shoal_membership::NodeId;

use super::{VoterId, Voters, length};
use crate::task::ServiceId;

/// The longest grace. A restore by hand and each change of the voters wait for it.
pub(crate) const GRACE_MAX: Duration = Duration::from_secs(50);
/// The grace is this much shorter than the wait, because the usual lease comes before it.
const LEAD: Duration = Duration::from_secs(10);

/// The leases of data, by their keys.
pub type DataLeases = BTreeMap<ServiceId, DataLease>;

/// What the registry says about a lease of data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct DataLease {
    pub(crate) home: Option<NodeId>,
    grace: Duration,
}

impl DataLease {
    /// `home`: the node that has the data, if any has. `grace`: how much longer than other leases this one lasts.
    #[must_use]
    pub fn new(home: Option<NodeId>, grace: Duration) -> Self {
        Self {
            home,
            grace: grace.min(GRACE_MAX),
        }
    }

    /// The lease of data that is restored when its home has been missing for the time `wait`.
    pub(crate) fn with_wait(home: Option<NodeId>, wait: Duration) -> Self {
        Self::new(home, wait.saturating_sub(LEAD))
    }

    /// Fewer than three voters give no grace. They must be able to hand their votes over during a shutdown.
    fn grace_from(&self, members: &[VoterId]) -> Duration {
        match members.len() {
            0..3 => Duration::ZERO,
            _ => self.grace,
        }
    }

    /// The longest grace that these voters or those before them may have given.
    #[must_use]
    pub fn grace(&self, voters: &Voters) -> Duration {
        self.grace_from(&voters.members)
            .max(self.grace_before(voters))
    }

    /// The grace for which young voters must wait.
    #[must_use]
    pub fn grace_before(&self, voters: &Voters) -> Duration {
        let before = voters.before.as_ref();
        before.map_or(Duration::ZERO, |before| self.grace_from(&before.members))
    }

    /// The part of the grace that counts for the holder.
    pub(super) fn that_counts(&self, voters: &Voters) -> Duration {
        length::that_counts(self.grace_from(&voters.members))
    }
}
