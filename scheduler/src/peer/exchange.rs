//! Communication with other nodes: their questions, their answers to this node, rumours, and proofs of removal.

use std::collections::BTreeSet;

use shoal_membership::{NodeId, PublicKey};

use super::{
    Effect, MembershipCheck, Peer, Ticket,
    members::{
        swim,
        vouching::{self, PROOF_MAX, VOUCHERS_MAX},
    },
    replication::{
        answering::HOLDS_MAX,
        calls::{self, Call, Purpose},
        sync::ExpectedAnswer,
    },
};
use crate::{
    gossip::{
        Answer, Appeal, Differences, Query, RemovalProof, Rumour, Trade, ZoneDigests, answer_trade,
        find_differences, open_message, seal_message,
    },
    registry::{SignedBytes, kind},
};

impl Peer {
    /// Answers a question of another peer.
    pub(super) fn question(&mut self, from: NodeId, ticket: Ticket, bytes: &[u8]) {
        self.out.rumours.source = Some(from);
        let answer = match open_message::<Query>(bytes) {
            Ok(question) => {
                self.known
                    .nodes
                    .membership
                    .heard_from(from, self.known.clock.now);
                self.answer_to(from, ticket, question)
            }
            Err(error) => {
                tracing::debug!(%from, %error, "a peer's question can't be read: telling the peer");
                Some(Answer::NotUnderstood)
            }
        };
        match &answer {
            Some(large @ (Answer::Differences(_) | Answer::Traded { .. })) => {
                let (clock, out) = (&self.known.clock, &mut self.out);
                self.sync.answer_if_affordable(clock, out, ticket, large);
            }
            Some(small) => self.out.answer(ticket, small),
            None => {}
        }
    }

    /// The answer. `None` if it has to wait for the disk.
    fn answer_to(&mut self, from: NodeId, ticket: Ticket, question: Query) -> Option<Answer> {
        match question {
            Query::Compare {
                desired,
                observed,
                members,
            } => {
                let mut found = find_differences(
                    &self.known.desired.registry,
                    &self.known.nodes.observed,
                    &desired,
                    &observed,
                );
                found.is_settled = self.known.life.is_settled;
                if members != self.known.nodes.membership.digest()
                    && !self.known.desired.is_distant(&from)
                {
                    found.members = swim::encoded_members(&self.known.nodes);
                }
                Some(Answer::Differences(found))
            }
            Query::CompareZone {
                zone,
                desired,
                observed,
            } => Some(Answer::Differences(Differences {
                is_settled: self.known.life.is_settled,
                ..self
                    .known
                    .digests_for(&zone)
                    .differences(&desired, &observed)
            })),
            Query::Trade {
                writes,
                records,
                members,
                want_writes,
                want_records,
            } => {
                let refused = self.take_writes(writes).unendorsed;
                self.take_records(records);
                swim::take_members(&mut self.known.nodes, &self.known.clock, &members);
                let (registry, observed) =
                    (&self.known.desired.registry, &self.known.nodes.observed);
                let answer = answer_trade(registry, observed, &want_writes, &want_records, refused);
                Some(answer)
            }
            Query::Hold { writes } => {
                if self.out.disk.waiting() >= HOLDS_MAX {
                    return Some(Answer::Busy);
                }
                let wanted = writes.len();
                let refused = self.take_writes(writes).refused_count;
                if refused > 0 {
                    return Some(Answer::NotHeld(format!(
                        "{refused} of {wanted} writes were refused"
                    )));
                }
                self.out.disk.wait(ticket);
                None
            }
            Query::Lease(question) => {
                let (known, out) = (&mut self.known, &mut self.out);
                self.leases
                    .cluster
                    .question(known, out, from, ticket, question)
            }

            Query::ZoneLease { zone, question } => self.leases.zone_question(
                &mut self.known,
                &mut self.out,
                from,
                ticket,
                (&zone, *question),
            ),
            Query::Records(question) => self.leases.cluster.record_question(
                &mut self.known,
                &mut self.out,
                (from, Some(ticket)),
                *question,
            ),
            Query::Relayed(envelope) if envelope.letter.to != self.me() => {
                self.calls
                    .pass_on(&self.known, &mut self.out, (from, ticket), envelope)
            }
            Query::Relayed(envelope) => {
                match self.calls.detours.open(&self.known, ticket, *envelope) {
                    Some((asker, question)) => self.answer_to(asker, ticket, question),
                    None => Some(Answer::Busy),
                }
            }
            Query::Unknown => {
                tracing::debug!(%from, "a peer asked something that only newer versions know: telling the peer");
                Some(Answer::NotUnderstood)
            }
        }
    }

    pub(super) fn rumour(&mut self, from: NodeId, bytes: &[u8]) {
        match open_message::<Rumour>(bytes) {
            Ok(rumour) => {
                self.known
                    .nodes
                    .membership
                    .heard_from(from, self.known.clock.now);
                self.out.rumours.heard_from = Some(from);
                self.out.rumours.source = Some(from);
                self.take_writes(rumour.writes);
                self.take_records(rumour.records);
            }
            Err(error) => tracing::debug!(%from, %error, "dropping a rumour that can't be read"),
        }
    }

    /// Handles the answer to a question of this node. `None`: there will be no answer.
    pub(super) fn answered(&mut self, call: Ticket, bytes: Option<&[u8]>) {
        let Some(call) = self.calls.under_way.remove(&call) else {
            return;
        };
        self.out.rumours.source = Some(call.peer);
        let unwrapped;
        let bytes = match (call.purpose, bytes) {
            (Purpose::PassOn { ticket }, Some(bytes)) => {
                return self.out.effects.push_back(Effect::Answer {
                    ticket,
                    bytes: bytes.to_vec(),
                });
            }
            (Purpose::Lease | Purpose::ZoneLease | Purpose::Records, Some(bytes)) => {
                unwrapped = self
                    .calls
                    .detours
                    .arrived(&self.known, (call.peer, call.relay), bytes);
                unwrapped.as_deref()
            }
            _ => bytes,
        };
        if let (Purpose::Records, Some(bytes)) = (call.purpose, bytes) {
            return self
                .leases
                .cluster
                .records_answered(&mut self.known, call.peer, bytes);
        }
        let answer = bytes.and_then(|bytes| match open_message::<Answer>(bytes) {
            Ok(answer) => {
                calls::note_answer_time(&mut self.known, &call);
                Some(answer)
            }
            Err(error) => {
                tracing::warn!(peer = %call.peer, %error, "dropping a peer's answer that can't be read");
                None
            }
        });
        self.conclude(call, answer);
    }

    fn conclude(&mut self, call: Call, answer: Option<Answer>) {
        match call.purpose {
            Purpose::Hold { write } => {
                self.waiting_writes.answered(
                    &self.known,
                    &mut self.out,
                    &mut self.calls,
                    write,
                    answer.as_ref(),
                );
            }
            Purpose::Lease => self
                .leases
                .cluster
                .answered(&mut self.known, call.peer, answer),
            Purpose::ZoneLease => self
                .leases
                .zone_answered(&mut self.known, call.peer, answer),
            Purpose::Compare => self.compared(call.peer, answer),
            Purpose::Trade => self.traded(call.peer, answer),
            Purpose::Members => self.members_compared(call.peer, answer),
            Purpose::TellMembers | Purpose::Records => {}
            Purpose::PassOn { ticket } => self.out.answer(ticket, &Answer::Busy),
        }
    }

    /// Gives up questions that have timed out, or whose peer is dead. Voters that seem to be dead may still answer: a
    /// wrong suspicion must not cost a lease.
    pub(super) fn give_up_calls(&mut self) {
        let now = self.known.clock.now.monotonic;
        let (presence, calls) = (&self.known.nodes.presence, &self.calls);
        let over: Vec<Ticket> = calls
            .under_way
            .iter()
            .filter(|(_, call)| {
                let is_lost = !matches!(
                    call.purpose,
                    Purpose::Lease | Purpose::ZoneLease | Purpose::Records
                ) && !presence.is_alive(&call.peer);
                call.deadline <= now || is_lost
            })
            .map(|(ticket, _)| *ticket)
            .collect();
        let given_up: Vec<Call> = over
            .iter()
            .filter_map(|ticket| self.calls.under_way.remove(ticket))
            .collect();
        for call in given_up {
            self.conclude(call, None);
        }
    }

    /// Gives up questions that were not sent. This causes no further questions: only `Hold` questions are repeated, and
    /// these are asked only if there is room for them.
    pub(super) fn give_up_unsent_calls(&mut self) {
        let unsent = std::mem::take(&mut self.calls.unanswered);
        self.calls.given_up = unsent.len();
        for call in unsent {
            self.conclude(call, None);
        }
    }

    /// Handles the answer to `Compare`. If the states of the two nodes differ, asks the peer to `Trade`.
    pub(super) fn compared(&mut self, peer: NodeId, answer: Option<Answer>) {
        let Some(Answer::Differences(differences)) = answer else {
            self.sync.sync_ended(peer, false);
            return;
        };
        let members = swim::take_members(
            &mut self.known.nodes,
            &self.known.clock,
            &differences.members,
        );
        let scope: Option<ZoneDigests> = self
            .sync
            .scopes
            .get(&peer)
            .map(|zone| self.known.digests_for(zone));
        let trade = Trade::within(
            scope.as_ref(),
            &self.known.desired.registry,
            &self.known.nodes.observed,
            &differences,
        );
        let trade_is_cut = trade.is_cut();
        let nothing = Differences::default();
        let is_equal = differences.desired == nothing.desired
            && differences.observed == nothing.observed
            && members.is_empty();
        if is_equal {
            self.known.life.has_traded = true;
            self.known.life.has_synced |= self.sync.sync_ended(peer, differences.is_settled);
            return;
        }
        let Trade {
            writes,
            records,
            want_writes,
            want_records,
        } = trade;
        let wanted = ExpectedAnswer {
            is_settled: differences.is_settled,
            is_cut: trade_is_cut,
            writes: want_writes.len(),
            records: want_records.len(),
        };
        self.sync.wanted.insert(peer, wanted);
        let question = Query::Trade {
            writes,
            records,
            members,
            want_writes,
            want_records,
        };
        self.calls
            .ask(&self.known, &mut self.out, peer, Purpose::Trade, &question);
    }

    /// Handles the answer to a comparison of member lists only. A sync with the same peer may be running, and must not
    /// take this answer for its own.
    fn members_compared(&mut self, peer: NodeId, answer: Option<Answer>) {
        let Some(Answer::Differences(differences)) = answer else {
            return;
        };
        let members = swim::take_members(
            &mut self.known.nodes,
            &self.known.clock,
            &differences.members,
        );
        if members.is_empty() {
            return;
        }
        let question = Query::Trade {
            writes: Vec::new(),
            records: Vec::new(),
            members,
            want_writes: Vec::new(),
            want_records: Vec::new(),
        };
        self.calls.ask(
            &self.known,
            &mut self.out,
            peer,
            Purpose::TellMembers,
            &question,
        );
    }

    /// Handles the answer to `Trade`.
    pub(super) fn traded(&mut self, peer: NodeId, answer: Option<Answer>) {
        let Some(Answer::Traded {
            writes,
            records,
            refused,
        }) = answer
        else {
            self.sync.sync_ended(peer, false);
            return;
        };
        let keys: BTreeSet<u64> = writes.iter().filter_map(SignedBytes::key_digest).collect();
        let wanted = self.sync.wanted.remove(&peer);
        let wanted = wanted.filter(|wanted| {
            !wanted.is_cut && keys.len() >= wanted.writes && records.len() >= wanted.records
        });
        let is_complete = wanted.as_ref().is_some_and(|wanted| wanted.is_settled);
        self.take_writes_after_refusals(&peer, &refused, writes);
        self.take_records(records);
        self.known.life.has_traded |= wanted.is_some();
        self.known.life.has_synced |= self.sync.sync_ended(peer, is_complete);
        if self
            .endorsing
            .endorse_if_refused_again(&self.known, &mut self.out, &peer, &refused)
        {
            // Some node may endorse the refused writes soon. So compare again soon, even if no root digest has changed.
            self.sync.compare_again_soon(&peer);
        }
        if !is_complete && !self.known.life.has_synced {
            self.sync
                .begin_sync(&self.known, &mut self.out, &mut self.calls, peer);
        }
    }

    /// Decides whether a node that this node turned away is a member, given the admissions that the node shows.
    pub(super) fn vouched(&mut self, ticket: Ticket, key: &PublicKey, bytes: &[u8]) {
        let node = key.node_id();
        let appeal = open_message::<Appeal>(bytes).unwrap_or_else(|error| {
            tracing::warn!(%node, %error, "ignoring the admissions of a node that was turned away: they can't be read");
            Appeal::default()
        });
        if self.known.desired.registry.trust().key_of(&node).is_none() {
            self.take_admissions(appeal.admissions);
        }
        let trust = self.known.desired.registry.trust();
        let verdict = if trust.is_revoked(&node) {
            self.endorsing.endorse_if_refused_again(
                &self.known,
                &mut self.out,
                &node,
                &appeal.refused,
            );
            MembershipCheck::Removed(seal_message(&RemovalProof {
                writes: vouching::proof_of_removal(&self.known.desired, node),
                lacking: vouching::lacking(&self.known.desired, appeal.held),
            }))
        } else if trust.key_of(&node).is_some() {
            MembershipCheck::Member
        } else {
            MembershipCheck::Stranger
        };
        self.out
            .effects
            .push_back(Effect::Judged { ticket, verdict });
    }

    /// Processes the admissions among the writes of an unknown node, and what shows that their authors may admit.
    fn take_admissions(&mut self, mut writes: Vec<SignedBytes>) {
        writes.truncate(VOUCHERS_MAX);
        writes.retain(|bytes| {
            let kind = bytes.clone().open().map(|signed| signed.write.key.kind);
            kind.is_ok_and(|kind| {
                matches!(
                    kind.as_str(),
                    kind::MEMBER | kind::PROMOTION | kind::ENDORSEMENT
                )
            })
        });
        let refused = self.take_writes(writes).refused_count;
        tracing::debug!(refused, "an unknown node has shown its admission");
    }

    /// Handles the proof of removal from a member that turned this node away.
    pub(super) fn shown_removal(&mut self, by: NodeId, bytes: &[u8]) {
        let proof = match open_message::<RemovalProof>(bytes) {
            Ok(proof) if !self.known.desired.was_removed => proof,
            Ok(_) => return,
            Err(error) => {
                return tracing::warn!(%by, %error, "ignoring another node's proof that this node was removed: it can't be read");
            }
        };
        self.members.vouching.lacking = Some(proof.lacking.into_iter().collect());
        let is_trust = |bytes: &SignedBytes| {
            let signed = bytes.clone().open();
            signed.is_ok_and(|signed| signed.write.key.says_whom_to_trust())
        };
        let writes = proof.writes.into_iter().filter(is_trust).take(PROOF_MAX);
        self.members.vouching.refused = self.take_writes(writes.collect()).unendorsed;
        if !self.known.desired.was_removed {
            self.members.vouching.lacking = None;
            tracing::warn!(
                %by,
                "another node says that this node was removed, but has no valid proof: this node continues"
            );
        }
    }
}
