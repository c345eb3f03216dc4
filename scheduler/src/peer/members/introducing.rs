//! What each node tells the others about itself: its facts, its first labels and its addresses. The founder also tells
//! its own admission.

use std::{collections::BTreeSet, net::SocketAddr};

use crate::{
    payload::json,
    peer::{
        Config, Outbox,
        knowledge::{Clock, Desired, Knowledge, Nodes},
    },
    registry::{Admission, Key, kind},
    spec::{NodeSpec, zone},
    view::NodeFacts,
};

/// Writes this node's facts and labels to the registry, unless they are there already. A founder also writes its
/// own admission.
pub(crate) fn introduce(desired: &Desired, config: &Config, out: &mut Outbox) {
    let name = desired.me().to_string();
    let admission = Admission {
        founder_nonce: config.founder_nonce,
        ..Admission::of(config.secret.public())
    };
    let own_admission = Key::system(kind::MEMBER, name.clone());
    if admission.founder_nonce.is_some() && desired.registry.read(&own_admission).is_none() {
        out.record_fact(desired, own_admission, json(&admission));
    }
    tell_facts(desired, config, out);
    let spec_key = Key::of(kind::NODE, name);
    let mut labels = config.labels.clone();
    labels.remove(zone::LABEL);
    if !labels.is_empty() && desired.registry.entry(&spec_key).is_none() {
        labels.extend(
            desired
                .catalog
                .member(&desired.me())
                .into_iter()
                .flat_map(|own| own.spec.labels.clone()),
        );
        let spec = NodeSpec {
            role: "manager".into(),
            labels,
            ..NodeSpec::default()
        };
        out.record_fact(desired, spec_key, json(&spec));
    }
}

fn tell_facts(desired: &Desired, config: &Config, out: &mut Outbox) {
    let facts = json(&config.facts);
    out.record_fact(
        desired,
        Key::system(kind::FACTS, desired.me().to_string()),
        facts,
    );
}

/// Writes the facts again if another node has sent those of an earlier run, which this node's disk had lost.
pub(crate) fn correct_facts(known: &Knowledge, out: &mut Outbox, changed: &BTreeSet<Key>) {
    // Two machines with one key would correct each other for ever.
    if out.corrections_left > 0
        && changed
            .iter()
            .any(|key| key.kind == kind::FACTS && key.name == known.me().to_string())
    {
        out.corrections_left -= 1;
        tell_facts(&known.desired, &known.config, out);
    }
}

pub(crate) fn facts_changed(
    desired: &Desired,
    config: &mut Config,
    out: &mut Outbox,
    facts: NodeFacts,
) {
    if config.facts != facts {
        config.facts = facts;
        tell_facts(desired, config, out);
    }
}

/// Tells the other members at which addresses they reach this node.
pub(crate) fn own_addresses_changed(nodes: &mut Nodes, clock: &Clock, addresses: Vec<SocketAddr>) {
    if let Err(error) = nodes.membership.change_addresses(addresses, clock.now) {
        tracing::warn!(%error, "ignoring this node's new addresses: they can't be used");
    }
}

/// Puts this node into the zone of its settings, unless it has one. That waits until all nodes are known to support zones.
pub(crate) fn enter_zone(known: &mut Knowledge, out: &mut Outbox) {
    let (desired, roster) = (&known.desired, known.desired.catalog.roster());
    let Some(name) = known.config.labels.get(zone::LABEL) else {
        return;
    };
    let Some(own) = roster.get(&known.me()).filter(|_| {
        (known.life.has_traded || roster.len() == 1)
            && out.orders.waiting() == 0
            && out.disk.takes_own()
    }) else {
        return;
    };
    let key = Key::of(kind::NODE, known.me().to_string());
    if let Some(given) = own.spec.labels.get(zone::LABEL) {
        if given != name {
            tracing::warn!(
                setting = name,
                zone = given,
                "this node has another zone than its settings say. To change it: shoal node update --zone"
            );
        }
    } else if roster
        .values()
        .any(|node| node.facts.lacks_level(zone::LEVEL))
    {
        return;
    } else if desired.may_find(&key, None) {
        let mut spec = NodeSpec {
            role: NodeSpec::MANAGER.into(),
            ..own.spec.clone()
        };
        spec.labels.insert(zone::LABEL.to_owned(), name.clone());
        out.record_fact(desired, key.clone(), desired.json_over(&key, &spec));
    } else {
        tracing::warn!(
            zone = name,
            "a worker, or a node of a locked cluster, can't choose its zone. On a manager: shoal node update --zone"
        );
    }
    known.config.labels.remove(zone::LABEL);
}
