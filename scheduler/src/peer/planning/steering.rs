//! Tells placement where the services of projects belong that have no data: see `capacity/steering.rs`.

use std::sync::Arc;

use crate::{
    capacity,
    peer::{
        Knowledge,
        orders::volume::survey::{self, Purpose},
    },
    placement::PREFERRED_LABEL,
};

/// Nodes below this level of features let newcomers draw a running app, which restarts it.
const STAYING_LEVEL: u32 = 7;

/// Adds preferences to the input for the next plan. All nodes count as refusing a slot that must wait for room.
pub(super) fn steer(known: &mut Knowledge) {
    known.placing.crowded_out.clear();
    let input = &known.placing.input;
    if !input.version.has_preferences()
        || !input
            .services
            .values()
            .any(|spec| capacity::is_steered(spec))
    {
        return;
    }
    let cluster = survey::cluster(known, Purpose::Steering);
    let mut members = known.desired.catalog.roster().values();
    let has_older = members.any(|node| node.facts.lacks_level(STAYING_LEVEL));
    let input = &mut known.placing.input;
    for (part, node) in cluster.steer(has_older.then_some(&input.newcomers)) {
        for (service, slot) in &part.slots {
            if let Some((node, spec)) = node.zip(input.services.get_mut(service)) {
                Arc::make_mut(spec)
                    .labels
                    .insert(PREFERRED_LABEL.to_owned(), node.to_string());
            } else {
                for key in part.targets.iter().map(|node| (*service, *slot, *node)) {
                    input
                        .refusals
                        .insert(key, format!("{} for its app", crate::capacity::NO_ROOM));
                    known.placing.crowded_out.insert(key);
                }
            }
        }
    }
}
