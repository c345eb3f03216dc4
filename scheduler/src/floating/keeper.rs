//! Takes, defends and releases one address on one machine. Probes and announcements are those of RFC 5227, but quicker.

use std::{net::IpAddr, time::Duration};

use super::{Advice, Claim, Standing};
use crate::marks::mark;

/// The kernel drops the address after this time without renewal. An agent restarts within it.
pub const LIFETIME: Duration = Duration::from_secs(12);
const RENEW_EVERY: Duration = Duration::from_secs(2);
/// The time between two probes, and for the answer to the last one.
const STEP: Duration = Duration::from_millis(100);
const PROBES: u32 = 3;
/// Each node waits this much longer than the one before it, which has announced the address by then.
const TURN: Duration = Duration::from_millis(500);
/// The time between two announcements while there may be a rival, and for [`CALM`] after a change.
const EAGER: Duration = Duration::from_secs(1);
/// The time between two announcements otherwise.
const ANNOUNCE_EVERY: Duration = Duration::from_secs(2);
/// The LAN has settled this long after a change.
const CALM: Duration = Duration::from_secs(10);
/// After this time without an announcement, a node probes even if another one claims the address.
/// As in VRRP, that is three missed announcements. With the profile `edge`, SWIM can take longer than this.
const SILENCE_MAX: Duration = Duration::from_secs(7);
/// The same while a node is missing, because the holder is eager then.
const EAGER_SILENCE_MAX: Duration = Duration::from_secs(4);
/// How long a node that stops waits for its successor.
const HANDOVER_MAX: Duration = Duration::from_secs(3);

/// The hardware address of a network card.
pub type Mac = [u8; 6];

/// What the driver must do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Ask the LAN whether a device has the address.
    Probe,
    /// Give the machine the address for [`LIFETIME`] from now.
    Hold,
    /// Tell the LAN that the machine has it.
    Announce,
    /// Take it from the machine.
    Release,
}

#[derive(Debug, Default)]
struct Waiting {
    vacant_since: Option<Duration>,
    heard_at: Duration,
    /// The device that has answered although the address is vacant.
    blocker: Option<Mac>,
    unanswered: u32,
    probes_at: Duration,
    /// Until then, the node probes even if the address is offered to it, because it has just lost it.
    wary_until: Duration,
}

#[derive(Debug, Default)]
struct Holding {
    renewed_at: Duration,
    announced_at: Option<Duration>,
    silent_until: Duration,
    eager_until: Duration,
    /// Gossip may find the others again before a rival is heard.
    counts_as_alone_until: Duration,
    leaving_since: Option<Duration>,
    is_yielding: bool,
    conflict: Option<Conflict>,
}

/// Another device has the address, too.
#[derive(Clone, Copy, Debug)]
struct Conflict {
    heard_at: Duration,
    gives_up_at: Duration,
}

#[derive(Debug)]
enum State {
    Waiting(Waiting),
    Holding(Holding),
}

/// One machine's part in one address. All times are monotonic.
#[derive(Debug)]
pub struct Keeper {
    address: IpAddr,
    mac: Mac,
    state: State,
}

impl Keeper {
    /// `is_held`: whether the machine has the address from an earlier run of its agent.
    #[must_use]
    pub fn new(address: IpAddr, mac: Mac, is_held: bool, now: Duration) -> (Self, Option<Action>) {
        let state = match is_held {
            true => State::Holding(Holding::new(now, Duration::ZERO)),
            false => State::Waiting(Waiting {
                heard_at: now,
                ..Waiting::default()
            }),
        };
        (
            Self {
                address,
                mac,
                state,
            },
            is_held.then_some(Action::Hold),
        )
    }

    /// What to tell the other nodes.
    #[must_use]
    pub fn claim(&self) -> Claim {
        let (standing, reason) = match &self.state {
            State::Holding(holding) if holding.is_yielding => (Standing::Yielding, String::new()),
            State::Holding(_) => (Standing::Holding, String::new()),
            State::Waiting(Waiting {
                blocker: Some(mac), ..
            }) => (
                Standing::Blocked,
                format!(
                    "another device has it ({})",
                    mac.map(|byte| format!("{byte:02x}")).join(":")
                ),
            ),
            State::Waiting(_) => (Standing::Standby, String::new()),
        };
        Claim {
            address: self.address,
            standing,
            reason,
        }
    }

    /// Another device has said that it has the address. Call [`Self::tick`] next.
    pub fn hear(&mut self, other: Mac, now: Duration) {
        match &mut self.state {
            State::Waiting(waiting) => {
                if std::mem::take(&mut waiting.unanswered) > 0 {
                    waiting.blocker = Some(other);
                }
                waiting.heard_at = now;
            }
            State::Holding(holding) => {
                // The holder with less patience gives up: first one that was cut off, then that with the higher MAC.
                // Nobody outlasts a device that never gives up.
                let patience = match holding.is_yielding {
                    true => 0,
                    false => {
                        1 + 2 * u32::from(now >= holding.counts_as_alone_until)
                            + u32::from(self.mac < other)
                    }
                };
                let gives_up_at = holding
                    .conflict
                    .map_or(now + STEP * PROBES * patience, |known| known.gives_up_at);
                holding.conflict = Some(Conflict {
                    heard_at: now,
                    gives_up_at,
                });
            }
        }
    }

    /// Returns what to do now, and when to call this again if the advice stays the same.
    pub fn tick(&mut self, advice: Advice, now: Duration) -> (Vec<Action>, Duration) {
        let mut actions = Vec::new();
        let next = match &mut self.state {
            State::Waiting(waiting) => waiting.tick(advice, now, &mut actions),
            State::Holding(holding) => holding.tick(advice, now, &mut actions),
        };
        match next {
            Next::At(at) => (actions, at),
            Next::Become(state) => {
                self.state = state;
                (actions, now)
            }
        }
    }
}

enum Next {
    At(Duration),
    Become(State),
}

impl Waiting {
    fn tick(&mut self, advice: Advice, now: Duration, actions: &mut Vec<Action>) -> Next {
        if advice.is_leaving {
            return Next::At(now + CALM);
        }
        if advice.is_offered && now >= self.wary_until {
            actions.push(Action::Hold);
            // Ports that are published only on this address open meanwhile.
            return Next::Become(State::Holding(Holding::new(now, TURN)));
        }
        let first_at = if advice.is_vacant {
            (*self.vacant_since.get_or_insert(now)).max(self.heard_at + TURN)
        } else {
            (self.vacant_since, self.blocker) = (None, None);
            self.heard_at
                + if advice.misses_a_node {
                    EAGER_SILENCE_MAX
                } else {
                    SILENCE_MAX
                }
        };
        let begins_at = first_at + TURN.saturating_mul(advice.rank);
        // After a standstill, the earlier probes say nothing.
        if now < begins_at || now > self.probes_at + EAGER {
            self.unanswered = 0;
        }
        if now < begins_at.max(self.probes_at) {
            return Next::At(begins_at.max(self.probes_at));
        }
        if self.unanswered == PROBES {
            mark!(
                "address-silent-while-a-node-is-missing",
                !advice.is_vacant && advice.misses_a_node
            );
            mark!(
                "address-silent-while-all-seem-up",
                !advice.is_vacant && !advice.misses_a_node
            );
            actions.push(Action::Hold);
            return Next::Become(State::Holding(Holding::new(now, Duration::ZERO)));
        }
        actions.push(Action::Probe);
        (self.unanswered, self.probes_at) = (self.unanswered + 1, now + STEP);
        Next::At(self.probes_at)
    }
}

impl Holding {
    fn new(now: Duration, silence: Duration) -> Self {
        Self {
            renewed_at: now,
            silent_until: now + silence,
            eager_until: now + CALM,
            ..Self::default()
        }
    }

    fn tick(&mut self, advice: Advice, now: Duration, actions: &mut Vec<Action>) -> Next {
        self.is_yielding = advice.should_yield;
        let has_waited = advice.is_leaving
            && self.is_yielding
            && now >= *self.leaving_since.get_or_insert(now) + HANDOVER_MAX;
        let has_lost = self
            .conflict
            .is_some_and(|conflict| conflict.heard_at >= conflict.gives_up_at);
        if has_waited || has_lost || now >= self.renewed_at + LIFETIME {
            actions.push(Action::Release);
            let wary_until = if self.is_yielding { now } else { now + CALM };
            return Next::Become(State::Waiting(Waiting {
                heard_at: now,
                wary_until,
                ..Waiting::default()
            }));
        }
        if now >= self.renewed_at + RENEW_EVERY {
            actions.push(Action::Hold);
            self.renewed_at = now;
        }
        if now < self.silent_until {
            // The earlier holder has not been told yet.
            self.conflict = None;
            return Next::At(self.silent_until);
        }
        if advice.is_alone {
            self.counts_as_alone_until = now + EAGER * 3;
        }
        self.conflict
            .take_if(|conflict| now >= conflict.heard_at + TURN);
        if advice.may_have_rival || self.conflict.is_some() {
            self.eager_until = now + CALM;
        }
        let pause = match self.conflict {
            Some(_) => STEP,
            None if now < self.eager_until => EAGER,
            None => ANNOUNCE_EVERY,
        };
        if self.announced_at.is_none_or(|at| now >= at + pause) {
            actions.extend(self.conflict.map(|_| Action::Probe));
            actions.push(Action::Announce);
            self.announced_at = Some(now);
        }
        Next::At((self.announced_at.unwrap_or(now) + pause).min(self.renewed_at + RENEW_EVERY))
    }
}
