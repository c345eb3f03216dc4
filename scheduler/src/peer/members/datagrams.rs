//! Passes each datagram to the part that it is for.

use shoal_membership::NodeId;

use super::{distant, relaying, uplinks::Linking};
use crate::{
    gossip::{Signal, open_datagram},
    marks::mark,
    peer::{
        knowledge::Knowledge,
        outbox::Outbox,
        replication::{calls::Calls, sync::Sync},
    },
};

/// Processes a datagram: root digests and a packet.
pub(crate) fn receive(
    known: &mut Knowledge,
    out: &mut Outbox,
    (sync, calls): (&mut Sync, &mut Calls),
    linking: &mut Linking,
    from: NodeId,
    bytes: &[u8],
) {
    let (heartbeat, packet) = match open_datagram(bytes) {
        Ok(parts) => parts,
        Err(error) => {
            return tracing::debug!(%from, %error, "dropping a datagram that can't be read");
        }
    };
    relaying::heard_directly(known, from);
    let (signal, is_distant) = (Signal::of(packet), known.desired.is_distant(&from));
    let is_stuck = sync.is_stuck(known, from, heartbeat);
    mark!("syncs-of-a-zone-are-stuck", is_stuck && is_distant);
    // Of the two ends of a link, usually only one starts syncs.
    match is_distant && !matches!(signal, Some(Signal::Pong)) && !is_stuck {
        true => known.desired.heard.insert(from, heartbeat),
        false => sync.heard_roots(known, out, from, heartbeat),
    }
    known.desired.note_arrival(&from, known.clock.now.monotonic);
    let swim = |known: &mut Knowledge, from, packet: &[u8]| {
        known
            .nodes
            .outages
            .heard(&known.nodes.presence, from, known.clock.now.monotonic);
        if let Err(error) = known
            .nodes
            .membership
            .handle_packet(from, packet, known.clock.now)
        {
            tracing::debug!(%from, %error, "dropping a SWIM packet");
        }
    };
    match (signal, is_distant) {
        (None, false) => swim(known, from, packet),
        (Some(Signal::Onward(to, relayed)), false) => {
            relaying::pass_on(known, out, from, to, relayed)
        }
        (Some(Signal::From(origin, relayed)), false) => {
            if relaying::arrived(known, out, from, origin, &relayed) {
                swim(known, origin, &relayed.packet);
            }
        }
        (Some(signal @ (Signal::Ping | Signal::Pong)), true) => {
            let is_answer = matches!(signal, Signal::Pong);
            if !is_answer {
                out.datagram(known, from, &Signal::Pong.to_packet());
            }
            if linking.heard(known, from, is_answer, heartbeat) {
                distant::meet(known, out, from);
                sync.sync_if_never_synced(known, out, calls, from);
            }
            known.life.idle_until = None;
        }
        (Some(Signal::Ping), false) => {
            // The sender may be the one that knows better. With the answer, it can start a sync.
            out.datagram(known, from, &Signal::Pong.to_packet());
            linking.correct(known, out, from);
        }
        _ => linking.correct(known, out, from),
    }
}
