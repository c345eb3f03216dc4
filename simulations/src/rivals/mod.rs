//! Other designs that run on the simulated machines in place of Shoal, with the same links, faults and seeds.
//!
//! `foca` and `shoal-membership` are the real libraries. The others are models, and the top of each file names its
//! source. All except `managers` are only failure detectors. They get an ideal scheduler: each node knows every order at
//! once, and computes its slots from the members that it sees.

mod agent;
mod foca_swim;
mod heartbeats;
mod managers;
mod memberlist;
mod membership_alone;
mod raft;

use serde::Deserialize;

pub use self::agent::{Agent, Message, Start, Starter, Turn, Way};
use self::{
    foca_swim::FocaSwim, heartbeats::Heartbeats, managers::Managers, memberlist::Memberlist,
    membership_alone::MembershipAlone,
};

/// The design that runs on the machines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum System {
    /// The shipped code.
    #[default]
    Shoal,
    /// Shoal's failure detector, without the rest of Shoal.
    ShoalMembership,
    /// Plain SWIM: the foca library with its settings for local networks.
    Foca,
    /// HashiCorp's memberlist without Lifeguard. Lifeguard's paper calls this "SWIM".
    Memberlist,
    /// memberlist with Lifeguard.
    Lifeguard,
    /// Each node sends heartbeats to all others.
    Heartbeats,
    /// Three managers with Docker Swarm's timeouts.
    Managers,
}

impl System {
    /// Starts an agent. `None` for Shoal, whose agent is a `Peer`.
    pub(crate) fn start(self, turn: &mut Turn<'_>, start: Start) -> Option<Box<dyn Agent>> {
        Some(match self {
            Self::Shoal => return None,
            Self::ShoalMembership => Box::new(MembershipAlone::new(turn, start)),
            Self::Foca => Box::new(FocaSwim::new(turn, start)),
            Self::Memberlist => Box::new(Memberlist::new(turn, start, false)),
            Self::Lifeguard => Box::new(Memberlist::new(turn, start, true)),
            Self::Heartbeats => Box::new(Heartbeats::new(turn, start)),
            Self::Managers => Box::new(Managers::new(turn, start)),
        })
    }
}
