//! Keeps this node's link to the other zones.
//!
//! SWIM stays inside a zone. Each node also pings one node of another zone, its hub. The pings carry the root digests, and
//! keep the node's NAT open, so that the hub can ask it for logs. Any node that can be dialled may be a hub. All nodes
//! try the same candidates first, so the links usually form a star. While a zone is unreachable, one node of each other
//! zone seldom tries its nodes, too: otherwise two stars could stay apart. Once both ends of such a link reach
//! the head office, they give it up, so that their zones are branches again.

use std::{collections::BTreeSet, time::Duration};

use rand::RngExt;
use shoal_membership::NodeId;

use super::vouching::{VOUCHERS_MAX, with_support};
use crate::{
    gossip::{Heartbeat, Rumour, Signal, seal_message},
    marks::mark,
    observed::ZoneReport,
    peer::{
        effect::Effect,
        knowledge::{Knowledge, nodes::paths::Link},
        outbox::Outbox,
    },
    registry::{Key, kind},
};

/// Shorter than the transport's keep-alive, which would cost packets of its own.
const PING_EVERY: Duration = Duration::from_secs(14);
/// The pause if a ping gets no answer, or the two states differ.
const PING_AGAIN: Duration = Duration::from_secs(3);
pub(in crate::peer) const SILENCE_MAX: Duration = Duration::from_secs(40);
/// How long a node has to answer its hub if a neighbour has declared it dead.
const DOUBT_MAX: Duration = Duration::from_secs(5);
/// When candidates are pinged, in milliseconds after their dial. Pings are lost until the handshake is complete.
const PINGS_AT: [u64; 5] = [0, 300, 1_000, 2_000, 4_000];
/// The pause between two attempts is this part of the time for which the search has gone on.
const PAUSE_DIVISOR: u32 = 8;
const PAUSE_MIN: Duration = Duration::from_secs(6);
const PAUSE_MAX: Duration = Duration::from_secs(300);
/// The least pause of a node that others will probably find, or that has a link already.
const CALM_PAUSE_MIN: Duration = Duration::from_secs(60);
const CALM_PAUSE_MAX: Duration = Duration::from_secs(1_800);
/// So many of the best candidates get every second turn.
const LIKELY: usize = 4;

/// All times are monotonic.
#[derive(Debug)]
struct Search {
    is_calm: bool,
    since: Duration,
    next_at: Duration,
    attempts: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Linking {
    search: Option<Search>,
    /// The candidates of the current attempt, and the pings that they still get.
    tried: Vec<NodeId>,
    pings: BTreeSet<(Duration, NodeId)>,
    last_hub: Option<NodeId>,
    /// No link needs attention before this time.
    links_due: Option<Duration>,
    next_correction: Duration,
}

impl Linking {
    pub(crate) fn deadline(&self) -> Option<Duration> {
        [
            self.links_due,
            self.pings.first().map(|(at, _)| *at),
            self.search.as_ref().map(|search| search.next_at),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    pub(crate) fn hurry(&mut self, now: Duration) {
        if let Some(search) = &mut self.search {
            search.next_at = now;
        }
    }

    /// Handles a ping or its answer. Returns whether the link is new.
    pub(super) fn heard(
        &mut self,
        known: &mut Knowledge,
        from: NodeId,
        is_answer: bool,
        theirs: Heartbeat,
    ) -> bool {
        let pause = if theirs == known.heartbeat_for(&from) {
            PING_EVERY
        } else {
            PING_AGAIN
        };
        let (now, uplinks) = (known.clock.now.monotonic, &mut known.nodes.uplinks);
        if is_answer && self.tried.contains(&from) && !uplinks.hubs.contains(&from) {
            uplinks.hubs.truncate(ZoneReport::HUBS_MAX - 1);
            uplinks.hubs.push(from);
            (self.last_hub, self.search, uplinks.is_stale) =
                (uplinks.hubs.first().copied(), None, true);
            self.tried.clear();
            self.pings.clear();
        }
        let link = Link {
            zone: known.desired.catalog.zone_of(&from).to_owned(),
            expires_at: now + SILENCE_MAX,
            ping_at: uplinks.hubs.contains(&from).then_some(now + pause),
        };
        self.links_due = self.links_due.into_iter().chain([due(&link)]).min();
        let is_new = uplinks.links.insert(from, link).is_none();
        uplinks.is_stale |= is_new;
        is_new
    }

    /// Tells a node the zones of both, because its packet shows that it knows others.
    pub(super) fn correct(&mut self, known: &Knowledge, out: &mut Outbox, to: NodeId) {
        if known.clock.now.monotonic < self.next_correction {
            return;
        }
        self.next_correction = known.clock.now.monotonic + known.config.timing.sync_delay;
        let entries = [known.me(), to].map(|node| {
            known
                .desired
                .registry
                .read(&Key::of(kind::NODE, node.to_string()))
        });
        mark!(
            "zone-rests-on-an-endorsement",
            entries.iter().flatten().any(|one| !known
                .desired
                .registry
                .endorsements_of(one)
                .is_empty())
        );
        // A worker that has lost its store also needs the endorsement of what it wrote as a manager.
        let writes = with_support(
            &known.desired,
            entries.into_iter().flatten().collect(),
            VOUCHERS_MAX,
        );
        out.effects.push_back(Effect::Rumour {
            to,
            bytes: seal_message(&Rumour {
                writes,
                records: Vec::new(),
            }),
        });
    }

    pub(crate) fn poll(&mut self, known: &mut Knowledge, out: &mut Outbox) {
        let (now, uplinks) = (known.clock.now.monotonic, &mut known.nodes.uplinks);
        let mut pinged = Vec::new();
        for node in std::mem::take(&mut uplinks.doubted) {
            if let Some(link) = uplinks.links.get_mut(&node) {
                (link.expires_at, link.ping_at, self.links_due) =
                    (link.expires_at.min(now + DOUBT_MAX), Some(now), Some(now));
            }
        }
        if self.links_due.is_some_and(|at| at <= now) {
            uplinks.links.retain(|node, link| {
                if link.ping_at.is_some_and(|at| at <= now) {
                    let is_last_chance = link.expires_at <= now + DOUBT_MAX;
                    link.ping_at = Some(
                        now + if is_last_chance {
                            DOUBT_MAX / 5
                        } else {
                            PING_AGAIN
                        },
                    );
                    pinged.push(*node);
                }
                uplinks.is_stale |= link.expires_at <= now;
                link.expires_at > now
            });
            uplinks.hubs.retain(|hub| uplinks.links.contains_key(hub));
            self.links_due = uplinks.links.values().map(due).min();
        }
        self.attempt(known, out);
        while self.pings.first().is_some_and(|(at, _)| *at <= now) {
            pinged.extend(self.pings.pop_first().map(|(_, node)| node));
        }
        for node in pinged {
            out.datagram(known, node, &Signal::Ping.to_packet());
        }
    }

    /// Begins or ends the search for a hub, after the presence of other zones has changed.
    pub(crate) fn review(&mut self, known: &mut Knowledge) {
        if let Some(spare) = known
            .nodes
            .uplinks
            .hubs
            .iter()
            .copied()
            .find(|hub| is_spare(known, hub))
        {
            let uplinks = &mut known.nodes.uplinks;
            uplinks.hubs.retain(|hub| *hub != spare);
            uplinks.links.remove(&spare);
            (self.last_hub, uplinks.is_stale) = (uplinks.hubs.first().copied(), true);
        }
        let (now, desired, nodes) = (known.clock.now.monotonic, &known.desired, &known.nodes);
        let misses_zone = desired
            .catalog
            .zones()
            .keys()
            .any(|zone| !nodes.reaches_zone(desired, zone));
        let is_first = nodes
            .living_here
            .get(0)
            .is_none_or(|first| known.me() < first);
        let is_central = desired.zone() == desired.catalog.centre();
        let is_calm = is_central || !nodes.uplinks.links.is_empty();
        if desired.catalog.zones().len() < 2
            || (is_calm && !(misses_zone && is_first) && better_hubs(known).is_empty())
        {
            self.search = None;
        } else if self
            .search
            .as_ref()
            .is_none_or(|search| search.is_calm != is_calm)
        {
            self.search = Some(Search {
                is_calm,
                since: now,
                next_at: if is_calm { now + CALM_PAUSE_MIN } else { now },
                attempts: 0,
            });
        }
    }

    fn attempt(&mut self, known: &Knowledge, out: &mut Outbox) {
        let now = known.clock.now.monotonic;
        let Some(search) = self.search.as_mut().filter(|search| search.next_at <= now) else {
            return;
        };
        // Zones that have found each other without the centre must still dial it: their NATs keep its dials out.
        let misses_centre = !known
            .nodes
            .reaches_zone(&known.desired, known.desired.catalog.centre());
        let pause = match search.is_calm {
            true if misses_centre => {
                ((now - search.since) / PAUSE_DIVISOR).clamp(CALM_PAUSE_MIN, PAUSE_MAX)
            }
            true => (now - search.since).clamp(CALM_PAUSE_MIN, CALM_PAUSE_MAX),
            false => ((now - search.since) / PAUSE_DIVISOR).clamp(PAUSE_MIN, PAUSE_MAX),
        };
        search.next_at = now + pause * out.rng.random_range(80..120) / 100;
        let (all, turn) = (
            candidates(known, self.last_hub, search.is_calm),
            search.attempts,
        );
        search.attempts += 1;
        let place = match turn % 2 {
            0 => turn / 2,
            _ => 1 + turn / 2 % LIKELY,
        };
        let other = place.checked_rem(all.len()).map(|place| all[place]);
        self.tried = all
            .first()
            .copied()
            .filter(|_| !search.is_calm)
            .into_iter()
            .chain(other)
            .collect();
        self.tried.dedup();
        for node in &self.tried {
            out.effects.push_back(Effect::Redial(*node));
            self.pings
                .extend(PINGS_AT.map(|at| (now + Duration::from_millis(at), *node)));
        }
    }
}

fn due(link: &Link) -> Duration {
    link.ping_at
        .map_or(link.expires_at, |at| at.min(link.expires_at))
}

/// The living managers of the head office, if this node has a link to none of them.
fn better_hubs(known: &Knowledge) -> Vec<NodeId> {
    let (desired, nodes) = (&known.desired, &known.nodes);
    if !desired.catalog.is_fleet()
        || desired.is_in_head_office(&known.me())
        || nodes
            .uplinks
            .links
            .keys()
            .any(|node| desired.manages_fleet(node))
    {
        return Vec::new();
    }
    desired
        .promoted()
        .filter(|node| desired.is_in_head_office(node) && nodes.presence.is_alive(node))
        .collect()
}

/// Whether the head office connects this node and its hub anyway.
fn is_spare(known: &Knowledge, hub: &NodeId) -> bool {
    let (desired, observed) = (&known.desired, &known.nodes.observed);
    let anchor = |node: &NodeId| match desired.is_in_head_office(node) {
        true => Some(*node),
        false => observed
            .hubs_of(node)
            .copied()
            .find(|hub| desired.manages_fleet(hub)),
    };
    let sees = |one: &NodeId, other: &NodeId| {
        observed.zone_report(one).is_some_and(|report| {
            report.zone == desired.catalog.zone_of(other) && !report.missing.contains(other)
        })
    };
    desired.catalog.is_fleet()
        && !desired.manages_fleet(hub)
        && anchor(&known.me())
            .zip(anchor(hub))
            .is_some_and(|(own, theirs)| sees(&own, &theirs) && sees(&theirs, &own))
}

/// The nodes that may be this node's hub, the most likely first.
fn candidates(known: &Knowledge, last: Option<NodeId>, only_unreachable: bool) -> Vec<NodeId> {
    let (desired, catalog, nodes) = (&known.desired, &known.desired.catalog, &known.nodes);
    let hubs = catalog
        .roster()
        .keys()
        .filter_map(|node| nodes.observed.zone_report(node))
        .flat_map(|report| &report.hubs);
    let all = last
        .iter()
        .chain(catalog.admitters())
        .chain(hubs)
        .chain(catalog.nodes_in(catalog.centre()))
        .chain(catalog.roster().keys());
    let (mut seen, better) = (BTreeSet::new(), better_hubs(known));
    all.copied()
        .filter(|node| {
            seen.insert(*node)
                && nodes.presence.is_distant(node)
                && nodes.presence.has_addresses(node)
        })
        .filter(|node| {
            !only_unreachable
                || better.contains(node)
                || !nodes.reaches_zone(desired, catalog.zone_of(node))
        })
        .collect()
}
