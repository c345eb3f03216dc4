//! Orders that remove nodes, and that decide about the writes of stolen nodes.

use std::collections::BTreeSet;

use shoal_membership::NodeId;

use super::{draft::Draft, node_warnings, token, voters};
use crate::{
    order::OrderError,
    payload::json,
    peer::{
        Knowledge, Outbox,
        knowledge::{Desired, Revisions},
        replication::endorsing,
    },
    registry::{Key, Revocation, kind},
};

/// Accepts or drops the writes of stolen nodes that this node holds back. `wanted`: the hashes of these writes, or
/// nothing for all of them. Dropped writes are deleted at once.
pub(super) fn draft_settlement(
    desired: &mut Desired,
    revisions: &mut Revisions,
    out: &mut Outbox,
    wanted: &BTreeSet<u128>,
    is_accepted: bool,
) -> Draft {
    let aside = desired.registry.aside();
    let chosen = aside.filter(|one| wanted.is_empty() || wanted.contains(&one.hash));
    let chosen: Vec<_> = chosen.cloned().collect();
    let id = chosen.len().to_string();
    if !is_accepted {
        let hashes = chosen.iter().map(|signed| signed.hash).collect();
        let touched = desired.registry.drop_aside(&hashes);
        out.disk.put_changed(touched);
        revisions.shown += 1;
        return Draft {
            id,
            ..Draft::default()
        };
    }
    let mut writes =
        endorsing::endorsements_of(desired.me(), chosen.iter().map(|signed| signed.as_ref()));
    // Endorsements of these writes only count if this node has reported the theft itself.
    let rests_on: BTreeSet<NodeId> = chosen.iter().flat_map(|one| one.write.rests_on()).collect();
    let trust = desired.registry.trust();
    let stolen = rests_on.iter().filter(|node| trust.is_stolen(node));
    writes.extend(stolen.map(|node| removal_of(desired.me(), *node, true)));
    Draft {
        writes,
        id,
        warnings: Vec::new(),
    }
}

/// The writes that revoke a node's key. They also endorse the writes by that key which this node holds.
pub(super) fn draft_node_removal(
    known: &Knowledge,
    node: NodeId,
    force: bool,
) -> Result<Draft, OrderError> {
    must_be_another(&known.desired, node)?;
    if force {
        return Ok(draft_removal(known, node, false));
    }
    // This comes before the next check, because people add --force when they hear that the node is up.
    if let Some(slots) = node_warnings::slots_with_data_on(&known.desired, &node) {
        let name = known.desired.name_for_people(&node);
        return Err(OrderError::HasData(format!(
            "{name} has the only data of these tasks: {slots}. While the machine is down, they wait for it. To remove \
             it, and start the tasks elsewhere without this data, add --force"
        )));
    }
    if known.nodes.presence.is_alive(&node) {
        return Err(OrderError::NotDown(node));
    }
    Ok(draft_removal(known, node, false))
}

/// The writes that remove a stolen node. From now on, writes by its key count only if this node holds them now.
pub(super) fn draft_stolen(known: &Knowledge, node: NodeId) -> Result<Draft, OrderError> {
    must_be_another(&known.desired, node)?;
    let mut draft = draft_removal(known, node, true);
    let warnings = [
        node_warnings::secrets_perhaps_open_to_thief(&known.desired, &node),
        node_warnings::authority_open_to_thief(&known.desired, &node),
        node_warnings::joined_through(&known.desired, node),
        node_warnings::last_changed_by(&known.desired, node),
    ];
    draft.warnings.extend(warnings.into_iter().flatten());
    Ok(draft)
}

fn must_be_another(desired: &Desired, node: NodeId) -> Result<(), OrderError> {
    if desired.catalog.member(&node).is_none() {
        return Err(OrderError::NotFound {
            kind: "node",
            id: node.to_string(),
        });
    }
    match node == desired.me() {
        true => Err(OrderError::OwnNode(node)),
        false => Ok(()),
    }
}

fn draft_removal(known: &Knowledge, node: NodeId, is_stolen: bool) -> Draft {
    let name = node.to_string();
    let mut writes = endorsing::endorsements_after(&known.desired, node, is_stolen);
    writes.push(removal_of(known.me(), node, is_stolen));
    writes.extend(reports_by(&known.desired, node));
    // The node's facts stay in the registry, since only the node itself may write them.
    let spec = Key::of(kind::NODE, name.clone());
    // The zone of a worker decides whether its entries about data count.
    if known.desired.registry.read(&spec).is_some()
        && known.desired.catalog.zone_of(&node) == crate::spec::zone::DEFAULT
    {
        writes.push((spec, None));
    }
    writes.extend(token::without_tokens_of(&known.desired, node));
    let secrets = match is_stolen {
        true => node_warnings::secrets_open_to_thief(&known.desired, &node),
        false => node_warnings::secrets_read_by(&known.desired, &node),
    };
    Draft {
        writes,
        id: name,
        warnings: [
            node_warnings::data_held_by(&known.desired, &node),
            secrets,
            voters::votes_lost_with(known, node),
        ]
        .into_iter()
        .flatten()
        .collect(),
    }
}

/// Writes of a stolen node only count if a node that reported the theft endorses them. So if such a reporter is
/// removed or demoted, this node repeats its reports.
pub(super) fn reports_by(desired: &Desired, node: NodeId) -> Vec<(Key, Option<Vec<u8>>)> {
    let reported = desired.registry.trust().reported_by(&node);
    let reports = reported.iter();
    reports
        .map(|stolen| removal_of(desired.me(), *stolen, true))
        .collect()
}

fn removal_of(me: NodeId, node: NodeId, is_stolen: bool) -> (Key, Option<Vec<u8>>) {
    let key = Key::system(kind::REVOCATION, format!("{node}.{}", me));
    (key, json(&Revocation { is_stolen }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        payload::VolumeHome,
        peer::{
            knowledge::desired::{catalog::name_of_slot, files::sealed_key},
            samples::{at, demote, knowledge, put, put_secret, secret, web},
        },
        task::{FileId, Slot},
    };

    #[test]
    fn a_node_that_should_remove_itself_says_how_to_leave() {
        let (known, _) = knowledge(1, &[1, 2], at(0, 0));
        let me = known.me();
        for refused in [
            draft_node_removal(&known, me, false),
            draft_node_removal(&known, me, true),
            draft_stolen(&known, me),
        ] {
            let words = refused.unwrap_err().to_string();
            assert!(words.contains("`docker swarm leave`"), "{words}");
            assert!(!words.contains("--force"), "{words}");
        }
    }

    /// Seen by a user: after the removal of a dead machine, a database started elsewhere with an empty volume.
    #[test]
    fn a_node_with_the_only_data_of_a_task_is_removed_only_by_force() {
        let mount = r#","Mounts":[{"Type":"volume","Source":"data","Target":"/data"}]"#;
        let home = VolumeHome {
            node: secret(2).node_id().to_string(),
            volume: "data".into(),
            service: "web".into(),
            ..VolumeHome::default()
        };
        for (container, is_refused) in [(mount, true), ("", false)] {
            let (mut known, _) = knowledge(1, &[1, 2, 3], at(0, 0));
            let slot = (web(&mut known, container), Slot::Number(1));
            let key = Key::system(kind::VOLUME_HOME, name_of_slot(&slot));
            put(&mut known, key, json(&home));
            let remove = |number, force| {
                draft_node_removal(&known, secret(number).node_id(), force).map(|_| ())
            };
            let refusal = remove(2, false).map_err(|error| error.to_string());
            assert_eq!(refusal.is_err(), is_refused, "{refusal:?}");
            if let Err(words) = refusal {
                assert!(words.contains("web.1 (volume data)"), "{words}");
                assert!(words.contains("--force"), "{words}");
            }
            assert_eq!(remove(2, true), Ok(()));
            assert_eq!(remove(3, false), Ok(()), "it has no data");
        }
    }

    #[test]
    fn the_owner_of_a_stolen_machine_learns_of_secrets_whose_keys_it_has_lost() {
        let (mut known, _) = knowledge(1, &[1, 2, 3], at(0, 10));
        let [demoted, manager] = [2, 3].map(|number| secret(number).node_id());
        demote(&mut known, demoted);
        // The demoted node has only the key of the last secret now.
        put_secret(&mut known, 1, 5, "older", Default::default());
        put_secret(&mut known, 2, 15, "newer", Default::default());
        put_secret(&mut known, 3, 15, "used", Default::default());
        let held = vec![(demoted, vec![7])];
        let held = known.desired.with_sealed_keys(FileId(3), held);
        put(&mut known, sealed_key(FileId(3)), Some(held));
        let warnings = |node| draft_stolen(&known, node).unwrap().warnings.join("\n");
        let of_demoted = warnings(demoted);
        assert!(
            of_demoted.contains("as a manager: older, used. Replace"),
            "{of_demoted}"
        );
        assert!(
            of_demoted.contains("tasks used it: newer. The"),
            "{of_demoted}"
        );
        let of_manager = warnings(manager);
        assert!(
            of_manager.contains("as a manager: older, newer, used. Replace"),
            "{of_manager}"
        );
        assert!(!of_manager.contains("tasks used it:"), "{of_manager}");
    }
}
