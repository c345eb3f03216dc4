//! Explains to users why a lease is missing, who has it, and who votes.

use std::time::Duration;

use shoal_membership::NodeId;

use super::Leases;
use crate::{
    lease::{Opinion, Vote, VoterId, Voters},
    peer::{
        Knowledge,
        knowledge::{
            Desired, Tasks,
            leased::{Lack, lease_key},
        },
    },
    registry::{Key, kind},
    task::ServiceId,
    view::{NodeFacts, VoterView, VotersView, harmless},
};

/// No voter counts as silent until a lease has been missing for this long.
const SILENT_AFTER: Duration = Duration::from_secs(3);
/// What users can do if most voters are gone.
const HINT: &str = "if they are gone for good, see `shoal voters start`";

impl Leases {
    /// Why this node does not have a lease that it needs. The text must not change with time alone, because all nodes
    /// get it.
    pub(super) fn lack_of(&self, known: &Knowledge, key: &ServiceId) -> Lack {
        let lack = |words: String| Lack {
            words: format!("preparing; waits {words}"),
            is_here_only: false,
        };
        let Some(voters) = self.holder.voters() else {
            if let Some(zone) = self.scope.zone() {
                return lack(format!(
                    "until zone {zone} has voters, which it gets while it is online"
                ));
            }
            return lack("until the cluster has voters: run `shoal voters start`".to_owned());
        };
        let silent = self.silent_voters(known, voters);
        if silent.len() * 2 >= voters.members.len() && !silent.is_empty() {
            let names = names(&known.desired, silent.iter().copied());
            let (few, all) = (silent.len(), voters.members.len());
            let hint = self.scope.zone().map_or(
                HINT,
                |_| "if they are gone for good, remove them: shoal node rm",
            );
            let words = format!("for {few} of {all} voters, which don't answer: {names} ({hint})");
            return Lack {
                // Most voters are up, so another node may reach them and get the lease.
                is_here_only: voters.has_majority(|voter| known.can_vote(voter)),
                ..lack(words)
            };
        }
        let opinions = self
            .holder
            .votes(key)
            .filter_map(|(voter, vote)| match vote {
                Vote::Against(opinion) => Some((voter.node, *opinion)),
                Vote::For(_) => None,
            });
        let opinions: Vec<(NodeId, Opinion)> = opinions.collect();
        let holder = opinions.iter().find_map(|(_, opinion)| match opinion {
            Opinion::Held { by, .. } if *by != known.me() => Some(*by),
            _ => None,
        });
        let restarted = opinions
            .iter()
            .filter(|(_, opinion)| matches!(opinion, Opinion::Silent { .. }));
        let restarted: Vec<NodeId> = restarted.map(|(node, _)| *node).collect();
        match (holder, restarted.is_empty()) {
            (Some(holder), _) => {
                let name = name_of(&known.desired, &holder);
                lack(format!(
                    "until {name} gives back the lease, or can't renew it"
                ))
            }
            (None, false) => {
                let names = names(&known.desired, restarted.into_iter());
                lack(format!(
                    "until these voters may vote again after a restart: {names}"
                ))
            }
            (None, true) => lack("for the service's lease".to_owned()),
        }
    }

    /// The other voters that have not answered for the length of a lease. Empty if no lease has been missing for a
    /// while.
    fn silent_voters(&self, known: &Knowledge, voters: &Voters) -> Vec<NodeId> {
        let since = self
            .lacks_since
            .map(|since| since.saturating_add(SILENT_AFTER));
        if since.is_none_or(|since| known.clock.now.boot < since) {
            return Vec::new();
        }
        let limit = known.clock.now.boot.saturating_sub(voters.longest());
        let is_silent = |node: &NodeId| self.heard.get(node).is_none_or(|at| *at < limit);
        let nodes = voters.members.iter().map(|voter| voter.node);
        let others = nodes.filter(|node| *node != known.me());
        others.filter(is_silent).collect()
    }

    /// Who has the lease of a service, as far as this node knows. `name`: the name of the service.
    pub(crate) fn holder_of(
        &self,
        known: &Knowledge,
        service: ServiceId,
        name: &str,
    ) -> Option<String> {
        let (key, now) = (lease_key(name), known.clock.now.boot);
        let key = self
            .scope
            .zone()
            .map_or(key, |_| crate::peer::knowledge::desired::zones::zoned(key));
        let own = self.holder.hold(&key, now);
        let own = own.map(|hold| (known.me(), hold.number, hold.until));
        // The vote of this node alone proves nothing. A node that is cut off also votes for itself.
        let voted_for = self.voter.holder_of(&key, now);
        let voted_for = voted_for.filter(|(node, ..)| has_leased_task(&known.tasks, node, service));
        let (node, number, until) = own.or(voted_for)?;
        let (name, left) = (name_of(&known.desired, &node), until.saturating_sub(now));
        Some(format!(
            "{name} has lease {number} for another {:.1} s, and renews it every few seconds",
            left.as_secs_f64()
        ))
    }

    /// The nodes that vote on leases. `None`: this node knows none.
    pub(crate) fn voters(&self, known: &Knowledge) -> Option<VotersView> {
        let voters = self.holder.voters()?;
        let view = |voter: &VoterId| VoterView {
            node: voter.node,
            hostname: last_name_of(&known.desired, &voter.node),
            can_vote: known.can_vote(voter),
        };
        Some(VotersView {
            members: voters.members.iter().map(view).collect(),
            length: voters.length,
            votes_alone: voters.votes_alone(),
            are_enough: voters.has_majority(|voter| known.can_vote(voter)),
        })
    }

    pub(super) fn names_of(&self, desired: &Desired, voters: &Voters) -> String {
        names(desired, voters.members.iter().map(|voter| voter.node))
    }
}

/// Whether another node reports a task of this service that it started with a lease.
fn has_leased_task(tasks: &Tasks, node: &NodeId, service: ServiceId) -> bool {
    let reports = tasks.reports.get(node).filter(|_| *node != tasks.me());
    let mut tasks = reports.into_iter().flat_map(|reports| reports.tasks.iter());
    tasks.any(|task| task.service == service && task.lease > 0 && !task.state.is_terminal())
}

fn name_of(desired: &Desired, node: &NodeId) -> String {
    let name = desired.catalog.name_of(node);
    name.map_or_else(|| node.to_string(), str::to_owned)
}

/// The name of a node that may have been removed. Its facts stay in the registry.
fn last_name_of(desired: &Desired, node: &NodeId) -> String {
    let facts = Key::system(kind::FACTS, node.to_string());
    let facts = desired.registry.read_as::<NodeFacts>(&facts);
    facts.map_or_else(String::new, |(facts, _)| harmless(&facts.hostname))
}

fn names(desired: &Desired, nodes: impl Iterator<Item = NodeId>) -> String {
    let names: Vec<String> = nodes.map(|node| name_of(desired, &node)).collect();
    names.join(", ")
}

/// The host names of the voters of a zone.
pub(crate) fn voters_of_zone(known: &Knowledge, zone: &str) -> Vec<String> {
    let members = super::founding::latest(known, zone)
        .unwrap_or_default()
        .members;
    let mut names = Vec::from_iter(
        members
            .iter()
            .map(|voter| last_name_of(&known.desired, &voter.node)),
    );
    names.sort();
    names
}
