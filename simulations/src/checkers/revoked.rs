//! Once all other members know that a member was removed, the removed member learns nothing new, except about its
//! removal.
//!
//! Why: a stolen machine is shut out by its removal. Until all members know of the removal, some still treat
//! the machine as a member. After that no member talks to it. Removed members may still talk to one another.
//! The rule does not apply to runs with a hostile member, which may tell removed members all that it knows.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::NodeId;
use shoal_scheduler::registry::Actor;

use super::{Checker, Happening};
use crate::World;

/// The time for what a relay or a connection still holds, and for the member's own disk.
const ON_ITS_WAY: Duration = Duration::from_secs(10);

/// A removed member.
#[derive(Debug)]
struct Outcast {
    node: NodeId,
    /// When all has arrived that was sent before the last running member heard of the removal. `None` while some have not heard of it.
    shunned_since: Option<Duration>,
    /// The root of the member's registry when the member was last checked.
    root: u64,
    /// The writes of other nodes that the member held then.
    known: BTreeSet<(Actor, u64)>,
}

#[derive(Debug, Default)]
pub(super) struct Revoked {
    outcasts: BTreeMap<usize, Outcast>,
    nodes: BTreeSet<NodeId>,
}

impl Checker for Revoked {
    fn name(&self) -> &'static str {
        "a removed node learns nothing new"
    }

    fn heard(&mut self, _world: &World, happening: &Happening) {
        if let Happening::Removed { machine, node } = happening {
            self.nodes.insert(*node);
            let outcast = Outcast {
                node: *node,
                shunned_since: None,
                root: 0,
                known: BTreeSet::new(),
            };
            self.outcasts.insert(*machine, outcast);
        }
    }

    fn after_event(&mut self, world: &World, machine: usize) -> Result<(), String> {
        let Some(outcast) = self.outcasts.get_mut(&machine) else {
            return Ok(());
        };
        if world.hacked_machine().is_some() {
            return Ok(());
        }
        let peer = world.machines[machine].peer.as_ref();
        let Some(peer) = peer.filter(|peer| peer.me() == outcast.node) else {
            return Ok(());
        };
        let knows = |index: &usize| {
            let one = &world.machines[*index];
            let trust = one.peer.as_ref().map(|peer| peer.registry().trust());
            self.nodes.contains(&one.id())
                || trust.is_some_and(|trust| trust.is_revoked(&outcast.node))
        };
        if !world.running().iter().all(knows) {
            outcast.shunned_since = None;
            return Ok(());
        }
        let since = *outcast
            .shunned_since
            .get_or_insert_with(|| world.arrivals_end_at(machine));
        let root = peer.registry().digests().root();
        if root == outcast.root {
            return Ok(());
        }
        outcast.root = root;
        let entries = peer.registry().entries();
        // Other nodes show the removed member its removal, together with the admissions that prove it.
        let entries = entries.filter(|(key, _)| !key.says_whom_to_trust());
        let writes = entries.flat_map(|(_, entry)| entry.siblings());
        let others = writes
            .map(|signed| (signed.write.author, signed.write.dot()))
            .filter(|(author, _)| !self.nodes.contains(&author.node));
        let news: Vec<_> = others
            .filter(|write| outcast.known.insert(*write))
            .collect();
        match news.first() {
            Some((author, dot)) if world.now() > since + ON_ITS_WAY => Err(format!(
                "n{} was removed, but still got write {dot} of {}",
                machine + 1,
                author.node
            )),
            _ => Ok(()),
        }
    }
}
