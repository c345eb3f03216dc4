//! A keeper's part: if the home fails, it records the rounds that the home has not recorded.
//!
//! Each round descends from the one before it, so a keeper's version is that of its record, plus the rounds since.

use std::collections::BTreeMap;

use super::{record, round::STRIDE};
use crate::{
    marks::mark,
    peer::{
        Knowledge, Outbox,
        orders::volume::{copies, group::Group},
    },
    recovery::KeptRound,
    volume::{CopyRecord, CopyTopic},
};

/// The newest rounds of this node's standbys, by the names of their data.
#[derive(Debug, Default)]
pub(super) struct Keeping(BTreeMap<String, KeptRound>);

impl Keeping {
    pub(super) fn note(&mut self, name: String, round: KeptRound) {
        self.0.insert(name, round);
    }

    /// Records this node's round of some data, if it descends from the recorded one.
    pub(super) fn record_newest(&self, known: &Knowledge, out: &mut Outbox, group: &Group) {
        let (desired, me) = (&known.desired, known.me());
        for slot in &group.slots {
            let mut recorded = copies::copies_of(desired, slot).into_iter();
            let newer = recorded
                .find(|(keeper, _)| *keeper == me)
                .and_then(|(_, copy)| self.0.values().find_map(|round| continued(copy, round)));
            mark!("keeper-records-its-round", newer.is_some());
            if let Some(newer) = newer {
                record(desired, out, slot, (me, CopyTopic::Kept), Some(&newer));
            }
        }
    }
}

fn continued(recorded: &CopyRecord, round: &KeptRound) -> Option<CopyRecord> {
    let mut ancestors = round.ancestors.iter();
    let steps = ancestors.position(|one| *one == recorded.snapshot)? as u64 + 1;
    Some(CopyRecord {
        snapshot: round.snapshot.clone(),
        taken_at: copies::millis(round.taken_at),
        number: recorded.number.saturating_add(steps.min(STRIDE - 1)),
        ..recorded.clone()
    })
}
