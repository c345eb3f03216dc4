//! A running node starts a new incarnation only for a reason: another node believed that the current incarnation is
//! dead, another node knew a later incarnation, or the node's address has changed.
//!
//! Why: a new incarnation makes all reports of the node void until it sends them again. If a node is told that it is
//! dead though no other node believes so, its reports become void without a reason. Shoal once had this bug. While
//! packets were lost, it happened 29 times a minute in a cluster of 1,000 nodes.

use std::collections::{BTreeMap, BTreeSet};

use shoal_membership::{Liveness, NodeId};

use super::{Checker, Happening};
use crate::World;

/// What other nodes have believed about a node so far.
#[derive(Clone, Copy, Debug, Default)]
struct Believed {
    /// The highest incarnation that another node believed to be dead.
    over: u64,
    /// The highest incarnation that any node knew.
    latest: u64,
}

/// What was believed about each node, and the state of each machine when it was last checked.
#[derive(Debug, Default)]
pub(super) struct Lives {
    believed: BTreeMap<NodeId, Believed>,
    /// By machine: the number of its agent's run, its incarnation, and the digest of its members.
    seen: BTreeMap<usize, (u64, u64, u64)>,
    /// By machine: how often its address has changed.
    moves: BTreeMap<usize, u32>,
    /// Machines whose disk was set back. They may use an incarnation a second time.
    set_back: BTreeSet<usize>,
}

impl Checker for Lives {
    fn name(&self) -> &'static str {
        "no node starts a new incarnation without a reason"
    }

    fn heard(&mut self, _world: &World, happening: &Happening) {
        if let Happening::DiskSetBack { machine } = happening {
            self.set_back.insert(*machine);
        }
    }

    fn after_event(&mut self, world: &World, machine: usize) -> Result<(), String> {
        let now = &world.machines[machine];
        let Some(peer) = &now.peer else {
            return Ok(());
        };
        let membership = peer.membership();
        let incarnation = membership.me().incarnation;
        let seen = (now.life, incarnation, membership.digest());
        let before = self.seen.insert(machine, seen);
        if before == Some(seen) {
            return Ok(());
        }
        for (member, liveness) in membership.members() {
            let believed = self.believed.entry(member.id).or_default();
            believed.latest = believed.latest.max(member.incarnation);
            if liveness == Liveness::Down {
                believed.over = believed.over.max(member.incarnation);
            }
        }
        let Some((life, former, _)) = before else {
            return Ok(());
        };
        // A hostile member's claims are not recorded here, and others pass them on long after its removal.
        if world.hacked_machine().is_some() {
            return Ok(());
        }
        let mut believed = self.believed.get(&now.id()).copied().unwrap_or_default();
        // Other zones know incarnations only from reports.
        let distant = world
            .machines
            .iter()
            .filter(|one| incarnation > former && one.zone() != now.zone());
        for record in distant
            .flat_map(|one| &one.peer)
            .flat_map(|peer| peer.observed().records())
            .filter(|record| record.node == now.id())
        {
            believed.latest = believed.latest.max(record.incarnation);
        }
        // A node announces a new address with a new incarnation.
        let has_moved = self.moves.insert(machine, now.moves).unwrap_or_default() != now.moves;
        // A full disk can't record that an incarnation was used.
        let may_repeat =
            self.set_back.contains(&machine) || now.disk.refused > 0 || now.disk.is_full;
        let is_known = believed.latest > former || (believed.latest == former && may_repeat);
        let has_reason = believed.over >= former || is_known || has_moved;
        if life == now.life && incarnation > former && !has_reason {
            return Err(format!(
                "n{} went from incarnation {former} to {incarnation}, though no node believed that it was dead",
                machine + 1
            ));
        }
        Ok(())
    }
}
