//! Limits how many records of other nodes this node forwards as rumours.
//!
//! With rumours, each node receives each record about ten times. That is cheap for a few records. But after a large
//! deployment, all nodes report at once: 500 nodes with 15,000 tasks sent each other 11 million rumours. So a node stops
//! forwarding while records arrive too quickly. Anti-entropy then delivers them, and sends only what a node lacks.

use std::time::Duration;

use super::{
    Outbox,
    rumours::{RUMOUR_BYTES_MAX, fanout},
};
use crate::{
    gossip::{Rumour, seal_message},
    observed::Record,
    peer::{Effect, Knowledge, knowledge::tasks::running::managers_for},
};

/// All nodes together may forward this many bytes at once, and as many in each second.
const CLUSTER_BYTES: usize = 1 << 30;
/// The smallest share of one node.
const NODE_BYTES_MIN: usize = 256 << 10;
/// The size of a record without its body.
const RECORD_BYTES: usize = 128;
/// After the last flood of records, forwarding resumes within this many seconds.
const PAUSE_SECONDS_MAX: usize = 2;

/// A leaky bucket. It also counts the records that were not forwarded, so that the pause lasts as long as the flood.
#[derive(Debug, Default)]
pub(crate) struct Forwarding {
    bytes: usize,
    at: Duration,
}

impl Outbox {
    /// Forwards a new record of another node, unless records arrive too quickly.
    pub(crate) fn forward(&mut self, known: &Knowledge, record: Record) {
        let (peers, now) = (known.nodes.living_here.len(), known.clock.now.monotonic);
        if self.forwarding.allows(record.body.len(), peers, now) {
            self.rumours.tell_record(record);
        }
    }

    /// During a flood, sends this node's report of its tasks straight to the managers that confirm its slots. Otherwise
    /// a manager would get the reports of its nodes seconds apart, and would add a new record to the flood for each.
    pub(super) fn tell_managers_in_flood(&mut self, known: &Knowledge, record: &Record) {
        let share = share(known.nodes.living.len());
        if self.forwarding.level(share, known.clock.now.monotonic) < share
            || record.body.len() > RUMOUR_BYTES_MAX
        {
            return;
        }
        let bytes = seal_message(&Rumour {
            writes: Vec::new(),
            records: vec![record.clone()],
        });
        let managers = managers_for(&known.desired, known.me());
        for to in managers.filter(|manager| {
            known.nodes.presence.is_alive(manager) && known.nodes.is_near(manager)
        }) {
            let bytes = bytes.clone();
            self.effects.push_back(Effect::Rumour { to, bytes });
        }
    }
}

/// How many bytes a node with this many peers may forward at once, and in each second.
fn share(peers: usize) -> usize {
    (CLUSTER_BYTES / (peers + 1)).max(NODE_BYTES_MIN)
}

impl Forwarding {
    /// The bytes that are still in the bucket.
    fn level(&self, share: usize, now: Duration) -> usize {
        let passed = now.saturating_sub(self.at).as_micros();
        let leaked = passed.saturating_mul(share as u128) / 1_000_000;
        self.bytes
            .saturating_sub(usize::try_from(leaked).unwrap_or(usize::MAX))
    }

    /// Counts a new record with a body of this size. Returns whether to forward it.
    fn allows(&mut self, body: usize, peers: usize, now: Duration) -> bool {
        let share = share(peers);
        let left = self.level(share, now);
        let cost = (body + RECORD_BYTES).saturating_mul(fanout(peers));
        let most = share * (1 + PAUSE_SECONDS_MAX);
        (self.bytes, self.at) = (left.saturating_add(cost).min(most), now);
        left < share
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        observed::Topic,
        peer::samples::{at, knowledge, meet},
    };

    /// How many of these records are forwarded. They have 4 kB each, and arrive at these milliseconds.
    fn forwarded(
        forwarding: &mut Forwarding,
        peers: usize,
        at: impl Iterator<Item = u64>,
    ) -> usize {
        let allowed = at.filter(|at| forwarding.allows(4_000, peers, Duration::from_millis(*at)));
        allowed.count()
    }

    #[test]
    fn a_large_cluster_stops_forwarding_until_a_flood_is_over() {
        let mut forwarding = Forwarding::default();
        assert_eq!(forwarded(&mut forwarding, 999, 0..60_000), 27);
        let slowly = (62_100..72_100).step_by(1_000);
        assert_eq!(forwarded(&mut forwarding, 999, slowly), 10);
    }

    #[test]
    fn a_small_cluster_forwards_the_same_flood() {
        assert_eq!(forwarded(&mut Forwarding::default(), 9, 0..60_000), 60_000);
    }

    #[test]
    fn during_a_flood_the_confirming_managers_get_the_report_of_tasks_directly() {
        let (mut known, mut out) = knowledge(1, &[1, 2, 3], at(0, 0));
        let manager = meet(&mut known, 2);
        out.publish(&mut known, Topic::TASKS, Vec::new());
        assert!(
            out.effects.is_empty(),
            "without a flood, the rumour is enough"
        );
        out.forwarding.allows(CLUSTER_BYTES, 1, Duration::ZERO);
        out.publish(&mut known, Topic::TASKS, Vec::new());
        assert!(
            matches!(out.effects.make_contiguous(), [Effect::Rumour { to, .. }] if *to == manager)
        );
    }
}
