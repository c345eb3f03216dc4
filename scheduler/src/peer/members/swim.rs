//! Connects the membership protocol to the rest of the peer.

use imbl::OrdMap;
use rand::RngExt;
use shoal_membership::{
    Addresses, Liveness, Member, MemberRecord, NodeId, Output, PublicKey, codec,
};

use super::relaying;
use crate::peer::{
    Effect, Knowledge, Outbox,
    knowledge::{Clock, Desired, Nodes},
    outbox::disk::INCARNATIONS_RESERVED,
    replication::{calls::Calls, sync::Sync},
};

/// Handles the outputs of the membership protocol. Returns whether they may concern other parts of the peer.
pub(crate) fn poll_membership(
    known: &mut Knowledge,
    out: &mut Outbox,
    sync: &mut Sync,
    calls: &mut Calls,
) -> bool {
    let is_due = known
        .nodes
        .membership
        .next_deadline()
        .is_some_and(|at| at <= known.clock.now.monotonic);
    if is_due {
        known.nodes.membership.advance(known.clock.now);
    }
    announce_to_missing(known, out);

    let mut has_news = false;
    while let Some(output) = known.nodes.membership.poll() {
        has_news |= !matches!(output, Output::Send { .. });
        match output {
            Output::Send {
                to,
                packet,
                addresses,
            } => {
                if !known.nodes.presence.has_addresses(&to) {
                    keep_addresses(&mut known.nodes, out, to, addresses);
                    has_news = true;
                }
                relaying::send(known, out, to, &packet);
            }
            // The member has moved to another zone since.
            Output::Up(Member { id, .. }) | Output::Down(id) if known.desired.is_distant(&id) => {}
            Output::Up(member) => member_up(known, out, sync, calls, &member),
            Output::Changed(member) => {
                member_changed(&mut known.nodes, &known.clock, out, sync, &member)
            }
            Output::Down(node) => member_down(known, out, sync, node),
            Output::PersistIncarnation(incarnation) => reserve_incarnations(out, incarnation),
            Output::Renewed(_) => {
                out.republish_all(&known.nodes, &known.contact);
                known.nodes.uplinks.is_stale |= known.desired.catalog.uses_zones();
                // The others may have replaced this node.
                known.leased.must_ask = true;
            }
            Output::RestoredImage { heard } => {
                tracing::warn!(
                    heard,
                    "this node's disk has an old state, as after a restored backup: starting a higher incarnation"
                );
            }
            Output::ProbeFailed(node) => relaying::probe_failed(known, out, node),
            Output::Suspect(node) => {
                tracing::debug!(%node, "a member is suspected to be down");
                out.effects.push_back(Effect::Suspected(node));
            }
        }
    }
    has_news
}

fn member_up(
    known: &mut Knowledge,
    out: &mut Outbox,
    sync: &mut Sync,
    calls: &mut Calls,
    member: &Member,
) {
    known.nodes.nameless.insert(member.id);
    log_nodes_up(&known.desired, &mut known.nodes);
    keep_addresses(&mut known.nodes, out, member.id, member.addresses.clone());
    known.contact.note_met(&known.clock, member.id);
    known
        .nodes
        .presence
        .up(member.id, member.incarnation, known.clock.now.monotonic);
    report_presence(known, out, sync, member.id, true);
    sync.sync_if_never_synced(known, out, calls, member.id);
}

/// Marks nodes as alive if they are members again, for example because a user accepted their admission. The
/// membership protocol doesn't report such a node if it never lost contact with the node.
pub(crate) fn meet_readmitted(
    known: &mut Knowledge,
    out: &mut Outbox,
    sync: &mut Sync,
    calls: &mut Calls,
    members: &OrdMap<NodeId, PublicKey>,
) {
    let (me, presence) = (known.me(), &known.nodes.presence);
    let is_unmet = |id: &NodeId| *id != me && members.contains_key(id) && !presence.is_alive(id);
    let seen = known.nodes.membership.members();
    let seen = seen.filter(|(member, live)| *live != Liveness::Down && is_unmet(&member.id));
    let unmet: Vec<Member> = seen.map(|(member, _)| member.clone()).collect();
    for member in unmet {
        member_up(known, out, sync, calls, &member);
    }
}

fn member_changed(
    nodes: &mut Nodes,
    clock: &Clock,
    out: &mut Outbox,
    sync: &mut Sync,
    member: &Member,
) {
    keep_addresses(nodes, out, member.id, member.addresses.clone());
    if nodes.presence.is_alive(&member.id) {
        nodes
            .presence
            .up(member.id, member.incarnation, clock.now.monotonic);
        sync.members_changed(clock.now.monotonic);
    }
}

fn member_down(known: &mut Knowledge, out: &mut Outbox, sync: &mut Sync, node: NodeId) {
    let name = known.desired.catalog.name_of(&node);
    tracing::info!(name, %node, "node is down");
    known.nodes.nameless.remove(&node);
    if known.desired.registry.trust().is_revoked(&node) {
        // Only dead members can be forgotten, and this one was still alive when this node learned of its removal.
        known.nodes.membership.forget(node);
    }
    known.note_lost(node);
    known.nodes.note_down(&known.clock, node);
    report_presence(known, out, sync, node, false);
}

fn report_presence(
    known: &mut Knowledge,
    out: &mut Outbox,
    sync: &mut Sync,
    node: NodeId,
    is_alive: bool,
) {
    out.effects.push_back(Effect::Presence { node, is_alive });
    known.nodes.update_living(&known.desired, node);
    sync.members_changed(known.clock.now.monotonic);
}

/// Logs which nodes came up, as soon as their names are known. The name of a new member arrives a moment later.
pub(crate) fn log_nodes_up(desired: &Desired, nodes: &mut Nodes) {
    let names = &desired.catalog;
    nodes.nameless.retain(|node| match names.name_of(node) {
        Some(name) => {
            tracing::info!(name, %node, "node is up");
            false
        }
        None => true,
    });
}

/// Reserves further incarnations on the disk before the node runs out of reserved ones.
fn reserve_incarnations(out: &mut Outbox, incarnation: u64) {
    let margin = INCARNATIONS_RESERVED / 10;
    if incarnation.saturating_add(margin) > out.incarnation_reserved {
        out.incarnation_reserved = incarnation.saturating_add(INCARNATIONS_RESERVED);
        out.disk.put_meta();
    }
}

/// Tries to reach members that are not alive, when the next attempt is due.
fn announce_to_missing(known: &mut Knowledge, out: &mut Outbox) {
    let (now, desired) = (known.clock.now.monotonic, &known.desired);
    let is_wanted = |node: &NodeId| may_announce_to(desired, node);
    let rng = &mut out.rng;
    let due = known
        .nodes
        .presence
        .due_announces(now, is_wanted, || rng.random_range(0..1_000));
    for (id, addresses) in due {
        known.nodes.membership.announce_to(
            Member {
                id,
                addresses,
                incarnation: 0,
            },
            known.clock.now,
        );
    }
}

/// Stores the addresses of a member, here and in the driver.
pub(crate) fn keep_addresses(
    nodes: &mut Nodes,
    out: &mut Outbox,
    node: NodeId,
    addresses: Addresses,
) {
    let is_worth_knowing = node != nodes.me() && !addresses.is_empty();
    if is_worth_knowing && nodes.presence.keep_addresses(node, addresses.clone()) {
        out.effects.push_back(Effect::Addresses { node, addresses });
    }
}

/// Takes over the addresses that the driver has stored. Files of earlier versions also have nodes that were never
/// admitted. These are left out.
pub(crate) fn remember_addresses(
    desired: &Desired,
    nodes: &mut Nodes,
    stored: Vec<(NodeId, Addresses)>,
) {
    let members = desired.members();
    for (node, addresses) in stored {
        if members.contains_key(&node) {
            nodes.presence.keep_addresses(node, addresses);
        }
    }
}

/// Processes the member list of a peer. Returns the encoded members about which this node knows more than the peer.
pub(crate) fn take_members(nodes: &mut Nodes, clock: &Clock, bytes: &[u8]) -> Vec<u8> {
    let Ok(list) = codec::decode::<Vec<MemberRecord>>(bytes) else {
        return Vec::new();
    };
    let beyond = nodes.membership.differing(&list);
    nodes.membership.apply_members(&list, clock.now);
    if beyond.is_empty() {
        Vec::new()
    } else {
        codec::encode(&beyond)
    }
}

/// The encoded member list, for a peer whose list has another digest.
pub(crate) fn encoded_members(nodes: &Nodes) -> Vec<u8> {
    codec::encode(&nodes.membership.member_list())
}

/// Whether to try to reach a node. It must be a member, unless this node doesn't know the members yet. An evicted member counts:
/// it may have evicted this node, too, and then neither would look for the other.
pub(crate) fn may_announce_to(desired: &Desired, node: &NodeId) -> bool {
    let catalog = &desired.catalog;
    *node != desired.me() && (catalog.member(node).is_some() || catalog.roster().len() <= 1)
}

#[cfg(test)]
mod tests {
    use std::{net::SocketAddr, time::Duration};

    use super::*;
    use crate::peer::samples::{at, knowledge, secret};

    #[test]
    fn ids_without_an_admission_are_dropped_and_cause_no_effects() {
        let (mut known, mut out) = knowledge(1, &[1], at(0, 1_000));
        let (mut sync, mut calls) = (Sync::new(Duration::ZERO), Calls::default());
        let admitted = known.desired.members();
        known.nodes.membership.admit_only(admitted);
        let made_up = (2..100).map(|number| Member {
            id: secret(number).node_id(),
            addresses: SocketAddr::from(([192, 0, 2, number], 7_900)).into(),
            incarnation: 1,
        });
        let made_up: Vec<Member> = made_up.collect();
        // Some of these ids come from a file of an earlier version, and all of them from a member.
        let stored = made_up.iter().take(40);
        let stored = stored.map(|member| (member.id, member.addresses.clone()));
        remember_addresses(&known.desired, &mut known.nodes, stored.collect());
        let records = made_up.into_iter().map(|member| MemberRecord {
            member,
            refutations: 0,
            down: false,
        });
        take_members(
            &mut known.nodes,
            &known.clock,
            &codec::encode(&records.collect::<Vec<_>>()),
        );
        for seconds in [1, 60] {
            known.clock.now = at(seconds, 1_000 + seconds);
            poll_membership(&mut known, &mut out, &mut sync, &mut calls);
        }
        assert_eq!(known.nodes.membership.member_list().len(), 1, "itself");
        assert!(out.effects.is_empty(), "{:?}", out.effects);
    }
}
