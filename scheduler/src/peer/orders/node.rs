//! Orders about nodes.

use shoal_membership::NodeId;

use super::{draft::Draft, role};
use crate::{
    order::OrderError,
    peer::{
        Outbox,
        knowledge::{Desired, Nodes},
    },
    registry::{Key, kind},
    spec::{NodeSpec, SpecError},
};

pub(super) fn draft_node_update(
    desired: &Desired,
    nodes: &Nodes,
    out: &mut Outbox,
    node: NodeId,
    version: u64,
    spec: &NodeSpec,
) -> Result<Draft, OrderError> {
    let missing = || OrderError::NotFound {
        kind: "node",
        id: node.to_string(),
    };
    let known = desired.catalog.member(&node).ok_or_else(missing)?;
    if known.version != version {
        return Err(OrderError::OutOfSequence);
    }
    super::zone::check_node(desired, node, &known.spec, spec)?;
    if let Some(name) = spec.labels.get(NodeSpec::DNS_LABEL)
        && spec.dns_name().is_none()
        && known.spec.labels.get(NodeSpec::DNS_LABEL) != Some(name)
    {
        let rule = "use a name such as office.example.com or office.example.com:7900";
        return Err(SpecError::Label(
            NodeSpec::DNS_LABEL,
            name.escape_debug().take(80).collect(),
            rule.to_owned(),
        )
        .into());
    }
    // The role has its own entries, since this entry may be written on both sides of a partition at once.
    let of_manager = |spec: &NodeSpec| NodeSpec {
        role: NodeSpec::MANAGER.into(),
        ..spec.clone()
    };
    let (wanted, known) = (of_manager(spec), of_manager(&known.spec));
    let is_demoted = desired.registry.trust().is_demoted(&node);
    let mut draft = match (spec.role.as_str(), is_demoted) {
        (NodeSpec::WORKER, false) => role::draft_demotion(desired, nodes, out, node)?,
        (NodeSpec::MANAGER, true) => role::draft_promotion(desired, node),
        _ => Draft::default(),
    };
    if draft.writes.is_empty() || wanted != known {
        let key = Key::of(kind::NODE, node.to_string());
        let payload = desired.json_over(&key, &wanted);
        draft.writes.push((key, payload));
    }
    if wanted.zone() != known.zone() && desired.catalog.nodes_in(wanted.zone()).is_empty() {
        draft.warnings.push(format!(
            "zone {} is new: this is its only node",
            wanted.zone()
        ));
    }
    draft.id = node.to_string();
    Ok(draft)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        payload::json,
        peer::{
            Knowledge,
            samples::{at, knowledge, put},
        },
        view::NodeFacts,
    };

    /// A node that has just started finds out facts about its machine while people already change its settings.
    #[test]
    fn new_facts_do_not_make_a_change_of_the_settings_fail() {
        let (mut known, mut out) = knowledge(1, &[1], at(0, 0));
        let me = known.me();
        let version = known.desired.catalog.roster()[&me].version;
        let facts = Key::system(kind::FACTS, me.to_string());
        put(&mut known, facts, json(&NodeFacts::default()));
        let spec = NodeSpec::default();
        let mut update = |known: &Knowledge| {
            draft_node_update(&known.desired, &known.nodes, &mut out, me, version, &spec)
        };
        let draft = update(&known).expect("only the facts have changed");
        for (key, payload) in draft.writes {
            put(&mut known, key, payload);
        }
        assert_eq!(update(&known).err(), Some(OrderError::OutOfSequence));
    }
}
