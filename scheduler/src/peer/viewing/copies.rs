//! Shows the copies of volumes, and warns users about data that is not protected or was replaced.

use std::time::Duration;

use shoal_membership::NodeId;

use crate::{
    payload::VolumeHome,
    peer::{Knowledge, orders::volume::copies},
    reconcile::SlotKey,
    view::{ClusterView, CopiesView, RestoreView, SnapshotView, harmless},
    volume::{CopyRecord, CopyTopic, short_id},
};

/// Adds the homes, the copies and their warnings.
pub(in crate::peer) fn fill_in(known: &Knowledge, view: &mut ClusterView) {
    let catalog = &known.desired.catalog;
    for (slot, home) in catalog.homes() {
        if !catalog.is_left(&slot, home) {
            view.homes
                .extend(home.node.parse().map(|node| (slot, node)));
        }
        if let Some((copies, warnings)) = of_slot(known, &slot, home, "") {
            view.warnings.extend(warnings);
            view.copies.push(copies);
        }
    }
}

/// The copies of a slot, and the warnings about them. `ending` follows the slot's name.
pub(super) fn of_slot(
    known: &Knowledge,
    slot: &SlotKey,
    home: &VolumeHome,
    ending: &str,
) -> Option<(CopiesView, Vec<String>)> {
    let catalog = &known.desired.catalog;
    let spec = &catalog.services().get(&slot.0)?.spec;
    let gets_copies = spec.copies().is_some();
    if catalog.is_left(slot, home) || !(gets_copies || home.restore.is_some()) {
        return None;
    }
    let copies = view_of(known, slot, home, gets_copies);
    let warnings = copies.warnings(&format!("{}.{}{ending}", spec.name, slot.1), |node| {
        known.desired.name_for_people(node)
    });
    Some((copies, warnings))
}

fn view_of(known: &Knowledge, slot: &SlotKey, home: &VolumeHome, gets_copies: bool) -> CopiesView {
    let (desired, node) = (&known.desired, home.node.parse::<NodeId>().ok());
    let records = |topic| {
        desired
            .catalog
            .copies()
            .of(&desired.catalog.data_slot(slot), topic)
    };
    let snapshot = |(node, record): (NodeId, &CopyRecord)| SnapshotView {
        node,
        id: short_id(&record.snapshot),
        taken_at: Duration::from_millis(record.taken_at),
    };
    let is_up = |node: &NodeId| *node == known.me() || known.nodes.presence.is_alive(node);
    let troubles = records(CopyTopic::Trouble).filter(|(node, _)| gets_copies && is_up(node));
    let troubles = troubles.map(|(_, record)| harmless(&record.trouble));
    let worker = node.filter(|node| gets_copies && !desired.may_keep_data(node, slot.0));
    let worker = worker.map(|node| {
        let node = desired.name_for_people(&node);
        format!("{node} is a worker, and only managers make copies. To change that: shoal node promote {node}")
    });
    let aside =
        records(CopyTopic::SetAside).filter(|(node, _)| desired.catalog.member(node).is_some());
    CopiesView {
        service: slot.0,
        slot: slot.1,
        home: node,
        kept: copies::copies_of(desired, slot)
            .into_iter()
            // After a move or a restore, the home may have a copy itself. That protects nothing.
            .filter(|(keeper, _)| Some(*keeper) != node)
            // A demoted node deletes its standby, unless the home has failed.
            .filter(|(keeper, _)| {
                desired.may_keep_data(keeper, slot.0) || !node.as_ref().is_some_and(is_up)
            })
            .map(snapshot)
            .collect(),
        set_aside: aside.map(snapshot).collect(),
        troubles: troubles.chain(worker).collect(),
        restore: home.restore.as_ref().map(|restore| RestoreView {
            taken_at: Duration::from_millis(restore.taken_at),
            restored_at: Duration::from_millis(restore.restored_at),
        }),
    }
}
