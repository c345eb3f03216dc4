//! The leases that a voter has granted. They are never written to the disk.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::{
    NodeId,
    bugs::{self, PlantedBug},
    numbered,
};

use super::messages::{Moment, Opinion, Reply, Statement, Verdict, WantedLease};
use super::{DataLeases, Voters};
use crate::task::ServiceId;

/// The maximum number of leases that a voter grants at the same time.
const GRANTS_MAX: usize = 10_000;

/// The leases that a voter has granted, and when it last heard from their holders.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Table {
    /// Until this time, the voter grants nothing, because leases may be valid that it doesn't know.
    waits_until: Duration,
    /// No lease that has ended had a higher number than this.
    floor: u64,
    grants: BTreeMap<ServiceId, Grant>,
    heard: BTreeMap<NodeId, Heard>,
    /// The grants whose holder has had the lease, and this vote ever since. Only two voters need to know that.
    pub(super) renewed: BTreeSet<ServiceId>,
    /// For each lease of data: the node, its run and the number, if no other node has had this vote since that lease began.
    unbroken: BTreeMap<ServiceId, (NodeId, u64, u64)>,
}

numbered!(Table { 1 waits_until, 2 floor, 3 grants, 4 heard, 5 renewed, 6 unbroken });

/// A lease that is still valid.
#[derive(Clone, Debug, PartialEq, Eq, Hash, bincode::Encode, bincode::Decode)]
struct Grant {
    holder: NodeId,
    /// The run of the holder's agent.
    run: u64,
    number: u64,
    until: Duration,
}

/// The last statement of a node. It is forgotten when the leases that it asked for have ended.
#[derive(Clone, Debug, PartialEq, Eq, Hash, bincode::Encode, bincode::Decode)]
struct Heard {
    at: Moment,
    until: Duration,
}

impl Table {
    /// The table of a voter that has forgotten which leases it granted. They have ended at `waits_until`, and none had
    /// a higher number than `floor`.
    pub(super) fn forgotten(waits_until: Duration, floor: u64) -> Self {
        Self {
            waits_until,
            floor,
            ..Self::default()
        }
    }

    pub(super) fn wait_until(&mut self, time: Duration) {
        self.waits_until = self.waits_until.max(time);
    }

    /// From now on, new leases need higher numbers than this.
    pub(super) fn raise(&mut self, floor: u64) {
        self.floor = self.floor.max(floor);
    }

    /// Handles a statement of a node. Granted leases last from now on.
    pub(super) fn hear(
        &mut self,
        from: NodeId,
        statement: &Statement,
        (voters, data): (&Voters, &DataLeases),
        now: Duration,
    ) -> Reply {
        self.forget_ended(now);
        self.unbroken
            .retain(|service, _| data.contains_key(service));
        let verdicts = if now < self.waits_until && !bugs::is_planted(PlantedBug::LeasesForgotten) {
            let left = self.waits_until - now;
            let opinion = |_: &WantedLease| Opinion::Silent { left };
            verdicts(statement, opinion)
        } else if self.has_heard_later(from, statement.at) {
            Vec::new()
        } else {
            self.obey(from, statement, (voters, data), now)
        };
        Reply::Leases {
            at: statement.at,
            length: voters.length,
            verdicts,
        }
    }

    /// The node that has the lease of a service by this voter's vote, with the number and the end of the lease.
    pub(super) fn holder_of(
        &self,
        service: &ServiceId,
        now: Duration,
    ) -> Option<(NodeId, u64, Duration)> {
        let grant = self.grants.get(service).filter(|grant| now < grant.until);
        grant.map(|grant| (grant.holder, grant.number, grant.until))
    }

    /// The holders of all valid leases. `None`: there may be leases that this voter does not know.
    pub(super) fn holders(&self, now: Duration) -> Option<BTreeSet<NodeId>> {
        let valid = self.grants.values().filter(|grant| now < grant.until);
        (now >= self.waits_until).then(|| valid.map(|grant| grant.holder).collect())
    }

    fn has_heard_later(&self, from: NodeId, at: Moment) -> bool {
        self.heard.get(&from).is_some_and(|heard| at < heard.at)
    }

    fn obey(
        &mut self,
        from: NodeId,
        statement: &Statement,
        (voters, data): (&Voters, &DataLeases),
        now: Duration,
    ) -> Vec<Verdict> {
        let grace = |wanted: &WantedLease| data.get(&wanted.service).map(|one| one.grace(voters));
        let end =
            |grace: Option<Duration>| now.saturating_add(voters.length + grace.unwrap_or_default());
        let until = end(statement.wanted.iter().filter_map(grace).max());
        let before = self.heard.get(&from).map(|heard| heard.until);
        let heard = Heard {
            at: statement.at,
            until: until.max(before.unwrap_or_default()),
        };
        self.heard.insert(from, heard);
        for service in &statement.released {
            let grant = self.grants.get(service);
            let own = grant.filter(|grant| grant.holder == from);
            if let Some(number) = own.map(|grant| grant.number) {
                self.raise(number);
                self.grants.remove(service);
                self.renewed.remove(service);
                self.unbroken.remove(service);
            }
        }
        let run = statement.at.run;
        verdicts(statement, |wanted| {
            let home = data.get(&wanted.service).and_then(|one| one.home);
            let left = self.forgotten_for(grace(wanted).unwrap_or_default(), now);
            if !left.is_zero() && home.is_some_and(|home| home != from) {
                return Opinion::Silent { left };
            }
            let is_of_data = data.contains_key(&wanted.service);
            self.consider((from, run), wanted, is_of_data, end(grace(wanted)), now)
        })
    }

    /// For how much longer a lease with this grace may last that this voter has forgotten.
    fn forgotten_for(&self, grace: Duration, now: Duration) -> Duration {
        match self.waits_until.is_zero() || bugs::is_planted(PlantedBug::LeasesForgotten) {
            true => Duration::ZERO,
            false => self.waits_until.saturating_add(grace).saturating_sub(now),
        }
    }

    /// Grants a lease, unless another node has it.
    fn consider(
        &mut self,
        (from, run): (NodeId, u64),
        wanted: &WantedLease,
        is_of_data: bool,
        until: Duration,
        now: Duration,
    ) -> Opinion {
        let (grant, asked) = (self.grants.get(&wanted.service), (from, run, wanted.number));
        let least = match grant {
            Some(grant) if grant.holder != from => {
                let left = grant.until.saturating_sub(now);
                return Opinion::Held {
                    by: grant.holder,
                    left,
                };
            }
            None if self.grants.len() >= GRANTS_MAX => return Opinion::Full,
            // The node asks again for the same lease.
            _ if self.unbroken.get(&wanted.service) == Some(&asked) => wanted.number,
            Some(grant) if !is_of_data && grant.run == run && grant.number == wanted.number => {
                grant.number
            }
            // Its old lease may come from a late message, and another node may have had a lease since.
            Some(grant) => grant.number.max(self.floor).saturating_add(1),
            None => self.floor.saturating_add(1),
        };
        if !wanted.is_held && wanted.number < least {
            return Opinion::Low { least };
        }
        match is_of_data && wanted.number >= least {
            true => self.unbroken.insert(wanted.service, asked),
            false => self.unbroken.remove(&wanted.service),
        };
        if wanted.is_held
            && grant.is_some_and(|grant| (grant.run, grant.number) == (run, wanted.number))
        {
            self.renewed.insert(wanted.service);
        }
        // The length of leases may have been shortened. The holder still counts on the longer one.
        let until = grant.map_or(until, |grant| grant.until.max(until));
        let grant = Grant {
            holder: from,
            run,
            number: wanted.number,
            until,
        };
        self.grants.insert(wanted.service, grant);
        Opinion::Granted
    }

    fn forget_ended(&mut self, now: Duration) {
        let floor = &mut self.floor;
        self.grants.retain(|_, grant| {
            let is_valid = now < grant.until;
            if !is_valid {
                *floor = grant.number.max(*floor);
            }
            is_valid
        });
        self.renewed
            .retain(|service| self.grants.contains_key(service));
        self.heard.retain(|_, heard| now < heard.until);
    }
}

/// The answer to a statement. Wanted leases beyond the limit get no answer.
fn verdicts(
    statement: &Statement,
    mut opinion: impl FnMut(&WantedLease) -> Opinion,
) -> Vec<Verdict> {
    let wanted = statement.wanted.iter().take(GRANTS_MAX);
    wanted
        .map(|wanted| Verdict {
            service: wanted.service,
            number: wanted.number,
            opinion: opinion(wanted),
        })
        .collect()
}
