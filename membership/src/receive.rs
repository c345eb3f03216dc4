//! Handles packets that arrive.

use std::time::Duration;

use foca::{Message, State};

use crate::{
    MEMBERS_MAX, Member, Membership, NodeId, Now, Output, PacketError,
    member::INCARNATION_MAX,
    packet::{AliveAnswer, AliveQuestion, Packet},
};

/// The minimum time between two jumps above an incarnation that others know. Without it, two running nodes with the
/// same key would outbid each other with every packet and wear out their disks.
const RESTORED_EVERY: Duration = Duration::from_secs(1);

impl Membership {
    /// Handles a packet. `from` is the node whose key the connection proved.
    ///
    /// # Errors
    /// If the packet is refused. Nothing changes then, except as [`PacketError::Core`] says. After [`Self::leave`] all
    /// packets are ignored.
    pub fn handle_packet(
        &mut self,
        from: NodeId,
        bytes: &[u8],
        now: Now,
    ) -> Result<(), PacketError> {
        self.set_now(now);
        if self.left {
            return Ok(());
        }
        let packet = Packet::decode(bytes, from, self.me().id)?;
        let packet = self.without_strangers(packet)?;
        self.check_room(&packet)?;
        let packet = self.drop_false_claims(packet, from)?;
        if self.config.confirm_suspicions {
            self.suspicions.heard(from, self.now);
        }
        self.note_hearing();
        self.hear_of_own_incarnations(&packet);
        self.note_answer(from);
        if let Packet::Swim { header, .. } = &packet {
            self.tell_of_later_incarnation(&header.src);
        }
        self.handle(packet, from)
    }

    fn handle(&mut self, packet: Packet<'_>, from: NodeId) -> Result<(), PacketError> {
        match packet {
            Packet::Swim {
                header,
                updates,
                bytes,
            } => {
                let told_down = header.message == Message::TurnUndead;
                let error = if self.tells_nothing(&header, &updates) {
                    self.drive_keeping_list(|foca, effects| foca.handle_data(&bytes, effects))
                } else {
                    self.drive(|foca, effects| foca.handle_data(&bytes, effects))
                };
                if matches!(header.message, Message::Ack(_)) {
                    self.round_trips
                        .answered(from, self.config.probe_timeout, self.now);
                    self.end_probe(from);
                }
                if told_down {
                    tracing::debug!(%from, "a member believes that this node is down");
                }
                error.map_or(Ok(()), |error| Err(PacketError::Core(error.to_string())))
            }
            Packet::Question(question) => {
                let answer = self.answer_to(&question);
                self.outputs.send(&question.asker, answer.to_packet());
                Ok(())
            }
            Packet::Answer(answer) => {
                self.believe(answer);
                Ok(())
            }
            Packet::Passed(passed) => {
                self.handle_passed(from, passed);
                Ok(())
            }
        }
    }

    fn check_room(&self, packet: &Packet<'_>) -> Result<(), PacketError> {
        let is_full = self.view.len() >= MEMBERS_MAX;
        let is_new = |member: &Member| member.id != self.me().id && !self.knows(member.id);
        if is_full && packet.members().any(is_new) {
            return Err(PacketError::TooManyMembers(MEMBERS_MAX));
        }
        Ok(())
    }

    fn knows(&self, id: NodeId) -> bool {
        self.view.get(id).is_some()
    }

    /// Counts any packet of the probed member as its answer: the packet shows that the member and the path
    /// from it work.
    fn note_answer(&mut self, from: NodeId) {
        if let Some(probe) = &mut self.probe
            && probe.target.id == from
            && !probe.answered
        {
            probe.answered = true;
            self.health.probe_answered();
        }
    }

    fn hear_of_own_incarnations(&mut self, packet: &Packet<'_>) {
        let id = self.me().id;
        let own = packet.members().filter(|member| member.id == id);
        if let Some(latest) = own.max_by_key(|member| member.incarnation) {
            self.hear_of_own_incarnation(latest);
        }
    }

    /// Reacts to a later incarnation of this node that others know and the node itself does not. The node goes above
    /// that incarnation, because its disk has an old state.
    pub(crate) fn hear_of_own_incarnation(&mut self, heard: &Member) {
        let me = self.me();
        let is_later = heard.incarnation > me.incarnation
            || (heard.incarnation == me.incarnation && heard.addresses != me.addresses);
        if is_later && self.is_credible(heard) {
            self.go_above(heard.incarnation);
        }
    }

    /// Moves this node above the incarnation `heard`. Others hold a report that it signed in that incarnation, but the
    /// node doesn't know the report, so an older state of its disk was restored. Does nothing if the node is above
    /// `heard` already or has left, if `heard` is not a valid incarnation, or within a second of the last such jump.
    pub fn live_above(&mut self, heard: u64, now: Now) {
        self.set_now(now);
        if (self.me().incarnation..=INCARNATION_MAX).contains(&heard) && !self.left {
            self.go_above(heard);
        }
    }

    fn go_above(&mut self, heard: u64) {
        let is_too_soon = self
            .restored_at
            .is_some_and(|at| self.now < at.saturating_add(RESTORED_EVERY));
        if is_too_soon {
            return;
        }
        let above = Member {
            incarnation: heard,
            ..self.me().clone()
        };
        self.restored_at = Some(self.now);
        self.outputs.push(Output::RestoredImage { heard });
        self.renew_as(above);
    }

    /// Answers a suspicion of this node. The answer refutes a suspicion of the current incarnation.
    pub(crate) fn answer_to(&mut self, question: &AliveQuestion) -> AliveAnswer {
        if question.suspect == *self.me() {
            self.refute(question);
        }
        AliveAnswer {
            member: self.me().clone(),
            refutations: self.refutations,
        }
    }

    /// Tells foca of the suspicion, so that foca's messages refute it, too. foca starts a new incarnation if others
    /// believe that this one is dead, or if the refutation counter (u16) is at its end.
    fn refute(&mut self, question: &AliveQuestion) {
        if !question.down && question.refutations < self.refutations {
            return;
        }
        let state = if question.down {
            State::Down
        } else {
            State::Suspect
        };
        let suspicion = foca::Member::new(question.suspect.clone(), question.refutations, state);
        self.drive(|foca, effects| foca.apply_many(std::iter::once(suspicion), false, effects));
        if question.suspect == *self.me() {
            self.refutations = question.refutations.saturating_add(1);
        }
    }

    /// Applies a member's answer about itself.
    pub(crate) fn believe(&mut self, answer: AliveAnswer) {
        let id = answer.member.id;
        let alive = foca::Member::new(answer.member, answer.refutations, State::Alive);
        self.drive(|foca, effects| foca.apply_many(std::iter::once(alive), true, effects));
        self.follow_hints(&[id]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Addresses, Config, Profile};

    fn member(number: u8, incarnation: u64) -> Member {
        Member {
            id: NodeId::from_bytes([number; 16]),
            addresses: Addresses::default(),
            incarnation,
        }
    }

    /// Node 1 in its fifth incarnation. It knows node 2.
    fn node() -> Membership {
        let config = Config::for_profile(Profile::Lan, 2);
        let mut node = Membership::new(config, member(1, 5), 1, Now::default());
        let two = crate::MemberRecord {
            member: member(2, 1),
            refutations: 0,
            down: false,
        };
        assert_eq!(node.apply_members(&[two], Now::default()), 1);
        drain(&mut node);
        node
    }

    fn drain(node: &mut Membership) -> Vec<Output> {
        std::iter::from_fn(|| node.poll()).collect()
    }

    fn ask(suspect: Member, refutations: u16, down: bool) -> Vec<u8> {
        let question = AliveQuestion {
            asker: member(2, 1),
            suspect,
            refutations,
            down,
        };
        question.to_packet()
    }

    fn answers(node: &mut Membership, packet: &[u8]) -> (Vec<Output>, AliveAnswer) {
        let from = member(2, 1).id;
        node.handle_packet(from, packet, Now::default()).unwrap();
        let outputs = drain(node);
        let answer = outputs.iter().find_map(|output| match output {
            Output::Send { packet, .. } => match Packet::decode(packet, member(1, 0).id, from) {
                Ok(Packet::Answer(answer)) => Some(answer),
                _ => None,
            },
            _ => None,
        });
        (outputs, answer.unwrap())
    }

    #[test]
    fn a_suspect_answers_with_a_higher_refutation_counter() {
        let mut node = node();
        let (_, answer) = answers(&mut node, &ask(member(1, 5), 3, false));
        assert_eq!((answer.member, answer.refutations), (member(1, 5), 4));
        let (outputs, answer) = answers(&mut node, &ask(member(1, 5), 3, false));
        assert_eq!(answer.refutations, 4);
        assert_eq!(
            outputs.len(),
            1,
            "no gossip about a suspicion that is already refuted"
        );
        let (_, answer) = answers(&mut node, &ask(member(1, 2), 9, false));
        assert_eq!(
            answer.member,
            member(1, 5),
            "a suspicion of an earlier incarnation"
        );
    }

    #[test]
    fn a_node_that_cannot_refute_a_suspicion_starts_and_persists_a_new_incarnation() {
        let last = ask(member(1, 5), u16::MAX, false);
        for packet in [last, ask(member(1, 5), 0, true)] {
            let mut node = node();
            let (outputs, answer) = answers(&mut node, &packet);
            assert_eq!((answer.member, answer.refutations), (member(1, 6), 0));
            assert_eq!(outputs[0], Output::PersistIncarnation(6));
            assert_eq!(outputs[1], Output::Renewed(member(1, 6)));
        }
    }

    #[test]
    fn a_later_incarnation_known_to_others_means_a_restored_disk() {
        let mut node = node();
        let (outputs, answer) = answers(&mut node, &ask(member(1, 40), 0, false));
        assert_eq!(answer.member, member(1, 41));
        assert_eq!(outputs[0], Output::RestoredImage { heard: 40 });
        assert_eq!(outputs[1], Output::PersistIncarnation(41));
        let (_, answer) = answers(&mut node, &ask(member(1, 90), 0, false));
        assert_eq!(answer.member, member(1, 41), "not twice within a second");
    }

    #[test]
    fn packets_with_a_wrong_sender_receiver_incarnation_or_size_are_refused() {
        let mut node = node();
        let now = Now::default();
        let packet = ask(member(1, 5), 0, false);
        let three = member(3, 0).id;
        let wrong = node.handle_packet(three, &packet, now);
        assert!(matches!(wrong, Err(PacketError::WrongSource { .. })));
        let two = member(2, 0).id;
        let other = node.handle_packet(two, &ask(member(3, 5), 0, false), now);
        assert!(matches!(other, Err(PacketError::NotForUs(_))));
        let high = node.handle_packet(two, &ask(member(1, u64::MAX), 0, false), now);
        assert!(matches!(high, Err(PacketError::Incarnation(_))));
        let big = node.handle_packet(two, &[0x10; crate::MAX_PACKET + 1], now);
        assert!(matches!(big, Err(PacketError::TooBig(_))));
        assert_eq!(drain(&mut node), []);
    }
}
