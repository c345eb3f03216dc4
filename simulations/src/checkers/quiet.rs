//! At rest, a cluster sends and writes almost nothing.
//!
//! Why: if two nodes each believe that the other is behind, they sync for ever. Nobody notices this, but it costs
//! battery, mobile data and the life of SD cards. Probes, comparisons of member lists and renewals of leases go on at
//! rest. The remaining writes are findings, such as purges of tombstones.

use std::time::Duration;

use super::{Checker, Happening};
use crate::{Machine, World, audit::Exemption};

/// The name of this rule.
pub(crate) const QUIET: &str = "a cluster at rest is quiet";
/// The maximum number of stream messages of a node in a minute, on average. Member lists are compared once in 5 s at
/// most, and each comparison takes a question and an answer.
const MESSAGES_MAX: f64 = 30.0;
/// The maximum number of further messages in a minute for each node that runs singletons. It asks up to five voters
/// once in 3 s.
const RENEWALS_MAX: f64 = 200.0;
/// The maximum number of disk writes of a node in a minute, on average.
const WRITES_MAX: f64 = 6.0;

/// The counters at the moment when the cluster came to rest.
#[derive(Debug, Default)]
pub(super) struct Quiet {
    since: Option<Count>,
}

#[derive(Clone, Copy, Debug)]
struct Count {
    at: Duration,
    messages: u64,
    writes: u64,
}

impl Count {
    fn of(world: &World) -> Self {
        Self {
            at: world.now(),
            messages: world.traffic.messages,
            writes: world.machines.iter().map(|one| one.disk.writes).sum(),
        }
    }
}

impl Checker for Quiet {
    fn name(&self) -> &'static str {
        QUIET
    }

    fn heard(&mut self, world: &World, happening: &Happening) {
        if matches!(happening, Happening::Still) {
            self.since = Some(Count::of(world));
        }
    }

    fn at_rest(&self, world: &World) -> Result<(), String> {
        let Some(since) = self.since else {
            return Ok(());
        };
        // An update that waits for one slot goes on with the other slots, and nodes report about it.
        let mut peers = world.machines.iter().filter_map(|one| one.peer.as_ref());
        let is_updating = peers.any(|peer| peer.update_stages().any(|(_, stage)| stage.goes_on()));
        let now = Count::of(world);
        let minutes = (now.at - since.at).as_secs_f64() / 60.0;
        let node_minutes = minutes * world.running().len().max(1) as f64;
        let messages = (now.messages - since.messages) as f64 / node_minutes;
        let writes = (now.writes - since.writes) as f64 / node_minutes;
        let share = holders(world) as f64 / world.running().len().max(1) as f64;
        let is_loud = messages > MESSAGES_MAX + RENEWALS_MAX * share || writes > WRITES_MAX;
        match is_loud && !world.audit.exempts(Exemption::UpdateWaits, is_updating) {
            true => Err(format!(
                "{messages:.1} messages and {writes:.1} disk writes per node and minute"
            )),
            false => Ok(()),
        }
    }
}

/// The number of machines that run singletons or mirrors, or that may ask in vain for their leases because most voters are gone.
fn holders(world: &World) -> usize {
    let runs = |machine: &&Machine| {
        let mut tasks = machine.tasks.values().filter(|task| task.is_running);
        let voters = machine.peer.as_ref().and_then(|peer| peer.voters());
        tasks.any(|task| task.spec.needs_lease())
            || machine.helpers.values().any(|one| one.primary.is_some())
            || voters.is_some_and(|voters| !voters.are_enough)
    };
    world
        .machines
        .iter()
        .filter(runs)
        // Behind a NAT, a question may also take two steps through a relay.
        .map(|machine| if machine.is_behind_nat { 3 } else { 1 })
        .sum()
}
