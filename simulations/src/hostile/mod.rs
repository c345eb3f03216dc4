//! The false messages of a hostile member, which is a machine with a valid key whose program lies.
//!
//! The machine itself is [in the world](crate::World::hacked_machine). Each [`Lie`] is one attempt. The seed decides
//! the kind of lie, its time, the nodes that it is about, and the nodes that receive it.
//!
//! **What the hostile member does not do.** A trusted member may give every order that a person can give on that
//! machine: services, drains, removals, admissions. These orders are signed and visible. After its removal, the member
//! can't give any. So the simulated hostile member gives no orders. It only lies in messages that agents send
//! automatically. It may do as it likes with its own slots: not run them, claim that it runs them, come and go. But it
//! must not affect anything else: tasks in other nodes' slots, which nodes see each other, or how much memory other
//! nodes need.

mod floods;
mod lie;
mod lives;
mod refusals;
mod reports;
mod writes;

use rand::{RngExt, seq::IndexedRandom};
use rand_chacha::ChaCha8Rng;
use shoal_membership::{Member, MemberRecord, NodeId, codec};
use shoal_scheduler::{
    gossip::{Answer, Heartbeat, Query, Rumour, seal_datagram, seal_message},
    observed::Record,
    peer::{Input, Peer, Ticket},
    registry::SignedBytes,
};

pub use self::lie::{Lie, Lies};
use crate::World;

/// The hostile member during one attempt, with its random choices.
struct Liar<'a> {
    world: &'a mut World,
    rng: &'a mut ChaCha8Rng,
    me: NodeId,
    /// The other machines whose agents run.
    others: Vec<usize>,
}

/// Lets the hostile member tell a lie. Returns false if there is no hostile member, if no other agent runs, or if there
/// is nothing to lie about.
pub(crate) fn tell(lie: Lie, world: &mut World, rng: &mut ChaCha8Rng) -> bool {
    let others = world.running();
    let Some(me) = world.hacked_node().filter(|_| !others.is_empty()) else {
        return false;
    };
    let mut liar = Liar {
        world,
        rng,
        me,
        others,
    };
    let told = match lie {
        Lie::ForgedTasks => liar.forge_tasks(),
        Lie::ForgedStatus => liar.forge_status(),
        Lie::FalseClaims => liar.claim_slots(),
        Lie::TwoReports => liar.report_twice(),
        Lie::OldReports => liar.repeat_reports(),
        Lie::OldWrites => liar.repeat_writes(),
        Lie::OldMembers => liar.repeat_members(),
        Lie::FarIncarnation => liar.claim_far_incarnation(),
        Lie::FalseDeath => liar.claim_death(),
        Lie::FalseSigns => liar.speak_for_another(),
        Lie::InventedMembers => liar.invent_members(),
        Lie::ManyRecords => liar.flood_with_records(),
        Lie::ManyQuestions => liar.flood_with_questions(),
        Lie::LargeMessages => liar.send_large_messages(),
        Lie::FalseRefusals => liar.refuse(),
        Lie::FalseAppeals => liar.appeal(),
        Lie::FarStamps => liar.write_in_the_future(),
        Lie::OthersEntries => liar.write_for_another(),
        Lie::OwnEntries => liar.write_about_itself(),
        Lie::FalsePurges => liar.purge_what_is_to_come(),
        Lie::TwoWritesWithOneDot => liar.write_twice(),
        Lie::FalseAnswers => liar.prepare_answers(),
    };
    told.is_some()
}

impl Liar<'_> {
    /// The agent inside the hostile member, which knows the true state.
    fn agent(&self) -> Option<&Peer> {
        self.world.hacked_agent()
    }

    /// A random other machine whose agent runs.
    fn any(&mut self) -> Option<usize> {
        self.others.choose(self.rng).copied()
    }

    /// A random other member with its current incarnation.
    fn victim(&mut self) -> Option<Member> {
        let index = self.any()?;
        self.member(index)
    }

    fn member(&self, index: usize) -> Option<Member> {
        let peer = self.world.machines[index].peer.as_ref()?;
        Some(peer.membership().me().clone())
    }

    /// A random selection of the other machines, often all of them.
    fn audience(&mut self) -> Vec<usize> {
        let number = match self.rng.random_bool(0.5) {
            true => self.others.len(),
            false => self.rng.random_range(1..=self.others.len()),
        };
        self.others.sample(self.rng, number).copied().collect()
    }

    /// Sends records and writes as rumours to a random selection.
    fn spread(&mut self, records: Vec<Record>, writes: Vec<SignedBytes>) -> Option<()> {
        if records.is_empty() && writes.is_empty() {
            return None;
        }
        let audience = self.audience();
        self.hand_over(&audience, records, writes);
        Some(())
    }

    fn hand_over(&mut self, audience: &[usize], records: Vec<Record>, writes: Vec<SignedBytes>) {
        let (from, bytes) = (self.me, seal_message(&Rumour { writes, records }));
        for to in audience {
            let bytes = bytes.clone();
            self.world
                .send_false_message(*to, bytes.len(), Input::Rumour { from, bytes }, false);
        }
    }

    /// Sends a member list as part of a sync.
    fn send_members(&mut self, members: &[MemberRecord]) -> Option<()> {
        let question = Query::Trade {
            writes: Vec::new(),
            records: Vec::new(),
            members: codec::encode(&members.to_vec()),
            want_writes: Vec::new(),
            want_records: Vec::new(),
        };
        for to in self.audience() {
            self.ask(to, &question);
        }
        Some(())
    }

    fn ask(&mut self, to: usize, question: &Query) {
        self.ask_repeatedly(to, question, 1);
    }

    fn ask_repeatedly(&mut self, to: usize, question: &Query, times: usize) {
        let bytes = seal_message(question);
        for _ in 0..times {
            let asked = Input::Question {
                from: self.me,
                ticket: Ticket(1 << 44),
                bytes: bytes.clone(),
            };
            self.world.send_false_message(to, 100, asked, false);
        }
    }

    /// Sends a packet of the failure detector. Its hashes of the cluster's state are random, so they differ from every
    /// node's.
    fn send_packet(&mut self, to: usize, packet: &[u8]) {
        let heartbeat = Heartbeat {
            desired: self.rng.random(),
            observed: self.rng.random(),
        };
        self.world
            .send_false_datagram(to, seal_datagram(heartbeat, packet));
    }

    /// Prepares false answers to the next questions of other nodes.
    fn prepare_answers(&mut self) -> Option<()> {
        for _ in 0..self.rng.random_range(1..5) {
            let answer = self.false_answer()?;
            let hacked = self.world.hacked.as_mut()?;
            hacked.false_answers.push(seal_message(&answer));
            hacked.false_answers.truncate(FALSE_ANSWERS_MAX);
        }
        Some(())
    }

    fn false_answer(&mut self) -> Option<Answer> {
        let victim = self.victim()?;
        Some(match self.rng.random_range(0..4) {
            // Claims that the hostile member has a write on its disk. This is false.
            0 => Answer::Held,
            1 => Answer::NotHeld("no".repeat(1_000)),
            2 => Answer::Traded {
                writes: Vec::new(),
                records: vec![self.forged_tasks(&victim)?],
                refused: Vec::new(),
            },
            _ => self.false_differences(&victim),
        })
    }
}

/// The maximum number of answers that are prepared at the same time.
const FALSE_ANSWERS_MAX: usize = 10;
