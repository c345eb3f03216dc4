//! Adapters for programs that were written against an earlier release.
#![allow(deprecated, reason = "the adapters use each other")]

use shoal_membership::{ClusterId, PublicKey, numbered};

use crate::{
    gossip::{Query, comparison},
    lease,
    observed::{Observed, Record},
    order::{Command, Order},
    payload::TokenRecord,
    registry::{JoinTerms, Registry, SignedBytes},
};

/// Some of the questions to a peer. Each has the same bytes as the [`Query`] of its name.
#[deprecated(note = "use `Query`")]
#[derive(Clone, Debug)]
pub enum Question {
    /// Asks in which buckets and members two peers differ.
    Compare {
        /// Bucket digests of the desired state. Empty: not asked for.
        desired: Vec<u64>,
        /// Bucket digests of the observed state. Empty: not asked for.
        observed: Vec<u64>,
        /// Digest of the member list.
        members: u64,
    },
    /// Sends what the other peer lacks, and asks for what this one lacks.
    Trade {
        /// Writes that the other peer lacks.
        writes: Vec<SignedBytes>,
        /// Records that the other peer lacks.
        records: Vec<Record>,
        /// The encoded member list, if the lists differ.
        members: Vec<u8>,
        /// Digests of the keys whose writes are wanted.
        want_writes: Vec<u64>,
        /// Digests of the names whose records are wanted.
        want_records: Vec<u64>,
    },
    /// Asks the peer to store these writes on its disk, and to confirm that.
    Hold {
        /// The writes.
        writes: Vec<SignedBytes>,
    },
    /// Asks a voter about leases. Older versions answer `NotUnderstood`.
    Lease(lease::VoterQuestion),
    /// A question of a newer version.
    Unknown,
}

numbered!(enum Question {
    1 Compare { 1 desired, 2 observed, 3 members },
    2 Trade { 1 writes, 2 records, 3 members, 4 want_writes, 5 want_records },
    3 Hold { 1 writes },
    4 Lease(1 question),
} else Unknown);

/// The question that starts a sync.
#[deprecated(note = "use `comparison`")]
#[must_use]
pub fn compare_with(registry: &Registry, observed: &Observed, members: u64) -> Question {
    match comparison(registry, observed, members) {
        Query::Compare {
            desired,
            observed,
            members,
        } => Question::Compare {
            desired,
            observed,
            members,
        },
        _ => Question::Unknown,
    }
}

/// Stands between the id of a token and its zone in an [`Order`].
const BEFORE_ZONE: char = '\0';

impl Order {
    /// [`Self::AddToken`] for a token whose machines join this zone.
    #[deprecated(note = "use `Command::AddToken`")]
    #[must_use]
    pub fn add_zone_token(id: &str, record: TokenRecord, zone: &str) -> Self {
        Self::AddToken(format!("{id}{BEFORE_ZONE}{zone}"), record)
    }
}

impl From<Order> for Command {
    fn from(order: Order) -> Self {
        match order {
            Order::By(grant, order) => Self::By(grant, Box::new((*order).into())),
            Order::AddToken(id, record) => match id.split_once(BEFORE_ZONE) {
                Some((id, zone)) => Self::AddToken {
                    id: id.to_owned(),
                    record,
                    terms: JoinTerms::new(Some(zone.to_owned()), false),
                },
                None => Self::Order(Order::AddToken(id, record)),
            },
            order => Self::Order(order),
        }
    }
}

impl Command {
    /// The same for a driver that takes only orders. `None`: no order can say this.
    #[must_use]
    pub fn into_order(self) -> Option<Order> {
        Some(match self {
            Self::Order(order) => order,
            Self::AddToken { id, record, terms } if !terms.is_worker => match terms.zone {
                Some(zone) => Order::add_zone_token(&id, record, &zone),
                None => Order::AddToken(id, record),
            },
            Self::AddToken { .. } | Self::InZone(..) => return None,
            Self::App(_) | Self::Cancel { .. } => return None,
            Self::By(grant, command) => Order::By(grant, Box::new(command.into_order()?)),
        })
    }
}

/// The earlier name of `peer::Snapshot`.
#[deprecated(note = "use `peer::Snapshot`")]
pub type Image = crate::peer::Snapshot;

/// The earlier name of `reconcile::Restarts`.
#[deprecated(note = "use `reconcile::Restarts`")]
pub type Ledger = crate::reconcile::Restarts;

/// The earlier name of `registry::Refused`.
#[deprecated(note = "use `registry::Refused`")]
pub type Rejected = crate::registry::Refused;

/// The earlier name of `view::SeparatedPair`.
#[deprecated(note = "use `view::SeparatedPair`")]
pub type Apart = crate::view::SeparatedPair;

impl crate::peer::Peer {
    /// The earlier name of `snapshot`.
    #[deprecated(note = "use `snapshot`")]
    #[must_use]
    pub fn image(&self) -> Image {
        self.snapshot()
    }
}

impl crate::peer::Input {
    /// The earlier name of `StopNode`.
    #[deprecated(note = "use `StopNode`")]
    #[allow(non_upper_case_globals, reason = "it was a variant")]
    pub const Leave: Self = Self::StopNode;

    /// The earlier name of `StopAgent`.
    #[deprecated(note = "use `StopAgent`")]
    #[allow(non_upper_case_globals, reason = "it was a variant")]
    pub const Pause: Self = Self::StopAgent;
}

impl crate::order::OrderError {
    /// The earlier name of `OnlyLabelsChange`.
    #[deprecated(note = "use `OnlyLabelsChange`")]
    #[allow(non_upper_case_globals, reason = "it was a variant")]
    pub const FileFixed: Self = Self::OnlyLabelsChange;
}

impl crate::job::Job {
    /// The earlier name of `finished_after`.
    #[deprecated(note = "use `finished_after`")]
    #[must_use]
    pub fn behind_after(&self, slot: crate::task::Slot, run: u64) -> u64 {
        self.finished_after(slot, run)
    }
}

impl crate::registry::Trust {
    /// The earlier name of `founding_key`.
    #[deprecated(note = "use `founding_key`")]
    #[must_use]
    pub fn is_founding(cluster: &ClusterId, signed: &crate::registry::Signed) -> Option<PublicKey> {
        Self::founding_key(cluster, signed)
    }
}

impl crate::view::ClusterView {
    /// The earlier name of `describe_pair`.
    #[deprecated(note = "use `describe_pair`")]
    #[must_use]
    pub fn tell_apart(&self, pair: &Apart) -> String {
        self.describe_pair(pair)
    }
}
#[cfg(test)]
mod tests {
    use shoal_membership::SecretKey;

    use super::*;

    #[test]
    fn the_released_order_for_the_token_of_a_zone_keeps_its_zone() {
        let key = SecretKey::from_seed(&[1; 32]).public();
        let record = TokenRecord {
            key,
            created_at: 0,
            ttl: None,
            uses: None,
            is_standing: false,
            is_expired: false,
        };
        let order = Order::add_zone_token("id", record.clone(), "shop");
        let command = Command::AddToken {
            id: "id".into(),
            record,
            terms: JoinTerms::new(Some("shop".into()), false),
        };
        assert_eq!(Command::from(order.clone()), command);
        assert_eq!(command.into_order(), Some(order));
    }
}
