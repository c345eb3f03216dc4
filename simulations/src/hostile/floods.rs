//! Floods of records, questions, bytes and list items.

use rand::RngExt;
use shoal_membership::{Member, codec};
use shoal_scheduler::{
    gossip::{Answer, Differences, MESSAGE_BYTES_MAX, Query},
    observed::{RECORD_BYTES_MAX, Record, Topic},
    peer::Input,
};

use super::Liar;

/// Number of small records in one flood.
const RECORDS: u64 = 100;
/// Number of questions in one flood.
const QUESTIONS: usize = 300;
/// Number of items in a long list.
const LINES: usize = 5_000;

impl Liar<'_> {
    pub(super) fn flood_with_records(&mut self) -> Option<()> {
        let me = self.agent()?.membership().me().clone();
        let (secret, cluster) = (self.secret()?, self.agent()?.registry().cluster());
        let is_large = self.rng.random_bool(0.2);
        let number = if is_large { 1 } else { RECORDS };
        let records = (0..number).map(|place| {
            // Every second record is about a node that does not exist. The others are about the hostile member.
            let node = match place % 2 {
                0 => me.id,
                _ => self.invented().id,
            };
            let topic = Topic(self.rng.random());
            let version = (me.incarnation, self.rng.random());
            let body = vec![0; if is_large { RECORD_BYTES_MAX } else { 8 }];
            Record {
                node,
                ..Record::sign(&secret, &cluster, topic, version, body)
            }
        });
        let records = records.collect();
        self.spread(records, Vec::new())
    }

    pub(super) fn flood_with_questions(&mut self) -> Option<()> {
        let to = self.any()?;
        let question = match self.rng.random_range(0..3) {
            0 => Query::Compare {
                desired: vec![0; 256],
                observed: vec![0; 256],
                members: 0,
            },
            1 => Query::Hold { writes: Vec::new() },
            _ => Query::Trade {
                writes: Vec::new(),
                records: Vec::new(),
                members: Vec::new(),
                want_writes: vec![self.rng.random(); LINES],
                want_records: vec![self.rng.random(); LINES],
            },
        };
        self.ask_repeatedly(to, &question, QUESTIONS);
        Some(())
    }

    pub(super) fn send_large_messages(&mut self) -> Option<()> {
        let to = self.any()?;
        if self.rng.random_bool(0.5) {
            let from = self.me;
            let size = MESSAGE_BYTES_MAX - 1 + self.rng.random_range(0..3);
            let bytes = vec![1; size];
            self.world
                .send_false_message(to, size, Input::Rumour { from, bytes }, false);
            return Some(());
        }
        let lines = (0..LINES).map(|_| shoal_membership::MemberRecord {
            member: self.invented(),
            refutations: 0,
            down: false,
        });
        let lines: Vec<_> = lines.collect();
        self.send_members(&lines)
    }

    /// A false answer to a comparison, which claims thousands of differences that do not exist.
    pub(super) fn false_differences(&mut self, victim: &Member) -> Answer {
        let line = shoal_membership::MemberRecord {
            member: victim.clone(),
            refutations: 0,
            down: true,
        };
        let leaves = (0..LINES as u64).map(|leaf| (leaf, leaf)).collect();
        Answer::Differences(Differences {
            desired: vec![(0, leaves)],
            observed: Vec::new(),
            members: codec::encode(&vec![line]),
            is_settled: true,
        })
    }
}
