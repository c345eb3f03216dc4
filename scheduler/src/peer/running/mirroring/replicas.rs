//! Chooses the nodes that get replicas of an image.

use std::{cmp::Reverse, collections::BTreeSet};

use shoal_membership::NodeId;

use super::app::App;
use crate::{
    mirror::{ImageStatus, REPLICAS},
    observed::Phase,
    peer::{Knowledge, orders::volume::mirrors},
    placement,
};

/// `target`: the node to which the data is moving. A current replica stays even if it seems dead: only the primary knows
/// whether it answers. A demoted primary keeps those that it has while its tasks stop, so that one of them can take over.
pub(super) fn choose(
    known: &Knowledge,
    image: &str,
    app: &App,
    status: &ImageStatus,
    target: Option<NodeId>,
) -> BTreeSet<NodeId> {
    let (desired, current) = (&known.desired, &status.header.current);
    let able = app
        .copied
        .as_ref()
        .map(|(slot, group, _)| group.targets(desired, &known.placing, slot).0)
        .unwrap_or_default();
    let mut nodes = Vec::from_iter(desired.catalog.roster().keys().copied().filter(|node| {
        *node != known.me()
            && !desired.registry.trust().is_demoted(node)
            && !desired.is_distant(node)
            && known.nodes.phase_of(&known.clock, node) != Phase::Leaving
            && (current.contains(node)
                || (known.nodes.presence.is_alive(node) && !desired.is_demoted()))
    }));
    nodes.sort_by_cached_key(|node| {
        let is_willing = status.refusals.iter().all(|(other, _)| other != node);
        let may_run = able.contains(node) || !known.placing.input.nodes.contains_key(node);
        let rank = app.copied.as_ref().map(|(slot, ..)| {
            placement::score(slot.0, slot.1, *node, placement::Weight::default())
        });
        Reverse((
            Some(*node) == target,
            is_willing,
            may_run,
            current.contains(node),
            mirrors::report_of(known, node, image).is_some(),
            rank,
        ))
    });
    nodes.into_iter().take(REPLICAS - 1).collect()
}
