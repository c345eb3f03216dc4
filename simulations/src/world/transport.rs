//! A model of the agents' control connections, for worlds with sites: dials, NAT, backoff, keep-alives, and their bytes.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use shoal_membership::dial_pause;
use shoal_scheduler::peer::Input;

use super::World;
use crate::{
    dials::HANDSHAKE_WAYS,
    event::EventKind,
    links::{Link, Nat, Wire},
};

const SWEEP_EVERY: Duration = Duration::from_secs(1);
const DIAL_TIMEOUT: Duration = Duration::from_secs(5);
const KEEP_ALIVE_EVERY: Duration = Duration::from_secs(15);
const IDLE_TIMEOUT: Duration = Duration::from_secs(45);
/// A connection between two zones is closed if it has carried no message for this long.
const UNUSED_MAX: Duration = Duration::from_secs(110);
/// TLS, hellos and the search for the path's MTU, in both directions.
const HANDSHAKE: Wire = Wire {
    packets: 28,
    bytes: 17_500,
};
/// QUIC's first packet, and its repetitions.
const FAILED_DIAL: Wire = Wire {
    packets: 6,
    bytes: 7_400,
};
const KEEP_ALIVE: Wire = Wire {
    packets: 2,
    bytes: 125,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wish {
    Background,
    Urgent,
    Anew,
}

#[derive(Debug)]
struct Connection {
    lives: [u64; 2],
    opens_at: Duration,
    used_at: Duration,
    heard_at: Duration,
}

/// The dials from one machine to another since their last connection.
#[derive(Debug)]
struct Dialling {
    life: u64,
    since: Duration,
    began_at: Duration,
    is_running: bool,
    failures: u32,
}

#[derive(Debug, Default)]
pub(super) struct Transport {
    pub(super) is_modelled: bool,
    /// By the lower and the higher number of the two machines.
    connections: BTreeMap<[usize; 2], Connection>,
    dials: BTreeMap<(usize, usize), Dialling>,
    /// The machines that must be told again whom they can't reach.
    untold: BTreeSet<usize>,
}

fn pair(one: usize, other: usize) -> [usize; 2] {
    [one.min(other), one.max(other)]
}

impl World {
    /// Puts machines behind one router. `uplink`: their links to all others, if these are not the usual ones.
    pub fn add_site(&mut self, machines: Range<usize>, nat: Nat, uplink: Option<Link>) {
        self.machines[machines.clone()]
            .iter_mut()
            .for_each(|machine| machine.is_behind_nat = nat != Nat::None);
        self.links.sites.add(machines, nat, uplink);
        if !std::mem::replace(&mut self.transport.is_modelled, true) {
            self.schedule(SWEEP_EVERY, 0, EventKind::Transport);
        }
    }

    fn can_talk(&self, [one, other]: [usize; 2]) -> bool {
        self.machines[one].peer.is_some()
            && self.machines[other].peer.is_some()
            && !self.links.is_cut(one, other)
            && !self.links.is_cut(other, one)
    }

    /// The time until there is a connection. Dials if need be. `None`: there is none in sight.
    pub(super) fn connection(&mut self, from: usize, to: usize, wish: Wish) -> Option<Duration> {
        let (now, key, life) = (self.now, pair(from, to), self.machines[from].life);
        let lives = key.map(|one| self.machines[one].life);
        if let Some(open) = self.transport.connections.get_mut(&key) {
            // Nobody tells the sender that the other agent has died.
            let is_unnoticed =
                self.machines[to].peer.is_none() && open.lives[usize::from(from > to)] == life;
            if open.lives != lives && !is_unnoticed {
                self.transport.connections.remove(&key);
            } else if wish != Wish::Anew || now < open.opens_at {
                open.used_at = now;
                return Some(open.opens_at.saturating_sub(now));
            }
        }
        match self
            .transport
            .dials
            .get_mut(&(from, to))
            .filter(|dials| dials.life == life)
        {
            Some(dials) => {
                let pause = match wish {
                    Wish::Background => {
                        DIAL_TIMEOUT
                            + dial_pause::usual(dials.failures, dials.began_at - dials.since)
                    }
                    Wish::Urgent => dial_pause::urgent(now - dials.since),
                    Wish::Anew => Duration::ZERO,
                };
                if dials.is_running || now < dials.began_at + pause {
                    return None;
                }
                (dials.began_at, dials.is_running) = (now, true);
            }
            None => {
                self.transport.dials.insert(
                    (from, to),
                    Dialling {
                        life,
                        since: now,
                        began_at: now,
                        is_running: true,
                        failures: 0,
                    },
                );
            }
        }
        self.shake_hands(from, to)
    }

    fn shake_hands(&mut self, from: usize, to: usize) -> Option<Duration> {
        let (now, key, sites) = (self.now, pair(from, to), &self.links.sites);
        let is_renewal = self.transport.connections.contains_key(&key);
        let is_open = match sites.nat(to, from) {
            Nat::None => true,
            Nat::Cone => {
                sites.nat(from, to) == Nat::Cone
                    && self
                        .transport
                        .dials
                        .get(&(to, from))
                        .is_some_and(|dials| dials.is_running)
            }
            Nat::Symmetric => false,
        };
        let knows_address = self.machines[from]
            .disk
            .whereabouts(&self.machines[to].id())
            .is_some_and(|all| {
                self.reach.old_addresses_lead
                    || all.iter().any(|one| one == self.machines[to].address(to))
            });
        if !(self.can_talk(key) && (is_renewal || is_open && knows_address)) {
            return None;
        }
        self.links.overhead(from, to, HANDSHAKE, true);
        for way in [(from, to), (to, from)] {
            self.transport.untold.extend(
                self.transport
                    .dials
                    .remove(&way)
                    .filter(|dials| dials.failures > 0)
                    .map(|_| way.0),
            );
        }
        let wait = if is_renewal {
            Duration::ZERO
        } else {
            self.links.mean_latency(from, to) * HANDSHAKE_WAYS
        };
        self.transport.connections.insert(
            key,
            Connection {
                lives: key.map(|one| self.machines[one].life),
                opens_at: now + wait,
                used_at: now,
                heard_at: now,
            },
        );
        Some(wait)
    }

    /// Runs the timers of all connections and dials.
    pub(super) fn sweep_transport(&mut self) {
        self.schedule(SWEEP_EVERY, 0, EventKind::Transport);
        let mut connections = std::mem::take(&mut self.transport.connections);
        connections.retain(|key, open| self.keep_open(*key, open));
        self.transport.connections = connections;
        self.transport
            .dials
            .retain(|(from, _), dials| dials.life == self.machines[*from].life);
        for (from, to) in Vec::from_iter(
            self.transport
                .dials
                .iter()
                .filter(|(_, dials)| dials.is_running)
                .map(|(way, _)| *way),
        ) {
            if self.shake_hands(from, to).is_none()
                && let Some(dials) = self
                    .transport
                    .dials
                    .get_mut(&(from, to))
                    .filter(|dials| dials.began_at + DIAL_TIMEOUT <= self.now)
            {
                (dials.is_running, dials.failures) = (false, dials.failures + 1);
                self.transport
                    .untold
                    .extend((dials.failures == 1).then_some(from));
                self.links.overhead(from, to, FAILED_DIAL, false);
            }
        }
        for machine in std::mem::take(&mut self.transport.untold) {
            let failed = self
                .transport
                .dials
                .range((machine, 0)..(machine + 1, 0))
                .filter(|(_, dials)| dials.failures > 0);
            let nodes = failed.map(|((_, to), _)| self.machines[*to].id()).collect();
            self.schedule(
                Duration::ZERO,
                machine,
                EventKind::Arrive(Input::OutOfReach(nodes)),
            );
        }
    }

    fn keep_open(&mut self, [one, other]: [usize; 2], open: &mut Connection) -> bool {
        if !self.can_talk([one, other]) {
            return self.now < open.heard_at + IDLE_TIMEOUT;
        }
        open.heard_at = open.heard_at.max(open.used_at);
        if self.now >= open.heard_at + KEEP_ALIVE_EVERY {
            open.heard_at = self.now;
            self.links.overhead(one, other, KEEP_ALIVE, true);
        }
        self.now < open.used_at + UNUSED_MAX
            || self.machines[one].peer.as_ref().is_some_and(|peer| {
                peer.zone_of(&peer.me()) == peer.zone_of(&self.machines[other].id())
            })
    }
}
