//! Moves the data of slots from this node to other nodes, one [`Group`] at a time.
//!
//! 1. The driver copies the volumes while the tasks run.
//! 2. This node stops the tasks, and starts no other that writes to the volumes. Their copies get the last writes.
//! 3. The driver copies the last changes, and the other node puts the volumes in place.
//! 4. This node records the other node as the home. From then on, all plans give the slots to that node.
//!
//! Mirrored volumes need no copy. Step 1 waits until the other node has a current replica, and step 3 unmounts the image.
//!
//! Only step 4 changes who may use the data, and only this node takes it. So if either node dies earlier, or the link
//! breaks, the data is still at home here, and the tasks start here again. Nothing is deleted on this node.

use std::{collections::BTreeSet, time::Duration};

use super::{
    copying::Copying,
    one_move::{Move, Writers},
    setbacks::Setbacks,
    wishes::{Wish, wishes},
};
use crate::{
    observed::{MoveReport, MoveStage},
    peer::{
        Knowledge, Outbox, Ticket,
        knowledge::Revisions,
        orders::volume::{group::Group, moving},
        outbox::publishing,
    },
    reconcile::{LocalTask, SlotKey},
    volume::CopyNews,
};

/// The moves of this node's data.
#[derive(Debug, Default)]
pub(crate) struct Moves {
    current: Option<Move>,
    setbacks: Setbacks,
    /// Slots that go on running here until their data has moved, although the plan gives them to no node.
    kept: BTreeSet<SlotKey>,
}

impl Moves {
    /// Stores news of the driver about a copy.
    pub(crate) fn hear(&mut self, revisions: &mut Revisions, ticket: Ticket, news: CopyNews) {
        if let Some(current) = &mut self.current {
            current.hear(ticket, news);
            revisions.own += 1;
        }
    }

    /// The group to whose volumes no task may write now.
    pub(super) fn frozen(&self) -> Option<&Group> {
        let current = self.current.as_ref();
        let current = current.filter(|current| current.is_frozen());
        current.map(|current| &current.wish.group)
    }

    /// The group whose tasks have stopped, until its last transfer begins.
    pub(super) fn stopped(&self, known: &Knowledge) -> Option<&Group> {
        let current = self.current.as_ref();
        let current = current.filter(|current| current.has_stopped(known));
        current.map(|current| &current.wish.group)
    }

    /// The group that is moving, and its target.
    pub(super) fn under_way(&self) -> Option<(&Group, shoal_membership::NodeId)> {
        self.current.as_ref().map(|one| (&one.wish.group, one.to))
    }

    pub(super) fn kept(&self) -> &BTreeSet<SlotKey> {
        &self.kept
    }

    /// When to call [`Self::poll`] again at the latest (monotonic).
    pub(super) fn look_again_at(&self, now: Duration) -> Option<Duration> {
        let deadline = self
            .current
            .as_ref()
            .and_then(|current| current.look_again_at(now));
        deadline.or_else(|| self.setbacks.next_end(now))
    }

    /// Takes the next step that is possible now, and reports the state of all moves.
    pub(super) fn poll(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        writers: Writers<'_>,
        copying: &Copying,
    ) {
        let now = known.clock.now.monotonic;
        let wishes_now = |moves: &Self, out: &mut Outbox| {
            wishes(known, out, |order| moves.setbacks.has_failed(order))
        };
        let mut wishes = wishes_now(self, out);
        if let Some(mut current) = self.current.take() {
            match current.advance(known, out, &wishes, writers, copying) {
                Ok(true) => self.current = Some(current),
                Ok(false) => {}
                Err(failure) => {
                    self.setbacks
                        .add(&current.wish, current.to, failure, current.is_frozen(), now);
                }
            }
        }
        if self.current.is_none() {
            self.current = self.begin(known, out, &wishes, writers);
        }
        if wishes
            .iter()
            .any(|wish| self.setbacks.has_failed(wish.order))
        {
            wishes = wishes_now(self, out);
        }
        let is_here = |slot: &SlotKey| moving::own_home(&known.desired, slot).is_some();
        self.setbacks.tidy(&wishes, is_here, now);
        self.note_kept(known, &wishes);
        let reports = self.reports(&wishes);
        publishing::moves_changed(&mut known.nodes, &mut known.revisions, out, reports);
    }

    fn begin(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        wishes: &[Wish],
        writers: Writers<'_>,
    ) -> Option<Move> {
        let now = known.clock.now.monotonic;
        let attempts = wishes
            .iter()
            .flat_map(|wish| wish.targets.iter().map(move |to| (wish, *to)));
        for (wish, to) in attempts {
            if self.setbacks.is_too_early(wish, to, now) {
                continue;
            }
            match Move::begin(known, out, wish, to, writers) {
                Ok(begun) => return Some(begun),
                Err(failure) => self.setbacks.add(wish, to, failure, false, now),
            }
        }
        None
    }

    /// A slot is kept from the moment at which it runs and some node can take its data. It is still kept if that node
    /// is out of reach later.
    fn note_kept(&mut self, known: &Knowledge, wishes: &[Wish]) {
        let runs = |slot: &SlotKey| {
            let mut tasks = known.tasks.own.live();
            tasks.any(|task: &LocalTask| task.slot_key() == *slot && !task.is_stopping())
        };
        let before = std::mem::take(&mut self.kept);
        for wish in wishes {
            let slots = wish.group.slots.iter();
            let kept = slots
                .filter(|slot| before.contains(slot) || (!wish.targets.is_empty() && runs(slot)));
            self.kept.extend(kept);
        }
    }

    /// One report for each slot.
    fn reports(&self, wishes: &[Wish]) -> Vec<MoveReport> {
        let current = self.current.iter().flat_map(|current| {
            let slots = current.wish.group.slots.iter();
            slots.map(|slot| current.report(*slot))
        });
        let queued = wishes.iter().filter_map(|wish| {
            let to = *wish.targets.first()?;
            Some(MoveReport::waiting(
                wish.slot,
                to,
                wish.order,
                "another move from the same node has to finish first",
            ))
        });
        let stuck = wishes.iter().filter_map(|wish| {
            let (to, reason) = wish.obstacle.as_ref()?;
            Some(MoveReport {
                stage: MoveStage::Failed,
                ..MoveReport::waiting(wish.slot, *to, wish.order, reason)
            })
        });
        let (over, setbacks): (Vec<_>, Vec<_>) = self
            .setbacks
            .reports()
            .into_iter()
            .partition(|report| self.setbacks.has_failed(report.order));
        let mut reported = BTreeSet::new();
        let all = current
            .chain(setbacks)
            .chain(queued)
            .chain(stuck)
            .chain(over);
        all.filter(|report| reported.insert((report.service, report.slot)))
            .collect()
    }
}
