//! When machines were out of reach, and which copies of their data they had made in peace. The rule about data needs both.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
    time::Duration,
};

use crate::{World, audit::TakenCopy, links::Loss};

/// Nodes find each other within this time after a fault.
pub(super) const FOUND_WITHIN: Duration = Duration::from_secs(60);
/// All nodes know of a copy after this time without a fault.
const KNOWN_WITHIN: Duration = Duration::from_secs(30);
const LOOK_EVERY: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(super) struct Absences {
    /// By machine, the oldest first.
    spans: BTreeMap<usize, Vec<Range<Duration>>>,
    looked_at: Duration,
    /// The number of the world's copies that were looked at.
    copies_seen: usize,
    /// The copies whose makers are still telling of them.
    young: VecDeque<TakenCopy>,
    known: Vec<TakenCopy>,
}

impl Absences {
    pub(super) fn look(&mut self, world: &World) {
        let now = world.now();
        if now < self.looked_at + LOOK_EVERY {
            return;
        }
        let since = std::mem::replace(&mut self.looked_at, now);
        let new = &world.audit.copies[self.copies_seen..];
        self.young.extend(new.iter().cloned());
        self.copies_seen += new.len();
        for index in 0..world.machines.len() {
            let is_away = is_out_of_reach(world, index);
            let disk = &world.machines[index].disk;
            if is_away || disk.is_full || disk.is_damaged {
                self.young.retain(|copy| copy.maker != index);
            }
            if is_away {
                let spans = self.spans.entry(index).or_default();
                match spans.last_mut().filter(|last| last.end == since) {
                    Some(last) => last.end = now,
                    None => spans.push(since..now),
                }
            }
        }
        let ripe = (self.young).partition_point(|copy| copy.at + KNOWN_WITHIN <= now);
        self.known.extend(self.young.drain(..ripe));
    }

    /// Whether other nodes may still miss a machine at this time.
    pub(super) fn is_missed(&self, machine: usize, at: Duration) -> bool {
        let last = self.spans.get(&machine).and_then(|spans| spans.last());
        last.is_some_and(|span| span.end + FOUND_WITHIN >= at)
    }

    /// How long a machine was out of reach since a time.
    pub(super) fn time_away(&self, machine: usize, since: Duration) -> Duration {
        let spans = self.spans.get(&machine).into_iter().flatten();
        let recent = spans.map(|span| span.end.saturating_sub(span.start.max(since)));
        recent.sum::<Duration>()
    }

    /// The copies of a volume of which all nodes must know, the oldest first.
    pub(super) fn known_copies(&self, volume: &str) -> impl DoubleEndedIterator<Item = &TakenCopy> {
        self.known.iter().filter(move |copy| copy.volume == volume)
    }
}

fn is_out_of_reach(world: &World, index: usize) -> bool {
    let machine = &world.machines[index];
    let is_cut = (0..world.machines.len())
        .any(|other| world.links.is_cut(index, other) || world.links.is_cut(other, index));
    let is_drowned = || {
        let others = world.machines.iter().filter(|one| one.id() != machine.id());
        let others = others.flat_map(|one| &one.peer);
        let blind = (others.clone()).filter(|peer| !peer.sees_alive(&machine.id()));
        blind.count() * 2 >= others.count()
    };
    !machine.has_agent()
        || machine.frozen_until > world.now()
        || is_cut
        || (world.links.link.loss != Loss::Independent(0.0) && is_drowned())
        || (machine.is_behind_nat && !world.machines[0].has_agent())
}
