//! Answers the API's question who has ordered what. The registry's entries have the last orders about them.

use std::collections::BTreeSet;

use shoal_api::rfc3339;
use shoal_api_types::objects::AuditEntry;
use shoal_scheduler::{
    registry::{Act, Grants, PastOrder, Registry, Write, is_order, kind},
    view::{ClusterView, harmless},
};

/// All known orders, the oldest first.
pub(crate) fn answer(view: &ClusterView, registry: &Registry) -> Vec<AuditEntry> {
    let mut orders = BTreeSet::new();
    for signed in registry.entries().flat_map(|(_, entry)| entry.siblings()) {
        let write = &signed.write;
        let is_part = matches!(write.key.kind.as_str(), kind::CONTENTS | kind::ENDORSEMENT);
        if !is_part && is_order(&write.key, write.payload.as_deref()) {
            orders.extend(
                write
                    .history()
                    .into_iter()
                    .map(|order| (order, described(view, write, &order))),
            );
        }
    }
    let objects = orders
        .into_iter()
        .map(|(order, (action, kind, name))| AuditEntry {
            time: rfc3339(order.at),
            person: person(registry.grants(), &order),
            node: node_name(view, &order.node.to_string()),
            node_id: order.node.to_string(),
            action: action.to_owned(),
            kind: harmless(&kind),
            name: harmless(&name),
        });
    objects.collect()
}

/// The name of the person who gave an order. `None`: it came through a machine's socket.
pub(crate) fn person(grants: &Grants, order: &PastOrder) -> Option<String> {
    Some(harmless(&grants.known(order.grant?)?.name))
}

fn node_name(view: &ClusterView, id: &str) -> String {
    let node = id.parse().ok().and_then(|id| view.nodes.get(&id));
    node.map_or(id, |node| &node.hostname).to_owned()
}

/// The action, the kind of object, and its name.
fn described(
    view: &ClusterView,
    write: &Write,
    order: &PastOrder,
) -> (&'static str, String, String) {
    let key = &write.key;
    let node = || node_name(view, key.name.split('.').next().unwrap_or_default());
    let (action, kind, name) = match (write.act().map(|record| record.act), key.kind.as_str()) {
        (Some(Act::Grant(grant)), _) => ("add", "user", grant.name),
        (Some(Act::RemoveGrant { name, .. }), _) => ("remove", "user", name),
        (Some(Act::Lock { .. }), _) => ("lock", "cluster", String::new()),
        (Some(Act::Unlock { .. }), _) => ("unlock", "cluster", String::new()),
        (_, kind::MEMBER) => ("add", "node", node()),
        (_, kind::REVOCATION) => ("remove", "node", node()),
        (_, kind::DEMOTION) => ("demote", "node", node()),
        (_, kind::PROMOTION) => ("promote", "node", node()),
        (_, kind::NODE) => ("update", "node", node()),
        (_, kind) if !order.exists => ("remove", kind, key.name.clone()),
        // In a cluster without people, an entry does not say whether it is new.
        (_, kind) if write.note.is_none() => ("write", kind, key.name.clone()),
        (_, kind) if order.existed => ("update", kind, key.name.clone()),
        (_, kind) => ("create", kind, key.name.clone()),
    };
    (action, kind.to_owned(), name)
}
