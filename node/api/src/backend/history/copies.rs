//! Events that Docker lacks: a slot's data was restored, replaced data was set aside, or a copy has failed.

use std::time::Duration;

use shoal_scheduler::{task::ServiceId, view::ClusterView};

/// An event about a service: its action, the service, and its attributes.
type Found = (&'static str, ServiceId, Vec<(&'static str, String)>);

/// The events between two views. What has happened before `since` is not new (wall time since 1970).
pub(super) fn between(before: &ClusterView, after: &ClusterView, since: Duration) -> Vec<Found> {
    let mut events = Vec::new();
    let name_of = |node| after.nodes.get(&node).map(|node| node.hostname.clone());
    for now in &after.copies {
        let known = before.copies_near(now.home.unwrap_or(before.this_node), now.service, now.slot);
        let name = after
            .services
            .get(&now.service)
            .map(|one| one.spec.name.clone());
        let mut add = |action, node: Option<String>, last| {
            let about = [
                ("name", name.clone()),
                ("slot", Some(now.slot.to_string())),
                ("node", node),
            ];
            let about = about
                .into_iter()
                .filter_map(|(key, value)| Some((key, value?)));
            events.push((action, now.service, about.chain([last]).collect()));
        };
        let restore = now.restore.filter(|one| one.restored_at >= since);
        if let Some(restore) =
            restore.filter(|one| known.and_then(|known| known.restore) != Some(*one))
        {
            add(
                "data-restore",
                now.home.and_then(name_of),
                ("message", restore.words()),
            );
        }
        let aside = now.set_aside.iter().filter(|one| one.taken_at >= since);
        for aside in aside.filter(|one| known.is_none_or(|known| !known.set_aside.contains(one))) {
            add(
                "data-set-aside",
                name_of(aside.node),
                ("snapshot", aside.id.clone()),
            );
        }
        let troubles = now.troubles.iter();
        for trouble in
            troubles.filter(|one| known.is_some_and(|known| !known.troubles.contains(one)))
        {
            add("copy-fail", None, ("message", trouble.clone()));
        }
    }
    events
}
