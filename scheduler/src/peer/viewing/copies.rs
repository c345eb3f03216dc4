//! Shows the copies of volumes, and warns users about data that is not protected or was replaced.

use std::time::Duration;

use shoal_membership::NodeId;

use crate::{
    payload::VolumeHome,
    peer::{
        Knowledge,
        orders::volume::{copies, group::Group},
    },
    reconcile::SlotKey,
    spec::quantity,
    view::{ClusterView, CopiesView, NodeStatus, RestoreView, SnapshotView, harmless, utc},
    volume::{CopyRecord, CopyTopic, short_id},
};

/// Adds the homes, the copies, their warnings, and what pending slots wait for.
pub(in crate::peer) fn fill_in(known: &Knowledge, view: &mut ClusterView) {
    let catalog = &known.desired.catalog;
    for (slot, home) in catalog.homes() {
        let Some(spec) = catalog.services().get(&slot.0).map(|one| &one.spec) else {
            continue;
        };
        if catalog.is_left(&slot, home) {
            continue;
        }
        view.homes
            .extend(home.node.parse().map(|node| (slot, node)));
        let settings = spec.copies();
        if settings.is_none() && home.restore.is_none() {
            continue;
        }
        let copies = view_of(known, &slot, home, settings.is_some());
        let name = format!("{}.{}", spec.name, slot.1);
        view.warnings.extend(warnings(known, &name, &copies));
        let is_gone = copies
            .home
            .is_none_or(|node| known.nodes.status_of(&known.clock, &node) == NodeStatus::Down);
        let pending = view
            .pending
            .iter_mut()
            .find(|one| (one.service, one.slot) == slot);
        if let Some((pending, settings)) = pending.zip(settings).filter(|_| is_gone) {
            let outlook = outlook(known, &copies, settings.restore_after);
            if copies
                .home
                .is_none_or(|node| catalog.member(&node).is_none())
            {
                "waits for its data, whose machine was removed".clone_into(&mut pending.reason);
            }
            // With a copy, nobody should be advised to start without the data.
            let advice = pending
                .reason
                .find(". To start without")
                .filter(|_| !copies.kept.is_empty());
            pending.reason.truncate(advice.unwrap_or(usize::MAX));
            pending.reason += &format!("; {outlook}");
        }
        view.copies.push(copies);
    }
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

fn warnings(known: &Knowledge, name: &str, copies: &CopiesView) -> Vec<String> {
    let troubles = copies.troubles.iter();
    let troubles = troubles.map(|trouble| format!("copies of {name}: {trouble}"));
    let aside = copies.set_aside.iter().map(|SnapshotView { node, id, .. }| {
        let node = known.desired.name_for_people(node);
        format!(
            "a restore has replaced the data of {name}. What {node} had may be newer, and is kept as snapshot {id}. To go \
             back to it: shoal snapshot restore {id}. To delete it: shoal snapshot rm {id}"
        )
    });
    troubles.chain(aside).collect()
}

/// What happens to a slot whose home is gone.
fn outlook(known: &Knowledge, copies: &CopiesView, restore_after: Option<Duration>) -> String {
    let is_up = |node: &NodeId| *node == known.me() || known.nodes.presence.is_alive(node);
    let Some(copy) = copies.kept.iter().find(|copy| is_up(&copy.node)) else {
        return "no machine that is up has a copy".to_owned();
    };
    let (id, at) = (&copy.id, utc(copy.taken_at));
    let slot = (copies.service, copies.slot);
    let targets = Group::of(&known.desired, &slot)
        .map(|group| group.targets(&known.desired, &known.placing, &slot));
    let obstacle = targets
        .ok()
        .filter(|(targets, _)| targets.is_empty())
        .map(|(_, obstacle)| {
            let obstacle = obstacle.map_or(
                "no other manager that is up may run the task".to_owned(),
                |(_, words)| words,
            );
            format!("the copy of {at} can't be restored: {obstacle}")
        });
    match (obstacle.as_ref().or(copies.troubles.first()), restore_after) {
        (Some(trouble), _) => trouble.clone(),
        (None, None) => format!("to restore the copy of {at}: shoal snapshot restore {id}"),
        (None, Some(after)) => {
            let after =
                quantity::duration_text(i64::try_from(after.as_nanos()).unwrap_or(i64::MAX));
            format!("after {after}, the copy of {at} is restored, if most voters are up")
        }
    }
}
