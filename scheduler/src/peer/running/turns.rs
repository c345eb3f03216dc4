//! Decides which node records the end of an update. All managers make the same finding, and take turns to record it.

use std::{collections::BTreeSet, time::Duration};

use shoal_membership::NodeId;

use crate::peer::knowledge::Knowledge;
use crate::{
    peer::knowledge::Placing,
    placement::{self, Weight},
    task::{ServiceId, Slot},
    update::SlotSeen,
};

/// The time between two turns.
const TURN: Duration = Duration::from_secs(1);
/// The maximum number of turns that a node waits.
const TURNS_MAX: usize = 10;
/// How long a node leaves a success to the managers that run the new tasks. By then, the death of their agents is known.
const FOR_WITNESSES: Duration = Duration::from_secs(30);

/// How long this node waits before it records a finding about a service.
///
/// A report that a task runs may be the last one of an agent that has died, and the task may have crashed since. So a
/// success is first recorded by a node that sees a new task itself.
pub(super) fn wait(
    placing: &Placing,
    me: NodeId,
    service: ServiceId,
    slots: &[(Slot, SlotSeen)],
    is_success: bool,
) -> Duration {
    let nodes = &placing.input.nodes;
    let is_manager = |node: &NodeId| nodes.get(node).is_some_and(|known| !known.is_demoted);
    let updated = slots
        .iter()
        .filter(|(_, seen)| is_success && seen.updated_since.is_some());
    let owners = updated.filter_map(|(slot, _)| *placing.slots.get(&(service, *slot))?);
    let witnesses: BTreeSet<NodeId> = owners.filter(is_manager).collect();
    if witnesses.contains(&me) {
        return turn_among(witnesses.into_iter(), me, service);
    }
    let turn = turn_among(nodes.keys().copied().filter(is_manager), me, service);
    if witnesses.is_empty() {
        turn
    } else {
        FOR_WITNESSES + turn
    }
}

/// The order of the nodes differs by service.
fn turn_among(nodes: impl Iterator<Item = NodeId>, me: NodeId, service: ServiceId) -> Duration {
    let rank = |node| placement::score(service, Slot::Node(node), node, Weight::default());
    let own = rank(me);
    TURN * nodes
        .filter(|node| rank(*node) > own)
        .take(TURNS_MAX)
        .count() as u32
}

/// The same for a service that runs in each zone. The centre hears all zones first.
pub(super) fn in_fleet(known: &Knowledge, service: ServiceId) -> Duration {
    let (desired, centre) = (&known.desired, known.desired.catalog.centre());
    let is_central = desired.zone() == centre;
    let turn = turn_among(
        desired.promoted().filter(|node| {
            known.nodes.presence.is_alive(node)
                && (desired.catalog.zone_of(node) == centre) == is_central
        }),
        known.me(),
        service,
    );
    if is_central {
        turn
    } else {
        TURN * TURNS_MAX as u32 + turn
    }
}
