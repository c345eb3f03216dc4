//! The plan for failed machines: which machine takes each of their apps, and when.
//!
//! The same plan chooses the keepers of copies, makes the forecasts of `shoal status`, and is carried out. The machines carry it out
//! independently, so it must not change meanwhile. Therefore it also places the parts that have arrived already.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use shoal_membership::NodeId;

use super::{
    Cluster, Kind, Part, State,
    packing::{Packing, memory_of},
    size_text,
};
use crate::task::{ServiceId, Slot};

/// How many parts with data a machine starts at a time.
const LANES: usize = 3;
/// A start holds up the next one for at most so many seconds. A longer one mostly waits for its health check.
const TURN_MAX: u64 = 8;

/// What becomes of a part whose machine fails.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Fate {
    /// The machine that takes it. `None`: none has room.
    pub heir: Option<NodeId>,
    /// The machines that have room for it, too, even if they must take all else for which they stand in.
    pub deputies: Vec<NodeId>,
    /// How long it waits for the starts of other apps.
    pub delay: Duration,
}

/// A plan.
#[derive(Clone, Debug)]
pub struct Failover {
    /// By the first slot of each part.
    fates: BTreeMap<(ServiceId, Slot), Fate>,
    pub(super) packing: Packing,
}

/// The later ones are tried only if something does not fit.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Strategy {
    Spread,
    Tight,
    SmallestFirst,
}

impl Failover {
    /// `None`: the part stays where it is, or could not fail over even with room.
    #[must_use]
    pub fn fate_of(&self, part: &Part) -> Option<&Fate> {
        self.fates.get(part.slots.first()?)
    }

    fn heir_of(&self, part: &Part) -> Option<NodeId> {
        self.fate_of(part)?.heir
    }

    fn give(&mut self, heir: Option<NodeId>, parts: &[&Part]) {
        heir.into_iter()
            .for_each(|node| self.packing.add(node, parts));
        self.fates.extend(parts.iter().map(|part| {
            (
                part.slots[0],
                Fate {
                    heir,
                    ..Fate::default()
                },
            )
        }));
    }
}

/// In each reason why an app waits for memory or disk space.
#[doc(hidden)]
pub const NO_ROOM: &str = "no room";

impl Part {
    /// Why it has no heir, for users.
    #[must_use]
    pub fn lack_of_room(&self) -> String {
        let mut words = format!(
            "{NO_ROOM} for {} of memory",
            size_text(self.footprint.memory)
        );
        if self.footprint.data > 0 && self.targets.iter().any(|node| !self.keepers.contains(node)) {
            words += &format!(" and {} of data", size_text(self.footprint.data));
        }
        words
    }
}

struct Planner<'a> {
    cluster: &'a Cluster,
    dead: Option<NodeId>,
    /// The parts that have arrived on another machine than planned.
    pinned: Vec<(ServiceId, Slot)>,
}

impl Cluster {
    /// The plan for the machines that have failed, and for one more that is taken as dead.
    #[must_use]
    pub fn failover(&self, dead: Option<NodeId>) -> Failover {
        let mut planner = Planner {
            cluster: self,
            dead,
            pinned: Vec::new(),
        };
        loop {
            let mut plan = planner.best();
            let strays = self.parts.iter().filter(|part| {
                planner.needs_heir(part)
                    && planner
                        .place(part)
                        .is_some_and(|node| plan.heir_of(part) != Some(node))
            });
            let strays = Vec::from_iter(strays.map(|part| part.slots[0]));
            if strays.is_empty() {
                planner.schedule(&mut plan);
                return plan;
            }
            planner.pinned.extend(strays);
        }
    }
}

impl Planner<'_> {
    fn place(&self, part: &Part) -> Option<NodeId> {
        part.place().filter(|node| Some(*node) != self.dead)
    }

    fn may_take(&self, node: NodeId, part: &Part) -> bool {
        Some(node) != self.dead
            && part.targets.contains(&node)
            && (part.kind != Kind::Mirrored || part.keepers.contains(&node))
    }

    /// Whether the plan says where a part goes.
    fn needs_heir(&self, part: &Part) -> bool {
        let is_hit =
            matches!(part.state, State::Displaced | State::Arrived) || self.place(part) != part.at;
        is_hit
            && part.kind != Kind::Unprotected
            && part
                .slots
                .first()
                .is_some_and(|slot| !self.pinned.contains(slot))
            && part.targets.iter().any(|node| self.may_take(*node, part))
    }

    /// The plan that leaves the fewest parts of the highest priorities waiting.
    fn best(&self) -> Failover {
        let waiting = |plan: &Failover| {
            let parts = self
                .cluster
                .parts
                .iter()
                .filter(|part| plan.fate_of(part).is_some_and(|fate| fate.heir.is_none()));
            let mut priorities = Vec::from_iter(parts.map(|part| part.priority));
            priorities.sort_unstable_by_key(|priority| Reverse(*priority));
            priorities
        };
        let mut best = self.pack(Strategy::Spread);
        for strategy in [Strategy::Tight, Strategy::SmallestFirst] {
            if !waiting(&best).is_empty() {
                best = std::cmp::min_by_key(best, self.pack(strategy), waiting);
            }
        }
        best
    }

    fn pack(&self, strategy: Strategy) -> Failover {
        let staying = |part: &Part| self.place(part).filter(|_| !self.needs_heir(part));
        let mut plan = Failover {
            fates: BTreeMap::new(),
            packing: Packing::new(self.cluster, staying),
        };
        let mut apps = Vec::from_iter(self.cluster.apps().map(|parts| {
            (
                Vec::from_iter(parts.iter().filter(|part| self.needs_heir(part))),
                parts.iter().find_map(staying),
                parts.iter().any(|part| {
                    part.has_data() && !self.needs_heir(part) && self.place(part).is_none()
                }),
            )
        }));
        // An app whose data can't follow gets what is left.
        apps.sort_by_key(|(parts, _, is_stranded)| {
            let size = match strategy {
                Strategy::SmallestFirst => memory_of(parts),
                _ => u64::MAX - memory_of(parts),
            };
            (
                *is_stranded,
                Reverse(parts.iter().map(|part| part.priority).max()),
                size,
            )
        });
        for (parts, mut beside, _) in apps {
            if let Some(node) = self.choose(&plan.packing, &parts, beside, strategy) {
                plan.give(Some(node), &parts);
                continue;
            }
            let mut lacks_data = false;
            for part in parts {
                let heir = self
                    .choose(&plan.packing, &[part], beside, strategy)
                    .filter(|_| part.has_data() || !lacks_data);
                lacks_data |= part.has_data() && heir.is_none();
                beside = beside.or(heir);
                plan.give(heir, &[part]);
            }
        }
        plan
    }

    /// The best machine for some parts. `beside`: that with the rest of their app.
    fn choose(
        &self,
        packing: &Packing,
        parts: &[&Part],
        beside: Option<NodeId>,
        strategy: Strategy,
    ) -> Option<NodeId> {
        let able = parts.first()?.targets.iter().copied().filter(|node| {
            parts.iter().all(|part| self.may_take(*node, part)) && packing.fits(*node, parts)
        });
        able.min_by_key(|node| {
            // Otherwise, each change of a footprint could send all data to a new keeper.
            let lacks_copy = parts
                .iter()
                .any(|part| part.has_data() && !part.keepers.contains(node));
            match strategy {
                Strategy::Spread => (
                    lacks_copy,
                    Some(*node) != beside,
                    packing.fill(*node, parts),
                ),
                _ => (false, false, packing.room(*node).into()),
            }
        })
    }

    /// Gives the parts with data their turns and their deputies: by priority, and then the quickest first.
    fn schedule(&self, plan: &mut Failover) {
        let mut parts = Vec::from_iter(self.cluster.parts.iter().filter(|part| part.has_data()));
        parts.sort_by_key(|part| {
            (
                Reverse(part.priority),
                part.footprint.start,
                part.footprint.data,
            )
        });
        let (mut queues, mut spare) = (BTreeMap::<_, [u64; LANES]>::new(), plan.packing.clone());
        for part in parts {
            let fate = part.slots.first().and_then(|slot| plan.fates.get_mut(slot));
            let Some(Fate {
                heir: Some(heir),
                deputies,
                delay,
            }) = fate
            else {
                continue;
            };
            let lanes = queues.entry((*heir, part.kind)).or_default();
            *delay = Duration::from_secs(lanes[0]);
            lanes[0] += part.footprint.start.clamp(1, TURN_MAX);
            lanes.sort_unstable();
            for node in part.targets.iter().filter(|_| self.place(part).is_none()) {
                if node != heir && self.may_take(*node, part) && spare.fits(*node, &[part]) {
                    spare.add(*node, &[part]);
                    deputies.push(*node);
                }
            }
        }
    }
}
