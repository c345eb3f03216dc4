//! A node may vote for the cluster and for its zone. The driver stores both states together.

use shoal_membership::codec;

use super::Outbox;
use crate::{
    lease::{Granted, Kept},
    peer::{effect::Effect, input::Ticket},
};

/// What was last given to the driver.
#[derive(Debug, Default)]
pub(crate) struct Votes {
    pub(crate) kept: Kept,
    /// The encoded name of the zone and state of its voter. Empty: there is none.
    pub(crate) zone: Vec<u8>,
    /// The encoded records of mirrored volumes. Empty: there are none.
    pub(crate) records: Vec<u8>,
    pub(crate) granted: Granted,
}

impl Outbox {
    /// Writes the state of the voter of this zone, or else of the cluster.
    pub(crate) fn keep_votes(&mut self, zone: Option<&str>, kept: &Kept) -> Ticket {
        let (ticket, both) = (self.new_ticket(), &mut self.votes);
        match zone {
            Some(zone) => both.zone = codec::encode(&(zone, kept)),
            // If the disk had an old state, so had the zone's voter.
            None if both.kept.store != kept.store => {
                (both.kept, both.zone) = (kept.clone(), Vec::new())
            }
            None => both.kept = kept.clone(),
        }
        self.effects.push_back(Effect::Keep {
            ticket,
            kept: Box::new(both.kept.clone()),
        });
        ticket
    }

    pub(crate) fn hand_over_votes(&mut self, zone: Option<&str>, granted: Granted) {
        let both = &mut self.votes.granted;
        both.zone = match zone {
            Some(_) => codec::encode(&granted),
            None => std::mem::replace(both, granted).zone,
        };
        self.effects
            .push_back(Effect::HandOver(Box::new(both.clone())));
    }
}
