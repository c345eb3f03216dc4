//! A floating address in a simulated world: the keeper of each agent, the lifetime of the address in each kernel, and ARP.
//!
//! The machines of a zone share a LAN. A frame arrives at once, unless the link is cut.

use std::{net::IpAddr, time::Duration};

use shoal_scheduler::{
    floating::{Action, Claim, Keeper, LIFETIME, Mac},
    peer::Input,
};

use crate::{World, audit::Exemption};

const STEP: Duration = Duration::from_millis(20);
/// Two machines that hear each other may both have the address for this long.
const DOUBLE_MAX: Duration = Duration::from_secs(3);
/// A running agent may hear no holder for this long.
const VACANT_MAX: Duration = Duration::from_secs(10);
/// The same if it hears at most half of its zone, or if a hostile member claims the address.
const VACANT_MAX_ALONE: Duration = Duration::from_secs(60);

/// How the rule for floating addresses is broken.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// This machine and another one that it hears have had the address for too long.
    #[error("n{} and another machine have the floating address", .0 + 1)]
    Double(usize),
    /// Nobody has answered for too long.
    #[error("nobody has the floating address on the LAN of n{}", .0 + 1)]
    Vacant(usize),
}

#[derive(Debug, Default)]
struct Card {
    zone: String,
    /// With the run of the agent that it belongs to.
    keeper: Option<(u64, Keeper)>,
    power_cuts: u64,
    /// What the agent was last told, with its run.
    claim: Option<(u64, Claim)>,
    held_until: Duration,
    double_for: Duration,
    vacant_for: Duration,
}

/// The network cards of all machines.
#[derive(Debug)]
pub struct Lan {
    address: IpAddr,
    cards: Vec<Card>,
}

fn mac(machine: usize) -> Mac {
    let [_, _, mac @ ..] = (machine as u64).to_be_bytes();
    mac
}

impl Lan {
    /// Machines take the address once the cluster's settings have it.
    #[must_use]
    pub fn new(world: &World, address: IpAddr) -> Self {
        Self {
            address,
            cards: world.machines.iter().map(|_| Card::default()).collect(),
        }
    }

    /// The machines whose kernels have the address.
    #[must_use]
    pub fn holders(&self, world: &World) -> Vec<usize> {
        let holds = |machine: &usize| {
            self.cards[*machine].held_until > world.now()
                && self.cards[*machine].power_cuts == world.machines[*machine].power_cuts
        };
        (0..self.cards.len()).filter(holds).collect()
    }

    /// Runs the world, and checks the rule: except for moments, each running agent has exactly one holder on its LAN.
    ///
    /// # Errors
    /// The first violation.
    pub fn run_for(&mut self, world: &mut World, duration: Duration) -> Result<(), Violation> {
        let end = world.now() + duration;
        while world.now() < end {
            world.run_for(STEP);
            self.follow(world, STEP)?;
        }
        Ok(())
    }

    /// Lets the keepers act after this time has passed in the world, and checks the rule.
    pub(crate) fn follow(&mut self, world: &mut World, passed: Duration) -> Result<(), Violation> {
        for machine in 0..self.cards.len() {
            if self.drive(world, machine).is_some() {
                self.check(world, machine, passed)?;
            }
        }
        Ok(())
    }

    /// Whether this machine hears one that does not hear it, or that hears other machines.
    fn is_uneven(&self, world: &World, index: usize) -> bool {
        let hears = |from, to| from == to || self.hears(world, from, to);
        let mut neighbours =
            (0..self.cards.len()).filter(|one| hears(*one, index) || hears(index, *one));
        neighbours.any(|one| {
            (0..self.cards.len()).any(|third| {
                hears(third, one) != hears(third, index) || hears(one, third) != hears(index, third)
            })
        })
    }

    fn hears(&self, world: &World, from: usize, to: usize) -> bool {
        from != to && self.cards[from].zone == self.cards[to].zone && !world.links.is_cut(from, to)
    }

    fn tell(&mut self, world: &World, from: usize, to: usize) {
        if self.hears(world, from, to)
            && world.machines[to].frozen_until <= world.now()
            && let Some((_, keeper)) = &mut self.cards[to].keeper
        {
            keeper.hear(mac(from), world.now());
        }
    }

    /// `None`: the machine's agent does not run, or does not keep the address.
    fn drive(&mut self, world: &mut World, index: usize) -> Option<()> {
        let (now, card) = (world.now(), &mut self.cards[index]);
        let machine = &mut world.machines[index];
        if card.power_cuts != machine.power_cuts {
            *card = Card {
                power_cuts: machine.power_cuts,
                ..Card::default()
            };
        }
        let peer = machine
            .peer
            .as_mut()
            .filter(|_| machine.frozen_until <= now)?;
        let Some(advice) = peer.floating_advice().remove(&self.address) else {
            if card.keeper.take().is_some() {
                card.held_until = now;
            }
            card.claim = None;
            peer.report_claims(Vec::new());
            return None;
        };
        peer.zone_of(&peer.me()).clone_into(&mut card.zone);
        let (mut keeper, first) = match card.keeper.take() {
            Some((life, keeper)) if life == machine.life => (keeper, None),
            _ => Keeper::new(self.address, mac(index), card.held_until > now, now),
        };
        let (actions, _) = keeper.tick(advice, now);
        peer.report_claims(vec![keeper.claim()]);
        let claim = Some((machine.life, keeper.claim()));
        card.keeper = Some((machine.life, keeper));
        if card.claim != claim {
            card.claim = claim;
            world.input(index, Input::Tick);
        }
        for action in first.into_iter().chain(actions) {
            match action {
                Action::Hold => self.cards[index].held_until = now + LIFETIME,
                Action::Release => self.cards[index].held_until = now,
                Action::Announce => {
                    (0..self.cards.len()).for_each(|other| self.tell(world, index, other))
                }
                Action::Probe => {
                    for holder in self.holders(world) {
                        if self.hears(world, index, holder) {
                            self.tell(world, holder, index);
                        }
                    }
                }
            }
        }
        (!advice.is_leaving()).then_some(())
    }

    fn check(&mut self, world: &World, index: usize, passed: Duration) -> Result<(), Violation> {
        let holders = self.holders(world);
        let others = Vec::from_iter(
            holders
                .iter()
                .filter(|other| self.hears(world, **other, index))
                .map(|other| &world.machines[*other]),
        );
        // Without its agent, a machine says nothing until the address expires.
        let has_rival = others
            .iter()
            .any(|other| other.peer.is_some() && other.frozen_until <= world.now());
        let holds = holders.contains(&index);
        let is_wrong = if holds { has_rival } else { others.is_empty() }
            && !world
                .audit
                .exempts(Exemption::UnevenLan, self.is_uneven(world, index));
        let card = &mut self.cards[index];
        card.double_for = (card.double_for + passed) * u32::from(is_wrong && holds);
        card.vacant_for = (card.vacant_for + passed) * u32::from(is_wrong && !holds);
        if card.double_for > DOUBLE_MAX {
            return Err(Violation::Double(index));
        }
        let vacant_for = card.vacant_for;
        let is_outnumbered = || {
            let zone = (0..self.cards.len())
                .filter(|one| world.machines[*one].zone() == world.machines[index].zone());
            let heard = zone.clone().filter(|one| {
                *one == index
                    || (self.hears(world, *one, index) && world.machines[*one].has_agent())
            });
            heard.count() * 2 <= zone.count()
        };
        let audit = &world.audit;
        let is_excused = || {
            audit.exempts(Exemption::SmallSide, is_outnumbered())
                || audit.exempts(Exemption::Hostile, world.hacked_machine().is_some())
        };
        if vacant_for > VACANT_MAX_ALONE || (vacant_for > VACANT_MAX && !is_excused()) {
            return Err(Violation::Vacant(index));
        }
        Ok(())
    }
}
