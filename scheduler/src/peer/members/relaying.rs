//! Sends SWIM's packets through another member if their receiver can't be dialled, for example between two NATs.
//!
//! A dial that nobody answers costs as much as twenty probes. So such a member is dialled less and less often.

use std::{collections::BTreeSet, time::Duration};

use shoal_membership::NodeId;

use crate::{
    gossip::{Relayed, Signal},
    peer::{
        effect::Effect,
        knowledge::{Knowledge, nodes::paths::Detour},
        outbox::Outbox,
    },
    spec::zone,
};

const DIAL_EVERY_MIN: Duration = Duration::from_secs(10);
const DIAL_EVERY_MAX: Duration = Duration::from_secs(1_800);
/// A relay tells its clients all news, until they have not needed it for this long.
const CLIENT_FOR: Duration = Duration::from_secs(120);

fn detour(known: &mut Knowledge, node: NodeId) -> &mut Detour {
    let now = known.clock.now.monotonic;
    known.nodes.relays.detours.entry(node).or_insert(Detour {
        relay: None,
        is_blocked: false,
        failures: 0,
        since: now,
        dialled_at: now,
    })
}

fn dial_pause(detour: &Detour) -> Duration {
    (detour.dialled_at.saturating_sub(detour.since) * 2).clamp(DIAL_EVERY_MIN, DIAL_EVERY_MAX)
}

/// Replaces the set of members that the driver can't reach.
pub(crate) fn out_of_reach(known: &mut Knowledge, nodes: &BTreeSet<NodeId>) {
    known.contact.out_of_reach(nodes);
    known
        .nodes
        .relays
        .detours
        .retain(|node, detour| !detour.is_blocked || nodes.contains(node));
    for node in nodes {
        detour(known, *node).is_blocked = true;
    }
}

pub(super) fn heard_directly(known: &mut Knowledge, from: NodeId) {
    known.nodes.relays.detours.remove(&from);
    known.nodes.relays.silent.remove(&from);
}

/// Tries another relay or another connection. On slow links, one lost packet is not worth a handshake.
pub(super) fn probe_failed(known: &mut Knowledge, out: &mut Outbox, node: NodeId) {
    let nodes = &mut known.nodes;
    if nodes.relays.best.is_none()
        && let Some(admitter) = known.desired.catalog.admitters().first()
    {
        nodes.membership.prefer_helper(*admitter);
    }
    let is_again = !nodes.relays.silent.insert(node);
    match nodes.relays.detours.get_mut(&node) {
        Some(detour) if is_again => (detour.relay, detour.failures) = (None, detour.failures + 1),
        None if is_again
            || !(nodes.membership.has_slow_links() || nodes.membership.health_multiplier() > 2) =>
        {
            out.effects.push_back(Effect::Redial(node))
        }
        _ => {}
    }
}

fn relay_to(known: &Knowledge, to: NodeId) -> Option<NodeId> {
    let (nodes, catalog) = (&known.nodes, &known.desired.catalog);
    let detour = nodes.relays.detours.get(&to)?;
    let is_able = |node: &NodeId| {
        catalog
            .member(node)
            .is_some_and(|node| !node.facts.lacks_level(zone::LEVEL))
    };
    let may_relay =
        |node: &NodeId| nodes.presence.is_alive(node) && nodes.is_near(node) && is_able(node);
    detour.relay.filter(may_relay).or_else(|| {
        let likely = nodes
            .relays
            .best
            .into_iter()
            .chain(catalog.admitters().iter().copied());
        let all = Vec::from_iter(likely.chain(nodes.living_here.iter()).filter(may_relay));
        all.get(detour.failures.checked_rem(all.len())?)
            .copied()
            .filter(|_| is_able(&to) && nodes.membership.is_alive(to))
    })
}

/// Sends a SWIM packet.
pub(super) fn send(known: &mut Knowledge, out: &mut Outbox, to: NodeId, packet: &[u8]) {
    let Some(relay) = relay_to(known, to) else {
        return out.datagram(known, to, packet);
    };
    let (now, is_alive) = (
        known.clock.now.monotonic,
        known.nodes.membership.is_alive(to),
    );
    let detour = detour(known, to);
    let dials = now >= detour.dialled_at + dial_pause(detour);
    if dials {
        detour.dialled_at = now;
        out.effects.push_back(Effect::Redial(to));
    }
    if !detour.is_blocked || !is_alive {
        out.datagram(known, to, packet);
    }
    let relayed = Relayed::sign(&known.config.secret, to, packet, dials);
    out.datagram(known, relay, &Signal::Onward(to, relayed).to_packet());
}

pub(super) fn pass_on(
    known: &mut Knowledge,
    out: &mut Outbox,
    from: NodeId,
    to: NodeId,
    relayed: Relayed,
) {
    if known.nodes.presence.is_alive(&to) && known.nodes.is_near(&to) {
        let (now, clients) = (known.clock.now.monotonic, &mut known.nodes.relays.clients);
        clients.retain(|_, at| now < *at + CLIENT_FOR);
        clients.insert(from, now);
        out.datagram(known, to, &Signal::From(from, relayed).to_packet());
    }
}

/// Notes the way of a packet. Returns whether it is really from `from`.
pub(super) fn arrived(
    known: &mut Knowledge,
    out: &mut Outbox,
    relay: NodeId,
    from: NodeId,
    relayed: &Relayed,
) -> bool {
    let (now, trust) = (known.clock.now.monotonic, known.desired.registry.trust());
    if trust.is_revoked(&from)
        || !trust
            .key_of(&from)
            .is_some_and(|key| relayed.is_signed(key, known.me()))
    {
        return false;
    }
    known.nodes.relays.best = Some(relay);
    known.nodes.relays.silent.remove(&from);
    known.nodes.membership.prefer_helper(relay);
    let detour = detour(known, from);
    (detour.relay, detour.failures) = (Some(relay), 0);
    if relayed.dials && now >= detour.dialled_at + dial_pause(detour) / 2 {
        detour.dialled_at = now;
        out.effects.push_back(Effect::Redial(from));
    }
    true
}
