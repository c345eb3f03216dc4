//! Handles messages that contain no news, without foca if possible.
//!
//! For each member that a message names, foca searches its whole list. With 10,000 members, an idle node would spend
//! most of its processor time on that. So gossip, probes and acks bypass foca if they contain no news.
//! The other nodes see no difference: the acks that this node sends have the same bytes as foca's.

use foca::{Codec, Header, Message, State};

use crate::{
    Liveness, Member, Membership,
    effects::Effects,
    membership::Swim,
    packet::{swim, swim_message},
    swim_codec::SwimCodec,
};

impl Membership {
    /// Whether a message contains no news, so that it can't change the view. It then says only that members are alive
    /// in the incarnation that this node already knows.
    pub(crate) fn tells_nothing(
        &self,
        header: &Header<Member>,
        updates: &[foca::Member<Member>],
    ) -> bool {
        let is_known = |told: &Member| {
            let known = self.view.get(told.id);
            known.is_some_and(|(member, live)| *live == Liveness::Alive && member == told)
        };
        let is_no_news =
            |told: &foca::Member<Member>| told.state() == State::Alive && is_known(told.id());
        header.message != Message::TurnUndead
            && is_known(&header.src)
            && updates.iter().all(is_no_news)
    }

    /// Handles a message for which [`Self::tells_nothing`] is true.
    pub(crate) fn handle_no_news(
        &mut self,
        header: &Header<Member>,
        updates: &[foca::Member<Member>],
        bytes: &[u8],
    ) -> Option<foca::Error> {
        // A refutation counter above 0 may be news for foca's list, although it is none for the view.
        let mut counters = updates.iter().map(foca::Member::incarnation);
        let has_counters = header.src_incarnation > 0 || counters.any(|counter| counter > 0);
        if !has_counters && self.handle_without_foca(header) {
            return None;
        }
        self.drive_keeping_list(|foca: &mut Swim, effects: &mut Effects| {
            foca.handle_data(bytes, effects)
        })
    }

    /// Returns false if foca has to handle the message.
    fn handle_without_foca(&mut self, header: &Header<Member>) -> bool {
        let number = match header.message {
            Message::Gossip | Message::Feed => return true,
            Message::Ping(number) => number,
            Message::Ack(number) => return self.accept_ack(header, number),
            _ => return false,
        };
        let has_news_to_send = self.foca.updates_backlog() > 0;
        let Some(refutations) = self.refutations_in_last_ack else {
            return false;
        };
        if has_news_to_send || header.dst != self.me {
            return false;
        }
        let ack = Header {
            src: self.me.clone(),
            src_incarnation: refutations,
            dst: header.src.clone(),
            message: Message::Ack(number),
        };
        let Ok(ack) = swim_message(&ack, &[]) else {
            return false;
        };
        self.outputs.send(&header.src, swim(&ack));
        true
    }

    /// Ends the current probe if this is its answer and comes in time. Returns false if foca has to handle the answer.
    ///
    /// foca gets neither the answer nor the probe's timeout. When it starts the next probe, it drops the unfinished
    /// one without suspecting the target, and returns `IncompleteProbeCycle`.
    fn accept_ack(&mut self, answer: &Header<Member>, number: foca::ProbeNumber) -> bool {
        let sender = &answer.src;
        let is_expected = number == self.probe_number && answer.dst == self.me;
        let probe = self
            .probe
            .take_if(|probe| is_expected && !probe.overlaps && probe.target == *sender);
        probe.is_some() && self.timers.take_probe_timeout(sender.id).is_some()
    }

    /// If foca has only answered a probe, reads this node's refutation counter from the answer.
    pub(crate) fn note_ack(&mut self, effects: &Effects) {
        if let (None, [(_, packet)]) = (self.refutations_in_last_ack, &effects.sends[..])
            && let Ok(header) = SwimCodec.decode_header(packet.get(1..).unwrap_or_default())
            && matches!(header.message, Message::Ack(_))
        {
            self.refutations_in_last_ack = Some(header.src_incarnation);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Addresses, Config, MemberRecord, NodeId, Now, Output, Profile, packet::Packet};

    fn member(number: u8) -> Member {
        Member {
            id: NodeId::from_bytes([number; 16]),
            addresses: Addresses::default(),
            incarnation: 1,
        }
    }

    /// Node 1, which knows node 2.
    fn node() -> Membership {
        let config = Config::for_profile(Profile::Lan, 2);
        let mut node = Membership::new(config, member(1), 1, Now::default());
        let two = MemberRecord {
            member: member(2),
            refutations: 0,
            down: false,
        };
        node.apply_members(&[two], Now::default());
        node
    }

    /// Sends a probe from node 2, and returns the last packet with which node 1 answers.
    fn probe(node: &mut Membership, refutations: u16, updates: &[foca::Member<Member>]) -> Vec<u8> {
        let header = Header {
            src: member(2),
            src_incarnation: refutations,
            dst: member(1),
            message: Message::Ping(7),
        };
        let ping = swim(&swim_message(&header, updates).unwrap());
        node.handle_packet(member(2).id, &ping, Now::default())
            .unwrap();
        let sent = std::iter::from_fn(|| node.poll()).filter_map(|output| match output {
            Output::Send { packet, .. } => Some(packet),
            _ => None,
        });
        sent.last().unwrap()
    }

    #[test]
    fn the_answer_is_the_same_as_that_of_foca_also_after_a_refutation() {
        let mut node = node();
        for refutations in 0..3 {
            let by_foca = probe(&mut node, 0, &[]);
            assert_eq!(node.refutations_in_last_ack, Some(refutations));
            assert_eq!(probe(&mut node, 0, &[]), by_foca);
            let suspicion = foca::Member::new(member(1), refutations, State::Suspect);
            probe(&mut node, 0, &[suspicion]);
        }
    }

    /// Lets time pass until node 1 probes node 2, and answers with the probe's number plus `offset`. Returns whether
    /// node 1 has suspected node 2 before that.
    fn answer_next_probe(node: &mut Membership, offset: u8) -> bool {
        let mut now = Now::default();
        let number = loop {
            match node.poll() {
                None => {
                    now.monotonic = node.next_deadline().unwrap();
                    node.advance(now);
                }
                Some(Output::Suspect(_)) => return true,
                Some(Output::Send { packet, .. }) => {
                    if let Message::Ping(number) =
                        SwimCodec.decode_header(&packet[1..]).unwrap().message
                    {
                        break number;
                    }
                }
                Some(_) => {}
            }
        };
        assert_eq!(node.probe_number, number, "foca counts in the same way");
        let header = Header {
            src: member(2),
            src_incarnation: 0,
            dst: member(1),
            message: Message::Ack(number.wrapping_add(offset)),
        };
        let ack = swim(&swim_message(&header, &[]).unwrap());
        node.handle_packet(member(2).id, &ack, now).unwrap();
        false
    }

    /// This also fails if a new version of foca treats an unfinished probe differently.
    #[test]
    fn only_the_answer_to_the_current_probe_prevents_a_suspicion() {
        let mut node = node();
        for _ in 0..300 {
            assert!(!answer_next_probe(&mut node, 0));
        }
        assert!(!answer_next_probe(&mut node, 1));
        assert!(answer_next_probe(&mut node, 0));
    }

    /// After a pause of the agent, the timeout of a probe can come later than the next probe.
    #[test]
    fn the_late_timeout_of_an_earlier_probe_does_not_make_an_answered_probe_fail() {
        let mut node = node();
        let timeout = foca::Timer::SendIndirectProbe {
            probed_id: member(3),
            token: node.timers.announce_token,
        };
        let due = node.config.probe_period * 3 / 2;
        node.timers.set(due, crate::timers::Event::Foca(timeout));
        for _ in 0..3 {
            assert!(!answer_next_probe(&mut node, 0));
        }
    }

    #[test]
    fn a_refutation_of_the_sender_is_passed_on() {
        let mut node = node();
        probe(&mut node, 0, &[]);
        for refutations in [4, 0] {
            let answer = probe(&mut node, refutations, &[]);
            let answer = Packet::decode(&answer, member(1).id, member(2).id).unwrap();
            let news = foca::Member::new(member(2), 4, State::Alive);
            assert!(matches!(answer, Packet::Swim { updates, .. } if updates == [news]));
        }
    }
}
