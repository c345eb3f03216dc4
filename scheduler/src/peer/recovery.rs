//! Takes the driver's findings about data, and gives it the results of the [rule for recovery](crate::recovery).

use super::{Peer, viewing};
use crate::{
    recovery::{DataOverview, Finding},
    task::{ServiceId, Slot},
};

impl Peer {
    /// Takes a finding about the data on this machine. The next input acts on it.
    pub fn report_finding(&mut self, finding: Finding) {
        self.running.copying.note(finding);
        self.known.revisions.own += 1;
        self.known.life.idle_until = None;
    }

    /// What happens to the data of the cluster.
    #[must_use]
    pub fn data_overview(&self) -> DataOverview {
        viewing::recovery::overview(&self.known)
    }

    /// What would follow the death of the node with a slot's data, for users. `None`: the slot gets no copies.
    #[must_use]
    pub fn prospect_of(&self, service: ServiceId, slot: Slot) -> Option<String> {
        viewing::recovery::prospect(&self.known, &(service, slot))
    }
}
