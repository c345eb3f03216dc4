//! Orders that demote nodes, and promote them again.

use rand::RngExt;
use shoal_membership::NodeId;

use super::{draft::Draft, node_warnings, removal, token};
use crate::{
    marks::mark,
    order::OrderError,
    peer::{
        Knowledge, Outbox,
        knowledge::{Desired, Nodes},
        replication::endorsing,
    },
    spec::NodeSpec,
};

/// Refuses a demotion on a node that has only the admissions, as after the loss of its store. The demoted node would have to
/// drop all that it has ever written, because this node can't endorse it.
pub(super) fn check_demotion(
    known: &Knowledge,
    node: NodeId,
    spec: &NodeSpec,
) -> Result<(), OrderError> {
    let desired = &known.desired;
    let demotes = spec.role == NodeSpec::WORKER
        && node != known.me()
        && desired.promoted().any(|other| other == node);
    match demotes
        && !known.life.has_synced
        && !known.life.remembers_cluster
        && !desired.knows_another()
    {
        true => {
            mark!("demotion-without-state");
            Err(OrderError::Unsupported(
                "this node has not yet got the cluster's state from another node, so a demotion could lose services: try again when it has".into(),
            ))
        }
        false => Ok(()),
    }
}

/// The writes that demote a node. They also endorse the writes by its key that this node holds, and remove the join
/// tokens that the node may know.
pub(super) fn draft_demotion(
    desired: &Desired,
    nodes: &Nodes,
    out: &mut Outbox,
    node: NodeId,
) -> Result<Draft, OrderError> {
    if desired.promoted().all(|other| other == node) {
        return Err(OrderError::LastManager);
    }
    if node == desired.me() {
        return Err(OrderError::Unsupported(
                "a node can't demote itself, since other nodes might refuse its last orders: run this on another manager".into(),
            ));
    }
    let mut writes = endorsing::endorsements_after_demotion(desired, node);
    let (key, payload) = desired.registry.demotion_of(node, out.rng.random());
    writes.push((key, Some(payload)));
    writes.extend(removal::reports_by(desired, node));
    // The node may know the secrets of tokens. A thief could use one to add a manager.
    writes.extend(token::without_tokens_of(desired, node));
    let mut warnings: Vec<String> = node_warnings::secrets_read_by(desired, &node)
        .into_iter()
        .collect();
    warnings.extend(node_warnings::copies_kept_by(desired, &node, |home| {
        *home == desired.me() || nodes.presence.is_alive(home)
    }));
    let mut specs = desired.catalog.services().values().map(|one| &one.spec);
    if desired.promoted().count() <= 3
        && specs.any(|spec| spec.needs_lease() && !spec.is_per_zone())
    {
        warnings.push("fewer than three managers remain. Workers don't vote, so their singletons and tasks with copies may stop while a manager is down".to_owned());
    }
    if !nodes.presence.is_alive(&node) {
        let name = desired.name_for_people(&node);
        warnings.push(format!(
                "{name} does not answer, so it does not know yet that it was demoted. If the machine may have been stolen, remove it: shoal node rm --stolen {name}"
            ));
    }
    Ok(Draft {
        writes,
        id: node.to_string(),
        warnings,
    })
}

/// The writes that make a demoted node a manager again.
pub(super) fn draft_promotion(desired: &Desired, node: NodeId) -> Draft {
    let promotions = desired.registry.promotions_of(node).into_iter();
    Draft {
        writes: promotions
            .map(|(key, payload)| (key, Some(payload)))
            .collect(),
        id: node.to_string(),
        warnings: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::samples::{at, knowledge, meet, secret};

    #[test]
    fn other_managers_can_be_demoted_but_not_this_one_and_not_the_last() {
        let (mut known, mut out) = knowledge(1, &[1, 2], at(0, 0));
        let (me, other) = (known.me(), meet(&mut known, 2));
        let demotion = draft_demotion(&known.desired, &known.nodes, &mut out, other).unwrap();
        assert!(demotion.warnings.is_empty(), "{:?}", demotion.warnings);
        let own = draft_demotion(&known.desired, &known.nodes, &mut out, me);
        assert!(matches!(own, Err(OrderError::Unsupported(_))), "{own:?}");
        let (alone, _) = knowledge(1, &[2], at(0, 0));
        let last = draft_demotion(&alone.desired, &alone.nodes, &mut out, secret(2).node_id());
        assert!(matches!(last, Err(OrderError::LastManager)), "{last:?}");
    }
}
