//! The SWIM state machine of one node: foca, and the parts that foca leaves to its user.
//!
//! foca implements SWIM (Das, Gupta and Motivala, 2002): it keeps the member list and spreads news. [`Membership`]
//! adds suspicions that are confirmed ([`crate::confirm`]), local health after Lifeguard ([`crate::health`]),
//! a view that loses no change ([`crate::view`]), and incarnations that outlive the process.
//!
//! It does no I/O: packets, times and commands go in, [`Output`]s come out. It never opens a connection and never
//! decides who may be a member. The driver does both.
//!
//! Each time the driver wakes, it must do this in order:
//! 1. Pass in the packets that have arrived ([`Membership::handle_packet`]).
//! 2. Call [`Membership::advance`] if [`Membership::next_deadline`] has passed.
//! 3. Carry out all outputs ([`Membership::poll`]), in order.
//!
//! Packets come first, or the timeout of a question could fire while its answer waits in the socket's buffer.

use std::collections::BTreeSet;
use std::{collections::BTreeMap, time::Duration};

use foca::Foca;
use imbl::OrdMap;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use crate::round_trips::RoundTrips;
use crate::{
    Addresses, Config, Liveness, Member, NodeId, Now, Output, PublicKey,
    addresses::TooManyAddresses,
    confirm::{Suspicions, Verdict},
    effects::Effects,
    health::Health,
    output::Outputs,
    probe::Probe,
    standstills::Standstills,
    swim_codec::SwimCodec,
    timers::{Event, Timers},
    view::View,
    wronged::Wronged,
};

/// The maximum number of other members that a node remembers, dead ones included.
pub const MEMBERS_MAX: usize = 16_384;
/// The maximum number of rounds of gossip after a member has changed.
const URGENT_ROUNDS: u32 = 25;

pub(crate) type Swim = Foca<Member, SwimCodec, ChaCha8Rng, foca::NoCustomBroadcast>;

/// The membership of a cluster, as one node takes part in it.
pub struct Membership {
    pub(crate) config: Config,
    pub(crate) foca: Swim,
    effects: Effects,
    /// This node's identity as the others should know it: foca's identity after the last call.
    pub(crate) me: Member,
    /// A lower bound of this node's refutation counter in this incarnation. foca doesn't expose the counter.
    pub(crate) refutations: u16,
    pub(crate) left: bool,
    /// See [`Self::admit_only`]. `None`: every node may be a member.
    pub(crate) admitted: Option<OrdMap<NodeId, PublicKey>>,
    /// When this node last jumped above an incarnation that others knew.
    pub(crate) restored_at: Option<Duration>,
    /// The last incarnation that each member claimed for itself. Low ones are left out: see [`crate::claims`].
    pub(crate) claimed_incarnations: BTreeMap<NodeId, u64>,
    pub(crate) wronged: Wronged,
    pub(crate) view: View,
    pub(crate) timers: Timers,
    pub(crate) suspicions: Suspicions,
    pub(crate) health: Health,
    pub(crate) round_trips: RoundTrips,
    /// When any member was last heard.
    pub(crate) heard_at: Duration,
    /// The member that most likely reaches a suspect which this node can't reach.
    pub(crate) helper: Option<NodeId>,
    pub(crate) standstills: Standstills,
    pub(crate) probe: Option<Probe>,
    pub(crate) outputs: Outputs,
    /// While no member is alive, this node announces itself to dead members. This is the index of the next one.
    pub(crate) sought: usize,
    /// Whether the view may differ from foca's list.
    pub(crate) unsure: bool,
    /// The time of the last comparison with foca's list, while no timer is set for the next.
    pub(crate) view_rests_since: Option<Duration>,
    /// The sum of the view and the own incarnation when they last changed, and that time.
    last_change: ((u64, u64), Duration),
    rng: ChaCha8Rng,
    pub(crate) now: Duration,
}

impl Membership {
    /// A node that knows no other yet. `me.incarnation` must be above every earlier incarnation of this node: 1 + the
    /// persisted one. The first output persists it. Equal seeds and inputs give equal outputs, so different nodes
    /// should have different seeds.
    #[must_use]
    pub fn new(config: Config, me: Member, seed: u64, now: Now) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let foca_rng = ChaCha8Rng::from_rng(&mut rng);
        let foca = Foca::new(me.clone(), config.to_foca(), foca_rng, SwimCodec);
        let mut outputs = Outputs::default();
        outputs.push(Output::PersistIncarnation(me.incarnation));
        let mut timers = Timers::default();
        let now = now.monotonic;
        timers.set(now + config.announce_to_down_every, Event::Seek);
        timers.set(now + config.probe_period, Event::UpdateView);
        Self {
            config,
            foca,
            effects: Effects::default(),
            me,
            refutations: 0,
            left: false,
            admitted: None,
            restored_at: None,
            claimed_incarnations: BTreeMap::new(),
            wronged: Wronged::default(),
            view: View::default(),
            timers,
            suspicions: Suspicions::default(),
            health: Health::default(),
            round_trips: RoundTrips::default(),
            heard_at: now,
            helper: None,
            standstills: Standstills::default(),
            probe: None,
            outputs,
            sought: 0,
            unsure: false,
            view_rests_since: None,
            last_change: ((0, 0), now),
            rng,
            now,
        }
    }

    /// This node in its current incarnation.
    #[must_use]
    pub const fn me(&self) -> &Member {
        &self.me
    }

    /// All other members that this node knows, dead ones included, in the order of their ids.
    pub fn members(&self) -> impl Iterator<Item = (&Member, Liveness)> {
        self.view.iter().map(|(member, live)| (member, *live))
    }

    /// Another member and its state. `None` if this node doesn't know the id, or if the id is its own.
    #[must_use]
    pub fn member(&self, id: NodeId) -> Option<(&Member, Liveness)> {
        self.view.get(id).map(|(member, live)| (member, *live))
    }

    /// Whether a node is up: alive or suspected. This node itself counts as up until it leaves.
    #[must_use]
    pub fn is_alive(&self, id: NodeId) -> bool {
        match self.view.get(id) {
            Some((_, liveness)) => liveness.is_active(),
            None => id == self.me.id && !self.left,
        }
    }

    /// The current factor for the suspicion time, 1 to 8. The worse this node's own health, the higher the factor.
    #[must_use]
    pub const fn health_multiplier(&self) -> u32 {
        self.health.multiplier()
    }

    /// Announces this node to a member, which answers with members that it knows. This is how a node joins.
    /// The packet or the answer may get lost, so the driver repeats the call with backoff until a member is up.
    /// `member.id` must be correct. `member.incarnation` may be 0.
    pub fn announce_to(&mut self, member: Member, now: Now) {
        self.set_now(now);
        if !self.left && member.id != self.me.id {
            self.drive(|foca, effects| foca.announce(member, effects));
        }
    }

    /// Leaves the cluster and announces that, so the others see this node as down at once. The announcement is repeated
    /// for half a second. Then [`Self::next_deadline`] is `None`. The node can join again only in a new incarnation.
    pub fn leave(&mut self, now: Now) {
        self.set_now(now);
        if self.left {
            return;
        }
        self.drive(|foca, effects| foca.leave_cluster(effects));
        self.left = true;
        self.timers = Timers::default();
        self.suspicions = Suspicions::default();
        self.timers.set(self.now, Event::Farewell(0));
    }

    /// Changes this node's addresses. The node starts a new incarnation to tell the others.
    ///
    /// # Errors
    /// If there are more than four. Then nothing changes.
    pub fn change_addresses(
        &mut self,
        addresses: Vec<std::net::SocketAddr>,
        now: Now,
    ) -> Result<(), TooManyAddresses> {
        self.set_now(now);
        let addresses = Addresses::try_from(addresses)?;
        if self.left || addresses == self.me.addresses {
            return Ok(());
        }
        self.renew_as(Member {
            addresses,
            ..self.me.clone()
        });
        Ok(())
    }

    /// Records a sign of life that did not come through [`Self::handle_packet`], such as a stream or a rumour.
    /// If the other node is under suspicion, it gets more time.
    pub fn heard_from(&mut self, id: NodeId, now: Now) {
        self.set_now(now);
        self.suspicions.heard(id, self.now);
        if self.view.get(id).is_some() {
            self.note_hearing();
        }
    }

    /// Whether round trips are so long that the configured times are stretched.
    #[must_use]
    pub const fn has_slow_links(&self) -> bool {
        self.round_trips.are_slow()
    }

    /// Names a member that probably reaches all others. Half of the indirect questions to suspects go through it.
    pub const fn prefer_helper(&mut self, helper: NodeId) {
        self.helper = Some(helper);
    }

    /// Takes members off the list without declaring them dead, because another pool watches them now.
    pub fn release(&mut self, is_released: impl Fn(&NodeId) -> bool) {
        let released = BTreeSet::from_iter(
            self.members()
                .map(|(member, _)| member.id)
                .filter(is_released),
        );
        if released.is_empty() || self.left {
            return;
        }
        for id in &released {
            self.view.remove(*id);
        }
        self.forget_old_news(&released);
    }

    /// Forgets a dead member. Does nothing and returns false if the member is unknown or still up. If other nodes still
    /// know the member, this node will hear of it again.
    pub fn forget(&mut self, id: NodeId) -> bool {
        let Some((member, Liveness::Down)) = self.view.get(id).cloned() else {
            return false;
        };
        self.view.remove(id);
        self.claimed_incarnations.remove(&id);
        self.drive(|foca, effects| foca.handle_timer(foca::Timer::RemoveDown(member), effects));
        true
    }

    /// The next output to carry out, if any.
    pub fn poll(&mut self) -> Option<Output> {
        self.outputs.pop()
    }

    /// Sets the time. If the driver's clock goes back, time stands still here.
    pub(crate) fn set_now(&mut self, now: Now) {
        self.now = self.now.max(now.monotonic);
    }

    /// Changes this node's identity to `member`, in the incarnation after `member.incarnation`.
    pub(crate) fn renew_as(&mut self, member: Member) {
        if let Some(next) = foca::Identity::renew(&member) {
            tracing::debug!(
                incarnation = next.incarnation,
                "this node starts a new incarnation"
            );
            self.drive(|foca, effects| foca.change_identity(next, effects));
        }
    }

    /// Calls foca and carries out all effects of the call.
    pub(crate) fn drive(
        &mut self,
        call: impl FnOnce(&mut Swim, &mut Effects) -> Result<(), foca::Error>,
    ) -> Option<foca::Error> {
        self.doubt_view();
        self.drive_keeping_list(call)
    }

    /// Like [`Self::drive`], for a call that doesn't change the member list except by raising a suspicion.
    pub(crate) fn drive_keeping_list(
        &mut self,
        call: impl FnOnce(&mut Swim, &mut Effects) -> Result<(), foca::Error>,
    ) -> Option<foca::Error> {
        let mut effects = std::mem::take(&mut self.effects);
        let error = call(&mut self.foca, &mut effects).err();
        self.settle(effects);
        error
    }

    /// Like [`Self::drive`] for the timer of a suspicion, but sends nothing unless a member was declared down. Returns
    /// whether that happened. This works around a fault of foca 2.0.0: foca tells a member that it is down even if the
    /// member refuted the suspicion in time. The member then starts a new incarnation for nothing (29 times a minute at
    /// 1,000 nodes and 5 % loss).
    pub(crate) fn drive_to_verdict(&mut self, timer: foca::Timer<Member>) -> bool {
        self.doubt_view();
        let mut effects = std::mem::take(&mut self.effects);
        if let Err(error) = self.foca.handle_timer(timer, &mut effects) {
            tracing::debug!(%error, "foca could not declare a suspect down");
        }
        let declared_down = effects.declared_down;
        if !declared_down {
            effects.sends.clear();
        }
        self.settle(effects);
        declared_down
    }

    fn settle(&mut self, mut effects: Effects) {
        let renewed = self.copy_identity();

        for (timer, after) in effects.timers.drain(..) {
            self.set_foca_timer(timer, after);
        }
        self.follow_hints(&effects.touched);
        effects.touched.clear();
        if self.has_urgent_news() && self.timers.is_resting() {
            self.timers.resume(self.config.gossip_every, self.now);
        }
        for (to, packet) in effects.sends.drain(..) {
            // foca keeps this node's own earlier incarnations among the dead members, and may announce to them.
            if to.id != self.me.id {
                self.outputs.send(&to, packet);
            }
        }
        let alone = std::mem::take(&mut effects.alone);
        effects.declared_down = false;
        self.effects = effects;
        if alone && !self.left {
            self.forget_old_news(&BTreeSet::new());
        } else if renewed {
            // After a change of identity, foca is idle until its next update. An empty update makes it start again.
            self.drive(|foca, effects| foca.apply_many(std::iter::empty(), true, effects));
        }
    }

    /// Copies this node's identity from foca. Returns whether it has changed since the last call.
    fn copy_identity(&mut self) -> bool {
        if *self.foca.identity() == self.me {
            return false;
        }
        self.me = self.foca.identity().clone();
        self.refutations = 0;
        self.probe = None;
        self.outputs
            .push(Output::PersistIncarnation(self.me.incarnation));
        self.outputs.push(Output::Renewed(self.me.clone()));
        true
    }

    /// Whether news is worth rounds of gossip. Suspicions and their refutations only travel with probes, since the suspect is
    /// asked directly.
    fn has_urgent_news(&mut self) -> bool {
        let state = (self.view.sum(), self.me.incarnation);
        if state != self.last_change.0 {
            self.last_change = (state, self.now);
        }
        let is_recent = || {
            self.now
                < self.last_change.1
                    + self
                        .round_trips
                        .stretch(self.config.gossip_every * URGENT_ROUNDS)
        };
        self.foca.updates_backlog() > 0 && (!self.config.confirm_suspicions || is_recent())
    }

    fn set_foca_timer(&mut self, timer: foca::Timer<Member>, after: Duration) {
        match &timer {
            foca::Timer::ChangeSuspectToDown {
                member_id,
                incarnation,
                ..
            } => {
                let (suspect, refutations) = (member_id.clone(), *incarnation);
                self.suspect(suspect, refutations, Verdict::Probed(timer));
                return;
            }
            foca::Timer::PeriodicGossip(_) => {
                self.timers.end_rest();
                if !self.has_urgent_news() {
                    // Suspend the next round until there is news.
                    return self.timers.rest(timer, self.now);
                }
            }
            foca::Timer::PeriodicAnnounceDown(token) => self.timers.announce_token = *token,
            foca::Timer::SendIndirectProbe { probed_id, .. } => {
                self.probe = Some(Probe::new(probed_id));
                self.round_trips.probed(probed_id.id, self.now);
            }
            _ => {}
        }
        let due = self.now.saturating_add(self.round_trips.stretch(after));
        self.timers.set(due, Event::Foca(timer));
    }

    /// Adds a suspicion and starts to ask the suspect.
    pub(crate) fn suspect(&mut self, suspect: Member, refutations: u16, verdict: Verdict) {
        self.doubt_view();
        let id = suspect.id;
        let raised = self
            .suspicions
            .raise(suspect, refutations, verdict, self.now);
        if let Some(number) = raised {
            self.outputs.push(Output::Suspect(id));
            self.timers.set(self.now, Event::Suspicion(id, number));
        }
        self.follow_hints(&[id]);
    }

    /// Drops foca's pending news when no other member is up. Most likely this node is cut off, and its news is all
    /// about deaths that never happened. foca would send the news to the first node that comes back, and so declare the
    /// others dead. Only a new instance of foca forgets the news. Dead members stay on the list, so that this node can
    /// announce itself to them.
    fn forget_old_news(&mut self, without: &BTreeSet<NodeId>) {
        let list: Vec<_> = self.foca.iter_membership_state().cloned().collect();
        let rng = ChaCha8Rng::from_rng(&mut self.rng);
        self.foca = Foca::new(self.me.clone(), self.config.to_foca(), rng, SwimCodec);
        self.timers.drop_foca();
        self.suspicions = Suspicions::default();
        self.probe = None;
        let me = self.me.id;
        let others = list
            .into_iter()
            .filter(|entry| entry.id().id != me && !without.contains(&entry.id().id));
        self.drive(|foca, effects| foca.apply_many(others, false, effects));
    }
}

impl std::fmt::Debug for Membership {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Membership")
            .field("me", &self.me)
            .field("active", &self.view.active())
            .field("known", &self.view.len())
            .field("health", &self.health)
            .finish_non_exhaustive()
    }
}
