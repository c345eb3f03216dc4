//! Decides which leases a demoted node may have. It may be in other hands, and could keep a singleton from running.
//!
//! It gets a new lease only if the plan gives it the singleton. If the plan then gives the singleton to another node,
//! the demoted node may renew its lease for a while (`HANDOVER`). So its task goes on while the successor gets the
//! image. If that takes longer, the lease ends, and the singleton does not run until the successor is ready.

use std::{collections::BTreeMap, time::Duration};

use shoal_membership::NodeId;

use super::Leases;
use crate::{
    lease::Request,
    peer::{
        Knowledge,
        knowledge::{Desired, Placing, leased::lease_of},
    },
    task::{ServiceId, Slot},
};

/// How long a demoted node may renew a lease after the plan has given the singleton to another node.
const HANDOVER: Duration = Duration::from_secs(180);

/// The demoted nodes that have the lease of a singleton which the plan gives to another node, and since when (since
/// boot).
#[derive(Debug, Default)]
pub(super) struct Departing(BTreeMap<(ServiceId, NodeId), Duration>);

impl Leases {
    /// Removes the leases that a demoted node must not have from its request. If the node has such a lease, this voter
    /// does not renew it, so it ends.
    pub(super) fn restrict(&mut self, known: &Knowledge, from: NodeId, request: &mut Request) {
        let Request::Leases(statement) = request else {
            return;
        };
        if self.scope.trusts(&known.desired, &from) {
            return;
        }
        let (now, owners) = (
            known.clock.now.boot,
            owners_of_singletons(&known.desired, &known.placing),
        );
        let (voter, departing) = (&self.voter, &mut self.departing.0);
        statement.wanted.retain(|wanted| {
            let place = (wanted.service, from);
            let owner = owners.get(&wanted.service);
            let holder = voter.holder_of(&wanted.service, now);
            let has_it = holder.is_some_and(|(node, ..)| node == from);
            match owner {
                Some(owner) if *owner != from && has_it => {
                    let since = *departing.entry(place).or_insert(now);
                    now < since.saturating_add(HANDOVER)
                }
                _ => {
                    departing.remove(&place);
                    // Without an owner, no other node could run the singleton.
                    has_it || owner == Some(&from)
                }
            }
        });
    }
}

/// The nodes to which the plan gives the slots that need leases, by the [keys](lease_of) of their leases.
fn owners_of_singletons(desired: &Desired, placing: &Placing) -> BTreeMap<ServiceId, NodeId> {
    let services = desired.catalog.services().iter();
    let leased = services.filter(|(_, service)| service.spec.needs_lease());
    let owners = leased.flat_map(|(id, service)| {
        let slots = (1..=service.spec.mode.slots()).map(Slot::Number);
        slots.filter_map(|slot| {
            let owner = placing.slots.get(&(*id, slot)).copied().flatten()?;
            Some((lease_of(&service.spec, slot)?, owner))
        })
    });
    owners.collect()
}
