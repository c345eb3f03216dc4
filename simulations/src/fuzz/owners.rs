//! What only the owner of a machine can do, once the faults are over.

use std::time::Duration;

use shoal_scheduler::order::Order;

use super::{Feature, Run};
use crate::checkers::Happening;

const EVERY: Duration = Duration::from_secs(30);

impl Run<'_> {
    /// Resets machines whose admission the managers refuse, and removes nodes whose machines were wiped.
    pub(super) fn tend_machines(&mut self) {
        if self.world.now() < self.tended_at + EVERY {
            return;
        }
        self.tended_at = self.world.now();
        // Agents make views all the time. Only then do they notice since when a slot has waited.
        self.world
            .machines
            .iter_mut()
            .flat_map(|one| &mut one.peer)
            .for_each(|peer| drop(peer.view()));
        for machine in self.world.unadmitted() {
            tracing::info!(
                machine = machine + 1,
                "a person resets a machine that is no member"
            );
            self.world.wipe(machine);
            self.inform_checkers(&Happening::DiskLost { machine });
        }
        // Only volumes and the voters of zones wait for such a node.
        if ![Feature::Zones, Feature::Copies, Feature::Volumes]
            .into_iter()
            .any(|one| self.has(one))
        {
            return;
        }
        let world = &mut self.world;
        let Some(by) = world
            .running()
            .into_iter()
            .find(|one| world.accepts_orders(*one))
        else {
            return;
        };
        let roster = world.machines[by]
            .peer
            .iter()
            .flat_map(|peer| peer.roster());
        for node in Vec::from_iter(
            roster.filter(|node| world.former_ids.contains_key(node) && world.registries_agree()),
        ) {
            tracing::info!(%node, "a person removes a node whose machine was wiped");
            world.order(by, Order::RemoveNode { node, force: true });
        }
    }
}
