//! Connects the peer to its two chains of voters: that of the cluster, and that of its zone.

use std::time::Duration;

use rand::RngExt;
use shoal_membership::{NodeId, ServiceId, codec};

use super::{Leases, founding, scope::Scope};
use crate::{
    gossip::Answer,
    lease::{Kept, VoterQuestion},
    peer::{
        config::{Memory, MoreVotes},
        input::Ticket,
        knowledge::{Knowledge, desired::zones::is_zoned},
        outbox::{Outbox, votes::Votes},
        replication::calls::Calls,
    },
};

/// How often a node looks for news about the voters of zones.
const LOOK_EVERY: Duration = Duration::from_secs(2);

pub(crate) struct Chains {
    pub(crate) cluster: Leases,
    /// Exists once a service for each zone has needed a lease.
    zone: Option<Leases>,
    /// Monotonic.
    looks_at: Option<Duration>,
}

impl Chains {
    pub(crate) fn new(
        me: NodeId,
        seed: u64,
        memory: &Memory,
        more: &MoreVotes,
        out: &mut Outbox,
        now: Duration,
    ) -> Self {
        let mut cluster = Leases::new(me, seed, memory, now);
        cluster
            .recording
            .archive
            .written(codec::decode(&more.records).unwrap_or_default());
        let zone = codec::decode::<(String, Kept)>(&more.zone)
            .ok()
            .map(|(name, kept)| {
                let granted = memory
                    .granted
                    .as_ref()
                    .and_then(|both| codec::decode(&both.zone).ok());
                let memory = Memory {
                    voter: Kept {
                        run: memory.voter.run,
                        ..kept
                    },
                    granted,
                    ..Memory::default()
                };
                Leases {
                    scope: Scope::Zone(name),
                    ..Leases::new(me, seed, &memory, now)
                }
            });
        out.votes = Votes {
            kept: memory.voter.clone(),
            zone: more.zone.clone(),
            records: more.records.clone(),
            granted: cluster.voter.granted(),
        };
        Self {
            cluster,
            zone,
            looks_at: None,
        }
    }

    fn both(&mut self) -> impl Iterator<Item = &mut Leases> {
        [&mut self.cluster].into_iter().chain(&mut self.zone)
    }

    pub(crate) fn poll(&mut self, known: &mut Knowledge, out: &mut Outbox, calls: &mut Calls) {
        self.follow_zone(known, out);
        let must_ask = known.leased.must_ask;
        for chain in self.both() {
            known.leased.must_ask |= must_ask;
            chain.poll(known, out, calls);
        }
    }

    fn follow_zone(&mut self, known: &mut Knowledge, out: &mut Outbox) {
        let (now, catalog) = (known.clock.now, &known.desired.catalog);
        // Without its registry, a node does not know its zone.
        let knows_zone = known.life.is_settled;
        if self
            .zone
            .take_if(|chain| {
                known.leased.has_old_disk
                    || knows_zone && chain.scope.zone() != Some(known.desired.zone())
            })
            .is_some()
        {
            known.leased.held.retain(|key, _| !is_zoned(*key));
            (known.leased.zone_store, known.leased.zone_voters) = (0, None);
        }
        if !catalog.per_zone().iter().any(|id| {
            catalog
                .services()
                .get(id)
                .is_some_and(|one| one.spec.needs_lease())
        }) {
            self.looks_at = None;
            return;
        }
        if self.looks_at.is_some_and(|at| now.monotonic < at) {
            return;
        }
        self.looks_at = Some(now.monotonic + LOOK_EVERY);
        if self.zone.is_none() && knows_zone && !known.leased.has_old_disk {
            let voter = Kept {
                run: out.votes.kept.run,
                ..Kept::new(out.rng.random_range(1..=u64::MAX))
            };
            let memory = Memory {
                voter,
                ..Memory::default()
            };
            let mut chain = Leases {
                scope: Scope::Zone(known.desired.zone().to_owned()),
                ..Leases::new(known.me(), known.config.seed, &memory, now.boot)
            };
            chain.write(out, memory.voter);
            self.zone = Some(chain);
        }
        if let Some(chain) = &mut self.zone {
            let store = chain.voter.id().store;
            known.nodes.uplinks.is_stale |=
                std::mem::replace(&mut known.leased.zone_store, store) != store;
            if let Some(voters) = chain
                .scope
                .zone()
                .and_then(|zone| founding::latest(known, zone))
            {
                chain.learn(known, &voters);
            }
        }
        if self.cluster.may_vote(&known.leased, &known.life) {
            founding::found_zones(known, out);
        }
    }

    pub(crate) fn deadline(&self) -> Option<Duration> {
        [
            self.cluster.deadline(),
            self.zone.as_ref().and_then(Leases::deadline),
            self.looks_at,
        ]
        .into_iter()
        .flatten()
        .min()
    }

    pub(crate) fn before_stopping(&mut self, known: &mut Knowledge, out: &mut Outbox) {
        let mut must_stay = false;
        for chain in self.both() {
            chain.before_stopping(known, out);
            must_stay |= known.leased.must_stay;
        }
        known.leased.must_stay = must_stay;
    }

    pub(crate) fn written(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        ticket: Ticket,
        result: Result<(), String>,
    ) {
        self.both()
            .for_each(|chain| chain.written(known, out, ticket, result.clone()));
    }

    pub(crate) fn zone_question(
        &mut self,
        known: &mut Knowledge,
        out: &mut Outbox,
        from: NodeId,
        ticket: Ticket,
        (zone, question): (&str, VoterQuestion),
    ) -> Option<Answer> {
        match self.zone.as_mut().filter(|chain| {
            chain.scope.zone() == Some(zone) && chain.scope.trusts(&known.desired, &from)
        }) {
            Some(chain) => chain.question(known, out, from, ticket, question),
            None => Some(Answer::Busy),
        }
    }

    pub(crate) fn zone_answered(
        &mut self,
        known: &mut Knowledge,
        from: NodeId,
        answer: Option<Answer>,
    ) {
        if let Some(chain) = &mut self.zone {
            chain.answered(known, from, answer);
        }
    }

    pub(crate) fn holder_of(
        &self,
        known: &Knowledge,
        service: ServiceId,
        name: &str,
    ) -> Option<String> {
        match known.desired.catalog.per_zone().contains(&service) {
            true => self.zone.as_ref()?,
            false => &self.cluster,
        }
        .holder_of(known, service, name)
    }
}
