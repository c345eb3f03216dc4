//! Shows users which machines have the writes to mirrored volumes.

use shoal_membership::NodeId;

use crate::{
    mirror::REPLICAS,
    observed::ImageReport,
    peer::{
        Knowledge,
        orders::volume::{group::Group, mirrors},
    },
    recovery::MirrorState,
    view::harmless,
};

/// `None`: the group is not mirrored.
pub(super) fn state_of(known: &Knowledge, group: &Group) -> Option<MirrorState> {
    let (desired, image) = (&known.desired, group.wanted_image(&known.desired)?);
    let report = mirrors::report_of(known, &group.from, image).unwrap_or_default();
    let is_up = |node: &NodeId| *node == known.me() || known.nodes.presence.is_alive(node);
    let nodes = report
        .current
        .iter()
        .filter(|node| **node != group.from && is_up(node) && group.is_current_on(known, node));
    let mut replicas = Vec::from_iter(nodes.map(|node| harmless(&desired.name_for_people(node))));
    replicas.sort();
    let home = desired.name_for_people(&group.from);
    let lacking = || managers(known).filter(|node| is_up(node) && !report.current.contains(node));
    let has_only_bad_disks =
        lacking().all(|node| known.nodes.data_of(&known.clock, node).has_bad_disk);
    let sick = lacking()
        .filter(|_| has_only_bad_disks)
        .filter_map(|node| Some((*node, known.sickness_of(node)?)));
    let cause = match report
        .refusals
        .iter()
        .cloned()
        .chain(sick)
        .find(|(node, _)| is_up(node))
    {
        Some((node, why)) => format!("{} takes no replica: {why}", desired.name_for_people(&node)),
        None if managers(known).filter(|node| is_up(node)).count() <= replicas.len() + 1 => {
            "no further machine is up".to_owned()
        }
        None => "a replica is catching up".to_owned(),
    };
    let lack = match replicas.len() + 1 {
        _ if !is_up(&group.from) => None,
        1 => Some(format!(
            "writes are on one disk only, that of {home}, because {cause}"
        )),
        disks @ ..REPLICAS => Some(format!(
            "writes are on {disks} of {REPLICAS} disks, because {cause}"
        )),
        _ => None,
    };
    let own = (!report.trouble.is_empty()).then(|| {
        match crate::phrases::begins_with_name(&report.trouble, &home) {
            true => report.trouble.clone(),
            false => format!("on {home}, {}", report.trouble),
        }
    });
    let trouble = lack
        .into_iter()
        .chain(own)
        .reduce(|one, other| format!("{one}; {other}"));
    Some(MirrorState {
        disks: replicas.len() + usize::from(is_up(&group.from)),
        replicas,
        trouble: trouble.as_deref().map(harmless),
    })
}

fn managers(known: &Knowledge) -> impl Iterator<Item = &NodeId> {
    let desired = &known.desired;
    desired
        .catalog
        .roster()
        .keys()
        .filter(|node| !desired.registry.trust().is_demoted(node) && !desired.is_distant(node))
}

fn reports(known: &Knowledge) -> impl Iterator<Item = (&NodeId, String, ImageReport)> {
    let catalog = &known.desired.catalog;
    let has_data = catalog.homes().next().is_some() || catalog.left_homes().next().is_some();
    let nodes = managers(known).take_while(move |_| has_data);
    nodes.flat_map(|node| {
        known
            .nodes
            .data_of(&known.clock, node)
            .images
            .into_iter()
            .map(move |(image, report)| (node, image, report))
    })
}

/// The warnings about replicas that were set aside.
pub(super) fn warnings(known: &Knowledge) -> impl Iterator<Item = String> {
    reports(known).flat_map(|(node, image, report)| {
let node = known.desired.name_for_people(node);
report.set_aside.into_iter().map(move |path| harmless(&format!(
            "{image} has gone on without its replica on {node}, which may have further writes. It is kept there in {path}. Delete that folder when you don't need it"
        )))
})
}
